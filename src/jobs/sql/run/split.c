/* SPDX-License-Identifier: Apache-2.0 */
/* Splits a file into statements and the client's own commands. Pure.
 *
 * A statement ends at the delimiter, unless that stands in the body of a trigger or a routine. A
 * command ends with its line. */
#include "jobs/sql/run/split.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/words.h"
#include "sql/text/sqlscan.h"

#define BLANKS " \t\r\n\f\v"
#define BYTE_ORDER_MARK "\xEF\xBB\xBF"

constexpr int HEAD_TOKENS_MAX = 12;

struct splitter {
    const struct dr_sql_reading *reading;
    enum dr_dialect dialect;
    struct dr_arena *arena;
    struct dr_sql_run_entries entries;
    const char *at;      /* what is left */
    const char *counted; /* `line` is the number of this byte's line */
    int line;
    const char *delimiter;
};

static const char *trimmed(const struct splitter *s, const char *from, const char *upto)
{
    while (upto > from && isspace((unsigned char)upto[-1])) {
        upto--;
    }
    return dr_arena_printf(s->arena, "%.*s", (int)(upto - from), from);
}

/* Adds the entry that begins at `from`, unless it is empty, and counts the lines up to there. */
static void add_entry(struct splitter *s, const char *from, struct dr_sql_run_entry entry)
{
    for (; s->counted < from; s->counted++) {
        const bool is_bare_return = *s->counted == '\r' && s->counted[1] != '\n';
        if (*s->counted == '\n' || is_bare_return) {
            s->line++;
        }
    }
    entry.line = s->line;
    if (entry.text[0] != '\0') {
        DR_ARRAY_GROW_IN(s->arena, s->entries.at, s->entries.count, s->entries.room);
        s->entries.at[s->entries.count++] = entry;
    }
}

static bool is_executable(const struct splitter *s, const char *at)
{
    return s->dialect == DR_SQL_MARIADB &&
           (dr_starts_with(at, "/*!") || dr_starts_with(at, "/*M!"));
}

/* Whether the server skips this executable comment, because it is for another server. */
static bool is_skipped(const struct splitter *s, const char *comment)
{
    const bool is_for_mariadb = comment[2] == 'M';
    const char *digits = comment + strlen(is_for_mariadb ? "/*M!" : "/*!");
    unsigned long version = 0;
    if (dr_is_digit(*digits)) {
        version = strtoul(digits, nullptr, 10);
    }
    if (s->reading->is_mysql) {
        return is_for_mariadb || version > s->reading->version;
    }
    const bool is_for_mysql = !is_for_mariadb && version >= 50700 && version < 100000;
    return is_for_mysql || version > s->reading->version;
}

/* The length of the comment at `at`, or 0. One that is not closed is left for the server to
 * reject, because the file was probably cut off. */
static size_t comment_bytes(const struct splitter *s, const char *at)
{
    if (!dr_starts_with(at, "/*")) {
        return dr_sql_scan_line(s->dialect, at);
    }
    const char *end = dr_sql_scan_block(s->dialect, at);
    if (end == nullptr) {
        return 0;
    }
    const bool is_code = is_executable(s, at) && !is_skipped(s, at);
    return is_code ? 0 : (size_t)(end - at);
}

/* Moves s->at past blanks, comments and byte order marks. */
static void skip_gap(struct splitter *s)
{
    size_t bytes = 0;
    do {
        s->at += strspn(s->at, BLANKS);
        if (dr_starts_with(s->at, BYTE_ORDER_MARK)) {
            bytes = strlen(BYTE_ORDER_MARK);
        } else {
            bytes = comment_bytes(s, s->at);
        }
        s->at += bytes;
    } while (bytes > 0);
}

/* ---- commands ---- */

/* psql allows several commands in a line. */
static const char *end_of_command(const struct splitter *s, const char *at)
{
    const char *end = at + strcspn(at, "\r\n");
    if (s->dialect != DR_SQL_POSTGRES) {
        return end;
    }
    bool is_quoted = false;
    for (at++; at < end; at++) {
        if (*at == '\\' && !is_quoted) {
            return at;
        }
        if (*at == '\'') {
            is_quoted = !is_quoted;
        } else if (*at == '\\') {
            at++; /* it escapes the next byte */
        }
    }
    return end;
}

static bool is_command(const struct splitter *s)
{
    const struct dr_sql_token word = {s->at, strcspn(s->at, BLANKS ";")};
    switch (s->dialect) {
    case DR_SQL_POSTGRES:
        return *s->at == '\\';
    case DR_SQL_SQLITE:
        return *s->at == '.';
    case DR_SQL_MARIADB:
        break;
    }
    if (*s->at == '\\' || dr_sql_token_is(word, "delimiter")) {
        return true;
    }
    const bool has_delimiter = memchr(s->at, ';', strcspn(s->at, "\r\n")) != nullptr;
    return dr_sql_token_is(word, "charset connect exit nopager notee nowarning pager prompt quit "
                                 "source status system tee warnings") ||
           (dr_sql_token_is(word, "use") && !has_delimiter);
}

/* Adds the command at s->at, and moves past it. MySQL's DELIMITER only changes s->delimiter. */
static void read_command(struct splitter *s)
{
    const char *from = s->at;
    const char *end = end_of_command(s, from);
    const struct dr_sql_token word = {from, strcspn(from, BLANKS)};
    const char *semicolon = memchr(from, ';', (size_t)(end - from));
    const bool is_mysql = s->dialect == DR_SQL_MARIADB;
    s->at = end;
    if (dr_starts_with(end, "\\\\")) { /* psql's separator, after which SQL may follow */
        s->at += 2;
    }
    if (is_mysql && dr_sql_token_is(word, "delimiter")) {
        const char *given = from + word.len + strspn(from + word.len, " \t");
        const size_t bytes = strcspn(given, BLANKS);
        if (bytes > 0) {
            s->delimiter = trimmed(s, given, given + bytes);
        }
        return;
    }
    if (is_mysql && semicolon != nullptr) {
        end = semicolon;
        s->at = semicolon + 1;
    }
    const bool is_sql = is_mysql && dr_sql_token_is(word, "use");
    const struct dr_sql_run_entry entry = {.text = trimmed(s, from, end), .is_command = !is_sql};
    add_entry(s, from, entry);
}

/* ---- statements ---- */

/* Whether the statement creates something whose BEGIN ... END holds semicolons. */
static bool may_have_body(const struct splitter *s)
{
    struct dr_sql_token t = dr_sql_scan_after(s->dialect, (struct dr_sql_token){s->at, 0});
    if (strcmp(s->delimiter, ";") != 0) {
        return false;
    }
    if (dr_sql_token_is(t, "begin")) { /* MariaDB's BEGIN NOT ATOMIC */
        return s->dialect == DR_SQL_MARIADB &&
               dr_sql_token_is(dr_sql_scan_after(s->dialect, t), "not");
    }
    if (!dr_sql_token_is(t, "create")) {
        return false;
    }
    for (int i = 0; i < HEAD_TOKENS_MAX && t.len > 0; i++) {
        t = dr_sql_scan_after(s->dialect, t);
        if (dr_sql_token_is(t, "trigger function procedure event table index view ( ;")) {
            return dr_sql_token_is(t, "trigger function procedure event");
        }
    }
    return false;
}

/* How a token of such a body changes the number of open blocks. */
static int depth_change(const struct splitter *s, struct dr_sql_token before, struct dr_sql_token t)
{
    if (dr_sql_token_is(t, "begin case")) {
        return dr_sql_token_is(before, "end .") ? 0 : 1;
    }
    const bool ends_block =
        dr_sql_token_is(t, "end") && !dr_sql_token_is(before, ".") &&
        !dr_sql_token_is(dr_sql_scan_after(s->dialect, t), "if loop while repeat for");
    return ends_block ? -1 : 0;
}

/* The length of the next piece of a statement. A delimiter such as $$ may follow a word at once. */
static size_t piece_bytes(const struct splitter *s, const char *at)
{
    const size_t bytes = dr_sql_scan_bytes(s->dialect, at);
    if (s->dialect != DR_SQL_MARIADB || !dr_sql_is_name_byte(*at)) {
        return bytes;
    }
    const char *inner = memmem(at + 1, bytes - 1, s->delimiter, strlen(s->delimiter));
    return inner != nullptr ? (size_t)(inner - at) : bytes;
}

/* Whether a command of the client ends the statement here, as \g does. */
static bool is_sending_command(const struct splitter *s, const char *at)
{
    if (*at != '\\') {
        return false;
    }
    if (s->dialect == DR_SQL_MARIADB) {
        return at[1] == 'g' || at[1] == 'G';
    }
    return s->dialect == DR_SQL_POSTGRES;
}

static const char *end_of_statement(const struct splitter *s)
{
    const bool has_body = may_have_body(s);
    struct dr_sql_token before = {s->at, 0};
    const char *at = s->at;
    int depth = 0;
    while (*at != '\0' && !is_sending_command(s, at)) {
        if (depth <= 0 && dr_starts_with(at, s->delimiter)) {
            break;
        }
        const struct dr_sql_token t = {at, piece_bytes(s, at)};
        if (has_body && !isspace((unsigned char)*at)) {
            depth += depth_change(s, before, t);
            before = t;
        }
        at += t.len;
    }
    return at;
}

/* A dump wraps whole statements in executable comments. */
static const char *unwrap(const struct splitter *s, const char *text)
{
    if (!is_executable(s, text)) {
        return text;
    }
    const char *close = strstr(text, "*/");
    if (close == nullptr || close[2] != '\0') {
        return text;
    }
    const char *code = text + dr_sql_scan_bytes(s->dialect, text);
    code += strspn(code, BLANKS);
    return trimmed(s, code, close);
}

/* The rows of a dump's COPY ... FROM stdin are not SQL. */
static void skip_copied_rows(struct splitter *s, const char *text)
{
    const struct dr_sql_token first = {text, dr_sql_scan_bytes(s->dialect, text)};
    if (s->dialect == DR_SQL_POSTGRES && dr_sql_token_is(first, "copy") &&
        dr_sql_scan_find(s->dialect, text, "stdin") != nullptr) {
        const char *end = strstr(s->at, "\n\\.");
        if (end != nullptr) {
            s->at = end + strlen("\n\\.");
        } else {
            s->at += strlen(s->at);
        }
    }
}

/* Adds the statement at s->at, and moves past it and what ends it. */
static void read_statement(struct splitter *s)
{
    const char *from = s->at;
    const char *end = end_of_statement(s);
    struct dr_sql_run_entry entry = {.text = unwrap(s, trimmed(s, from, end))};
    if (is_sending_command(s, end)) {
        if (s->dialect == DR_SQL_POSTGRES) {
            s->at = end_of_command(s, end);
        } else {
            s->at = end + strlen("\\g");
        }
        entry.end = trimmed(s, end, s->at);
    } else if (*end == '\0') {
        s->at = end;
    } else {
        s->at = end + strlen(s->delimiter);
    }
    add_entry(s, from, entry);
    skip_copied_rows(s, entry.text);
}

/* The clients of MySQL and SQLite drop the CR of each line, also inside a string. psql keeps it. */
static const char *with_clients_line_ends(enum dr_dialect dialect, const char *text,
                                          struct dr_arena *a)
{
    if (dialect == DR_SQL_POSTGRES || strstr(text, "\r\n") == nullptr) {
        return text;
    }
    char *copy = dr_arena_strdup(a, text);
    char *to = copy;
    for (const char *at = text; *at != '\0'; at++) {
        if (at[0] != '\r' || at[1] != '\n') {
            *to++ = *at;
        }
    }
    *to = '\0';
    return copy;
}

struct dr_sql_run_entries dr_sql_run_split(const struct dr_sql_reading *reading, const char *text,
                                           struct dr_arena *a)
{
    text = with_clients_line_ends(reading->dialect, text, a);
    struct splitter s = {
        .reading = reading,
        .dialect = reading->dialect,
        .arena = a,
        .at = text,
        .counted = text,
        .line = 1,
        .delimiter = ";",
    };
    for (skip_gap(&s); *s.at != '\0'; skip_gap(&s)) {
        if (is_command(&s)) {
            read_command(&s);
        } else {
            read_statement(&s);
        }
    }
    return s.entries;
}
