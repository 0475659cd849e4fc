/* SPDX-License-Identifier: Apache-2.0 */
/* Builds conditions that select exactly what dr_value_compare and dr_filter_match do. That means
 * switching off collations (COLLATE BINARY) and affinity (unary plus, where it would convert), and
 * handling NULL explicitly.
 *
 * "After (1, 2, 3)" in the order (a, b, id) is three index ranges: a = 1 AND b = 2 AND id > 3, then
 * a = 1 AND b > 2, then a > 1. A walk runs them in turn, because an OR would make SQLite read
 * everything between the first and the last. */
#include <assert.h>

#include "adapters/sqlite/sqlite_private.h"

/* Would the column's affinity turn this value into another one before comparing? */
static bool needs_plus(enum sqlite_affinity affinity, const struct dr_value *v)
{
    bool is_numeric = affinity == SQLITE_AFF_NUMERIC || affinity == SQLITE_AFF_INTEGER ||
                      affinity == SQLITE_AFF_REAL;
    switch (v->type) {
    case DR_V_TEXT:
        return is_numeric;
    case DR_V_INT:
    case DR_V_REAL:
        return affinity == SQLITE_AFF_TEXT;
    case DR_V_NULL:
    case DR_V_BLOB:
    case DR_V_MIN:
    case DR_V_MAX:
    case DR_V_TAGGED:
        return false;
    }
    return true;
}

void sqlite_add_ref(struct dr_sql_script *x, const struct sqlite_ref *r, bool with_plus)
{
    dr_str_addf(&x->text, with_plus ? "(+%s)" : "%s", r->sql);
    dr_str_add(&x->text, r->is_binary && r->column >= 0 ? " COLLATE BINARY" : "");
}

static void add_and(struct dr_sql_script *x, bool *is_first)
{
    dr_str_add(&x->text, *is_first ? " WHERE " : " AND ");
    *is_first = false;
}

static void add_compare(struct dr_sql_script *x, const struct sqlite_ref *r, const char *op,
                        const struct dr_value *v)
{
    sqlite_add_ref(x, r, needs_plus(r->affinity, v));
    dr_str_addf(&x->text, " %s ", op);
    sqlite_add_value(x, v);
}

static void add_equal(struct dr_sql_script *x, const struct sqlite_ref *r, const struct dr_value *v)
{
    if (v->type == DR_V_NULL) {
        dr_str_addf(&x->text, "%s IS NULL", r->sql);
    } else {
        add_compare(x, r, "=", v);
    }
}

/* Every value comes after NULL. That is written as a comparison so that an index can serve it: the
 * smallest value is -Infinity, or '' in a TEXT column. */
static void add_after(struct dr_sql_script *x, const struct sqlite_ref *r, const struct dr_value *v)
{
    if (v->type == DR_V_NULL) {
        sqlite_add_ref(x, r, false);
        dr_str_add(&x->text, r->affinity == SQLITE_AFF_TEXT ? " >= ''" : " >= -9e999");
    } else {
        add_compare(x, r, ">", v);
    }
}

static void add_before(struct dr_sql_script *x, const struct sqlite_ref *r,
                       const struct dr_value *v, bool is_inside, bool is_never_null)
{
    if (v->type == DR_V_NULL) {
        dr_str_addf(&x->text, is_inside ? "%s IS NULL" : "0", r->sql);
        return;
    }
    if (!is_never_null) {
        dr_str_addf(&x->text, "(%s IS NULL OR ", r->sql);
    }
    add_compare(x, r, is_inside ? "<=" : "<", v);
    dr_str_add(&x->text, is_never_null ? "" : ")");
}

/* Before the upper bound, parts [part, up_count) of it; those before are equal already. */
static void add_upper(struct dr_sql_script *x, const struct sqlite_walk *w,
                      const struct sqlite_span *s, uint32_t part, bool is_never_null)
{
    uint32_t open = 0;
    for (; part + 1 < s->up_count; part++) {
        add_before(x, &w->ref[part], &s->up[part], true, is_never_null);
        dr_str_add(&x->text, " AND (");
        add_before(x, &w->ref[part], &s->up[part], false, is_never_null);
        dr_str_add(&x->text, " OR (");
        add_equal(x, &w->ref[part], &s->up[part]);
        dr_str_add(&x->text, " AND ");
        is_never_null = false;
        open++;
    }
    add_before(x, &w->ref[part], &s->up[part], s->is_up_inside, is_never_null);
    for (; open > 0; open--) {
        dr_str_add(&x->text, "))");
    }
}

uint32_t sqlite_span_segments(const struct sqlite_span *s)
{
    return s->low_count + s->is_low_inside;
}

bool sqlite_add_segment(struct dr_sql_script *x, const struct sqlite_walk *w,
                        const struct sqlite_span *s, uint32_t number, bool *is_first)
{
    assert(number < sqlite_span_segments(s));
    uint32_t equal = s->low_count + s->is_low_inside - 1 - number;
    bool is_after = equal < s->low_count;
    bool is_bounded = s->has_up;
    uint32_t part = 0; /* the bound's parts before it are equal; only SQLite knows collations */
    for (; is_bounded && part < equal && part < s->up_count && w->ref[part].is_binary; part++) {
        int c = dr_value_compare(&s->low[part], &s->up[part]);
        if (c > 0) {
            return false;
        }
        is_bounded = c == 0;
    }
    if (is_bounded && s->up_count == part) {
        if (!s->is_up_inside) {
            return false;
        }
        is_bounded = false;
    }
    for (uint32_t i = 0; i < equal; i++) {
        add_and(x, is_first);
        add_equal(x, &w->ref[i], &s->low[i]);
    }
    if (is_after) {
        add_and(x, is_first);
        add_after(x, &w->ref[equal], &s->low[equal]);
    }
    if (is_bounded) {
        add_and(x, is_first);
        add_upper(x, w, s, part, is_after && part == equal);
    }
    return true;
}

/* ---- filters ---- */

/* The order operators compare within one class only; NULL drops out by itself. */
static void add_class(struct dr_sql_script *x, const struct sqlite_ref *r, const struct dr_value *v,
                      bool is_upward)
{
    switch (v->type) {
    case DR_V_INT:
    case DR_V_REAL:
        if (is_upward) {
            dr_str_addf(&x->text, " AND typeof(%s) IN ('integer', 'real')", r->sql);
        }
        return;
    case DR_V_TEXT:
        dr_str_addf(&x->text, " AND typeof(%s) = 'text'", r->sql);
        return;
    case DR_V_BLOB:
        if (!is_upward) {
            dr_str_addf(&x->text, " AND typeof(%s) = 'blob'", r->sql);
        }
        return;
    case DR_V_MIN:
    case DR_V_NULL:
    case DR_V_MAX:
    case DR_V_TAGGED:
        return;
    }
}

static void add_in(struct dr_sql_script *x, const struct sqlite_ref *r, const struct dr_term *t)
{
    bool with_plus = false;
    for (uint32_t i = 0; i < t->value_count; i++) {
        with_plus = with_plus || needs_plus(r->affinity, &t->value[i]);
    }
    sqlite_add_ref(x, r, with_plus);
    dr_str_add(&x->text, " IN (");
    for (uint32_t i = 0; i < t->value_count; i++) {
        dr_str_add(&x->text, i == 0 ? "" : ",");
        sqlite_add_value(x, &t->value[i]);
    }
    dr_str_addc(&x->text, ')');
}

static void add_term(struct dr_sql_script *x, const struct sqlite_ref *r, const struct dr_term *t)
{
    switch (t->op) {
    case DR_F_IS_NULL:
        dr_str_addf(&x->text, "%s IS NULL", r->sql);
        return;
    case DR_F_NOT_NULL:
        dr_str_addf(&x->text, "%s IS NOT NULL", r->sql);
        return;
    case DR_F_IN:
        add_in(x, r, t);
        return;
    case DR_F_EQ:
        add_compare(x, r, "=", &t->value[0]);
        return;
    case DR_F_NE:
        add_compare(x, r, "<>", &t->value[0]);
        return;
    case DR_F_LT:
    case DR_F_LE:
        add_compare(x, r, t->op == DR_F_LT ? "<" : "<=", &t->value[0]);
        add_class(x, r, &t->value[0], false);
        return;
    case DR_F_GT:
    case DR_F_GE:
        add_compare(x, r, t->op == DR_F_GT ? ">" : ">=", &t->value[0]);
        add_class(x, r, &t->value[0], true);
        return;
    }
}

void sqlite_add_filter(struct dr_sql_script *x, const struct sqlite_open_table *t,
                       const struct dr_filter *f, bool *is_first)
{
    for (uint32_t i = 0; f != nullptr && i < f->term_count; i++) {
        int column = sqlite_column_find(t, f->term[i].field);
        assert(column >= 0); /* sqlite_filter_check() came first */
        struct sqlite_ref r = {.sql = t->column[column].quoted,
                               .affinity = t->column[column].affinity,
                               .is_binary = true,
                               .column = column};
        add_and(x, is_first);
        add_term(x, &r, &f->term[i]);
    }
}

enum dr_code sqlite_filter_check(const struct sqlite_open_table *t, const struct dr_filter *f,
                                 const char *collection, struct dr_err *err)
{
    for (uint32_t i = 0; f != nullptr && i < f->term_count; i++) {
        const struct dr_term *term = &f->term[i];
        if (sqlite_column_find(t, term->field) < 0) {
            return dr_fail(err, DR_INPUT, "filter: %s has no field \"%s\"", collection,
                           term->field);
        }
        for (uint32_t k = 0; k < term->value_count; k++) {
            enum dr_value_type type = term->value[k].type;
            if (type == DR_V_NULL || type == DR_V_MIN || type == DR_V_MAX) {
                return dr_fail(err, DR_INPUT, "filter: \"%s\" cannot be compared with %s",
                               term->field, type == DR_V_NULL ? "null" : "an open bound");
            }
        }
    }
    return DR_OK;
}
