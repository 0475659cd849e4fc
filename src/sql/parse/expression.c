/* SPDX-License-Identifier: Apache-2.0 */
/* Reads expressions as far as OR, AND and their operands. Pure. */
#include <ctype.h>

#include "sql/parse/parse_private.h"

/* Reserved in every dialect, so never a column or a function. */
#define OPERATORS                                                                                  \
    "all and as asc between by collate default desc distinct else exists false from in is not "    \
    "null or order select then true using when where"

static void read_each(const struct dr_syntax *s, struct dr_node *parent, long from, long upto,
                      const char *separators)
{
    while (from < upto) {
        const long end = dr_syntax_find(s, from, upto, separators);
        if (from < end) {
            (void)syntax_read_expression(s, parent, from, end);
        }
        from = end + 1;
    }
}

struct dr_node *syntax_read_list(const struct dr_syntax *s, struct dr_node *parent,
                                 enum dr_node_kind kind, long from, long upto)
{
    struct dr_node *list = syntax_add(s, parent, kind, from, upto);
    read_each(s, list, from, upto, ",");
    return list;
}

/* ---- operands ---- */

static bool ends_operand(const struct dr_syntax *s, long i)
{
    if (dr_syntax_is(s, i, ") ] null true false")) {
        return true;
    }
    const bool is_constant =
        syntax_is_string(s, i) || isdigit((unsigned char)*dr_syntax_token(s, i).at);
    return is_constant || (syntax_is_word(s, i) &&
                           !dr_syntax_is(s, i, OPERATORS " " SYNTAX_INFIXES " binary interval"));
}

static bool is_operator(const struct dr_syntax *s, long i, long from)
{
    if (dr_syntax_is(s, i, SYNTAX_INFIXES)) {
        return i > from && ends_operand(s, i - 1 - dr_syntax_is(s, i - 1, "not"));
    }
    return dr_syntax_is(s, i, OPERATORS) ||
           (dr_syntax_is(s, i, "any some array") && dr_syntax_is(s, i + 1, "( ["));
}

void syntax_read_window(const struct dr_syntax *s, struct dr_node *parent, long from, long upto)
{
    struct dr_node *over = syntax_add(s, parent, DR_NODE_OVER, from, upto);
    const long partition = dr_syntax_find(s, from, upto, "partition");
    const long order = dr_syntax_find(s, from, upto, "order");
    long frame = dr_syntax_find(s, from, upto, "rows range groups");
    while (frame < upto && dr_syntax_is(s, frame - 1, "by ,")) { /* a column of that name */
        frame = dr_syntax_find(s, frame + 1, upto, "rows range groups");
    }
    if (partition < order && partition < frame) {
        (void)syntax_read_list(s, over, DR_NODE_PARTITION, partition + 2,
                               order < frame ? order : frame);
    }
    if (order < frame) {
        (void)syntax_read_list(s, over, DR_NODE_ORDER, order + 2, frame);
    }
}

/* Returns the position after the call, with its FILTER, WITHIN GROUP and OVER. */
static long read_call(const struct dr_syntax *s, struct dr_node *term, long from, long name)
{
    struct dr_node *call = syntax_add(s, term, DR_NODE_CALL, from, term->upto);
    long i = syntax_skip(s, name + 1);
    call->name = name;
    if (syntax_opens_query(s, name + 1)) {
        (void)syntax_read_statement(s, call, name + 2, i - 1);
    } else {
        read_each(s, call, name + 2, i - 1, ",");
    }
    for (;;) {
        const long open = i + 1 + dr_syntax_is(s, i, "within");
        if (open >= term->upto || !dr_syntax_is(s, i, "filter within") ||
            !dr_syntax_is(s, open, "(")) {
            break;
        }
        i = syntax_skip(s, open);
        read_each(s, call, open + 1, i - 1, ",");
    }
    if (i + 1 < term->upto && dr_syntax_is(s, i, "over")) {
        if (dr_syntax_is(s, i + 1, "(")) {
            syntax_read_window(s, call, i + 2, s->end[i + 1]);
        } else {
            syntax_add(s, call, DR_NODE_OVER, i + 1, i + 2)->name = i + 1;
        }
        i = syntax_skip(s, i + 1);
    }
    call->upto = i;
    return i;
}

/* As in DATE '2020-01-01' or x'ff'. Outside PostgreSQL, a string may also be a column's alias. */
static bool is_prefix_of_constant(const struct dr_syntax *s, long i)
{
    const struct dr_sql_token t = dr_syntax_token(s, i);
    if (!syntax_is_string(s, i + 1) || s->dialect == DR_SQL_POSTGRES) {
        return syntax_is_string(s, i + 1);
    }
    if (dr_syntax_is(s, i, "x b n")) {
        return t.at[1] == '\'';
    }
    return s->dialect == DR_SQL_MARIADB &&
           (*t.at == '_' || dr_syntax_is(s, i, "date time timestamp interval binary separator"));
}

/* A type, a collation, or a field of a composite value. */
static bool is_other_name(const struct dr_syntax *s, long from, long name)
{
    const bool is_cast = dr_syntax_is(s, from - 1, ":") && dr_syntax_is(s, from - 2, ":");
    return is_cast || dr_syntax_is(s, from - 1, "as collate") ||
           (dr_syntax_is(s, from - 1, ".") && !dr_syntax_is(s, name + 1, "("));
}

static long read_name(const struct dr_syntax *s, struct dr_node *term, long from)
{
    const long name = syntax_end_of_name(s, from, term->upto);
    const bool has_parenthesis = name + 1 < term->upto && dr_syntax_is(s, name + 1, "(");
    if (from > term->from && is_other_name(s, from, name)) {
        return name + 1;
    }
    if (has_parenthesis) {
        return read_call(s, term, from, name);
    }
    if (name + 1 == term->upto || !is_prefix_of_constant(s, name)) {
        syntax_add(s, term, DR_NODE_COLUMN, from, name + 1)->name = name;
    }
    return name + 1;
}

static long read_variable(const struct dr_syntax *s, struct dr_node *term, long from)
{
    const bool is_setting = dr_syntax_is(s, from + 1, "@");
    const long name = syntax_end_of_name(s, from + 1 + is_setting, term->upto);
    if (name >= term->upto || s->end[name] != name) {
        return from + 1;
    }
    if (!is_setting) {
        syntax_add(s, term, DR_NODE_VARIABLE, from, name + 1)->name = name;
    }
    return name + 1;
}

/* Returns the position after the operand or token at `i`. */
static long read_operand(const struct dr_syntax *s, struct dr_node *term, long i)
{
    const long after = syntax_skip(s, i);
    if (syntax_opens_query(s, i)) {
        (void)syntax_read_statement(s, term, i + 1, after - 1);
    } else if (dr_syntax_is(s, i, "( [")) {
        read_each(s, syntax_add(s, term, DR_NODE_LIST, i, after), i + 1, after - 1, ",");
    } else if (after > i + 1) {
        read_each(s, syntax_add(s, term, DR_NODE_CASE, i, after), i + 1, after - 1,
                  "when then else");
    } else if (s->dialect == DR_SQL_MARIADB && dr_syntax_is(s, i, "@")) {
        return read_variable(s, term, i);
    } else if (dr_syntax_is(s, i, "select")) {
        (void)syntax_add(s, term, DR_NODE_UNKNOWN, i, term->upto);
        return term->upto;
    } else if (s->dialect == DR_SQL_SQLITE && i > term->from && dr_syntax_is(s, i - 1, "in")) {
        const long name = syntax_end_of_name(s, i, term->upto); /* a IN table */
        return syntax_add(s, term, DR_NODE_UNKNOWN, i, name + 1)->upto;
    } else if (dr_syntax_is(s, i, "*") && i == term->from && after == term->upto) {
        syntax_add(s, term, DR_NODE_COLUMN, i, after)->name = i;
    } else if (syntax_is_word(s, i) && !is_operator(s, i, term->from)) {
        return read_name(s, term, i);
    }
    return after;
}

static struct dr_node *read_term(const struct dr_syntax *s, struct dr_node *parent, long from,
                                 long upto)
{
    struct dr_node *term = syntax_add(s, parent, DR_NODE_TERM, from, upto);
    for (long i = from; i < upto;) {
        i = read_operand(s, term, i);
    }
    return term;
}

/* ---- OR and AND ---- */

static bool is_doubled(const struct dr_syntax *s, long i, const char *sign)
{
    return s->dialect == DR_SQL_MARIADB && dr_syntax_is(s, i, sign) && dr_syntax_is(s, i + 1, sign);
}

static long find_and(const struct dr_syntax *s, long from, long upto)
{
    long betweens = 0;
    for (long i = from; i < upto; i = syntax_skip(s, i)) {
        if (dr_syntax_is(s, i, "between")) {
            betweens++;
        } else if (dr_syntax_is(s, i, "and") && betweens-- == 0) {
            return i;
        }
    }
    return upto;
}

static long find_or(const struct dr_syntax *s, long from, long upto)
{
    const char *words = s->dialect == DR_SQL_MARIADB ? "or xor |" : "or";
    long i = dr_syntax_find(s, from, upto, words);
    while (i < upto && dr_syntax_is(s, i, "|") && !(i + 1 < upto && is_doubled(s, i, "|"))) {
        i = dr_syntax_find(s, i + 1, upto, words);
    }
    return i;
}

/* MySQL's := takes all that follows it. */
static bool assigns(const struct dr_syntax *s, long from, long upto)
{
    const long colon = s->dialect == DR_SQL_MARIADB ? dr_syntax_find(s, from, upto, ":") : upto;
    return colon < upto && dr_syntax_is(s, colon + 1, "=");
}

static struct dr_node *read_conjunction(const struct dr_syntax *s, struct dr_node *parent,
                                        long from, long upto)
{
    if (find_and(s, from, upto) == upto) {
        return read_term(s, parent, from, upto);
    }
    struct dr_node *all = syntax_add(s, parent, DR_NODE_AND, from, upto);
    while (from < upto) {
        const long end = find_and(s, from, upto);
        (void)read_term(s, all, from, end);
        from = end + 1;
    }
    return all;
}

struct dr_node *syntax_read_expression(const struct dr_syntax *s, struct dr_node *parent, long from,
                                       long upto)
{
    if (assigns(s, from, upto) || dr_syntax_find(s, from, upto, "select") < upto) {
        return read_term(s, parent, from, upto);
    }
    if (find_or(s, from, upto) == upto) {
        return read_conjunction(s, parent, from, upto);
    }
    struct dr_node *any = syntax_add(s, parent, DR_NODE_OR, from, upto);
    while (from < upto) {
        const long end = find_or(s, from, upto);
        (void)read_conjunction(s, any, from, end);
        from = end + 1 + is_doubled(s, end, "|");
    }
    return any;
}

/* ---- the items of a SELECT ---- */

/* As in a::double precision. */
static bool ends_with_type(const struct dr_syntax *s, long last)
{
    return s->dialect == DR_SQL_POSTGRES &&
           ((dr_syntax_is(s, last, "precision") && dr_syntax_is(s, last - 1, "double")) ||
            (dr_syntax_is(s, last, "varying") && dr_syntax_is(s, last - 1, "character bit")) ||
            (dr_syntax_is(s, last, "zone") && dr_syntax_is(s, last - 1, "time")));
}

/* Whether the token ends parentheses, brackets or a CASE. */
static bool closes_operand(const struct dr_syntax *s, long from, long last)
{
    while (from < last) {
        from = syntax_skip(s, from);
    }
    return from > last;
}

static bool ends_with_alias(const struct dr_syntax *s, long from, long upto)
{
    const long last = upto - 1;
    if (last <= from || s->end[last] != last || closes_operand(s, from, last)) {
        return false;
    }
    if (dr_syntax_is(s, last - 1, "as")) {
        return last - 1 > from;
    }
    const bool ends_interval = dr_syntax_find(s, from, upto, "interval") < upto &&
                               dr_syntax_is(s, last, "second minute hour day week month year");
    const bool is_string_alias = s->dialect != DR_SQL_POSTGRES && syntax_is_string(s, last) &&
                                 !syntax_is_string(s, last - 1) &&
                                 !is_prefix_of_constant(s, last - 1);
    return (syntax_is_word(s, last) || is_string_alias) && ends_operand(s, last - 1) &&
           !ends_interval && !dr_syntax_is(s, last, OPERATORS " isnull notnull") &&
           !dr_syntax_is(s, last - 1, "over zone") && !ends_with_type(s, last);
}

void syntax_read_items(const struct dr_syntax *s, struct dr_node *parent, enum dr_node_kind kind,
                       long from, long upto)
{
    struct dr_node *items = syntax_add(s, parent, kind, from, upto);
    while (from < upto) {
        const long end = dr_syntax_find(s, from, upto, ",");
        struct dr_node *item = syntax_add(s, items, DR_NODE_ITEM, from, end);
        long value_upto = end;
        if (ends_with_alias(s, from, end)) {
            item->alias = end - 1;
            value_upto = end - 1 - dr_syntax_is(s, end - 2, "as");
        }
        (void)syntax_read_expression(s, item, from, value_upto);
        from = end + 1;
    }
}
