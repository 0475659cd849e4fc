/* SPDX-License-Identifier: Apache-2.0 */
/* Gives thousands of rows a value each, in one UPDATE.
 *
 * A CASE over the keys takes quadratic time. Here the server looks each row's value up instead.
 * PostgreSQL joins arrays to the table through the index of the key, or subscripts them by an
 * integer key. MariaDB picks from a list by the position of an integer key. Tables that allow
 * neither keep the CASE of mask_rows.c.
 *
 * Servers check a unique index after each row. If an update has passed unique values from row to
 * row, its undo succeeds only in the opposite order, so that order is part of the statement. */
#include <inttypes.h>

#include "base/hex.h"
#include "base/words.h"
#include "sql/rows/mask_private.h"

enum { ROWS_MAX = 5000, BYTES_MAX = 1024 * 1024, NUMBERS_PER_ROW_MAX = 3 };
enum { BYTES_AROUND_KEY = 24, BYTES_AROUND_VALUE = 48 }; /* a number, and its position */

static const struct sql_pair *key_pair(const struct masking *m, uint32_t k)
{
    return &m->target.pair[m->target.key.at[k]];
}

static const struct sql_pair *column_pair(const struct masking *m, uint32_t column)
{
    return &m->target.pair[m->column[column].pair];
}

/* ---- which tables, and which rows ---- */

static bool is_key_part(const struct masking *m, const struct dr_sql_index_part *part)
{
    bool is_found = false;
    for (uint32_t k = 0; part->column >= 0 && k < m->target.key.count; k++) {
        is_found |= key_pair(m, k)->to == &m->target.table->column[part->column];
    }
    return is_found && part->collation == NULL && !part->has_own_order;
}

/* The archived key need not be the table's any more. */
static bool has_key_index(const struct masking *m)
{
    const struct dr_sql_table *t = m->target.table;
    for (const struct dr_sql_index *x = t->index; x < t->index + t->index_count; x++) {
        bool is_key = x->is_unique && x->is_valid && !x->is_deferrable && x->predicate == NULL &&
                      x->part_count == m->target.key.count;
        for (uint32_t i = 0; is_key && i < x->part_count; i++) {
            is_key = is_key_part(m, &x->part[i]);
        }
        if (is_key) {
            return true;
        }
    }
    return false;
}

/* A join gives the planner no constants by which to leave out partitions, and under row security
 * it may be denied the index. */
static bool can_join(const struct masking *m)
{
    const struct dr_sql_table *t = m->target.table;
    bool can = !t->is_partitioned && !t->has_row_security;
    for (uint32_t k = 0; can && k < m->target.key.count; k++) {
        can = sql_rows_is_plain_pair(&m->run, key_pair(m, k)) && key_pair(m, k)->charset == NULL;
    }
    for (uint32_t i = 0; can && i < m->count; i++) {
        can = !column_pair(m, i)->is_loose && column_pair(m, i)->charset == NULL;
    }
    return can;
}

/* ELT returns a string, which means another value to some types. */
static bool can_pick(const struct masking *m)
{
    const struct sql_pair *key = key_pair(m, 0);
    bool can = m->target.key.count == 1 && key->to->logical == DR_LOGICAL_INTEGER &&
               sql_rows_is_plain_pair(&m->run, key);
    for (uint32_t i = 0; can && i < m->count; i++) {
        const struct sql_pair *p = column_pair(m, i);
        can = !p->is_loose && p->to->logical != DR_LOGICAL_OTHER &&
              !dr_is_listed(p->to->base_type, "year bit");
    }
    return can;
}

bool sql_mask_can_look_up(const struct masking *m)
{
    if (m->run.x.dialect == DR_SQL_SQLITE || !m->target.table->is_transactional ||
        !has_key_index(m)) {
        return false;
    }
    return m->run.x.is_pg ? can_join(m) : can_pick(m);
}

bool sql_mask_must_go_backwards(const struct masking *m)
{
    bool is_unique = false;
    for (uint32_t i = 0; i < m->count; i++) {
        is_unique |= sql_rows_is_unique(&m->target, m->column[i].pair);
    }
    return is_unique && m->is_update && m->is_undo;
}

static const struct dr_value *first_key(const struct sql_item *item)
{
    return &item->value[item->target->key.at[0]];
}

/* How many of the first items have integer keys that rise, or that fall in the undo of an update.
 */
static size_t count_sorted(const struct masking *m, struct sql_list items)
{
    size_t count = 0;
    for (; count < items.count && first_key(items.at[count])->type == DR_V_INT; count++) {
        const int64_t key = first_key(items.at[count])->i;
        const int64_t before = first_key(items.at[count - (count > 0)])->i;
        if (count > 0 && (m->is_update ? key >= before : key <= before)) {
            break;
        }
    }
    return count;
}

/* At most, in a statement. A cell's present value is sent only by a checked write. */
static size_t count_bytes(const struct masking *m, struct sql_item *item)
{
    size_t bytes = 0;
    for (uint32_t k = 0; k < m->target.key.count; k++) {
        bytes += 2 * item->value[m->target.key.at[k]].len + BYTES_AROUND_KEY;
    }
    for (uint32_t i = 0; i < m->count; i++) {
        const struct masked_cell *cell = &sql_mask_row(item)->cell[i];
        bytes += 2 * (cell->wanted.len + (m->is_unread ? cell->now.len : 0));
        bytes += BYTES_AROUND_VALUE;
    }
    return bytes;
}

struct sql_list sql_mask_first_to_look_up(const struct masking *m, struct sql_list items)
{
    const uint64_t share = m->run.x.info->packet_bytes / 2;
    const size_t bytes_max = share > 0 && share < BYTES_MAX ? share : BYTES_MAX;
    size_t count = 0;
    items.count = items.count < ROWS_MAX ? items.count : ROWS_MAX;
    if (!m->run.x.is_pg) {
        items = sql_rows_first_keys_or_run(items, m->is_update);
        items.count = count_sorted(m, items);
    }
    for (size_t bytes = 0; count < items.count && bytes < bytes_max; count++) {
        bytes += count_bytes(m, items.at[count]);
    }
    return (struct sql_list){items.at, count};
}

/* ---- PostgreSQL ---- */

enum source { FROM_KEY, FROM_WANTED, FROM_NOW };

/* Escaped for an array, which itself stands in a string literal. */
static void add_quoted_element(const struct dr_value *v, struct dr_str *out)
{
    const char *text = v->len == 0 ? "" : v->data;
    size_t from = 0;
    dr_str_addc(out, '"');
    for (size_t i = 0; i < v->len; i++) {
        if (text[i] == '"' || text[i] == '\\' || text[i] == '\'') {
            dr_str_addn(out, text + from, i - from);
            dr_str_addc(out, text[i] == '\'' ? '\'' : '\\');
            from = i;
        }
    }
    dr_str_addn(out, text + from, v->len - from);
    dr_str_addc(out, '"');
}

static void add_element(const struct dr_value *v, struct dr_str *out)
{
    if (v->type == DR_V_INT) {
        sql_rows_add_integer(v->i, out);
    } else if (v->type == DR_V_REAL) {
        dr_str_addf(out, "%.17g", v->r);
    } else if (v->type == DR_V_BLOB) {
        dr_str_add(out, "\\\\x");
        dr_str_add_hex(out, v->data, v->len);
    } else if (v->type == DR_V_TEXT) {
        add_quoted_element(v, out);
    } else {
        dr_str_add(out, "NULL");
    }
}

static const struct dr_value *value_of(struct sql_item *item, enum source source, uint32_t i)
{
    switch (source) {
    case FROM_WANTED:
        return &sql_mask_row(item)->cell[i].wanted;
    case FROM_NOW:
        return &sql_mask_row(item)->cell[i].now;
    case FROM_KEY:
        break;
    }
    return &item->value[item->target->key.at[i]];
}

/* Appends one column of drover_value. Not every type has an array type, so others come as text. */
static void add_array(struct masking *m, struct sql_list items, enum source source, uint32_t i)
{
    static const char *const names[] = {
        [FROM_KEY] = "key", [FROM_WANTED] = "wanted", [FROM_NOW] = "now"};
    struct dr_str *sql = &m->run.x.text;
    const struct sql_pair *p = source == FROM_KEY ? key_pair(m, i) : column_pair(m, i);
    const char *type = p->to->cast_type;
    dr_str_add(sql, source == FROM_KEY && i == 0 ? "" : ", ");
    dr_str_add(sql, "pg_catalog.unnest('");
    for (size_t n = 0; n < items.count; n++) {
        dr_str_addc(sql, n == 0 ? '{' : ',');
        add_element(value_of(items.at[n], source, i), sql);
    }
    dr_str_addf(sql, "}'::%s[])::%s AS %s_%" PRIu32,
                sql_rows_is_plain_pair(&m->run, p) ? type : "text", type, names[source], i);
}

/* Compares bytes, so that neither a collation nor a type's own equality has a say. The caller
 * appends the other value, and two brackets. */
static void open_check(struct masking *m, uint32_t column)
{
    dr_str_addf(&m->run.x.text, " AND pg_catalog.record_image_eq(ROW(drover_row.%s), ROW(",
                column_pair(m, column)->to->quoted);
}

/* ANY cannot be hashed or merged. That leaves a loop over the arrays, in their order, which never
 * reads the whole table. */
static void add_join(struct masking *m, struct sql_list items)
{
    struct dr_str *sql = &m->run.x.text;
    dr_str_addf(sql, "UPDATE %s drover_row", m->target.from);
    for (uint32_t i = 0; i < m->count; i++) {
        dr_str_addf(sql, "%s%s = drover_value.wanted_%" PRIu32, i == 0 ? " SET " : ", ",
                    column_pair(m, i)->to->quoted, i);
    }
    dr_str_add(sql, " FROM (SELECT ");
    for (uint32_t k = 0; k < m->target.key.count; k++) {
        add_array(m, items, FROM_KEY, k);
    }
    for (uint32_t i = 0; i < m->count; i++) {
        add_array(m, items, FROM_WANTED, i);
        if (m->is_unread) {
            add_array(m, items, FROM_NOW, i);
        }
    }
    dr_str_add(sql, ") drover_value");
    for (uint32_t k = 0; k < m->target.key.count; k++) {
        dr_str_addf(sql, " %s drover_row.%s = ANY (ARRAY[drover_value.key_%" PRIu32 "])",
                    k == 0 ? "WHERE" : "AND", key_pair(m, k)->to->quoted, k);
    }
    for (uint32_t i = 0; m->is_unread && i < m->count; i++) {
        open_check(m, i);
        dr_str_addf(sql, "drover_value.now_%" PRIu32 "))", i);
    }
}

/* ---- PostgreSQL, for keys that lie close together ---- */

/* The numbers from the first key to the last, less one. */
static uint64_t span_of(struct sql_list rising)
{
    return (uint64_t)first_key(rising.at[rising.count - 1])->i -
           (uint64_t)first_key(rising.at[0])->i;
}

/* A subscript takes constant time only if all elements have the same size, and none is NULL. */
static bool has_fixed_size(const struct masking *m, struct sql_list items, uint32_t column)
{
    const struct sql_pair *p = column_pair(m, column);
    bool is_fixed = sql_rows_is_plain_pair(&m->run, p) &&
                    dr_is_listed(p->to->base_type, "int2 int4 int8 float4 float8 bool date time "
                                                   "timestamp timestamptz uuid");
    for (size_t n = 0; is_fixed && n < items.count; n++) {
        const struct masked_cell *cell = &sql_mask_row(items.at[n])->cell[column];
        is_fixed = cell->wanted.type != DR_V_NULL && !(m->is_unread && cell->now.type == DR_V_NULL);
    }
    return is_fixed;
}

static bool can_scan_range(const struct masking *m, struct sql_list items, struct sql_list rising)
{
    bool can = m->target.key.count == 1 && key_pair(m, 0)->to->logical == DR_LOGICAL_INTEGER &&
               count_sorted(m, items) == items.count &&
               span_of(rising) / NUMBERS_PER_ROW_MAX < items.count;
    for (uint32_t i = 0; can && i < m->count; i++) {
        can = has_fixed_size(m, items, i);
    }
    return can;
}

/* Appends a row's element of an array that has one for each number of the range. FROM_KEY gives
 * whether the number is the key of an item. The other arrays fill a gap with the next value. */
static void add_subscript(struct masking *m, struct sql_list rising, enum source source, uint32_t i)
{
    struct dr_str *sql = &m->run.x.text;
    const int64_t first = first_key(rising.at[0])->i;
    dr_str_add(sql, "('");
    for (int64_t offset = 0, n = 0; n < (int64_t)rising.count; offset++) {
        const bool is_key = first_key(rising.at[n])->i == first + offset;
        dr_str_addc(sql, offset == 0 ? '{' : ',');
        if (source == FROM_KEY) {
            dr_str_addc(sql, is_key ? 't' : 'f');
        } else {
            add_element(value_of(rising.at[n], source, i), sql);
        }
        n += is_key;
    }
    dr_str_addf(sql, "}'::%s[])[%s - (%" PRId64 ")::int8 + 1]",
                source == FROM_KEY ? "bool" : column_pair(m, i)->to->cast_type,
                key_pair(m, 0)->to->quoted, first);
}

/* One scan of the index takes a quarter less time than a search for each key. The CASE keeps the
 * server from computing a subscript for a row outside the range, which could overflow. */
static void add_range_scan(struct masking *m, struct sql_list rising)
{
    struct dr_str *sql = &m->run.x.text;
    const char *range =
        dr_sql_format(&m->run.x, "%s BETWEEN %" PRId64 " AND %" PRId64, key_pair(m, 0)->to->quoted,
                      first_key(rising.at[0])->i, first_key(rising.at[rising.count - 1])->i);
    dr_str_addf(sql, "UPDATE %s drover_row", m->target.from);
    for (uint32_t i = 0; i < m->count; i++) {
        dr_str_addf(sql, "%s%s = ", i == 0 ? " SET " : ", ", column_pair(m, i)->to->quoted);
        add_subscript(m, rising, FROM_WANTED, i);
    }
    dr_str_addf(sql, " WHERE %s AND CASE WHEN %s THEN true", range, range);
    if (span_of(rising) >= rising.count) {
        dr_str_add(sql, " AND ");
        add_subscript(m, rising, FROM_KEY, 0);
    }
    for (uint32_t i = 0; m->is_unread && i < m->count; i++) {
        open_check(m, i);
        add_subscript(m, rising, FROM_NOW, i);
        dr_str_add(sql, "))");
    }
    dr_str_add(sql, " END");
}

/* ---- MariaDB and MySQL ---- */

/* The position of a row among items with rising keys, from 1. INTERVAL is a binary search. */
static void add_position(struct masking *m, struct sql_list items)
{
    struct dr_str *sql = &m->run.x.text;
    const char *key = key_pair(m, 0)->to->quoted;
    const int64_t first = first_key(items.at[0])->i;
    if (span_of(items) < items.count) {
        dr_str_addf(sql, "%s - (%" PRId64 ") + 1", key, first);
        return;
    }
    dr_str_addf(sql, "INTERVAL(%s", key);
    for (size_t n = 0; n < items.count; n++) {
        dr_str_addc(sql, ',');
        sql_rows_add_integer(first_key(items.at[n])->i, sql);
    }
    dr_str_addc(sql, ')');
}

static void add_picks(struct masking *m, struct sql_list items)
{
    struct sql_run *r = &m->run;
    dr_str_addf(&r->x.text, "UPDATE %s", m->target.from);
    for (uint32_t i = 0; i < m->count; i++) {
        const struct sql_pair *p = column_pair(m, i);
        dr_str_addf(&r->x.text, "%s%s = ELT(", i == 0 ? " SET " : ", ", p->to->quoted);
        add_position(m, items);
        for (size_t n = 0; n < items.count; n++) {
            dr_str_addc(&r->x.text, ',');
            sql_rows_add_in_zone(r, &m->target, p, value_of(items.at[n], FROM_WANTED, i));
        }
        dr_str_addc(&r->x.text, ')');
    }
    sql_mask_add_stamps(m);
    dr_str_add(&r->x.text, " WHERE ");
    sql_rows_add_keys(r, items);
}

/* ---- both ---- */

static struct sql_list reverse(struct masking *m, struct sql_list items)
{
    struct sql_item **at = dr_arena_alloc(m->run.x.arena, items.count * sizeof(struct sql_item *));
    for (size_t n = 0; n < items.count; n++) {
        at[n] = items.at[items.count - 1 - n];
    }
    return (struct sql_list){at, items.count};
}

void sql_mask_add_lookup(struct masking *m, struct sql_list items)
{
    const struct sql_list rising = m->is_update ? reverse(m, items) : items;
    if (!m->run.x.is_pg) {
        add_picks(m, rising);
    } else if (sql_mask_must_go_backwards(m)) {
        add_join(m, items);
    } else if (can_scan_range(m, items, rising)) {
        add_range_scan(m, rising);
    } else {
        add_join(m, rising);
    }
}
