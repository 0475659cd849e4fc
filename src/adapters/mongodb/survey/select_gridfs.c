/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the GridFS files that a purge selects, so that their chunks can be selected too. Reads
 * only, on the handle's thread. */
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/survey/select_private.h"

static json_t *ids_to_json(const bson_t *ids)
{
    DR_AUTO(bson) bson_t *wrapped = BCON_NEW("$in", BCON_ARRAY(ids));
    char *text = bson_as_canonical_extended_json(wrapped, nullptr);
    json_t *in = text == nullptr ? nullptr : json_loads(text, 0, nullptr);
    bson_free(text);
    return in;
}

enum dr_code mongodb_gridfs_choose(struct mongodb_scope *c, json_t **chunks_out, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *query = nullptr;
    DR_AUTO(document) bson_t ids = BSON_INITIALIZER;
    DR_AUTO(json) json_t *in = nullptr;
    const char *ns = c->s->coll.ns;
    *chunks_out = nullptr;
    DR_TRY(mongodb_filter_from_json(c->query, &query, err));
    DR_TRY(mongodb_gridfs_read_ids(c->s, ns, query, &ids, err));
    if (bson_count_keys(&ids) > MONGODB_FILES_MAX) {
        return dr_fail(err, DR_REFUSED,
                       "%s: one operation takes at most %d GridFS files; select fewer, such as the "
                       "oldest first",
                       ns, MONGODB_FILES_MAX);
    }
    if (bson_empty(&ids)) {
        /* Matches nothing, and unlike an empty list the server answers it with an index. */
        DR_TRY(mongodb_scope_require(c, json_pack("{s:{s:i}}", "_id", "$minKey", 1), err));
    } else {
        in = ids_to_json(&ids);
        *chunks_out = json_pack("{s:O}", "files_id", in);
        if (*chunks_out == nullptr) {
            return dr_fail_text(err);
        }
        DR_TRY(mongodb_scope_require(c, json_pack("{s:O}", "_id", in), err));
    }
    return DR_OK;
}
