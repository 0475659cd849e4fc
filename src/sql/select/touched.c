/* SPDX-License-Identifier: Apache-2.0 */
/* Writes what an update asks of a row that the application has changed since the plan. Planning
 * thread.
 *
 * An unproven term is not asked of the other rows, because the update's own batches could make it
 * false. Here that risk is the smaller one. It is avoided where the term only compares the row with
 * one value of the whole table, as in n > (SELECT avg(n) FROM t): that value is read now, as one
 * statement would read it once. */
#include <ctype.h>
#include <string.h>

#include "base/unicode.h"
#include "sql/select/roles.h"
#include "sql/select/select_private.h"

/* A literal for v. MariaDB also gives v in a JSON array, which shows whether it is a number. */
static const char *const literal_of[] = {
    [DR_SQL_POSTGRES] =
        "'CAST(' || quote_nullable(v) || ' AS ' || format_type(pg_typeof(v), -1) || ')'",
    [DR_SQL_MARIADB] = "QUOTE(v), JSON_ARRAY(v)",
    [DR_SQL_SQLITE] = "quote(v)"};

static bool is_scalar(const struct dr_syntax *s, const struct dr_node *n)
{
    return n->kind == DR_NODE_QUERY && n->parent->kind == DR_NODE_TERM &&
           !dr_syntax_is(s, n->from - 2, "in exists any all some array");
}

static bool reads_changed(const struct selection_text *t, const struct dr_node *query)
{
    bool reads = false;
    DR_NODE_ALL (n, query) {
        const struct dr_node *cte =
            n->kind == DR_NODE_TABLE ? dr_node_cte_of(&t->syntax, n) : nullptr;
        if (cte != nullptr && !dr_node_contains(query, cte)) {
            return false; /* it cannot stand alone */
        }
        reads |= n->name != DR_NO_TOKEN && (t->role[n->name].changes || t->role[n->name].is_opaque);
    }
    return reads;
}

/* The query's value as a checked literal, or NULL. The server rejects a query that reads the row.
 */
static const char *read_value(struct dr_sqldb *db, const struct selection_text *t,
                              const struct dr_node *query)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, t->arena, nullptr);
    x.zone = x.dialect == DR_SQL_SQLITE ? nullptr : t->selection->zone;
    dr_str_addf(&x.text, "SELECT %s FROM (SELECT ", literal_of[x.dialect]);
    dr_sql_add_where(&x.text, dr_syntax_text(&t->syntax, query->from, query->upto));
    const struct dr_sql_rows rows = dr_sql_query(&x, " AS v) drover_value");
    const char *value = dr_sql_cell(&rows, 0, 0), *json = dr_sql_cell(&rows, 0, 1);
    if (*json == '[' && (json[1] == '-' || isdigit((unsigned char)json[1]))) {
        value = dr_sql_format(&x, "%.*s", (int)strcspn(json + 1, "]"), json + 1);
    }
    const size_t bytes = strlen(value);
    if (bytes == 0 || dr_unicode_valid_bytes(value, bytes) < bytes ||
        selection_check_own(x.dialect, "", value, t->arena, &value, nullptr) != DR_OK) {
        return nullptr;
    }
    return value;
}

/* The columns of another table cannot be the row's. */
static void watch(const struct selection_text *t, struct selection_verdict *v, long from, long upto)
{
    for (long i = from; i < upto; i++) {
        const struct dr_node *n = t->named[i];
        if (n == nullptr || (n->kind != DR_NODE_COLUMN && n->kind != DR_NODE_UNKNOWN)) {
            continue;
        }
        const struct dr_node *table = dr_node_table_of(&t->syntax, n);
        const bool is_foreign = table != nullptr && table->name != DR_NO_TOKEN &&
                                !t->role[table->name].is_opaque &&
                                dr_node_cte_of(&t->syntax, table) == nullptr &&
                                !selection_is_own_table(t, &t->syntax, table->name);
        for (uint32_t k = 0; !is_foreign && k < t->table->column_count; k++) {
            v->is_tested[k] |= dr_syntax_is_named(&t->syntax, i, t->table->column[k].name);
        }
    }
}

void selection_ask_if_touched(struct dr_sqldb *db, const struct selection_text *t,
                              const struct dr_node *term, struct selection_verdict *v)
{
    DR_AUTO(str) struct dr_str text = {};
    long done = term->from;
    if (v->if_touched != nullptr) {
        dr_str_addf(&text, "%s AND ", v->if_touched);
    }
    dr_str_addc(&text, '(');
    DR_NODE_ALL (n, term) {
        const bool may_pin = n->from >= done && is_scalar(&t->syntax, n) && reads_changed(t, n);
        const char *value = may_pin ? read_value(db, t, n) : nullptr;
        if (value != nullptr) {
            watch(t, v, done, n->from);
            dr_str_addf(&text, "%s%s", dr_syntax_text(&t->syntax, done, n->from), value);
            done = n->upto;
        }
    }
    watch(t, v, done, term->upto);
    v->if_touched =
        dr_arena_printf(t->arena, "%s%s)", text.data, dr_syntax_text(&t->syntax, done, term->upto));
}
