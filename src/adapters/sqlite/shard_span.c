/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the tables of a layout range by range, for shard_admin/layout.c. */
#include <inttypes.h>
#include <xxhash.h>

#include "adapters/sqlite/shard_private.h"

void sqlite_span_select(struct sqlite_shard *s, const struct dr_shard_span *span,
                        const char *fields)
{
    const char *keys = s->shape.key_columns;
    dr_str_addf(&s->sql.text, "SELECT %s FROM %s WHERE 1", fields, s->shape.table);
    sqlite_shard_add_bound(&s->sql, "AND", keys, ">", span->after.data, span->after.len);
    sqlite_shard_add_bound(&s->sql, "AND", keys, "<=", span->upto.data, span->upto.len);
    dr_str_addf(&s->sql.text, " ORDER BY %s", keys);
}

enum dr_code sqlite_span_narrow(struct sqlite_shard *s, struct dr_shard_span *span,
                                uint64_t rows_max)
{
    DR_AUTO(str) struct dr_str key = {};
    sqlite_span_select(s, span, s->shape.key_columns);
    dr_str_addf(&s->sql.text, " LIMIT 1 OFFSET %" PRIu64, rows_max - 1);
    DR_AUTO(statement) struct sqlite_statement row = sqlite_statement(s->node, &s->sql);
    if (sqlite_next(&row)) {
        DR_TRY(sqlite_shard_note_key(s, &row, &key));
    }
    DR_TRY(sqlite_shard_check_length(s, &key));
    sqlite_shard_move_cursor(&span->upto, &key);
    return DR_OK;
}

enum dr_code sqlite_span_hash_rows(struct sqlite_shard *s, uint64_t rows_max,
                                   struct dr_shard_sum *sum, struct dr_shard_rows *list)
{
    DR_AUTO(str) struct dr_str text = {};
    DR_AUTO(statement) struct sqlite_statement rows = sqlite_statement(s->node, &s->sql);
    DR_TRY(s->sql.rc);
    const uint32_t key_count = s->shape.key_count;
    const uint32_t count = (uint32_t)sqlite3_column_count(rows.st);
    struct dr_value *value = dr_arena_array(s->sql.arena, count, sizeof *value);
    for (uint64_t n = 0; n < rows_max && sqlite_next(&rows); n++) {
        DR_TRY(sqlite_read(&rows, 0, count, value));
        dr_str_clear(&text);
        dr_values_encode(value, key_count, &text);
        const size_t key_bytes = text.len;
        dr_values_encode(value + key_count, count - key_count, &text);
        const uint64_t hash = XXH3_64bits(dr_str_text(&text), text.len);
        if (sum != nullptr) {
            *sum = (struct dr_shard_sum){.rows = sum->rows + 1, .hash = sum->hash + hash};
        } else {
            dr_shard_rows_add(list, text.data, key_bytes, hash);
        }
    }
    return s->sql.rc;
}

/* What is done with one table inside its transaction. */
struct reading {
    struct dr_shard_span *span;
    uint64_t rows_max;
    bool is_log;
    struct dr_shard_sum *sum;   /* gets the rows, */
    struct dr_shard_rows *rows; /* or this does; without either, the span is narrowed */
};

static enum dr_code read_rows(struct sqlite_shard *s, const struct reading *r)
{
    DR_TRY(sqlite_shard_read_shape(s, s->id->name));
    if (r->sum == nullptr && r->rows == nullptr) {
        return sqlite_span_narrow(s, r->span, r->rows_max);
    }
    if (r->is_log) { /* whatever the span, because its columns lack the key's collations */
        dr_str_addf(&s->sql.text, "SELECT %s FROM \"%s\"", sqlite_shard_log_columns(s), s->log);
    } else {
        sqlite_span_select(
            s, r->span, dr_sql_format(&s->sql, "%s, %s", s->shape.key_columns, s->shape.columns));
    }
    return sqlite_span_hash_rows(s, r->rows_max, r->sum, r->rows);
}

static enum dr_code read_table(const struct dr_shard_location *p, const struct reading *r,
                               struct dr_err *err)
{
    struct sqlite_shard s;
    DR_TRY(sqlite_shard_begin_read(p->impl, &p->id, &s, err));
    const enum dr_code rc = read_rows(&s, r);
    sqlite_shard_close(&s);
    return rc;
}

static enum dr_code narrow(const struct dr_shard_location *p, struct dr_shard_span *span,
                           uint64_t rows_max, struct dr_err *err)
{
    return read_table(p, &(struct reading){.span = span, .rows_max = rows_max}, err);
}

static enum dr_code sum(const struct dr_shard_location *p, struct dr_shard_span *span,
                        struct dr_shard_sum *total, struct dr_err *err)
{
    return read_table(p, &(struct reading){.span = span, .rows_max = UINT64_MAX, .sum = total},
                      err);
}

static enum dr_code list(const struct dr_shard_location *p, struct dr_shard_span *span, bool is_log,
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
