/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the tables of a layout range by range, for shard_admin/layout.c. */
#include "adapters/postgres_mysql/shard/shard_private.h"

constexpr int RECORD_HASH_VERSION = 140000;
constexpr int LOGGED_KEYS_MAX = 200;
constexpr size_t LOGGED_BYTES_MAX = 16 * 1024;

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
static enum dr_code open_view(const struct dr_shard_location *p, struct dr_shard_span *span,
                              struct view *v, struct dr_err *err)
{
    const struct sql_store *s = p->impl;
    v->sql = dr_sql_script(s->db, span->arena, err);
    if (span->shape == nullptr) {
        DR_TRY(sql_shard_table_load(&v->sql, p->id.name, &v->table));
        span->shape = dr_arena_memdup(span->arena, &v->table, sizeof v->table);
    }
    const char *quoted = sql_shard_location(&v->sql, "", p->id.name);
    v->table = *(const struct sql_shard_table *)span->shape;
    v->table.quoted = quoted;
    v->table.arena = span->arena;
    DR_TRY(
        sql_shard_cursor_read(&span->after, &v->table, v->range.after, &v->range.has_after, err));
    return sql_shard_cursor_read(&span->upto, &v->table, v->range.upto, &v->range.has_upto, err);
}

static enum dr_code narrow(const struct dr_shard_location *p, struct dr_shard_span *span,
                           uint64_t rows_max, struct dr_err *err)
{
    DR_AUTO(view) struct view v = {};
    DR_TRY(open_view(p, span, &v, err));
    DR_TRY(shard_narrow_range(&v.sql, &v.table, rows_max, &v.range));
    return v.range.has_upto ? sql_shard_cursor_write(&v.table, v.range.upto, &span->upto, err)
                            : DR_OK;
}

/* Sums of PostgreSQL 13 never equal those of later versions; the rows are then listed. */
static bool is_hashed(const struct view *v)
{
    return v->table.is_hashed && v->sql.info->version >= RECORD_HASH_VERSION;
}

static enum dr_code sum(const struct dr_shard_location *p, struct dr_shard_span *span,
                        struct dr_shard_sum *total, struct dr_err *err)
{
    DR_AUTO(view) struct view v = {};
    DR_TRY(open_view(p, span, &v, err));
    return shard_sum_range(&v.sql, &v.table, is_hashed(&v), &v.range, total);
}

static const char *and_or_where(const struct view *v)
{
    return v->range.has_after || v->range.has_upto ? "AND" : "WHERE";
}

/* One statement sees the log and the rows at the same moment. `keys` becomes a list for IN. */
static enum dr_code sum_unlogged(const struct dr_shard_location *p, struct dr_shard_span *span,
                                 struct dr_shard_sum *total, struct dr_str *keys,
                                 struct dr_err *err)
{
    DR_AUTO(view) struct view v = {};
    DR_AUTO(str) struct dr_str list = {};
    struct dr_sql_script *x = &v.sql;
    DR_TRY(open_view(p, span, &v, err));
    if (!x->is_pg || keys->len > LOGGED_BYTES_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "the rows have to be listed");
    }
    dr_str_add(&list, ", (SELECT string_agg('(' || concat_ws(','");
    for (uint32_t i = 0; i < v.table.key_count; i++) {
        dr_str_addf(&list, ", quote_literal(%s)", v.table.key[i]->key_text);
    }
    dr_str_add(&list, ") || ')', ',') FROM drover_keys)");
    dr_str_addf(&x->text, "WITH drover_keys AS (SELECT DISTINCT %s FROM %s", v.table.keys,
                sql_shard_location(x, SQL_SHARD_LOG, dr_shard_short_name(&p->id).text));
    sql_shard_add_range(x, &v.table, &v.range);
    dr_str_addf(&x->text, " %s drover_kind <> 't' LIMIT %d) ", and_or_where(&v), LOGGED_KEYS_MAX);
    shard_add_sums(x, &v.table, is_hashed(&v), list.data, &v.range);
    dr_str_addf(&x->text, " %s (%s) NOT IN (SELECT * FROM drover_keys)", and_or_where(&v),
                v.table.keys);
    const struct dr_sql_rows rows = shard_send_sums(x, total);
    const char *found = dr_sql_cell(&rows, 0, 2);
    dr_str_addf(keys, "%s%s", keys->len > 0 && found[0] != '\0' ? "," : "", found);
    return x->rc;
}

static enum dr_code sum_keys(const struct dr_shard_location *p, struct dr_shard_span *span,
                             const struct dr_str *keys, struct dr_shard_sum *total,
                             struct dr_err *err)
{
    DR_AUTO(view) struct view v = {};
    DR_TRY(open_view(p, span, &v, err));
    v.sql.is_verbatim = true;
    shard_add_sums(&v.sql, &v.table, is_hashed(&v), "", &v.range);
    dr_str_addf(&v.sql.text, " %s (%s) IN (%s)", and_or_where(&v), v.table.keys, keys->data);
    (void)shard_send_sums(&v.sql, total);
    return v.sql.rc;
}

static enum dr_code list(const struct dr_shard_location *p, struct dr_shard_span *span, bool is_log,
                         uint64_t rows_max, struct dr_shard_rows *rows, struct dr_err *err)
{
    DR_AUTO(view) struct view v = {};
    DR_TRY(open_view(p, span, &v, err));
    const char *log = sql_shard_location(&v.sql, SQL_SHARD_LOG, dr_shard_short_name(&p->id).text);
    return shard_list_range(&v.sql, &v.table, is_log ? log : nullptr, &v.range, rows_max, rows);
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
    .sum_unlogged = sum_unlogged,
    .sum_keys = sum_keys,
    .list = list,
    .print = print,
};
