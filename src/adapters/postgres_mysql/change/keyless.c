/* SPDX-License-Identifier: Apache-2.0 */
/* Tables without a key: the whole row is its identity, and rows are deleted one at a time.
 * PostgreSQL first tries a whole batch by the positions at which it was read.
 *
 * Identical rows ("twins") may be spread over several batches. An archived row therefore ends with
 * the number of its twins outside the batch, if it has any. Otherwise a rollback would take those
 * for this batch's rows, and restore too few.
 *
 * There is no order to continue in, so one query reads the rows of many batches ahead. A hypertable
 * has the order of its time (hypertable.c), and is read in windows of about one batch. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"

constexpr int AHEAD_ROWS_MAX = 500000;
constexpr size_t AHEAD_BYTES_MAX = 48 * 1024 * 1024;
constexpr int UNLOCKED_TRIES_MAX = 8;

struct sql_store_ahead {
    struct dr_batch *rows; /* a row is its key; the value is PostgreSQL's tableoid and ctid */
    int64_t *later;        /* how many twins of each row come after it */
    uint64_t from, upto;   /* the rows that were handed out last */
    uint64_t token;        /* of the scan that may go on with these rows */
    uint64_t epoch;
    bool has_window;
    bool has_twins;
    bool is_erased; /* all of the last batch, so `later` still holds */
};

void sql_store_forget_lists(struct sql_store *s)
{
    dr_key_list_fini(&s->keys);
    if (s->ahead != nullptr) {
        dr_batch_destroy(s->ahead->rows);
        dr_free(s->ahead->later);
        dr_free(s->ahead);
        s->ahead = nullptr;
    }
}

static enum dr_code decode_row(const struct sql_store_change *c, const struct dr_item *item,
                               struct dr_value *row, struct dr_err *err)
{
    uint32_t count = 0;
    enum dr_code rc =
        dr_values_decode(item->key, item->key_len, row, c->table->archived_count, &count, err);
    if (rc != DR_OK) {
        dr_wrap(err, "a row of %s", c->table->shown);
        return rc;
    }
    return count == c->table->archived_count
               ? DR_OK
               : dr_fail(err, DR_UNSUPPORTED,
                         "table %s has different columns than when its rows were read",
                         c->table->shown);
}

static void add_same_value(struct dr_sql_script *q, const struct sql_store_column *c,
                           const struct dr_value *v)
{
    if (v->type != DR_V_NULL && !sql_store_is_archived_plainly(c)) {
        dr_str_addf(&q->text, "%s = ?", c->read);
        dr_sql_bind(q, v);
        return;
    }
    bool is_plain = c->class == SQL_STORE_INT || (!q->is_pg && c->class == SQL_STORE_DECIMAL) ||
                    (!q->is_pg && c->class == SQL_STORE_FLOAT);
    if (v->type == DR_V_NULL || is_plain) {
        sql_store_add_equal(q, c, v);
        return;
    }
    if (c->class == SQL_STORE_BLOB) {
        dr_str_addf(&q->text, q->is_pg ? "%s = ?::bytea" : "CAST(%s AS BINARY) = ?", c->quoted);
    } else if (q->is_pg) {
        /* Both sides are cast: for char(n) and inet the cast differs from the text that was read.
         */
        dr_str_addf(&q->text, "%s::text COLLATE \"C\" = %s::text", c->quoted, c->param);
    } else {
        dr_str_addf(&q->text, "CAST(CONVERT(%s USING utf8mb4) AS BINARY) = CAST(? AS BINARY)",
                    c->quoted);
    }
    dr_sql_bind(q, v);
}

/* Whether an index could find the column's value, if it were compared in the usual way. */
static bool is_searchable(const struct sql_store_table *t, uint32_t column)
{
    const struct sql_store_column *c = &t->column[column];
    for (uint32_t i = 0; c->class != SQL_STORE_INT && c->is_sortable && i < t->index_count; i++) {
        for (uint32_t k = 0; k < t->index[i].shown.field_count; k++) {
            if (t->index[i].column[k] == (int)column) {
                return sql_store_is_archived_plainly(c) && c->class != SQL_STORE_FLOAT &&
                       (c->class != SQL_STORE_PLAIN || !t->index[i].shown.is_partial);
            }
        }
    }
    return false;
}

static void add_same_row(struct dr_sql_script *q, const struct sql_store_table *t,
                         const struct dr_value *row, bool *is_first)
{
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct sql_store_column *c = &t->column[i];
        if (c->read == nullptr) {
            continue;
        }
        sql_store_add_and(q, is_first);
        add_same_value(q, c, &row[c->archived_at]);
        if (c == t->time || is_searchable(t, i)) {
            sql_store_add_and(q, is_first);
            sql_store_add_equal(q, c, &row[c->archived_at]);
        }
    }
}

/* The length of the tableoid in a position such as 16384(0,1). */
static size_t oid_length(const struct dr_item *position)
{
    const char *text = (const char *)position->value;
    return (size_t)((const char *)memchr(text, '(', position->value_len) - text);
}

static struct dr_value ctid_of(const struct dr_item *position)
{
    const size_t skipped = oid_length(position);
    return (struct dr_value){.type = DR_V_TEXT,
                             .data = (const char *)position->value + skipped,
                             .len = position->value_len - skipped};
}

/* Deletes at most one row with these values. `position` is where the row was seen, or NULL. */
static enum dr_code delete_one(struct sql_store_change *c, const struct dr_value *row,
                               const struct dr_item *position, uint64_t *affected_out,
                               struct dr_err *err)
{
    bool is_first = true;
    const char *from = c->table->from;
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, nullptr, err);
    dr_str_addf(&q.text, "DELETE FROM %s", from);
    if (c->store->is_pg) { /* without a lock, only xmin reveals an update that it has waited for */
        const char *version =
            c->table->skips_locks ? "tableoid, ctid, xmin::text" : "tableoid, ctid";
        dr_str_add(&q.text, " WHERE ");
        if (c->table->time != nullptr) {
            sql_store_add_equal(&q, c->table->time, &row[c->table->time->archived_at]);
            dr_str_add(&q.text, " AND ");
        }
        dr_str_addf(&q.text, "(%s) = (SELECT %s FROM %s", version, version, from);
    }
    if (position != nullptr) {
        sql_store_add_and(&q, &is_first);
        dr_str_add(&q.text, "ctid = ?::tid");
        const struct dr_value ctid = ctid_of(position);
        dr_sql_bind(&q, &ctid);
    }
    add_same_row(&q, c->table, row, &is_first);
    /* The row is compared as text in UTC. It equals a selected row in every column, so an
     * expression of another zone is not asked again. */
    if (c->walk.spec.zone == nullptr) {
        sql_store_add_selection(&q, &c->walk, &is_first);
    }
    DR_TRY(dr_sql_exec(&q, " LIMIT 1%s%s", q.is_pg ? sql_store_lock_words(c) : "",
                       q.is_pg ? ")" : ""));
    *affected_out = q.count;
    return q.count > 1
               ? dr_fail(err, DR_INTERNAL, "%s: %" PRIu64 " rows were deleted instead of one",
                         c->table->shown, q.count)
               : DR_OK;
}

/* The row that was read ahead for this item, or NULL if the batch has another origin. */
static const struct dr_item *find_ahead(const struct sql_store_change *c, uint64_t i)
{
    const struct sql_store_ahead *a = c->store->ahead;
    if (a == nullptr || a->upto - a->from != c->batch->count) {
        return nullptr;
    }
    const struct dr_item *item = &c->batch->item[i];
    const struct dr_item *seen = &a->rows->item[a->from + i];
    return seen->key_len == item->key_len && memcmp(seen->key, item->key, item->key_len) == 0
               ? seen
               : nullptr;
}

static struct dr_value *make_row(const struct sql_store_change *c)
{
    return dr_arena_array(c->arena, c->table->archived_count + 1, sizeof(struct dr_value));
}

static enum dr_code count_identical(struct sql_store_change *c, const struct dr_value *stored,
                                    int64_t *out, struct dr_err *err)
{
    bool is_first = true;
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, nullptr, err);
    dr_str_addf(&q.text, "SELECT count(*) FROM %s", c->table->from);
    add_same_row(&q, c->table, stored, &is_first);
    *out = dr_sql_send_number(&q);
    return q.rc;
}

/* Narrows a statement on a hypertable to the times of the batch. */
static void add_batch_times(struct dr_sql_script *q, const struct sql_store_change *c)
{
    struct dr_sql_times times = {};
    struct dr_value *row = make_row(c);
    for (uint64_t i = 0; c->table->time != nullptr && i < c->batch->count; i++) {
        if (decode_row(c, &c->batch->item[i], row, &(struct dr_err){}) != DR_OK) {
            return;
        }
        dr_sql_times_add(&times, &row[c->table->time->archived_at]);
    }
    sql_store_add_times(q, c->table, &times, &(bool){false});
}

/* False if a row of the batch has no known position. The length of the lists is hidden from the
 * planner, which would otherwise read a whole table instead. */
static bool add_positions(struct dr_sql_script *q, const struct sql_store_change *c)
{
    DR_AUTO(str) struct dr_str ctids = {};
    DR_AUTO(str) struct dr_str positions = {};
    for (uint64_t i = 0; i < c->batch->count; i++) {
        const struct dr_item *seen = find_ahead(c, i);
        if (seen == nullptr) {
            return false;
        }
        const struct dr_value ctid = ctid_of(seen);
        dr_str_addn(&ctids, " ", i > 0);
        dr_str_addn(&ctids, ctid.data, ctid.len);
        dr_str_addn(&positions, " ", i > 0);
        dr_str_addn(&positions, (const char *)seen->value, seen->value_len);
    }
    dr_str_add(&q->text,
               " WHERE ctid = ANY ((SELECT string_to_array(?::text, ' ')::tid[])::tid[])");
    dr_sql_bind_text(q, dr_sql_keep(q, &ctids));
    if (c->table->is_partitioned) {
        dr_str_add(&q->text, " AND (tableoid::text || ctid::text IN (SELECT "
                             "unnest((SELECT string_to_array(?::text, ' '))))) IS TRUE");
        dr_sql_bind_text(q, dr_sql_keep(q, &positions));
    }
    return true;
}

struct deletion {
    struct dr_set awaited; /* how many times the batch has each row that has not come yet */
    struct dr_str text;
    uint64_t matched;
};

static enum dr_code match_deleted(void *arg, const struct dr_value *value, uint32_t count,
                                  struct dr_err *err)
{
    struct deletion *d = arg;
    dr_str_clear(&d->text);
    dr_values_encode(value, count, &d->text);
    if (dr_set_get(&d->awaited, d->text.data, d->text.len) > 0) {
        --*dr_set_put(&d->awaited, d->text.data, d->text.len);
        d->matched++;
    }
    return DR_OK;
}

/* Another row may have taken a position since it was read. So the statement stands only if it has
 * deleted exactly the rows of the batch. It gives up on a row that is in use. The transaction may
 * keep a short lock timeout. */
static enum dr_code delete_by_positions(struct sql_store_change *c, bool *is_done_out,
                                        struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, nullptr, err);
    dr_str_addf(&q.text, "DELETE FROM %s", c->table->from);
    if (!add_positions(&q, c)) {
        return DR_OK;
    }
    add_batch_times(&q, c);
    if (c->walk.spec.zone == nullptr) { /* as in delete_one */
        sql_store_add_selection(&q, &c->walk, &(bool){false});
    }
    dr_str_add(&q.text, " RETURNING ");
    sql_store_add_archived(&q, c->table);
    DR_TRY(dr_sql_command(&q, "SAVEPOINT drover_batch"));
    DR_TRY(dr_sql_limit_lock_waits(q.db, SQL_STORE_PATIENT_MS, err));
    struct deletion d = {};
    for (uint64_t i = 0; i < c->batch->count; i++) {
        ++*dr_set_put(&d.awaited, c->batch->item[i].key, c->batch->item[i].key_len);
    }
    dr_sql_send(&q, match_deleted, &d);
    *is_done_out = dr_sql_ok(&q) && q.count == c->batch->count && d.matched == q.count;
    dr_set_fini(&d.awaited);
    dr_str_fini(&d.text);
    dr_sql_command(&q, *is_done_out ? nullptr : "ROLLBACK TO drover_batch");
    return dr_sql_command(&q, "RELEASE drover_batch");
}

enum dr_code sql_store_keyless_delete(void *change, struct dr_err *err)
{
    struct sql_store_change *c = change;
    assert(dr_sql_is_guarded());
    if (c->range->mask != nullptr) {
        return sql_store_mask_keyless(c, err);
    }
    struct dr_value *row = make_row(c);
    bool are_all_deleted = false;
    if (c->store->is_pg && c->batch->count > 1 && !c->table->described->has_foreign_partition) {
        DR_TRY(delete_by_positions(c, &are_all_deleted, err));
    }
    for (uint64_t i = 0; i < c->batch->count; i++) {
        const struct dr_item *position = c->store->is_pg ? find_ahead(c, i) : nullptr;
        uint64_t affected = are_all_deleted;
        DR_TRY(decode_row(c, &c->batch->item[i], row, err));
        if (affected == 0 && position != nullptr) {
            DR_TRY(delete_one(c, row, position, &affected, err));
        }
        if (affected == 0) {
            DR_TRY(delete_one(c, row, nullptr, &affected, err));
        }
        int64_t left = 0; /* a policy may let this login read a row, and not delete it */
        if (affected == 0 && c->table->described->has_row_security) {
            DR_TRY(count_identical(c, row, &left, err));
        }
        c->tally->erased += affected;
        c->tally->changed += left > 0;
        c->tally->absent += affected == 0 && left == 0;
        c->batch->item[i].has_stayed = affected == 0;
    }
    return DR_OK;
}

enum dr_code sql_store_keyless_erase(struct sql_store_change *c, struct dr_err *err)
{
    struct dr_sql_transaction t = {.lock_wait_ms = c->table->skips_locks ? SQL_STORE_PATIENT_MS : 0,
                                   .change = sql_store_keyless_delete,
                                   .begun = "store.sql.erase.begun"};
    enum dr_code rc = sql_store_transact(c, &t, err);
    for (int i = 1; rc == DR_BUSY && c->table->skips_locks && i < UNLOCKED_TRIES_MAX; i++) {
        dr_err_clear(err); /* the row's holder may have been waiting for one of ours */
        *c->tally = (struct dr_tally){};
        rc = sql_store_transact(c, &t, err);
    }
    DR_TRY(rc);
    if (c->tally->erased == c->batch->count && find_ahead(c, 0) != nullptr) {
        c->store->ahead->is_erased = true;
    }
    return DR_OK;
}

/* ---- reading ahead ---- */

struct reading {
    struct sql_store_change change; /* of the rows, once they are read */
    const struct sql_store_walk *walk;
    const struct dr_sql_times *window;
    struct sql_store_ahead *ahead;
    struct dr_str text;
};

static void add_select(struct dr_sql_script *q, const struct reading *r)
{
    const struct sql_store_walk *w = r->walk;
    bool is_first = true;
    dr_str_add(&q->text, "SELECT ");
    sql_store_add_archived(q, w->table);
    dr_str_add(&q->text, q->is_pg ? ", tableoid::text || ctid::text AS drover_position" : "");
    sql_store_add_from(q, w);
    sql_store_add_selection(q, w, &is_first);
    sql_store_add_times(q, w->table, r->window, &is_first);
    dr_str_add(&q->text, is_first ? " WHERE TRUE" : "");
}

static enum dr_code take_ahead(void *arg, const struct dr_value *value, uint32_t count,
                               struct dr_err *err)
{
    struct reading *r = arg;
    const uint32_t stored = r->walk->table->archived_count;
    if (r->ahead->rows->bytes >= AHEAD_BYTES_MAX) {
        return DR_STOPPED;
    }
    dr_str_clear(&r->text);
    dr_values_encode(value, stored, &r->text);
    return dr_batch_add(r->ahead->rows, r->text.data, r->text.len,
                        count > stored ? value[stored].data : nullptr,
                        count > stored ? value[stored].len : 0, err);
}

static enum dr_code count_twin(void *arg, const struct dr_value *value, uint32_t count,
                               struct dr_err *err)
{
    struct reading *r = arg;
    uint64_t at = 0;
    dr_str_clear(&r->text);
    dr_values_encode(value, r->walk->table->archived_count, &r->text);
    if (sql_store_find_item(&r->change, r->text.data, r->text.len, &at)) {
        r->ahead->later[at]++;
    }
    return DR_OK;
}

/* Puts the size of each group of twins at its first row, and counts down from there. If not all
 * selected rows were read, they are read again for that. */
static enum dr_code count_twins(struct dr_sql_script *q, struct reading *r)
{
    struct sql_store_ahead *a = r->ahead;
    const struct sql_store_change *c = &r->change;
    a->later = dr_calloc(a->rows->count + 1, sizeof *a->later);
    sql_store_change_sort(&r->change, a->rows);
    if (!a->rows->is_end) {
        add_select(q, r);
        add_batch_times(q, c);
        DR_TRY(dr_sql_send(q, count_twin, r));
    }
    for (uint64_t i = 0, first = 0; a->rows->is_end && i < a->rows->count; i++) {
        first = c->is_double[c->sorted[i]] ? first : c->sorted[i];
        a->later[first]++;
    }
    for (uint64_t i = 0; i < a->rows->count; i++) {
        const uint64_t at = c->sorted[i];
        a->later[at] = a->later[c->is_double[at] ? c->sorted[i - 1] : at] - 1;
        a->has_twins = a->has_twins || a->later[at] > 0;
    }
    return DR_OK;
}

/* A rehearsal needs no twins, and counting them reads all selected rows. */
static bool is_brief_scan(const struct dr_budget *budget)
{
    return budget->is_check || budget->is_sample;
}

/* Frees the store's lists, and reads the next rows into a new s->ahead. */
static enum dr_code read_ahead(struct sql_store *s, const struct sql_store_walk *w,
                               const struct dr_sql_times *window, const struct dr_budget *budget,
                               struct dr_err *err)
{
    const bool is_brief = is_brief_scan(budget);
    const uint64_t rows_max = is_brief ? budget->items_max : AHEAD_ROWS_MAX;
    sql_store_forget_lists(s);
    struct sql_store_ahead *a = s->ahead = dr_calloc(1, sizeof *a);
    struct reading r = {.change.table = w->table, .walk = w, .window = window, .ahead = a};
    DR_TRY(dr_batch_create(&a->rows, err));
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    add_select(&q, &r);
    dr_sql_each(&q, take_ahead, &r, " LIMIT %" PRIu64, rows_max);
    a->epoch = w->table->epoch;
    a->has_window = window->is_bounded;
    a->rows->is_end = dr_sql_ok(&q) && a->rows->count < rows_max;
    if (a->rows->bytes >= AHEAD_BYTES_MAX) {
        dr_sql_ignore_error(&q, DR_STOPPED);
    }
    if (dr_sql_ok(&q) && budget->with_values && !is_brief) {
        count_twins(&q, &r);
    }
    sql_store_change_fini(&r.change);
    dr_str_fini(&r.text);
    return q.rc;
}

/* Appends the number of twins outside the batch to the items' values. Those are the twins after the
 * last one in it. */
static enum dr_code note_twins(const struct sql_store_ahead *a, const struct sql_store_table *t,
                               struct dr_batch *batch, struct dr_err *err)
{
    DR_AUTO(change) struct sql_store_change c = {.table = (struct sql_store_table *)t};
    sql_store_change_sort(&c, batch);
    struct dr_value *row = make_row(&c);
    int64_t outside = 0;
    for (uint64_t i = batch->count; i-- > 0;) {
        if (i + 1 == batch->count || !c.is_double[c.sorted[i + 1]]) {
            outside = a->later[a->from + c.sorted[i]];
        }
        if (outside > 0) {
            DR_TRY(
                dr_sql_batch_note_twins(batch, c.sorted[i], outside, row, t->archived_count, err));
        }
    }
    return DR_OK;
}

static enum dr_code hand_out(struct sql_store_ahead *a, const struct dr_budget *budget,
                             struct dr_batch *batch, struct dr_err *err)
{
    a->is_erased = false;
    a->from = a->upto;
    for (; a->upto < a->rows->count && batch->count < budget->items_max; a->upto++) {
        const struct dr_item *row = &a->rows->item[a->upto];
        const size_t value_len = budget->with_values ? row->key_len : 0;
        if (batch->count > 0 && batch->bytes + row->key_len + value_len > budget->bytes_max) {
            break;
        }
        DR_TRY(dr_batch_add(batch, row->key, row->key_len, budget->with_values ? row->key : nullptr,
                            value_len, err));
    }
    return DR_OK;
}

/* ---- scanning ---- */

/* A cursor holds the number of rows returned, and of those selected at the start, so that the walk
 * ends even if they are not erased. Inside a window these count its rows, and its times follow.
 * Between two windows the cursor is a position (position.c), from which a take can go on. */
enum { RETURNED, SELECTED, FIRST_TIME, LAST_TIME, WINDOW_FIELDS, COUNT_FIELDS = FIRST_TIME };

struct progress {
    struct dr_value field[WINDOW_FIELDS];
    bool has_window;
    bool is_last_window;
};

static bool decode_cursor(const struct dr_cursor *from, uint32_t fields, struct progress *out)
{
    struct dr_value v[WINDOW_FIELDS];
    uint32_t count = 0;
    const bool is_good =
        from != nullptr && from->len > 0 &&
        dr_values_decode(from->data, from->len, v, fields, &count, nullptr) == DR_OK &&
        count == fields && v[RETURNED].type == DR_V_INT && v[SELECTED].type == DR_V_INT &&
        v[RETURNED].i >= 0 && v[SELECTED].i >= 0;
    if (is_good) {
        memcpy(out->field, v, fields * sizeof *v);
    }
    return is_good;
}

/* A hypertable may have lost the index that its walk followed. The pass then starts again. */
static enum dr_code enter_table(struct sql_store *s, const struct sql_store_walk *w,
                                const struct dr_cursor *from, struct progress *p,
                                struct dr_err *err)
{
    bool is_first = true;
    if (decode_cursor(from, COUNT_FIELDS, p)) {
        return DR_OK;
    }
    if (from != nullptr && from->len > 0 && w->table->time == nullptr) {
        return dr_fail(err, DR_CORRUPT, "%s: the cursor is damaged or belongs to another scan",
                       w->table->shown);
    }
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    dr_str_add(&q.text, "SELECT count(*)");
    sql_store_add_from(&q, w);
    sql_store_add_selection(&q, w, &is_first);
    p->field[SELECTED].i = dr_sql_send_number(&q);
    return q.rc;
}

/* Sets the window in `p`, from the cursor or else from the server. A new window frees the store's
 * lists. */
static enum dr_code enter_window(struct sql_store *s, const struct sql_store_walk *w,
                                 const struct dr_budget *budget, const struct dr_cursor *from,
                                 struct dr_arena *a, struct progress *p, struct dr_err *err)
{
    struct sql_store_window window;
    const uint64_t rows = budget->items_max < AHEAD_ROWS_MAX ? budget->items_max : AHEAD_ROWS_MAX;
    p->has_window = true;
    if (decode_cursor(from, WINDOW_FIELDS, p)) {
        return DR_OK;
    }
    sql_store_forget_lists(s);
    DR_TRY(sql_store_find_window(s, w, from, rows, a, &window, err));
    p->field[SELECTED].i = window.rows;
    p->field[FIRST_TIME] = window.times.first;
    p->field[LAST_TIME] = window.times.last;
    p->is_last_window = (uint64_t)window.rows < rows;
    return DR_OK;
}

/* Sets the batch's cursor, and whether it is the last. */
static void leave_batch(const struct sql_store_ahead *a, struct progress *p, struct dr_batch *batch)
{
    DR_AUTO(str) struct dr_str text = {};
    p->field[RETURNED].i += (int64_t)batch->count;
    const bool is_over = (a->rows->is_end && a->upto == a->rows->count) ||
                         p->field[RETURNED].i >= p->field[SELECTED].i;
    if (!p->has_window) {
        dr_values_encode(p->field, COUNT_FIELDS, &text);
    } else if (is_over) {
        dr_values_encode(&p->field[LAST_TIME], 1, &text);
    } else {
        dr_values_encode(p->field, WINDOW_FIELDS, &text);
    }
    batch->is_end = is_over && (!p->has_window || p->is_last_window);
    if (batch->count == 0 && !batch->is_end) { /* others have just deleted the window's rows */
        batch->looked = (uint64_t)p->field[SELECTED].i;
    }
    batch->after.len = (uint32_t)text.len;
    memcpy(batch->after.data, text.data, text.len);
}

static enum dr_code scan(struct sql_store *s, const struct dr_range *r,
                         const struct sql_store_walk *w, const struct dr_budget *budget,
                         const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err)
{
    struct progress p = {.field = {{.type = DR_V_INT}, {.type = DR_V_INT}}};
    struct sql_store_walk by_time = *w;
    if (!is_brief_scan(budget) && sql_store_follow_time(s, &by_time, r)) {
        DR_TRY(enter_window(s, &by_time, budget, from, batch->arena, &p, err));
    } else {
        DR_TRY(enter_table(s, w, from, &p, err));
    }
    if (p.has_window && p.field[SELECTED].i == 0) {
        batch->is_end = true;
        batch->after.len = 0;
        return DR_OK;
    }
    const struct dr_sql_times window = {
        .first = p.field[FIRST_TIME], .last = p.field[LAST_TIME], .is_bounded = p.has_window};
    const struct sql_store_ahead *old = s->ahead;
    bool is_fresh = old != nullptr && old->token != 0 && old->token == dr_key_list_token(r, from) &&
                    old->has_window == p.has_window && old->epoch == w->table->epoch &&
                    old->upto < old->rows->count &&
                    (!budget->with_values || old->later != nullptr) &&
                    (old->is_erased || !old->has_twins);
    if (!is_fresh) {
        DR_TRY(read_ahead(s, w, &window, budget, err));
    }
    DR_TRY(hand_out(s->ahead, budget, batch, err));
    if (s->ahead->has_twins && budget->with_values) {
        DR_TRY(note_twins(s->ahead, w->table, batch, err));
    }
    leave_batch(s->ahead, &p, batch);
    s->ahead->token = dr_key_list_token(r, &batch->after);
    return DR_OK;
}

enum dr_code sql_store_keyless_scan(struct sql_store *s, const struct dr_range *r,
                                    const struct sql_store_walk *w, const struct dr_budget *budget,
                                    const struct dr_cursor *from, struct dr_batch *batch,
                                    struct dr_err *err)
{
    const enum dr_code rc = scan(s, r, w, budget, from, batch, err);
    if (rc != DR_OK || batch->count == 0) {
        sql_store_forget_lists(s);
    }
    return rc;
}

enum dr_code sql_store_keyless_probe(struct sql_store_change *c, struct dr_err *err)
{
    struct dr_value *row = make_row(c);
    int64_t left = 0;
    for (uint64_t i = 0; i < c->batch->count; i++) {
        uint64_t at = c->sorted[i];
        if (!c->is_double[at]) {
            DR_TRY(decode_row(c, &c->batch->item[at], row, err));
            DR_TRY(count_identical(c, row, &left, err));
        }
        c->batch->item[at].has_stayed = left > 0;
        c->tally->same += left > 0;
        c->tally->absent += left <= 0;
        left--;
    }
    return DR_OK;
}
