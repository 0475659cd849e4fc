/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the SQL statements, Redis commands and MongoDB lines of release 0.1.0. Only the forms that
 * it wrote are accepted. Pure. */
#include "store/command_upgrade.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/url.h"
#include "base/words.h"
#include "store/handle.h"

enum form { FORM_SQLITE, FORM_MARIADB, FORM_POSTGRES, FORM_REDIS, FORM_MONGODB, FORM_COUNT };

static const char *const store_names[FORM_COUNT] = {
    [FORM_SQLITE] = "sqlite", [FORM_MARIADB] = "mysql",   [FORM_POSTGRES] = "postgres",
    [FORM_REDIS] = "redis",   [FORM_MONGODB] = "mongodb",
};

struct reader {
    const char *at;
    enum form form;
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
        } else if (r->form == FORM_SQLITE && dr_starts_with(r->at, "--")) {
            r->at += strcspn(r->at, "\n");
        } else if (r->form == FORM_SQLITE && dr_starts_with(r->at, "/*")) {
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
    return *r->at != '\0' && strchr(r->form == FORM_SQLITE ? "'\"`[" : "'\"`", *r->at) != nullptr;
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
        bool is_escape = r->form == FORM_MARIADB && close == '\'' && *at == '\\';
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
static bool read_statement(struct reader *r, struct dr_store_command *c)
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
    if (r->form == FORM_POSTGRES && (take(r, "CREATE SEQUENCE") || take(r, "ALTER SEQUENCE"))) {
        *c = (struct dr_store_command){.action = DR_DO_STATEMENT, .statement = statement};
        return true;
    }
    if (take(r, "CREATE")) {
        return read_create(r, statement, c);
    }
    if (take(r, "HOLD UNTIL")) {
        c->action = DR_DO_WAIT_UNTIL;
        return dr_parse_i64(r->at, &c->until);
    }
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        if (take(r, forms[i].words)) {
            c->action = forms[i].action;
            (void)take(r, "IF EXISTS");
            if (!take_full_name(r, c, c->action == DR_DO_DROP_INDEX ? &c->index : &c->table)) {
                return false;
            }
            c->to = c->action == DR_DO_RENAME && take(r, "RENAME TO") ? take_name(r) : nullptr;
            return *r->at == '\0';
        }
    }
    return false;
}

static bool read_sql(struct reader *r, struct dr_store_command *c)
{
    skip_space(r);
    const char *start = r->at;
    const char *end = start;
    while (*r->at != '\0' && *r->at != ';') {
        end = token_end(r);
        if (end == nullptr || dr_starts_with(r->at, "/*")) { /* MariaDB runs some comments */
            return false;
        }
        r->at = end;
        skip_space(r);
    }
    const char *rest = r->at;
    r->at = keep(r, start, end);
    const bool is_known = read_statement(r, c);
    r->at = rest;
    bool is_always_alone = c->action == DR_DO_TRUNCATE || c->action == DR_DO_DROP_AFTER_GRACE;
    return is_known && (!is_always_alone || *rest == '\0');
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

static bool read_redis(struct reader *r, struct dr_store_command *c)
{
    c->action = take(r, "SADD") ? DR_DO_ADD_MEMBER : DR_DO_REMOVE_MEMBER;
    if (c->action == DR_DO_REMOVE_MEMBER && !take(r, "SREM")) {
        return false;
    }
    c->set = take_redis_word(r);
    c->member = take_redis_word(r);
    return *r->at == '\0';
}

static bool read_mongodb(struct reader *r, struct dr_store_command *c)
{
    struct dr_jr fields;
    struct dr_err ignored = {};
    const size_t bytes = strcspn(r->at, "\n");
    DR_AUTO(json) json_t *line = dr_json_parse_stored(r->at, bytes);
    r->at += bytes;
    if (line == nullptr) {
        return false;
    }
    dr_jr_init(&fields, line, "command", &ignored);
    char *collection = dr_store_read_text(&fields, "drop_if_empty", r->arena);
    const char *database = dr_store_read_text(&fields, "drop_database_if_empty", r->arena);
    if (collection != nullptr) {
        c->action = DR_DO_DROP_TABLE;
        c->schema = strsep(&collection, ".");
        c->table = collection;
    } else if (database != nullptr) {
        c->action = DR_DO_DROP_DATABASE;
        c->schema = database;
    } else {
        c->action = DR_DO_DOCUMENT;
        c->schema = dr_store_read_text(&fields, "db", r->arena);
        c->document = dr_store_read_document(&fields, "command", r->arena);
    }
    return dr_jr_finish(&fields) == DR_OK;
}

static bool read_command(struct reader *r, struct dr_store_command *c)
{
    if (r->form == FORM_MONGODB) {
        return read_mongodb(r, c);
    }
    return r->form == FORM_REDIS ? read_redis(r, c) : read_sql(r, c);
}

/* FORM_COUNT for a store that had no commands. */
static enum form form_of(const char *url)
{
    enum form form = 0;
    while (form < FORM_COUNT && !dr_is_same_text(store_names[form], dr_url_engine(url))) {
        form++;
    }
    return form;
}

const char *dr_store_upgrade_commands(const char *url, const char *text, struct dr_arena *a)
{
    static const char between[] = " \t\r\n;";
    struct reader r = {.at = text + strspn(text, between), .form = form_of(url), .arena = a};
    DR_AUTO(str) struct dr_str encoded = {};
    if (r.form == FORM_COUNT) {
        return text;
    }
    for (; *r.at != '\0'; r.at += strspn(r.at, between)) {
        struct dr_store_command c = {};
        if (!read_command(&r, &c)) {
            return text;
        }
        dr_store_command_encode(&c, &encoded);
    }
    struct dr_store_command *first = nullptr;
    struct dr_err ignored = {};
    const bool is_valid =
        dr_store_command_decode(dr_str_text(&encoded), a, &first, &ignored) == DR_OK;
    return is_valid ? dr_arena_strdup(a, encoded.data) : text;
}
