/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a table's columns their names in a tier. Pure. */
#include "archive/tier/layout.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "archive/tier/names.h"
#include "archive/tier/types_private.h"
#include "base/backoff.h"
#include "base/json_build.h"
#include "base/words.h"

constexpr size_t FOLDER_BYTES_MAX = 200;

static const char file_prefix[] = "drover-";

/* ---- columns ---- */

int dr_tier_find_column(const struct dr_sql_shape *shape, const char *name)
{
    int found = -1;
    for (uint32_t i = 0; name != nullptr && i < shape->column_count; i++) {
        if (strcmp(shape->column[i].name, name) == 0) {
            return (int)i;
        }
        if (strcasecmp(shape->column[i].name, name) == 0) {
            found = (int)i;
        }
    }
    return found;
}

/* Readers ignore the case of names. */
static bool is_taken(const json_t *layout, const char *name)
{
    DR_JSON_EACH (column, json_object_get(layout, "columns")) {
        if (strcasecmp(dr_json_get_string(column, "name"), name) == 0) {
            return true;
        }
    }
    return strcasecmp(name, DR_TIER_RAW_COLUMN) == 0 ||
           strcasecmp(name, dr_json_get_string(layout, "key")) == 0;
}

static int find_or_add(json_t *layout, const char *source, const char *type)
{
    json_t *columns = json_object_get(layout, "columns");
    const size_t count = json_array_size(columns);
    for (size_t i = 0; i < count; i++) {
        const json_t *column = json_array_get(columns, i);
        if (dr_json_has_text(column, "source", source) && dr_json_has_text(column, "type", type)) {
            return (int)i;
        }
    }
    DR_AUTO(free) char *name = dr_strdup(source);
    for (int version = 2; is_taken(layout, name); version++) {
        dr_free(name);
        name = dr_asprintf("%s_v%d", source, version);
    }
    (void)json_array_append_new(
        columns, json_pack("{s:s, s:s, s:s}", "name", name, "source", source, "type", type));
    return (int)count;
}

/* The newest operation that hides a column says how. `mask` is NULL if it is omitted. */
static void note_hidden(json_t *layout, const char *source, const struct dr_mask *mask,
                        const struct dr_tier_settings *s, dr_wall_ms at)
{
    json_t *hidden = json_object_get(layout, "hidden");
    const json_t *known = json_object_get(hidden, source);
    json_t *rule = json_pack("{s:I}", "at", (json_int_t)at);
    if (mask != nullptr) {
        dr_json_put(&rule, "mask", json_deep_copy(json_object_get(s->mask_rules, mask->name)));
    }
    if (dr_json_get_integer(known, "at") <= at) {
        (void)json_object_set(hidden, source, rule);
    }
    json_decref(rule);
}

static int fit_column(json_t *layout, const struct tier_input *in)
{
    char buf[TIER_TYPE_BYTES];
    const size_t known = dr_json_get_length(layout, "columns");
    const char *type = tier_choose_type(layout, in, buf);
    const int index = find_or_add(layout, in->column->name, type);
    tier_note_use(layout, in, type, (size_t)index == known);
    return index;
}

void dr_tier_layout_fit(json_t *layout, const char *engine, const struct dr_sql_shape *shape,
                        const struct dr_tier_values *values, const struct dr_tier_settings *s,
                        dr_wall_ms at, int *index_out)
{
    for (uint32_t i = 0; i < shape->column_count; i++) {
        const struct dr_sql_column *c = &shape->column[i];
        const struct dr_mask *mask = dr_tier_mask_of(s, shape->table, c->name);
        const char *today = dr_tier_name_today(layout, c->name, at);
        struct dr_sql_column renamed = *c;
        renamed.name = today != nullptr ? today : c->name;
        const struct tier_input in = {.engine = engine,
                                      .column = &renamed,
                                      .extent = values != nullptr && mask == nullptr
                                                    ? values->extent[i]
                                                    : (struct parquet_extent){},
                                      .taken_at = values != nullptr ? values->taken_at : 0,
                                      .is_masked = mask != nullptr && mask->kind != DR_MASK_NULL};
        if (mask != nullptr || dr_tier_omits(s, shape->table, c->name)) {
            note_hidden(layout, renamed.name,
                        dr_tier_omits(s, shape->table, c->name) ? nullptr : mask, s, at);
        }
        index_out[i] = DR_TIER_OMITTED;
        if (!dr_tier_omits(s, shape->table, c->name)) {
            index_out[i] = fit_column(layout, &in);
        }
    }
}

/* ---- tables ---- */

json_t *dr_tier_layout_create(const struct dr_sql_shape *shape, const struct dr_tier_settings *s)
{
    const char *by = s->by != nullptr ? s->by : "month";
    const bool is_column = dr_tier_find_column(shape, by) >= 0;
    DR_AUTO(free) char *key = dr_asprintf("%s%s", is_column ? "tier_" : "", by);
    return json_pack("{s:s, s:s, s:s, s:s, s:{}, s:[]}", "schema", shape->schema, "table",
                     shape->table, "by", by, "key", strcmp(by, "none") == 0 ? "" : key, "hidden",
                     "columns");
}

void dr_tier_layout_set_keep(json_t *layout, const char *keep, dr_wall_ms now)
{
    if (!dr_json_has_text(layout, "keep", keep)) {
        (void)json_object_set_new(layout, "keep", json_string(keep));
        (void)json_object_set_new(layout, "keep_since", json_integer(now));
    }
}

enum dr_tier_unit dr_tier_layout_unit(const json_t *layout)
{
    enum dr_tier_unit unit = DR_TIER_BY_NONE;
    (void)dr_tier_parse_unit(dr_json_get_string(layout, "by"), &unit);
    return unit;
}

/* Without what a path, a URL, a glob or a Hive partition would misread. */
static void add_safe_name(const char *name, struct dr_str *out)
{
    for (const unsigned char *at = (const unsigned char *)name; *at != '\0'; at++) {
        const bool continues_character = (*at & 0xC0) == 0x80;
        if (out->len >= FOLDER_BYTES_MAX && !continues_character) {
            return;
        }
        const bool is_safe = *at >= 0x80 || isalnum(*at) || *at == '-' || *at == '$';
        dr_str_addc(out, is_safe ? (char)*at : '_');
    }
}

static bool has_folder(const json_t *layouts, const char *name)
{
    DR_JSON_MEMBERS (folder, layout, layouts) {
        if (strcasecmp(folder, name) == 0) {
            return true;
        }
    }
    return name[0] == '\0';
}

static bool is_named(const json_t *layout, const struct dr_sql_shape *shape)
{
    return dr_json_has_text(layout, "schema", shape->schema) &&
           dr_json_has_text(layout, "table", shape->table);
}

/* A table may have got a folder of its own before somebody said which older one it continues. */
static const char *find_folder(const json_t *layouts, const struct dr_sql_shape *shape,
                               dr_wall_ms at)
{
    const char *found = nullptr;
    DR_JSON_MEMBERS (folder, layout, layouts) {
        if (dr_tier_was_named(layout, shape, at)) {
            return folder;
        }
        if (is_named(layout, shape) &&
            (found == nullptr || dr_json_get_length(layout, "was") == 0)) {
            found = folder;
        }
    }
    return found;
}

json_t *dr_tier_layout_find(const json_t *layouts, const struct dr_sql_shape *shape, dr_wall_ms at,
                            char **folder_out)
{
    DR_AUTO(str) struct dr_str name = {};
    const char *folder = find_folder(layouts, shape, at);
    if (folder != nullptr) {
        *folder_out = dr_strdup(folder);
        return json_object_get(layouts, folder);
    }
    add_safe_name(shape->table, &name);
    if (has_folder(layouts, dr_str_text(&name))) {
        dr_str_clear(&name);
        add_safe_name(shape->schema, &name);
        dr_str_addc(&name, '.');
        add_safe_name(shape->table, &name);
    }
    *folder_out = dr_strdup(dr_str_text(&name));
    for (int n = 2; has_folder(layouts, *folder_out); n++) {
        dr_free(*folder_out);
        *folder_out = dr_asprintf("%s_%d", dr_str_text(&name), n);
    }
    return nullptr;
}

/* ---- files ---- */

char *dr_tier_name_file(const char *folder, const json_t *layout, int32_t period)
{
    char text[DR_TIER_PERIOD_BYTES];
    struct dr_str name = {};
    dr_str_addf(&name, "%s/", folder);
    if (dr_tier_layout_unit(layout) != DR_TIER_BY_NONE) {
        dr_str_addf(&name, "%s=%s/", dr_json_get_string(layout, "key"),
                    dr_tier_period_text(period, text));
    }
    dr_str_addf(&name, "%s%016" PRIx64 ".parquet", file_prefix, dr_random());
    return dr_str_take(&name);
}

bool dr_tier_is_own_name(const char *name)
{
    const char *slash = strrchr(name, '/');
    return slash != nullptr && dr_starts_with(slash + 1, file_prefix);
}
