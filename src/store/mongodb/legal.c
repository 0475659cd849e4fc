/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (../legal_hold.h) as a part of every range's query. A hold records its collection's
 * UUID as "oid", by which it follows a renaming. Runs on the handle's thread. */
#include <stdio.h>
#include <string.h>

#include "store/mongodb/select_private.h"

enum { KEY_BYTES = 16 };

/* What listCollections says of one name. */
struct entry {
    bool is_missing; /* false also if the login may not ask */
    bool is_view;
    bool has_collation;
    char uuid[MONGODB_UUID_TEXT_BYTES];
};

static enum dr_code look_up(struct mongodb_store *s, const char *database, const char *name,
                            struct entry *out, struct dr_err *err)
{
    bson_t reply, listed, unused;
    bson_iter_t it, uuid;
    bson_t *command =
        BCON_NEW("listCollections", BCON_INT32(1), "filter", "{", "name", BCON_UTF8(name), "}");
    enum dr_code rc =
        mongodb_run(s, database, command, false, true, &reply, "list collections", err);
    *out = (struct entry){0};
    if (rc == DR_OK && mongodb_list(&reply, "cursor.firstBatch", &it)) {
        out->is_missing = !mongodb_next_document(&it, &listed);
        out->is_view = !out->is_missing && strcmp(mongodb_text(&listed, "type"), "view") == 0;
        out->has_collation =
            !out->is_missing && mongodb_document(&listed, "options.collation", &unused);
        if (!out->is_missing && bson_iter_init(&it, &listed) &&
            bson_iter_find_descendant(&it, "info.uuid", &uuid)) {
            (void)mongodb_uuid_text(bson_iter_value(&uuid), out->uuid);
        }
    }
    bson_destroy(&reply);
    bson_destroy(command);
    return rc;
}

/* Adds the number of matches. `collation` may be NULL. */
static enum dr_code count(struct mongodb_store *s, const char *database, const char *name,
                          const bson_t *query, const char *collation, uint64_t *sum,
                          struct dr_err *err)
{
    bson_t reply;
    double found = 0;
    bson_t *command =
        BCON_NEW("aggregate", BCON_UTF8(name), "pipeline", "[", "{", "$match", BCON_DOCUMENT(query),
                 "}", "{", "$count", "n", "}", "]", "cursor", "{", "}");
    if (collation != NULL) {
        BCON_APPEND(command, "collation", "{", "locale", BCON_UTF8(collation), "}");
    }
    enum dr_code rc =
        mongodb_run(s, database, command, false, false, &reply, "count held documents", err);
    *sum += rc == DR_OK && mongodb_number(&reply, "cursor.firstBatch.0.n", &found) ? (uint64_t)found
                                                                                   : 0;
    bson_destroy(&reply);
    bson_destroy(command);
    return rc;
}

static enum dr_code query_of(const json_t *hold, bson_t **out, struct dr_err *err)
{
    const json_t *filter = json_object_get(hold, "filter");
    *out = json_object_size(filter) == 0 ? bson_new() : NULL;
    return *out != NULL ? DR_OK : mongodb_filter_from_json(filter, out, err);
}

/* ---- the holds on one collection ---- */

struct target {
    struct mongodb_store *s;
    char database[MONGODB_NS_BYTES];
    const char *name;
    struct entry entry;
    char files[MONGODB_NS_BYTES]; /* "" unless it has the chunks of GridFS files */
    bson_t held;                  /* an array of queries */
};

static void add_query(struct target *t, const bson_t *query)
{
    char key[KEY_BYTES];
    (void)snprintf(key, sizeof key, "%u", bson_count_keys(&t->held));
    (void)bson_append_document(&t->held, key, -1, query);
}

static enum dr_code add_hold(struct target *t, const json_t *hold, struct dr_err *err)
{
    const char *table = dr_legal_text(hold, "table");
    const char *uuid = dr_legal_text(hold, "oid");
    const bool is_direct = dr_legal_names(hold, t->database, t->name) ||
                           (uuid != NULL && strcmp(uuid, t->entry.uuid) == 0);
    const bool is_file = t->files[0] != '\0' &&
                         dr_legal_names(hold, t->database, t->files + strlen(t->database) + 1);
    struct entry own = {0};
    bson_t *query = NULL;
    enum dr_code rc = is_direct || is_file ? query_of(hold, &query, err) : DR_OK;
    if (rc == DR_OK && !is_direct && is_file) {
        rc = mongodb_gridfs_chunks_of(t->s, t->files, query, err);
    }
    if (query != NULL) {
        add_query(t, query);
        bson_destroy(query);
    } else if (rc == DR_OK && json_is_true(json_object_get(hold, "certain")) &&
               dr_legal_names(hold, t->database, NULL)) {
        rc = look_up(t->s, t->database, table, &own, err);
    }
    return !own.is_missing
               ? rc
               : dr_fail(err, DR_REFUSED,
                         "legal hold %s is on %s, which no longer exists; if it was "
                         "renamed, hold it under its new name and release %s",
                         dr_legal_text(hold, "name"), table, dr_legal_text(hold, "name"));
}

/* The caller destroys t->held. */
static enum dr_code find_holds(struct mongodb_store *s, const char *ns, struct target *t,
                               struct dr_err *err)
{
    const size_t dot = strcspn(ns, ".");
    *t = (struct target){.s = s, .name = ns + dot + (ns[dot] == '.')};
    bson_init(&t->held);
    if (!dr_legal_has_holds(s->holds)) {
        return DR_OK;
    }
    (void)snprintf(t->database, sizeof t->database, "%.*s", (int)dot, ns);
    if (!mongodb_gridfs_sibling(ns, ".chunks", ".files", t->files)) {
        t->files[0] = '\0';
    }
    enum dr_code rc = look_up(s, t->database, t->name, &t->entry, err);
    for (size_t i = 0; rc == DR_OK && i < json_array_size(s->holds->list); i++) {
        rc = add_hold(t, json_array_get(s->holds->list, i), err);
    }
    return rc;
}

static bson_t *join(const bson_t *query, const char *op, const bson_t *held)
{
    return query == NULL
               ? BCON_NEW(op, BCON_ARRAY(held))
               : BCON_NEW("$and", "[", BCON_DOCUMENT(query), "{", op, BCON_ARRAY(held), "}", "]");
}

enum dr_code mongodb_legal_narrow(struct mongodb_store *s, const char *ns, bson_t **query,
                                  struct dr_err *err)
{
    struct target t;
    enum dr_code rc = find_holds(s, ns, &t, err);
    if (rc == DR_OK && !bson_empty(&t.held)) {
        bson_t *narrowed = join(*query, s->holds->is_inverted ? "$or" : "$nor", &t.held);
        bson_destroy(*query);
        *query = narrowed;
    }
    bson_destroy(&t.held);
    return rc;
}

enum dr_code mongodb_legal_concerns(struct mongodb_store *s, const char *ns, bool *out,
                                    struct dr_err *err)
{
    struct target t;
    enum dr_code rc = find_holds(s, ns, &t, err);
    *out = !bson_empty(&t.held);
    bson_destroy(&t.held);
    return rc;
}

enum dr_code mongodb_legal_survey(struct mongodb_store *s, const bson_t *query,
                                  struct dr_collection *c, struct dr_err *err)
{
    struct target t;
    enum dr_code rc = find_holds(s, s->coll.ns, &t, err);
    if (rc == DR_OK && !bson_empty(&t.held)) {
        bson_t *held = join(query, "$or", &t.held);
        rc = count(s, t.database, t.name, held, NULL, &c->rows_held, err);
        bson_destroy(held);
    }
    bson_destroy(&t.held);
    return rc;
}

/* ---- a new hold ---- */

static enum dr_code examine_database(struct mongodb_store *s, const char *database, uint64_t *sum,
                                     struct dr_err *err)
{
    bson_t all = BSON_INITIALIZER;
    bson_error_t e;
    bson_t *opts = BCON_NEW("filter", "{", "type", "{", "$ne", "view", "}", "}");
    mongoc_database_t *d = mongoc_client_get_database(s->client, database);
    char **names = mongoc_database_get_collection_names_with_opts(d, opts, &e);
    enum dr_code rc = names == NULL ? mongodb_fail(s, &e, NULL, false, "list collections", err)
                      : names[0] == NULL
                          ? dr_fail(err, DR_NOT_FOUND, "mongodb: there is no database %s", database)
                          : DR_OK;
    for (char **name = names; rc == DR_OK && name != NULL && *name != NULL; name++) {
        rc = strncmp(*name, "system.", strlen("system.")) == 0
                 ? DR_OK
                 : count(s, database, *name, &all, NULL, sum, err);
    }
    bson_strfreev(names);
    mongoc_database_destroy(d);
    bson_destroy(opts);
    return rc;
}

/* Gives the filter's values the types that s->coll has, as a purge does. */
static enum dr_code fit_filter(struct mongodb_store *s, json_t *selection, struct dr_err *err)
{
    const json_t *filter = json_object_get(selection, "filter");
    struct dr_collection fitted = {.name = s->coll.ns};
    struct dr_arena *a = dr_arena_create(MONGODB_NS_BYTES);
    bson_t *unused = NULL;
    enum dr_code rc =
        a == NULL ? dr_fail_nomem(err) : mongodb_fit_native(s, filter, a, &fitted, &unused, err);
    if (rc == DR_OK && fitted.filter_error != NULL) {
        rc = dr_fail(err, DR_INPUT, "%s: %s", fitted.name, fitted.filter_error);
    }
    if (rc == DR_OK &&
        json_object_set_new(selection, "filter", json_loads(fitted.filter_text, 0, NULL)) != 0) {
        rc = dr_fail_nomem(err);
    }
    bson_destroy(unused);
    dr_arena_destroy(a);
    return rc;
}

/* A walk of a sharded collection compares text exactly, whatever its collation. */
static enum dr_code count_selection(struct mongodb_store *s, const json_t *selection,
                                    const struct entry *e, uint64_t *sum, struct dr_err *err)
{
    const struct mongodb_coll *c = &s->coll;
    bson_t *query = NULL;
    uint64_t exact = 0;
    enum dr_code rc = query_of(selection, &query, err);
    if (rc == DR_OK) {
        rc = count(s, c->database, c->name, query, NULL, sum, err);
    }
    if (rc == DR_OK && e->has_collation && c->kind == MONGODB_SHARDED) {
        rc = count(s, c->database, c->name, query, "simple", &exact, err);
        if (rc == DR_OK && exact != *sum) {
            rc = dr_fail(err, DR_INPUT,
                         "%s: the filter depends on the collation, which a sharded collection is "
                         "not walked with; list each spelling with $in, or use $regex",
                         c->ns);
        }
    }
    bson_destroy(query);
    return rc;
}

static enum dr_code examine(void *impl, json_t *selection, struct dr_legal_count *out,
                            struct dr_err *err)
{
    struct mongodb_store *s = impl;
    const char *database = dr_legal_text(selection, "database");
    const char *name = dr_legal_text(selection, "table");
    const bool has_filter = json_object_get(selection, "filter") != NULL;
    char ns[2 * MONGODB_NS_BYTES], files[MONGODB_NS_BYTES];
    struct entry e;
    if (database == NULL || (name == NULL && has_filter)) {
        return dr_fail(err, DR_INPUT, "name the %s",
                       database == NULL ? "database with --database"
                                        : "collection with --collection");
    }
    if (name == NULL) {
        return examine_database(s, database, &out->items, err);
    }
    if (mongodb_gridfs_sibling(name, ".chunks", ".files", files)) {
        return dr_fail(err, DR_INPUT, "hold the files in %s, and their chunks stay with them",
                       files);
    }
    (void)snprintf(ns, sizeof ns, "%s.%s", database, name);
    enum dr_code rc = mongodb_coll_use(s, ns, err);
    if (rc != DR_OK || (rc = look_up(s, database, name, &e, err)) != DR_OK) {
        return rc;
    }
    if (e.is_view || !s->coll.is_there) {
        return e.is_view
                   ? dr_fail(err, DR_INPUT, "%s is a view; hold the collection that it reads", ns)
                   : dr_fail(err, DR_NOT_FOUND, "%s: no such collection", ns);
    }
    if (e.uuid[0] != '\0' && json_object_set_new(selection, "oid", json_string(e.uuid)) != 0) {
        return dr_fail_nomem(err);
    }
    rc = has_filter ? fit_filter(s, selection, err) : DR_OK;
    return rc == DR_OK ? count_selection(s, selection, &e, &out->items, err) : rc;
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    struct mongodb_store *s = impl;
    s->holds = holds;
    mongodb_live_close(s);
    dr_free(s->filter.text);
    s->filter.text = NULL;
}

const struct dr_legal_ops mongodb_legal_ops = {
    .keys = "database table filter", .examine = examine, .use = use};
