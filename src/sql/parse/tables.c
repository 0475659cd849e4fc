/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the tables of a FROM, with their joins and aliases. Pure. */
#include "sql/parse/parse_private.h"

#define JOINS "join straight_join inner cross left right full outer natural"
/* What may follow a table in place of an alias. */
#define OPTIONS "use force ignore indexed not tablesample for partition with"

/* LEFT is also a function, and an index hint may be FOR JOIN. */
static bool begins_join(const struct dr_syntax *s, long i)
{
    if (!dr_syntax_is(s, i, JOINS) || dr_syntax_is(s, i - 1, "for")) {
        return dr_syntax_is(s, i, ",");
    }
    return dr_syntax_is(s, i, "join straight_join") || dr_syntax_is(s, i + 1, JOINS);
}

static long find_join(const struct dr_syntax *s, long i, long upto)
{
    while (i < upto && !begins_join(s, i)) {
        i = syntax_skip(s, i);
    }
    return i < upto ? i : upto;
}

/* Returns the position after the words of the join. */
static long read_join(const struct dr_syntax *s, struct dr_node *table, long i, long upto)
{
    if (dr_syntax_is(s, i, ",") || !begins_join(s, i)) {
        return i + dr_syntax_is(s, i, ",");
    }
    table->join = DR_JOIN_INNER;
    for (bool has_ended = false; !has_ended && i < upto && dr_syntax_is(s, i, JOINS); i++) {
        table->is_natural |= dr_syntax_is(s, i, "natural");
        if (dr_syntax_is(s, i, "left")) {
            table->join = DR_JOIN_LEFT;
        } else if (dr_syntax_is(s, i, "right")) {
            table->join = DR_JOIN_RIGHT;
        } else if (dr_syntax_is(s, i, "full")) {
            table->join = DR_JOIN_FULL;
        }
        has_ended = dr_syntax_is(s, i, "join straight_join");
    }
    return i;
}

/* Reads a name, a call, or what stands in parentheses. Returns the position after it. */
static long read_rows(const struct dr_syntax *s, struct dr_node *table, long i, long upto)
{
    if (dr_syntax_is(s, i, "(")) {
        if (syntax_opens_query(s, i)) {
            (void)syntax_read_statement(s, table, i + 1, s->end[i]);
        } else {
            syntax_read_tables(s, table, DR_NODE_FROM, i + 1, s->end[i]);
        }
        return s->end[i] + 1;
    }
    if (!syntax_is_word(s, i) && !(s->dialect == DR_SQL_SQLITE && syntax_is_string(s, i))) {
        return i;
    }
    const long name = syntax_end_of_name(s, i, upto);
    if (name + 1 < upto && dr_syntax_is(s, name + 1, "(")) {
        const long after = syntax_skip(s, name + 1);
        struct dr_node *call = syntax_read_list(s, table, DR_NODE_CALL, name + 2, after - 1);
        call->from = i;
        call->upto = after;
        call->name = name;
        return after;
    }
    /* MySQL's DELETE t.* and PostgreSQL's t * both mean the table. */
    table->name = dr_syntax_is(s, name, "*") ? name - 2 : name;
    return name + 1 + (name + 1 < upto && dr_syntax_is(s, name + 1, "*"));
}

static long read_alias(const struct dr_syntax *s, struct dr_node *table, long i, long upto)
{
    if (dr_syntax_is(s, i, "partition") && dr_syntax_is(s, i + 1, "(")) {
        i = syntax_skip(s, i + 1);
    } else if (dr_syntax_is(s, i, "with") && dr_syntax_is(s, i + 1, "ordinality")) {
        i += 2;
    }
    const bool has_as = dr_syntax_is(s, i, "as");
    i += has_as;
    const bool is_name = syntax_is_word(s, i) || syntax_is_string(s, i);
    if (i < upto && is_name && s->end[i] == i && (has_as || !dr_syntax_is(s, i, OPTIONS))) {
        table->alias = i++;
    }
    if (i < upto && (has_as || table->alias != DR_NO_TOKEN) && dr_syntax_is(s, i, "(")) {
        table->columns = i;
        i = syntax_skip(s, i);
    }
    return i;
}

/* Hints at an index choose no other rows. A sample, or a table's history, does. */
static bool is_hint(const struct dr_syntax *s, long i)
{
    return dr_syntax_is(s, i, "use force ignore indexed not");
}

static void read_condition(const struct dr_syntax *s, struct dr_node *table, long on)
{
    const long upto = table->upto;
    /* a JOIN b JOIN c ON x ON y */
    const bool is_nested = dr_syntax_find(s, on + 1, upto, "on using") < upto;
    if (!is_nested && dr_syntax_is(s, on, "on")) {
        (void)syntax_read_expression(s, syntax_add(s, table, DR_NODE_ON, on + 1, upto), on + 1,
                                     upto);
    } else if (!is_nested && dr_syntax_is(s, on + 1, "(") && syntax_skip(s, on + 1) == upto) {
        struct dr_node *using = syntax_add(s, table, DR_NODE_USING, on + 2, upto - 1);
        for (long i = on + 2; i < upto - 1; i += 2) {
            syntax_add(s, using, DR_NODE_COLUMN, i, i + 1)->name = i;
        }
    } else {
        (void)syntax_add(s, table, DR_NODE_UNKNOWN, on, upto);
    }
}

/* Returns the position after the table. */
static long read_table(const struct dr_syntax *s, struct dr_node *parent, long from, long upto)
{
    struct dr_node *table = syntax_add(s, parent, DR_NODE_TABLE, from, upto);
    long i = read_join(s, table, from, upto);
    table->upto = find_join(s, i > from ? i : syntax_skip(s, i), upto);
    table->is_lateral = dr_syntax_is(s, i, "lateral") && i + 1 < table->upto;
    table->is_only = s->dialect == DR_SQL_POSTGRES && dr_syntax_is(s, i, "only");
    i += table->is_lateral || table->is_only;
    const long on = dr_syntax_find(s, i, table->upto, "on using");
    const long after = i < on ? read_rows(s, table, i, on) : i;
    const long rest = after > i ? read_alias(s, table, after, on) : i;
    if (after == i || (rest < on && !is_hint(s, rest))) {
        (void)syntax_add(s, table, DR_NODE_UNKNOWN, rest, on);
    }
    if (on < table->upto) {
        read_condition(s, table, on);
    }
    return table->upto;
}

void syntax_read_tables(const struct dr_syntax *s, struct dr_node *parent, enum dr_node_kind kind,
                        long from, long upto)
{
    struct dr_node *tables = syntax_add(s, parent, kind, from, upto);
    while (from < upto) {
        from = read_table(s, tables, from, upto);
    }
}
