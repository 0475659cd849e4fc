/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a new URL with an operation's own, and tries the other members of a cluster. */
#include "engine/address/address.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/named.h"
#include "base/text.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/queue/archives.h"
#include "obs/log.h"
#include "sql/db/identity.h"
#include "store/sharded.h"

constexpr size_t SHOWN_BYTES = 160;

enum dr_code dr_address_read_plan(struct dr_queue *q, int64_t op_id, struct dr_address_plan *out,
                                  struct dr_err *err)
{
    struct dr_undo_facts facts;
    struct dr_op op = {};
    enum dr_code rc = dr_queue_undo_facts(q, op_id, &facts, err);
    json_decref(facts.fit);
    if (rc == DR_OK && (strstr(facts.store.database, DR_IDENTITY_SERVER) != nullptr ||
                        strstr(facts.store.database, DR_IDENTITY_BUCKET) != nullptr)) {
        rc = dr_queue_op(q, op_id, &op, err);
    }
    *out = (struct dr_address_plan){op_id, op.created_at, facts.store};
    return rc;
}

enum dr_code dr_address_compare(const struct dr_address_plan *plan,
                                const struct dr_store_identity *found, struct dr_err *err)
{
    if (!dr_identity_is_other(plan->identity.database, plan->at, found->database)) {
        return DR_OK;
    }
    if (dr_identity_is_unproven(plan->identity.database, found->database)) {
        return dr_fail(err, DR_REFUSED,
                       "nothing shows that this is the database of operation %" PRId64
                       ", because the login has lost or gained " DR_IDENTITY_GRANT
                       " since the plan; undo that, or roll back with --url and --same-database",
                       plan->op_id);
    }
    return dr_fail(
        err, DR_REFUSED,
        "the address of operation %" PRId64
        " leads to another database now; correct that and retry. If this is the copy that replaces "
        "the first one, run the job again, or roll back with --url and --same-database",
        plan->op_id);
}

enum dr_code dr_address_confirm(const struct dr_address_plan *plan, struct dr_store *store,
                                struct dr_err *err)
{
    struct dr_store_identity found = {};
    if (store != nullptr && plan->identity.database[0] != '\0') {
        DR_TRY(dr_store_identify(store, nullptr, &found, err));
    }
    return dr_address_compare(plan, &found, err);
}

enum dr_code dr_address_confirm_sql(const void *plan, struct dr_sqldb *db, struct dr_err *err)
{
    struct dr_store_identity found = {};
    DR_TRY(dr_identity_read_sql(db, &found, err));
    return dr_address_compare(plan, &found, err);
}

/* Legal holds and erasures may still know the operation by its earlier words. */
static void join_words(const char *found, const char *planned, dr_wall_ms planned_at,
                       char out[DR_STORE_IDENTITY_BYTES])
{
    const bool is_new = found[0] != '\0' && !dr_identity_is_same(planned, planned_at, found);
    if (snprintf(out, DR_STORE_IDENTITY_BYTES, "%s%s%s", is_new ? found : "", is_new ? " " : "",
                 planned) >= DR_STORE_IDENTITY_BYTES) {
        dr_copy_text(out, DR_STORE_IDENTITY_BYTES, found);
    }
}

enum dr_code dr_address_identify(const char *url, const char *node, struct dr_store_identity *out,
                                 struct dr_err *err)
{
    struct dr_store *store = nullptr;
    DR_TRY(dr_store_open(url, &store, err));
    const enum dr_code rc = dr_store_identify(store, node, out, err);
    dr_store_close(store);
    return rc;
}

/* Other work goes on in a backup that was put at the same path, but rows return only on request.
 * The identity of a file begins like its URL. */
static bool is_other_file(const char *planned, const char *found)
{
    return dr_url_is_file(planned) && dr_url_is_file(found) &&
           !dr_identity_shares_word(planned, found);
}

enum dr_code dr_address_check_file(const struct dr_op *op, const struct dr_store_identity *planned,
                                   struct dr_err *err)
{
    struct dr_store_identity found = {};
    struct dr_err ignored = {};
    if (!dr_url_is_file(planned->database) ||
        dr_address_identify(op->store_url, nullptr, &found, &ignored) != DR_OK ||
        !is_other_file(planned->database, found.database)) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "the file of operation %" PRId64
                   " has been replaced since the plan; if this is the copy that takes its place, "
                   "add --url %s --same-database",
                   op->id, op->store_url);
}

enum dr_code dr_address_check(const struct dr_op *op, const struct dr_store_identity *planned,
                              const char *url, bool is_trusted,
                              char words_out[DR_STORE_IDENTITY_BYTES], struct dr_err *err)
{
    char shown[SHOWN_BYTES];
    char own[SHOWN_BYTES];
    struct dr_store_identity found = {};
    (void)dr_url_redact(op->store_url, own, sizeof own);
    if (strlen(url) >= DR_URL_BYTES) {
        return dr_fail(err, DR_INPUT, "url: is longer than %d bytes", DR_URL_BYTES - 1);
    }
    const bool is_sharded =
        strcmp(url, DR_SHARDED_URL) == 0 || strcmp(op->store_url, DR_SHARDED_URL) == 0;
    if (!dr_url_is_same_engine(op->store_url, url) && !(is_sharded && is_trusted)) {
        return dr_fail(err, DR_INPUT, "url: must be of the same kind as the operation's, %s", own);
    }
    const enum dr_code rc = dr_address_identify(url, nullptr, &found, err);
    join_words(is_trusted ? found.database : "", planned->database, op->created_at, words_out);
    DR_TRY(rc);
    if (is_trusted ||
        (dr_url_is_same_location(op->store_url, url) &&
         !is_other_file(planned->database, found.database) &&
         !dr_identity_is_other(planned->database, op->created_at, found.database)) ||
        dr_identity_is_same(planned->database, op->created_at, found.database)) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "nothing shows that %s is the database of operation %" PRId64
                   " (%s); if it is, or is the copy that replaces it, add --same-database",
                   dr_url_redact(url, shown, sizeof shown), op->id, own);
}

enum dr_code dr_address_accept(struct dr_queue *q, int64_t op_id, const char *by,
                               struct dr_err *err)
{
    char words[DR_STORE_IDENTITY_BYTES];
    struct dr_address_plan plan;
    struct dr_op op;
    DR_TRY(dr_queue_op(q, op_id, &op, err));
    if (op.ended_at == 0) {
        return dr_fail(err, DR_REFUSED, "operation %" PRId64 " has not ended; stop it first",
                       op_id);
    }
    DR_TRY(dr_address_read_plan(q, op_id, &plan, err));
    DR_TRY(dr_address_check(&op, &plan.identity, op.store_url, true, words, err));
    return dr_queue_set_identity(q, op_id, words, by, err);
}

enum dr_code dr_address_check_login(const struct dr_op *op, struct dr_err *err)
{
    struct dr_store_identity found;
    const enum dr_code rc = dr_address_identify(op->store_url, nullptr, &found, err);
    if (rc == DR_DENIED || rc == DR_INPUT || rc == DR_NOT_FOUND) {
        dr_wrap(err, "operation %" PRId64 " needs --url with today's address and password", op->id);
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

enum dr_code dr_address_check_name(const char *url, const struct dr_store_identity *planned,
                                   struct dr_err *err)
{
    char name[DR_NAMED_NAME_BYTES];
    DR_AUTO(free) char *today = nullptr;
    struct dr_store_identity found = {};
    DR_TRY(dr_named_record(url, &today, err));
    const bool has_moved = today != nullptr && !dr_url_is_same_location(url, today);
    if (has_moved && dr_url_is_same_engine(url, today)) {
        DR_TRY(dr_address_identify(today, nullptr, &found, err));
    }
    if (!has_moved || dr_identity_shares_word(planned->database, found.database)) {
        return DR_OK;
    }
    (void)dr_named_name_of(url, name);
    return dr_fail(err, DR_REFUSED,
                   "store %s has another address than at the plan, and nothing shows that it is "
                   "the same database; give it the old one again, or roll back with --url %s "
                   "--same-database",
                   name, name);
}

/* An address may have been given to another cluster since. */
static bool open_member(const struct dr_context *context, const struct dr_lease *l, const char *own,
                        const struct dr_store_identity *planned, struct dr_url_part host,
                        struct dr_session *out, char url_out[DR_URL_BYTES])
{
    const struct dr_url_part hosts = dr_url_split(own, true).hosts;
    struct dr_store_identity found;
    struct dr_err ignored = {};
    if (host.len == 0 || hosts.len == 0 || dr_url_part_equals(host, hosts)) {
        return false;
    }
    char *url = dr_asprintf("%.*s%.*s%s", (int)(hosts.at - own), own, (int)host.len, host.at,
                            hosts.at + hosts.len);
    bool is_open =
        dr_session_open(context, dr_runner_find(own, l->query), url, out, &ignored) == DR_OK;
    dr_copy_text(url_out, DR_URL_BYTES, is_open ? url : "");
    dr_text_wipe(url);
    if (is_open && (dr_store_identify(out->store, nullptr, &found, &ignored) != DR_OK ||
                    !dr_identity_shares_word(planned->database, found.database))) {
        dr_session_close(out);
        return false;
    }
    return is_open;
}

/* Some stores connect only when they are first used. */
static bool is_answering(struct dr_store *store)
{
    struct dr_store_identity found;
    struct dr_err ignored = {};
    return dr_store_identify(store, nullptr, &found, &ignored) != DR_UNREACHABLE;
}

/* `url_out`, which may be NULL, gets the member's URL, unless that would reveal a password. */
static bool open_other(const struct dr_context *context, const struct dr_lease *l,
                       const struct dr_store_identity *planned, struct dr_session *out,
                       char *url_out)
{
    char url[DR_URL_BYTES];
    char *resolved = nullptr;
    bool is_open = false;
    if (dr_named_resolve(l->store_url, &resolved, nullptr) != DR_OK) {
        return false;
    }
    const char *own = resolved != nullptr ? resolved : l->store_url;
    for (struct dr_url_part hosts = {planned->hosts, strlen(planned->hosts)};
         !is_open && hosts.at != nullptr;) {
        is_open = open_member(context, l, own, planned, dr_url_next(&hosts, ' '), out, url);
    }
    if (is_open && url_out != nullptr && resolved == nullptr) {
        dr_copy_text(url_out, DR_URL_BYTES, url);
    }
    dr_text_wipe(resolved);
    return is_open;
}

static enum dr_code open_any(struct dr_queue *q, const struct dr_context *context,
                             const struct dr_lease *l, struct dr_session *out, char *url_out,
                             struct dr_err *err)
{
    struct dr_undo_facts facts = {};
    struct dr_session member = {};
    struct dr_err ignored = {};
    *out = (struct dr_session){};
    if (dr_queue_undo_facts(q, l->op_id, &facts, &ignored) == DR_OK) {
        json_decref(facts.fit);
    }
    DR_TRY(dr_address_check_name(l->store_url, &facts.store, err));
    enum dr_code rc =
        dr_session_open(context, dr_runner_find(l->store_url, l->query), l->store_url, out, err);
    const bool is_silent =
        rc == DR_UNREACHABLE || (rc == DR_OK && out->store != nullptr &&
                                 facts.store.hosts[0] != '\0' && !is_answering(out->store));
    if (!is_silent || !open_other(context, l, &facts.store, &member, url_out)) {
        return rc;
    }
    dr_session_close(out);
    *out = member;
    dr_err_clear(err);
    return DR_OK;
}

enum dr_code dr_address_open(struct dr_queue *q, const struct dr_context *context,
                             const struct dr_lease *l, struct dr_session *out, struct dr_err *err)
{
    return open_any(q, context, l, out, nullptr, err);
}

enum dr_code dr_address_find(struct dr_queue *q, struct dr_op *op, struct dr_err *err)
{
    const struct dr_lease l = {.op_id = op->id, .store_url = op->store_url};
    struct dr_session session;
    enum dr_code rc = open_any(q, nullptr, &l, &session, op->store_url, err);
    dr_session_close(&session);
    return rc;
}
