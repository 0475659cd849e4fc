/* SPDX-License-Identifier: Apache-2.0 */
/* Scans the quotes and parentheses of an expression, and refuses anything ambiguous. Pure. */
#include "sql/text/sqltext.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

constexpr int MANY_SHARE = 10;
constexpr size_t ZONE_BYTES_MAX = 128;

struct scan {
    const char *where;
    const char *text;
    struct dr_err *err;
};

static enum dr_code refuse(const struct scan *s, const char *at, const char *what)
{
    return dr_fail(s->err, DR_INPUT,
                   "%s: %s at byte %zu; write one expression, as \"expires < 1700000000\"",
                   s->where, what, (size_t)(at - s->text) + 1);
}

/* Skips a quoted text, in which a doubled quote stands for one. NULL on error. */
static const char *skip_quotes(const struct scan *s, const char *at)
{
    const char quote = *at;
    for (const char *p = at + 1; *p != '\0'; p++) {
        /* Dialects agree on where a string ends unless a backslash escapes a quote. */
        if (*p == '\\' && (quote == '"' || p[1] == quote)) {
            (void)refuse(s, p,
                         "a backslash inside quotes that dialects end differently (write '' for a "
                         "quote, and ESCAPE '!' in a LIKE)");
            return nullptr;
        }
        if ((*p == quote || *p == '\\') && p[1] == *p) {
            p++;
        } else if (*p == quote) {
            return p + 1;
        }
    }
    (void)refuse(s, at, "a quote that is not closed");
    return nullptr;
}

/* Skips [...]; NULL on error. Brackets are a subscript in one dialect and quote a name in another,
 * so they must not contain quotes or parentheses. */
static const char *skip_brackets(const struct scan *s, const char *at)
{
    const char *end = at + strcspn(at, "]");
    const char *bad = at + 1 + strcspn(at + 1, "'\"`()[;#$?\\-/");
    if (*end == '\0') {
        (void)refuse(s, at, "a bracket that is not closed");
        return nullptr;
    }
    if (bad < end) {
        (void)refuse(s, bad, "more than names and numbers inside brackets");
        return nullptr;
    }
    return end + 1;
}

/* Describes the text at `at` if it is forbidden outside of quotes; otherwise NULL. */
static const char *find_forbidden(const char *at, bool is_postgres)
{
    if (*at == ';') {
        return "a semicolon";
    }
    if (*at == '`') { /* PostgreSQL takes it for an operator */
        return "a backtick; put names in double quotes";
    }
    if (at[0] == ':' && at[1] == '=') {
        return "an assignment";
    }
    if ((at[0] == '-' && at[1] == '-') || (*at == '#' && !is_postgres) ||
        (at[0] == '/' && at[1] == '*')) {
        return "a comment";
    }
    if (*at == '$') {
        return "a dollar sign (write strings in single quotes)";
    }
    if (*at == '?' && !is_postgres) {
        return "a parameter sign";
    }
    return *at == '\\' ? "a backslash" : nullptr;
}

/* No expression begins with "name:". A database would quote a part of such a URL in its error. */
static bool begins_like_url(const char *text)
{
    const char *name = text + strspn(text, " \t\r\n");
    const char *at = name;
    while (isalnum((unsigned char)*at) || *at == '_' || *at == '+' || *at == '/') {
        at++;
    }
    return at > name && at[0] == ':' && at[1] != ':' && at[1] != '=';
}

enum dr_code dr_sql_check_where(const char *where, const char *text, bool is_postgres,
                                struct dr_err *err)
{
    const struct scan s = {.where = where, .text = text, .err = err};
    size_t depth = 0;
    bool is_blank = true;
    if (strlen(text) > DR_SQL_EXPRESSION_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "%s: longer than %d bytes", where,
                       DR_SQL_EXPRESSION_BYTES_MAX);
    }
    if (begins_like_url(text)) {
        return dr_fail(err, DR_INPUT, "%s: expected an SQL expression, found a URL", where);
    }
    for (const char *at = text; *at != '\0';) {
        const char *forbidden = find_forbidden(at, is_postgres);
        is_blank = is_blank && strchr(" \t\r\n", *at) != nullptr;
        if (forbidden != nullptr) {
            return refuse(&s, at, forbidden);
        }
        if (*at == '\'' || *at == '"' || (*at == '[' && !is_postgres)) {
            at = *at == '[' ? skip_brackets(&s, at) : skip_quotes(&s, at);
            if (at == nullptr) {
                return DR_INPUT;
            }
            continue;
        }
        if (*at == ')' && depth == 0) {
            return refuse(&s, at, "a closing parenthesis too many");
        }
        depth += *at == '(';
        depth -= *at == ')';
        at++;
    }
    if (depth > 0) {
        return dr_fail(err, DR_INPUT, "%s: %zu parentheses are not closed", where, depth);
    }
    return is_blank ? dr_fail(err, DR_INPUT, "%s: empty; write an expression", where) : DR_OK;
}

enum dr_code dr_sql_check_expression(const char *where, const char *text, struct dr_err *err)
{
    return dr_sql_check_where(where, text, false, err);
}

void dr_sql_add_where(struct dr_str *sql, const char *text)
{
    dr_str_addc(sql, '(');
    for (size_t len = 0; *text != '\0'; text += len) {
        len = dr_sql_token_bytes(text);
        dr_str_addn(sql, text, len);
        if (*text == '?') {
            dr_str_addc(sql, '?');
        }
    }
    dr_str_add(sql, "\n)");
}

bool dr_sql_is_name_byte(char c)
{
    return isalnum((unsigned char)c) != 0 || c == '_' || (unsigned char)c >= 0x80;
}

bool dr_sql_begins_with(const char *statement, const char *const *keywords)
{
    statement += strspn(statement, " \t\r\n");
    while (*keywords != nullptr && strncasecmp(statement, *keywords, strlen(*keywords)) != 0) {
        keywords++;
    }
    return *keywords != nullptr;
}

bool dr_sql_has_name(const char *text, const char *name)
{
    size_t bytes = strlen(name);
    char quote = '\0';
    char before = ' ';
    for (const char *at = text; *at != '\0'; before = *at, at++) {
        if (*at == quote) {
            quote = '\0';
        } else if (quote == '\0' && strchr("'\"`", *at) != nullptr) {
            quote = *at;
        }
        if (quote != '\'' && !dr_sql_is_name_byte(before) && strncasecmp(at, name, bytes) == 0 &&
            !dr_sql_is_name_byte(at[bytes])) {
            return true;
        }
    }
    return false;
}

struct dr_sql_token dr_sql_token_after(struct dr_sql_token before)
{
    const char *at = before.at + before.len;
    at += strspn(at, " \t\r\n\f\v");
    return (struct dr_sql_token){at, dr_sql_token_bytes(at)};
}

bool dr_sql_token_is(struct dr_sql_token t, const char *words)
{
    while (*words != '\0') {
        size_t len = strcspn(words, " ");
        if (len == t.len && strncasecmp(words, t.at, len) == 0) {
            return true;
        }
        words += len + (words[len] == ' ');
    }
    return false;
}

char *dr_sql_token_name(struct dr_sql_token t, struct dr_arena *a)
{
    const size_t quotes = t.len > 1 && strchr("\"`[", t.at[0]) != nullptr;
    char *name = dr_arena_alloc(a, t.len + 1);
    size_t len = 0;
    for (size_t i = quotes; i < t.len - quotes; i += 1U + (quotes && t.at[i] == t.at[t.len - 1])) {
        name[len++] = t.at[i];
    }
    name[len] = '\0';
    return name;
}

bool dr_sql_is_word(const char *text, const char *words)
{
    return dr_sql_token_is((struct dr_sql_token){text, strlen(text)}, words);
}

bool dr_sql_is_many(uint64_t rows_matched, uint64_t rows_total)
{
    return rows_matched >= rows_total / MANY_SHARE + (rows_total % MANY_SHARE != 0);
}

bool dr_sql_is_zone_name(const char *name)
{
    size_t len = 0;
    while (isalnum((unsigned char)name[len]) ||
           (name[len] != '\0' && strchr("/_+-:<>,.", name[len]) != nullptr)) {
        len++;
    }
    return len > 0 && len <= ZONE_BYTES_MAX && name[len] == '\0';
}
