/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the database whether a row that has left its table would be held. */
#include <string.h>

#include "sql/db/script.h"
#include "sql/legal/legal.h"

/* The archive of a change has only some columns. The others come from the row as it is today. */
static void add_value(const struct dr_sql_table *t, const struct dr_sql_column *c,
                      const struct dr_sql_shape *shape, const struct dr_value *value,
                      struct dr_str *sql)
{
    for (uint32_t i = 0; i < shape->column_count; i++) {
        if (strcmp(shape->column[i].name, c->name) == 0) {
            dr_sql_table_add_literal(t, c, &value[i], sql);
            return;
        }
    }
    dr_str_addf(sql, "(SELECT %s FROM %s WHERE %s", c->quoted, t->quoted,
                shape->key.count > 0 ? "1 = 1" : "1 = 0");
    for (uint32_t i = 0; i < shape->key.count; i++) {
        const uint32_t at = shape->key.at[i];
        const struct dr_sql_column *key = dr_sql_table_column(t, shape->column[at].name);
        if (key == nullptr) {
            dr_str_add(sql, " AND 1 = 0");
            continue;
        }
        dr_str_addf(sql, " AND %s = ", key->quoted);
        dr_sql_table_add_literal(t, key, &value[at], sql);
    }
    dr_str_addc(sql, ')');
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
        add_value(t, c, shape, value, &row);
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
