/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the commands that version 0.1 stored in each database's own language, so that its queued
 * operations can finish and roll back. Only the forms that it wrote are accepted. Pure. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/words.h"
#include "store/handle.h"

struct reader {
    const char *at;
    enum dr_legacy_form form;
    struct dr_arena *arena;
};

static char *keep(struct reader *r, const char *from, const char *upto)
{
    return dr_arena_printf(r->arena, "%.*s", (int)(upto - from), from);
}

/* SQLite keeps the comments of a definition. */
static void skip_space(struct reader *r)
{
    for (;;) {
        if (isspace((unsigned char)*r->at)) {
            r->at++;
        } else if (r->form == DR_LEGACY_SQLITE && dr_starts_with(r->at, "--")) {
            r->at += strcspn(r->at, "\n");
        } else if (r->form == DR_LEGACY_SQLITE && dr_starts_with(r->at, "/*")) {
            const char *end = strstr(r->at + 2, "*/");
            r->at = end == nullptr ? r->at + strlen(r->at) : end + 2;
        } else {
            return;
        }
    }
}

static bool is_word_byte(char c)
{
    return isalnum((unsigned char)c) || c == '_' || c == '$' || (unsigned char)c >= 0x80;
}

static bool is_at_quote(const struct reader *r)
{
    return *r->at != '\0' &&
           strchr(r->form == DR_LEGACY_SQLITE ? "'\"`[" : "'\"`", *r->at) != nullptr;
}

/* The end of the next word, quoted text or sign; NULL if a quote is not closed. */
static const char *token_end(const struct reader *r)
{
    const char *at = r->at;
    if (!is_at_quote(r)) {
        while (is_word_byte(*at)) {
            at++;
        }
        return at + (at == r->at && *at != '\0');
    }
    int close = *at == '[' ? ']' : *at;
    for (at++; *at != '\0'; at++) {
        if (*at == close && (close == ']' || at[1] != close)) {
            return at + 1;
        }
        bool is_escape = r->form == DR_LEGACY_MARIADB && close == '\'' && *at == '\\';
        at += *at == close || (is_escape && at[1] != '\0');
    }
    return nullptr;
}

/* Steps over `words` if they come next. */
static bool take(struct reader *r, const char *words)
{
    size_t bytes = strlen(words);
    if (strncasecmp(r->at, words, bytes) != 0 ||
        (is_word_byte(words[0]) && is_word_byte(r->at[bytes]))) {
        return false;
    }
    r->at += bytes;
    skip_space(r);
    return true;
}

static const char *take_name(struct reader *r)
{
    const char *end = token_end(r);
    bool is_quoted = is_at_quote(r);
    char *name = end != nullptr && (is_quoted || is_word_byte(*r->at))
                     ? keep(r, r->at + is_quoted, end - is_quoted)
                     : nullptr;
    if (name == nullptr) {
        return nullptr;
    }
    char *to = name;
    for (const char *from = name; *from != '\0'; from++) {
        from += is_quoted && *from == end[-1] && from[1] == *from; /* a doubled quote */
        *to++ = *from;
    }
    *to = '\0';
    r->at = end;
    skip_space(r);
    return name;
}

/* [schema.]name */
static bool take_full_name(struct reader *r, struct dr_store_command *c, const char **name_out)
{
    *name_out = take_name(r);
    if (take(r, ".")) {
        c->schema = *name_out;
        *name_out = take_name(r);
    }
    return *name_out != nullptr;
}

static bool read_create(struct reader *r, const char *statement, struct dr_store_command *c)
{
    c->statement = statement;
    if (take(r, "TABLE") || take(r, "UNLOGGED TABLE")) {
        c->action = DR_DO_CREATE_TABLE;
        return take_full_name(r, c, &c->table) && take(r, "(");
    }
    c->action = DR_DO_CREATE_INDEX;
    bool is_temporary = take(r, "INDEX IF NOT EXISTS");
    if (!is_temporary && !take(r, "INDEX") && !take(r, "UNIQUE INDEX")) {
        return false;
    }
    (void)take(r, "IF NOT EXISTS");
    if (!take_full_name(r, c, &c->index) || !take(r, "ON") || !take_full_name(r, c, &c->table)) {
        return false;
    }
    if (is_temporary) { /* the adapter builds it without blocking writers */
        c->statement = nullptr;
        c->column = take(r, "(") ? take_name(r) : nullptr;
        return take(r, ")") && *r->at == '\0';
    }
    return true;
}

/* Reads a text that is exactly one statement. */
static enum dr_code read_statement(struct reader *r, struct dr_store_command *c)
{
    static const struct {
        const char *words;
        enum dr_store_action action;
    } forms[] = {
        {"DROP TABLE", DR_DO_DROP_TABLE},
        {"DROP INDEX", DR_DO_DROP_INDEX},
        {"DROP HELD TABLE", DR_DO_DROP_AFTER_GRACE},
        {"TRUNCATE TABLE", DR_DO_TRUNCATE},
        {"ALTER TABLE", DR_DO_RENAME},
    };
    const char *statement = r->at;
    if (r->form == DR_LEGACY_POSTGRES &&
        (take(r, "CREATE SEQUENCE") || take(r, "ALTER SEQUENCE"))) {
        *c = (struct dr_store_command){.action = DR_DO_STATEMENT, .statement = statement};
        return DR_OK;
    }
    if (take(r, "CREATE")) {
        return read_create(r, statement, c) ? DR_OK : DR_REFUSED;
    }
    if (take(r, "HOLD UNTIL")) {
        c->action = DR_DO_WAIT_UNTIL;
        return dr_parse_i64(r->at, &c->until) ? DR_OK : DR_INPUT;
    }
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        if (take(r, forms[i].words)) {
            c->action = forms[i].action;
            (void)take(r, "IF EXISTS");
            if (!take_full_name(r, c, c->action == DR_DO_DROP_INDEX ? &c->index : &c->table)) {
                return DR_REFUSED;
            }
            c->to = c->action == DR_DO_RENAME && take(r, "RENAME TO") ? take_name(r) : nullptr;
            return *r->at == '\0' ? DR_OK : DR_INPUT;
        }
    }
    return DR_REFUSED;
}

static enum dr_code read_sql(struct reader *r, struct dr_store_command *c)
{
    skip_space(r);
    const char *start = r->at;
    const char *end = start;
    while (*r->at != '\0' && *r->at != ';') {
        end = token_end(r);
        if (end == nullptr || dr_starts_with(r->at, "/*")) { /* MariaDB runs some comments */
            return DR_INPUT;
        }
        r->at = end;
        skip_space(r);
    }
    const char *rest = r->at;
    r->at = keep(r, start, end);
    enum dr_code rc = read_statement(r, c);
    r->at = rest;
    bool is_always_alone = c->action == DR_DO_TRUNCATE || c->action == DR_DO_DROP_AFTER_GRACE;
    return is_always_alone && *rest != '\0' ? DR_INPUT : rc;
}

/* A plain word, or one in double quotes with \xHH escapes. */
static const char *take_redis_word(struct reader *r)
{
    bool is_quoted = *r->at == '"';
    const char *end = is_quoted ? strchr(r->at + 1, '"') : r->at + strcspn(r->at, " ");
    char *word = end == nullptr || end == r->at ? nullptr : keep(r, r->at + is_quoted, end);
    if (word == nullptr) {
        return nullptr;
    }
    char *to = word;
    for (const char *from = word; *from != '\0'; to++) {
        if (strncmp(from, "\\x", 2) == 0 && strspn(from + 2, "0123456789abcdef") >= 2) {
            *to = (char)strtol((char[]){from[2], from[3], '\0'}, nullptr, 16);
            from += 4;
        } else {
            *to = *from++;
        }
    }
    *to = '\0';
    r->at = end + is_quoted;
    skip_space(r);
    return word;
}

static enum dr_code read_redis(struct reader *r, struct dr_store_command *c)
{
    c->action = take(r, "SADD") ? DR_DO_ADD_MEMBER : DR_DO_REMOVE_MEMBER;
    if (c->action == DR_DO_REMOVE_MEMBER && !take(r, "SREM")) {
        return DR_REFUSED;
    }
    c->set = take_redis_word(r);
    c->member = take_redis_word(r);
    return *r->at == '\0' ? DR_OK : DR_INPUT;
}

enum dr_code dr_store_legacy_text(const char **at, enum dr_legacy_form form, struct dr_arena *a,
                                  struct dr_store_command *out, struct dr_err *err)
{
    struct reader r = {.at = *at, .form = form, .arena = a};
    enum dr_code rc = form == DR_LEGACY_REDIS ? read_redis(&r, out) : read_sql(&r, out);
    if (rc != DR_OK) {
        return dr_fail(err, rc, "\"%.120s\" is not a command that drover writes", *at);
    }
    *at = r.at;
    return DR_OK;
}

void dr_store_legacy_line(struct dr_jr *r, struct dr_arena *a, struct dr_store_command *out)
{
    char *collection = dr_store_read_text(r, "drop_if_empty", a);
    const char *database = dr_store_read_text(r, "drop_database_if_empty", a);
    if (collection != nullptr) {
        out->action = DR_DO_DROP_TABLE;
        out->schema = strsep(&collection, ".");
        out->table = collection;
    } else if (database != nullptr) {
        out->action = DR_DO_DROP_DATABASE;
        out->schema = database;
    } else {
        out->action = DR_DO_DOCUMENT;
        out->schema = dr_store_read_text(r, "db", a);
        out->document = dr_store_read_document(r, "command", a);
    }
}
