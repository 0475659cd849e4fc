/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps GridFS files and their chunks together. The plan lists the files' ids. Each batch of files
 * takes its chunks along (engine/step/attached.c). Runs on the handle's thread. */
#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "base/json_scan.h"
#include "data/document.h"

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

enum dr_code mongodb_gridfs_read_ids(struct mongodb_store *s, const char *ns, const bson_t *query,
                                     bson_t *ids, struct dr_err *err)
{
    char database[MONGODB_NS_BYTES], digits[16];
    const bson_t *doc = nullptr;
    const char *key = nullptr;
    bson_iter_t it;
    const char *field = dr_glob_match("*.chunks", ns) ? "files_id" : "_id";
    size_t dot = strcspn(ns, ".");
    (void)snprintf(database, sizeof database, "%.*s", (int)dot, ns);
    DR_AUTO(bson)
    bson_t *opts =
        BCON_NEW("projection", "{", field, BCON_INT32(1), "}", "limit",
                 BCON_INT64(MONGODB_FILES_MAX + 1), "readConcern", "{", "level", "local", "}");
    mongoc_cursor_t *cursor =
        mongodb_find_on_primary(s->client, database, ns + dot + 1, query, opts);
    for (uint32_t n = 0; mongoc_cursor_next(cursor, &doc) && bson_iter_init_find(&it, doc, field);
         n++) {
        (void)bson_uint32_to_string(n, &key, digits, sizeof digits);
        (void)bson_append_iter(ids, key, -1, &it);
    }
    return mongodb_cursor_end(s, cursor, DR_OK, ns, err);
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
    DR_TRY(mongodb_gridfs_read_ids(s, files_ns, listed, &left, err));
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
    enum dr_code rc = mongodb_gridfs_read_ids(s, files_ns, query, &ids, err);
    bson_reinit(query);
    DR_TRY(rc);
    if (bson_count_keys(&ids) <= MONGODB_FILES_MAX) {
        BCON_APPEND(query, "files_id", "{", "$in", BCON_ARRAY(&ids), "}");
    }
    return DR_OK;
}

/* ---- the chunks of a batch ---- */

bool mongodb_gridfs_find_file_id(const struct dr_item *item, bool is_chunk, bson_iter_t *out)
{
    return is_chunk ? bson_iter_init_from_data(out, item->value, item->value_len) &&
                          bson_iter_find(out, "files_id")
                    : bson_iter_init_from_data(out, item->key, item->key_len) &&
                          bson_iter_find(out, "_id");
}

bson_t *mongodb_gridfs_list_files(const char *field, const struct dr_item *item, uint64_t count,
                                  bool is_chunk)
{
    char key[24];
    DR_AUTO(document) bson_t ids = BSON_INITIALIZER;
    bson_iter_t id;
    for (uint32_t i = 0, listed = 0; i < count; i++) {
        if (mongodb_gridfs_find_file_id(&item[i], is_chunk, &id)) {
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
    out->index = dr_arena_strdup(a, index != nullptr ? index : "_id_");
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
           dr_json_scan_member(all, strchr(ns, '.') + 1).at != nullptr;
}

enum dr_code mongodb_gridfs_attached(void *impl, const struct dr_range *range,
                                     const struct dr_batch *batch, bool only_orphans,
                                     struct dr_range *out, struct dr_err *err)
{
    char chunks[MONGODB_NS_BYTES];
    if (range->spec == nullptr || range->mask != nullptr ||
        !mongodb_gridfs_sibling(strchr(range->collection, '.') + 1, ".files", "", chunks) ||
        !mongodb_gridfs_sibling(range->collection, ".files", ".chunks", chunks) ||
        !selects(range->spec, chunks)) {
        return DR_OK;
    }
    DR_AUTO(bson)
    bson_t *query = mongodb_gridfs_list_files("files_id", batch->item, batch->count,
                                              dr_document_is_attached(batch->schema));
    const enum dr_code rc =
        only_orphans ? mongodb_gridfs_spare(impl, range->collection, query, err) : DR_OK;
    char *text = bson_as_canonical_extended_json(query, nullptr);
    *out = (struct dr_range){
        .node = range->node,
        .access = DR_BY_INDEX,
        .spec = text == nullptr ? nullptr : dr_arena_printf(batch->arena, "{\"filter\":%s}", text)};
    bson_free(text);
    DR_TRY(rc);
    return out->spec == nullptr ? dr_fail_text(err)
                                : aim_at_chunks(impl, chunks, batch->arena, out, err);
}
