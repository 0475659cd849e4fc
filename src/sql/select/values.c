/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites the value of an assignment, so that a query computes what the UPDATE would store. Pure.
 */
#include <string.h>

#include "sql/select/kept.h"
#include "sql/table/table.h"

size_t dr_sql_count_targets(const struct dr_node *assignment)
{
    size_t count = 0;
    DR_NODE_CHILDREN (n, assignment) {
        count += n->kind == DR_NODE_COLUMN;
    }
    return count;
}

/* The LIST or CALL of "(a, b) = (1, 2)" or "(a, b) = ROW(1, 2)", or NULL. */
static const struct dr_node *find_row(const struct dr_syntax *s, const struct dr_node *assignment)
{
    const struct dr_node *call = dr_node_sole(s, assignment->last, DR_NODE_CALL);
    if (!dr_syntax_is(s, assignment->from, "(")) {
        return nullptr;
    }
    if (call != nullptr && dr_syntax_is(s, call->name, "row")) {
        return call;
    }
    return dr_node_sole(s, assignment->last, DR_NODE_LIST);
}

const struct dr_node *dr_sql_value_for(const struct dr_syntax *s, const struct dr_node *assignment,
                                       size_t k)
{
    DR_NODE_CHILDREN (value, find_row(s, assignment)) {
        if (k-- == 0) {
            return value;
        }
    }
    return assignment->last;
}

const char *dr_sql_single_value(const struct dr_syntax *s, const struct dr_node *assignment,
                                size_t k, const char *text)
{
    const size_t count = dr_sql_count_targets(assignment);
    if (count == 1 || find_row(s, assignment) != nullptr) {
        return text;
    }
    DR_AUTO(str) struct dr_str names = {};
    for (size_t i = 0; i < count; i++) {
        dr_str_addf(&names, "%sdrover_%zu", i > 0 ? ", " : "", i);
    }
    return dr_arena_printf(
        s->arena,
        "(WITH drover_row(%s) AS (SELECT * FROM %s drover_all) SELECT drover_%zu "
        "FROM drover_row)",
        names.data, text, k);
}

static bool is_number(const struct dr_sql_column *c)
{
    return c->logical == DR_LOGICAL_INTEGER || c->logical == DR_LOGICAL_DECIMAL ||
           c->logical == DR_LOGICAL_FLOAT;
}

static bool divides(const struct dr_syntax *s, const struct dr_node *value)
{
    bool is_found = false;
    for (long i = value->from; i < value->upto; i++) {
        is_found |= dr_syntax_is(s, i, "/ avg");
    }
    return is_found;
}

/* Whether the value is a column, or a subquery that gives one as it is. */
static bool copies_column(const struct dr_syntax *s, const struct dr_node *value)
{
    const struct dr_node *query = dr_node_sole(s, value, DR_NODE_QUERY);
    const struct dr_node *item = dr_node_find(dr_node_child(query, DR_NODE_SELECT), DR_NODE_ITEM);
    const bool has_variable = dr_node_find(value, DR_NODE_VARIABLE) != nullptr;
    return !has_variable &&
           dr_node_sole(s, item != nullptr ? item->first : value, DR_NODE_COLUMN) != nullptr;
}

const char *dr_sql_keep_digits(const struct dr_syntax *s, const struct dr_node *value,
                               const struct dr_sql_column *column, const char *text)
{
    if (s->dialect != DR_SQL_MARIADB || column == nullptr || !is_number(column) ||
        !divides(s, value)) {
        return text;
    }
    return dr_arena_printf(s->arena, "((%s) + 0.000000000000000000000000000000)", text);
}

const char *dr_sql_keep_value(const struct dr_syntax *s, const struct dr_node *value,
                              const struct dr_sql_column *column, const char *text)
{
    if (s->dialect != DR_SQL_MARIADB || column == nullptr) {
        return text;
    }
    if (strcmp(column->base_type, "bit") == 0) { /* or bits may arrive as digits */
        return dr_arena_printf(s->arena,
                               "IF(CHARSET(%s) = 'binary', (%s) + 0, CONV(HEX(%s), 16, 10))", text,
                               text, text);
    }
    /* Adding 0 gives the number of a BIT or an ENUM, but would round a long one in a text. */
    if (is_number(column) && copies_column(s, value)) {
        return dr_arena_printf(s->arena,
                               "IF(%s + 0 = FLOOR(%s + 0) AND ABS(%s + 0) < 1e15, %s + 0, %s)",
                               text, text, text, text, text);
    }
    if (column->logical == DR_LOGICAL_TEXT && divides(s, value)) { /* a variable has all digits */
        return dr_arena_printf(s->arena,
                               "IF((@drover_digits " DR_SQL_KEPT_BECOMES
                               " (%s)) IS NULL, NULL, CONCAT(@drover_digits))",
                               text);
    }
    return dr_sql_keep_digits(s, value, column, text);
}

/* Whether a query around the column has the table too, and so takes its unqualified names. */
static bool is_shadowed(const struct dr_syntax *s, const struct dr_node *column, const char *table)
{
    for (const struct dr_node *select = dr_node_above(column, DR_NODE_SELECT); select != nullptr;
         select = dr_node_above(select, DR_NODE_SELECT)) {
        DR_NODE_CHILDREN (source, dr_node_child(select, DR_NODE_FROM)) {
            if (dr_syntax_is_named(s, source->name, table)) {
                return true;
            }
        }
    }
    return false;
}

bool dr_sql_may_read_column(const struct dr_syntax *s, const struct dr_node *expression,
                            const struct dr_node *target, const char *table, const char *column)
{
    DR_NODE_ALL (n, expression) {
        if (n->kind == DR_NODE_UNKNOWN) {
            return true;
        }
        if (n->kind != DR_NODE_COLUMN || !dr_syntax_is_named(s, n->name, column)) {
            continue;
        }
        const bool is_qualified = dr_syntax_qualifier(s, n->name) != DR_NO_TOKEN;
        if (is_qualified ? dr_node_table_of(s, n) == target : !is_shadowed(s, n, table)) {
            return true;
        }
    }
    return false;
}
