/* SPDX-License-Identifier: Apache-2.0 */
/* Reads just enough of each dialect to know what is quoted or commented out. A quote or comment
 * that is not closed reaches to the end. Pure. */
#include "sql/text/sqlscan.h"

#include <ctype.h>
#include <string.h>

#include "base/words.h"

static const char *skip_quoted(const char *at, bool has_escapes)
{
    const char quote = *at++;
    while (*at != '\0' && (*at != quote || at[1] == quote)) {
        at += *at == quote || (has_escapes && *at == '\\' && at[1] != '\0') ? 2 : 1;
    }
    return at + (*at != '\0');
}

const char *dr_sql_scan_block(enum dr_dialect dialect, const char *at)
{
    at += 2;
    for (size_t depth = 1; depth > 0; at++) {
        if (*at == '\0') {
            return nullptr;
        }
        const bool is_close = at[0] == '*' && at[1] == '/';
        const bool is_open = at[0] == '/' && at[1] == '*' && dialect == DR_SQL_POSTGRES;
        depth = depth + is_open - is_close;
        at += is_open || is_close;
    }
    return at;
}

size_t dr_sql_scan_line(enum dr_dialect dialect, const char *at)
{
    const bool is_mysql = dialect == DR_SQL_MARIADB;
    const bool is_comment =
        (at[0] == '-' && at[1] == '-' && (!is_mysql || (unsigned char)at[2] <= ' ')) ||
        (is_mysql && *at == '#');
    return is_comment ? strcspn(at, dialect == DR_SQL_POSTGRES ? "\r\n" : "\n") : 0;
}

/* Returns `at` if no comment begins there. Of an executable comment it skips only the opening. */
static const char *skip_comment(enum dr_dialect dialect, const char *at)
{
    if (dialect == DR_SQL_MARIADB && (dr_starts_with(at, "/*!") || dr_starts_with(at, "/*M!"))) {
        at = strchr(at, '!') + 1;
        return at + strspn(at, "0123456789");
    }
    if (at[0] == '/' && at[1] == '*') {
        const char *end = dr_sql_scan_block(dialect, at);
        return end != nullptr ? end : at + strlen(at);
    }
    return at + dr_sql_scan_line(dialect, at);
}

size_t dr_sql_scan_dollar(const char *at)
{
    size_t tag = 1;
    while (dr_sql_is_name_byte(at[tag])) {
        tag++;
    }
    return at[tag] == '$' && !isdigit((unsigned char)at[1]) ? tag + 1 : 0;
}

/* Skips $tag$ ... $tag$, or only the $ if it does not open a quote. */
static const char *skip_dollar(const char *at)
{
    const size_t tag = dr_sql_scan_dollar(at);
    if (tag == 0) {
        return at + 1;
    }
    const char *end = at + tag;
    while (*end != '\0' && strncmp(end, at, tag) != 0) {
        end++;
    }
    return *end == '\0' ? end : end + tag;
}

static const char *skip_token(enum dr_dialect dialect, const char *at)
{
    const bool is_pg = dialect == DR_SQL_POSTGRES;
    const char *end = at;
    if (is_pg && (*at == 'E' || *at == 'e') && at[1] == '\'') {
        return skip_quoted(at + 1, true);
    }
    if (*at == '\'' || *at == '"' || (*at == '`' && !is_pg)) {
        return skip_quoted(at, *at == '\'' && dialect == DR_SQL_MARIADB);
    }
    if (*at == '[' && dialect == DR_SQL_SQLITE) {
        end = strchrnul(at, ']');
        return end + (*end != '\0');
    }
    if (*at == '$' && is_pg) {
        return skip_dollar(at);
    }
    while (dr_sql_is_name_byte(*end) || (*end == '$' && !isdigit((unsigned char)*at))) {
        end++;
    }
    return end > at ? end : at + (*at != '\0');
}

/* A checked expression has no comments, escapes or dollar signs, so all dialects read it alike. */
size_t dr_sql_token_bytes(const char *at)
{
    const char *end = *at == '\'' || *at == '"' ? skip_quoted(at, false) : at;
    while (*at != '\'' && *at != '"' && dr_sql_is_name_byte(*end)) {
        end++;
    }
    return end > at ? (size_t)(end - at) : *at != '\0';
}

size_t dr_sql_scan_bytes(enum dr_dialect dialect, const char *at)
{
    const char *end = skip_comment(dialect, at);
    return (size_t)((end > at ? end : skip_token(dialect, at)) - at);
}

struct dr_sql_token dr_sql_scan_after(enum dr_dialect dialect, struct dr_sql_token before)
{
    const char *next = before.at + before.len;
    const char *at = nullptr;
    do {
        at = next + strspn(next, " \t\r\n\f\v");
        next = skip_comment(dialect, at);
    } while (next > at);
    return (struct dr_sql_token){at, (size_t)(skip_token(dialect, at) - at)};
}

const char *dr_sql_scan_find(enum dr_dialect dialect, const char *statement, const char *words)
{
    struct dr_sql_token t = {statement, 0};
    do {
        t = dr_sql_scan_after(dialect, t);
    } while (t.len > 0 && !dr_sql_token_is(t, words));
    return t.len > 0 ? t.at : nullptr;
}

void dr_sql_scan_add(struct dr_str *sql, enum dr_dialect dialect, const char *statement)
{
    for (size_t len = 0; *statement != '\0'; statement += len) {
        len = dr_sql_scan_bytes(dialect, statement);
        dr_str_addn(sql, statement, len);
        dr_str_add(sql, *statement == '?' && dialect == DR_SQL_POSTGRES ? "?" : "");
    }
}
