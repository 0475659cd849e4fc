/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a table's map from the file that mirrors its record, which needs neither the folder's lock
 * nor a running peer. Any thread. */
#include "tables/map.h"

#include <string.h>

#include "base/json_build.h"
#include "store/sharded.h"
#include "tables/catalog/record.h"
#include "tables/catalog/table.h"

static const char *folder;

static json_t *list_shards(const json_t *record)
{
    const json_t *shards = json_object_get(record, "shards");
    json_t *list = json_array();
    DR_JSON_EACH (shard, shards) {
        const json_t *holders = json_object_get(shard, "holders");
        json_t *urls = json_array();
        for (size_t k = 0; k < json_array_size(holders); k++) {
            const char *node = json_string_value(json_array_get(holders, k));
            dr_json_push(&urls, json_string(dr_record_node_url(record, node)));
        }
        dr_json_push(&list, json_pack("{s:s, s:o}", "table", dr_json_get_string(shard, "table"),
                                      "urls", urls));
    }
    return list;
}

static const char *find_front(const json_t *record)
{
    const json_t *nodes = json_object_get(record, "nodes");
    const char *found = nullptr;
    for (size_t i = json_array_size(nodes); i-- > 0;) {
        const json_t *node = json_array_get(nodes, i);
        const bool is_up = !dr_json_get_flag(node, "down") && !dr_json_get_flag(node, "coming");
        if (dr_json_get_flag(node, "front") && (is_up || found == nullptr)) {
            found = dr_json_get_string(node, "url");
        }
    }
    return found;
}

static enum dr_code read_map(const char *table, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *record = nullptr;
    DR_TRY(dr_port_read_file_with_secrets(folder, table, &record, err));
    const char *state = dr_json_get_string(record, "state");
    if (strcmp(dr_json_get_string(record, "engine"), "manticore") == 0) {
        return dr_fail(err, DR_UNSUPPORTED, "%s is on Manticore, whose rows drover does not purge",
                       table);
    }
    if (strcmp(state, "ready") != 0 && strcmp(state, "changing") != 0) {
        return dr_fail(err, DR_BUSY,
                       "%s is being created, distributed or dropped; a table that is being "
                       "distributed needs --url",
                       table);
    }
    *out = json_pack("{s:O, s:b, s:s?, s:o}", "version", json_object_get(record, "version"),
                     "is_changing", strcmp(state, "changing") == 0, "front", find_front(record),
                     "shards", list_shards(record));
    if (*out == nullptr) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

void dr_table_map_use_folder(const char *data_dir)
{
    static const struct dr_sharded_catalog catalog = {.read = read_map, .route = dr_table_route};
    folder = data_dir;
    dr_sharded_use(data_dir == nullptr ? nullptr : &catalog);
}
