/* SPDX-License-Identifier: Apache-2.0 */
/* Clears the references to erased people in archived rows, before those are compared or written.
 * store/restore.h has the form of a mention. It changes only the decoded values. Any thread. */
#include <string.h>

#include "base/words.h"
#include "sql/rows/rows.h"

/* The position of the column; shape->column_count if there is none. */
static uint32_t find_column(const struct dr_sql_shape *shape, const json_t *name)
{
    uint32_t i = 0;
    while (i < shape->column_count && strcmp(shape->column[i].name, json_string_value(name)) != 0) {
        i++;
    }
    return i;
}

/* Whether the row's values in the mention's "columns" are among its "values". Overwrites `id`. */
static bool has_mention(const struct dr_sql_shape *shape, const struct dr_value *value,
                        const json_t *mention, struct dr_str *id)
{
    dr_str_clear(id);
    DR_JSON_EACH (name, json_object_get(mention, "columns")) {
        const uint32_t at = find_column(shape, name);
        const uint32_t count = at < shape->column_count ? 1 : 0;
        dr_values_encode(value + at, count, id);
    }
    return json_object_getn(json_object_get(mention, "values"), dr_str_text(id), id->len) !=
           nullptr;
}

/* Sets the columns of "clears" to NULL in each row that has the mention. */
static void clear_mention(const struct dr_sql_part *part, const json_t *mention)
{
    DR_AUTO(str) struct dr_str id = {};
    for (size_t n = 0; n < part->row_count; n++) {
        struct dr_value *value = (struct dr_value *)part->row[n].value; /* NULL if it is damaged */
        if (value == nullptr || !has_mention(part->shape, value, mention, &id)) {
            continue;
        }
        DR_JSON_EACH (name, json_object_get(mention, "clears")) {
            const uint32_t at = find_column(part->shape, name);
            if (at < part->shape->column_count) {
                value[at] = (struct dr_value){.type = DR_V_NULL};
            }
        }
    }
}

void dr_sql_clear_mentions(const struct dr_sql_part *part, const struct dr_restore *restore)
{
    if (restore == nullptr) {
        return;
    }
    const char *table = part->shape->table;
    DR_JSON_MEMBERS (name, mention, restore->mentions) {
        const bool is_archived_name = strcmp(dr_json_get_string(mention, "table"), table) == 0;
        const bool is_new_name = dr_is_same_text(dr_json_get_text(mention, "into"), table);
        if (is_archived_name || is_new_name) {
            clear_mention(part, mention);
        }
    }
}
