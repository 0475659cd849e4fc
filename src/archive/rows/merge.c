/* SPDX-License-Identifier: Apache-2.0 */
/* Makes one table of the forms that it had during an operation. Pure. */
#include "archive/rows/rows_private.h"
#include "base/words.h"

#include <string.h>

/* The hidden rowid is never found. `hint` is where the column usually is. */
static uint32_t find_column(const struct dr_sql_shape *shape, const char *name, uint32_t hint)
{
    for (uint32_t i = 0; i < shape->column_count; i++) {
        const uint32_t at = (hint + i) % shape->column_count;
        if (!shape->column[at].is_rowid && strcmp(shape->column[at].name, name) == 0) {
            return at;
        }
    }
    return ROWS_ABSENT;
}

/* If this version has continued an operation on SQLite, its frames name the older ones' columns:
 * the hidden rowid, and then those that are not generated. */
static void adopt_names(struct dr_sql_shape *old, const struct dr_sql_shape *named)
{
    const bool has_rowid = named->column[named->column_count - 1].is_rowid;
    uint32_t count = 0;
    for (uint32_t i = 0; i < named->column_count; i++) {
        count += !named->column[i].is_generated;
    }
    if (count != old->column_count) {
        return;
    }
    old->column[0].is_rowid = has_rowid;
    for (uint32_t i = 0, at = has_rowid; at < count && i < named->column_count; i++) {
        if (!named->column[i].is_generated) {
            old->column[at++].name = named->column[i].name;
        }
    }
}

static bool is_unsigned(const char *type)
{
    return strstr(type, "unsigned") != nullptr;
}

/* A type for the values of two types with one logical type, or NULL if only text holds both. */
static const char *widen(const char *earlier, const struct dr_sql_column *c, bool is_mysql)
{
    if (c->logical == DR_LOGICAL_INTEGER && is_unsigned(earlier) != is_unsigned(c->type)) {
        return strstr(is_unsigned(earlier) ? earlier : c->type, "bigint") != nullptr ? nullptr
                                                                                     : "bigint";
    }
    if (c->logical == DR_LOGICAL_INTEGER) {
        return is_mysql && is_unsigned(earlier) ? "bigint unsigned" : "bigint";
    }
    if (c->logical == DR_LOGICAL_DECIMAL) {
        return is_mysql ? "decimal(65,30)" : "numeric";
    }
    if (c->logical == DR_LOGICAL_FLOAT) {
        return is_mysql ? "double" : "double precision";
    }
    return c->logical == DR_LOGICAL_TEXT ? (is_mysql ? "longtext" : "text") : c->type;
}

static void merge_column(struct dr_sql_column *merged, const struct dr_sql_column *c,
                         const char *engine)
{
    const bool is_mysql = engine[0] == 'm';
    if (c->type == nullptr) {
        return;
    }
    if (merged->type == nullptr) {
        *merged = *c;
        return;
    }
    if (merged->logical != c->logical || !dr_is_same_text(merged->charset, c->charset)) {
        merged->type = nullptr;
    } else if (strcmp(merged->type, c->type) != 0) {
        merged->type = widen(merged->type, c, is_mysql);
        merged->domain_base = nullptr;
    }
    if (merged->type == nullptr) {
        *merged = (struct dr_sql_column){.name = c->name,
                                         .after = c->after,
                                         .type = is_mysql ? "longtext" : "text",
                                         .logical = DR_LOGICAL_TEXT};
    }
    merged->is_generated = merged->is_generated && c->is_generated;
}

static void merge_columns(struct dr_archived_table *merged, const struct rows_form *form)
{
    struct dr_sql_shape *shape = &merged->shape;
    const struct dr_sql_shape *from = &form->archived.shape;
    const bool is_first = shape->column_count == 0;
    if (form->archived.engine[0] != '\0') {
        merged->engine = form->archived.engine;
    }
    for (uint32_t i = 0; i < from->column_count; i++) {
        const struct dr_sql_column *c = &from->column[i];
        if (c->is_rowid) {
            continue;
        }
        const uint32_t at = is_first ? ROWS_ABSENT : find_column(shape, c->name, i);
        if (at == ROWS_ABSENT) {
            shape->column[shape->column_count++] = *c;
        } else {
            merge_column(&shape->column[at], c, merged->engine);
        }
    }
}

/* The table has a key only if all forms that know theirs agree. */
static void merge_key(struct rows_table *table)
{
    struct dr_sql_shape *shape = &table->shown.shape;
    bool is_known = false;
    for (size_t i = 0; i < table->form_count; i++) {
        const struct dr_sql_shape *from = &table->form[i]->archived.shape;
        bool is_same = !is_known || from->key.count == shape->key.count;
        if (from->key.count == 0 && from->column[0].type == nullptr) {
            continue;
        }
        for (uint32_t k = 0; is_same && k < from->key.count; k++) {
            const uint32_t at = find_column(shape, from->column[from->key.at[k]].name, 0);
            is_same = at != ROWS_ABSENT && (!is_known || shape->key.at[k] == at);
            shape->key.at[k] = at;
        }
        shape->key.count = is_same ? from->key.count : 0;
        if (!is_same) {
            return;
        }
        is_known = true;
    }
}

/* Rows from before the table had its key, or of format 1, are found by that key too. */
static void lend_key(const struct rows_form *keyed, struct rows_form *form, struct dr_arena *a)
{
    const struct dr_sql_shape *from = &keyed->archived.shape;
    struct dr_sql_shape *shape = &form->archived.shape;
    if (shape->key.count > 0 || from->key.count == 0) {
        return;
    }
    uint32_t *at = dr_arena_array(a, from->key.count, sizeof *at);
    for (uint32_t i = 0; i < from->key.count; i++) {
        at[i] = find_column(shape, from->column[from->key.at[i]].name, 0);
        if (at[i] == ROWS_ABSENT) {
            return;
        }
    }
    for (uint32_t i = 0; i < from->key.count; i++) {
        if (form->rule[at[i]].is_untyped) {
            form->rule[at[i]] = keyed->rule[from->key.at[i]];
        }
    }
    shape->key = (struct dr_sql_columns){from->key.count, at};
    form->old_key_parts = 0;
    form->has_lent_key = true;
}

static void place_columns(const struct dr_sql_shape *shape, struct rows_form *form)
{
    const struct dr_sql_shape *from = &form->archived.shape;
    form->is_direct = true;
    for (uint32_t i = 0; i < shape->column_count; i++) {
        const struct dr_sql_column *to = &shape->column[i];
        const uint32_t at = find_column(from, to->name, i);
        const struct dr_sql_column *c = at == ROWS_ABSENT ? to : &from->column[at];
        form->position[i] = (struct rows_position){
            .column = at,
            .becomes_text = c->type != nullptr && (c->logical != to->logical ||
                                                   !dr_is_same_text(c->charset, to->charset))};
        form->is_direct = form->is_direct && at == i && !form->position[i].becomes_text;
    }
}

void rows_table_merge(struct rows_table *table, struct dr_arena *a)
{
    struct dr_sql_shape *shape = &table->shown.shape;
    const struct rows_form *last = table->form[table->form_count - 1];
    size_t columns_max = 1;
    for (size_t i = 0; i < table->form_count; i++) {
        struct rows_form *form = table->form[i];
        columns_max += form->archived.shape.column_count + form->archived.shape.key.count;
        if (form->encoding == ROWS_SQL_NAMELESS && last->encoding == ROWS_SQL) {
            adopt_names(&form->archived.shape, &last->archived.shape);
        }
    }
    table->shown = last->archived;
    shape->column_count = 0;
    shape->column = dr_arena_array(a, columns_max, sizeof *shape->column);
    shape->key = (struct dr_sql_columns){.at = dr_arena_array(a, columns_max, sizeof(uint32_t))};
    for (size_t i = 0; i < table->form_count; i++) {
        merge_columns(&table->shown, table->form[i]);
    }
    merge_key(table);
    for (size_t i = 0; i < table->form_count; i++) {
        struct rows_form *form = table->form[i];
        form->position = dr_arena_array(a, shape->column_count + 1, sizeof *form->position);
        lend_key(last, form, a);
        place_columns(shape, form);
    }
}
