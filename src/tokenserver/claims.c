/* SPDX-License-Identifier: Apache-2.0 */
/* Lets purgers share a backlog. A claim is an advisory lock on a uid: it needs no column and no
 * grant, blocks nobody, and ends with its connection. Claims only save requests. A purge without
 * them is still correct, and a pooler's connections, which others share, get none. One thread. */
#include <assert.h>
#include <inttypes.h>

#include "base/str.h"
#include "tokenserver/purge_private.h"

/* The text before and after a uid. MariaDB's lock names are shared by all databases of a server.
 * PostgreSQL's first key spells "drov". */
static const struct lock_calls {
    const char *lock, *unlock_before, *unlock_after;
} calls[] = {
    [DR_SQL_MARIADB] = {"GET_LOCK(CONCAT_WS('.', 'drover', CRC32(DATABASE()), uid), 0)",
                        "RELEASE_LOCK(CONCAT_WS('.', 'drover', CRC32(DATABASE()), ", "))"},
    [DR_SQL_POSTGRES] = {"pg_try_advisory_lock(1685221238, (uid & 2147483647)::int)",
                         "pg_advisory_unlock(1685221238, (", " & 2147483647)::int)"},
};

struct attempt {
    struct dr_purge_claims *claims;
    struct dr_purge_batch won;
    size_t asked;
};

/* uid, is it ours */
static enum dr_code take_claim(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    struct attempt *a = arg;
    assert(count == 2);
    if (v[1].type != DR_V_INT || v[1].i == 0 || a->won.count == a->asked) {
        a->claims->is_contended = true;
        return DR_OK;
    }
    a->won.uid[a->won.count++] = v[0].i;
    a->claims->claimed[a->claims->claimed_count++] = v[0].i;
    return DR_OK;
}

enum dr_code dr_purge_claim(struct dr_tokenserver *t, struct dr_purge_batch *batch,
                            struct dr_err *err)
{
    struct dr_purge_claims *c = &t->claims;
    if (t->o.is_dry_run || c->is_off || dr_sqldb_info(t->db)->is_pooled || batch->count == 0 ||
        c->claimed_count + c->dropped_count + batch->count > DR_PURGE_CLAIMS_MAX) {
        return DR_OK;
    }
    struct attempt attempt = {.claims = c, .asked = batch->count};
    DR_AUTO(str) struct dr_str s = {};
    dr_str_addf(&s, "SELECT uid, %s FROM users WHERE uid IN ",
                calls[dr_sqldb_info(t->db)->dialect].lock);
    dr_purge_add_uids(&s, batch->uid, batch->count);
    enum dr_code rc = dr_sqldb_query(t->db, s.data, nullptr, 0, take_claim, &attempt, err);
    if (rc == DR_OK) {
        *batch = attempt.won;
    } else if (rc != DR_NOMEM && dr_sqldb_is_alive(t->db)) {
        dr_log_err(t->log, DR_LOG_WARN,
                   "the database refuses advisory locks; continuing without them", err);
        dr_err_clear(err);
        c->is_off = true;
        return DR_OK;
    }
    return rc;
}

void dr_purge_drop_claim(struct dr_tokenserver *t, int64_t uid)
{
    struct dr_purge_claims *c = &t->claims;
    for (size_t i = 0; i < c->claimed_count; i++) {
        if (c->claimed[i] == uid) {
            c->claimed[i] = c->claimed[--c->claimed_count];
            c->dropped[c->dropped_count++] = uid;
            return;
        }
    }
}

void dr_purge_release_claims(struct dr_tokenserver *t)
{
    const struct lock_calls *call = &calls[dr_sqldb_info(t->db)->dialect];
    struct dr_purge_claims *c = &t->claims;
    struct dr_err err = {};
    DR_AUTO(str) struct dr_str s = {};
    if (c->dropped_count == 0) {
        return;
    }
    for (size_t i = 0; i < c->dropped_count; i++) {
        dr_str_addf(&s, "%s%s%" PRId64 "%s", i == 0 ? "SELECT " : ", ", call->unlock_before,
                    c->dropped[i], call->unlock_after);
    }
    c->dropped_count = 0;
    enum dr_code rc = dr_sqldb_exec(t->db, s.data, nullptr, 0, nullptr, &err);
    if (rc != DR_OK && dr_sqldb_is_alive(t->db)) {
        dr_log_err(t->log, DR_LOG_WARN, "claims stay until the end of the run", &err);
        c->is_off = true;
    }
}
