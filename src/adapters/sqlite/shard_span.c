/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the tables of a layout range by range, for shards/layout.c. */
#include <inttypes.h>
#include <string.h>
#include <xxhash.h>

#include "adapters/sqlite/shard_private.h"

enum dr_code sqlite_span_select(struct sqlite_node *n, const struct sqlite_shard_shape *shape,
                                const struct dr_shard_span *span, const char *fields,
                                const char *tail, sqlite3_stmt **out, struct dr_err *err)
{
    const struct dr_cursor *end[] = {&span->after, &span->upto};
    struct dr_value at[2 * DR_KEY_PARTS_MAX];
    DR_AUTO(str) struct dr_str text = {0};
    uint32_t count = 0;
    enum dr_code rc = fields == NULL ? dr_fail_nomem(err) : DR_OK;
    *out = NULL;
    DR_TRY(rc);
    dr_str_addf(&text, "SELECT %s FROM %s WHERE 1", fields, shape->table);
    for (int i = 0; rc == DR_OK && i < 2; i++) {
        uint32_t parts = 0;
        if (end[i]->len > 0) {
            rc = dr_values_decode(end[i]->data, end[i]->len, at + count, DR_KEY_PARTS_MAX, &parts,
                                  err);
            dr_str_addf(&text, " AND (%s) %s (", shape->key_columns, i == 0 ? ">" : "<=");
            sqlite_shard_add_marks(&text, parts);
            dr_str_addc(&text, ')');
            count += parts;
        }
    }
    dr_str_addf(&text, " ORDER BY %s %s", shape->key_columns, tail);
    DR_TRY(rc);
    DR_TRY(sqlite_prepare(n, text.data, out, err));
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(sqlite_bind(n, *out, (int)i + 1, &at[i], err));
    }
    return DR_OK;
}

enum dr_code sqlite_span_narrow(const struct sqs *x, const struct sqlite_shard_shape *shape,
                                struct dr_shard_span *span, uint64_t rows_max, struct dr_err *err)
{
    sqlite3_stmt *st = NULL;
    DR_AUTO(str) struct dr_str key = {0};
    bool is_row = false;
    const char *tail = dr_arena_printf(x->a, "LIMIT 1 OFFSET %" PRIu64, rows_max - 1);
    enum dr_code rc = sqlite_span_select(x->n, shape, span, shape->key_columns, tail, &st, err);
    if (rc == DR_OK) {
        rc = dr_sqlite_step(&x->n->sql, st, &is_row, err);
    }
    if (rc == DR_OK && is_row) {
        rc = sqlite_shard_note_key(x, st, shape->key_count, &key, err);
    }
    sqlite_done(st);
    DR_TRY(rc);
    if (key.len > DR_CURSOR_BYTES_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: a primary key of \"%s\" is longer than %d",
                       x->n->path, x->id->name, DR_CURSOR_BYTES_MAX);
    }
    if (key.len > 0) {
        memcpy(span->upto.data, key.data, key.len);
        span->upto.len = (uint32_t)key.len;
    }
    return DR_OK;
}

/* What is done with one table inside its transaction. */
struct reading {
    struct dr_shard_span *span;
    uint64_t rows_max;
    bool is_log;
    struct dr_shard_sum *sum;   /* gets the rows, */
    struct dr_shard_rows *rows; /* or this does; without either, the span is narrowed */
};

static enum dr_code take_rows(const struct sqs *x, sqlite3_stmt *st, uint32_t key_count,
                              const struct reading *r, struct dr_err *err)
{
    const uint32_t count = (uint32_t)sqlite3_column_count(st);
    struct dr_value *value = dr_arena_alloc(x->a, count * sizeof *value);
    DR_AUTO(str) struct dr_str text = {0};
    bool is_row = false;
    DR_TRY(dr_sqlite_step(&x->n->sql, st, &is_row, err));
    for (uint64_t n = 0; is_row && n < r->rows_max; n++) {
        DR_TRY(sqlite_shard_read_values(x->n, st, 0, count, value, err));
        dr_str_clear(&text);
        dr_values_encode(value, key_count, &text);
        const size_t key_bytes = text.len;
        dr_values_encode(value + key_count, count - key_count, &text);
        const uint64_t hash = XXH3_64bits(dr_str_text(&text), text.len);
        if (r->sum != NULL) {
            *r->sum = (struct dr_shard_sum){.rows = r->sum->rows + 1, .hash = r->sum->hash + hash};
        } else {
            dr_shard_rows_add(r->rows, text.data, key_bytes, hash);
        }
        DR_TRY(dr_sqlite_step(&x->n->sql, st, &is_row, err));
    }
    return DR_OK;
}

/* The log is listed whatever the span, because its columns lack the key's collations. */
static enum dr_code select_log(const struct sqs *x, const struct sqlite_shard_shape *shape,
                               sqlite3_stmt **out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {0};
    for (uint32_t i = 0; i < shape->key_count; i++) {
        dr_str_addf(&text, "%sk%u", i == 0 ? "SELECT " : ", ", i);
    }
    dr_str_addf(&text, " FROM \"%s\"", x->log);
    return sqlite_prepare(x->n, text.data, out, err);
}

static enum dr_code read_table(const struct dr_shard_place *p, const struct reading *r,
                               struct dr_err *err)
{
    struct sqs x;
    struct sqlite_shard_shape shape;
    sqlite3_stmt *st = NULL;
    DR_TRY(sqlite_shard_begin_read(p->impl, &p->id, &x, err));
    enum dr_code rc = sqlite_shard_read_shape(x.n, p->id.name, x.a, &shape, err);
    if (rc == DR_OK && r->sum == NULL && r->rows == NULL) {
        rc = sqlite_span_narrow(&x, &shape, r->span, r->rows_max, err);
    } else if (rc == DR_OK) {
        const char *fields = dr_arena_printf(x.a, "%s, %s", shape.key_columns, shape.columns);
        rc = r->is_log ? select_log(&x, &shape, &st, err)
                       : sqlite_span_select(x.n, &shape, r->span, fields, "", &st, err);
        if (rc == DR_OK) {
            rc = take_rows(&x, st, shape.key_count, r, err);
        }
    }
    sqlite_done(st);
    (void)sqlite_shard_end(&x, DR_STOPPED, NULL);
    return rc;
}

static enum dr_code narrow(const struct dr_shard_place *p, struct dr_shard_span *span,
                           uint64_t rows_max, struct dr_err *err)
{
    return read_table(p, &(struct reading){.span = span, .rows_max = rows_max}, err);
}

static enum dr_code sum(const struct dr_shard_place *p, struct dr_shard_span *span,
                        struct dr_shard_sum *total, struct dr_err *err)
{
    return read_table(p, &(struct reading){.span = span, .rows_max = UINT64_MAX, .sum = total},
                      err);
}

static enum dr_code list(const struct dr_shard_place *p, struct dr_shard_span *span, bool is_log,
                         uint64_t rows_max, struct dr_shard_rows *rows, struct dr_err *err)
{
    const struct reading r = {.span = span, .rows_max = rows_max, .is_log = is_log, .rows = rows};
    return read_table(p, &r, err);
}

static void print(const struct dr_cursor *cursor, struct dr_str *out)
{
    *out = sqlite_print_key(cursor->data, cursor->len);
}

const struct dr_shard_layout_ops sqlite_layout_ops = {
    .spread = sqlite_spread,
    .spread_log = sqlite_spread_log,
    .narrow = narrow,
    .sum = sum,
    .list = list,
    .print = print,
};
