/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (store/legal_hold.h) as a part of every range's query. A hold records its
 * collection's UUID as "oid", by which it follows a renaming. Runs on the handle's thread. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/mongodb/survey/select_private.h"
#include "base/hex.h"
#include "base/words.h"
#include "sql/table/table.h"

enum { KEY_BYTES = 16, WIRE_OF_SHARDED_LOOKUP = 14 };

/* What listCollections says of one name. */
struct entry {
    bool is_missing; /* false also if the login may not ask */
    bool is_view;
    bool has_collation;
    bool is_capped;
    bool has_expiry; /* a time series or a clustered collection */
    char uuid[MONGODB_UUID_TEXT_BYTES];
};

static struct entry entry_of(const bson_t *listed)
{
    bson_iter_t it, uuid;
    double seconds = 0;
    struct entry e = {.is_view = strcmp(mongodb_text(listed, "type"), "view") == 0,
                      .has_collation = bson_has_field(listed, "options.collation"),
                      .is_capped = mongodb_is_true(listed, "options.capped"),
                      .has_expiry = mongodb_number(listed, "options.expireAfterSeconds", &seconds)};
    if (bson_iter_init(&it, listed) && bson_iter_find_descendant(&it, "info.uuid", &uuid)) {
        (void)mongodb_uuid_text(bson_iter_value(&uuid), e.uuid);
    }
    return e;
}

static enum dr_code look_up(struct mongodb_store *s, const char *database, const char *name,
                            struct entry *out, struct dr_err *err)
{
    bson_t reply, listed;
    bson_iter_t it;
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("listCollections", BCON_INT32(1), "filter", "{", "name", BCON_UTF8(name), "}");
    enum dr_code rc =
        mongodb_run(s, database, command, false, true, &reply, "list collections", err);
    *out = (struct entry){0};
    if (rc == DR_OK && mongodb_list(&reply, "cursor.firstBatch", &it)) {
        *out = mongodb_next_document(&it, &listed) ? entry_of(&listed)
                                                   : (struct entry){.is_missing = true};
    }
    bson_destroy(&reply);
    return rc;
}

/* Adds the number of documents that the command's pipeline gives as "n". Takes the command. */
static enum dr_code add_result(struct mongodb_store *s, const char *database, bson_t *command,
                               uint64_t *sum, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    double found = 0;
    BCON_APPEND(command, "cursor", "{", "}");
    enum dr_code rc =
        mongodb_run(s, database, command, false, false, &reply, "count held documents", err);
    *sum += rc == DR_OK && mongodb_number(&reply, "cursor.firstBatch.0.n", &found) ? (uint64_t)found
                                                                                   : 0;
    bson_destroy(command);
    return rc;
}

/* Adds the number of matches. `collation` may be NULL. */
static enum dr_code count(struct mongodb_store *s, const char *database, const char *name,
                          const bson_t *query, const char *collation, uint64_t *sum,
                          struct dr_err *err)
{
    bson_t *command = BCON_NEW("aggregate", BCON_UTF8(name), "pipeline", "[", "{", "$match",
                               BCON_DOCUMENT(query), "}", "{", "$count", "n", "}", "]");
    if (collation != NULL) {
        BCON_APPEND(command, "collation", "{", "locale", BCON_UTF8(collation), "}");
    }
    return add_result(s, database, command, sum, err);
}

/* Sharded collections and time series are walked without their collation. Fails with `code` if that
 * changes what the query matches in s->coll. */
static enum dr_code check_collation(struct mongodb_store *s, const struct entry *e,
                                    const bson_t *query, enum dr_code code, struct dr_err *err)
{
    const struct mongodb_coll *c = &s->coll;
    uint64_t collated = 0, exact = 0;
    if (!e->has_collation || (c->kind != MONGODB_SHARDED && c->kind != MONGODB_TIMESERIES)) {
        return DR_OK;
    }
    DR_TRY(count(s, c->database, c->name, query, NULL, &collated, err));
    DR_TRY(count(s, c->database, c->name, query, "simple", &exact, err));
    return exact == collated
               ? DR_OK
               : dr_fail(
                     err, code,
                     "%s: the filter of the legal hold depends on the collation, which this "
                     "collection is "
                     "not walked with; use a hold that lists each spelling with $in, or has $regex",
                     c->ns);
}

static bool is_uuid(const char *text)
{
    uint8_t uuid[DR_UUID_BYTES];
    return strchr(text, '-') != NULL && dr_uuid_parse(text, strlen(text), uuid);
}

/* The same id in its other type, or NULL: as text, or as an ObjectId, UUID or integer. */
static json_t *twin_of(const json_t *id)
{
    const char *text = json_string_value(id),
               *type = json_object_iter_key(json_object_iter((json_t *)id));
    char digits[KEY_BYTES * 2];
    if (text == NULL) {
        return json_is_integer(id) ? json_sprintf("%" JSON_INTEGER_FORMAT, json_integer_value(id))
               : type != NULL && dr_is_listed(type, "$oid $uuid $numberLong $numberInt")
                   ? json_incref(json_object_get(id, type))
                   : NULL;
    }
    const long long number = strtoll(text, NULL, 10);
    (void)snprintf(digits, sizeof digits, "%lld", number);
    return strcmp(digits, text) == 0 ? json_integer(number)
           : strlen(text) == 2 * sizeof(bson_oid_t) && bson_oid_is_valid(text, strlen(text))
               ? json_pack("{s:s}", "$oid", text)
           : is_uuid(text) ? json_pack("{s:s}", "$uuid", text)
                           : NULL;
}

/* Lets each equality that is not negated match the twins of its values too. */
static void add_twins(json_t *query)
{
    DR_JSON_MEMBERS (key, value, query) {
        const bool is_logical = strcmp(key, "$and") == 0 || strcmp(key, "$or") == 0;
        for (size_t i = 0; is_logical && i < json_array_size(value); i++) {
            add_twins(json_array_get(value, i));
        }
        if (key[0] == '$') {
            continue;
        }
        add_twins(json_object_get(value, "$elemMatch"));
        json_t *list = json_object_get(value, "$in"), *equal = json_object_get(value, "$eq");
        for (size_t i = json_array_size(list); i-- > 0;) {
            (void)json_array_append_new(list, twin_of(json_array_get(list, i)));
        }
        json_t *twin = list != NULL ? NULL : twin_of(equal != NULL ? equal : value);
        if (twin != NULL && equal == NULL) {
            (void)json_object_set_new(query, key, json_pack("{s:[O, o]}", "$in", value, twin));
        } else if (twin != NULL &&
                   json_object_set_new(value, "$in", json_pack("[O, o]", equal, twin)) == 0) {
            (void)json_object_del(value, "$eq");
        }
    }
}

static enum dr_code query_of(const struct dr_legal_hold *hold, bson_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *filter = hold->filter == NULL ? NULL : json_loads(hold->filter, 0, NULL);
    *out = json_object_size(filter) == 0 ? bson_new() : NULL;
    add_twins(filter);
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

static enum dr_code add_hold(struct target *t, const struct dr_legal_hold *hold, struct dr_err *err)
{
    const char *uuid = hold->oid;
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
    } else if (rc == DR_OK && hold->is_certain && dr_legal_names(hold, t->database, NULL)) {
        rc = look_up(t->s, t->database, hold->table, &own, err);
    }
    return !own.is_missing ? rc
                           : dr_fail(err, DR_REFUSED,
                                     "legal hold %s is on %s, which no longer exists; if it was "
                                     "renamed, hold it under its new name and release %s",
                                     hold->name, hold->table, hold->name);
}

/* The caller destroys t->held. */
static enum dr_code begin_target(struct mongodb_store *s, const char *ns, struct target *t,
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
    return look_up(s, t->database, t->name, &t->entry, err);
}

/* The caller destroys t->held. */
static enum dr_code find_holds(struct mongodb_store *s, const char *ns, struct target *t,
                               struct dr_err *err)
{
    const struct dr_legal_hold *first = s->holds != NULL ? s->holds->first : NULL;
    DR_TRY(begin_target(s, ns, t, err));
    for (const struct dr_legal_hold *hold = first; hold != NULL; hold = hold->next) {
        DR_TRY(add_hold(t, hold, err));
    }
    return DR_OK;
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

enum dr_code mongodb_legal_query(struct mongodb_store *s, const struct dr_legal_hold *hold,
                                 bson_t **out, struct dr_err *err)
{
    struct target t;
    *out = NULL;
    enum dr_code rc = begin_target(s, s->coll.ns, &t, err);
    if (rc == DR_OK) {
        rc = add_hold(&t, hold, err);
    }
    if (rc == DR_OK && !bson_empty(&t.held)) {
        *out = join(NULL, "$or", &t.held);
        rc = check_collation(s, &t.entry, *out, DR_REFUSED, err);
    }
    bson_destroy(&t.held);
    return rc;
}

enum dr_code mongodb_legal_survey(struct mongodb_store *s, const bson_t *query,
                                  struct dr_collection *c, struct dr_err *err)
{
    struct target t;
    enum dr_code rc = find_holds(s, s->coll.ns, &t, err);
    if (rc == DR_OK && !bson_empty(&t.held)) {
        DR_AUTO(bson) bson_t *held = join(query, "$or", &t.held);
        rc = count(s, t.database, t.name, held, NULL, &c->rows_held, err);
    }
    if (rc == DR_OK && !bson_empty(&t.held)) {
        DR_AUTO(bson) bson_t *held = join(NULL, "$or", &t.held);
        rc = check_collation(s, &t.entry, held, DR_REFUSED, err);
    }
    bson_destroy(&t.held);
    return rc;
}

/* ---- counting one hold ---- */

static enum dr_code warn_of_expiry(struct mongodb_store *s, const char *database, const char *name,
                                   const struct entry *e, json_t *warnings, struct dr_err *err)
{
    bson_t reply, index;
    bson_iter_t it;
    DR_AUTO(bson) bson_t *command = BCON_NEW("listIndexes", BCON_UTF8(name));
    const enum dr_code rc =
        mongodb_run(s, database, command, false, true, &reply, "list indexes", err);
    const bool is_listed = rc == DR_OK && mongodb_list(&reply, "cursor.firstBatch", &it);
    const char *cause = e->is_capped    ? "is capped"
                        : e->has_expiry ? "has expireAfterSeconds"
                        : !is_listed    ? "may have a TTL index (its indexes cannot be listed)"
                                        : NULL;
    while (cause == NULL && mongodb_next_document(&it, &index)) {
        cause = bson_has_field(&index, "expireAfterSeconds") ? "has a TTL index" : NULL;
    }
    if (cause != NULL) {
        (void)json_array_append_new(
            warnings,
            json_sprintf("%s.%s %s, and a hold does not stop the server from removing documents",
                         database, name, cause));
    }
    bson_destroy(&reply);
    return rc;
}

/* A GridFS file counts while its chunks can hold its length. $sum makes 0 of a missing field. */
static bson_t *count_files_command(const char *files, const char *chunks, const bson_t *query)
{
    /* clang-format off */
    return BCON_NEW("aggregate", BCON_UTF8(files), "pipeline", "[",
        "{", "$match", BCON_DOCUMENT(query), "}",
        "{", "$lookup", "{", "from", BCON_UTF8(chunks), "let", "{", "id", "$_id", "}", "as", "chunks",
            "pipeline", "[", "{", "$match", "{", "$expr", "{", "$eq", "[", "$files_id", "$$id", "]",
            "}", "}", "}", "{", "$count", "n", "}", "]", "}", "}",
        "{", "$match", "{", "$or", "[", "{", "chunkSize", BCON_NULL, "}", "{", "$expr", "{", "$gte", "[",
            "{", "$multiply", "[", "{", "$sum", "$chunks.n", "}", "{", "$sum", "$chunkSize", "}", "]",
            "}", "{", "$sum", "$length", "}", "]", "}", "}", "]", "}", "}",
        "{", "$count", "n", "}", "]");
    /* clang-format on */
}

static enum dr_code count_collection(struct mongodb_store *s, const struct dr_legal_hold *hold,
                                     const char *name, const struct entry *e,
                                     struct dr_legal_count *out, struct dr_err *err)
{
    char chunks[MONGODB_NS_BYTES];
    DR_AUTO(bson) bson_t *query = NULL;
    const bool has_chunks = hold->table != NULL &&
                            mongodb_gridfs_sibling(name, ".files", ".chunks", chunks) &&
                            (!s->is_router || s->wire >= WIRE_OF_SHARDED_LOOKUP);
    DR_TRY(query_of(hold, &query, err));
    DR_TRY(has_chunks ? add_result(s, hold->database, count_files_command(name, chunks, query),
                                   &out->items, err)
                      : count(s, hold->database, name, query, NULL, &out->items, err));
    return out->warnings == NULL ? DR_OK
                                 : warn_of_expiry(s, hold->database, name, e, out->warnings, err);
}

/* After a renaming, a new collection under the old name is held as well. */
static enum dr_code count_hold(void *impl, const struct dr_legal_hold *hold,
                               struct dr_legal_count *out, struct dr_err *err)
{
    struct mongodb_store *s = impl;
    const char *table = hold->table, *uuid = hold->oid;
    const bson_t *listed = NULL;
    bool is_found = false;
    enum dr_code rc = DR_OK;
    mongoc_database_t *d = mongoc_client_get_database(s->client, hold->database);
    mongoc_cursor_t *cursor = mongoc_database_find_collections_with_opts(d, NULL);
    while (rc == DR_OK && mongoc_cursor_next(cursor, &listed)) {
        const struct entry e = entry_of(listed);
        const char *name = mongodb_text(listed, "name");
        if (!e.is_view && !dr_starts_with(name, "system.") &&
            (table == NULL || strcmp(table, name) == 0 ||
             (uuid != NULL && strcmp(uuid, e.uuid) == 0))) {
            is_found = true;
            rc = count_collection(s, hold, name, &e, out, err);
        }
    }
    rc = mongodb_cursor_end(s, cursor, rc, "list collections", err);
    mongoc_database_destroy(d);
    return rc != DR_OK || is_found ? rc : dr_legal_count_missing(hold, err);
}

/* ---- a new hold ---- */

/* Gives the filter's values the types that s->coll has, as a purge does. */
static enum dr_code fit_filter(struct mongodb_store *s, struct dr_legal_hold *hold,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *filter = json_loads(hold->filter, 0, NULL);
    struct dr_collection fitted = {.name = s->coll.ns};
    DR_AUTO(bson) bson_t *unused = NULL;
    DR_TRY(mongodb_fit_native(s, filter, hold->arena, &fitted, &unused, err));
    if (fitted.filter_error != NULL) {
        return dr_fail(err, DR_INPUT, "%s: %s", fitted.name, fitted.filter_error);
    }
    static const char *const changing[] = {"\"$rand\":",        "\"$sampleRate\":",
                                           "\"$currentDate\":", "\"$$CLUSTER_TIME\"",
                                           "\"$$USER_ROLES",    NULL};
    for (const char *const *word = changing; *word != NULL; word++) {
        if (strstr(fitted.filter_text, *word) != NULL) {
            return dr_fail(err, DR_INPUT, "filter: %.*s would select other documents in each job",
                           (int)strcspn(*word + 1, "\""), *word + 1);
        }
    }
    hold->filter = fitted.filter_text;
    return DR_OK;
}

/* An archive of a collection that is gone may be from before this one was renamed. */
static enum dr_code find_kin(struct mongodb_store *s, struct dr_legal_hold *hold,
                             struct dr_err *err)
{
    hold->kin.arena = hold->arena;
    for (size_t i = 0; i < hold->archived->count; i++) {
        const char *ns = dr_set_key(hold->archived, i, NULL);
        const char *dot = strchr(ns, '.');
        char database[MONGODB_NS_BYTES];
        struct entry e = {0};
        if (dot != NULL) {
            (void)snprintf(database, sizeof database, "%.*s", (int)(dot - ns), ns);
            DR_TRY(look_up(s, database, dot + 1, &e, err));
        }
        if (e.is_missing) {
            dr_legal_list_add(&hold->kin, ns);
        }
    }
    return DR_OK;
}

static enum dr_code examine_collection(struct mongodb_store *s, struct dr_legal_hold *hold,
                                       struct dr_legal_count *out, struct dr_err *err)
{
    const char *name = hold->table;
    char ns[2 * MONGODB_NS_BYTES], files[MONGODB_NS_BYTES];
    DR_AUTO(bson) bson_t *query = NULL;
    struct entry e;
    if (mongodb_gridfs_sibling(name, ".chunks", ".files", files)) {
        return dr_fail(err, DR_INPUT, "hold the files in %s, and their chunks stay with them",
                       files);
    }
    (void)snprintf(ns, sizeof ns, "%s.%s", hold->database, name);
    DR_TRY(mongodb_coll_use(s, ns, err));
    DR_TRY(look_up(s, hold->database, name, &e, err));
    if (e.is_view || !s->coll.is_there) {
        return e.is_view
                   ? dr_fail(err, DR_INPUT, "%s is a view; hold the collection that it reads", ns)
                   : dr_fail(err, DR_NOT_FOUND, "%s: no such collection", ns);
    }
    hold->oid = e.uuid[0] != '\0' ? dr_arena_strdup(hold->arena, e.uuid) : NULL;
    DR_TRY(hold->filter != NULL && !hold->has_exact_types ? fit_filter(s, hold, err) : DR_OK);
    DR_TRY(query_of(hold, &query, err));
    DR_TRY(check_collation(s, &e, query, DR_INPUT, err));
    DR_TRY(find_kin(s, hold, err));
    return count_collection(s, hold, name, &e, out, err);
}

static enum dr_code examine(void *impl, struct dr_legal_hold *hold, struct dr_legal_count *out,
                            struct dr_err *err)
{
    struct mongodb_store *s = impl;
    const char *of_url = mongoc_uri_get_database(mongoc_client_get_uri(s->client));
    /* "admin" is in a URL for the login. */
    if (hold->database == NULL && (of_url == NULL || strcmp(of_url, "admin") == 0)) {
        return dr_fail(err, DR_INPUT, "name the database with --database");
    }
    hold->database = hold->database != NULL ? hold->database : dr_arena_strdup(hold->arena, of_url);
    if (hold->table != NULL) {
        return examine_collection(s, hold, out, err);
    }
    if (hold->filter != NULL) {
        return dr_fail(err, DR_INPUT, "name the collection with --table");
    }
    const enum dr_code rc = count_hold(s, hold, out, err);
    return rc == DR_NOT_FOUND ? dr_fail(err, rc, "mongodb: there is no database %s", hold->database)
                              : rc;
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    struct mongodb_store *s = impl;
    s->holds = holds;
    mongodb_live_close(s);
    for (size_t i = 0; i < sizeof s->filter / sizeof s->filter[0]; i++) {
        dr_free(s->filter[i].text);
        s->filter[i].text = NULL;
    }
}

const struct dr_legal_ops mongodb_legal_ops = {.examine = examine, .count = count_hold, .use = use};
