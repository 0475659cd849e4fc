/* SPDX-License-Identifier: Apache-2.0 */
/* A table's entry in a schema, and its archived rows. Pure. */
#include <string.h>

#include "base/json_build.h"
#include "sql/rows/rows_private.h"

constexpr int COLUMNS_MAX = 32768;
constexpr int SHOWN_COLUMNS_MAX = 3;
constexpr size_t SHOWN_BYTES_MAX = 3072;

static const char *const logical_names[] = {
#define X(name, text) text,
    DR_LOGICAL_MAP(X)
#undef X
};

static json_t *column_json(const struct dr_sql_column *c)
{
    json_t *j = json_pack("{s:s, s:s, s:s, s:s*}", "name", c->name, "type", c->type, "logical",
                          logical_names[c->logical], "charset", c->charset);
    if (c->charset != nullptr &&
        json_object_get(j, "charset") == nullptr) { /* left out, not refused */
        json_decref(j);
        return nullptr;
    }
    if (c->domain_base != nullptr) {
        dr_json_put(&j, "base", json_string(c->domain_base));
    }
    if (c->is_generated) {
        dr_json_put(&j, "generated", json_true());
    }
    if (c->is_rowid) {
        dr_json_put(&j, "rowid", json_true());
    }
    if (c->number > 0) {
        dr_json_put(&j, "number", json_integer(c->number));
    }
    if (c->labels != nullptr) {
        dr_json_put(&j, "labels", json_loads(c->labels, 0, nullptr));
    }
    if (c->attributes != nullptr) {
        dr_json_put(&j, "attributes", json_loads(c->attributes, 0, nullptr));
    }
    return j;
}

json_t *dr_sql_table_json(const struct dr_sql_table *t)
{
    json_t *entry = json_pack("{s:s, s:s, s:s*}", "schema", t->schema, "table", t->name, "identity",
                              t->identity);
    json_t *key = json_array();
    json_t *columns = json_array();
    bool has_key = true;
    for (uint32_t i = 0; i < t->key.count; i++) {
        has_key = has_key && t->column[t->key.at[i]].is_archived;
    }
    for (uint32_t i = 0; has_key && i < t->key.count; i++) {
        dr_json_push(&key, json_string(t->column[t->key.at[i]].name));
    }
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (t->column[i].is_archived) {
            dr_json_push(&columns, column_json(&t->column[i]));
        }
    }
    dr_json_put(&entry, "key", key);
    dr_json_put(&entry, "columns", columns);
    return entry;
}

json_t *dr_sql_schema_json(const struct dr_sqldb *db, json_t *tables)
{
    json_t *schema = json_pack("{s:s, s:s}", "engine", dr_sqldb_engine(db), "encoding", "sql-row");
    dr_json_put(&schema, "tables", tables);
    return schema;
}

/* ---- reading ---- */

struct parser {
    struct dr_arena *arena;
    bool is_malformed;
};

static const char *copy_field(struct parser *p, const json_t *j, const char *key, bool is_required)
{
    const char *text = dr_json_get_text(j, key);
    const char *copy = text == nullptr ? nullptr : dr_arena_strdup(p->arena, text);
    p->is_malformed = p->is_malformed || (text == nullptr && is_required);
    return copy;
}

static const char *copy_json(struct parser *p, const json_t *j, const char *key)
{
    const json_t *value = json_object_get(j, key);
    const bool is_there = json_is_object(value) || json_is_array(value);
    DR_AUTO(free) char *text = is_there ? dr_json_text(value) : nullptr;
    return text == nullptr ? nullptr : dr_arena_strdup(p->arena, text);
}

static struct dr_sql_column parse_column(struct parser *p, const json_t *j)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
    const char *logical = dr_json_get_text(j, "logical");
    struct dr_sql_column c = {.name = copy_field(p, j, "name", true),
                              .type = copy_field(p, j, "type", false),
                              .domain_base = copy_field(p, j, "base", false),
                              .charset = copy_field(p, j, "charset", false),
                              .after = copy_field(p, j, "after", false),
                              .number = dr_json_get_integer(j, "number"),
                              .is_generated = dr_json_get_flag(j, "generated"),
                              .is_rowid = dr_json_get_flag(j, "rowid")};
    for (size_t i = 0; logical != nullptr && i < sizeof logical_names / sizeof logical_names[0];
         i++) {
        c.logical = strcmp(logical, logical_names[i]) == 0 ? (enum dr_logical_type)i : c.logical;
    }
    c.labels = copy_json(p, j, "labels");
    c.attributes = copy_json(p, j, "attributes");
    /* The name of a character set becomes part of statements. */
    p->is_malformed =
        p->is_malformed || (c.charset != nullptr && c.charset[strspn(c.charset, letters)] != '\0');
    return c;
}

static void parse_key(struct parser *p, const json_t *key, struct dr_sql_shape *shape)
{
    for (size_t i = 0; i < json_array_size(key); i++) {
        const char *name = json_string_value(json_array_get(key, i));
        uint32_t at = 0;
        while (name != nullptr && at < shape->column_count &&
               strcmp(shape->column[at].name, name) != 0) {
            at++;
        }
        p->is_malformed = p->is_malformed || name == nullptr || at == shape->column_count;
        shape->key.at[shape->key.count++] = at;
    }
}

enum dr_code dr_sql_shape_parse(const json_t *entry, struct dr_arena *a, struct dr_sql_shape *out,
                                struct dr_err *err)
{
    const json_t *columns = json_object_get(entry, "columns");
    const json_t *key = json_object_get(entry, "key");
    size_t count = json_array_size(columns);
    struct parser p = {.arena = a, .is_malformed = count == 0 || count > COLUMNS_MAX};
    *out = (struct dr_sql_shape){
        .schema = copy_field(&p, entry, "schema", true),
        .table = copy_field(&p, entry, "table", true),
        .identity = copy_field(&p, entry, "identity", false),
        .column = dr_arena_array(a, count + 1, sizeof *out->column),
        .key.at = dr_arena_array(a, json_array_size(key) + 1, sizeof *out->key.at)};
    for (size_t i = 0; !p.is_malformed && i < count; i++) {
        out->column[out->column_count++] = parse_column(&p, json_array_get(columns, i));
    }
    if (!p.is_malformed) {
        parse_key(&p, key, out);
    }
    return p.is_malformed ? dr_fail(err, DR_CORRUPT, "the archived schema of a table is malformed")
                          : DR_OK;
}

void dr_sql_row_decode(const struct dr_sql_shape *shape, const void *data, size_t bytes,
                       struct dr_arena *a, struct dr_sql_row *out)
{
    uint32_t columns = shape->column_count;
    uint32_t count = 0;
    struct dr_value *v = dr_arena_array(a, columns + 1, sizeof *v);
    bool is_good =
        data != nullptr &&
        dr_values_decode(data, bytes, v, columns + 1, &count, nullptr) == DR_OK &&
        (count == columns || (count > columns && v[columns].type == DR_V_INT && v[columns].i >= 0));
    *out = is_good ? (struct dr_sql_row){.value = v, .twins = count > columns ? v[columns].i : 0}
                   : (struct dr_sql_row){
                         .outcome = DR_ROW_REJECTED,
                         .reject = {DR_REJECT_DAMAGED, "{}", "the archived row cannot be decoded"}};
}

/* Text in another character set is shown as text if it is plain ASCII. */
json_t *sql_rows_show_value(const struct dr_sql_column *c, struct dr_value v)
{
    bool is_ascii = v.type == DR_V_BLOB && c->charset != nullptr;
    v.len = v.len > SHOWN_BYTES_MAX ? SHOWN_BYTES_MAX : v.len;
    for (size_t i = 0; is_ascii && i < v.len; i++) {
        unsigned char byte = ((const unsigned char *)v.data)[i];
        is_ascii = byte >= ' ' && byte <= '~';
    }
    v.type = is_ascii ? DR_V_TEXT : v.type;
    return dr_value_to_json(&v);
}

const char *dr_sql_row_key(const struct dr_sql_shape *shape, const struct dr_value *value,
                           struct dr_arena *a)
{
    uint32_t count = shape->key.count > 0                      ? shape->key.count
                     : shape->column_count < SHOWN_COLUMNS_MAX ? shape->column_count
                                                               : SHOWN_COLUMNS_MAX;
    DR_AUTO(json) json_t *key = json_object();
    for (uint32_t i = 0; value != nullptr && i < count; i++) {
        uint32_t at = shape->key.count > 0 ? shape->key.at[i] : i;
        dr_json_put(&key, shape->column[at].name,
                    sql_rows_show_value(&shape->column[at], value[at]));
    }
    DR_AUTO(free) char *text = key == nullptr ? nullptr : dr_json_text_in_order(key);
    return text == nullptr ? nullptr : dr_arena_strdup(a, text);
}
