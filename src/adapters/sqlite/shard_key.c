/* SPDX-License-Identifier: Apache-2.0 */
/* The columns and the primary key of a shard's table, and keys as bounds and cursors. */
#include <string.h>

#include "adapters/sqlite/shard_private.h"

/* ---- shape ---- */

static enum dr_code find_key(struct sqlite_shard *s, const struct sqlite_open_table *t)
{
    struct dr_sql_script *x = &s->sql;
    struct sqlite_shard_shape *shape = &s->shape;
    DR_AUTO(str) struct dr_str all = {};
    dr_sql_bind_text(x, t->name);
    const struct dr_sql_rows rows =
        dr_sql_query(x, "SELECT name FROM pragma_table_xinfo(?) WHERE pk > 0 ORDER BY pk");
    if (rows.count == 0) {
        return dr_sql_fail(x, DR_REFUSED, "%s: \"%s\" has no primary key", s->node->path, t->name);
    }
    for (size_t i = 0; i < rows.count; i++) {
        const char *name = dr_sql_cell(&rows, i, 0);
        const int at = sqlite_column_find(t, name);
        if (i == DR_KEY_PARTS_MAX || at < 0 || t->column[at].is_generated) {
            return dr_sql_fail(x, DR_REFUSED, "%s: the primary key of \"%s\" cannot be followed",
                               s->node->path, t->name);
        }
        shape->key_name[i] = name;
        shape->key_quoted[i] = dr_sql_name(x, name);
        dr_str_addf(&all, "%s%s", i == 0 ? "" : ", ", shape->key_quoted[i]);
    }
    shape->key_count = (uint32_t)rows.count;
    shape->key_columns = dr_arena_strdup(x->arena, all.data);
    return DR_OK;
}

enum dr_code sqlite_shard_read_shape(struct sqlite_shard *s, const char *table)
{
    const struct sqlite_open_table *t = nullptr;
    struct dr_str all = {};
    DR_TRY(s->sql.rc);
    s->sql.rc = sqlite_table_get(s->node, table, &t, s->sql.err);
    DR_TRY(s->sql.rc);
    s->shape = (struct sqlite_shard_shape){.table = dr_sql_name(&s->sql, table)};
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (!t->column[i].is_generated) {
            dr_str_addf(&all, "%s%s", s->shape.column_count++ == 0 ? "" : ", ",
                        t->column[i].quoted);
        }
    }
    s->shape.columns = dr_sql_keep(&s->sql, &all);
    return find_key(s, t);
}

/* ---- keys in statements ---- */

void sqlite_shard_add_placeholders(struct dr_str *out, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        dr_str_add(out, i == 0 ? "?" : ", ?");
    }
}

const char *sqlite_shard_log_columns(struct sqlite_shard *s)
{
    struct dr_str text = {};
    for (uint32_t i = 0; i < s->shape.key_count; i++) {
        dr_str_addf(&text, "%sk%u", i == 0 ? "" : ", ", i);
    }
    return dr_sql_keep(&s->sql, &text);
}

uint32_t sqlite_shard_add_bound(struct dr_sql_script *x, const char *word, const char *keys,
                                const char *op, const void *key, size_t bytes)
{
    struct dr_value part[DR_KEY_PARTS_MAX];
    uint32_t count = 0;
    if (bytes == 0 || !dr_sql_ok(x)) {
        return 0;
    }
    x->rc = dr_values_decode(key, bytes, part, DR_KEY_PARTS_MAX, &count, x->err);
    dr_str_addf(&x->text, " %s (%s) %s (", word, keys, op);
    for (uint32_t i = 0; dr_sql_ok(x) && i < count; i++) {
        dr_str_add(&x->text, i == 0 ? "" : ", ");
        sqlite_add_value(x, &part[i]);
    }
    dr_str_addc(&x->text, ')');
    return count;
}

/* ---- keys of rows ---- */

/* SQLite allows several rows with a NULL key, which could not be told apart. */
enum dr_code sqlite_shard_read_key(struct sqlite_shard *s, const struct sqlite_statement *row,
                                   int first, struct dr_value *out)
{
    DR_TRY(sqlite_read(row, first, s->shape.key_count, out));
    for (uint32_t i = 0; i < s->shape.key_count; i++) {
        if (out[i].type == DR_V_NULL) {
            return dr_sql_fail(
                &s->sql, DR_REFUSED,
                "%s: a row of \"%s\" has NULL in its primary key and cannot be moved; "
                "declare the key NOT NULL",
                s->node->path, s->id->name);
        }
    }
    return DR_OK;
}

enum dr_code sqlite_shard_note_key(struct sqlite_shard *s, const struct sqlite_statement *row,
                                   struct dr_str *last)
{
    struct dr_value key[DR_KEY_PARTS_MAX];
    DR_TRY(sqlite_shard_read_key(s, row, 0, key));
    dr_str_clear(last);
    dr_values_encode(key, s->shape.key_count, last);
    return DR_OK;
}

enum dr_code sqlite_shard_check_length(struct sqlite_shard *s, const struct dr_str *key)
{
    if (key->len > DR_CURSOR_BYTES_MAX) {
        dr_sql_fail(&s->sql, DR_UNSUPPORTED, "%s: a primary key of \"%s\" is longer than %d",
                    s->node->path, s->id->name, DR_CURSOR_BYTES_MAX);
    }
    return s->sql.rc;
}

void sqlite_shard_move_cursor(struct dr_cursor *cursor, const struct dr_str *key)
{
    if (key->len > 0) {
        memcpy(cursor->data, key->data, key->len);
        cursor->len = (uint32_t)key->len;
    }
}

struct dr_str sqlite_print_key(const void *data, size_t bytes)
{
    struct dr_value key[DR_KEY_PARTS_MAX];
    uint32_t count = 0;
    struct dr_str text = {};
    if (bytes > 0 &&
        dr_values_decode(data, bytes, key, DR_KEY_PARTS_MAX, &count, nullptr) == DR_OK) {
        for (uint32_t i = 0; i < count; i++) {
            dr_str_add(&text, i == 0 ? "(" : ", ");
            dr_value_print(&key[i], &text);
        }
        dr_str_addc(&text, ')');
    }
    return text;
}
