/* SPDX-License-Identifier: Apache-2.0 */
/* Predicts what the assignments of an update will do, by selecting their values. The answers are
 * only advice, so an error is not reported. Planning thread. */
#include "base/json_build.h"
#include "sql/db/script.h"
#include "sql/rows/update.h"
#include "sql/select/assign.h"

/* Sends x->text in a read-only transaction, because a value may call a function that writes. There
 * are no rows after an error. */
static struct dr_sql_rows send_read_only(struct dr_sql_script *x)
{
    x->is_verbatim = true;
    dr_sql_command(x, x->dialect == DR_SQL_SQLITE ? "BEGIN" : "START TRANSACTION READ ONLY");
    const struct dr_sql_rows rows = dr_sql_send_rows(x);
    dr_sql_finally(x, "ROLLBACK");
    return rows;
}

/* Asks the server whether a row fails `term` once `column` has `value`. If either needs another
 * column, the query fails, and the answer is no. */
static bool fails_term(const struct dr_sql_set *s, const char *column, const char *value,
                       const char *term)
{
    if (!dr_sql_has_name(term, column)) {
        return false;
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, nullptr);
    dr_str_addf(&x.text, "SELECT 1 FROM (SELECT %s AS %s) %s WHERE (%s) IS NOT TRUE", value,
                dr_sql_name(&x, column), dr_sql_name(&x, s->table->name), term);
    const struct dr_sql_rows rows = send_read_only(&x);
    return rows.count > 0;
}

bool dr_sql_set_ends_match(const struct dr_sql_set *s, const char *where)
{
    struct dr_syntax syntax;
    const enum dr_code rc =
        dr_syntax_read_expression(s->dialect, where, s->arena, &syntax, nullptr);
    if (rc != DR_OK) {
        return false;
    }
    struct dr_nodes terms = {};
    dr_nodes_add_terms(&syntax, &terms, syntax.root);

    bool ends_match = false;
    DR_JSON_MEMBERS (column, sql, s->columns) {
        const char *value = json_string_value(sql);
        if (value == nullptr || dr_sql_has_name(value, column)) {
            continue;
        }
        for (size_t i = 0; i < terms.count; i++) {
            const char *term = dr_syntax_text(&syntax, terms.at[i]->from, terms.at[i]->upto);
            ends_match |= fails_term(s, column, value, term);
        }
    }
    return ends_match;
}

/* Writes to x->text a SELECT, up to its FROM, of a row as an update would archive it: the table's
 * columns, and then each new value that a SELECT can compute. Returns the shape of that row, which
 * uses `column`. That needs room for twice the table's columns. */
static struct dr_sql_shape select_old_and_new(const struct dr_sql_set *s, struct dr_sql_script *x,
                                              struct dr_sql_column *column)
{
    const struct dr_sql_table *t = s->table;
    struct dr_sql_shape shape = {.column_count = t->column_count, .column = column, .key = t->key};
    for (uint32_t i = 0; i < t->column_count; i++) {
        column[i] = t->column[i];
        dr_str_addf(&x->text, "%s %s", i == 0 ? "SELECT" : ",", column[i].quoted);
    }
    for (uint32_t i = 0; i < t->column_count; i++) {
        const char *value = dr_json_get_text(s->columns, column[i].name);
        if (value == nullptr) {
            continue;
        }
        dr_str_addf(&x->text, ", %s", value);
        if (x->is_pg) {
            dr_str_addf(&x->text, "::%s", column[i].type);
        }
        column[shape.column_count++].after = column[i].name;
    }
    return shape;
}

json_t *dr_sql_set_show(const struct dr_sql_set *s, const char *where, const char *zone)
{
    const struct dr_sql_table *t = s->table;
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, nullptr);
    DR_AUTO(free) struct dr_sql_column *column = dr_calloc(t->column_count, 2 * sizeof *column);
    const struct dr_sql_shape shape = select_old_and_new(s, &x, column);
    if (zone != nullptr && x.syntax->set_zone != nullptr) {
        x.setting = dr_sql_zone_setting(&x, zone);
    }
    dr_str_addf(&x.text, " FROM %s WHERE %s LIMIT 3", t->quoted, where);
    const struct dr_sql_rows rows = send_read_only(&x);

    json_t *examples = json_array();
    const bool has_new_values = shape.column_count > t->column_count;
    if (!has_new_values) {
        return examples;
    }
    DR_AUTO(free) struct dr_value *row = dr_calloc(shape.column_count, sizeof *row);
    for (size_t n = 0; n < rows.count; n++) {
        for (uint32_t i = 0; i < shape.column_count; i++) {
            row[i] = rows.at[n][i].value;
        }
        dr_json_push(&examples, dr_sql_update_show(&shape, row, false, x.arena));
    }
    return examples;
}
