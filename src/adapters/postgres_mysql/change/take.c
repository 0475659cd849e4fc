/* SPDX-License-Identifier: Apache-2.0 */
/* Erases a batch without reading it first: DELETE ... RETURNING, archive, COMMIT. For a mask, and
 * on MySQL, SELECT ... FOR UPDATE reads the rows, which are then changed by their keys.
 *
 * A batch is a span of one column of the walk's order, with equal values in the columns before it.
 * A query that locks nothing finds where the span ends, mostly in the index alone. If more rows
 * have one value than fit into a batch, the next column divides them.
 *
 * The cost is that the rows stay locked while the archive is synced, and that one row in use fails
 * the whole take. Then, and after most other failures, the caller scans for a few batches.
 *
 * Runs on the connection's thread. */
#include <inttypes.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "base/fault.h"
#include "sql/text/sqltext.h"
#include "sql/walk/sight.h"
#include "store/mask.h"

constexpr int ROWS_MIN = 33;         /* a smaller batch is scanned */
constexpr int UNRETURNED_MIN = 1000; /* a smaller span returns all its keys */
constexpr int SPANS_MAX = 16;        /* that one take tries, if they are empty */
constexpr int BACK_OFF_BATCHES = 8;  /* that are scanned after a take has failed */
constexpr size_t BLOCK_BYTES = 4096;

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
    bool is_inside;      /* the span has the position's values, and varies in the next column */
    struct dr_value end; /* the first value after the span */
    bool has_end;
    bool is_announced; /* the batch's cursor is final, and another thread may read it */
};

/* ---- whether a batch can be taken ---- */

static bool can_lock_without_waiting(const struct sql_store *s)
{
    return s->info->is_mysql && s->info->version >= 80001; /* FOR UPDATE NOWAIT */
}

/* Whether the change could reach other rows than the batch's, by a trigger or a foreign key. */
static bool has_side_effects(const struct sql_store_change *c)
{
    const struct sql_store_table *t = c->table;
    if (c->range->mask != nullptr) {
        return dr_sql_table_fires(t->described, DR_SQL_ON_UPDATE);
    }
    return dr_sql_table_fires(t->described, DR_SQL_ON_DELETE) || t->described->has_hidden_cascade ||
           t->child_count > 0;
}

static bool is_takeable(const struct sql_store_change *c)
{
    const struct sql_store *s = c->store;
    const struct sql_store_table *t = c->table;
    const bool follows_index = c->walk.index != nullptr && !c->walk.is_listed;
    if (!follows_index || !t->is_transactional || t->epoch != c->range->epoch) {
        return false;
    }
    if (!sql_store_can_delete_first(s, t) && !can_lock_without_waiting(s)) {
        return false;
    }
    if (has_side_effects(c)) {
        return false;
    }
    if (c->range->mask == nullptr && !sql_store_may_delete_by_expression(c)) {
        return false;
    }
    /* Under row security, DELETE would silently skip the rows that this login may only read. */
    if (t->described->may_hide_rows) {
        return false;
    }
    /* With a subquery other than in a slice, InnoDB may lock many more rows on its way. */
    return s->is_pg || c->walk.spec.is_slice || !sql_store_has_subquery(&c->walk);
}

/* Sets x->returns_key and x->key_at. The key is read from the archived values where it can be. */
static void locate_key(struct taking *x)
{
    const struct sql_store_table *t = x->change.table;
    x->returns_key = !x->change.has_values && t->key_count > 0;
    for (uint32_t k = 0; k < t->key_count; k++) {
        if (!sql_store_is_archived_plainly(&t->column[t->key[k]])) {
            x->returns_key = true;
        }
    }
    for (uint32_t k = 0; k < t->key_count; k++) {
        x->key_at[k] = x->returns_key ? k : t->column[t->key[k]].archived_at;
    }
}

/* Fills in `x` for the first span. False if the batch must be scanned instead. For a table without
 * a key, it orders the walk by time. */
static bool plan_take(struct taking *x)
{
    struct sql_store_change *c = &x->change;
    if (c->table->key_count == 0) {
        const bool follows_time = sql_store_follow_time(c->store, &c->walk, c->range);
        if (!follows_time) {
            return false;
        }
    }
    /* A pass begins with a scan, because after the first one there is seldom anything left. */
    const bool begins_pass = x->take->from->len == 0 && !c->walk.spec.is_slice;
    if (!is_takeable(c) || begins_pass) {
        return false;
    }
    const enum dr_code rc = sql_store_position_read(&c->walk, x->take->from, &x->position, nullptr);
    if (rc != DR_OK) {
        return false; /* the scan reports a damaged cursor */
    }
    const uint64_t items_max = x->take->budget->items_max;
    x->rows_max = items_max < INT32_MAX ? items_max : INT32_MAX;
    x->is_inside = x->position.count == 0;
    /* In InnoDB a DELETE also locks the rows that its subquery reads. */
    const bool would_lock_more = !c->store->is_pg && sql_store_has_subquery(&c->walk);
    x->locks_first = c->range->mask != nullptr || !sql_store_can_delete_first(c->store, c->table) ||
                     would_lock_more;
    x->returns_rows = true;
    locate_key(x);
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

/* Adds the condition for where the span begins. Returns false, and adds nothing, if the span must
 * be empty. */
static bool add_start(const struct taking *x, struct dr_sql_script *q, bool *is_first)
{
    const struct sql_store_walk *w = &x->change.walk;
    if (!x->is_inside) {
        return sql_store_add_behind(q, w, &x->position, 0, is_first);
    }
    for (uint32_t i = 0; i < x->position.count; i++) {
        sql_store_add_and(q, is_first);
        sql_store_add_equal(q, sql_store_ref(w, i), &x->position.at[i]);
    }
    return true;
}

static enum dr_code keep_end(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct taking *x = arg;
    sql_store_copy_value(x->change.arena, value, &x->end);
    x->has_end = true;
    return DR_OK;
}

/* Sets x->end to the value that follows the next rows_max rows, and x->has_end if there is one. The
 * query leaves out the bounds on the table's key, which the index may not hold. That can only make
 * the span shorter. */
static enum dr_code find_end(struct taking *x, struct dr_err *err)
{
    struct sql_store_walk w = x->change.walk;
    bool is_first = true;
    if (w.spec.last.parts > 1) {
        w.spec.last.parts = 1;
    }
    w.spec.last_row.parts = 0;
    x->has_end = false;
    if (w.spec.is_slice && x->rows_max >= DR_PURGE_SLICE_KEYS_MAX) {
        return DR_OK; /* the whole slice fits */
    }
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(x->change.store, &w, err);
    q.must_not_sort = w.spec.must_not_sort;
    dr_str_add(&q.text, "SELECT ");
    sql_store_add_read(&q, span_column(x));
    sql_store_add_from(&q, &w);
    const bool may_have_rows = add_start(x, &q, &is_first);
    if (!may_have_rows) {
        return DR_OK;
    }
    sql_store_add_selection(&q, &w, &is_first);
    return dr_sql_each(&q, keep_end, x, " ORDER BY %s LIMIT 1 OFFSET %" PRIu64,
                       span_column(x)->quoted, x->rows_max);
}

/* Adds a returned row to the batch. DR_STOPPED if it does not fit: more rows than were counted have
 * come into the span, or they are larger than expected. */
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
        const struct dr_value *archived = x->returns_key ? value + c->table->key_count : value;
        dr_values_encode(archived, c->table->archived_count, &c->text);
    }
    if (batch->count == x->rows_max ||
        batch->bytes + c->key_text.len + c->text.len > x->take->budget->bytes_max) {
        return DR_STOPPED;
    }
    return dr_batch_add(batch, c->key_text.data, c->key_text.len,
                        c->has_values ? c->text.data : nullptr, c->text.len, err);
}

static void add_returned(struct taking *x, struct dr_sql_script *q)
{
    if (x->returns_key) {
        sql_store_add_looked_columns(&x->change, q);
    } else {
        sql_store_add_archived(q, x->change.table);
    }
}

/* Deletes the span's rows, or with locks_first only locks them, and adds them to the batch. Without
 * returns_rows it counts them in x->unreturned instead. DR_STOPPED if there are too many. */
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
    const bool may_have_rows = add_start(x, &q, &is_first);
    if (!may_have_rows) {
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
        DR_TRY(dr_sql_send(&q, nullptr, nullptr));
        x->unreturned = q.count;
        return q.count > x->rows_max ? DR_STOPPED : DR_OK;
    }
    dr_str_add(&q.text, " RETURNING ");
    add_returned(x, &q);
    return dr_sql_send(&q, keep_row, x);
}

/* PostgreSQL sorts NULL last, and no comparison with a value finds those rows. */
static bool has_nulls_left(const struct taking *x)
{
    const struct sql_store_position *p = &x->position;
    if (!x->change.store->is_pg || !span_column(x)->is_nullable || x->is_inside) {
        return false;
    }
    return p->is_before || p->at[level_of(x)].type != DR_V_NULL;
}

/* Moves x->position past the span, and sets x->is_inside for the next one. After an empty span, its
 * end may be a value with many rows, which the next column must divide. */
static void leave_span(struct taking *x)
{
    struct sql_store_position *p = &x->position;
    const uint32_t level = level_of(x);
    const bool column_has_more = x->has_end || has_nulls_left(x);
    p->is_before = column_has_more;
    p->count = column_has_more ? level + 1 : level;
    p->at[level] = x->has_end ? x->end : (struct dr_value){.type = DR_V_NULL};
    x->is_inside = column_has_more && p->count < x->change.walk.ref_count;
}

/* Without an end, the DELETE of a walk that its expression does not bound would go through all the
 * rest of the table. InnoDB locks each row that it passes. */
static bool is_bounded(const struct taking *x)
{
    const char *where = x->change.walk.spec.where;
    return x->has_end || level_of(x) > 0 ||
           (where != nullptr && dr_sql_has_name(where, span_column(x)->name));
}

/* Without an archive only the first rows of a long span return their keys: after a lost COMMIT they
 * tell what became of all. This deletes those rows, narrows `x` to the rest of the span, and clears
 * x->returns_rows if there were any. */
static enum dr_code take_witnesses(struct taking *x, struct dr_err *err)
{
    const struct sql_store_change *c = &x->change;
    const uint64_t rows_max = x->rows_max;
    const struct dr_value end = x->end;
    const bool needs_all_rows = c->has_values || x->locks_first || c->walk.spec.is_slice;
    const bool is_long = x->has_end && rows_max >= UNRETURNED_MIN;
    if (needs_all_rows || !is_long) {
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
 * much of a batch on planning. Writes the batch's cursor early, and sets x->is_announced. */
static void announce_end(struct taking *x)
{
    const bool is_wanted = x->take->after_reading != nullptr && x->change.table->time != nullptr;
    if (!is_wanted || x->locks_first || !x->has_end || x->is_inside) {
        return;
    }
    const bool ends_at_start = dr_value_compare(&x->position.at[level_of(x)], &x->end) == 0;
    if (ends_at_start) {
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

/* Takes spans until one has rows, and moves x->position past them. The batch may stay empty.
 * DR_BUSY if the rows lie so far apart that finding them takes half the batch's time. */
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

/* Deletes, masks or updates the rows that take_span has locked, after calling after_reading. An
 * update empties the batch and refills it with the changed rows. DR_CONFLICT if a row stays. */
static enum dr_code change_locked(struct taking *x, struct dr_err *err)
{
    struct sql_store_change *c = &x->change;
    const struct dr_batch *batch = x->take->batch;
    if (x->take->after_reading != nullptr) {
        x->take->after_reading(x->take->arg);
    }
    c->batch = batch;
    DR_TRY(sql_store_decode_keys(c, err));
    for (uint64_t i = 0; i < batch->count; i++) {
        c->state[i] = SQL_STORE_SAME;
    }
    DR_TRY(sql_store_change_same(c, c->sorted, batch->count, err));
    for (uint64_t i = 0; i < batch->count; i++) {
        if (batch->item[i].has_stayed) {
            return DR_CONFLICT;
        }
    }
    return DR_OK;
}

/* Fills the batch with its rows, schema and cursor, and deletes, masks or updates those rows. An
 * update leaves only the changed ones in the batch. Abandons the transaction if there are none. */
static enum dr_code delete_batch(void *arg, struct dr_err *err)
{
    struct taking *x = arg;
    struct sql_store_change *c = &x->change;
    struct dr_batch *batch = x->take->batch;
    DR_TRY(take_next(x, err));
    DR_TRY(sql_store_abandon_if(c, batch->count == 0));
    if (c->has_values) {
        DR_TRY(sql_store_set_schema(c->store, c->table, batch, err));
    }
    dr_mask_note_schema(c->range, batch);
    batch->may_read_on = !c->store->info->is_pooled; /* a pool may keep a connection waiting */
    if (!x->is_announced) {
        const bool has_cursor = sql_store_position_write(&c->walk, &x->position, &batch->after);
        if (!has_cursor) {
            return DR_UNSUPPORTED;
        }
    }
    if (x->locks_first) {
        DR_TRY(change_locked(x, err));
    }
    DR_TRY(sql_store_abandon_if(c, batch->count == 0)); /* an update has skipped them all */
    if (batch->is_end) {
        DR_TRY(dr_sql_sight_check_spec(c->store->db, c->table->described, c->range->spec, err));
    }
    return DR_OK;
}

/* Sets the take's results and the table's was_walked, and has the caller archive the batch before
 * the commit. */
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

/* Runs the transaction, and commits. If it fails before the hand-over, the store's takes_skipped
 * has the next batches scanned, and only DR_UNREACHABLE and DR_NOMEM are reported. */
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

static enum dr_code plan_and_take(struct taking *x, struct dr_err *err)
{
    struct sql_store_change *c = &x->change;
    DR_TRY(sql_store_walk_plan(c->store, c->range, c->arena, &c->walk, err));
    c->table = c->walk.table;
    const bool is_planned = plan_take(x);
    if (!is_planned) {
        return DR_OK;
    }
    /* Looking for the end of the last span would read the rest of the table in vain. */
    if (x->take->budget->is_last && !is_bounded(x)) {
        return DR_OK;
    }
    if (c->has_values) {
        DR_TRY(sql_store_select_restorable(c->store, &c->walk, err));
    }
    return take_batch(x, err);
}

/* Takes and commits one batch as delete_batch describes. Leaves take->count at 0 if the batch must
 * be scanned. Counts s->takes_skipped down, or sets it after a failure. */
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
    const enum dr_code rc = plan_and_take(&x, err);
    sql_store_change_fini(c);
    return rc;
}

/* ---- an update that cannot be taken unread ---- */

static enum dr_code lock_scanned(void *change, struct dr_err *err)
{
    return sql_store_lock_all(change, err);
}

/* Refills the batch with the updated rows. Abandons the transaction if there are none. */
static enum dr_code update_scanned(void *arg, struct dr_err *err)
{
    struct sql_store_change *c = arg;
    DR_TRY(sql_store_update_same(c, err));
    return sql_store_abandon_if(c, c->batch->count == 0);
}

/* The new values of an update are known only inside its transaction, so it takes what it scans.
 * Resets take->batch, leaves the changed rows in it, and commits. */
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
    range.updated = dr_mask_is_update(r->mask) ? take->batch : nullptr;
    enum dr_code rc = take_unread(impl, &range, take, err);
    /* A take that was begun early only tries the shortcut. */
    const bool may_scan = range.updated != nullptr && take->after_reading == nullptr;
    if (rc == DR_OK && take->count == 0 && may_scan) {
        rc = take_scanned(impl, &range, take, err);
    }
    if (rc != DR_OK) {
        sql_store_table_forget(impl, r->collection);
    }
    return rc;
}
