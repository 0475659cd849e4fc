/* SPDX-License-Identifier: Apache-2.0 */
/* The adapter's struct dr_legal_ops: examines a new legal hold, counts what a hold keeps, and gives
 * the handle its holds. Runs on the handle's thread. */
#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/survey/survey.h"
#include "adapters/mongodb/survey/survey_private.h"
#include "adapters/mongodb/walk/walk.h"
#include "base/words.h"

constexpr int WIRE_OF_SHARDED_LOOKUP = 14;

/* ---- counting one hold ---- */

static enum dr_code warn_of_expiry(struct mongodb_store *s, const char *database, const char *name,
                                   const struct mongodb_legal_entry *e, json_t *warnings,
                                   struct dr_err *err)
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
                                        : nullptr;
    while (cause == nullptr && mongodb_next_document(&it, &index)) {
        cause = bson_has_field(&index, "expireAfterSeconds") ? "has a TTL index" : nullptr;
    }
    if (cause != nullptr) {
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
                                     const char *name, const struct mongodb_legal_entry *e,
                                     struct dr_legal_count *out, struct dr_err *err)
{
    char chunks[MONGODB_NS_BYTES];
    DR_AUTO(bson) bson_t *query = nullptr;
    const bool has_chunks = hold->table != nullptr &&
                            mongodb_gridfs_sibling(name, ".files", ".chunks", chunks) &&
                            (!s->is_router || s->wire >= WIRE_OF_SHARDED_LOOKUP);
    DR_TRY(mongodb_legal_query_of(hold, &query, err));
    DR_TRY(has_chunks
               ? mongodb_legal_add_result(
                     s, hold->database, count_files_command(name, chunks, query), &out->items, err)
               : mongodb_legal_count(s, hold->database, name, query, nullptr, &out->items, err));
    return out->warnings == nullptr
               ? DR_OK
               : warn_of_expiry(s, hold->database, name, e, out->warnings, err);
}

/* After a renaming, a new collection under the old name is held as well. */
static enum dr_code count_hold(void *impl, const struct dr_legal_hold *hold,
                               struct dr_legal_count *out, struct dr_err *err)
{
    struct mongodb_store *s = impl;
    const char *table = hold->table, *uuid = hold->oid;
    const bson_t *listed = nullptr;
    bool is_found = false;
    enum dr_code rc = DR_OK;
    mongoc_database_t *d = mongoc_client_get_database(s->client, hold->database);
    mongoc_cursor_t *cursor = mongoc_database_find_collections_with_opts(d, nullptr);
    while (rc == DR_OK && mongoc_cursor_next(cursor, &listed)) {
        const struct mongodb_legal_entry e = mongodb_legal_entry_of(listed);
        const char *name = mongodb_text(listed, "name");
        if (!e.is_view && !dr_starts_with(name, "system.") && strcmp(name, DR_LEGAL_MARKS) != 0 &&
            (table == nullptr || strcmp(table, name) == 0 ||
             (uuid != nullptr && strcmp(uuid, e.uuid) == 0))) {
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
    DR_AUTO(json) json_t *filter = json_loads(hold->filter, 0, nullptr);
    struct dr_collection fitted = {.name = s->coll.ns};
    DR_AUTO(bson) bson_t *unused = nullptr;
    DR_TRY(mongodb_fit_native(s, filter, hold->arena, &fitted, &unused, err));
    if (fitted.filter_error != nullptr) {
        return dr_fail(err, DR_INPUT, "%s: %s", fitted.name, fitted.filter_error);
    }
    static const char *const changing[] = {"\"$rand\":",        "\"$sampleRate\":",
                                           "\"$currentDate\":", "\"$$CLUSTER_TIME\"",
                                           "\"$$USER_ROLES",    nullptr};
    for (const char *const *word = changing; *word != nullptr; word++) {
        if (strstr(fitted.filter_text, *word) != nullptr) {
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
        const char *ns = dr_set_key(hold->archived, i, nullptr);
        const char *dot = strchr(ns, '.');
        char database[MONGODB_NS_BYTES];
        struct mongodb_legal_entry e = {};
        if (dot != nullptr) {
            (void)snprintf(database, sizeof database, "%.*s", (int)(dot - ns), ns);
            DR_TRY(mongodb_legal_look_up(s, database, dot + 1, &e, err));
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
    DR_AUTO(bson) bson_t *query = nullptr;
    struct mongodb_legal_entry e;
    if (mongodb_gridfs_sibling(name, ".chunks", ".files", files)) {
        return dr_fail(err, DR_INPUT, "hold the files in %s, and their chunks stay with them",
                       files);
    }
    (void)snprintf(ns, sizeof ns, "%s.%s", hold->database, name);
    DR_TRY(mongodb_coll_use(s, ns, err));
    DR_TRY(mongodb_legal_look_up(s, hold->database, name, &e, err));
    if (e.is_view || !s->coll.is_there) {
        return e.is_view
                   ? dr_fail(err, DR_INPUT, "%s is a view; hold the collection that it reads", ns)
                   : dr_fail(err, DR_NOT_FOUND, "%s: no such collection", ns);
    }
    hold->oid = e.uuid[0] != '\0' ? dr_arena_strdup(hold->arena, e.uuid) : nullptr;
    DR_TRY(hold->filter != nullptr && !hold->has_exact_types ? fit_filter(s, hold, err) : DR_OK);
    DR_TRY(mongodb_legal_query_of(hold, &query, err));
    DR_TRY(mongodb_legal_check_collation(s, &e, query, DR_INPUT, err));
    DR_TRY(find_kin(s, hold, err));
    DR_TRY(mongodb_legal_record_fields(s, hold, err));
    return count_collection(s, hold, name, &e, out, err);
}

static enum dr_code examine(void *impl, struct dr_legal_hold *hold, struct dr_legal_count *out,
                            struct dr_err *err)
{
    struct mongodb_store *s = impl;
    const char *of_url = mongoc_uri_get_database(mongoc_client_get_uri(s->client));
    /* "admin" is in a URL for the login. */
    if (hold->database == nullptr && (of_url == nullptr || strcmp(of_url, "admin") == 0)) {
        return dr_fail(err, DR_INPUT, "name the database with --database");
    }
    hold->database =
        hold->database != nullptr ? hold->database : dr_arena_strdup(hold->arena, of_url);
    if (hold->table != nullptr) {
        return examine_collection(s, hold, out, err);
    }
    if (hold->filter != nullptr) {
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
        s->filter[i].text = nullptr;
    }
}

const struct dr_legal_ops mongodb_legal_ops = {.examine = examine,
                                               .count = count_hold,
                                               .use = use,
                                               .read_marks = mongodb_legal_read_marks,
                                               .write_mark = mongodb_legal_write_mark};
