/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which holds concern a store. Where nothing proves that it is another one, they do. Any
 * thread. */
#include <string.h>

#include "base/json_build.h"
#include "base/named.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/address/address.h"
#include "engine/legal/legal_private.h"
#include "store/sharded.h"

enum { WHEN_BYTES = 40, REDIS_PORT = 6379 };

static bool has_engine(const char *url, const char *engines)
{
    const char *engine = dr_url_engine(url);
    return engine != NULL && dr_is_listed(engine, engines);
}

static bool is_catalog(const char *url)
{
    return strcmp(url, DR_SHARDED_URL) == 0;
}

static bool is_sql(const char *url)
{
    return is_catalog(url) || has_engine(url, "mysql postgres sqlite");
}

bool legal_is_same_kind(const char *hold_url, const char *url)
{
    if (is_catalog(hold_url) || is_catalog(url)) {
        return is_sql(hold_url) && is_sql(url);
    }
    return dr_url_is_same_engine(hold_url, url);
}

/* A word of MySQL ends with the URL's database, but a job can name any other of that server. */
static bool shares_server(const char *a, const char *b)
{
    for (struct dr_url_part rest = {a, strlen(a)}; rest.at != NULL;) {
        const struct dr_url_part word = dr_url_next(&rest, ' ');
        const char *colon = memrchr(word.at, ':', word.len);
        if (colon != NULL && memmem(b, strlen(b), word.at, (size_t)(colon - word.at) + 1) != NULL) {
            return true;
        }
    }
    return false;
}

static bool is_same_name(const char *a, const char *b)
{
    char x[DR_NAMED_NAME_BYTES];
    char y[DR_NAMED_NAME_BYTES];
    return dr_named_name_of(a, x) != NULL && dr_named_name_of(b, y) != NULL && strcmp(x, y) == 0;
}

static uint32_t next_redis_port(struct dr_url_part *hosts)
{
    struct dr_url_part host;
    uint32_t port = REDIS_PORT;
    (void)dr_url_address(dr_url_next(hosts, ','), &host, &port);
    return port;
}

static bool shares_redis_port(const char *a, const char *b)
{
    struct dr_url_part x = dr_url_split(a, true).hosts;
    const struct dr_url_part others = dr_url_split(b, true).hosts;
    bool is_shared = x.at == NULL || others.at == NULL;
    while (!is_shared && x.at != NULL) {
        const uint32_t port = next_redis_port(&x);
        for (struct dr_url_part y = others; !is_shared && y.at != NULL;) {
            is_shared = next_redis_port(&y) == port;
        }
    }
    return is_shared;
}

static bool have_both(const char *a, const char *b, const char *prefix)
{
    return strstr(a, prefix) != NULL && strstr(b, prefix) != NULL;
}

/* Whether identities without a common word show that these are two databases. */
static bool is_proven_other(const struct dr_legal_row *hold, const char *url, const char *identity)
{
    if (hold->identity[0] == '\0' || identity[0] == '\0' || has_engine(url, "mysql")) {
        return false; /* MariaDB has no id that outlasts a restart, nor MySQL one for a failover */
    }
    if (has_engine(url, "mongodb")) { /* its other words depend on the login */
        return have_both(hold->identity, identity, "mongodb-set:") ||
               have_both(hold->identity, identity, "mongodb-cluster:");
    }
    /* After a restart, Redis is known only by the address that was written. */
    return !has_engine(url, "redis") || !shares_redis_port(hold->store_url, url);
}

enum legal_match legal_match_store(const struct dr_legal_row *hold, const char *url,
                                   const char *identity)
{
    if (!legal_is_same_kind(hold->store_url, url)) {
        return LEGAL_OTHER;
    }
    if (is_catalog(hold->store_url) || is_catalog(url)) {
        return LEGAL_PERHAPS;
    }
    if (dr_identity_shares_word(hold->identity, identity) || is_same_name(hold->store_url, url) ||
        dr_url_is_same_place(hold->store_url, url) ||
        (has_engine(url, "mysql") && shares_server(hold->identity, identity))) {
        return LEGAL_SAME;
    }
    return is_proven_other(hold, url, identity) ? LEGAL_OTHER : LEGAL_PERHAPS;
}

struct search {
    const char *url, *identity;
    json_t *found;
};

/* A selection that cannot be read ends the list. */
static void take_match(void *arg, const struct dr_legal_row *row)
{
    struct search *s = arg;
    char when[WHEN_BYTES];
    const enum legal_match match = legal_match_store(row, s->url, s->identity);
    if (match == LEGAL_OTHER) {
        return;
    }
    json_t *hold = json_loads(row->selection, 0, NULL);
    if (!dr_identity_shares_word(row->identity, s->identity)) {
        (void)json_object_del(hold, "oid"); /* a restored dump numbers its tables anew */
    }
    dr_json_put(&hold, "name", json_string(row->name));
    dr_json_put(&hold, "certain", json_boolean(match == LEGAL_SAME));
    dr_json_put(&hold, "added_at", json_string(dr_wall_text(row->added_at, when, sizeof when)));
    dr_json_push(&s->found, hold);
}

enum dr_code legal_holds_on(struct dr_queue *q, const char *url, const char *identity, json_t **out,
                            struct dr_err *err)
{
    struct search s = {url, identity, json_array()};
    enum dr_code rc = dr_queue_legal_holds(q, false, take_match, &s, err);
    if (rc == DR_OK && s.found == NULL) {
        rc = dr_fail(err, DR_CORRUPT, "a stored selection is damaged");
    }
    if (rc != DR_OK) {
        dr_wrap(err, "the legal holds cannot be read, so nothing is deleted");
        json_decref(s.found);
    }
    *out = rc == DR_OK ? s.found : NULL;
    return rc;
}

static enum dr_code read_version(struct dr_queue *q, bool is_forced, int64_t *out,
                                 struct dr_err *err)
{
    *out = 0;
    enum dr_code rc = q == NULL ? DR_OK : legal_compare(q, is_forced, NULL, out, err);
    if (rc != DR_OK) {
        dr_wrap(err, "the legal holds cannot be read, so nothing is deleted");
    }
    return rc;
}

enum dr_code dr_legal_hold_version(struct dr_queue *q, int64_t *out, struct dr_err *err)
{
    return read_version(q, false, out, err);
}

enum dr_code dr_legal_hold_compare(struct dr_queue *q, struct dr_err *err)
{
    return read_version(q, true, &(int64_t){0}, err);
}

enum dr_code dr_legal_hold_apply(struct dr_queue *q, const char *url, struct dr_store *store,
                                 struct dr_err *err)
{
    struct dr_legal_holds *holds = dr_store_legal_holds(store);
    struct dr_store_identity identity;
    DR_AUTO(json) json_t *list = NULL;
    int64_t version = 0;
    DR_TRY(dr_legal_hold_version(q, &version, err));
    if (version == holds->version) {
        return DR_OK;
    }
    if (version > 0) {
        DR_TRY(dr_store_identify(store, NULL, &identity, err));
        DR_TRY(legal_holds_on(q, url, identity.database, &list, err));
    }
    dr_store_set_legal_holds(store, list);
    holds->version = version;
    return DR_OK;
}

enum dr_code dr_legal_hold_guard_table(struct dr_queue *q, const char *url, const char *table,
                                       struct dr_err *err)
{
    DR_AUTO(json) json_t *list = NULL;
    int64_t version = 0;
    DR_TRY(dr_legal_hold_version(q, &version, err));
    if (version > 0) {
        DR_TRY(legal_holds_on(q, url, "", &list, err));
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *hold = json_array_get(list, i);
        if (dr_legal_names(hold, NULL, table)) {
            return dr_fail(err, DR_REFUSED, "%s may have rows under legal hold %s", table,
                           dr_json_get_text(hold, "name"));
        }
    }
    return DR_OK;
}

/* The caller closes *store_out. */
static enum dr_code guard_table(struct dr_queue *q, const char *url, const char *schema,
                                const char *table, struct dr_store **store_out, struct dr_err *err)
{
    DR_TRY(dr_store_open(url, store_out, err));
    DR_TRY(dr_legal_hold_apply(q, url, *store_out, err));
    return dr_store_guard_legal_table(*store_out, schema, table, err);
}

enum dr_code dr_legal_hold_guard_sql_table(struct dr_queue *q, const char *url, const char *schema,
                                           const char *table, struct dr_err *err)
{
    struct dr_store *store = NULL;
    struct dr_sqldb *db = NULL;
    int64_t version = 0;
    DR_TRY(dr_legal_hold_version(q, &version, err));
    if (version == 0) {
        return DR_OK;
    }
    if (schema == NULL) {
        DR_TRY(dr_sqldb_open(url, &db, err));
        schema = dr_sqldb_info(db)->schema;
    }
    const enum dr_code rc = guard_table(q, url, schema, table, &store, err);
    dr_store_close(store);
    dr_sqldb_close(db);
    return rc;
}
