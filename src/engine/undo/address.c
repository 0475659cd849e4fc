/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a new URL with an operation's own, and tries the other members of a cluster. */
#include "engine/undo/address.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/url.h"
#include "obs/log.h"

enum { SHOWN_BYTES = 160, NAME_BYTES = 64 };

static bool is_equal(struct dr_url_part a, struct dr_url_part b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.at, b.at, a.len) == 0);
}

/* Any other option may choose the server or the database, as host= and socket= do. */
static bool is_about_login(struct dr_url_part option)
{
    static const char *const words[] = {"password", "auth", "ssl", "tls", "timeout", "drover."};
    char name[NAME_BYTES];
    const struct dr_url_part part = dr_url_next(&option, '=');
    (void)snprintf(name, sizeof name, "%.*s", (int)part.len, part.at);
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcasestr(name, words[i]) != NULL) {
            return true;
        }
    }
    return part.len == 0;
}

static bool has_option(struct dr_url_part options, struct dr_url_part wanted)
{
    while (options.at != NULL) {
        if (is_equal(dr_url_next(&options, '&'), wanted)) {
            return true;
        }
    }
    return false;
}

static bool are_options_among(struct dr_url_part options, struct dr_url_part others)
{
    while (options.at != NULL) {
        const struct dr_url_part option = dr_url_next(&options, '&');
        if (!is_about_login(option) && !has_option(others, option)) {
            return false;
        }
    }
    return true;
}

static bool is_same_engine(const char *a, const char *b)
{
    const char *x = dr_url_engine(a);
    const char *y = dr_url_engine(b);
    return x != NULL && y != NULL
               ? strcmp(x, y) == 0
               : is_equal(dr_url_split(a, true).scheme, dr_url_split(b, true).scheme);
}

bool dr_address_is_same_place(const char *a, const char *b)
{
    const struct dr_url x = dr_url_split(a, true);
    const struct dr_url y = dr_url_split(b, true);
    const char *engine = dr_url_engine(a);
    /* Without a path, PostgreSQL takes the database that is named like the user. */
    bool is_user_database = x.path.len == 0 && engine != NULL && strcmp(engine, "postgres") == 0;
    return is_same_engine(a, b) && is_equal(x.hosts, y.hosts) && is_equal(x.path, y.path) &&
           (!is_user_database || is_equal(x.user, y.user)) &&
           are_options_among(x.options, y.options) && are_options_among(y.options, x.options);
}

static struct dr_url_part words_of(const char *text)
{
    return (struct dr_url_part){.at = text, .len = strlen(text)};
}

bool dr_address_shares_word(const char *a, const char *b)
{
    for (struct dr_url_part x = words_of(a); x.at != NULL;) {
        const struct dr_url_part word = dr_url_next(&x, ' ');
        for (struct dr_url_part y = words_of(b); word.len > 0 && y.at != NULL;) {
            if (is_equal(dr_url_next(&y, ' '), word)) {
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
    if (!is_same_engine(op->store_url, url)) {
        return dr_fail(err, DR_INPUT, "url: must be of the same kind as the operation's, %s", own);
    }
    enum dr_code rc = dr_store_open(url, &store, err);
    if (rc == DR_OK) {
        rc = dr_store_identify(store, NULL, &found, err);
    }
    dr_store_close(store);
    if (rc != DR_OK || is_trusted || dr_address_is_same_place(op->store_url, url) ||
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
        dr_wrap(err,
                "operation %" PRId64
                " was imported and needs --url with today's address and password",
                op->id);
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

/* An address may have been given to another cluster since. */
static bool open_member(const struct dr_context *context, const struct dr_lease *l,
                        const struct dr_store_identity *planned, struct dr_url_part host,
                        struct dr_session *out, char url_out[DR_URL_BYTES])
{
    const char *own = l->store_url;
    const struct dr_url_part hosts = dr_url_split(own, true).hosts;
    struct dr_store_identity found;
    struct dr_err ignored = {0};
    if (host.len == 0 || hosts.len == 0 || is_equal(host, hosts)) {
        return false;
    }
    char *url = dr_asprintf("%.*s%.*s%s", (int)(hosts.at - own), own, (int)host.len, host.at,
                            hosts.at + hosts.len);
    bool is_open = url != NULL && dr_session_open(context, dr_runner_find(own, l->query), url, out,
                                                  &ignored) == DR_OK;
    dr_copy_text(url_out, DR_URL_BYTES, is_open ? url : "");
    dr_free(url);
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

/* Writes `url_out`, which may be NULL, only if another member answers instead. */
static enum dr_code open_any(struct dr_queue *q, const struct dr_context *context,
                             const struct dr_lease *l, struct dr_session *out, char *url_out,
                             struct dr_err *err)
{
    char url[DR_URL_BYTES];
    struct dr_undo_facts facts;
    struct dr_err ignored = {0};
    enum dr_code rc =
        dr_session_open(context, dr_runner_find(l->store_url, l->query), l->store_url, out, err);
    if ((rc != DR_UNREACHABLE && (rc != DR_OK || out->store == NULL)) ||
        dr_queue_undo_facts(q, l->op_id, &facts, &ignored) != DR_OK) {
        return rc;
    }
    json_decref(facts.fit);
    if (rc == DR_OK && (facts.store.hosts[0] == '\0' || is_answering(out->store))) {
        return DR_OK;
    }
    for (struct dr_url_part hosts = words_of(facts.store.hosts); hosts.at != NULL;) {
        struct dr_session member = {0};
        if (open_member(context, l, &facts.store, dr_url_next(&hosts, ' '), &member, url)) {
            if (url_out != NULL) {
                dr_copy_text(url_out, DR_URL_BYTES, url);
            }
            dr_session_close(out);
            *out = member;
            dr_err_clear(err);
            return DR_OK;
        }
    }
    return rc;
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
