/* SPDX-License-Identifier: Apache-2.0 */
/* mask_lookup.c's statements for PostgreSQL. It joins arrays to the table through the index of the
 * key. If integer keys lie close together, it subscripts arrays by the key instead. */
#include <inttypes.h>

#include "base/hex.h"
#include "base/words.h"
#include "sql/rows/mask_lookup_private.h"

/* A join gives the planner no constants by which to leave out partitions, and under row security
 * it may be denied the index. */
bool sql_mask_can_join(const struct masking *m)
{
    const struct dr_sql_table *t = m->target.table;
    bool can = !t->is_partitioned && !t->has_row_security;
    for (uint32_t k = 0; can && k < m->target.key.count; k++) {
        can = sql_rows_is_plain_pair(&m->run, key_pair(m, k)) && key_pair(m, k)->charset == nullptr;
    }
    for (uint32_t i = 0; can && i < m->count; i++) {
        can = !column_pair(m, i)->is_loose && column_pair(m, i)->charset == nullptr;
    }
    return can;
}

/* ---- arrays ---- */

/* Escaped for an array, which itself stands in a string literal. */
static void add_quoted_element(const struct dr_value *v, struct dr_str *out)
{
    const char *text = v->len == 0 ? "" : v->data;
    size_t from = 0;
    dr_str_addc(out, '"');
    for (size_t i = 0; i < v->len; i++) {
        const bool ends_literal = text[i] == '\'';
        if (ends_literal || text[i] == '"' || text[i] == '\\') {
            dr_str_addn(out, text + from, i - from);
            dr_str_addc(out, ends_literal ? '\'' : '\\');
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

/* ---- any keys ---- */

/* Appends one column of drover_value. Not every type has an array type, so others come as text. */
static void add_array(struct masking *m, struct sql_list items, enum lookup_source source,
                      uint32_t i)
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
void sql_mask_add_join(struct masking *m, struct sql_list items)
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

/* ---- keys that lie close together ---- */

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

bool sql_mask_can_scan_range(const struct masking *m, struct sql_list rising)
{
    bool can = lie_close(rising);
    for (uint32_t i = 0; can && i < m->count; i++) {
        can = has_fixed_size(m, rising, i);
    }
    return can;
}

/* Appends a row's element of an array that has one for each number of the range. FROM_KEY gives
 * whether the number is the key of an item. The other arrays fill a gap with the next value. */
static void add_subscript(struct masking *m, struct sql_list rising, enum lookup_source source,
                          uint32_t i)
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
void sql_mask_add_range_scan(struct masking *m, struct sql_list rising)
{
    struct dr_str *sql = &m->run.x.text;
    const char *range = format_range(m, rising);
    dr_str_addf(sql, "UPDATE %s drover_row", m->target.from);
    for (uint32_t i = 0; i < m->count; i++) {
        dr_str_addf(sql, "%s%s = ", i == 0 ? " SET " : ", ", column_pair(m, i)->to->quoted);
        add_subscript(m, rising, FROM_WANTED, i);
    }
    dr_str_addf(sql, " WHERE %s AND CASE WHEN %s THEN true", range, range);
    if (has_gaps(rising)) {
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
