/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites what the server's sql_mode reads differently from drover's session: ||, NOT, the empty
 * string and patterns of LIKE. Where it is not sure of the operands, it refuses. Pure. */
#include <string.h>

#include "sql/select/select_private.h"

static bool is_keyword(struct dr_sql_token t)
{
    return dr_sql_token_is(t,
                           "all and any as between by case distinct div else escape except exists "
                           "from having in intersect is join like not on or regexp rlike select "
                           "some then union using when where xor");
}

static bool is_pipes(const struct dr_syntax *t, long i)
{
    return dr_syntax_is(t, i, "|") && dr_syntax_token(t, i).at[1] == '|';
}

/* Something that may stand beside an operand of ||, and binds less tightly. */
static bool is_border(const struct dr_syntax *t, long i)
{
    const struct dr_sql_token token = dr_syntax_token(t, i);
    if (dr_sql_token_is(token, "> !")) { /* but not of ->, and not the operator ! */
        return token.at[0] == '!' ? token.at[1] == '='
                                  : !dr_syntax_is(t, i - 1, "-") && !dr_syntax_is(t, i - 2, "-");
    }
    return token.len == 0 || is_keyword(token) || dr_sql_token_is(token, "( ) , = < end");
}

static bool is_value(struct dr_sql_token t)
{
    return t.len > 0 && (t.at[0] == '\'' || t.at[0] == '"' || dr_sql_is_name_byte(t.at[0])) &&
           !is_keyword(t);
}

/* The token after a literal, name, call or parenthesis that begins at `i`; `i` if there is none. */
static long skip_operand(const struct dr_syntax *t, long i)
{
    long at = i + is_value(dr_syntax_token(t, i));
    while (at > i && dr_syntax_is(t, at, ".") && is_value(dr_syntax_token(t, at + 1))) {
        at += 2;
    }
    return dr_syntax_is(t, at, "(") ? t->end[at] + 1 : at;
}

/* Marks each chain a || b || c: mark[i] is '(' before its first token, and ',' at each operator,
 * and closes[i] counts the chains that end before token i. False if an operator is left over. */
static bool mark_chains(const struct dr_syntax *t, char *marker, char *closes)
{
    for (long i = 0; i < t->count; i++) {
        long at = is_border(t, i - 1) ? skip_operand(t, i) : i;
        if (at == i || !is_pipes(t, at) ||
            (dr_syntax_is(t, i, "(") && dr_syntax_is(t, i - 1, "in exists any all some"))) {
            continue;
        }
        marker[i] = '(';
        while (is_pipes(t, at) && skip_operand(t, at + 2) > at + 2) {
            marker[at] = ',';
            at = skip_operand(t, at + 2);
        }
        if (!is_border(t, at)) {
            return false;
        }
        closes[at]++;
    }
    for (long i = 0; i < t->count; i++) {
        if (is_pipes(t, i) && marker[i] != ',') {
            return false;
        }
    }
    return true;
}

/* Without backslash escapes, MySQL's LIKE has no escape character either. MariaDB's keeps it. */
static void add_pattern(const struct dr_syntax *t, long i, struct dr_str *out)
{
    const struct dr_sql_token token = dr_syntax_token(t, i);
    for (size_t k = 0; k < token.len; k++) {
        dr_str_addn(out, (const char[]){token.at[k], '\\'}, 1 + (token.at[k] == '\\'));
    }
}

static void add_token(const struct dr_sql_reading *r, const struct dr_syntax *t, long i,
                      struct dr_str *out)
{
    const struct dr_sql_token token = dr_syntax_token(t, i);
    if (dr_sql_token_is(token, "not") && dr_sql_has_mode(r, "HIGH_NOT_PRECEDENCE") &&
        !dr_syntax_is(t, i - 1, "is .") &&
        !dr_syntax_is(t, i + 1, "in like between regexp rlike")) {
        dr_str_addc(out, '!');
    } else if (dr_sql_token_is(token, "''") && dr_sql_has_mode(r, "EMPTY_STRING_IS_NULL")) {
        dr_str_add(out, " NULL ");
    } else if (token.at[0] == '\'' && r->is_mysql && dr_syntax_is(t, i - 1, "like") &&
               !dr_syntax_is(t, i + 1, "escape") && dr_sql_has_mode(r, "NO_BACKSLASH_ESCAPES")) {
        add_pattern(t, i, out);
    } else {
        dr_str_addn(out, token.at, token.len);
    }
}

enum dr_code selection_apply_mode(const struct dr_sql_reading *reading, const char *name,
                                  const char *text, struct dr_arena *a, struct dr_str *out,
                                  struct dr_err *err)
{
    const struct dr_syntax t = dr_syntax_of(reading->dialect, text, a);
    DR_AUTO(free)
    char *marker = dr_calloc((size_t)t.count + 1, 2);
    char *closes = marker + t.count + 1;
    bool is_clear = !dr_sql_has_mode(reading, "PIPES_AS_CONCAT") || mark_chains(&t, marker, closes);
    /* There || skips NULL, which CONCAT does not in drover's session. */
    is_clear = is_clear && (!dr_sql_has_mode(reading, "ORACLE") ||
                            memchr(marker, ',', (size_t)t.count) == nullptr);
    for (long i = 0; i <= t.count; i++) {
        dr_str_add(out, closes[i] > 0 ? ")" : "");
        if (marker[i] == ',') {
            dr_str_addc(out, ',');
            i++;
            continue;
        }
        const size_t before_gap = out->len;
        dr_syntax_add_gap(&t, i, out);
        if (marker[i] == '(') {
            dr_str_add(out, i > 0 && out->len == before_gap ? " CONCAT(" : "CONCAT(");
        }
        add_token(reading, &t, i, out);
    }
    return is_clear ? DR_OK
                    : dr_fail(err, DR_INPUT,
                              "%s: the server's sql_mode makes || join texts, and drover cannot "
                              "rewrite this use of it; write CONCAT(a, b)",
                              name);
}
