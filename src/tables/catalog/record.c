/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the JSON records of tables and the URLs of their nodes. Pure. */
#include "tables/catalog/record.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/secret.h"
#include "base/url.h"

constexpr size_t SHOWN_BYTES = 128;

const json_t *dr_record_find(const json_t *list, const char *key, const char *value)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (strcmp(dr_json_get_string(json_array_get(list, i), key), value) == 0) {
            return json_array_get(list, i);
        }
    }
    return nullptr;
}

static bool has_text(const json_t *list, const char *name,
                     int (*compare)(const char *, const char *))
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *text = json_string_value(json_array_get(list, i));
        if (text != nullptr && compare(text, name) == 0) {
            return true;
        }
    }
    return false;
}

bool dr_record_lists(const json_t *object, const char *key, const char *name)
{
    return has_text(json_object_get(object, key), name, strcasecmp);
}

const char *dr_record_node_url(const json_t *table, const char *node)
{
    const json_t *found = dr_record_find(json_object_get(table, "nodes"), "name", node);
    return dr_json_get_text(found, "url");
}

const json_t *dr_record_shard(const json_t *table, const char *shard)
{
    return dr_record_find(json_object_get(table, "shards"), "table", shard);
}

bool dr_record_is_holder(const json_t *table, const char *shard, const char *node)
{
    return has_text(json_object_get(dr_record_shard(table, shard), "holders"), node, strcmp);
}

bool dr_record_is_down(const json_t *table, const char *node)
{
    return dr_json_get_flag(dr_record_find(json_object_get(table, "nodes"), "name", node), "down");
}

uint32_t dr_layout_count(const json_t *layout)
{
    return (uint32_t)dr_json_get_length(layout, "holders");
}

const json_t *dr_layout_holders(const json_t *layout, uint32_t shard)
{
    return json_array_get(json_object_get(layout, "holders"), shard);
}

void dr_layout_name(const json_t *layout, uint32_t shard, char out[DR_LAYOUT_NAME_BYTES])
{
    if (json_object_get(layout, "table") != nullptr) {
        (void)snprintf(out, DR_LAYOUT_NAME_BYTES, "%.64s", dr_json_get_string(layout, "table"));
    } else {
        (void)snprintf(out, DR_LAYOUT_NAME_BYTES, "%.64s_s%u", dr_json_get_string(layout, "stem"),
                       shard);
    }
}

int64_t dr_record_grace_end(const json_t *options, const char *operation)
{
    const json_t *grace = json_object_get(options, "hold");
    return grace != nullptr && strcmp(dr_json_get_string(grace, "operation"), operation) == 0
               ? dr_json_get_integer(grace, "until")
               : DR_HOLD_NONE;
}

const char *dr_table_engine_of(const char *url)
{
    const char *engine = dr_url_engine(url);
    if (engine == nullptr || strcmp(engine, "sqlite") == 0) {
        return engine;
    }
    bool contains_shards = strcmp(engine, "mysql") == 0 || strcmp(engine, "postgres") == 0 ||
                           strcmp(engine, "manticore") == 0;
    /* "mysql:3306/shop" is the name of a node on the host "mysql". */
    return contains_shards && dr_url_split(url, true).hosts.at != nullptr ? engine : nullptr;
}

const char *dr_table_name_of_url(struct dr_arena *a, const char *url)
{
    bool is_file = dr_url_is_file(url);
    if (!is_file &&
        dr_url_has_stray_password(url)) { /* it cannot be opened, but is named in errors */
        char shown[SHOWN_BYTES];
        return dr_arena_strdup(a, dr_secret_hide_url(url, shown, sizeof shown));
    }
    const char *from = is_file ? nullptr : dr_url_split(url, true).hosts.at;
    if (from == nullptr) {
        from = strchr(url, ':') + 1;
        from += strncmp(from, "//", 2) == 0 ? 2 : 0;
    }
    size_t bytes = strcspn(from, "?");
    while (!is_file && bytes > 0 && from[bytes - 1] == '/') {
        bytes--;
    }
    size_t first = strcspn(from, ",/?");
    if (!is_file && from[first] == ',') { /* the standbys are left out */
        size_t hosts = strcspn(from, "/?");
        return dr_arena_printf(a, "%.*s%.*s", (int)first, from, (int)(bytes - hosts), from + hosts);
    }
    return dr_arena_printf(a, "%.*s", (int)bytes, from);
}

const char *dr_table_without_schema(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot == nullptr ? name : dot + 1;
}
