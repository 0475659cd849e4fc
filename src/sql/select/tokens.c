/* SPDX-License-Identifier: Apache-2.0 */
/* Splits a checked expression into tokens, and pairs its parentheses. Pure. */
#include <ctype.h>
#include <string.h>

#include "base/array.h"
#include "sql/select/select_private.h"

enum { MARGIN = 4, NESTING_MAX = 16 };

void selection_tokens_read(const char *text, struct dr_arena *a, struct selection_tokens *out)
{
    struct dr_sql_token t = {text, 0};
    size_t count = 0;
    while ((t = dr_sql_token_after(t)).len > 0) {
        count++;
    }
    struct dr_sql_token *all = dr_arena_alloc(a, (count + MARGIN + MARGIN) * sizeof *all);
    long *partner = dr_arena_alloc(a, (count + MARGIN + MARGIN) * sizeof *partner);
    *out = (struct selection_tokens){all + MARGIN, (long)count, partner + MARGIN};
    long open = -1; /* while a parenthesis is open, its partner is the one around it */
    t = (struct dr_sql_token){text, 0};
    for (long i = -MARGIN; i < out->count + MARGIN; i++) {
        out->at[i] = t = i < 0 ? t : dr_sql_token_after(t);
        out->partner[i] = i;
        if (dr_sql_token_is(t, "(")) {
            out->partner[i] = open;
            open = i;
        } else if (dr_sql_token_is(t, ")") && open >= 0) {
            out->partner[i] = open;
            open = out->partner[open];
            out->partner[out->partner[i]] = i;
        }
    }
}

bool selection_is_word(struct dr_sql_token t)
{
    size_t digits = t.len == 0 ? 0 : strspn(t.at, "0123456789");
    return t.len > digits && (t.at[0] == '"' || dr_sql_is_name_byte(t.at[0]));
}

bool selection_is_name(struct dr_sql_token t, const char *name)
{
    if (name == NULL || !selection_is_word(t)) {
        return false;
    }
    const size_t quotes = t.at[0] == '"';
    for (size_t i = quotes; i < t.len - quotes; i += 1U + (t.at[i] == '"')) {
        if (tolower((unsigned char)t.at[i]) != tolower((unsigned char)*name++)) {
            return false;
        }
    }
    return *name == '\0';
}

bool selection_is_keyword(struct dr_sql_token t)
{
    return dr_sql_token_is(t,
                           "all and any as between by case distinct div else escape except exists "
                           "from having in intersect is join like not on or regexp rlike select "
                           "some then union using when where xor");
}

char *dr_sql_token_name(struct dr_sql_token t, struct dr_arena *a)
{
    const size_t quotes = t.len > 1 && strchr("\"`[", t.at[0]) != NULL;
    char *name = dr_arena_alloc(a, t.len + 1);
    size_t len = 0;
    for (size_t i = quotes; i < t.len - quotes; i += 1U + (quotes && t.at[i] == t.at[t.len - 1])) {
        name[len++] = t.at[i];
    }
    name[len] = '\0';
    return name;
}

void selection_add_span(const struct selection_tokens *t, struct span s, struct dr_str *out)
{
    if (s.from < s.upto) {
        const struct dr_sql_token first = t->at[s.from], last = t->at[s.upto - 1];
        dr_str_addn(out, first.at, (size_t)(last.at - first.at) + last.len);
    }
}

long selection_find_outer(const struct selection_tokens *t, struct span s, const char *words)
{
    long i = s.from;
    while (i < s.upto &&
           (!dr_sql_token_is(t->at[i], words) || dr_sql_token_is(t->at[i - 1], "."))) {
        i = (dr_sql_token_is(t->at[i], "(") ? t->partner[i] : i) + 1;
    }
    return i < s.upto ? i : s.upto;
}

/* With one of the `binding` words outside of parentheses, the whole is one term. */
static void split(const struct selection_tokens *t, struct span all, const char *binding,
                  int nesting, struct dr_arena *a, struct spans *out)
{
    if (all.from >= all.upto) {
        return;
    }
    const bool is_enclosed =
        dr_sql_token_is(t->at[all.from], "(") && t->partner[all.from] == all.upto - 1;
    const struct span inner = {all.from + 1, all.upto - 1};
    if (nesting == NESTING_MAX || selection_find_outer(t, all, binding) < all.upto ||
        (is_enclosed && selection_find_outer(t, inner, "select table") < inner.upto)) {
        DR_ARRAY_GROW_IN(a, out->at, out->count, out->room);
        out->at[out->count++] = all;
        return;
    }
    if (is_enclosed) {
        split(t, inner, binding, nesting + 1, a, out);
        return;
    }
    for (long from = all.from, at = from - 1, betweens = 0; at < all.upto;) {
        at = selection_find_outer(t, (struct span){at + 1, all.upto}, "and between");
        const bool is_between = dr_sql_token_is(t->at[at], "between");
        if (at < all.upto && (is_between || betweens > 0)) {
            betweens += is_between ? 1 : -1;
            continue;
        }
        split(t, (struct span){from, at}, binding,
              from == all.from && at == all.upto ? NESTING_MAX : nesting + 1, a, out);
        from = at + 1;
    }
}

struct spans selection_split(const struct selection_tokens *t, struct span all,
                             enum dr_dialect dialect, struct dr_arena *a)
{
    struct spans terms = {0};
    split(t, all, dialect == DR_SQL_MARIADB ? "or xor | case select" : "or case select [", 0, a,
          &terms);
    return terms;
}
