/* SPDX-License-Identifier: Apache-2.0 */
/* The outline of a database (sql/table/outline.h), from the first and last documents of each
 * collection. Runs in the handle's thread. */
#include "sql/table/outline.h"

#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/survey/survey.h"
#include "base/json_build.h"

constexpr int FIELDS_MAX = 2000;
constexpr int DEPTH_MAX = 6;
constexpr size_t PATH_BYTES = 512;
constexpr int64_t LINK_MS_MAX = 5000;

static const char *class_of(const bson_iter_t *it)
{
    return BSON_ITER_HOLDS_UTF8(it)        ? "text"
           : BSON_ITER_HOLDS_NUMBER(it)    ? "number"
           : BSON_ITER_HOLDS_OID(it)       ? "id"
           : BSON_ITER_HOLDS_DATE_TIME(it) ? "time"
           : BSON_ITER_HOLDS_BOOL(it)      ? "flag"
                                           : "other";
}

static unsigned times_of(const char *path, const bson_iter_t *it)
{
    uint32_t bytes = 0;
    if (BSON_ITER_HOLDS_DATE_TIME(it)) {
        return 1U << DR_TIME_DATE;
    }
    if (BSON_ITER_HOLDS_OID(it) && strcmp(path, "_id") == 0) {
        return 1U << DR_TIME_OBJECT_ID;
    }
    if (BSON_ITER_HOLDS_UTF8(it)) {
        const char *text = bson_iter_utf8(it, &bytes);
        return dr_outline_time_of_text(path, text, bytes);
    }
    if (BSON_ITER_HOLDS_NUMBER(it)) {
        return dr_outline_time_of_number(path, bson_iter_as_double(it));
    }
    return BSON_ITER_HOLDS_NULL(it) ? 0 : 1U << DR_TIME_UNKNOWN;
}

/* `fields` maps each path to [class, times seen, is in a list]. A time inside a list is not the
 * document's. */
static void note_values(bson_iter_t *it, const char *parent, unsigned depth, bool is_list,
                        bool is_in_list, json_t **fields)
{
    char path[PATH_BYTES];
    bson_iter_t inner;
    while (bson_iter_next(it)) {
        (void)snprintf(path, sizeof path, "%s%s%s", parent, is_list || depth == 0 ? "" : ".",
                       is_list ? "" : bson_iter_key(it));
        const bool contains_list = BSON_ITER_HOLDS_ARRAY(it);
        const json_t *known = json_object_get(*fields, path);
        if (contains_list || BSON_ITER_HOLDS_DOCUMENT(it)) {
            if (depth < DEPTH_MAX && bson_iter_recurse(it, &inner)) {
                note_values(&inner, path, depth + 1, contains_list, is_in_list || contains_list,
                            fields);
            }
        } else if ((known != nullptr ? !BSON_ITER_HOLDS_NULL(it)
                                     : json_object_size(*fields) < FIELDS_MAX) &&
                   bson_utf8_validate(path, strlen(path), false)) {
            const json_int_t seen = json_integer_value(json_array_get(known, 1)) |
                                    (is_in_list ? 1U << DR_TIME_UNKNOWN : times_of(path, it));
            dr_json_put(fields, path,
                        json_pack("[sIb]", class_of(it), seen,
                                  is_in_list || json_is_true(json_array_get(known, 2))));
        }
    }
}

static enum dr_code sample(struct mongodb_store *s, int direction, json_t **fields,
                           struct dr_err *err)
{
    bson_iter_t it;
    const bson_t *doc = nullptr;
    const bson_t everything = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *options = BCON_NEW("limit", BCON_INT64(DR_OUTLINE_SAMPLE_ROWS));
    if (direction < 0) {
        BCON_APPEND(options, "sort", "{", "_id", BCON_INT32(-1), "}");
    }
    mongoc_cursor_t *cursor =
        mongodb_find(s->client, s->coll.database, s->coll.name, &everything, options);
    while (mongoc_cursor_next(cursor, &doc) && bson_iter_init(&it, doc)) {
        note_values(&it, "", 0, false, false, fields);
    }
    DR_TRY(mongodb_cursor_end(s, cursor, DR_OK, s->coll.ns, err));
    return *fields == nullptr ? dr_fail_text(err) : DR_OK;
}

static bool leads_an_index(const bson_t *indexes, const char *path)
{
    bson_iter_t list, part;
    bson_t index;
    bool is_found = false;
    for (bool has = bson_iter_init(&list, indexes); has && mongodb_next_document(&list, &index);) {
        is_found =
            is_found || (mongodb_list(&index, "key", &part) && bson_iter_next(&part) &&
                         strcmp(bson_iter_key(&part), path) == 0 && BSON_ITER_HOLDS_NUMBER(&part) &&
                         !mongodb_is_true(&index, "hidden") &&
                         !bson_has_field(&index, "partialFilterExpression"));
    }
    return is_found;
}

static json_t *columns_of(json_t *fields, const bson_t *indexes)
{
    json_t *columns = json_array();
    DR_JSON_MEMBERS (path, field, fields) {
        json_t *column = dr_outline_column(path, json_string_value(json_array_get(field, 0)), true,
                                           leads_an_index(indexes, path),
                                           (unsigned)json_integer_value(json_array_get(field, 1)));
        dr_json_put(&column, "is_list", json_incref(json_array_get(field, 2)));
        dr_json_push(&columns, column);
    }
    return columns;
}

static enum dr_code add_collection(struct mongodb_store *s, json_t *tables, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    double rows = 0, bytes = 0;
    struct dr_err ignored = {}; /* the sizes only decide the order */
    DR_AUTO(json) json_t *fields = json_object();
    DR_AUTO(bson) bson_t *indexes = bson_new();
    DR_AUTO(bson) bson_t *command = BCON_NEW("collStats", BCON_UTF8(s->coll.name));
    if (mongodb_run(s, s->coll.database, command, false, false, &reply, "collStats", &ignored) ==
        DR_OK) {
        (void)mongodb_number(&reply, "count", &rows);
        (void)mongodb_number(&reply, "size", &bytes);
    }
    DR_TRY(sample(s, 1, &fields, err));
    DR_TRY(mongodb_read_indexes(s, indexes, err));
    if (leads_an_index(indexes, "_id")) {
        DR_TRY(sample(s, -1, &fields, err));
    }
    return dr_outline_add_table(tables,
                                json_pack("{s:s, s:s, s:I, s:I, s:[s], s:o, s:[], s:b}", "database",
                                          s->coll.database, "name", s->coll.name, "rows",
                                          (json_int_t)rows, "bytes", (json_int_t)bytes, "key",
                                          "_id", "columns", columns_of(fields, indexes), "parents",
                                          "is_sampled", json_object_size(fields) > 0),
                                err);
}

/* An ObjectId is often stored as a string in the documents that refer to it. */
static void test_link(struct mongodb_store *s, json_t *link)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(free) char *path = dr_asprintf("$%s", dr_json_get_text(link, "column"));
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("aggregate", BCON_UTF8(dr_json_get_text(link, "child")), "cursor",
                               "{", "}", "maxTimeMS", BCON_INT32(LINK_MS_MAX));
    // clang-format off
    BCON_APPEND(command, "pipeline", "[",
        "{", "$limit", BCON_INT32(DR_OUTLINE_LINK_ROWS), "}",
        "{", "$group", "{", "_id", BCON_UTF8(path), "}", "}",
        "{", "$match", "{", "_id", "{", "$ne", BCON_NULL, "}", "}", "}",
        "{", "$limit", BCON_INT32(DR_OUTLINE_SAMPLE_ROWS), "}",
        "{", "$project", "{", "v", "[", "$_id", "{", "$convert",
            "{", "input", "$_id", "to", "objectId", "onError", "$_id", "}", "}", "]", "}", "}",
        "{", "$lookup", "{", "from", BCON_UTF8(dr_json_get_text(link, "table")),
            "localField", "v", "foreignField", BCON_UTF8(dr_json_get_text(link, "references")),
            "as", "parents", "}", "}",
        "{", "$group", "{", "_id", BCON_NULL, "sampled", "{", "$sum", BCON_INT32(1), "}",
            "found", "{", "$sum", "{", "$min",
                "[", BCON_INT32(1), "{", "$size", "$parents", "}", "]", "}", "}", "}", "}", "]");
    // clang-format on
    double sampled = 0, found = 0;
    if (mongodb_run(s, dr_json_get_text(link, "database"), command, false, false, &reply,
                    "aggregate", &(struct dr_err){}) == DR_OK) {
        (void)mongodb_number(&reply, "cursor.firstBatch.0.sampled", &sampled);
        (void)mongodb_number(&reply, "cursor.firstBatch.0.found", &found);
        (void)json_object_set_new(link, "sampled", json_integer((json_int_t)sampled));
        (void)json_object_set_new(link, "found", json_integer((json_int_t)found));
    }
}

enum dr_code mongodb_outline(void *impl, const char *database, json_t *tables, struct dr_err *err)
{
    struct mongodb_store *s = impl;
    char ns[MONGODB_NS_BYTES];
    bson_error_t e;
    if (database == nullptr) {
        for (size_t i = 0; i < json_array_size(tables); i++) {
            test_link(s, json_array_get(tables, i));
        }
        return DR_OK;
    }
    mongoc_database_t *d = mongoc_client_get_database(s->client, database);
    char **names = mongoc_database_get_collection_names_with_opts(d, nullptr, &e);
    enum dr_code rc =
        names == nullptr ? mongodb_fail(s, &e, nullptr, false, "list collections", err) : DR_OK;
    for (char **name = names;
         rc == DR_OK && name != nullptr && *name != nullptr && !dr_outline_is_late(); name++) {
        (void)snprintf(ns, sizeof ns, "%s.%s", database, *name);
        rc = mongodb_coll_use(s, ns, err);
        if (rc == DR_OK && s->coll.is_there && s->coll.kind != MONGODB_VIEW &&
            s->coll.kind != MONGODB_SYSTEM) {
            rc = add_collection(s, tables, err);
        }
    }
    bson_strfreev(names);
    mongoc_database_destroy(d);
    return rc;
}
