/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps GridFS files and their chunks together. The plan lists the files' ids. Each batch of files
 * takes its chunks along (engine/step/attached.c). Runs on the handle's thread. */
#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/restore/restore_private.h"
#include "adapters/mongodb/survey/select_private.h"
#include "base/json_scan.h"
#include "data/document.h"

enum { FILES_MAX = 40000 }; /* their ids must fit into a stored job twice */

bool mongodb_gridfs_sibling(const char *name, const char *suffix, const char *other,
                            char to[MONGODB_NS_BYTES])
{
    size_t length = strlen(name);
    if (length <= strlen(suffix) || strcmp(name + length - strlen(suffix), suffix) != 0) {
        return false;
    }
    return snprintf(to, MONGODB_NS_BYTES, "%.*s%s", (int)(length - strlen(suffix)), name, other) <
           MONGODB_NS_BYTES;
}

/* Appends up to FILES_MAX + 1 ids of files to the array `ids`. `ns` has files or chunks. */
static enum dr_code read_ids(struct mongodb_store *s, const char *ns, const bson_t *query,
                             bson_t *ids, struct dr_err *err)
{
    char database[MONGODB_NS_BYTES], digits[16];
    const bson_t *doc = NULL;
    const char *key = NULL;
    bson_iter_t it;
    const char *field = dr_glob_match("*.chunks", ns) ? "files_id" : "_id";
    size_t dot = strcspn(ns, ".");
    (void)snprintf(database, sizeof database, "%.*s", (int)dot, ns);
    DR_AUTO(bson)
    bson_t *opts = BCON_NEW("projection", "{", field, BCON_INT32(1), "}", "limit",
                            BCON_INT64(FILES_MAX + 1), "readConcern", "{", "level", "local", "}");
    mongoc_cursor_t *cursor =
        mongodb_find_on_primary(s->client, database, ns + dot + 1, query, opts);
    for (uint32_t n = 0; mongoc_cursor_next(cursor, &doc) && bson_iter_init_find(&it, doc, field);
         n++) {
        (void)bson_uint32_to_string(n, &key, digits, sizeof digits);
        (void)bson_append_iter(ids, key, -1, &it);
    }
    return mongodb_cursor_end(s, cursor, DR_OK, ns, err);
}

static json_t *ids_to_json(const bson_t *ids)
{
    DR_AUTO(bson) bson_t *wrapped = BCON_NEW("$in", BCON_ARRAY(ids));
    char *text = bson_as_canonical_extended_json(wrapped, NULL);
    json_t *in = text == NULL ? NULL : json_loads(text, 0, NULL);
    bson_free(text);
    return in;
}

enum dr_code mongodb_gridfs_choose(struct mongodb_scope *c, json_t **chunks_out, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *query = NULL;
    DR_AUTO(document) bson_t ids = BSON_INITIALIZER;
    DR_AUTO(json) json_t *in = NULL;
    const char *ns = c->s->coll.ns;
    *chunks_out = NULL;
    DR_TRY(mongodb_filter_from_json(c->query, &query, err));
    DR_TRY(read_ids(c->s, ns, query, &ids, err));
    if (bson_count_keys(&ids) > FILES_MAX) {
        return dr_fail(err, DR_REFUSED,
                       "%s: one operation takes at most %d GridFS files; select fewer, such as the "
                       "oldest first",
                       ns, FILES_MAX);
    }
    if (bson_empty(&ids)) {
        /* Matches nothing, and unlike an empty list the server answers it with an index. */
        DR_TRY(mongodb_scope_require(c, json_pack("{s:{s:i}}", "_id", "$minKey", 1), err));
    } else {
        in = ids_to_json(&ids);
        *chunks_out = json_pack("{s:O}", "files_id", in);
        if (*chunks_out == NULL) {
            return dr_fail_text(err);
        }
        DR_TRY(mongodb_scope_require(c, json_pack("{s:O}", "_id", in), err));
    }
    return DR_OK;
}

enum dr_code mongodb_gridfs_spare(struct mongodb_store *s, const char *files_ns, bson_t *query,
                                  struct dr_err *err)
{
    bson_t in;
    DR_AUTO(document) bson_t left = BSON_INITIALIZER;
    if (!mongodb_document(query, "files_id", &in)) {
        return dr_fail(err, DR_CORRUPT, "%s: the job does not list the files", files_ns);
    }
    DR_AUTO(bson) bson_t *listed = BCON_NEW("_id", BCON_DOCUMENT(&in));
    DR_TRY(read_ids(s, files_ns, listed, &left, err));
    if (!bson_empty(&left)) {
        BCON_APPEND(query, "$and", "[", "{", "files_id", "{", "$nin", BCON_ARRAY(&left), "}", "}",
                    "]");
    }
    return DR_OK;
}

enum dr_code mongodb_gridfs_chunks_of(struct mongodb_store *s, const char *files_ns, bson_t *query,
                                      struct dr_err *err)
{
    DR_AUTO(document) bson_t ids = BSON_INITIALIZER;
    enum dr_code rc = read_ids(s, files_ns, query, &ids, err);
    bson_reinit(query);
    DR_TRY(rc);
    if (bson_count_keys(&ids) <= FILES_MAX) {
        BCON_APPEND(query, "files_id", "{", "$in", BCON_ARRAY(&ids), "}");
    }
    return DR_OK;
}

/* ---- the chunks of a batch ---- */

static bool find_file_id(const struct dr_item *item, bool is_chunk, bson_iter_t *out)
{
    return is_chunk ? bson_iter_init_from_data(out, item->value, item->value_len) &&
                          bson_iter_find(out, "files_id")
                    : bson_iter_init_from_data(out, item->key, item->key_len) &&
                          bson_iter_find(out, "_id");
}

/* {field: {$in: [the ids of the items' files]}} */
static bson_t *list_files(const char *field, const struct dr_item *item, uint64_t count,
                          bool is_chunk)
{
    char key[24];
    DR_AUTO(document) bson_t ids = BSON_INITIALIZER;
    bson_iter_t id;
    for (uint32_t i = 0, listed = 0; i < count; i++) {
        if (find_file_id(&item[i], is_chunk, &id)) {
            (void)snprintf(key, sizeof key, "%u", listed++);
            (void)bson_append_iter(&ids, key, -1, &id);
        }
    }
    return BCON_NEW(field, "{", "$in", BCON_ARRAY(&ids), "}");
}

static enum dr_code aim_at_chunks(struct mongodb_store *s, const char *ns, struct dr_arena *a,
                                  struct dr_range *out, struct dr_err *err)
{
    bson_t indexes = BSON_INITIALIZER, key;
    DR_TRY(mongodb_coll_use(s, ns, err));
    if (!s->coll.is_there) {
        return DR_OK;
    }
    enum dr_code rc = mongodb_read_indexes(s, &indexes, err);
    const struct mongodb_coll by_file = {.pattern = BCON_NEW("files_id", BCON_INT32(1))};
    const char *index = mongodb_find_key_index(&by_file, &indexes, &key);
    out->collection = dr_arena_strdup(a, ns);
    out->index = dr_arena_strdup(a, index != NULL ? index : "_id_");
    out->epoch = s->coll.epoch;
    bson_destroy(by_file.pattern);
    bson_destroy(&indexes);
    return rc;
}

static bool selects(const char *job, const char *ns)
{
    const struct dr_json_span all =
        dr_json_scan_member(dr_json_scan_value(job, strlen(job)), "selections");
    return strcmp(job, DR_DOCUMENT_WITH_ATTACHED) == 0 ||
           dr_json_scan_member(all, strchr(ns, '.') + 1).at != NULL;
}

enum dr_code mongodb_gridfs_attached(void *impl, const struct dr_range *range,
                                     const struct dr_batch *batch, bool only_orphans,
                                     struct dr_range *out, struct dr_err *err)
{
    char chunks[MONGODB_NS_BYTES];
    if (range->spec == NULL || range->mask != NULL ||
        !mongodb_gridfs_sibling(strchr(range->collection, '.') + 1, ".files", "", chunks) ||
        !mongodb_gridfs_sibling(range->collection, ".files", ".chunks", chunks) ||
        !selects(range->spec, chunks)) {
        return DR_OK;
    }
    DR_AUTO(bson)
    bson_t *query =
        list_files("files_id", batch->item, batch->count, dr_document_is_attached(batch->schema));
    const enum dr_code rc =
        only_orphans ? mongodb_gridfs_spare(impl, range->collection, query, err) : DR_OK;
    char *text = bson_as_canonical_extended_json(query, NULL);
    *out = (struct dr_range){
        .node = range->node,
        .access = DR_BY_INDEX,
        .spec = text == NULL ? NULL : dr_arena_printf(batch->arena, "{\"filter\":%s}", text)};
    bson_free(text);
    DR_TRY(rc);
    return out->spec == NULL ? dr_fail_text(err)
                             : aim_at_chunks(impl, chunks, batch->arena, out, err);
}

/* ---- restoring ---- */

static enum dr_code is_complete(struct mongodb_store *s, const char *files_ns,
                                const bson_iter_t *id, bool *is_out, struct dr_err *err)
{
    const struct mongodb_coll *c = &s->coll;
    bson_t *file = NULL, *query = BCON_NEW("_id", "{", "$eq", BCON_ITER(id), "}");
    double length = 0, size = 0, count = 0;
    enum dr_code rc =
        mongodb_find_one(s, c->database, strchr(files_ns, '.') + 1, query, NULL, &file, err);
    *is_out = false;
    if (file != NULL && mongodb_number(file, "length", &length) &&
        mongodb_number(file, "chunkSize", &size) && size > 0) {
        DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
        DR_AUTO(bson)
        bson_t *command =
            BCON_NEW("count", BCON_UTF8(c->name), "query", "{", "files_id", "{", "$eq",
                     BCON_ITER(id), "}", "n", "{", "$lt", BCON_DOUBLE(length / size), "}", "}");
        rc = mongodb_run(s, c->database, command, false, false, &reply, "count", err);
        *is_out = rc == DR_OK && mongodb_number(&reply, "n", &count) && count * size >= length;
    }
    bson_destroy(file);
    bson_destroy(query);
    return rc;
}

static void pick_parts(struct mongodb_restorer *r, const bson_iter_t *id, bool is_chunk)
{
    bson_iter_t own;
    for (uint32_t k = 0; k < r->count; k++) {
        r->is_picked[k] |=
            find_file_id(&r->item[k], is_chunk, &own) && mongodb_compare(&own, id) == 0;
    }
}

/* The chunks whose file is complete without them. This needs no archived file, so it also serves a
 * step that has only chunks. */
static enum dr_code pick_surplus(struct mongodb_restorer *r, const char *files, struct dr_err *err)
{
    DR_AUTO(document) bson_t present = BSON_INITIALIZER;
    bson_iter_t id;
    DR_AUTO(bson) bson_t *query = list_files("_id", r->item, r->count, true);
    enum dr_code rc = read_ids(r->s, files, query, &present, err);
    for (bool is_open = bson_iter_init(&id, &present);
         rc == DR_OK && is_open && bson_iter_next(&id);) {
        bool is_whole = false;
        rc = is_complete(r->s, files, &id, &is_whole, err);
        if (is_whole) {
            pick_parts(r, &id, true);
        }
    }
    return rc;
}

/* An upload writes its first chunk first, and the file last. Such a chunk is not ours if our own
 * first chunk is missing, or our file is empty. Some drivers give an empty file an empty chunk.
 * Only a trial asks this of a file, since its own chunks are written before it. */
static enum dr_code pick_uploaded(struct mongodb_restorer *r, const char *chunks, bool is_chunk,
                                  struct dr_err *err)
{
    DR_AUTO(free) struct dr_item *first = dr_calloc(r->count, sizeof *first);
    bson_t found = BSON_INITIALIZER, doc;
    bson_iter_t id;
    uint32_t count = 0;
    for (uint32_t k = 0; k < r->count; k++) {
        double number = 0;
        mongodb_restorer_document(r, k, &doc);
        first[count] = r->item[k];
        count += mongodb_number(&doc, is_chunk ? "n" : "length", &number) && number == 0;
    }
    DR_AUTO(bson) bson_t *query = list_files("files_id", first, count, is_chunk);
    BCON_APPEND(query, "n", BCON_INT32(0), "data", "{", "$ne",
                BCON_BIN(BSON_SUBTYPE_BINARY, (const uint8_t *)"", 0), "}");
    const enum dr_code rc = count == 0 ? DR_OK : read_ids(r->s, chunks, query, &found, err);
    for (bool is_open = bson_iter_init(&id, &found); is_open && bson_iter_next(&id);) {
        pick_parts(r, &id, is_chunk);
    }
    bson_destroy(&found);
    return rc;
}

enum dr_code mongodb_reject_other_files(struct mongodb_restorer *r, struct dr_err *err)
{
    char sibling[MONGODB_NS_BYTES];
    const char *ns = r->s->coll.ns;
    const bool is_chunk = dr_glob_match("?*.chunks", r->s->coll.name);
    if (r->count == 0 || !(is_chunk || (r->is_dry && dr_glob_match("?*.files", r->s->coll.name))) ||
        !mongodb_gridfs_sibling(ns, is_chunk ? ".chunks" : ".files",
                                is_chunk ? ".files" : ".chunks", sibling)) {
        return DR_OK;
    }
    memset(r->is_picked, 0, sizeof r->is_picked);
    DR_TRY(pick_uploaded(r, is_chunk ? ns : sibling, is_chunk, err));
    if (is_chunk) {
        DR_TRY(pick_surplus(r, sibling, err));
    }
    return mongodb_restorer_reject_picked(r, DR_REJECT_PARENT_CONFLICT,
                                          "another file has the _id of its file", err);
}
