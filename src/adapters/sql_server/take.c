/* SPDX-License-Identifier: Apache-2.0 */
/* Erases a batch without reading it first: DELETE ... RETURNING, archive, COMMIT.
 *
 * A window of n consecutive values of an integer key holds at most n rows, so windows as wide as
 * the rest of the budget fill a batch without ever exceeding it. That pays while the selected rows
 * lie close together. Elsewhere, and where rows are locked, the caller scans. */
#include <string.h>

#include "adapters/sql_server/sql_private.h"
#include "base/fault.h"
#include "base/words.h"
#include "sql/text/sqltext.h"

enum {
    FIRST_WINDOW = 32, /* without an archive, so that few keys are returned */
    WINDOWS_MAX = 32,
    DENSE_ONE_IN = 8,     /* end the batch when fewer keys match */
    FULL_BUT_ONE_IN = 16, /* a batch this close to its limit is full */
    BACK_OFF_BATCHES = 8,
    BLOCK_BYTES = 4096,
};

struct taking {
    struct sql_store_change change;
    struct dr_take *take;
    int64_t at;            /* everything up to this key is deleted */
    int64_t last;          /* the walk ends with this key */
    uint32_t key_position; /* among the returned columns */
    uint64_t rows_max;
    uint64_t rows;
};

static bool has_integer_key(const struct sql_store_table *t)
{
    const struct sql_store_column *key = &t->column[t->key[0]];
    return t->key_count == 1 && key->class == SQL_STORE_INT && !key->is_bool &&
           !key->is_generated && !dr_starts_with(key->type, "year");
}

/* A subquery or a list of keys would be evaluated again for every window. */
static bool is_plain(const struct sql_store_change *c)
{
    const struct sql_store_table *t = c->table;
    const char *where = c->walk.spec.where;
    return c->walk.is_by_key && has_integer_key(t) && sql_store_can_delete_first(c->store, t) &&
           t->epoch == c->range->epoch && !dr_sql_table_fires(t->described, DR_SQL_ON_DELETE) &&
           !t->described->has_hidden_cascade && t->child_count == 0 && !c->walk.spec.is_slice &&
           sql_store_may_delete_by_expression(c) &&
           (where == NULL || !dr_sql_has_name(where, "select")) &&
           (t->legal.held == NULL || !sql_store_has_subquery(&c->walk));
}

static bool plan_windows(struct taking *x)
{
    const struct dr_budget *budget = x->take->budget;
    const struct dr_cursor *from = x->take->from;
    struct dr_err ignored = {0}; /* the scan reports a damaged cursor */
    struct dr_value at = {0};
    uint32_t count = 0;
    if (!is_plain(&x->change) ||
        dr_values_decode(from->data, from->len, &at, 1, &count, &ignored) != DR_OK || count != 1 ||
        at.type != DR_V_INT) {
        return false;
    }
    x->at = at.i;
    x->last = INT64_MAX;
    struct dr_bound *last = &x->change.walk.spec.last;
    if (last->parts == 1 && last->part[0].type == DR_V_INT) {
        x->last = last->part[0].i;
        last->parts = 0; /* the windows end there, which saves a comparison for every row */
    }
    x->rows_max = budget->items_max < INT32_MAX ? budget->items_max : INT32_MAX;
    if (budget->with_values) {
        const struct sql_store_column *key = &x->change.table->column[x->change.table->key[0]];
        if (!sql_store_is_archived_plainly(key)) {
            return false;
        }
        x->key_position = key->archived_at;
        uint64_t row_bytes = x->change.table->row_bytes;
        uint64_t fit = budget->bytes_max / row_bytes / 4 * 3;
        x->rows_max = fit < x->rows_max ? fit : x->rows_max;
    }
    return x->at < x->last && x->rows_max > FIRST_WINDOW;
}

static enum dr_code keep_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct taking *x = arg;
    struct sql_store_change *c = &x->change;
    struct dr_batch *batch = x->take->batch;
    dr_str_clear(&c->key_text);
    dr_str_clear(&c->text);
    dr_values_encode(value + x->key_position, 1, &c->key_text);
    if (c->has_values) {
        dr_values_encode(value, c->table->archived_count, &c->text);
    }
    if (batch->bytes + c->key_text.len + c->text.len > x->take->budget->bytes_max) {
        return DR_STOPPED;
    }
    x->rows++;
    return dr_batch_add(batch, c->key_text.data, c->key_text.len,
                        c->has_values ? c->text.data : NULL, c->text.len, err);
}

/* Without an archive only the first rows return their keys: after a lost COMMIT they tell what
 * became of all. */
static enum dr_code delete_window(struct taking *x, int64_t width, struct dr_err *err)
{
    struct sql_store_change *c = &x->change;
    const char *key = c->table->column[c->table->key[0]].quoted;
    const char *param = c->store->is_pg ? "?::bigint" : "?";
    bool is_first = false;

    DR_AUTO(script) struct dr_sql_script q = sql_store_script(c->store, &c->walk, err);
    sql_store_add_delete(c, &q);
    dr_str_addf(&q.text, " WHERE %s > %s AND %s <= %s", key, param, key, param);
    dr_sql_bind_int(&q, x->at);
    x->at += width;
    dr_sql_bind_int(&q, x->at);
    sql_store_add_selection(&q, &c->walk, &is_first);
    sql_store_add_delete_order(&q, c->table, x->rows_max);
    if (c->has_values || x->rows == 0) {
        dr_str_add(&q.text, " RETURNING ");
        if (c->has_values) {
            sql_store_add_archived(&q, c->table);
        } else {
            sql_store_add_read_key(&q, c->table);
        }
        return dr_sql_send(&q, keep_row, x);
    }
    DR_TRY(dr_sql_send(&q, NULL, NULL));
    x->rows += q.count;
    return DR_OK;
}

/* Locks the definition and checks it first: after a change of engine a DELETE could not be undone.
 */
static enum dr_code hold_definition(struct sql_store_change *c, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, NULL, err);
    DR_TRY(dr_sql_exec(&q, "SELECT 1 FROM %s LIMIT 0 FOR UPDATE", c->table->from));
    return sql_store_check_epoch(c, err);
}

/* DR_STOPPED when there was nothing to delete nearby. */
static enum dr_code delete_windows(struct taking *x, struct dr_err *err)
{
    dr_mono_ms started = dr_mono_now();
    uint64_t keys = 0;
    bool is_pg = x->change.store->is_pg;
    DR_TRY(is_pg ? sql_store_limit_lock_waits(x->change.store, err)
                 : hold_definition(&x->change, err));
    for (int i = 0; i < WINDOWS_MAX && x->at < x->last; i++) {
        uint64_t width = x->rows_max - x->rows;
        if (!x->change.has_values && x->rows == 0 && keys + FIRST_WINDOW < width) {
            width = keys + FIRST_WINDOW;
        }
        uint64_t keys_left = (uint64_t)x->last - (uint64_t)x->at;
        width = width < keys_left ? width : keys_left;
        DR_TRY(delete_window(x, (int64_t)width, err));
        keys += width;
        if (x->rows_max - x->rows <= x->rows_max / FULL_BUT_ONE_IN) {
            x->take->batch->looked = x->rows_max;
            break;
        }
        if (keys >= x->rows_max && x->rows * DENSE_ONE_IN < keys) {
            x->change.store->takes_skipped = BACK_OFF_BATCHES;
            break;
        }
        if ((uint64_t)(dr_mono_now() - started) >= x->take->budget->ms_max) {
            break;
        }
    }
    if (x->rows == 0) {
        return DR_STOPPED;
    }
    return is_pg ? sql_store_check_epoch(&x->change, err) : DR_OK;
}

static enum dr_code hand_over(struct taking *x, struct dr_err *err)
{
    struct sql_store_change *c = &x->change;
    struct dr_batch *batch = x->take->batch;
    dr_str_clear(&c->key_text);
    dr_values_encode(&(struct dr_value){.type = DR_V_INT, .i = x->at}, 1, &c->key_text);
    batch->after.len = (uint32_t)c->key_text.len;
    memcpy(batch->after.data, c->key_text.data, c->key_text.len);
    if (c->has_values) {
        c->table->row_bytes = batch->bytes / batch->count + 1;
        DR_TRY(sql_store_set_schema(c->store, c->table, batch, err));
    }
    x->take->count = x->rows;
    DR_TRY(dr_fault_pass("store.sql.take.deleted", err));
    return x->take->before_commit(x->take->arg, err);
}

static enum dr_code take_batch(struct taking *x, struct dr_err *err)
{
    struct sql_store_change *c = &x->change;
    DR_TRY(dr_sqldb_begin(c->store->db, err));
    sql_store_remember_table(c->store, c->range->collection);
    enum dr_code rc = delete_windows(x, err);
    if (rc == DR_OK) {
        return sql_store_end_change(c, hand_over(x, err), err);
    }
    dr_sqldb_rollback(c->store->db);
    c->store->takes_skipped = BACK_OFF_BATCHES;
    if (rc == DR_UNREACHABLE || rc == DR_NOMEM) {
        return rc;
    }
    dr_err_clear(err); /* scan and erase will avoid or report it */
    return DR_OK;
}

enum dr_code sql_store_take(void *impl, const struct dr_range *r, struct dr_take *take,
                            struct dr_err *err)
{
    struct sql_store *s = impl;
    struct taking x = {.change = {.store = s, .range = r, .has_values = take->budget->with_values},
                       .take = take};
    struct sql_store_change *c = &x.change;
    if (s->takes_skipped > 0) {
        s->takes_skipped--;
        return DR_OK;
    }
    if (take->from->len == 0 || r->access != DR_BY_SCAN || r->mask != NULL) {
        return DR_OK;
    }
    c->arena = dr_arena_create(BLOCK_BYTES);
    enum dr_code rc = sql_store_walk_plan(s, r, c->arena, &c->walk, err);
    c->table = c->walk.table;
    /* With an archive it builds on what a scan has found out about the table. Under row security,
     * DELETE would silently pass over the rows that this login may only read. */
    bool is_ready = rc == DR_OK && !c->table->described->may_hide_rows &&
                    (!c->has_values || c->table->row_bytes > 0);
    if (is_ready && c->has_values) {
        rc = sql_store_select_restorable(s, &c->walk, err);
    }
    if (is_ready && rc == DR_OK && plan_windows(&x)) {
        rc = take_batch(&x, err);
    }
    sql_store_change_fini(c);
    return rc;
}
