/* SPDX-License-Identifier: Apache-2.0 */
/* Payload indexes as the collection's metadata keeps them. Pure. */
#include <string.h>

#include "base/json_build.h"
#include "base/words.h"
#include "collections/cluster/cluster_private.h"

static const char prefix[] = PEER_INDEX_PREFIX;

const char *dr_shape_index_type(const json_t *schema)
{
    static const char *const types[] = {"keyword", "integer", "float",    "geo",
                                        "text",    "bool",    "datetime", "uuid"};
    const char *type =
        json_string_value(json_is_object(schema) ? json_object_get(schema, "type") : schema);
    for (size_t i = 0; type != nullptr && i < sizeof types / sizeof types[0]; i++) {
        if (strcmp(type, types[i]) == 0) {
            return type;
        }
    }
    return nullptr;
}

json_t *dr_shape_payload_schema(const struct dr_collection_info *info)
{
    json_t *all = json_object();
    DR_JSON_MEMBERS (key, schema, info->metadata) {
        if (dr_starts_with(key, prefix) && dr_shape_index_type(schema) != nullptr) {
            dr_json_put(&all, key + strlen(prefix),
                        json_pack("{s:s, s:O*, s:i}", "data_type", dr_shape_index_type(schema),
                                  "params", json_is_object(schema) ? schema : nullptr, "points",
                                  0));
        }
    }
    return all;
}
