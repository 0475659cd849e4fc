/* SPDX-License-Identifier: Apache-2.0 */
/* Erases a batch without reading it first: DELETE ... RETURNING, archive, COMMIT. For a mask, and
 * on MySQL, SELECT ... FOR UPDATE reads the rows, which are then changed by their keys.
 *
 * A batch is a span of one column of the walk's order, with equal values in the columns before it.
 * A query that locks nothing finds where the span ends, mostly in the index alone. If more rows
 * have one value than fit into a batch, the next column divides them.
 *
 * Where rows are locked, and after any other failure, the caller scans. */
#include <inttypes.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "base/fault.h"
#include "sql/text/sqltext.h"
#include "sql/walk/sight.h"
#include "store/mask.h"

enum {
    ROWS_MIN = 33,
    UNRETURNED_MIN = 1000,
    SPANS_MAX = 16,
    BACK_OFF_BATCHES = 8,
    BLOCK_BYTES = 4096
};

struct taking {
    struct sql_store_change change; /* first, because the phases get its address */
    struct dr_take *take;
    uint64_t rows_max;   /* of the span */
    uint64_t unreturned; /* rows that were deleted without being returned */
    bool locks_first;    /* it reads with SELECT ... FOR UPDATE, and changes the rows by key */
    bool returns_rows;
    uint32_t key_at[DR_KEY_PARTS_MAX];  /* among the returned columns */
    bool returns_key;                   /* in columns of its own, in front of the archived ones */
    struct sql_store_position position; /* where the span begins */
    bool is_inside;                     /* the span has all values of the place, and divides them */
    struct dr_value end;                /* the first value after the span */
    bool has_end;
    bool is_announced; /* the batch's cursor is final, and another thread may read it */
};

/* With a subquery other than in a slice, InnoDB may lock many more rows on its way. Under row
 * security, DELETE would silently pass over the rows that this login may only read. */
static bool is_plain(const struct sql_store_change *c)
{
    const struct sql_store *s = c->store;
    const struct sql_store_table *t = c->table;
    const bool is_mask = c->range->mask != NULL;
    return c->walk.index != NULL && !c->walk.is_listed && t->is_transactional &&
           (sql_store_can_delete_first(s, t) || (s->info->is_mysql && s->info->version >= 80001)) &&
           t->epoch == c->range->epoch &&
           !dr_sql_table_fires(t->described, is_mask ? DR_SQL_ON_UPDATE : DR_SQL_ON_DELETE) &&
           (is_mask || (!t->described->has_hidden_cascade && t->child_count == 0 &&
                        sql_store_may_delete_by_expression(c))) &&
           !t->described->may_hide_rows &&
           (s->is_pg || c->walk.spec.is_slice || !sql_store_has_subquery(&c->walk));
}

/* A pass begins with a scan, because after the first one there is seldom anything left. The scan
 * also reports a damaged cursor. */
static bool plan_take(struct taking *x)
{
    const struct sql_store_change *c = &x->change;
    const struct sql_store_table *t = c->table;
    if (t->key_count == 0 && !sql_store_follow_time(c->store, &x->change.walk, c->range)) {
        return false;
    }
    if (!is_plain(c) || (x->take->from->len == 0 && !c->walk.spec.is_slice) ||
        sql_store_position_read(&c->walk, x->take->from, &x->position, NULL) != DR_OK) {
        return false;
    }
    x->rows_max = x->take->budget->items_max < INT32_MAX ? x->take->budget->items_max : INT32_MAX;
    x->is_inside = x->position.count == 0;
    /* In InnoDB a DELETE also locks the rows that its subquery reads. */
    x->locks_first = c->range->mask != NULL || !sql_store_can_delete_first(c->store, t) ||
                     (!c->store->is_pg && sql_store_has_subquery(&c->walk));
    x->returns_rows = true;
    x->returns_key = !c->has_values && t->key_count > 0;
    for (uint32_t k = 0; k < t->key_count; k++) {
        x->returns_key |= !sql_store_is_archived_plainly(&t->column[t->key[k]]);
    }
    for (uint32_t k = 0; k < t->key_count; k++) {
        x->key_at[k] = x->returns_key ? k : t->column[t->key[k]].archived_at;
    }
    return x->rows_max >= ROWS_MIN;
}

/* ---- spans ---- */

/* Which column of the order varies in the span. */
static uint32_t level_of(const struct taking *x)
{
    return x->is_inside ? x->position.count : x->position.count - 1;
}

static const struct sql_store_column *span_column(const struct taking *x)
{
    return sql_store_ref(&x->change.walk, level_of(x));
}

/* Returns false, and adds nothing, if the span must be empty. */
static bool add_start(const struct taking *x, struct dr_sql_script *q, bool *is_first)
{
    const struct sql_store_walk *w = &x->change.walk;
    for (uint32_t i = 0; x->is_inside && i < x->position.count; i++) {
        sql_store_add_and(q, is_first);
        sql_store_add_equal(q, sql_store_ref(w, i), &x->position.at[i]);
    }
    return x->is_inside || sql_store_add_behind(q, w, &x->position, 0, is_first);
}

static enum dr_code keep_end(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct taking *x = arg;
    sql_store_copy_value(x->change.arena, value, &x->end);
    x->has_end = true;
    return DR_OK;
}

/* It leaves out the bounds on the table's key, which the index may not hold. That can only make the
 * span shorter. */
static enum dr_code find_end(struct taking *x, struct dr_err *err)
{
    struct sql_store_walk w = x->change.walk;
    bool is_first = true;
    w.spec.last.parts = w.spec.last.parts > 0;
    w.spec.last_row.parts = 0;
    x->has_end = false;
    if (w.spec.is_slice && x->rows_max >= DR_PURGE_SLICE_KEYS_MAX) {
        return DR_OK;
    }
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(x->change.store, &w, err);
    q.must_not_sort = w.spec.must_not_sort;
    dr_str_add(&q.text, "SELECT ");
    sql_store_add_read(&q, span_column(x));
    sql_store_add_from(&q, &w);
    if (!add_start(x, &q, &is_first)) {
        return DR_OK;
    }
    sql_store_add_selection(&q, &w, &is_first);
    return dr_sql_each(&q, keep_end, x, " ORDER BY %s LIMIT 1 OFFSET %" PRIu64,
                       span_column(x)->quoted, x->rows_max);
}

/* More rows than were counted have come into the span, or they are larger than expected. */
static enum dr_code keep_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct taking *x = arg;
    struct sql_store_change *c = &x->change;
    struct dr_batch *batch = x->take->batch;
    struct dr_value key[DR_KEY_PARTS_MAX];
    dr_str_clear(&c->key_text);
    dr_str_clear(&c->text);
    for (uint32_t k = 0; k < c->table->key_count; k++) {
        key[k] = value[x->key_at[k]];
    }
    if (c->table->key_count > 0) {
        dr_values_encode(key, c->table->key_count, &c->key_text);
    } else {
        dr_values_encode(value, count, &c->key_text);
    }
    if (c->has_values) {
        dr_values_encode(value + (x->returns_key ? c->table->key_count : 0),
                         c->table->archived_count, &c->text);
    }
    if (batch->count == x->rows_max ||
        batch->bytes + c->key_text.len + c->text.len > x->take->budget->bytes_max) {
        return DR_STOPPED;
    }
    return dr_batch_add(batch, c->key_text.data, c->key_text.len,
                        c->has_values ? c->text.data : NULL, c->text.len, err);
}

static void add_returned(struct taking *x, struct dr_sql_script *q)
{
    if (x->returns_key) {
        sql_store_add_looked_columns(&x->change, q);
    } else {
        sql_store_add_archived(q, x->change.table);
    }
}

static enum dr_code take_span(struct taking *x, struct dr_err *err)
{
    struct sql_store_change *c = &x->change;
    bool is_first = true;
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(c->store, &c->walk, err);
    if (x->locks_first) {
        dr_str_add(&q.text, "SELECT ");
        add_returned(x, &q);
        sql_store_add_from(&q, &c->walk);
    } else {
        sql_store_add_delete(c, &q);
    }
    if (!add_start(x, &q, &is_first)) {
        return DR_OK;
    }
    if (x->has_end) {
        sql_store_add_and(&q, &is_first);
        sql_store_add_less(&q, span_column(x), &x->end, false);
    }
    sql_store_add_selection(&q, &c->walk, &is_first);
    if (!q.is_pg) { /* this makes a DELETE follow the index, and one extra row reveals an excess */
        sql_store_add_order(&q, &c->walk, false);
        dr_str_addf(&q.text, " LIMIT %" PRIu64, x->rows_max + 1);
    }
    if (x->locks_first) {
        return dr_sql_each(&q, keep_row, x, " FOR UPDATE NOWAIT");
    }
    if (!x->returns_rows) {
        DR_TRY(dr_sql_send(&q, NULL, NULL));
        x->unreturned = q.count;
        return q.count > x->rows_max ? DR_STOPPED : DR_OK;
    }
    dr_str_add(&q.text, " RETURNING ");
    add_returned(x, &q);
    return dr_sql_send(&q, keep_row, x);
}

/* Moves the place past the span. After an empty span, its end may be a value with many rows. */
static void leave_span(struct taking *x)
{
    struct sql_store_position *p = &x->position;
    const uint32_t level = level_of(x);
    const bool has_nulls_left = x->change.store->is_pg && span_column(x)->is_nullable &&
                                !x->is_inside && (p->is_before || p->at[level].type != DR_V_NULL);
    p->is_before = x->has_end || has_nulls_left;
    p->count = level + p->is_before;
    p->at[level] = x->has_end ? x->end : (struct dr_value){.type = DR_V_NULL};
    x->is_inside = p->is_before && p->count < x->change.walk.ref_count;
}

/* Without an end, the DELETE of a walk that its expression does not bound would go through all the
 * rest of the table. InnoDB locks each row that it passes. */
static bool is_bounded(const struct taking *x)
{
    const char *where = x->change.walk.spec.where;
    return x->has_end || level_of(x) > 0 ||
           (where != NULL && dr_sql_has_name(where, span_column(x)->name));
}

/* Without an archive only the first rows of a long span return their keys: after a lost COMMIT they
 * tell what became of all. Leaves the rest of the span. */
static enum dr_code take_witnesses(struct taking *x, struct dr_err *err)
{
    const struct sql_store_change *c = &x->change;
    const uint64_t rows_max = x->rows_max;
    const struct dr_value end = x->end;
    if (c->has_values || x->locks_first || c->walk.spec.is_slice || !x->has_end ||
        rows_max < UNRETURNED_MIN) {
        return DR_OK;
    }
    x->rows_max = ROWS_MIN;
    DR_TRY(find_end(x, err));
    if (x->has_end) {
        DR_TRY(take_span(x, err));
        leave_span(x);
        x->is_inside = false;
    }
    x->rows_max = rows_max - x->take->batch->count;
    x->returns_rows = x->take->batch->count == 0;
    x->end = end;
    x->has_end = true;
    return DR_OK;
}

/* Lets the take of the next span begin beside this one's DELETE. On a hypertable the server spends
 * much of a batch on planning. */
static void announce_end(struct taking *x)
{
    const bool is_wanted = x->take->after_reading != NULL && x->change.table->time != NULL;
    if (!is_wanted || x->locks_first || !x->has_end || x->is_inside ||
        dr_value_compare(&x->position.at[level_of(x)], &x->end) == 0) {
        return;
    }
    struct taking left = *x;
    leave_span(&left);
    x->is_announced =
        sql_store_position_write(&x->change.walk, &left.position, &x->take->batch->after);
    if (x->is_announced) {
        x->take->after_reading(x->take->arg);
    }
}

/* Ends with the first span that has rows. DR_BUSY if they lie far apart. */
static enum dr_code take_next(struct taking *x, struct dr_err *err)
{
    const dr_mono_ms until = dr_mono_now() + (dr_mono_ms)(x->take->budget->ms_max / 2);
    struct dr_batch *batch = x->take->batch;
    for (int i = 0; i < SPANS_MAX && batch->count == 0 && !batch->is_end; i++) {
        DR_TRY(find_end(x, err));
        if (dr_mono_now() > until) {
            return DR_BUSY;
        }
        if (!is_bounded(x)) {
            break;
        }
        announce_end(x);
        DR_TRY(take_witnesses(x, err));
        DR_TRY(take_span(x, err));
        if (x->is_announced) {
            break;
        }
        leave_span(x);
        batch->is_end = x->position.count == 0;
    }
    return DR_OK;
}

/* ---- the transaction ---- */

static enum dr_code change_locked(struct taking *x, struct dr_err *err)
{
    struct sql_store_change *c = &x->change;
    const struct dr_batch *batch = x->take->batch;
    if (x->take->after_reading != NULL) {
        x->take->after_reading(x->take->arg);
    }
    c->batch = batch;
    DR_TRY(sql_store_decode_keys(c, err));
    for (uint64_t i = 0; i < batch->count; i++) {
        c->state[i] = SQL_STORE_SAME;
    }
    DR_TRY(sql_store_change_same(c, c->sorted, batch->count, err));
    for (uint64_t i = 0; i < batch->count; i++) {
        DR_TRY(batch->item[i].has_stayed ? DR_CONFLICT : DR_OK);
    }
    return DR_OK;
}

static enum dr_code delete_batch(void *arg, struct dr_err *err)
{
    struct taking *x = arg;
    struct sql_store_change *c = &x->change;
    struct dr_batch *batch = x->take->batch;
    DR_TRY(take_next(x, err));
    DR_TRY(sql_store_abandon_if(c, batch->count == 0));
    DR_TRY(c->has_values ? sql_store_set_schema(c->store, c->table, batch, err) : DR_OK);
    dr_mask_note_schema(c->range, batch);
    batch->may_read_on = !c->store->info->is_pooled; /* a pool may keep a connection waiting */
    if (!x->is_announced && !sql_store_position_write(&c->walk, &x->position, &batch->after)) {
        return DR_UNSUPPORTED;
    }
    DR_TRY(x->locks_first ? change_locked(x, err) : DR_OK);
    DR_TRY(sql_store_abandon_if(c, batch->count == 0)); /* an update has skipped them all */
    return batch->is_end
               ? dr_sql_sight_check_spec(c->store->db, c->table->described, c->range->spec, err)
               : DR_OK;
}

static enum dr_code hand_over(void *arg, struct dr_err *err)
{
    struct taking *x = arg;
    const struct dr_batch *batch = x->take->batch;
    x->change.table->was_walked = batch->is_end;
    x->take->count = batch->count + x->unreturned;
    x->take->is_full = x->has_end;
    DR_TRY(dr_fault_pass("store.sql.take.deleted", err));
    return x->take->before_commit(x->take->arg, err);
}

static enum dr_code take_batch(struct taking *x, struct dr_err *err)
{
    struct sql_store_change *c = &x->change;
    struct dr_sql_transaction t = {
        .lock_wait_ms = SQL_STORE_BRIEF_MS, .change = delete_batch, .before_commit = hand_over};
    const enum dr_code rc = sql_store_transact(c, &t, err);
    if (!t.is_undone) {
        return rc;
    }
    c->store->takes_skipped = rc == DR_OK ? 0 : BACK_OFF_BATCHES;
    if (rc == DR_UNREACHABLE || rc == DR_NOMEM) {
        return rc;
    }
    dr_err_clear(err); /* scan and erase will avoid or report it */
    return DR_OK;
}

static enum dr_code take_unread(struct sql_store *s, const struct dr_range *r, struct dr_take *take,
                                struct dr_err *err)
{
    struct taking x = {.change = {.store = s, .range = r, .has_values = take->budget->with_values},
                       .take = take};
    struct sql_store_change *c = &x.change;
    if (s->takes_skipped > 0) {
        s->takes_skipped--;
        return DR_OK;
    }
    if (r->access != DR_BY_SCAN) {
        return DR_OK;
    }
    c->arena = dr_arena_create(BLOCK_BYTES);
    enum dr_code rc = sql_store_walk_plan(s, r, c->arena, &c->walk, err);
    c->table = c->walk.table;
    /* Looking for the end of the last span would read the rest of the table in vain. */
    const bool is_planned =
        rc == DR_OK && plan_take(&x) && (!take->budget->is_last || is_bounded(&x));
    if (is_planned && c->has_values) {
        rc = sql_store_select_restorable(s, &c->walk, err);
    }
    if (is_planned && rc == DR_OK) {
        rc = take_batch(&x, err);
    }
    sql_store_change_fini(c);
    return rc;
}

static enum dr_code lock_scanned(void *change, struct dr_err *err)
{
    return sql_store_lock_all(change, err);
}

static enum dr_code update_scanned(void *arg, struct dr_err *err)
{
    struct sql_store_change *c = arg;
    DR_TRY(sql_store_update_same(c, err));
    return sql_store_abandon_if(c, c->batch->count == 0);
}

/* The new values of an update are known only inside its transaction, so it takes what it scans. */
static enum dr_code take_scanned(struct sql_store *s, const struct dr_range *r,
                                 struct dr_take *take, struct dr_err *err)
{
    struct taking x = {.take = take};
    struct dr_tally unused;
    dr_batch_reset(take->batch);
    DR_TRY(sql_store_scan(s, r, take->budget, take->from, take->batch, err));
    take->batch->may_read_on = false;
    enum dr_code rc = sql_store_change_init(&x.change, s, r, take->batch, &unused, err);
    if (rc == DR_OK && take->batch->count > 0) {
        struct dr_sql_transaction t = {.lock_wait_ms = SQL_STORE_PATIENT_MS,
                                       .read_takes_locks = true,
                                       .read = lock_scanned,
                                       .change = update_scanned,
                                       .before_commit = hand_over};
        rc = sql_store_transact(&x.change, &t, err);
    }
    sql_store_change_fini(&x.change);
    return rc;
}

enum dr_code sql_store_take(void *impl, const struct dr_range *r, struct dr_take *take,
                            struct dr_err *err)
{
    struct dr_range range = *r;
    range.updated = dr_mask_is_update(r->mask) ? take->batch : NULL;
    enum dr_code rc = take_unread(impl, &range, take, err);
    /* A take that was begun early only tries the shortcut. */
    if (rc == DR_OK && range.updated != NULL && take->count == 0 && take->after_reading == NULL) {
        rc = take_scanned(impl, &range, take, err);
    }
    if (rc != DR_OK) {
        sql_store_table_forget(impl, r->collection);
    }
    return rc;
}
