/* SPDX-License-Identifier: Apache-2.0 */
/* Payload indexes. Nothing is searched here, so an index is only a declaration, which applications
 * make at their start and read back. Each is one key of the collection's metadata. Any thread. */
#include <string.h>

#include "collections/cluster/cluster_private.h"

static void set_index(struct dr_cluster *c, const struct dr_cluster_caller *who,
                      const char *collection, const json_t *body, const json_t *schema,
                      struct dr_cluster_reply *reply)
{
    const char *field = dr_json_get_text(body, "field_name");
    if (field == nullptr || field[0] == '\0') {
        dr_reply_fail(reply, DR_CLASS_BAD_INPUT, "field_name: expected the name of a field");
        return;
    }
    DR_AUTO(json) json_t *update = json_pack("{s+:O}", PEER_INDEX_PREFIX, field, schema);
    if (update == nullptr) {
        dr_reply_give(reply, nullptr);
        return;
    }
    dr_cluster_update_collection(c, who, collection, update, reply);
    if (reply->class == DR_CLASS_OK) {
        dr_reply_completed(c, reply);
    }
}

void dr_cluster_create_index(struct dr_cluster *c, const struct dr_cluster_caller *who,
                             const char *collection, const json_t *body,
                             struct dr_cluster_reply *reply)
{
    const json_t *schema = json_object_get(body, "field_schema");
    memset(reply, 0, sizeof *reply);
    if (dr_shape_index_type(schema) == nullptr) {
        dr_reply_fail(
            reply, DR_CLASS_BAD_INPUT,
            "field_schema: expected keyword, integer, float, geo, text, bool, datetime or uuid");
        return;
    }
    set_index(c, who, collection, body, schema, reply);
}

void dr_cluster_delete_index(struct dr_cluster *c, const struct dr_cluster_caller *who,
                             const char *collection, const json_t *body,
                             struct dr_cluster_reply *reply)
{
    memset(reply, 0, sizeof *reply);
    set_index(c, who, collection, body, json_null(), reply);
}
