/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the order of a walk, and scans and counts in it. A scan continues after the values of the
 * last row, never by OFFSET, so that a batch costs what it reads (position.c). */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "sql/text/sqltext.h"
#include "sql/walk/sight.h"

constexpr size_t SCAN_BLOCK_BYTES = 16 * 1024;
constexpr int CLOCK_EVERY_ROWS = 64;
constexpr int FETCH_ROWS_MAX = 50000;
constexpr int FETCH_ROWS_UNKNOWN = 1000;

enum dr_code sql_store_find_node(const char *node, struct dr_err *err)
{
    return strcmp(node, "main") == 0 ? DR_OK
                                     : dr_fail(err, DR_NOT_FOUND,
                                               "there is no node \"%s\"; an SQL server has only "
                                               "\"main\"",
                                               node);
}

/* ---- planning ---- */

/* Returns ref_count if the walk is not ordered by this column. */
static uint32_t find_ref(const struct sql_store_walk *w, int column)
{
    uint32_t i = 0;
    while (i < w->ref_count && w->ref[i] != column) {
        i++;
    }
    return i;
}

static const struct sql_store_index *find_index(const struct sql_store_table *t, const char *name)
{
    for (uint32_t i = 0; name != nullptr && i < t->index_count; i++) {
        if (strcmp(t->index[i].shown.name, name) == 0) {
            return &t->index[i];
        }
    }
    return nullptr;
}

void sql_store_walk_listed(struct sql_store_walk *w, const struct sql_store_index *x)
{
    w->index = x;
    w->is_listed = true;
    w->is_by_key = false;
}

bool sql_store_walk_sparse(struct sql_store_walk *w)
{
    const struct sql_store_index *x = find_index(w->table, w->spec.finding_index);
    if (x == nullptr || !w->is_by_key || w->spec.last.parts != w->table->key_count) {
        return false;
    }
    w->spec.last_row = w->spec.last; /* no planner takes that for a range of the key */
    w->spec.last.parts = 0;
    sql_store_walk_listed(w, x);
    return true;
}

static void follow_index(struct sql_store_walk *w, const struct sql_store_index *x)
{
    const struct sql_store_table *t = w->table;
    w->index = x;
    w->ref_count = 0;
    /* Rows that are equal in the index follow the key, so that must have an order too. */
    w->is_listed = (x->shown.is_partial && !x->is_backward) ||
                   (!x->is_strict && find_index(t, t->key_index)->shown.is_partial);
    for (uint32_t i = 0; i < x->shown.field_count; i++) {
        if (find_ref(w, x->column[i]) == w->ref_count) {
            w->ref[w->ref_count++] = x->column[i];
        }
    }
    for (uint32_t i = 0; (!x->is_strict || w->is_listed) && i < t->key_count; i++) {
        if (find_ref(w, t->key[i]) == w->ref_count) {
            w->ref[w->ref_count++] = t->key[i];
        }
    }
    w->is_by_key = !w->is_listed && w->ref_count == t->key_count &&
                   memcmp(w->ref, t->key, w->ref_count * sizeof w->ref[0]) == 0;
}

static enum dr_code plan_index(struct sql_store_walk *w, const char *name, struct dr_err *err)
{
    const struct sql_store_table *t = w->table;
    const struct sql_store_index *x = find_index(t, name);
    if (x == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "table %s has no index \"%s\"", t->shown, name);
    }
    follow_index(w, x->shown.is_partial ? find_index(t, t->key_index) : x);
    if (x->shown.is_partial) {
        sql_store_walk_listed(w, x);
    }
    return DR_OK;
}

static bool is_key_column(const struct sql_store_table *t, const char *name)
{
    for (uint32_t i = 0; i < t->key_count; i++) {
        if (strcmp(t->column[t->key[i]].name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* The key may continue with the primary key's columns, because a survey stores the whole order. */
static bool begins_with(const struct sql_store_table *t, const struct sql_store_index *x,
                        const struct dr_purge_spec *spec)
{
    bool is_good = x->shown.field_count > 0;
    for (uint32_t i = 0; i < x->shown.field_count; i++) {
        is_good = is_good && t->column[x->column[i]].is_sortable;
    }
    for (uint32_t i = 0; is_good && i < spec->key_count; i++) {
        is_good = i < x->shown.field_count ? strcmp(x->shown.field[i], spec->key[i]) == 0
                                           : is_key_column(t, spec->key[i]);
    }
    return is_good;
}

/* Finds an index that begins with the request's key, preferring a strict and short one. */
static enum dr_code follow_key(struct sql_store_walk *w, struct dr_err *err)
{
    const struct sql_store_table *t = w->table;
    const struct sql_store_index *best = nullptr;
    for (uint32_t i = 0; i < w->spec.key_count; i++) {
        if (sql_store_column_find(t, w->spec.key[i]) < 0) {
            return dr_fail(err, DR_INPUT, "key: table %s has no column \"%s\"", t->shown,
                           w->spec.key[i]);
        }
    }
    for (uint32_t i = 0; i < t->index_count; i++) {
        const struct sql_store_index *x = &t->index[i];
        if (!begins_with(t, x, &w->spec)) {
            continue;
        }
        bool is_better =
            best == nullptr || (x->is_strict && !best->is_strict) ||
            (x->is_strict == best->is_strict && x->shown.field_count < best->shown.field_count);
        if (best != nullptr && x->has_enum != best->has_enum) {
            is_better = best->has_enum;
        }
        if (best != nullptr && x->shown.is_partial != best->shown.is_partial) {
            is_better = best->shown.is_partial;
        }
        best = is_better ? x : best;
    }
    if (best == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "table %s has no index that begins with the key's columns (%s, ...); name "
                       "the columns of an index, or leave the key out",
                       t->shown, w->spec.key[0]);
    }
    follow_index(w, best);
    return DR_OK;
}

enum dr_code sql_store_walk_by_spec(struct sql_store_walk *w, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    w->index = nullptr;
    if (w->table->key_count > 0) {
        rc = w->spec.key_count > 0 ? follow_key(w, err) : plan_index(w, w->table->key_index, err);
    }
    if (w->spec.listed_index != nullptr) {
        sql_store_walk_listed(w, find_index(w->table, w->spec.listed_index));
    }
    return rc;
}

static enum dr_code check_last(const struct sql_store_walk *w, struct dr_err *err)
{
    if (w->spec.last.parts > w->ref_count) {
        return dr_fail(err, DR_INPUT,
                       "last_key: %" PRIu32 " values for a scan of %" PRIu32 " columns of %s",
                       w->spec.last.parts, w->ref_count, w->table->shown);
    }
    for (uint32_t i = 0; i < w->spec.last.parts; i++) {
        enum dr_value_type type = w->spec.last.part[i].type;
        if (type == DR_V_MIN || type == DR_V_MAX || type == DR_V_TAGGED) {
            return dr_fail(err, DR_INPUT, "last_key: only values of the key can bound a scan");
        }
    }
    return DR_OK;
}

enum dr_code sql_store_walk_plan(struct sql_store *s, const struct dr_range *r, struct dr_arena *a,
                                 struct sql_store_walk *out, struct dr_err *err)
{
    *out = (struct sql_store_walk){.filter = r->filter, .allows_misfits = r->allows_misfits};
    DR_TRY(sql_store_table_get(s, r->collection, &out->table, err));
    DR_TRY(dr_purge_spec_parse(r->spec, s->info->schema, s->info->dialect, a, &out->spec, err));
    if (out->table->by_enum != nullptr && !out->spec.allow_no_key) {
        out->table = out->table->by_enum;
    }
    DR_TRY(sql_store_table_usable(out->table, out->spec.allow_no_key, err));
    DR_TRY(sql_store_guard_legal(s, out, r->mask != nullptr, err));
    DR_TRY(sql_store_filter_check(out->table, r->filter, err));
    DR_TRY(sql_store_skip_emptied_chunks(s, out, a, err));
    sql_store_plan_references(out);
    switch (r->access) {
    case DR_BY_INDEX:
        if (out->table->key_count == 0) {
            return dr_fail(err, DR_UNSUPPORTED, "table %s: scanning an index needs a unique key",
                           r->collection);
        }
        DR_TRY(plan_index(out, r->index, err));
        break;
    case DR_BY_SCAN:
        DR_TRY(sql_store_walk_by_spec(out, err));
        break;
    case DR_BY_SHARD_RANGE:
    case DR_BY_SHARD_HASHED:
    case DR_BY_KEYS:
        return dr_fail(err, DR_UNSUPPORTED, "%s: an SQL server has no shards and no generated keys",
                       r->collection);
    }
    return check_last(out, err);
}

enum dr_code sql_store_walk_plan_current(struct sql_store *s, const struct dr_range *r,
                                         struct dr_arena *a, struct sql_store_walk *out,
                                         struct dr_err *err)
{
    DR_TRY(sql_store_walk_plan(s, r, a, out, err));
    if (out->table->epoch != r->epoch) {
        /* Either the plan or the cached description is out of date. */
        sql_store_table_forget(s, r->collection);
        DR_TRY(sql_store_walk_plan(s, r, a, out, err));
    }
    return DR_OK;
}

/* ---- conditions ---- */

void sql_store_add_and(struct dr_sql_script *q, bool *is_first)
{
    dr_str_add(&q->text, *is_first ? " WHERE " : " AND ");
    *is_first = false;
}

/* Up to the last key: a <= 1 AND (a < 1 OR (a = 1 AND b <= 2)). */
static void add_last(struct dr_sql_script *q, const struct sql_store_table *t, const int *column,
                     const struct dr_bound *last)
{
    uint32_t open = 0;
    for (uint32_t i = 0; i < last->parts; i++) {
        const struct sql_store_column *c = &t->column[column[i]];
        sql_store_add_less(q, c, &last->part[i], true);
        if (i + 1 == last->parts) {
            break;
        }
        dr_str_add(&q->text, " AND (");
        sql_store_add_less(q, c, &last->part[i], false);
        dr_str_add(&q->text, " OR (");
        sql_store_add_equal(q, c, &last->part[i]);
        dr_str_add(&q->text, " AND ");
        open++;
    }
    for (; open > 0; open--) {
        dr_str_add(&q->text, "))");
    }
}

void sql_store_add_choice(struct dr_sql_script *q, const struct sql_store_walk *w, bool *is_first)
{
    if (w->spec.last.parts > 0) {
        sql_store_add_and(q, is_first);
        add_last(q, w->table, w->ref, &w->spec.last);
    }
    if (w->spec.last_row.parts > 0 && w->spec.last_row.parts == w->table->key_count) {
        sql_store_add_and(q, is_first);
        dr_str_addc(&q->text, '(');
        add_last(q, w->table, w->table->key, &w->spec.last_row);
        dr_str_add(&q->text, ") IS TRUE"); /* so that no planner reads the key's index for it */
    }
    if (w->filter != nullptr) {
        sql_store_add_and(q, is_first);
        sql_store_add_filter(q, w->table, w->filter);
    }
    if (w->spec.where != nullptr) {
        sql_store_add_and(q, is_first);
        dr_sql_add_where(&q->text, w->spec.where);
    }
    if (w->earliest != nullptr) {
        sql_store_add_and(q, is_first);
        dr_str_add(&q->text, w->earliest);
    }
}

void sql_store_add_selection(struct dr_sql_script *q, const struct sql_store_walk *w,
                             bool *is_first)
{
    sql_store_add_choice(q, w, is_first);
    if (w->restorable != nullptr) {
        sql_store_add_and(q, is_first);
        dr_str_add(&q->text, w->restorable);
    }
    dr_sql_legal_add(&w->table->legal, &q->text, is_first);
}

/* Beside a subquery, MySQL may sort a TIMESTAMP by its local time, and the walk then passes over
 * rows. A slice has no second pass to find them, but it is small enough to be sorted. */
void sql_store_add_order(struct dr_sql_script *q, const struct sql_store_walk *w, bool is_down)
{
    for (uint32_t i = 0; i < w->ref_count; i++) {
        const struct sql_store_column *c = sql_store_ref(w, i);
        const bool is_by_seconds = w->spec.is_slice && sql_store_is_shifted(q, c) &&
                                   dr_sqldb_info(q->db)->is_mysql && sql_store_has_subquery(w);
        dr_str_add(&q->text, i == 0 ? " ORDER BY " : ", ");
        dr_str_addf(&q->text, is_by_seconds ? "UNIX_TIMESTAMP(%s)%s" : "%s%s", c->quoted,
                    is_down ? " DESC" : "");
    }
}

static void add_from(struct dr_sql_script *q, const struct sql_store_table *t, const char *index)
{
    dr_str_addf(&q->text, " FROM %s", t->from);
    if (!q->is_pg && index != nullptr) {
        /* Towards the end of a table the planner would rather read all of it. */
        dr_str_add(&q->text, " FORCE INDEX (");
        dr_sql_quote_name(&q->text, index);
        dr_str_addc(&q->text, ')');
    }
}

void sql_store_add_from(struct dr_sql_script *q, const struct sql_store_walk *w)
{
    add_from(q, w->table, w->index == nullptr ? nullptr : w->index->shown.name);
}

void sql_store_add_from_key(struct dr_sql_script *q, const struct sql_store_table *t)
{
    add_from(q, t, t->key_index);
}

void sql_store_add_delete_order(struct dr_sql_script *q, const struct sql_store_table *t,
                                uint64_t rows)
{
    if (q->is_pg) {
        return;
    }
    /* Spider, which counts as not transactional, would apply the limit before the condition. */
    if (t->is_transactional) {
        dr_str_add(&q->text, " ORDER BY ");
        sql_store_add_key_columns(q, t);
    }
    dr_str_addf(&q->text, " LIMIT %" PRIu64, rows);
}

/* ---- count ---- */

constexpr int SERIAL_COUNT_ROWS_MAX = 10000000;

/* Without statistics PostgreSQL guesses that a third of the rows match, and would read them all. An
 * order with a limit that it cannot see through makes it follow the index. */
void sql_store_add_count(const struct sql_store *s, struct dr_sql_script *q,
                         const struct sql_store_walk *w, const struct sql_store_index *x,
                         bool is_unreferenced)
{
    const struct sql_store_table *t = w->table;
    const bool is_blind = q->is_pg && x != nullptr && !x->shown.is_partial && t->rows_estimate <= 0;
    /* A count that is quick anyway should not take several of the application's processors. */
    const bool is_serial = q->is_pg && !s->clients.are_idle && x != nullptr &&
                           t->rows_estimate <= SERIAL_COUNT_ROWS_MAX;
    bool is_first = true;
    dr_str_add(&q->text, is_blind || is_serial ? "count(*) FROM (SELECT 1" : "count(*)");
    /* In the repeated hour MariaDB finds other rows with an index than without: count as the walk
     * reads. */
    add_from(q, t,
             q->zone == nullptr || w->is_by_key || w->index == nullptr ? nullptr
                                                                       : w->index->shown.name);
    sql_store_add_selection(q, w, &is_first);
    if (is_unreferenced) {
        sql_store_add_unreferenced(q, w, &is_first);
    }
    if (is_blind) {
        dr_str_addf(&q->text, " ORDER BY %s LIMIT (SELECT %" PRId64 ")) drover_rows",
                    t->column[x->column[0]].quoted, INT64_MAX);
    } else if (is_serial) {
        dr_str_add(&q->text, " OFFSET 0) drover_rows");
    }
}

enum dr_code sql_store_count(void *impl, const struct dr_range *r, uint64_t *out,
                             struct dr_err *err)
{
    struct sql_store *s = impl;
    struct sql_store_walk w;
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(s->db, nullptr, err);
    *out = 0;
    DR_TRY(sql_store_find_node(r->node, err));
    DR_TRY(sql_store_walk_plan(s, r, q.arena, &w, err));
    if (sql_store_walk_sparse(&w)) {
        w.index = nullptr; /* it may have been dropped since the table was described */
    }
    q.zone = w.spec.zone;
    dr_str_add(&q.text, "SELECT ");
    /* The parents of held rows are meant to stay. */
    sql_store_add_count(s, &q, &w, w.is_by_key || w.is_listed ? nullptr : w.index,
                        w.filter == nullptr && w.spec.where == nullptr &&
                            dr_legal_has_holds(s->holds) && !s->holds->is_inverted);
    *out = (uint64_t)dr_sql_send_number(&q);
    return q.rc;
}

/* ---- scan ---- */

struct scan {
    struct sql_store *store;
    const struct dr_range *range;
    const struct dr_budget *budget;
    struct dr_batch *batch;
    struct dr_arena *arena;
    struct sql_store_walk walk;
    struct sql_store_position position;
    uint32_t stored;                /* archived columns in the result, first */
    int more[3 * DR_KEY_PARTS_MAX]; /* result columns behind them */
    uint32_t more_count;
    uint32_t key_at[DR_KEY_PARTS_MAX]; /* where the result has each part */
    uint32_t ref_at[2 * DR_KEY_PARTS_MAX];
    struct dr_str key_text;
    struct dr_str at_text;
    struct dr_str row_text;
    dr_mono_ms started;
    bool is_full;
};

static uint32_t select_column(struct scan *c, int column)
{
    const struct sql_store_table *t = c->walk.table;
    if (c->stored > 0 && sql_store_is_archived_plainly(&t->column[column])) {
        return t->column[column].archived_at;
    }
    for (uint32_t i = 0; i < c->more_count; i++) {
        if (c->more[i] == column) {
            return c->stored + i;
        }
    }
    c->more[c->more_count] = column;
    return c->stored + c->more_count++;
}

static void add_select(struct scan *c, struct dr_sql_script *q)
{
    const struct sql_store_table *t = c->walk.table;
    dr_str_add(&q->text, "SELECT ");
    if (c->stored > 0) {
        sql_store_add_archived(q, t);
    }
    for (uint32_t i = 0; i < c->more_count; i++) {
        dr_str_add(&q->text, c->stored + i == 0 ? "" : ", ");
        sql_store_add_read(q, &t->column[c->more[i]]);
    }
}

static void encode_row(struct scan *c, const struct dr_value *value)
{
    const struct sql_store_walk *w = &c->walk;
    struct dr_value part[2 * DR_KEY_PARTS_MAX];
    dr_str_clear(&c->key_text);
    dr_str_clear(&c->row_text);
    for (uint32_t i = 0; i < w->table->key_count; i++) {
        part[i] = value[c->key_at[i]];
    }
    dr_values_encode(part, w->table->key_count, &c->key_text);
    if (c->budget->with_values) {
        dr_values_encode(value, c->stored, &c->row_text);
    }
}

static void encode_position(struct scan *c, const struct dr_value *value)
{
    struct dr_value part[2 * DR_KEY_PARTS_MAX];
    dr_str_clear(&c->at_text);
    for (uint32_t i = 0; i < c->walk.ref_count; i++) {
        part[i] = value[c->ref_at[i]];
    }
    dr_values_encode(part, c->walk.ref_count, &c->at_text);
}

static bool is_time_over(struct scan *c)
{
    return c->batch->count % CLOCK_EVERY_ROWS == 0 && c->batch->count > 0 &&
           (uint64_t)(dr_mono_now() - c->started) >= c->budget->ms_max;
}

/* Rows that no longer fit are cut off: they come again with the next scan. */
static enum dr_code take_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct scan *c = arg;
    struct dr_batch *b = c->batch;
    assert(count == c->stored + c->more_count);
    if (is_time_over(c)) {
        c->is_full = true;
        return DR_STOPPED;
    }
    encode_row(c, value);
    uint64_t bytes = b->bytes + c->key_text.len + c->row_text.len;
    if (b->count > 0 && bytes > c->budget->bytes_max) {
        c->is_full = true;
        return DR_STOPPED;
    }
    encode_position(c, value);
    if (c->at_text.len > DR_CURSOR_BYTES_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: a key of %zu bytes is too long to be remembered",
                       c->walk.table->shown, c->at_text.len);
    }
    bool with_values = c->budget->with_values;
    return dr_batch_add(b, dr_str_text(&c->key_text), c->key_text.len,
                        with_values ? dr_str_text(&c->row_text) : nullptr,
                        with_values ? c->row_text.len : 0, err);
}

static uint64_t rows_to_fetch(const struct scan *c)
{
    const struct sql_store_table *t = c->walk.table;
    uint64_t rows = c->budget->items_max - c->batch->count;
    uint64_t most = FETCH_ROWS_MAX;
    if (c->budget->with_values) {
        most = t->row_bytes == 0 ? FETCH_ROWS_UNKNOWN : c->budget->bytes_max / t->row_bytes + 2;
        most = most > FETCH_ROWS_MAX ? FETCH_ROWS_MAX : most;
    }
    return rows < most ? rows : most;
}

/* Completes and runs a query for the next rows. *is_over_out: it gave all that it selects. */
static enum dr_code read_rows(struct scan *c, struct dr_sql_script *q, bool is_first,
                              bool *is_over_out)
{
    uint64_t rows = rows_to_fetch(c);
    sql_store_add_unreferenced(q, &c->walk, &is_first);
    sql_store_add_order(q, &c->walk, false);
    dr_sql_each(q, take_row, c, " LIMIT %" PRIu64, rows);
    if (c->is_full) {
        dr_sql_ignore_error(q, DR_STOPPED);
    }
    *is_over_out = !c->is_full && q->count < rows;
    return q->rc;
}

static enum dr_code scan_ranges(struct scan *c, const struct dr_cursor *from, struct dr_err *err)
{
    struct dr_batch *b = c->batch;
    uint32_t ranges = sql_store_position_ranges(&c->position);
    b->is_end = true;
    for (uint32_t i = 0; b->is_end && i < ranges; i++) {
        bool is_first = true;
        DR_AUTO(script) struct dr_sql_script q = sql_store_script(c->store, &c->walk, err);
        q.must_not_sort = c->walk.spec.must_not_sort;
        add_select(c, &q);
        sql_store_add_from(&q, &c->walk);
        if (sql_store_add_behind(&q, &c->walk, &c->position, i, &is_first)) {
            sql_store_add_selection(&q, &c->walk, &is_first);
            DR_TRY(read_rows(c, &q, is_first, &b->is_end));
        }
    }
    if (b->count > 0) {
        b->after.len = (uint32_t)c->at_text.len;
        memcpy(b->after.data, c->at_text.data, c->at_text.len);
    } else if (from != nullptr) {
        b->after = *from;
    }
    return DR_OK;
}

static enum dr_code fill_list(void *arg, struct dr_key_list *list, struct dr_err *err)
{
    struct scan *c = arg;
    const struct sql_store_walk *w = &c->walk;
    bool is_first = true;
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(c->store, w, err);
    for (uint32_t i = 0; i < w->ref_count; i++) {
        dr_str_add(&q.text, i == 0 ? "SELECT " : ", ");
        sql_store_add_read(&q, sql_store_ref(w, i));
    }
    sql_store_add_from(&q, w);
    sql_store_add_selection(&q, w, &is_first);
    if (c->position.count > 0) {
        sql_store_add_and(&q, &is_first);
        for (uint32_t i = 0; i < sql_store_position_ranges(&c->position); i++) {
            dr_str_add(&q.text, i == 0 ? "(TRUE" : " OR TRUE");
            bool is_possible = sql_store_add_behind(&q, w, &c->position, i, &is_first);
            dr_str_add(&q.text, is_possible ? "" : " AND FALSE");
        }
        dr_str_addc(&q.text, ')');
    }
    sql_store_add_order(&q, w, false);
    dr_str_addf(&q.text, " LIMIT %d", DR_KEY_LIST_KEYS_MAX);
    return dr_sql_send(&q, dr_key_list_add, list);
}

static enum dr_code read_listed(void *arg, const struct dr_value *position, uint32_t count,
                                bool *is_full_out, struct dr_err *err)
{
    struct scan *c = arg;
    const struct sql_store_walk *w = &c->walk;
    const struct sql_store_table *t = w->table;
    bool is_first = true;
    bool is_over = false;
    struct dr_value *key = dr_arena_array(c->arena, (size_t)count * t->key_count, sizeof *key);
    uint64_t *pick = dr_arena_array(c->arena, count, sizeof *pick);
    for (uint32_t i = 0; i < count; i++) {
        pick[i] = i;
        for (uint32_t k = 0; k < t->key_count; k++) {
            key[i * t->key_count + k] = position[i * w->ref_count + find_ref(w, t->key[k])];
        }
    }
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(c->store, w, err);
    add_select(c, &q);
    sql_store_add_from_key(&q, t);
    sql_store_add_and(&q, &is_first);
    sql_store_add_keys(&q, t, key, pick, 0, count);
    /* In this form no planner searches the other index again. But PostgreSQL would work out all of
     * a subquery for each part of the list. */
    dr_str_add(&q.text, " AND (TRUE");
    sql_store_add_selection(&q, w, &is_first);
    dr_str_add(&q.text, q.is_pg && w->index == nullptr ? ")" : ") IS TRUE");
    DR_TRY(read_rows(c, &q, is_first, &is_over));
    *is_full_out = !is_over;
    return DR_OK;
}

static enum dr_code prepare_scan(struct scan *c, const struct dr_cursor *from, struct dr_err *err)
{
    struct sql_store_table *t = c->walk.table;
    c->more_count = 0;
    bool has_rows = c->budget->with_values || t->key_count == 0;
    if (c->budget->with_values) {
        DR_TRY(sql_store_select_restorable(c->store, &c->walk, err));
    }
    c->stored = has_rows ? t->archived_count : 0;
    for (uint32_t i = 0; i < t->key_count; i++) {
        c->key_at[i] = select_column(c, t->key[i]);
    }
    for (uint32_t i = 0; i < c->walk.ref_count; i++) {
        c->ref_at[i] = select_column(c, c->walk.ref[i]);
    }
    return sql_store_position_read(&c->walk, from, &c->position, err);
}

/* A pass that follows a complete one usually finds nothing. Without columns and order the server
 * finds that out faster, and through any index. In a zone it must read as the walk does, and to see
 * whether rows could be put back it would read the table. */
static enum dr_code check_empty(struct scan *c, bool *is_empty_out, struct dr_err *err)
{
    struct sql_store_walk w = c->walk;
    bool is_first = true;
    sql_store_walk_sparse(&w);
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(c->store, &w, err);
    dr_str_add(&q.text, "SELECT count(*)");
    add_from(&q, w.table,
             q.zone == nullptr && (w.restorable == nullptr || w.is_by_key) ? nullptr
                                                                           : w.index->shown.name);
    sql_store_add_selection(&q, &w, &is_first);
    *is_empty_out = dr_sql_send_number(&q) == 0;
    return q.rc;
}

static enum dr_code scan_once(struct scan *c, const struct dr_cursor *from, struct dr_err *err)
{
    bool is_end = false;
    DR_TRY(sql_store_walk_plan_current(c->store, c->range, c->arena, &c->walk, err));
    DR_TRY(prepare_scan(c, from, err));
    if (c->position.count == 0 && c->walk.table->was_walked && c->walk.is_by_key &&
        !c->walk.checks_references && !c->walk.spec.is_slice) {
        DR_TRY(check_empty(c, &is_end, err));
    }
    if (c->budget->is_last) {
        sql_store_walk_sparse(&c->walk);
    }
    struct dr_batch *b = c->batch;
    const struct dr_key_walk listed = {fill_list, read_listed, c, c->walk.ref_count, &c->at_text};
    if (is_end) {
        b->is_end = true;
    } else if (c->walk.table->key_count == 0) {
        DR_TRY(sql_store_keyless_scan(c->store, c->range, &c->walk, c->budget, from, b, err));
    } else if (c->walk.is_listed) {
        DR_TRY(dr_key_list_scan(&c->store->keys, &listed, c->range, c->budget, from, b, err));
    } else {
        DR_TRY(scan_ranges(c, from, err));
    }
    c->walk.table->was_walked = b->is_end;
    b->is_layered = c->walk.is_tree;
    b->is_sparse = c->walk.is_listed;
    b->may_read_on = c->walk.table->key_count > 0;
    if (c->batch->count > 0 && c->budget->with_values) {
        c->walk.table->row_bytes = c->batch->bytes / c->batch->count + 1;
    }
    return c->budget->with_values ? sql_store_set_schema(c->store, c->walk.table, c->batch, err)
                                  : DR_OK;
}

enum dr_code sql_store_scan(void *impl, const struct dr_range *r, const struct dr_budget *budget,
                            const struct dr_cursor *from, struct dr_batch *batch,
                            struct dr_err *err)
{
    DR_TRY(sql_store_find_node(r->node, err));
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(SCAN_BLOCK_BYTES);
    struct scan c = {.store = impl,
                     .range = r,
                     .budget = budget,
                     .batch = batch,
                     .arena = a,
                     .started = dr_mono_now()};
    enum dr_code rc = scan_once(&c, from, err);
    if (rc == DR_NOT_FOUND) { /* the table was altered: reload its description and try again */
        sql_store_table_forget(impl, r->collection);
        dr_batch_reset(batch);
        dr_err_clear(err);
        rc = scan_once(&c, from, err);
    }
    if (rc == DR_OK && batch->is_end && !budget->is_check) { /* the rest may only be hidden */
        rc = dr_sql_sight_check_spec(c.store->db, c.walk.table->described, r->spec, err);
    }
    dr_str_fini(&c.key_text);
    dr_str_fini(&c.at_text);
    dr_str_fini(&c.row_text);
    return rc;
}
