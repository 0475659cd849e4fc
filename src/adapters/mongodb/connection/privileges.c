/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the login may do what the rollback of s->coll needs. Reads only, on the handle's
 * thread. */
#include <netdb.h>

#include <string.h>

#include "adapters/mongodb/change/mask_private.h"
#include "data/warning.h"

enum { SEARCH_MS = 5000 };

/* An empty name in a resource stands for every database, or every collection. */
static bool covers(const bson_t *privilege, const char *database, const char *collection)
{
    const char *its_database = mongodb_text(privilege, "resource.db");
    const char *its_collection = mongodb_text(privilege, "resource.collection");
    if (mongodb_is_true(privilege, "resource.anyResource")) {
        return true;
    }
    if (database == NULL) {
        return mongodb_is_true(privilege, "resource.cluster");
    }
    bool is_any_database = its_database[0] == '\0' && strcmp(database, "config") != 0;
    return bson_has_field(privilege, "resource.db") &&
           (is_any_database || strcmp(its_database, database) == 0) &&
           (its_collection[0] == '\0' || strcmp(its_collection, collection) == 0);
}

static bool has_action(const bson_t *privilege, const char *action)
{
    bson_iter_t it;
    bool has_list = mongodb_list(privilege, "actions", &it);
    while (has_list && bson_iter_next(&it)) {
        const char *name = BSON_ITER_HOLDS_UTF8(&it) ? bson_iter_utf8(&it, NULL) : "";
        if (strcmp(name, action) == 0 || strcmp(name, "anyAction") == 0) {
            return true;
        }
    }
    return false;
}

/* `database` NULL: on the cluster. */
static bool may(const bson_t *login, const char *action, const char *database,
                const char *collection)
{
    bson_iter_t it;
    bson_t privilege;
    if (login == NULL || !mongodb_list(login, "authInfo.authenticatedUserPrivileges", &it)) {
        return true;
    }
    while (mongodb_next_document(&it, &privilege)) {
        if (covers(&privilege, database, collection) && has_action(&privilege, action)) {
            return true;
        }
    }
    return false;
}

static bool may_here(const struct mongodb_store *s, const bson_t *login, const char *action)
{
    return may(login, action, s->coll.database, s->coll.name);
}

/* A server without access control accepts logins and lists their privileges, but allows all. */
static bool is_enforced(struct mongodb_store *s, const bson_t *login)
{
    struct dr_err denied;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    if (may(login, "hostInfo", NULL, NULL)) {
        return true;
    }
    return mongodb_ask(s, "hostInfo", &reply, &denied) != DR_OK;
}

/* The reply of connectionStatus, which the caller destroys; NULL without a login. */
static enum dr_code read_login(struct mongodb_store *s, bson_t **out, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("connectionStatus", BCON_INT32(1), "showPrivileges", BCON_BOOL(true));
    enum dr_code rc =
        mongodb_run(s, "admin", command, false, true, &reply, "connectionStatus", err);
    *out = rc == DR_OK && bson_has_field(&reply, "authInfo.authenticatedUsers.0")
               ? bson_copy(&reply)
               : NULL;
    return rc;
}

static enum dr_code ask_may(struct mongodb_store *s, const char *action, bool *may_out,
                            struct dr_err *err)
{
    DR_AUTO(bson) bson_t *login = NULL;
    enum dr_code rc = read_login(s, &login, err);
    *may_out = may_here(s, login, action) || !is_enforced(s, login);
    return rc;
}

enum dr_code mongodb_may_bypass_validation(struct mongodb_store *s, bool *may_out,
                                           struct dr_err *err)
{
    return ask_may(s, "bypassDocumentValidation", may_out, err);
}

enum dr_code mongodb_may_drop_database(struct mongodb_store *s, const char *database, bool *may_out,
                                       struct dr_err *err)
{
    DR_AUTO(bson) bson_t *login = NULL;
    DR_TRY(read_login(s, &login, err));
    *may_out = may(login, "dropDatabase", database, "") || !is_enforced(s, login);
    return DR_OK;
}

enum dr_code mongodb_check_may_insert(struct mongodb_store *s, struct dr_err *err)
{
    bool may_insert = true;
    DR_TRY(ask_may(s, "insert", &may_insert, err));
    return may_insert
               ? DR_OK
               : dr_fail(err, DR_DENIED,
                         "mongodb: the login may not insert into %s; grant readWrite", s->coll.ns);
}

bool mongodb_active_validator(const bson_t *listed, bson_t *out)
{
    return mongodb_document(listed, "options.validator", out) && !bson_empty(out) &&
           strcmp(mongodb_text(listed, "options.validationLevel"), "off") != 0 &&
           strcmp(mongodb_text(listed, "options.validationAction"), "warn") != 0;
}

/* ---- the plan ---- */

struct promise {
    struct mongodb_store *s;
    bson_t *login, *listed, *indexes;
    uint64_t chunk_count;
    const char *missing; /* the first privilege that the rollback needs and lacks, or NULL */
    bool is_in_doubt;    /* it may not be needed after all */
};

static enum dr_code count_chunk(void *arg, const bson_t *chunk, struct dr_err *err)
{
    ((struct promise *)arg)->chunk_count++;
    return DR_OK;
}

/* For a login that cannot see the shard key. True in doubt. */
static bool may_be_sharded(struct mongodb_store *s)
{
    struct dr_err unused;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *command = BCON_NEW("collStats", BCON_UTF8(s->coll.name));
    return mongodb_run(s, s->coll.database, command, false, false, &reply, "collStats", &unused) !=
               DR_OK ||
           mongodb_is_true(&reply, "sharded");
}

static const char *find_missing_for_drop(const struct promise *p)
{
    struct mongodb_store *s = p->s;
    if (s->is_config_hidden && may_be_sharded(s)) {
        return "find on the config database, to learn the shard key";
    }
    if (mongodb_is_true(p->listed, "options.capped") && !may_here(s, p->login, "convertToCapped")) {
        return "convertToCapped (role readWrite)";
    }
    if (bson_count_keys(p->indexes) > 1 && !may_here(s, p->login, "createIndex")) {
        return "createIndex (role readWrite)";
    }
    if (s->coll.kind != MONGODB_SHARDED) {
        return NULL;
    }
    if (!may_here(s, p->login, "enableSharding")) {
        return "enableSharding (role clusterManager)";
    }
    if (p->chunk_count > 1 &&
        !(may_here(s, p->login, "splitChunk") && may_here(s, p->login, "moveChunk"))) {
        return "splitChunk and moveChunk (role clusterManager)";
    }
    return s->coll.is_no_balance && !may(p->login, "update", "config", "collections")
               ? "update on config.collections (role clusterManager)"
               : NULL;
}

/* Looks for a selected document that the validator rejects, for a few seconds at most. */
static enum dr_code find_invalid(struct promise *p, const bson_t *validator, const bson_t *query,
                                 struct dr_err *err)
{
    const struct mongodb_coll *c = &p->s->coll;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *filter = BCON_NEW("$nor", "[", BCON_DOCUMENT(validator), "]");
    if (query != NULL) {
        BCON_APPEND(filter, "$and", "[", BCON_DOCUMENT(query), "]");
    }
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("find", BCON_UTF8(c->name), "filter", BCON_DOCUMENT(filter),
                               "projection", "{", "_id", BCON_INT32(1), "}", "limit", BCON_INT32(1),
                               "singleBatch", BCON_BOOL(true), "maxTimeMS", BCON_INT32(SEARCH_MS));
    enum dr_code rc = mongodb_run(p->s, c->database, command, false, true, &reply, c->ns, err);
    p->is_in_doubt = !mongodb_is_true(&reply, "ok");
    if (p->is_in_doubt || bson_has_field(&reply, "cursor.firstBatch.0")) {
        p->missing = "bypassDocumentValidation (role dbAdmin) for documents that the validator "
                     "rejects";
    }
    return rc;
}

static enum dr_code find_missing(struct promise *p, const struct dr_range *range, bool is_recreated,
                                 struct dr_err *err)
{
    static const struct dr_bound open = {0};
    struct mongodb_store *s = p->s;
    const bson_t *query = NULL;
    bson_t validator;
    DR_TRY(mongodb_coll_use(s, range->collection, err));
    DR_TRY(mongodb_read_definition(s, &p->listed, &p->indexes, err));
    if (is_recreated && s->coll.kind == MONGODB_SHARDED) {
        DR_TRY(mongodb_chunks(s, &open, &open, count_chunk, p, err));
    }
    const bool is_mask = range->mask != NULL;
    p->missing = !may_here(s, p->login, is_mask ? "update" : "insert")
                     ? (is_mask ? "update (role readWrite)" : "insert (role readWrite)")
                 : is_recreated ? find_missing_for_drop(p)
                                : NULL;
    if (p->missing != NULL || !mongodb_active_validator(p->listed, &validator) ||
        may_here(s, p->login, "bypassDocumentValidation")) {
        return DR_OK;
    }
    DR_TRY(mongodb_filter_use(s, range, &query, err));
    return find_invalid(p, &validator, query, err);
}

enum dr_code mongodb_check_undo(void *impl, const struct dr_range *range,
                                struct dr_undo_check *check, struct dr_err *err)
{
    struct promise p = {.s = impl};
    enum dr_code rc = check->is_erased ? DR_OK : read_login(p.s, &p.login, err);
    if (rc == DR_OK && p.login != NULL) {
        rc = find_missing(&p, range, check->is_recreated, err);
    }
    if (rc == DR_OK && p.missing != NULL && is_enforced(p.s, p.login)) {
        DR_AUTO(free)
        char *lack =
            dr_asprintf("a rollback needs the privilege %s, which the login lacks; grant it, or "
                        "give up the rollback with --irreversible",
                        p.missing);
        dr_warn(check->warnings, DR_WARN_INCOMPLETE_UNDO, "%s", lack);
        /* A login that only reads can still show the plan. */
        const char *action = range->mask != NULL ? "update" : "remove";
        if (!may_here(p.s, p.login, action)) {
            dr_warn(check->warnings, DR_WARN_MISSING_PRIVILEGE,
                    "the real run needs the privilege %s (role readWrite)", action);
        } else if (!p.is_in_doubt) {
            rc = dr_fail(err, DR_REFUSED, "%s: %s", range->collection, lack);
        }
    }
    if (rc == DR_OK && range->mask != NULL && !check->is_erased) {
        rc = mongodb_mask_check(p.s, range, err);
    }
    bson_destroy(p.login);
    bson_destroy(p.listed);
    bson_destroy(p.indexes);
    return rc;
}
