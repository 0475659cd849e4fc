/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an old record's data is still in use. Spanner keys data by account and key id,
 * not by uid, so a DELETE for an old record can hit the data of the active one. Any node may be one
 * of Spanner, whatever the variables say. One thread. */
#include <assert.h>
#include <string.h>

#include "base/mem.h"
#include "tokenserver/purge_private.h"
#include "tokenserver/token.h"

/* The token server also looks at the 20 latest records only. */
static const char account_sql[] =
    "SELECT uid, generation, created_at, COALESCE(keys_changed_at, 0), client_state, replaced_at,"
    " nodeid FROM users WHERE email = ? AND service = ? ORDER BY created_at DESC, uid DESC LIMIT "
    "20";

/* The token server would make the same record at the user's next sign-in. */
static const char successor_sql[] = "INSERT INTO users (service, email, generation, client_state, "
                                    "keys_changed_at, created_at, nodeid)"
                                    " SELECT service, email, generation, client_state, "
                                    "keys_changed_at, GREATEST(created_at + 1, ?), ?"
                                    " FROM users WHERE uid = ? AND replaced_at = ?";

struct record {
    int64_t uid, generation, created_at;
    bool has_same_key;
};

struct account {
    char *key_id; /* of the old record */
    int64_t node_id;
    struct record newest;
    bool has_newest;
    bool is_key_live;      /* a record that was never replaced has the same key id */
    bool is_key_live_here; /* and is on the old record's node */
};

static enum dr_code compare_key(const struct account *a, const struct dr_value *v, struct record *r,
                                struct dr_err *err)
{
    DR_AUTO(free) char *state = dr_purge_copy_text(&v[4]);
    DR_AUTO(free) char *key_id = nullptr;
    struct dr_token_user u = {
        .generation = r->generation, .has_keys_changed_at = true, .client_state = state};
    DR_TRY(dr_purge_read_int(&v[3], "keys_changed_at", &u.keys_changed_at, err));
    DR_TRY(dr_token_key_id(&u, &key_id, err));
    r->has_same_key = strcmp(key_id, a->key_id) == 0;
    return DR_OK;
}

static enum dr_code take_record(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    struct account *a = arg;
    struct record r = {};
    assert(count == 7);
    if (dr_purge_read_int(&v[0], "uid", &r.uid, err) != DR_OK ||
        dr_purge_read_int(&v[1], "generation", &r.generation, err) != DR_OK ||
        dr_purge_read_int(&v[2], "created_at", &r.created_at, err) != DR_OK) {
        return DR_CORRUPT;
    }
    bool is_live = v[5].type == DR_V_NULL;
    bool is_newer = !a->has_newest || r.generation > a->newest.generation ||
                    (r.generation == a->newest.generation && r.created_at > a->newest.created_at);
    if (!is_live && !is_newer) {
        return DR_OK;
    }
    enum dr_code rc = compare_key(a, v, &r, err);
    a->is_key_live = a->is_key_live || (is_live && r.has_same_key);
    int64_t node_id = 0;
    if (is_live && r.has_same_key &&
        dr_purge_read_int(&v[6], "nodeid", &node_id, nullptr) == DR_OK) {
        a->is_key_live_here |= node_id == a->node_id;
    }
    if (is_newer) {
        a->newest = r;
        a->has_newest = true;
    }
    return rc;
}

static enum dr_purge_use use_of(const struct account *a, const struct dr_purge_row *row)
{
    if (!a->has_newest) {
        return DR_USE_SHARED; /* another purger has already handled it */
    }
    if (a->newest.generation == DR_PURGE_RETIRED) {
        return DR_USE_NONE;
    }
    if (row->node->is_override && a->newest.uid == row->uid && !a->is_key_live) {
        return DR_USE_SOLE; /* a migrated user who has not signed in since */
    }
    if (row->node->is_override) {
        return a->newest.has_same_key ? DR_USE_SHARED : DR_USE_NONE;
    }
    /* Elsewhere the last record takes its data along, because nothing else would ever delete it. */
    return a->is_key_live || (a->newest.has_same_key && a->newest.uid != row->uid) ? DR_USE_SHARED
                                                                                   : DR_USE_NONE;
}

enum dr_code dr_purge_find_use(struct dr_tokenserver *t, const struct dr_purge_row *row,
                               enum dr_purge_use *use_out, struct dr_err *err)
{
    const struct dr_token_user u = {.generation = row->generation,
                                    .keys_changed_at = row->keys_changed_at,
                                    .has_keys_changed_at = row->has_keys_changed_at,
                                    .client_state = row->client_state};
    const struct dr_value param[] = {
        {.type = DR_V_TEXT, .data = row->email, .len = strlen(row->email)},
        {.type = DR_V_INT, .i = t->service_id},
    };
    struct account account = {.node_id = row->node->id};
    const bool is_spanner = t->o.has_spanner_node && row->node->id == t->o.spanner_node_id;
    enum dr_code rc = dr_token_key_id(&u, &account.key_id, err);
    if (rc == DR_OK) {
        rc = dr_sqldb_query(t->db, account_sql, param, 2, take_record, &account, err);
    }
    if (rc != DR_OK) {
        *use_out = DR_USE_SOLE;
    } else if (is_spanner || row->node->is_override) {
        *use_out = use_of(&account, row);
    } else {
        *use_out = account.is_key_live_here ? DR_USE_UNKNOWN : DR_USE_NONE;
    }
    dr_free(account.key_id);
    return rc;
}

/* It is never repeated: after a lost reply, the next run sees whether the record is there. */
enum dr_code dr_purge_add_successor(struct dr_tokenserver *t, const struct dr_purge_row *row,
                                    bool *is_added_out, struct dr_err *err)
{
    const struct dr_value param[] = {{.type = DR_V_INT, .i = dr_wall_now()},
                                     {.type = DR_V_INT, .i = t->o.spanner_node_id},
                                     {.type = DR_V_INT, .i = row->uid},
                                     {.type = DR_V_INT, .i = row->replaced_at}};
    uint64_t added = 0;
    *is_added_out = false;
    if (!t->o.has_spanner_node || t->is_insert_denied) {
        return DR_OK;
    }
    enum dr_code rc = dr_sqldb_exec(t->db, successor_sql, param, 4, &added, err);
    *is_added_out = rc == DR_OK && added == 1;
    if (rc == DR_DENIED) {
        dr_log_err(t->log, DR_LOG_ERROR, "records of migrated users stay; grant INSERT on users",
                   err);
        t->is_insert_denied = true;
    } else if (rc != DR_OK && dr_code_retry(rc) != DR_RETRY_NEVER) {
        dr_log_err(t->log, DR_LOG_WARN, "a migrated user's record stays for the next run", err);
    } else {
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}
