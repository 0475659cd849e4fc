/* SPDX-License-Identifier: Apache-2.0 */
/* Splits an expression at OR and AND. A part holds for a list if it holds for each value. It holds
 * for a range if it compares a constant with a term that never falls as the column rises, and holds
 * at the ends. Anything else is not proven. Any thread. */
#include "sql/text/sqlcover.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/words.h"
#include "sql/text/sqlscan.h"
#include "sql/text/sqltext.h"

constexpr int DEPTH_MAX = 32;
constexpr size_t BLOCK_BYTES = 4096;

static const char *const rising_terms[] = {
    "@",
    "date ( @ )",
    "@ : : date",
    "@ : : timestamp",
    "@ : : timestamptz",
    "cast ( @ as date )",
    "year ( @ )",
    "to_days ( @ )",
    "to_seconds ( @ )",
    "unix_timestamp ( @ )",
    "from_unixtime ( @ )",
    "to_timestamp ( @ )",
    "date_trunc ( ' , @ )",
    "extract ( year from @ )",
    "extract ( year_month from @ )",
    "extract ( epoch from @ )",
    "@ at time zone '",
    "@ + #",
    "@ + interval '",
    "@ + interval # hour",
    "@ + interval # day",
    "@ + interval # week",
    "@ + interval # month",
    "@ + interval # year",
    nullptr,
};

/* These bind less tightly than a comparison, or make it something else. */
static const char *const loose_words[] = {
    "and",     "or",   "xor",   "not",     "is",       "isnull",   "notnull", "in",
    "between", "like", "ilike", "similar", "regexp",   "rlike",    "sounds",  "member",
    "any",     "all",  "some",  "collate", "operator", "overlaps", "case",    nullptr,
};

struct proof {
    struct dr_sql_cover *cover;
    const struct dr_sql_span *span;
    struct dr_arena *arena;
    enum dr_code rc;
    struct dr_err *err;
};

/* ---- tokens ---- */

static const char *skip_blanks(const char *at)
{
    return at + strspn(at, " \t\r\n");
}

static size_t token_bytes(const char *at)
{
    return *at == '`' ? dr_sql_scan_bytes(DR_SQL_MARIADB, at) : dr_sql_token_bytes(at);
}

static const char *next_token(const char *at)
{
    return skip_blanks(at + token_bytes(at));
}

static bool is_word(const char *at, const char *word)
{
    return token_bytes(at) == strlen(word) && strncasecmp(at, word, strlen(word)) == 0;
}

/* Skips one token, or everything up to the matching ), ], } or END. */
static const char *next_outer(const char *at)
{
    int depth = 0;
    do {
        depth += *at == '(' || *at == '[' || *at == '{' || is_word(at, "case");
        depth -= depth > 0 && (*at == ')' || *at == ']' || *at == '}' || is_word(at, "end"));
        at = next_token(at);
    } while (depth > 0 && *at != '\0');
    return at;
}

/* The text after the column, which may follow its table's name; NULL if it is not there. */
static const char *skip_column(const char *at, const char *column, bool is_exact)
{
    at = *next_token(at) == '.' ? next_token(next_token(at)) : at;
    const bool is_quoted = *at == '"' || *at == '`';
    const char *end = at + token_bytes(at) - is_quoted;
    const char *name = at + is_quoted;
    for (; name < end && *column != '\0'; name += 1 + (is_quoted && *name == *at), column++) {
        const int folded = is_exact && is_quoted ? *name : tolower((unsigned char)*name);
        if (folded != (is_exact ? *column : tolower((unsigned char)*column))) {
            return nullptr;
        }
    }
    return name >= end && *column == '\0' ? next_token(at) : nullptr;
}

static bool has_shape(const char *at, const char *shape, const char *column, bool is_exact)
{
    for (at = skip_blanks(at); *shape != '\0'; shape = skip_blanks(shape + strcspn(shape, " "))) {
        const size_t bytes = strcspn(shape, " ");
        const bool is_match = *shape == '\'' ? *at == '\''
                              : *shape == '#'
                                  ? isdigit((unsigned char)*at) != 0
                                  : token_bytes(at) == bytes && strncasecmp(at, shape, bytes) == 0;
        at = *shape == '@' ? skip_column(at, column, is_exact)
             : is_match    ? next_token(at)
                           : nullptr;
        if (at == nullptr) {
            return false;
        }
    }
    return *at == '\0';
}

bool dr_sql_has_shape(const char *text, const char *shape, const char *column)
{
    return has_shape(text, shape, column, false);
}

/* The first such word outside of parentheses, or NULL. The AND of a BETWEEN does not count. */
static const char *find_outer(const char *at, const char *word)
{
    bool is_between = false;
    for (at = skip_blanks(at); *at != '\0'; at = next_outer(at)) {
        if (is_word(at, word) && !is_between) {
            return at;
        }
        is_between = is_word(at, "between") || (is_between && !is_word(at, "and"));
    }
    return nullptr;
}

static bool is_operand(const char *at)
{
    for (at = skip_blanks(at); *at != '\0'; at = next_outer(at)) {
        for (const char *const *word = loose_words; *word != nullptr; word++) {
            if (is_word(at, *word)) {
                return false;
            }
        }
        if (strchr("<>=!&|~^@#?", *at) != nullptr) {
            return false;
        }
    }
    return true;
}

/* ---- proving ---- */

static const char *cut(struct proof *p, const char *from, const char *upto)
{
    return dr_arena_printf(p->arena, "%.*s", (int)(upto - from), from);
}

static bool holds(struct proof *p, const struct dr_sql_span *s, const char *const *values,
                  const char *condition, const char *constant)
{
    bool is_met = false;
    if (p->rc == DR_OK && values[0] != nullptr) {
        p->rc =
            p->cover->holds(p->cover->arg, s->column, values, condition, constant, &is_met, p->err);
    }
    return p->rc == DR_OK && is_met;
}

/* `sign` is one of < <= = >= >. */
static bool proves_term(struct proof *p, const struct dr_sql_span *s, const char *term,
                        const char *sign, const char *constant)
{
    const char *const *shape = rising_terms;
    while (*shape != nullptr && !has_shape(term, *shape, s->column, !p->cover->is_mariadb)) {
        shape++;
    }
    if (*shape == nullptr || !is_operand(constant)) {
        return false;
    }
    const bool is_plain = shape == rising_terms;
    const bool is_widened = is_plain && s->is_high_open && strcmp(sign, "<") == 0;
    const char *condition =
        dr_arena_printf(p->arena, "%s %s %s", term, is_widened ? "<=" : sign, constant);
    const bool is_proven =
        (*sign == '>' || holds(p, s, (const char *[]){s->high, nullptr}, condition, constant)) &&
        (*sign == '<' || holds(p, s, (const char *[]){s->low, nullptr}, condition, constant));
    p->cover->is_indirect = p->cover->is_indirect || (is_proven && !is_plain);
    return is_proven;
}

static bool proves_for_range(struct proof *p, const struct dr_sql_span *s, const char *text)
{
    static const char *const signs[] = {"<", "<=", "=", ">=", ">"};
    const size_t count = sizeof signs / sizeof *signs;
    const char *between = find_outer(text, "between");
    const char *second = between == nullptr ? nullptr : find_outer(next_token(between), "and");
    if (second != nullptr) {
        const char *term = cut(p, text, between);
        return proves_term(p, s, term, ">=", cut(p, next_token(between), second)) &&
               proves_term(p, s, term, "<=", next_token(second));
    }
    if (has_shape(text, "@ is not null", s->column, !p->cover->is_mariadb)) {
        return true; /* the rows of MariaDB's first partition are looked at */
    }
    const char *at = text;
    while (*at != '\0' && strchr("<=>", *at) == nullptr) {
        at = next_outer(at);
    }
    const size_t bytes = strspn(at, "<=>");
    for (size_t i = 0; i < count; i++) {
        if (bytes == strlen(signs[i]) && strncmp(at, signs[i], bytes) == 0) {
            const char *left = cut(p, text, at);
            return proves_term(p, s, left, signs[i], at + bytes) ||
                   proves_term(p, s, at + bytes, signs[count - 1 - i], left);
        }
    }
    return false;
}

static bool proves_for_list(struct proof *p, const struct dr_sql_span *s, const char *text)
{
    bool is_named = false;
    for (const char *at = text; !is_named && *at != '\0'; at = next_token(at)) {
        is_named = skip_column(at, s->column, !p->cover->is_mariadb) != nullptr;
    }
    const bool is_proven = is_named && holds(p, s, s->listed, text, nullptr);
    p->cover->is_indirect = p->cover->is_indirect || is_proven;
    return is_proven;
}

/* MariaDB's XOR and || bind less tightly than AND, so the text cannot be split there. */
static bool has_other_junction(const struct proof *p, const char *text)
{
    return p->cover->is_mariadb &&
           (find_outer(text, "xor") != nullptr || find_outer(text, "|") != nullptr);
}

// NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX limits it
static bool proves(struct proof *p, const char *text, int depth)
{
    text = skip_blanks(text);
    for (const struct dr_sql_span *s = p->span; s != nullptr; s = s->outer) {
        if (s->is_list && proves_for_list(p, s, text)) {
            return true;
        }
    }
    if (p->rc != DR_OK || depth == DEPTH_MAX || has_other_junction(p, text)) {
        return false;
    }
    const bool is_any = find_outer(text, "or") != nullptr;
    const char *word = is_any ? "or" : "and";
    if (find_outer(text, word) != nullptr) {
        for (const char *end; (end = find_outer(text, word)) != nullptr; text = next_token(end)) {
            if (proves(p, cut(p, text, end), depth + 1) == is_any) {
                return is_any;
            }
        }
        return proves(p, text, depth + 1);
    }
    const char *close = strrchr(text, ')');
    if (*text == '(' && *next_outer(text) == '\0' && close != nullptr) {
        return proves(p, cut(p, text + 1, close), depth + 1);
    }
    for (const struct dr_sql_span *s = p->span; s != nullptr; s = s->outer) {
        if (!s->is_list && proves_for_range(p, s, text)) {
            return true;
        }
    }
    return false;
}

/* Whether each (, [, { and CASE has its own partner. Not so if a column is called "end". */
static bool is_nested_plainly(const char *at)
{
    char open[DEPTH_MAX];
    size_t depth = 0;
    for (; *at != '\0'; at = next_token(at)) {
        const char sign = (char)(is_word(at, "case") ? '{' : is_word(at, "end") ? '}' : *at);
        const char *pair = strchr("()[]{}", sign);
        const bool is_open = strchr("([{", sign) != nullptr;
        if (pair != nullptr &&
            (is_open ? depth == DEPTH_MAX : depth == 0 || open[--depth] != sign)) {
            return false;
        }
        if (pair != nullptr && is_open) {
            open[depth++] = pair[1];
        }
    }
    return depth == 0;
}

/* A subquery may have another value later. Comments and other quotes would mislead the splitting.
 */
static bool is_readable(const char *at)
{
    bool is_plain = strstr(at, "\\'") == nullptr && is_nested_plainly(at);
    for (; is_plain && *at != '\0'; at = next_token(at)) {
        is_plain = !is_word(at, "select") && !is_word(at, "table") &&
                   strchr("#$", *at) == nullptr && !dr_starts_with(at, "--") &&
                   !dr_starts_with(at, "/*");
    }
    return is_plain;
}

enum dr_code dr_sql_covers(struct dr_sql_cover *c, const char *where,
                           const struct dr_sql_span *span, bool *out, struct dr_err *err)
{
    struct proof p = {.cover = c, .span = span, .arena = dr_arena_create(BLOCK_BYTES), .err = err};
    *out = p.rc == DR_OK && is_readable(where) && proves(&p, where, 0) && p.rc == DR_OK;
    dr_arena_destroy(p.arena);
    return p.rc;
}
