/* SPDX-License-Identifier: Apache-2.0 */
/* Answers the API's questions about sharded tables: summaries, and the location of rows. Pure. */
#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "tables/catalog/table.h"

constexpr int ROW_ID_BYTES_MAX = 4096;
constexpr int ROW_IDS_MAX = 100000;

/* The summary of one table in a list. */
static json_t *shape_line(const struct dr_table_info *t)
{
    return json_pack("{s:s, s:s, s:s, s:s, s:I, s:I, s:I, s:I}", "name", t->name, "uuid", t->uuid,
                     "engine", t->engine, "state", dr_table_state_name(t->state), "shards",
                     (json_int_t)t->shard_count, "rf", (json_int_t)t->rf, "nodes",
                     (json_int_t)t->node_count, "version", (json_int_t)t->version);
}

json_t *dr_table_set_summary(const struct dr_table_set *set)
{
    json_t *list = json_array();
    for (uint32_t i = 0; list != nullptr && i < dr_table_set_count(set); i++) {
        dr_json_push(&list, shape_line(dr_table_set_at(set, i)));
    }
    return json_pack("{s:o}", "tables", list);
}

/* The text that is hashed for an id; a number is written in decimal. False for other types. */
static bool read_id(const json_t *id, char *number, size_t number_bytes, const char **text_out)
{
    if (json_is_integer(id)) {
        (void)snprintf(number, number_bytes, "%" JSON_INTEGER_FORMAT, json_integer_value(id));
        *text_out = number;
        return true;
    }
    *text_out = json_string_value(id);
    return *text_out != nullptr && strlen(*text_out) <= ROW_ID_BYTES_MAX;
}

static json_t *shape_holders(const struct dr_table_info *t, const json_t *nodes, uint32_t shard)
{
    json_t *list = json_array();
    for (uint32_t k = 0; list != nullptr && k < t->shard[shard].holder_count; k++) {
        const json_t *node = json_array_get(nodes, t->shard[shard].holder[k]);
        json_t *one = json_pack("{s:O, s:O}", "node", json_object_get(node, "name"), "url",
                                json_object_get(node, "url"));
        dr_json_push(&list, one);
    }
    return list;
}

/* One line per id, in their order. `shown` is the table without secrets. NULL if a text is not
 * UTF-8. */
static json_t *route_ids(const struct dr_table_info *t, const json_t *shown, const json_t *ids)
{
    const json_t *nodes = json_object_get(shown, "nodes");
    const json_t *shards = json_object_get(shown, "shards");
    json_t *list = json_array();
    for (size_t i = 0; list != nullptr && i < json_array_size(ids); i++) {
        char number[32];
        const char *text = "";
        json_t *id = json_array_get(ids, i);
        (void)read_id(id, number, sizeof number, &text);
        uint32_t shard = dr_table_route(t->shard_count, text, strlen(text));
        const json_t *line = json_array_get(shards, shard);
        json_t *one = json_pack("{s:O, s:I, s:O, s:o, s:I}", "id", id, "shard", (json_int_t)shard,
                                "table", json_object_get(line, "table"), "holders",
                                shape_holders(t, nodes, shard), "version", (json_int_t)t->version);
        dr_json_push(&list, one);
    }
    return list;
}

enum dr_code dr_table_locate(const struct dr_table_info *t, const json_t *ids, json_t **out,
                             struct dr_err *err)
{
    if (!json_is_array(ids) || json_array_size(ids) > ROW_IDS_MAX) {
        return dr_fail(err, DR_INPUT, "ids: expected a list of at most %d ids", ROW_IDS_MAX);
    }
    for (size_t i = 0; i < json_array_size(ids); i++) {
        char number[32];
        const char *text = "";
        if (!read_id(json_array_get(ids, i), number, sizeof number, &text)) {
            return dr_fail(err, DR_INPUT,
                           "ids[%zu]: expected a whole number or a text of at most %d bytes", i,
                           ROW_ID_BYTES_MAX);
        }
    }
    if (t->state == DR_TABLE_MAKING || t->state == DR_TABLE_DROPPING) {
        return dr_fail(err, DR_UNREACHABLE, "table `%s` is %s: rows cannot be routed yet", t->name,
                       t->state == DR_TABLE_MAKING ? "being made" : "being dropped");
    }
    if (dr_table_has_front(t)) {
        return dr_fail(err, DR_REFUSED, "table `%s`: " DR_TABLE_FRONT_ROUTES, t->name);
    }
    DR_AUTO(json) json_t *shown = dr_table_to_json(t, false);
    *out = shown == nullptr ? nullptr : route_ids(t, shown, ids);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}
