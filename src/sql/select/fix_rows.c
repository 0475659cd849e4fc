/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the selected rows, and stores their names in slices. Runs on the planning thread. */
#include <inttypes.h>
#include <string.h>

#include "base/hash.h"
#include "data/warning.h"
#include "sql/select/fix_private.h"
#include "sql/select/kept.h"
#include "sql/select/purge_spec.h"
#include "store/mask.h"

constexpr int COSTLY_KEYS_MAX = 500;

/* ---- queries ---- */

/* Sends x->sql, and clears it. */
static enum dr_code send_query(struct fixing *x, dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    const char *entered = dr_sqldb_in_transaction(x->db) ? x->selection->zone : nullptr;
    enum dr_code rc = selection_read_values(x->db, entered, x->sql.data, row, arg, err);
    dr_str_clear(&x->sql);
    return rc;
}

static enum dr_code add_count(void *arg, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    *(uint64_t *)arg += (uint64_t)v[0].i;
    return DR_OK;
}

enum dr_code selection_fix_send_count(struct fixing *x, uint64_t *sum, struct dr_err *err)
{
    return send_query(x, add_count, sum, err);
}

void selection_fix_write_count(struct fixing *x, const char *where)
{
    dr_str_addf(&x->sql, "SELECT count(*) FROM %s WHERE ", x->table->quoted);
    dr_sql_add_where(&x->sql, where);
}

/* ---- ending a slice ---- */

enum dr_code selection_fix_take_condition(struct fixing *x, struct selection_slice *slice,
                                          const char *further, const char **out, struct dr_err *err)
{
    dr_arena_reset(x->scratch);
    dr_str_clear(&x->text);
    selection_slice_take(slice, &x->text);
    if (x->ranking.table != nullptr) {
        const char *keys = dr_arena_strdup(x->scratch, x->text.data);
        dr_str_add(&x->text, " AND ");
        selection_add_outranked(&x->ranking, keys, &x->text);
    }
    if (*further != '\0') {
        dr_str_addf(&x->text, " AND (%s)", further);
    }
    return selection_check_own(x->table->dialect, "where, with the keys filled in", x->text.data,
                               x->scratch, out, err);
}

/* The hashes stand apart from the condition, so that a batch finds the rows that it must skip. */
static enum dr_code end_slice_with_values(struct fixing *x, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str unchanged = {}, text = {};
    const char *condition = nullptr;
    if (x->slice.hash != nullptr) {
        selection_slice_take_hashes(&x->slice, &unchanged);
    }
    DR_TRY(selection_fix_take_condition(x, &x->slice, dr_str_text(&x->verdict.asked_again),
                                        &condition, err));
    dr_str_addf(&text, "%s" DR_PURGE_SLICE_SEPARATOR "%s" DR_PURGE_SLICE_SEPARATOR, condition,
                dr_str_text(&unchanged));
    DR_TRY(selection_kept_take(&x->kept, x->scratch, &text, err));
    return dr_spool_add(x->slices, text.data, err);
}

/* Stores the open slice, if it has rows, and begins the next. */
static enum dr_code end_slice(struct fixing *x, struct dr_err *err)
{
    const char *text = nullptr;
    if (x->slice.count == 0) {
        return DR_OK;
    }
    if (x->kept.value_count > 0) {
        return end_slice_with_values(x, err);
    }
    if (x->keys != nullptr) { /* again.c adds the terms later */
        DR_TRY(selection_fix_take_condition(x, &x->slice, "", &text, err));
        return dr_spool_add(x->keys, text, err);
    }
    const char *asked_again = dr_str_text(&x->verdict.asked_again);
    DR_TRY(selection_fix_take_condition(x, &x->slice, asked_again, &text, err));
    return dr_spool_add(x->slices, text, err);
}

static bool is_slice_full(const struct fixing *x)
{
    const bool has_costly_terms = x->keys != nullptr;
    return selection_slice_is_full(&x->slice) || selection_kept_is_full(&x->kept) ||
           (has_costly_terms && x->slice.count >= COSTLY_KEYS_MAX);
}

/* ---- one row ---- */

/* Replaces x->literals with those of the row's name: its key, and then its hashes. */
static enum dr_code write_name(struct fixing *x, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    dr_str_clear(&x->literals);
    for (uint32_t k = 0; k < count; k++) {
        if (v[k].type == DR_V_NULL) {
            return dr_fail(
                err, DR_REFUSED,
                "%s: a selected row has NULL in its key, so the keys cannot be fixed; purge "
                "such rows first, with an expression such as \"id IS NULL\"",
                x->table->name);
        }
        if (k < x->slice.parts) {
            selection_add_literal(x->table, &x->key[k], &v[k], &x->literals);
        } else {
            dr_str_addf(&x->literals, "%" PRId64, v[k].i);
        }
        dr_str_addc(&x->literals, '\0');
    }
    return DR_OK;
}

/* A join gives a row once for each of its partners. They follow each other, and must agree. Copies
 * x->literals to x->last_literals for the next call. */
static enum dr_code check_repetition(struct fixing *x, size_t name_bytes, bool *is_repeated_out,
                                     struct dr_err *err)
{
    const struct dr_str *row = &x->literals;
    const struct dr_str *before = &x->last_literals;
    const bool has_same_name =
        name_bytes <= before->len && memcmp(row->data, before->data, name_bytes) == 0;
    const bool has_same_values =
        has_same_name && row->len == before->len && memcmp(row->data, before->data, row->len) == 0;
    *is_repeated_out = has_same_name;
    if (has_same_name && !has_same_values) {
        return dr_fail(err, DR_REFUSED,
                       "a row of %s has several partners with different values, and the server "
                       "would pick any; narrow the join, or use min() or max()",
                       x->table->name);
    }
    dr_str_clear(&x->last_literals);
    dr_str_addn(&x->last_literals, row->data, row->len);
    return DR_OK;
}

/* Counts the row in x->fixed->rows, unless an earlier part of the list has found it. Returns
 * whether the slice still needs its name. Without a key, identical rows follow each other: each is
 * counted, but they share one name. Updates x->last_row, x->is_last_new and x->seen. */
static bool count_row(struct fixing *x, size_t name_bytes)
{
    const uint64_t hash = dr_fnv1a(DR_FNV_START, x->literals.data, name_bytes);
    const bool is_twin = x->slice.parts == 0 && hash == x->last_row;
    x->last_row = hash;
    if (!is_twin && x->list.may_repeat) {
        x->is_last_new = dr_set_add(&x->seen, &hash, sizeof hash);
    }
    if (x->is_last_new) {
        x->fixed->rows++;
    }
    return x->is_last_new && !is_twin;
}

/* Adds the row in x->literals to the open slice. Its kept values follow the `name_count` literals
 * of its name, which take `name_bytes`. */
static void add_to_slice(struct fixing *x, uint32_t name_count, size_t name_bytes)
{
    const char *literal[DR_KEY_PARTS_MAX + 2];
    const char *next = x->literals.data;
    for (uint32_t k = 0; k < name_count; k++) {
        literal[k] = next;
        next += strlen(next) + 1;
    }
    selection_slice_add(&x->slice, literal);
    if (x->kept.value_count > 0) {
        selection_kept_add(&x->kept, literal, x->literals.data + name_bytes);
    }
}

/* A row has its key, its hashes, and then any kept values. Stores the slice when that is full. */
static enum dr_code take_row(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct fixing *x = arg;
    const uint32_t name_count = count - (uint32_t)x->kept.value_count;
    DR_TRY(write_name(x, v, name_count, err));
    const size_t name_bytes = x->literals.len;
    selection_kept_add_literals(&x->kept, v + name_count, &x->literals);
    if (x->kept.has_query && x->slice.parts > 0) {
        bool is_repeated = false;
        DR_TRY(check_repetition(x, name_bytes, &is_repeated, err));
        if (is_repeated) {
            return DR_OK;
        }
    }
    const bool needs_name = count_row(x, name_bytes);
    if (!needs_name) {
        return DR_OK;
    }
    add_to_slice(x, name_count, name_bytes);
    if (is_slice_full(x)) {
        return end_slice(x, err);
    }
    return DR_OK;
}

/* ---- all rows ---- */

/* Appends the query for the names and kept values of the selected rows to x->sql. */
static void write_rows_query(struct fixing *x, const char *where)
{
    DR_AUTO(str) struct dr_str due = {};
    dr_sql_add_where(&due, x->kept.has_query ? DR_SQL_EVERY_ROW : where);
    if (x->kept.where != nullptr) {
        dr_str_addf(&due, " AND %s", x->kept.where);
    }
    if (x->selection->unmasked != nullptr) {
        dr_str_add(&due, " AND ");
        dr_sql_add_where(&due, x->selection->unmasked);
    }
    if (x->ranking.table != nullptr) {
        DR_AUTO(free) char *reads = dr_asprintf("%s%s", x->reads.data, x->kept.reads);
        DR_AUTO(free) char *names = dr_asprintf("%s%s", x->read_names.data, x->kept.read_names);
        selection_add_ranked_query(&x->ranking, reads, names, due.data, &x->sql);
    } else {
        dr_str_addf(&x->sql, "SELECT %s%s FROM %s WHERE %s ORDER BY %s", x->reads.data,
                    x->kept.reads, x->kept.from, due.data,
                    x->kept.is_in_order ? DR_SQL_KEPT_PLACE : x->order.data);
    }
    if (x->selection->pinned_max > 0) {
        dr_str_addf(&x->sql, " LIMIT %" PRIu64, x->selection->pinned_max);
    }
}

enum dr_code selection_fix_collect(struct fixing *x, const char *where, struct dr_err *err)
{
    write_rows_query(x, where);
    DR_TRY(send_query(x, take_row, x, err));
    DR_TRY(selection_kept_check(&x->kept, err));
    return end_slice(x, err);
}

/* "a IS NULL OR b IS NULL" for the columns in which a mask leaves NULL as it is, or "". */
static const char *write_null_test(struct dr_sql_script *sql, const struct dr_sql_table *t,
                                   const struct dr_masks *masks)
{
    const char *test = "";
    for (uint32_t i = 0; i < masks->count; i++) {
        const struct dr_sql_column *c = dr_sql_table_column(t, masks->mask[i].name);
        const bool leaves_null =
            masks->mask[i].kind != DR_MASK_NULL && masks->mask[i].kind != DR_MASK_NOW;
        if (c != nullptr && c->is_nullable && leaves_null) {
            test =
                dr_sql_format(sql, "%s%s%s IS NULL", test, *test != '\0' ? " OR " : "", c->quoted);
        }
    }
    return test;
}

void selection_fix_warn_of_nulls(const struct fixing *x, const char *where)
{
    const struct dr_sql_selection *s = x->selection;
    if (!s->tells_nulls) {
        return;
    }
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, nullptr, nullptr);
    struct dr_masks masks = {};
    sql.rc = dr_masks_read(s->mask, sql.arena, &masks, nullptr);
    sql.is_verbatim = true;
    const char *test = write_null_test(&sql, x->table, &masks);
    if (*test == '\0') {
        return;
    }
    const enum dr_code rc = selection_enter_zone(x->db, s->zone, sql.arena, nullptr);
    if (rc != DR_OK) {
        return;
    }
    const int64_t found = dr_sql_number(&sql, "SELECT 1 FROM %s WHERE (%s) AND (%s) LIMIT 1",
                                        x->table->quoted, where, test);
    if (found > 0) {
        dr_warn(
            s->warnings, DR_WARN_ITEMS_STAY,
            "a mask leaves NULL in the selected rows where %s; drover sql update can fill it in",
            test);
    }
}
