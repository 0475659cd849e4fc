/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the database whether a row that has left its table would be held. */
#include <string.h>

#include "sql/db/script.h"
#include "sql/legal/legal.h"

static const struct dr_value *value_of(const struct dr_sql_shape *shape,
                                       const struct dr_value *value, const char *name)
{
    static const struct dr_value null = {.type = DR_V_NULL};
    for (uint32_t i = 0; i < shape->column_count; i++) {
        if (strcmp(shape->column[i].name, name) == 0) {
            return &value[i];
        }
    }
    return &null;
}

enum dr_code dr_sql_legal_holds_row(struct dr_sqldb *db, const struct dr_sql_legal *l,
                                    const struct dr_sql_table *t, const struct dr_sql_shape *shape,
                                    const struct dr_value *value, bool *is_held_out,
                                    struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    DR_AUTO(str) struct dr_str row = {};
    *is_held_out = l->refusal != nullptr;
    if (l->held == nullptr || *is_held_out) {
        return DR_OK;
    }
    for (const struct dr_sql_column *c = t->column; c < t->column + t->column_count; c++) {
        dr_str_add(&row, row.len > 0 ? ", " : "");
        dr_str_add(&row, x.is_pg ? "CAST(" : "");
        dr_sql_table_add_literal(t, c, value_of(shape, value, c->name), &row);
        if (x.is_pg) {
            dr_str_addf(&row, " AS %s)", c->type);
        }
        dr_str_addf(&row, " AS %s", c->quoted);
    }
    /* The row takes the table's name, which cannot have a schema there. */
    const char *name = dr_sql_name(&x, t->name);
    DR_AUTO(free) char *qualified = dr_asprintf("%s.", t->quoted);
    DR_AUTO(str) struct dr_str held = {};
    const char *rest = l->held;
    for (const char *at; (at = strstr(rest, qualified)) != nullptr; rest = at + strlen(qualified)) {
        dr_str_addf(&held, "%.*s%s.", (int)(at - rest), rest, name);
    }
    dr_str_add(&held, rest);
    *is_held_out = dr_sql_count(&x, "SELECT count(*) FROM (SELECT %s) AS %s WHERE %s",
                                dr_str_text(&row), name, dr_str_text(&held)) > 0;
    return x.rc;
}
