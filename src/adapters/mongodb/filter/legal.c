/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (store/legal_hold.h) as a part of every range's query. A hold records its
 * collection's UUID as "oid", by which it follows a renaming. Runs on the handle's thread. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/mongodb/filter/filter.h"
#include "base/hex.h"
#include "base/words.h"

constexpr size_t KEY_BYTES = 16;

struct mongodb_legal_entry mongodb_legal_entry_of(const bson_t *listed)
{
    bson_iter_t it, uuid;
    double seconds = 0;
    struct mongodb_legal_entry e = {
        .is_view = strcmp(mongodb_text(listed, "type"), "view") == 0,
        .has_collation = bson_has_field(listed, "options.collation"),
        .is_capped = mongodb_is_true(listed, "options.capped"),
        .has_expiry = mongodb_number(listed, "options.expireAfterSeconds", &seconds)};
    if (bson_iter_init(&it, listed) && bson_iter_find_descendant(&it, "info.uuid", &uuid)) {
        (void)mongodb_uuid_text(bson_iter_value(&uuid), e.uuid);
    }
    return e;
}

enum dr_code mongodb_legal_look_up(struct mongodb_store *s, const char *database, const char *name,
                                   struct mongodb_legal_entry *out, struct dr_err *err)
{
    bson_t reply, listed;
    bson_iter_t it;
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("listCollections", BCON_INT32(1), "filter", "{", "name", BCON_UTF8(name), "}");
    enum dr_code rc =
        mongodb_run(s, database, command, false, true, &reply, "list collections", err);
    *out = (struct mongodb_legal_entry){};
    if (rc == DR_OK && mongodb_list(&reply, "cursor.firstBatch", &it)) {
        *out = mongodb_next_document(&it, &listed)
                   ? mongodb_legal_entry_of(&listed)
                   : (struct mongodb_legal_entry){.is_missing = true};
    }
    bson_destroy(&reply);
    return rc;
}

enum dr_code mongodb_legal_add_result(struct mongodb_store *s, const char *database,
                                      bson_t *command, uint64_t *sum, struct dr_err *err)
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

enum dr_code mongodb_legal_count(struct mongodb_store *s, const char *database, const char *name,
                                 const bson_t *query, const char *collation, uint64_t *sum,
                                 struct dr_err *err)
{
    bson_t *command = BCON_NEW("aggregate", BCON_UTF8(name), "pipeline", "[", "{", "$match",
                               BCON_DOCUMENT(query), "}", "{", "$count", "n", "}", "]");
    if (collation != nullptr) {
        BCON_APPEND(command, "collation", "{", "locale", BCON_UTF8(collation), "}");
    }
    return mongodb_legal_add_result(s, database, command, sum, err);
}

enum dr_code mongodb_legal_check_collation(struct mongodb_store *s,
                                           const struct mongodb_legal_entry *e, const bson_t *query,
                                           enum dr_code code, struct dr_err *err)
{
    const struct mongodb_coll *c = &s->coll;
    uint64_t collated = 0, exact = 0;
    if (!e->has_collation || (c->kind != MONGODB_SHARDED && c->kind != MONGODB_TIMESERIES)) {
        return DR_OK;
    }
    DR_TRY(mongodb_legal_count(s, c->database, c->name, query, nullptr, &collated, err));
    DR_TRY(mongodb_legal_count(s, c->database, c->name, query, "simple", &exact, err));
    return exact == collated
               ? DR_OK
               : dr_fail(err, code,
                         "%s: the filter of the legal hold depends on the collation, which this "
                         "collection is "
                         "not scanned with; use a hold that lists each spelling with $in, or has "
                         "$regex",
                         c->ns);
}

static bool is_uuid(const char *text)
{
    uint8_t uuid[DR_UUID_BYTES];
    return strchr(text, '-') != nullptr && dr_uuid_parse(text, strlen(text), uuid);
}

/* The same id in its other type, or NULL: as text, or as an ObjectId, UUID or integer. */
static json_t *twin_of(const json_t *id)
{
    const char *text = json_string_value(id),
               *type = json_object_iter_key(json_object_iter((json_t *)id));
    char digits[KEY_BYTES * 2];
    if (text == nullptr) {
        return json_is_integer(id) ? json_sprintf("%" JSON_INTEGER_FORMAT, json_integer_value(id))
               : type != nullptr && dr_is_listed(type, "$oid $uuid $numberLong $numberInt")
                   ? json_incref(json_object_get(id, type))
                   : nullptr;
    }
    const long long number = strtoll(text, nullptr, 10);
    (void)snprintf(digits, sizeof digits, "%lld", number);
    return strcmp(digits, text) == 0 ? json_integer(number)
           : strlen(text) == 2 * sizeof(bson_oid_t) && bson_oid_is_valid(text, strlen(text))
               ? json_pack("{s:s}", "$oid", text)
           : is_uuid(text) ? json_pack("{s:s}", "$uuid", text)
                           : nullptr;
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
        json_t *twin = list != nullptr ? nullptr : twin_of(equal != nullptr ? equal : value);
        if (twin != nullptr && equal == nullptr) {
            (void)json_object_set_new(query, key, json_pack("{s:[O, o]}", "$in", value, twin));
        } else if (twin != nullptr &&
                   json_object_set_new(value, "$in", json_pack("[O, o]", equal, twin)) == 0) {
            (void)json_object_del(value, "$eq");
        }
    }
}

enum dr_code mongodb_legal_query_of(const struct dr_legal_hold *hold, bson_t **out,
                                    struct dr_err *err)
{
    DR_AUTO(json)
    json_t *filter = hold->filter == nullptr ? nullptr : json_loads(hold->filter, 0, nullptr);
    *out = json_object_size(filter) == 0 ? bson_new() : nullptr;
    add_twins(filter);
    return *out != nullptr ? DR_OK : mongodb_filter_from_json(filter, out, err);
}

/* ---- the holds on one collection ---- */

struct target {
    struct mongodb_store *s;
    char database[MONGODB_NS_BYTES];
    const char *name;
    struct mongodb_legal_entry entry;
    char files[MONGODB_NS_BYTES]; /* "" unless it has the chunks of GridFS files */
    bson_t held;                  /* an array of queries */
};

static void add_query(struct target *t, const bson_t *query)
{
    char key[KEY_BYTES];
    (void)snprintf(key, sizeof key, "%u", bson_count_keys(&t->held));
    (void)bson_append_document(&t->held, key, -1, query);
}

static bool is_on_target(const struct target *t, const struct dr_legal_hold *hold)
{
    return dr_legal_names(hold, t->database, t->name) || dr_is_same_text(hold->oid, t->entry.uuid);
}

static enum dr_code add_hold(struct target *t, const struct dr_legal_hold *hold, struct dr_err *err)
{
    const bool is_direct = is_on_target(t, hold);
    const bool is_file = t->files[0] != '\0' &&
                         dr_legal_names(hold, t->database, t->files + strlen(t->database) + 1);
    struct mongodb_legal_entry own = {};
    bson_t *query = nullptr;
    enum dr_code rc = is_direct || is_file ? mongodb_legal_query_of(hold, &query, err) : DR_OK;
    if (rc == DR_OK && !is_direct && is_file) {
        rc = mongodb_gridfs_chunks_of(t->s, t->files, query, err);
    }
    if (query != nullptr) {
        add_query(t, query);
        bson_destroy(query);
    } else if (rc == DR_OK && hold->is_certain && dr_legal_names(hold, t->database, nullptr)) {
        rc = mongodb_legal_look_up(t->s, t->database, hold->table, &own, err);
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
    return mongodb_legal_look_up(s, t->database, t->name, &t->entry, err);
}

/* The caller destroys t->held. */
static enum dr_code find_holds(struct mongodb_store *s, const char *ns, struct target *t,
                               struct dr_err *err)
{
    const struct dr_legal_hold *first = s->holds != nullptr ? s->holds->first : nullptr;
    DR_TRY(begin_target(s, ns, t, err));
    for (const struct dr_legal_hold *hold = first; hold != nullptr; hold = hold->next) {
        DR_TRY(add_hold(t, hold, err));
    }
    return DR_OK;
}

static bson_t *join(const bson_t *query, const char *op, const bson_t *held)
{
    return query == nullptr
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
    *out = nullptr;
    enum dr_code rc = begin_target(s, s->coll.ns, &t, err);
    if (rc == DR_OK) {
        rc = add_hold(&t, hold, err);
    }
    if (rc == DR_OK && !bson_empty(&t.held)) {
        *out = join(nullptr, "$or", &t.held);
        rc = mongodb_legal_check_collation(s, &t.entry, *out, DR_REFUSED, err);
    }
    bson_destroy(&t.held);
    return rc;
}

static enum dr_code check_fields(const struct target *t, struct dr_err *err)
{
    for (const struct dr_legal_hold *hold = t->s->holds->first; hold != nullptr;
         hold = hold->next) {
        if (hold->is_certain && is_on_target(t, hold)) {
            DR_TRY(mongodb_legal_check_fields(t->s, hold, t->name, err));
        }
    }
    return DR_OK;
}

enum dr_code mongodb_legal_survey(struct mongodb_store *s, const bson_t *query,
                                  struct dr_collection *c, struct dr_err *err)
{
    struct target t;
    enum dr_code rc = find_holds(s, s->coll.ns, &t, err);
    if (rc == DR_OK && !bson_empty(&t.held)) {
        rc = check_fields(&t, err);
    }
    if (rc == DR_OK && !bson_empty(&t.held)) {
        DR_AUTO(bson) bson_t *held = join(query, "$or", &t.held);
        rc = mongodb_legal_count(s, t.database, t.name, held, nullptr, &c->rows_held, err);
    }
    if (rc == DR_OK && !bson_empty(&t.held)) {
        DR_AUTO(bson) bson_t *held = join(nullptr, "$or", &t.held);
        rc = mongodb_legal_check_collation(s, &t.entry, held, DR_REFUSED, err);
    }
    bson_destroy(&t.held);
    return rc;
}
