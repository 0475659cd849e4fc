/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites the quotes and comments of an expression into the one form that every dialect ends at
 * the same places. The result is checked by sqltext.h, so no mistake here can let it leave its
 * parentheses. Pure. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "sql/select/select_private.h"
#include "sql/text/sqlscan.h"

constexpr int VERSION_DIGITS_MIN = 5;
constexpr int MYSQL_ONLY_FROM = 50700;
constexpr int MYSQL_ONLY_UPTO = 100000;

struct translation {
    const struct dr_sql_reading *reading;
    const char *at;
    struct dr_str out, content;
    const char *mistake; /* what is wrong at `at` */
    bool is_in_code;     /* inside a comment that the server runs */
};

bool dr_sql_has_mode(const struct dr_sql_reading *reading, const char *mode)
{
    return reading->sql_mode != nullptr && dr_sql_has_name(reading->sql_mode, mode);
}

static bool is_in(const struct translation *x, enum dr_dialect dialect)
{
    return x->reading->dialect == dialect;
}

static bool begins(const struct translation *x, const char *text)
{
    return dr_starts_with(x->at, text);
}

/* ---- comments ---- */

static void skip_block(struct translation *x)
{
    const char *end = dr_sql_scan_block(x->reading->dialect, x->at);
    if (end == nullptr) { /* SQLite would accept it, but the text was probably cut off */
        x->mistake = "a comment that is not closed";
    } else {
        x->at = end;
    }
}

/* MariaDB and MySQL run what stands in such a comment, from the version that it names. */
static void open_code(struct translation *x)
{
    const struct dr_sql_reading *r = x->reading;
    const bool is_mariadb_only = x->at[2] == 'M';
    const char *code = x->at + 3 + is_mariadb_only;
    const char *end = strstr(code, "*/");
    const char *inner = strstr(code, "/*");
    const size_t digits = strspn(code, "0123456789");
    const unsigned long version = digits == 0 ? 0 : strtoul(code, nullptr, 10);
    if ((digits > 0 && digits != VERSION_DIGITS_MIN &&
         (digits != VERSION_DIGITS_MIN + 1 || r->is_mysql)) ||
        (inner != nullptr && inner < end)) {
        x->mistake = "an executable comment with an unusual version or with a comment inside";
    } else if (version > r->version || (!r->is_mysql && !is_mariadb_only &&
                                        version >= MYSQL_ONLY_FROM && version < MYSQL_ONLY_UPTO)) {
        skip_block(x);
    } else {
        x->is_in_code = true;
        x->at = code + digits;
    }
}

static bool skip_comment(struct translation *x)
{
    const bool is_mysql = is_in(x, DR_SQL_MARIADB);
    const size_t line_bytes = dr_sql_scan_line(x->reading->dialect, x->at);
    if (line_bytes > 0) {
        x->at += line_bytes;
    } else if (is_mysql && (begins(x, "/*!") || (begins(x, "/*M!") && !x->reading->is_mysql))) {
        open_code(x);
    } else if (begins(x, "/*")) {
        skip_block(x);
    } else if (x->is_in_code && begins(x, "*/")) {
        x->is_in_code = false;
        x->at += 2;
    } else {
        return false;
    }
    return true;
}

/* ---- quotes ---- */

/* Reads what stands between quotes into x->content. Escapes other than of a quote stay. */
static void read_quoted(struct translation *x, char close, bool has_escapes)
{
    const char *at = x->at + 1;
    dr_str_clear(&x->content);
    for (; *at != close || (at[1] == close && close != ']'); at++) {
        if (*at == '\0') {
            x->mistake =
                close == ']' ? "a bracket that is not closed" : "a quote that is not closed";
            return;
        }
        if (*at == '\\' && has_escapes && at[1] != '\0') {
            dr_str_add(&x->content, at[1] == '\'' ? "" : "\\");
            at++;
        } else if (*at == close) {
            at++;
        }
        dr_str_addc(&x->content, *at);
    }
    x->at = at + 1;
}

/* Writes x->content between quotes, with `backslash` for each backslash. */
static void add_quoted(struct translation *x, char quote, const char *backslash)
{
    if (x->out.len > 0 && x->out.data[x->out.len - 1] == quote) {
        dr_str_addc(&x->out, ' '); /* or the two would be read as one */
    }
    dr_str_addc(&x->out, quote);
    for (const char *at = dr_str_text(&x->content); *at != '\0'; at++) {
        if (*at == '\\') {
            dr_str_add(&x->out, backslash);
        } else {
            dr_str_addn(&x->out, (const char[]){*at, *at}, 1 + (*at == quote));
        }
    }
    dr_str_addc(&x->out, quote);
}

/* Whether a reader that knows escapes would end the string elsewhere. */
static bool is_ambiguous(const char *content)
{
    for (const char *at = strchr(content, '\\'); at != nullptr; at = strchr(at + 2, '\\')) {
        if (at[1] == '\0' || at[1] == '\'') {
            return true;
        }
    }
    return false;
}

/* Writes x->content, in which a backslash is an ordinary character. */
static void add_plain_string(struct translation *x)
{
    if (is_in(x, DR_SQL_MARIADB)) {
        add_quoted(x, '\'', "\\\\");
    } else if (!is_ambiguous(dr_str_text(&x->content))) {
        add_quoted(x, '\'', "\\");
    } else if (is_in(x, DR_SQL_POSTGRES)) {
        dr_str_add(&x->out, " E");
        add_quoted(x, '\'', "\\\\");
    } else {
        dr_str_addc(&x->out, '(');
        add_quoted(x, '\'', "' || char(92) || '");
        dr_str_addc(&x->out, ')');
    }
}

static bool follows_string(const struct translation *x)
{
    size_t len = x->out.len;
    while (len > 0 && isspace((unsigned char)x->out.data[len - 1])) {
        len--;
    }
    return len > 0 && x->out.data[len - 1] == '\'';
}

static void add_string(struct translation *x)
{
    const struct dr_sql_reading *r = x->reading;
    const bool is_pg = is_in(x, DR_SQL_POSTGRES);
    const bool has_prefix = *x->at == 'e' || *x->at == 'E';
    const bool has_escapes = is_in(x, DR_SQL_MARIADB) ? !dr_sql_has_mode(r, "NO_BACKSLASH_ESCAPES")
                                                      : has_prefix || r->has_escapes;
    const char *start = x->at;
    x->at += has_prefix;
    read_quoted(x, *x->at, has_escapes);
    const bool has_backslash = strchr(dr_str_text(&x->content), '\\') != nullptr;
    if (is_pg && follows_string(x) && strchr(dr_str_text(&x->out), '\\') != nullptr) {
        x->at = start; /* it would take over the escapes of its first part */
        x->mistake = "a string with backslashes that goes on in another line (join them with ||)";
    } else if (!has_escapes) {
        add_plain_string(x);
    } else {
        dr_str_add(&x->out, has_prefix ? "E" : is_pg && has_backslash ? " E" : "");
        add_quoted(x, '\'', "\\");
    }
}

static void add_name(struct translation *x)
{
    read_quoted(x, *x->at == '[' ? ']' : *x->at, false);
    add_quoted(x, '"', "\\");
}

static bool add_dollar_string(struct translation *x)
{
    const size_t tag = dr_sql_scan_dollar(x->at);
    if (tag == 0) {
        return false;
    }
    const char *end = memmem(x->at + tag, strlen(x->at + tag), x->at, tag);
    if (end == nullptr || follows_string(x)) {
        x->mistake = end == nullptr ? "a dollar quote that is not closed" : "two strings in a row";
        return true;
    }
    dr_str_clear(&x->content);
    dr_str_addn(&x->content, x->at + tag, (size_t)(end - x->at) - tag);
    x->at = end + tag;
    dr_str_addc(&x->out, ' ');
    add_plain_string(x);
    return true;
}

/* A name with a dollar sign gets quotes. */
static void add_word(struct translation *x)
{
    const bool may_have_dollar = !isdigit((unsigned char)*x->at);
    size_t len = 0;
    while (dr_sql_is_name_byte(x->at[len]) || (x->at[len] == '$' && may_have_dollar)) {
        len++;
    }
    const bool has_dollar = memchr(x->at, '$', len) != nullptr;
    const bool is_folded = is_in(x, DR_SQL_POSTGRES);
    if (!has_dollar) {
        dr_str_addn(&x->out, x->at, len);
        x->at += len;
        return;
    }
    dr_str_addc(&x->out, '"');
    for (; len > 0; len--, x->at++) {
        dr_str_addc(&x->out, is_folded ? (char)tolower((unsigned char)*x->at) : *x->at);
    }
    dr_str_addc(&x->out, '"');
}

/* ---- the expression ---- */

/* True if only blanks, comments and semicolons are left. */
static bool skip_end(struct translation *x)
{
    struct translation rest = *x;
    do {
        rest.at += strspn(rest.at, "; \t\r\n");
    } while (*rest.at != '\0' && skip_comment(&rest) && rest.mistake == nullptr);
    x->at = *rest.at == '\0' ? rest.at : x->at;
    return *x->at == '\0';
}

static void add_next(struct translation *x)
{
    const char c = *x->at;
    const bool is_pg = is_in(x, DR_SQL_POSTGRES);
    const bool quotes_strings = is_in(x, DR_SQL_MARIADB) && !x->reading->quotes_enclose_names &&
                                !dr_sql_has_mode(x->reading, "ANSI_QUOTES");
    if (skip_comment(x)) {
        dr_str_addc(&x->out, ' ');
    } else if (c == '\'' || (c == '"' && quotes_strings) ||
               (is_pg && (begins(x, "e'") || begins(x, "E'")))) {
        add_string(x);
    } else if (c == '"' || (c == '`' && !is_pg) || (c == '[' && is_in(x, DR_SQL_SQLITE))) {
        add_name(x);
    } else if (dr_sql_is_name_byte(c)) {
        add_word(x);
    } else if (c == ';') {
        x->mistake = skip_end(x) ? nullptr : "a semicolon";
    } else if ((c == ':' || c == '@') && is_in(x, DR_SQL_SQLITE) && dr_sql_is_name_byte(x->at[1])) {
        dr_str_addc(&x->out, '?'); /* refused: in :a(') even the quote belongs to the parameter */
        x->at++;
    } else if (c != '$' || !is_pg || !add_dollar_string(x)) {
        dr_str_add(&x->out, begins(x, "--") ? "- " : (const char[]){c, '\0'});
        x->at++;
    }
}

static enum dr_code keep_checked(const struct dr_sql_reading *reading, const char *name,
                                 const struct dr_str *text, struct dr_arena *a, const char **out,
                                 struct dr_err *err)
{
    *out = dr_arena_strdup(a, dr_str_text(text));
    return dr_sql_check_where(name, *out, reading->dialect == DR_SQL_POSTGRES, err);
}

enum dr_code dr_sql_translate(const struct dr_sql_reading *reading, const char *name,
                              const char *text, struct dr_arena *a, const char **out,
                              struct dr_err *err)
{
    struct translation x = {.reading = reading, .at = text};
    enum dr_code rc = DR_OK;
    if (strlen(text) > DR_SQL_EXPRESSION_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "%s: longer than %d bytes; give ids with --keys-from", name,
                       DR_SQL_EXPRESSION_BYTES_MAX);
    }
    while (*x.at != '\0' && x.mistake == nullptr) {
        add_next(&x);
    }
    if (x.mistake != nullptr || x.is_in_code) {
        rc = dr_fail(err, DR_INPUT,
                     "%s: %s at byte %zu; write one expression, as \"expires < 1700000000\"", name,
                     x.mistake != nullptr ? x.mistake : "a comment that is not closed",
                     (size_t)(x.at - text) + 1);
    } else {
        rc = keep_checked(reading, name, &x.out, a, out, err);
    }
    if (rc == DR_OK && reading->sql_mode != nullptr) {
        dr_str_clear(&x.out);
        rc = selection_apply_mode(reading, name, *out, a, &x.out, err);
        if (rc == DR_OK) {
            rc = keep_checked(reading, name, &x.out, a, out, err);
        }
    }
    dr_str_fini(&x.out);
    dr_str_fini(&x.content);
    return rc;
}

enum dr_code dr_sql_translate_loosely(enum dr_dialect dialect, const char *name, const char *text,
                                      struct dr_arena *a, const char **out, struct dr_err *err)
{
    const struct dr_sql_reading usual = {.dialect = dialect};
    const struct dr_sql_reading other = {
        .dialect = dialect,
        .sql_mode = dialect == DR_SQL_MARIADB ? "NO_BACKSLASH_ESCAPES" : nullptr,
        .has_escapes = dialect == DR_SQL_POSTGRES};
    struct dr_err ignored = {};
    enum dr_code rc = dr_sql_translate(&usual, name, text, a, out, err);
    if (rc == DR_INPUT && dr_sql_translate(&other, name, text, a, out, &ignored) == DR_OK) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}
