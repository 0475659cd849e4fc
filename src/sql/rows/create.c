/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses a type for each archived column, and writes the CREATE TABLE. Pure. */
#include "sql/rows/create.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/words.h"
#include "sql/table/columns.h"

constexpr size_t WORDS_BYTES = 64;
/* Limits of MariaDB and MySQL. */
constexpr int DECIMAL_DIGITS_MAX = 65;
constexpr int DECIMAL_SCALE_MAX = 30;
constexpr int ROW_BYTES_MAX = 60000;
constexpr int KEY_BYTES_MAX = 3000;
constexpr int KEY_COLUMNS_MAX = 16;
constexpr int FIXED_BYTES = 32; /* no type without a length takes more in a row or a key */
constexpr int CHARACTER_BYTES_MAX = 4;

static const char digits[] = "0123456789";
static const char name_characters[] =
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";

static const char postgres_types[] =
    "smallint|integer|bigint|numeric|real|double precision|boolean|text|character varying|"
    "character|bpchar|name|bytea|date|time without time zone|time with time zone|"
    "timestamp without time zone|timestamp with time zone|json|jsonb|jsonpath|uuid|xml|money|inet|"
    "cidr|macaddr|macaddr8|bit|bit varying|point|line|lseg|box|path|polygon|circle|tsvector|"
    "tsquery|int4range|int8range|numrange|tsrange|tstzrange|daterange|int4multirange|"
    "int8multirange|nummultirange|tsmultirange|tstzmultirange|datemultirange|oid|tid|xid|xid8|cid|"
    "pg_lsn|pg_snapshot|txid_snapshot|int2vector|oidvector|refcursor|regclass|regcollation|"
    "regconfig|regdictionary|regnamespace|regoper|regoperator|regproc|regprocedure|regrole|"
    "regtype|interval|interval year|interval month|interval day|interval hour|interval minute|"
    "interval second|interval year to month|interval day to hour|interval day to minute|"
    "interval day to second|interval hour to minute|interval hour to second|"
    "interval minute to second";
static const char mariadb_numbers[] = "tinyint|smallint|mediumint|int|bigint|decimal|float|double";
static const char mariadb_fixed[] = "bit|year|date|time|datetime|timestamp";
static const char mariadb_sized[] = "char|varchar|binary|varbinary";
static const char mariadb_long[] =
    "tinytext|text|mediumtext|longtext|tinyblob|blob|mediumblob|longblob";
static const char mariadb_shapes[] = "geometry|point|linestring|polygon|multipoint|multilinestring|"
                                     "multipolygon|geometrycollection";
static const char sqlite_keywords[] =
    "constraint|primary|not|null|unique|check|default|collate|references|generated|as|any|"
    "deferrable|hidden|add|all|alter|and|autoincrement|between|case|commit|create|cross|delete|"
    "distinct|drop|else|escape|except|exists|foreign|from|full|group|having|in|index|indexed|inner|"
    "insert|intersect|into|is|isnull|join|left|limit|natural|nothing|notnull|on|or|order|outer|"
    "returning|right|select|set|table|then|to|transaction|union|update|using|values|when|where";

/* By logical type. MySQL's are MariaDB's. */
static const struct {
    const char *postgres, *mariadb, *sqlite;
} general_types[] = {
    [DR_LOGICAL_OTHER] = {"text", "longtext", ""},
    [DR_LOGICAL_INTEGER] = {"bigint", "bigint", "INTEGER"},
    [DR_LOGICAL_DECIMAL] = {"numeric", "longtext", "TEXT"},
    [DR_LOGICAL_FLOAT] = {"double precision", "double", "REAL"},
    [DR_LOGICAL_BOOLEAN] = {"boolean", "tinyint(1)", "INTEGER"},
    [DR_LOGICAL_TEXT] = {"text", "longtext", "TEXT"},
    [DR_LOGICAL_BINARY] = {"bytea", "longblob", "BLOB"},
    [DR_LOGICAL_DATE] = {"date", "date", "TEXT"},
    [DR_LOGICAL_TIME] = {"time", "time(6)", "TEXT"},
    [DR_LOGICAL_TIMESTAMP] = {"timestamp", "datetime(6)", "TEXT"},
    [DR_LOGICAL_TIMESTAMPTZ] = {"timestamptz", "datetime(6)", "TEXT"},
    [DR_LOGICAL_JSON] = {"json", "longtext", "TEXT"},
    [DR_LOGICAL_UUID] = {"uuid", "char(36)", "TEXT"},
};

static bool is_one_of(const char *word, size_t length, const char *list)
{
    for (size_t n = 0; *list != '\0'; list += n + (list[n] == '|')) {
        n = strcspn(list, "|");
        if (n == length && strncasecmp(word, list, n) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- reading a declared type ---- */

/* Words, and at most one pair of parentheses with one or two numbers. */
struct simple_type {
    char words[WORDS_BYTES]; /* without the parentheses */
    long size, scale;        /* 0 if they are not given */
    size_t length;           /* of the text that has this form */
};

static size_t read_numbers(const char *text, struct simple_type *t)
{
    size_t at = 1 + strspn(text + 1, digits);
    size_t scale_at = 0;
    if (text[at] == ',' && at > 1) {
        scale_at = at + 1 + (text[at + 1] == ' ');
        at = scale_at + (text[scale_at] == '-');
        at += strspn(text + at, digits);
    }
    if (text[at] != ')' || strchr(digits, text[at - 1]) == nullptr || at > WORDS_BYTES / 4) {
        return 0;
    }
    t->size = strtol(text + 1, nullptr, 10);
    t->scale = scale_at == 0 ? 0 : strtol(text + scale_at, nullptr, 10);
    return at + 1;
}

static struct simple_type read_simple(const char *text)
{
    struct simple_type t = {};
    bool has_numbers = false;
    size_t used = 0;
    while (text != nullptr && text[t.length] != '\0' && used + 1 < sizeof t.words) {
        char c = text[t.length];
        size_t skipped =
            c == '(' && !has_numbers && used > 0 ? read_numbers(text + t.length, &t) : 0;
        bool is_gap = c == ' ' && used > 0 && strspn(text + t.length + 1, name_characters) > 0;
        if (skipped > 0) {
            has_numbers = true;
            t.length += skipped;
        } else if (is_gap ||
                   (strchr(name_characters, c) != nullptr && text[t.length - (used > 0)] != ')')) {
            t.words[used++] = c;
            t.length++;
        } else {
            break;
        }
    }
    return t;
}

static bool has_words(const struct simple_type *t, const char *list)
{
    return is_one_of(t->words, strlen(t->words), list);
}

static bool starts_with(const struct simple_type *t, const char *list)
{
    return is_one_of(t->words, strcspn(t->words, " "), list);
}

/* The text after a quoted word, or NULL. A backslash would mean what the session says. */
static const char *skip_quoted(const char *text, char quote)
{
    if (*text != quote) {
        return nullptr;
    }
    for (text++; *text != '\0' && *text != '\\' && (unsigned char)*text >= ' '; text++) {
        if (*text == quote && *++text != quote) {
            return text;
        }
    }
    return nullptr;
}

static const char *skip_name(const char *text)
{
    size_t length = strspn(text, name_characters);
    return length > 0 ? text + length : skip_quoted(text, '"');
}

/* [schema.]name, with modifiers such as geometry(Point,4326), or an array of it. */
static bool is_user_type(const char *type)
{
    const char *at = skip_name(type);
    at = at != nullptr && *at == '.' ? skip_name(at + 1) : at;
    if (at != nullptr && *at == '(') {
        do {
            at += 1 + strspn(at + 1, name_characters);
        } while (*at == ',');
        at = *at == ')' ? at + 1 : nullptr;
    }
    return at != nullptr && (*at == '\0' || strcmp(at, "[]") == 0);
}

/* The catalog shows ? for a character of four bytes, so such a list may not be the real one. */
static bool is_member_list(const char *type)
{
    if ((!dr_starts_with(type, "enum(") && !dr_starts_with(type, "set(")) ||
        strchr(type, '?') != nullptr) {
        return false;
    }
    const char *at = strchr(type, '(');
    do {
        at = skip_quoted(at + 1, '\'');
    } while (at != nullptr && *at == ',');
    return at != nullptr && strcmp(at, ")") == 0;
}

/* ---- choosing ---- */

struct choice {
    const char *type;
    size_t length;
    char own[WORDS_BYTES];
    /* MariaDB and MySQL: */
    const char *charset; /* NULL: it is not text */
    long bytes;          /* in a row or a key; 0: it can be in a key only with a prefix */
    bool is_sized;
};

struct creation {
    const struct dr_sql_create *create;
    enum dr_dialect to;
    bool is_wide; /* MariaDB: the row would be too long with its VARCHARs */
};

static void choose(struct choice *out, const char *type)
{
    out->type = type;
    out->length = strlen(type);
}

static bool is_from(const struct creation *x, enum dr_dialect dialect)
{
    enum dr_dialect from = dialect;
    return dr_sql_find_dialect(x->create->from_engine, &from) && from == dialect;
}

/* The logical type, as far as other engines can rely on it. */
static enum dr_logical_type portable_type(const struct creation *x, const struct dr_sql_column *c,
                                          const struct simple_type *t)
{
    if (is_from(x, DR_SQL_MARIADB) && c->logical == DR_LOGICAL_OTHER &&
        (has_words(t, mariadb_shapes) || has_words(t, "geomcollection|vector"))) {
        return DR_LOGICAL_BINARY;
    }
    if (is_from(x, DR_SQL_MARIADB) && c->logical == DR_LOGICAL_TIME) {
        return DR_LOGICAL_TEXT; /* up to 838 hours, and negative */
    }
    return c->logical;
}

static bool is_huge_integer(const struct simple_type *t)
{
    return has_words(t, "bigint unsigned|bigint unsigned zerofill");
}

static void choose_postgres(const struct creation *x, const struct dr_sql_column *c,
                            struct choice *out)
{
    struct simple_type t = read_simple(c->type);
    const char *rest = c->type == nullptr ? "" : c->type + t.length;
    bool is_built_in =
        (has_words(&t, postgres_types) && (*rest == '\0' || strcmp(rest, "[]") == 0)) ||
        (t.length == 0 && is_one_of(rest, strlen(rest), "\"char\"|\"char\"[]|\"bit\"|\"bit\"[]"));
    if (is_from(x, DR_SQL_POSTGRES) && c->type != nullptr &&
        (is_built_in || (x->create->has_user_types && is_user_type(c->type)))) {
        choose(out, c->type);
    } else if (is_from(x, DR_SQL_MARIADB) && is_huge_integer(&t)) {
        choose(out, "numeric(20)");
    } else {
        choose(out, general_types[portable_type(x, c, &t)].postgres);
    }
}

static void choose_sqlite(const struct creation *x, const struct dr_sql_column *c,
                          struct choice *out)
{
    struct simple_type t = read_simple(c->type);
    bool is_plain = is_from(x, DR_SQL_SQLITE) && c->type != nullptr && c->type[t.length] == '\0' &&
                    strstr(c->type, ") ") == nullptr;
    for (const char *word = t.words; is_plain && *word != '\0';) {
        size_t length = strcspn(word, " ");
        is_plain = !is_one_of(word, length, sqlite_keywords) && strchr(digits, *word) == nullptr;
        word += length + (word[length] == ' ');
    }
    /* A column without a type keeps every value as it is. */
    bool is_untyped = is_from(x, DR_SQL_SQLITE) || c->type == nullptr || is_huge_integer(&t);
    choose(out, is_plain     ? c->type
                : is_untyped ? ""
                             : general_types[portable_type(x, c, &t)].sqlite);
}

static bool is_mariadb_type(const struct creation *x, const struct simple_type *t)
{
    const char *second = t->words + strcspn(t->words, " ");
    if (starts_with(t, mariadb_numbers)) {
        return *second == '\0' || is_one_of(second, strlen(second), " unsigned| unsigned zerofill");
    }
    return has_words(t, mariadb_fixed) || has_words(t, mariadb_sized) ||
           has_words(t, mariadb_long) || has_words(t, mariadb_shapes) ||
           (dr_is_same_text(x->create->from_engine, x->create->to_engine) &&
            has_words(t, "json|uuid|inet4|inet6|geomcollection|vector"));
}

static void choose_mariadb_type(const struct creation *x, const struct dr_sql_column *c,
                                struct choice *out)
{
    struct simple_type t = read_simple(c->type);
    bool is_own = is_from(x, DR_SQL_MARIADB) && c->type != nullptr;
    bool is_sized = is_from(x, DR_SQL_POSTGRES) && c->type != nullptr &&
                    c->type[t.length] == '\0' && t.size > 0;
    if (is_own && is_member_list(c->type)) {
        choose(out, c->type);
    } else if (is_own && is_mariadb_type(x, &t)) { /* without a comment such as COMPRESSED */
        out->type = c->type;
        out->length = t.length;
    } else if (is_sized && has_words(&t, "numeric") && t.size <= DECIMAL_DIGITS_MAX &&
               t.scale >= 0 && t.scale <= t.size && t.scale <= DECIMAL_SCALE_MAX) {
        (void)snprintf(out->own, sizeof out->own, "decimal(%ld,%ld)", t.size, t.scale);
        choose(out, out->own);
    } else if (is_sized && has_words(&t, "character varying|character")) {
        (void)snprintf(out->own, sizeof out->own, "varchar(%ld)", t.size);
        choose(out, out->own);
    } else {
        choose(out,
               c->type == nullptr ? "longblob" : general_types[portable_type(x, c, &t)].mariadb);
    }
}

static void choose_mariadb(const struct creation *x, const struct dr_sql_column *c, bool is_key,
                           struct choice *out)
{
    choose_mariadb_type(x, c, out);
    struct simple_type t = read_simple(out->type);
    bool is_text = has_words(&t, "char|varchar|tinytext|text|mediumtext|longtext|enum|set");
    bool has_charset = is_from(x, DR_SQL_MARIADB) && c->charset != nullptr &&
                       c->charset[0] != '\0' &&
                       c->charset[strspn(c->charset, name_characters)] == '\0';
    out->charset = !is_text ? nullptr : has_charset ? c->charset : "utf8mb4";
    out->is_sized = has_words(&t, mariadb_sized);
    out->bytes = out->is_sized ? 1 + t.size * (is_text ? CHARACTER_BYTES_MAX : 1) : FIXED_BYTES;
    bool is_long = has_words(&t, mariadb_long) || has_words(&t, "json");
    if (out->is_sized && x->is_wide && (!is_key || out->bytes > KEY_BYTES_MAX)) {
        choose(out, is_text ? "longtext" : "longblob");
        is_long = true;
    }
    out->bytes = is_long ? 0 : out->bytes;
}

static void choose_type(const struct creation *x, const struct dr_sql_column *c, bool is_key,
                        struct choice *out)
{
    *out = (struct choice){};
    if (x->to == DR_SQL_POSTGRES) {
        choose_postgres(x, c, out);
    } else if (x->to == DR_SQL_SQLITE) {
        choose_sqlite(x, c, out);
    } else {
        choose_mariadb(x, c, is_key, out);
    }
}

/* ---- the statement ---- */

static bool is_in_key(const struct dr_sql_create *create, uint32_t column)
{
    return create->has_key && dr_sql_columns_have(&create->shape->key, column);
}

/* The archive does not name collations. A binary one keeps apart whatever the original did. */
static void add_charset(const struct creation *x, const struct choice *type, bool is_key,
                        struct dr_str *sql)
{
    bool is_list = dr_starts_with(type->type, "enum(") || dr_starts_with(type->type, "set(");
    bool keeps_spaces = dr_starts_with(type->type, "varchar");
    dr_str_addf(sql, " CHARACTER SET %s", type->charset);
    if (strcmp(type->charset, "binary") == 0 || !(is_key || is_list)) {
        return;
    }
    dr_str_addf(sql, " COLLATE %s%s_bin", type->charset,
                !keeps_spaces                                  ? ""
                : strcmp(x->create->to_engine, "mariadb") == 0 ? "_nopad"
                : strcmp(type->charset, "utf8mb4") == 0        ? "_0900"
                                                               : "");
}

static void add_column(const struct creation *x, uint32_t at, struct dr_str *sql)
{
    const struct dr_sql_column *c = &x->create->shape->column[at];
    bool is_key = is_in_key(x->create, at);
    struct choice type;
    choose_type(x, c, is_key, &type);
    dr_sql_quote_name(sql, c->name);
    dr_str_add(sql, type.length > 0 ? " " : "");
    dr_str_addn(sql, type.type, type.length);
    if (type.charset != nullptr) {
        add_charset(x, &type, is_key, sql);
    }
    if (x->to == DR_SQL_MARIADB && !is_key && dr_starts_with(type.type, "timestamp")) {
        dr_str_add(sql, " NULL"); /* or it may get a default and ON UPDATE */
    }
}

/* A key that is too long for MariaDB becomes a plain index on its first characters. Returns
 * whether it is a primary key. */
static bool add_key(const struct creation *x, struct dr_str *sql)
{
    const struct dr_sql_shape *shape = x->create->shape;
    long share = KEY_BYTES_MAX / (long)shape->key.count;
    long bytes = 0;
    struct choice type;
    for (uint32_t k = 0; x->to == DR_SQL_MARIADB && k < shape->key.count; k++) {
        choose_type(x, &shape->column[shape->key.at[k]], true, &type);
        bytes += type.bytes == 0 ? KEY_BYTES_MAX + 1 : type.bytes;
    }
    bool is_whole = bytes <= KEY_BYTES_MAX;
    dr_str_add(sql, is_whole ? ", PRIMARY KEY (" : ", KEY (");
    for (uint32_t k = 0; k < shape->key.count && (is_whole || k < KEY_COLUMNS_MAX); k++) {
        choose_type(x, &shape->column[shape->key.at[k]], true, &type);
        dr_str_add(sql, k > 0 ? ", " : "");
        dr_sql_quote_name(sql, shape->column[shape->key.at[k]].name);
        if (!is_whole && (type.bytes == 0 || (type.is_sized && type.bytes > share))) {
            dr_str_addf(sql, "(%ld)",
                        share / CHARACTER_BYTES_MAX < UINT8_MAX ? share / CHARACTER_BYTES_MAX
                                                                : UINT8_MAX);
        }
    }
    dr_str_addc(sql, ')');
    return is_whole;
}

static bool is_too_wide(const struct creation *x)
{
    long bytes = 0;
    for (uint32_t i = 0; x->to == DR_SQL_MARIADB && i < x->create->shape->column_count; i++) {
        struct choice type;
        choose_type(x, &x->create->shape->column[i], false, &type);
        bytes += type.bytes == 0 ? FIXED_BYTES : type.bytes;
    }
    return bytes > ROW_BYTES_MAX;
}

enum dr_code dr_sql_add_create(const struct dr_sql_create *create, struct dr_str *sql,
                               struct dr_err *err)
{
    struct creation x = {.create = create};
    const char *comma = "";
    if (!dr_sql_find_dialect(create->to_engine, &x.to)) {
        return dr_fail(err, DR_INPUT,
                       "tables can be created in PostgreSQL, MariaDB, MySQL and SQLite only");
    }
    x.is_wide = is_too_wide(&x);
    dr_str_add(sql, "CREATE TABLE IF NOT EXISTS ");
    if (create->schema != nullptr) {
        dr_sql_quote_name(sql, create->schema);
        dr_str_addc(sql, '.');
    }
    dr_sql_quote_name(sql, create->table);
    dr_str_add(sql, " (");
    for (uint32_t i = 0; i < create->shape->column_count; i++) {
        if (!create->shape->column[i].is_rowid) {
            dr_str_add(sql, comma);
            add_column(&x, i, sql);
            comma = ", ";
        }
    }
    if (*comma == '\0') {
        return dr_fail(err, DR_INPUT, "table %s would have no columns", create->table);
    }
    const bool has_key = create->has_key && create->shape->key.count > 0 && add_key(&x, sql);
    if (!has_key && x.to == DR_SQL_MARIADB) {
        dr_str_add(sql, ", drover_row bigint AUTO_INCREMENT PRIMARY KEY");
        dr_str_add(sql, " /*!80023 INVISIBLE */ /*M!100303 INVISIBLE */");
    }
    dr_str_add(sql, x.to == DR_SQL_MARIADB ? ") ENGINE=InnoDB" : ")");
    return DR_OK;
}
