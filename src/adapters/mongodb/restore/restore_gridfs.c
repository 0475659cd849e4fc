/* SPDX-License-Identifier: Apache-2.0 */
/* Holds back the parts of a GridFS file whose _id another file or upload has. Runs on the handle's
 * thread. */
#include <string.h>

#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/restore/restore_private.h"

static enum dr_code is_complete(struct mongodb_store *s, const char *files_ns,
                                const bson_iter_t *id, bool *is_out, struct dr_err *err)
{
    const struct mongodb_coll *c = &s->coll;
    bson_t *file = nullptr, *query = BCON_NEW("_id", "{", "$eq", BCON_ITER(id), "}");
    double length = 0, size = 0, count = 0;
    enum dr_code rc =
        mongodb_find_one(s, c->database, strchr(files_ns, '.') + 1, query, nullptr, &file, err);
    *is_out = false;
    if (file != nullptr && mongodb_number(file, "length", &length) &&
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
        r->is_picked[k] |= mongodb_gridfs_find_file_id(&r->item[k], is_chunk, &own) &&
                           mongodb_compare(&own, id) == 0;
    }
}

/* The chunks whose file is complete without them. This needs no archived file, so it also serves a
 * step that has only chunks. */
static enum dr_code pick_surplus(struct mongodb_restorer *r, const char *files, struct dr_err *err)
{
    DR_AUTO(document) bson_t present = BSON_INITIALIZER;
    bson_iter_t id;
    DR_AUTO(bson) bson_t *query = mongodb_gridfs_list_files("_id", r->item, r->count, true);
    enum dr_code rc = mongodb_gridfs_read_ids(r->s, files, query, &present, err);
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
    DR_AUTO(bson) bson_t *query = mongodb_gridfs_list_files("files_id", first, count, is_chunk);
    BCON_APPEND(query, "n", BCON_INT32(0), "data", "{", "$ne",
                BCON_BIN(BSON_SUBTYPE_BINARY, (const uint8_t *)"", 0), "}");
    const enum dr_code rc =
        count == 0 ? DR_OK : mongodb_gridfs_read_ids(r->s, chunks, query, &found, err);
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
