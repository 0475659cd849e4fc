/* SPDX-License-Identifier: Apache-2.0 */
/* Where a walk stands, and the rows that come after. Pure.
 *
 * "After (1, 2, 3)" in the order (a, b, c) is three ranges of the index, one after the other: a = 1
 * AND b = 2 AND c > 3, then a = 1 AND b > 2, then a > 1. Each is a query of its own, because an OR
 * makes planners read everything between the first and the last. Comparisons are left to the server
 * on both sides, so that the order is the column's own collation. NULL sorts first in MariaDB. In
 * PostgreSQL it sorts last, and is a range of its own.
 *
 * A cursor holds the values. Unless it stands after one row, MIN or MAX follows them. */
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"

enum dr_code sql_store_position_read(const struct sql_store_walk *w, const struct dr_cursor *from,
                                     struct sql_store_position *out, struct dr_err *err)
{
    *out = (struct sql_store_position){};
    if (from == nullptr || from->len == 0 || w->ref_count == 0) {
        return DR_OK;
    }
    bool is_good = dr_values_decode(from->data, from->len, out->at, w->ref_count + 1, &out->count,
                                    nullptr) == DR_OK &&
                   out->count > 0;
    const enum dr_value_type last = is_good ? out->at[out->count - 1].type : DR_V_NULL;
    const bool has_sentinel = last == DR_V_MIN || last == DR_V_MAX;
    out->count -= has_sentinel;
    out->is_before = last == DR_V_MIN;
    is_good = is_good && (has_sentinel ? out->count > 0 : out->count == w->ref_count);
    for (uint32_t i = 0; is_good && i < out->count; i++) {
        const enum dr_value_type type = out->at[i].type;
        is_good = type != DR_V_MIN && type != DR_V_MAX && type != DR_V_TAGGED &&
                  (type != DR_V_NULL || sql_store_ref(w, i)->is_nullable);
    }
    return is_good ? DR_OK
                   : dr_fail(err, DR_CORRUPT,
                             "%s: the cursor is damaged or belongs to another scan; start the "
                             "range from its beginning",
                             w->table->shown);
}

bool sql_store_position_write(const struct sql_store_walk *w, const struct sql_store_position *p,
                              struct dr_cursor *out)
{
    DR_AUTO(str) struct dr_str text = {};
    struct sql_store_position marked = *p;
    if (p->count > 0 && (p->is_before || p->count < w->ref_count)) {
        marked.at[marked.count++] = (struct dr_value){.type = p->is_before ? DR_V_MIN : DR_V_MAX};
    }
    if (marked.count > 0) {
        dr_values_encode(marked.at, marked.count, &text);
    }
    if (text.len > DR_CURSOR_BYTES_MAX) {
        return false;
    }
    memcpy(out->data, dr_str_text(&text), text.len);
    out->len = (uint32_t)text.len;
    return true;
}

uint32_t sql_store_position_ranges(const struct sql_store_position *p)
{
    return p->count == 0 ? 1 : 2 * p->count;
}

/* Two for each column, from the last: its greater values, then its NULLs. */
bool sql_store_add_behind(struct dr_sql_script *q, const struct sql_store_walk *w,
                          const struct sql_store_position *p, uint32_t number, bool *is_first)
{
    if (p->count == 0) {
        return true;
    }
    const uint32_t equal = p->count - 1 - number / 2;
    const struct sql_store_column *c = sql_store_ref(w, equal);
    const bool or_equal = p->is_before && equal == p->count - 1;
    const bool is_at_null = p->at[equal].type == DR_V_NULL;
    const bool wants_nulls = number % 2 == 1;
    if (wants_nulls ? !q->is_pg || !c->is_nullable || (is_at_null && !or_equal)
                    : q->is_pg && is_at_null) {
        return false;
    }
    for (uint32_t i = 0; i < equal; i++) {
        sql_store_add_and(q, is_first);
        sql_store_add_equal(q, sql_store_ref(w, i), &p->at[i]);
    }
    if (wants_nulls || (is_at_null && !or_equal)) {
        sql_store_add_and(q, is_first);
        dr_str_addf(&q->text, "%s IS %sNULL", c->quoted, wants_nulls ? "" : "NOT ");
    } else if (!is_at_null) {
        sql_store_add_and(q, is_first);
        sql_store_add_compare(q, c, or_equal ? ">=" : ">", &p->at[equal]);
    }
    return true;
}

void sql_store_add_less(struct dr_sql_script *q, const struct sql_store_column *c,
                        const struct dr_value *v, bool or_equal)
{
    if (v->type == DR_V_NULL) {
        dr_str_addf(&q->text,
                    q->is_pg ? (or_equal ? "1 = 1" : "%s IS NOT NULL")
                             : (or_equal ? "%s IS NULL" : "1 = 0"),
                    c->quoted);
        return;
    }
    bool may_be_null = !q->is_pg && c->is_nullable;
    if (may_be_null) {
        dr_str_addf(&q->text, "(%s IS NULL OR ", c->quoted);
    }
    sql_store_add_compare(q, c, or_equal ? "<=" : "<", v);
    dr_str_add(&q->text, may_be_null ? ")" : "");
}
