/* SPDX-License-Identifier: Apache-2.0 */
/* Looks for a value in all columns of a row. Runs on the reader's thread. */
#include "archive/rows/rows_private.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "archive/rows/cell.h"
#include "base/json_build.h"

static bool json_has_value(const json_t *json, const char *value)
{
    char digits[DR_DIGITS_BYTES];
    if (json_is_string(json)) {
        return strcasecmp(json_string_value(json), value) == 0;
    }
    if (json_is_integer(json)) {
        (void)snprintf(digits, sizeof digits, "%lld", (long long)json_integer_value(json));
        return strcmp(digits, value) == 0;
    }
    DR_JSON_EACH (item, json) {
        if (json_has_value(item, value)) {
            return true;
        }
    }
    DR_JSON_MEMBERS (name, member, json) {
        if (json_has_value(member, value)) {
            return true;
        }
    }
    return false;
}

/* JSON is parsed only if it has the value's text, or an escape that may hide that text. */
static bool text_has_value(const struct dr_str *cell, const char *value)
{
    const char *text = dr_str_text(cell);
    if (cell->len == strlen(value) && strcasecmp(text, value) == 0) {
        return true;
    }
    const bool may_be_json = text[0] == '{' || text[0] == '[' || text[0] == '"';
    if (!may_be_json || (strcasestr(text, value) == nullptr && strchr(text, '\\') == nullptr)) {
        return false;
    }
    DR_AUTO(json) json_t *json = json_loadb(text, cell->len, JSON_DECODE_ANY, nullptr);
    return json_has_value(json, value);
}

bool rows_has_value(const struct dr_archived_row *row, const char *value, struct dr_str *scratch)
{
    const struct dr_sql_shape *shape = &row->table->shape;
    for (uint32_t i = 0; i < shape->column_count; i++) {
        dr_str_clear(scratch);
        dr_cell_add_text(row->table, i, &row->value[i], scratch);
        if (text_has_value(scratch, value)) {
            return true;
        }
    }
    if (shape->key.count < 2) {
        return false;
    }
    dr_str_clear(scratch);
    dr_rows_add_key(row, scratch);
    return strcmp(dr_str_text(scratch), value) == 0;
}
