/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps GridFS files and their chunks together. The plan lists the files' ids. Their entries are
 * deleted first, and then the chunks of those that are gone, so a reader never finds a file without
 * its contents. Runs on the handle's thread. */
#include <stdio.h>
#include <string.h>

#include "store/mongodb/select_private.h"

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

/* Appends up to FILES_MAX + 1 ids to the array `ids`. */
static enum dr_code read_ids(struct mongodb_store *s, const char *ns, const bson_t *query,
                             bson_t *ids, struct dr_err *err)
{
    char database[MONGODB_NS_BYTES], digits[16];
    const bson_t *doc = NULL, *reply = NULL;
    const char *key = NULL;
    bson_error_t e;
    bson_iter_t it;
    size_t dot = strcspn(ns, ".");
    (void)snprintf(database, sizeof database, "%.*s", (int)dot, ns);
    bson_t *opts = BCON_NEW("projection", "{", "_id", BCON_INT32(1), "}", "limit",
                            BCON_INT64(FILES_MAX + 1), "readConcern", "{", "level", "local", "}");
    mongoc_read_prefs_t *primary = mongoc_read_prefs_new(MONGOC_READ_PRIMARY);
    mongoc_collection_t *files = mongoc_client_get_collection(s->client, database, ns + dot + 1);
    mongoc_cursor_t *cursor = mongoc_collection_find_with_opts(files, query, opts, primary);
    for (uint32_t n = 0; mongoc_cursor_next(cursor, &doc) && bson_iter_init_find(&it, doc, "_id");
         n++) {
        (void)bson_uint32_to_string(n, &key, digits, sizeof digits);
        (void)bson_append_iter(ids, key, -1, &it);
    }
    enum dr_code rc = mongoc_cursor_error_document(cursor, &e, &reply)
                          ? mongodb_fail(s, &e, reply, false, ns, err)
                          : DR_OK;
    mongoc_cursor_destroy(cursor);
    mongoc_collection_destroy(files);
    mongoc_read_prefs_destroy(primary);
    bson_destroy(opts);
    return rc;
}

static json_t *ids_to_json(const bson_t *ids)
{
    bson_t *wrapped = BCON_NEW("$in", BCON_ARRAY(ids));
    char *text = bson_as_canonical_extended_json(wrapped, NULL);
    json_t *in = text == NULL ? NULL : json_loads(text, 0, NULL);
    bson_free(text);
    bson_destroy(wrapped);
    return in;
}

enum dr_code mongodb_gridfs_choose(struct mongodb_scope *c, json_t **chunks_out, struct dr_err *err)
{
    bson_t *query = NULL;
    bson_t ids = BSON_INITIALIZER;
    json_t *in = NULL;
    const char *ns = c->s->coll.ns;
    *chunks_out = NULL;
    enum dr_code rc = mongodb_filter_from_json(c->query, &query, err);
    if (rc == DR_OK) {
        rc = read_ids(c->s, ns, query, &ids, err);
    }
    if (rc == DR_OK && bson_count_keys(&ids) > FILES_MAX) {
        rc = dr_fail(err, DR_REFUSED,
                     "%s: one operation takes at most %d GridFS files; select fewer, such as the "
                     "oldest first",
                     ns, FILES_MAX);
    }
    if (rc == DR_OK && bson_empty(&ids)) {
        /* Matches nothing, and unlike an empty list the server answers it with an index. */
        rc = mongodb_scope_require(c, json_pack("{s:{s:i}}", "_id", "$minKey", 1), err);
    } else if (rc == DR_OK) {
        in = ids_to_json(&ids);
        *chunks_out = json_pack("{s:O}", "files_id", in);
        rc = *chunks_out == NULL ? dr_fail_nomem(err)
                                 : mongodb_scope_require(c, json_pack("{s:O}", "_id", in), err);
    }
    json_decref(in);
    bson_destroy(&ids);
    bson_destroy(query);
    return rc;
}

enum dr_code mongodb_gridfs_spare(struct mongodb_store *s, const char *files_ns, bson_t *query,
                                  struct dr_err *err)
{
    bson_t in;
    bson_t left = BSON_INITIALIZER;
    if (!mongodb_document(query, "files_id", &in)) {
        return dr_fail(err, DR_CORRUPT, "%s: the job does not list the files", files_ns);
    }
    bson_t *listed = BCON_NEW("_id", BCON_DOCUMENT(&in));
    enum dr_code rc = read_ids(s, files_ns, listed, &left, err);
    if (rc == DR_OK && !bson_empty(&left)) {
        BCON_APPEND(query, "$and", "[", "{", "files_id", "{", "$nin", BCON_ARRAY(&left), "}", "}",
                    "]");
    }
    bson_destroy(listed);
    bson_destroy(&left);
    return rc;
}

enum dr_code mongodb_gridfs_chunks_of(struct mongodb_store *s, const char *files_ns, bson_t *query,
                                      struct dr_err *err)
{
    bson_t ids = BSON_INITIALIZER;
    enum dr_code rc = read_ids(s, files_ns, query, &ids, err);
    bson_reinit(query);
    if (rc == DR_OK && bson_count_keys(&ids) <= FILES_MAX) {
        BCON_APPEND(query, "files_id", "{", "$in", BCON_ARRAY(&ids), "}");
    }
    bson_destroy(&ids);
    return rc;
}
