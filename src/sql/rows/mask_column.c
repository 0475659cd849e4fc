/* SPDX-License-Identifier: Apache-2.0 */
/* What a column can take, and the condition that it is not masked yet. Pure.
 *
 * Texts are written in hexadecimal, so that the condition passes dr_sql_check_where. */
#include <stdlib.h>
#include <string.h>

#include "base/hex.h"
#include "base/words.h"
#include "sql/rows/mask_private.h"

constexpr size_t TINYTEXT_BYTES = 255;

bool sql_mask_contains_text(const struct dr_sql_table *t, const struct dr_sql_column *c)
{
    if (t->dialect == DR_SQL_SQLITE) {
        return c->logical == DR_LOGICAL_TEXT || c->type[0] == '\0';
    }
    return c->logical == DR_LOGICAL_TEXT
               ? dr_is_listed(c->base_type,
                              "text varchar bpchar citext char tinytext mediumtext longtext")
               : dr_is_listed(c->base_type, "varbinary tinyblob blob mediumblob longblob");
}

uint32_t sql_mask_room(const struct dr_sql_column *c)
{
    const char *open = c->logical == DR_LOGICAL_TEXT || c->logical == DR_LOGICAL_BINARY
                           ? strchr(c->type, '(')
                           : nullptr;
    const unsigned long length = open == nullptr ? 0 : strtoul(open + 1, nullptr, 10);
    if (dr_is_listed(c->base_type, "tinytext tinyblob")) {
        return TINYTEXT_BYTES;
    }
    return length > 0 && length < UINT32_MAX ? (uint32_t)length : UINT32_MAX;
}

uint32_t sql_mask_count_characters(const char *text)
{
    uint32_t count = 0;
    for (; *text != '\0'; text++) {
        count += ((unsigned char)*text & 0xc0) != 0x80;
    }
    return count;
}

uint32_t sql_mask_digits(const struct dr_sql_column *c, const struct dr_mask *m)
{
    const uint32_t fixed = DR_MASK_PREFIX_BYTES + sql_mask_count_characters(m->text);
    const uint32_t room = sql_mask_room(c);
    if (m->kind == DR_MASK_HASH || room >= fixed + DR_MASK_DIGITS) {
        return DR_MASK_DIGITS;
    }
    return room > fixed + DR_MASK_DIGITS_MIN ? room - fixed : DR_MASK_DIGITS_MIN;
}

static void add_not_token(enum dr_dialect dialect, const struct dr_sql_column *c,
                          struct dr_str *sql)
{
    const char *name = c->quoted;
    if (dialect != DR_SQL_SQLITE) {
        dr_str_addf(sql,
                    dialect == DR_SQL_POSTGRES ? "%s::text COLLATE \"C\" !~"
                    : c->logical == DR_LOGICAL_BINARY /* any bytes are valid there */
                        ? "CONVERT(%s USING latin1) COLLATE latin1_bin NOT REGEXP"
                        : "CONVERT(%s USING utf8mb4) COLLATE utf8mb4_bin NOT REGEXP",
                    name);
        dr_str_addf(sql, " '^%s[%s]{%d}'", DR_MASK_PREFIX, DR_MASK_ALPHABET, DR_MASK_DIGITS_MIN);
        return;
    }
    dr_str_addf(sql,
                "%s IS NOT NULL AND NOT (typeof(%s) = 'text' AND length(%s) >= %d AND "
                "substr(%s, 1, %d) = '%s' AND ltrim(substr(%s, %d, %d), '%s') = '')",
                name, name, name, DR_MASK_PREFIX_BYTES + DR_MASK_DIGITS_MIN, name,
                DR_MASK_PREFIX_BYTES, DR_MASK_PREFIX, name, DR_MASK_PREFIX_BYTES + 1,
                DR_MASK_DIGITS_MIN, DR_MASK_ALPHABET);
}

static void add_not_text(const struct dr_sql_table *t, const struct dr_sql_column *c,
                         const char *text, struct dr_str *sql)
{
    const struct dr_value v = {.type = DR_V_TEXT, .data = text, .len = strlen(text)};
    const bool is_parsed = strcmp(c->base_type, "json") == 0; /* MySQL's */
    DR_AUTO(str) struct dr_str digits = {};
    dr_str_add_hex(&digits, v.data, v.len);
    const char *hex = dr_str_text(&digits);
    if (t->dialect == DR_SQL_POSTGRES) {
        dr_str_addf(sql,
                    "%s::text COLLATE \"C\" <> convert_from(decode('%s', 'hex'), 'UTF8')::%s::text",
                    c->quoted, hex, c->type);
    } else if (t->dialect == DR_SQL_SQLITE) { /* || leaves the affinity to the column */
        dr_str_addf(sql, "%s <> (x'%s' || '') COLLATE BINARY", c->quoted, hex);
    } else if (is_parsed) {
        dr_str_addf(sql, "%s <> CAST(_utf8mb4 x'%s' AS JSON)", c->quoted, hex);
    } else if (c->logical == DR_LOGICAL_TEXT || c->logical == DR_LOGICAL_JSON) {
        dr_str_addf(sql, "CAST(CONVERT(%s USING utf8mb4) AS BINARY) <> x'%s'", c->quoted, hex);
    } else {
        dr_str_addf(sql, "%s <> ", c->quoted);
        dr_sql_table_add_literal(t, c, &v, sql);
    }
}

/* What stands before and after an operand. */
static const struct {
    const char *as_text[2], *hex[2], *bytes[2], *json[3], *joint;
} spellings[] = {
    [DR_SQL_POSTGRES] = {{"", "::text"},
                         {"convert_from(decode('", "', 'hex'), 'UTF8')"},
                         {"(", ") COLLATE \"C\""},
                         {"(jsonb_build_array(jsonb_path_query_first(nullif(", ", '')::jsonb, ",
                          "::jsonpath)) ->> 0)"},
                         " || "},
    [DR_SQL_MARIADB] = {{"CONVERT(", " USING utf8mb4)"},
                        {"_utf8mb4 x'", "'"},
                        {"CAST(CONCAT(", ") AS BINARY)"},
                        {"JSON_UNQUOTE(NULLIF(CONCAT(JSON_EXTRACT(NULLIF(", ", ''), ",
                         ")), 'null'))"},
                        ", "},
    [DR_SQL_SQLITE] = {{"CAST(", " AS TEXT)"},
                       {"(x'", "' || '')"},
                       {"(", ") COLLATE BINARY"},
                       {"json_extract(nullif(", ", ''), ", ")"},
                       " || "},
};

char *sql_mask_as_text(const struct dr_sql_table *t, const char *quoted)
{
    const char *const *around = spellings[t->dialect].as_text;
    return dr_asprintf("%s%s%s", around[0], quoted, around[1]);
}

static void add_literal(const struct dr_sql_table *t, const char *text, struct dr_str *sql)
{
    dr_str_add(sql, spellings[t->dialect].hex[0]);
    dr_str_add_hex(sql, text, strlen(text));
    dr_str_add(sql, spellings[t->dialect].hex[1]);
}

static void add_not_template(const struct dr_sql_table *t, const char *value,
                             const struct dr_mask *m, struct dr_str *sql)
{
    DR_AUTO(str) struct dr_str pattern = {};
    dr_mask_add_pattern(m->text, "%", '_', &pattern);
    DR_AUTO(json)
    json_t *pieces = dr_mask_pieces(m->reads_masked ? dr_str_text(&pattern) : m->text);
    dr_str_addf(sql, "%s %s ", value, m->reads_masked ? "NOT LIKE" : "<>");
    for (size_t i = 0; i < json_array_size(pieces); i++) {
        const char *piece = json_string_value(json_array_get(pieces, i));
        const struct dr_sql_column *c = i % 2 == 1 ? dr_sql_table_column(t, piece) : nullptr;
        dr_str_add(sql, i > 0 ? spellings[t->dialect].joint : spellings[t->dialect].bytes[0]);
        if (c == nullptr) {
            add_literal(t, piece, sql);
        } else {
            DR_AUTO(free) char *text = sql_mask_as_text(t, c->quoted);
            dr_str_addf(sql, "coalesce(%s, '')", text);
        }
    }
    dr_str_add(sql, spellings[t->dialect].bytes[1]);
}

/* A list of objects on the way counts as unmasked, so that its row is refused and not passed. */
static void add_unmasked_key(const struct dr_sql_table *t, const char *value, struct dr_mask m,
                             struct dr_str *sql)
{
    const char *const *around = spellings[t->dialect].json;
    DR_AUTO(str) struct dr_str path = {}, inner = {};
    dr_str_add(&inner, value);
    for (; m.path != nullptr; m.path = strchr(m.path + 1, '.')) {
        dr_str_addf(sql, "%s LIKE '[%%{%%' OR ", inner.data);
        dr_str_addf(&path, "%s.\"%.*s\"", path.len > 0 ? "" : "$", (int)strcspn(m.path + 1, "."),
                    m.path + 1);
        dr_str_clear(&inner);
        dr_str_addf(&inner, "%s%s%s", around[0], value, around[1]);
        add_literal(t, path.data, &inner);
        dr_str_add(&inner, around[2]);
    }
    const struct dr_sql_column key = {
        .type = "text", .base_type = "text", .logical = DR_LOGICAL_TEXT, .quoted = inner.data};
    sql_mask_add_unmasked(t, &key, &m, sql);
}

void sql_mask_add_unmasked(const struct dr_sql_table *t, const struct dr_sql_column *c,
                           const struct dr_mask *m, struct dr_str *sql)
{
    /* PostgreSQL's IS NOT NULL is false for a record with one NULL in it. */
    const bool may_be_record = t->dialect == DR_SQL_POSTGRES && c->logical == DR_LOGICAL_OTHER;
    DR_AUTO(free) char *value = sql_mask_as_text(t, c->quoted);
    dr_str_addc(sql, '(');
    if (m->path != nullptr) {
        add_unmasked_key(t, value, *m, sql);
    } else if (m->kind == DR_MASK_TEMPLATE) {
        add_not_template(t, value, m, sql);
    } else if (m->kind == DR_MASK_NOW) {
        dr_str_addf(sql, "%s IS NULL", c->quoted);
    } else if (m->kind == DR_MASK_NULL) {
        dr_str_addf(sql, may_be_record ? "num_nulls(%s) = 0" : "%s IS NOT NULL", c->quoted);
    } else if (m->kind == DR_MASK_TEXT) {
        add_not_text(t, c, m->text, sql);
    } else {
        add_not_token(t->dialect, c, sql);
    }
    dr_str_addc(sql, ')');
}
