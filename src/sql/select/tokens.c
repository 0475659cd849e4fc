/* SPDX-License-Identifier: Apache-2.0 */
/* Splits a checked expression into tokens, and pairs its parentheses. Pure. */
#include <ctype.h>
#include <string.h>

#include "sql/select/select_private.h"

enum { MARGIN = 2 };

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
