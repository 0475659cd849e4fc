/* SPDX-License-Identifier: Apache-2.0 */
/* Splits a text into tokens, and pairs what opens and closes. Pure. */
#include <ctype.h>
#include <string.h>

#include "sql/parse/parse_private.h"
#include "sql/text/sqlscan.h"

struct dr_sql_token dr_syntax_token(const struct dr_syntax *s, long i)
{
    return i >= 0 && i < s->count ? s->token[i] : (struct dr_sql_token){"", 0};
}

bool dr_syntax_is(const struct dr_syntax *s, long i, const char *words)
{
    const struct dr_sql_token t = dr_syntax_token(s, i);
    if (t.len == 0 || !dr_sql_token_is(t, words)) {
        return false;
    }
    const bool follows_number = isdigit((unsigned char)*dr_syntax_token(s, i - 2).at);
    const char before = *dr_syntax_token(s, i - 1).at;
    const bool is_name =
        (before == '.' && !follows_number) || (before == '@' && s->dialect == DR_SQL_MARIADB);
    return !(is_name && isalpha((unsigned char)*t.at));
}

long syntax_skip(const struct dr_syntax *s, long i)
{
    return (i >= 0 && i < s->count ? s->end[i] : i) + 1;
}

bool dr_syntax_is_colon_equals(const struct dr_syntax *s, long i)
{
    return dr_syntax_is(s, i, ":") && dr_syntax_is(s, i + 1, "=");
}

long dr_syntax_find(const struct dr_syntax *s, long from, long upto, const char *words)
{
    long i = from;
    while (i < upto && !dr_syntax_is(s, i, words)) {
        i = syntax_skip(s, i);
    }
    return i < upto ? i : upto;
}

/* SQLite reads 't'.a and t.'a' as names. */
static bool is_string_as_name(const struct dr_syntax *s, long i)
{
    return s->dialect == DR_SQL_SQLITE &&
           (dr_syntax_is(s, i + 1, ".") || dr_syntax_is(s, i - 1, "."));
}

bool syntax_is_string(const struct dr_syntax *s, long i)
{
    const struct dr_sql_token t = dr_syntax_token(s, i);
    const bool has_prefix = s->dialect == DR_SQL_POSTGRES && t.len > 1 &&
                            (*t.at == '$' || t.at[1] == '\'') && *t.at != '"';
    return (*t.at == '\'' && !is_string_as_name(s, i)) || has_prefix;
}

bool syntax_is_word(const struct dr_syntax *s, long i)
{
    const struct dr_sql_token t = dr_syntax_token(s, i);
    if (t.len == 0 || syntax_is_string(s, i)) {
        return false;
    }
    if (isdigit((unsigned char)*t.at)) { /* MySQL allows the name 2fa */
        return s->dialect == DR_SQL_MARIADB && strspn(t.at, "0123456789eE") < t.len &&
               strncmp(t.at, "0x", 2) != 0 && strncmp(t.at, "0b", 2) != 0;
    }
    return dr_sql_is_name_byte(*t.at) || (t.len > 1 && strchr("\"`['", *t.at) != nullptr);
}

long syntax_end_of_name(const struct dr_syntax *s, long i, long upto)
{
    while (i + 2 < upto && dr_syntax_is(s, i + 1, ".") &&
           (syntax_is_word(s, i + 2) || dr_syntax_is(s, i + 2, "*"))) {
        i += 2;
    }
    return i;
}

long dr_syntax_qualifier(const struct dr_syntax *s, long name)
{
    return dr_syntax_is(s, name - 1, ".") && syntax_is_word(s, name - 2) ? name - 2 : DR_NO_TOKEN;
}

long dr_syntax_qualified_from(const struct dr_syntax *s, long name)
{
    const long qualifier = dr_syntax_qualifier(s, name);
    return qualifier != DR_NO_TOKEN ? qualifier : name;
}

static char to_lower(char byte)
{
    return byte >= 'A' && byte <= 'Z' ? (char)(byte - 'A' + 'a') : byte;
}

/* The byte of a name at *position, which begins at 0 and is advanced. NUL at the end. */
static char next_name_byte(const struct dr_syntax *s, struct dr_sql_token t, size_t *position)
{
    const bool is_quoted = t.len > 1 && strchr("\"`['", *t.at) != nullptr;
    if (*position + is_quoted + is_quoted >= t.len) {
        return '\0';
    }
    const char byte = t.at[*position + is_quoted];
    const bool is_doubled = is_quoted && byte == t.at[t.len - 1];
    *position += 1U + is_doubled;
    return s->dialect == DR_SQL_POSTGRES && !is_quoted ? to_lower(byte) : byte;
}

const char *dr_syntax_name(const struct dr_syntax *s, long i)
{
    const struct dr_sql_token t = dr_syntax_token(s, i);
    char *name = dr_arena_alloc(s->arena, t.len + 1);
    size_t position = 0;
    size_t len = 0;
    do {
        name[len] = next_name_byte(s, t, &position);
    } while (name[len++] != '\0');
    return name;
}

bool dr_syntax_is_named(const struct dr_syntax *s, long i, const char *name)
{
    const struct dr_sql_token t = dr_syntax_token(s, i);
    if (name == nullptr || t.len == 0) {
        return false;
    }
    const bool ignores_case = s->dialect != DR_SQL_POSTGRES;
    for (size_t position = 0;; name++) {
        const char byte = next_name_byte(s, t, &position);
        if (ignores_case ? to_lower(byte) != to_lower(*name) : byte != *name) {
            return false;
        }
        if (byte == '\0') {
            return true;
        }
    }
}

const char *dr_syntax_text(const struct dr_syntax *s, long from, long upto)
{
    if (from < 0 || from >= upto || upto > s->count) {
        return "";
    }
    const struct dr_sql_token first = s->token[from], last = s->token[upto - 1];
    return dr_arena_printf(s->arena, "%.*s", (int)(last.at + last.len - first.at), first.at);
}

void dr_syntax_add_gap(const struct dr_syntax *s, long i, struct dr_str *out)
{
    const char *from = i == 0 ? s->text : s->token[i - 1].at + s->token[i - 1].len;
    dr_str_addn(out, from, (size_t)(s->token[i].at - from));
}

/* MySQL and SQLite allow a column to be called "end", or "match". */
static bool ends_case(const struct dr_syntax *s, long i)
{
    if (!dr_syntax_is(s, i, "end") || s->dialect == DR_SQL_POSTGRES) {
        return dr_syntax_is(s, i, "end");
    }
    if (dr_syntax_is(s, i - 1, SYNTAX_INFIXES)) {
        return dr_syntax_is(s, i - 2, "then else");
    }
    return !dr_syntax_is(
        s, i - 1, "case when then else and or not between is from = < > + - * / % | & ^ ~ !");
}

static bool closes(const struct dr_syntax *s, long open, long i)
{
    if (dr_syntax_is(s, open, "case")) {
        return ends_case(s, i);
    }
    return dr_syntax_is(s, i, dr_syntax_is(s, open, "(") ? ")" : "]");
}

static enum dr_code pair_tokens(struct dr_syntax *s, struct dr_err *err)
{
    long open[DR_SYNTAX_DEPTH_MAX];
    size_t depth = 0;
    for (long i = 0; i < s->count; i++) {
        s->end[i] = i;
        const bool opens_case = dr_syntax_is(s, i, "case") && !dr_syntax_is(s, i - 1, "as");
        if (opens_case || dr_syntax_is(s, i, "( [")) {
            if (depth == DR_SYNTAX_DEPTH_MAX) {
                return dr_fail(err, DR_INPUT, "it is nested more than %d levels deep",
                               DR_SYNTAX_DEPTH_MAX);
            }
            open[depth++] = i;
        } else if (depth > 0 && closes(s, open[depth - 1], i)) {
            s->end[open[--depth]] = i;
        } else if (dr_syntax_is(s, i, ") ]")) {
            return dr_fail(err, DR_INPUT,
                           depth > 0 ? "a parenthesis or CASE is not closed"
                                     : "it has a closing parenthesis too many");
        }
    }
    return depth == 0 ? DR_OK : dr_fail(err, DR_INPUT, "a parenthesis or CASE is not closed");
}

/* At any depth. While a parenthesis is open, its `end` is the one around it. */
static void pair_parentheses(struct dr_syntax *s)
{
    long open = DR_NO_TOKEN;
    for (long i = 0; i <= s->count; i++) {
        s->end[i] = i;
        if (dr_syntax_is(s, i, "(")) {
            s->end[i] = open;
            open = i;
        }
        bool closes_one = dr_syntax_is(s, i, ")");
        for (; open != DR_NO_TOKEN && (closes_one || i == s->count); closes_one = false) {
            const long outer = s->end[open];
            s->end[open] = closes_one ? i : open;
            open = outer;
        }
    }
}

enum dr_code syntax_read_tokens(struct dr_syntax *s, const char *text, struct dr_err *err)
{
    struct dr_sql_token t = dr_sql_scan_after(s->dialect, (struct dr_sql_token){text, 0});
    size_t count = 0;
    for (struct dr_sql_token next = t; next.len > 0 && *next.at != ';'; count++) {
        next = dr_sql_scan_after(s->dialect, next);
    }
    s->token = dr_arena_array(s->arena, count + 1, sizeof *s->token);
    s->end = dr_arena_array(s->arena, count + 1, sizeof *s->end);
    for (s->count = 0; s->count < (long)count; t = dr_sql_scan_after(s->dialect, t)) {
        s->token[s->count++] = t;
    }
    s->token[s->count] = (struct dr_sql_token){t.at, 0};
    s->text = text;
    const enum dr_code rc = pair_tokens(s, err);
    if (rc != DR_OK) {
        pair_parentheses(s);
    }
    return rc;
}
