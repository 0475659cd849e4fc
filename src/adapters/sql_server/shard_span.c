/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the tables of a layout range by range, for shards/layout.c. */
#include "adapters/sql_server/shard_private.h"

struct view {
    struct dr_sql_script sql;
    struct sql_shard_table table;
    struct sql_shard_range range;
};

static void dr_auto_view(struct view *v)
{
    dr_sql_script_fini(&v->sql);
}

/* All tables are read with the columns of the first one. */
static enum dr_code open_view(const struct dr_shard_place *p, struct dr_shard_span *span,
                              struct view *v, struct dr_err *err)
{
    const struct sql_store *s = p->impl;
    v->sql = dr_sql_script(s->db, span->arena, err);
    if (span->shape == NULL) {
        DR_TRY(sql_shard_table_load(&v->sql, p->id.name, &v->table));
        span->shape = dr_arena_memdup(span->arena, &v->table, sizeof v->table);
    }
    const char *quoted = sql_shard_place(&v->sql, "", p->id.name);
    v->table = *(const struct sql_shard_table *)span->shape;
    v->table.quoted = quoted;
    v->table.arena = span->arena;
    DR_TRY(
        sql_shard_cursor_read(&span->after, &v->table, v->range.after, &v->range.has_after, err));
    return sql_shard_cursor_read(&span->upto, &v->table, v->range.upto, &v->range.has_upto, err);
}

static enum dr_code narrow(const struct dr_shard_place *p, struct dr_shard_span *span,
                           uint64_t rows_max, struct dr_err *err)
{
    DR_AUTO(view) struct view v = {0};
    DR_TRY(open_view(p, span, &v, err));
    DR_TRY(shard_narrow_range(&v.sql, &v.table, rows_max, &v.range));
    return v.range.has_upto ? sql_shard_cursor_write(&v.table, v.range.upto, &span->upto, err)
                            : DR_OK;
}

/* Sums of PostgreSQL 13 never equal those of later versions; the rows are then listed. */
static enum dr_code sum(const struct dr_shard_place *p, struct dr_shard_span *span,
                        struct dr_shard_sum *total, struct dr_err *err)
{
    enum { RECORD_HASH_VERSION = 140000 };
    DR_AUTO(view) struct view v = {0};
    DR_TRY(open_view(p, span, &v, err));
    const bool is_hashed = v.table.is_hashed && v.sql.info->version >= RECORD_HASH_VERSION;
    return shard_sum_range(&v.sql, &v.table, is_hashed, &v.range, total);
}

static enum dr_code list(const struct dr_shard_place *p, struct dr_shard_span *span, bool is_log,
                         uint64_t rows_max, struct dr_shard_rows *rows, struct dr_err *err)
{
    DR_AUTO(view) struct view v = {0};
    DR_TRY(open_view(p, span, &v, err));
    const char *log = sql_shard_place(&v.sql, SQL_SHARD_LOG, dr_shard_short_name(&p->id).text);
    return shard_list_range(&v.sql, &v.table, is_log ? log : NULL, &v.range, rows_max, rows);
}

static void print(const struct dr_cursor *cursor, struct dr_str *out)
{
    dr_str_addn(out, cursor->data, cursor->len);
}

const struct dr_shard_layout_ops shard_layout_ops = {
    .spread = shard_spread,
    .spread_log = shard_spread_log,
    .narrow = narrow,
    .sum = sum,
    .list = list,
    .print = print,
};
