/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes what a layout has under "uses". Pure. */
#include <string.h>

#include "archive/tier/types_private.h"

static const char *const notation_names[] = {
    [PARQUET_AS_PLAIN] = "plain",       [PARQUET_AS_FLOAT] = "float",
    [PARQUET_AS_DECIMAL] = "decimal",   [PARQUET_AS_MONEY] = "money",
    [PARQUET_AS_BIT_TEXT] = "bit_text", [PARQUET_AS_BIT_BYTES] = "bit_bytes",
    [PARQUET_AS_SQLITE] = "sqlite",     [PARQUET_AS_SQLITE_TIME] = "sqlite_time",
};

static enum parquet_notation read_notation(const json_t *use)
{
    for (size_t i = 0; i < sizeof notation_names / sizeof notation_names[0]; i++) {
        if (dr_json_has_text(use, "notation", notation_names[i])) {
            return (enum parquet_notation)i;
        }
    }
    return PARQUET_AS_PLAIN;
}

static struct tier_version read_version(const json_t *layout, const json_t *column)
{
    const char *name = dr_json_get_string(column, "name");
    const char *type = dr_json_get_string(column, "type");
    const json_t *use = json_object_get(json_object_get(layout, "uses"), name);
    return (struct tier_version){.name = name,
                                 .source = dr_json_get_string(column, "source"),
                                 .type = type,
                                 .meant = dr_json_get_text_or(use, "meant", type),
                                 .notation = read_notation(use),
                                 .extent = {.whole = (int)dr_json_get_integer(use, "whole"),
                                            .fraction = (int)dr_json_get_integer(use, "fraction"),
                                            .has_numbers = dr_json_get_flag(use, "numbers"),
                                            .has_floats = dr_json_get_flag(use, "floats"),
                                            .has_inexact = dr_json_get_flag(use, "inexact"),
                                            .has_times = dr_json_get_flag(use, "times"),
                                            .has_clocks = dr_json_get_flag(use, "clocks"),
                                            .has_others = dr_json_get_flag(use, "others")},
                                 .is_unmeasured =
                                     use == nullptr || dr_json_get_flag(use, "unmeasured"),
                                 .has_record = use != nullptr,
                                 .used_at = dr_json_get_integer(use, "at")};
}

void tier_versions_init(struct tier_versions *all, const json_t *layout, const char *source)
{
    const json_t *columns = json_object_get(layout, "columns");
    *all = (struct tier_versions){.at = dr_calloc(json_array_size(columns) + 1, sizeof *all->at)};
    DR_JSON_EACH (column, columns) {
        if (source != nullptr && !dr_json_has_text(column, "source", source)) {
            continue;
        }
        struct tier_version *v = &all->at[all->count++];
        *v = read_version(layout, column);
        if (all->current == nullptr || v->used_at >= all->current->used_at) {
            all->current = v;
        }
    }
}

void dr_auto_versions(struct tier_versions *all)
{
    dr_free(all->at);
}

static void set_flag(json_t *use, const char *key, bool is_set)
{
    if (is_set) {
        (void)json_object_set_new(use, key, json_true());
    }
}

void tier_save_version(json_t *layout, const struct tier_version *v)
{
    const struct parquet_extent *e = &v->extent;
    json_t *use = json_pack("{s:I, s:s, s:s, s:i, s:i}", "at", (json_int_t)v->used_at, "meant",
                            v->meant, "notation", notation_names[v->notation], "whole", e->whole,
                            "fraction", e->fraction);
    set_flag(use, "numbers", e->has_numbers);
    set_flag(use, "floats", e->has_floats);
    set_flag(use, "inexact", e->has_inexact);
    set_flag(use, "times", e->has_times);
    set_flag(use, "clocks", e->has_clocks);
    set_flag(use, "others", e->has_others);
    set_flag(use, "unmeasured", v->is_unmeasured);
    if (json_object_get(layout, "uses") == nullptr) {
        (void)json_object_set_new(layout, "uses", json_object());
    }
    (void)json_object_set_new(json_object_get(layout, "uses"), v->name, use);
}

bool dr_tier_layout_lacks_uses(const json_t *layout)
{
    return json_object_size(json_object_get(layout, "uses")) <
           dr_json_get_length(layout, "columns");
}
