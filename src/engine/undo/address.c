/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a new URL with an operation's own, and tries the other members of a cluster. */
#include "engine/undo/address.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/named.h"
#include "base/text.h"
#include "base/url.h"
#include "obs/log.h"

enum { SHOWN_BYTES = 160 };

static struct dr_url_part words_of(const char *text)
{
    return (struct dr_url_part){.at = text, .len = strlen(text)};
}

bool dr_address_shares_word(const char *a, const char *b)
{
    for (struct dr_url_part x = words_of(a); x.at != NULL;) {
        const struct dr_url_part word = dr_url_next(&x, ' ');
        for (struct dr_url_part y = words_of(b); word.len > 0 && y.at != NULL;) {
            if (dr_url_part_equals(dr_url_next(&y, ' '), word)) {
                return true;
            }
        }
    }
    return false;
}

enum dr_code dr_address_check(const struct dr_op *op, const struct dr_store_identity *planned,
                              const char *url, bool is_trusted, struct dr_err *err)
{
    char shown[SHOWN_BYTES];
    char own[SHOWN_BYTES];
    struct dr_store *store = NULL;
    struct dr_store_identity found;
    (void)dr_url_redact(op->store_url, own, sizeof own);
    if (strlen(url) >= DR_URL_BYTES) {
        return dr_fail(err, DR_INPUT, "url: is longer than %d bytes", DR_URL_BYTES - 1);
    }
    if (!dr_url_is_same_engine(op->store_url, url)) {
        return dr_fail(err, DR_INPUT, "url: must be of the same kind as the operation's, %s", own);
    }
    enum dr_code rc = dr_store_open(url, &store, err);
    if (rc == DR_OK) {
        rc = dr_store_identify(store, NULL, &found, err);
    }
    dr_store_close(store);
    if (rc != DR_OK || is_trusted || dr_url_is_same_place(op->store_url, url) ||
        dr_address_shares_word(planned->database, found.database)) {
        return rc;
    }
    return dr_fail(err, DR_REFUSED,
                   "nothing shows that %s is the database of operation %" PRId64
                   " (%s); if it is, or is the copy that replaces it, add --same-database",
                   dr_url_redact(url, shown, sizeof shown), op->id, own);
}

enum dr_code dr_address_check_login(const struct dr_op *op, struct dr_err *err)
{
    struct dr_store *store = NULL;
    struct dr_store_identity found;
    enum dr_code rc = dr_store_open(op->store_url, &store, err);
    if (rc == DR_OK) {
        rc = dr_store_identify(store, NULL, &found, err);
    }
    dr_store_close(store);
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
    char *today = NULL;
    struct dr_store *store = NULL;
    struct dr_store_identity found = {0};
    enum dr_code rc = dr_named_record(url, &today, err);
    const bool has_moved = today != NULL && !dr_url_is_same_place(url, today);
    if (has_moved && dr_url_is_same_engine(url, today)) {
        rc = dr_store_open(today, &store, err);
    }
    if (store != NULL) {
        rc = dr_store_identify(store, NULL, &found, err);
    }
    dr_store_close(store);
    dr_free(today);
    if (rc != DR_OK || !has_moved || dr_address_shares_word(planned->database, found.database)) {
        return rc;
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
    struct dr_err ignored = {0};
    if (host.len == 0 || hosts.len == 0 || dr_url_part_equals(host, hosts)) {
        return false;
    }
    char *url = dr_asprintf("%.*s%.*s%s", (int)(hosts.at - own), own, (int)host.len, host.at,
                            hosts.at + hosts.len);
    bool is_open = url != NULL && dr_session_open(context, dr_runner_find(own, l->query), url, out,
                                                  &ignored) == DR_OK;
    dr_copy_text(url_out, DR_URL_BYTES, is_open ? url : "");
    dr_text_wipe(url);
    if (is_open && (dr_store_identify(out->store, NULL, &found, &ignored) != DR_OK ||
                    !dr_address_shares_word(planned->database, found.database))) {
        dr_session_close(out);
        return false;
    }
    return is_open;
}

/* Some stores connect only when they are first used. */
static bool is_answering(struct dr_store *store)
{
    struct dr_store_identity found;
    struct dr_err ignored = {0};
    return dr_store_identify(store, NULL, &found, &ignored) != DR_UNREACHABLE;
}

/* `url_out`, which may be NULL, gets the member's URL, unless that would reveal a password. */
static bool open_other(const struct dr_context *context, const struct dr_lease *l,
                       const struct dr_store_identity *planned, struct dr_session *out,
                       char *url_out)
{
    char url[DR_URL_BYTES];
    char *resolved = NULL;
    bool is_open = false;
    if (dr_named_resolve(l->store_url, &resolved, NULL) != DR_OK) {
        return false;
    }
    const char *own = resolved != NULL ? resolved : l->store_url;
    for (struct dr_url_part hosts = words_of(planned->hosts); !is_open && hosts.at != NULL;) {
        is_open = open_member(context, l, own, planned, dr_url_next(&hosts, ' '), out, url);
    }
    if (is_open && url_out != NULL && resolved == NULL) {
        dr_copy_text(url_out, DR_URL_BYTES, url);
    }
    dr_text_wipe(resolved);
    return is_open;
}

static enum dr_code open_any(struct dr_queue *q, const struct dr_context *context,
                             const struct dr_lease *l, struct dr_session *out, char *url_out,
                             struct dr_err *err)
{
    struct dr_undo_facts facts = {0};
    struct dr_session member = {0};
    struct dr_err ignored = {0};
    *out = (struct dr_session){0};
    if (dr_queue_undo_facts(q, l->op_id, &facts, &ignored) == DR_OK) {
        json_decref(facts.fit);
    }
    enum dr_code rc = dr_address_check_name(l->store_url, &facts.store, err);
    if (rc != DR_OK) {
        return rc;
    }
    rc = dr_session_open(context, dr_runner_find(l->store_url, l->query), l->store_url, out, err);
    const bool is_silent =
        rc == DR_UNREACHABLE || (rc == DR_OK && out->store != NULL &&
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
    return open_any(q, context, l, out, NULL, err);
}

enum dr_code dr_address_find(struct dr_queue *q, struct dr_op *op, struct dr_err *err)
{
    const struct dr_lease l = {.op_id = op->id, .store_url = op->store_url};
    struct dr_session session;
    enum dr_code rc = open_any(q, NULL, &l, &session, op->store_url, err);
    dr_session_close(&session);
    return rc;
}
