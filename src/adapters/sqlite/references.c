/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a purge away from rows that a foreign key still refers to, by the rules of
 * adapters/postgres_mysql/references.c. drover's connection does not enforce the keys, so nothing
 * else would. */
#include <string.h>

#include "adapters/sqlite/sqlite_private.h"
#include "sql/parse/facts.h"
#include "sql/text/sqltext.h"

static void append(const char **list, const char *separator, const char *text, struct dr_arena *a)
{
    *list = *list == nullptr ? dr_arena_strdup(a, text)
                             : dr_arena_printf(a, "%s%s%s", *list, separator, text);
}

static void add_columns(struct dr_str *sql, const char *alias, const char *const *name,
                        uint32_t count, bool has_parentheses)
{
    dr_str_add(sql, has_parentheses ? "(" : "");
    for (uint32_t i = 0; i < count; i++) {
        dr_str_addf(sql, "%s%s.", i == 0 ? "" : ", ", alias);
        dr_sql_quote_name(sql, name[i]);
    }
    dr_str_add(sql, has_parentheses ? ")" : "");
}

/* The test for rows without such a child. Where no index serves, an IN list is built once for each
 * statement. A row that refers only to itself has none. */
static void add_no_child(struct dr_str *sql, const struct sqlite_open_table *t,
                         const struct dr_sql_foreign_key *k)
{
    uint32_t count = k->columns.count;
    if (k->is_indexed) {
        dr_str_add(sql, "NOT EXISTS (SELECT 1");
    } else {
        dr_str_addc(sql, '(');
        add_columns(sql, t->quoted, k->parent_column, count, true);
        dr_str_add(sql, " IN (SELECT ");
        add_columns(sql, "drover_child", k->child_column, count, false);
    }
    dr_str_add(sql, " FROM ");
    dr_sql_quote_name(sql, k->child_table);
    dr_str_add(sql, " drover_child");
    if (k->is_indexed) {
        dr_str_add(sql, " WHERE ");
        add_columns(sql, t->quoted, k->parent_column, count, true);
        dr_str_add(sql, " = ");
        add_columns(sql, "drover_child", k->child_column, count, true);
    }
    if (k->is_self) {
        dr_str_add(sql, k->is_indexed ? " AND " : " WHERE ");
        add_columns(sql, "drover_child", k->parent_column, count, true);
        dr_str_add(sql, " IS NOT ");
        add_columns(sql, "drover_child", k->child_column, count, true);
    }
    dr_str_add(sql, k->is_indexed ? ")" : ")) IS NOT TRUE");
}

void sqlite_plan_references(struct sqlite_walk *w, bool has_filter, struct dr_arena *a)
{
    const struct dr_sql_table *t = w->table->described;
    struct sqlite_references *r = &w->references;
    DR_AUTO(str) struct dr_str test = {};
    const bool has_predicate =
        w->where != nullptr || has_filter || w->table->legal.holds != nullptr;
    for (uint32_t i = 0; has_predicate && i < t->child_count; i++) {
        const struct dr_sql_foreign_key *k = &t->child[i];
        dr_str_clear(&test);
        add_no_child(&test, w->table, k);
        append(&r->none, " AND ", test.data, a);
        if (k->is_self) {
            r->is_tree = w->where == nullptr || w->is_fixed ||
                         !dr_sql_reads_table(DR_SQL_SQLITE, w->where, t->name);
        } else {
            bool is_listed = i > 0 && strcmp(k[-1].child_table, k->child_table) == 0;
            append(&r->none_elsewhere, " AND ", test.data, a);
            if (!is_listed) {
                append(&r->tables, ", ", k->child_table, a);
            }
        }
    }
}

uint64_t sqlite_count_referenced(struct dr_sql_script *x, const struct sqlite_walk *w,
                                 const struct dr_filter *f)
{
    bool is_first = false;
    if (w->references.none_elsewhere == nullptr) {
        return 0;
    }
    dr_str_addf(&x->text, "SELECT count(*) FROM %s WHERE NOT (%s)", w->table->quoted,
                w->references.none_elsewhere);
    sqlite_add_filter(x, w->table, f, &is_first);
    sqlite_add_where(x, w, &is_first);
    return (uint64_t)dr_sql_send_number(x);
}

enum dr_code sqlite_find_meeting(struct sqlite_node *n, struct dr_sql_script *x,
                                 const struct sqlite_open_table *t, const char *condition,
                                 const struct dr_value *id, uint64_t count, bool *meets_out)
{
    dr_str_add(&x->text, "WITH drover_batch(drover_item");
    for (uint32_t k = 0; k < t->id_count; k++) {
        dr_str_addf(&x->text, ", drover_id_%u", k);
    }
    dr_str_add(&x->text, ") AS (VALUES ");
    for (uint64_t i = 0; i < count; i++) {
        meets_out[i] = false;
        dr_str_addf(&x->text, "%s(%llu", i == 0 ? "" : ", ", (unsigned long long)i);
        for (uint32_t k = 0; k < t->id_count; k++) {
            dr_str_add(&x->text, ", ");
            sqlite_add_value(x, &id[i * t->id_count + k]);
        }
        dr_str_addc(&x->text, ')');
    }
    dr_str_addf(&x->text,
                ") SELECT drover_item FROM drover_batch CROSS JOIN %s WHERE (%s\n) IS TRUE",
                t->quoted, condition);
    for (uint32_t k = 0; k < t->id_count; k++) {
        dr_str_addf(&x->text, " AND %s.%s = drover_id_%u", t->quoted, t->id[k].sql, k);
    }
    DR_AUTO(statement) struct sqlite_statement rows = sqlite_statement(n, x);
    while (sqlite_next(&rows)) {
        meets_out[sqlite3_column_int64(rows.st, 0)] = true;
    }
    return x->rc;
}
