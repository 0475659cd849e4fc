/* SPDX-License-Identifier: Apache-2.0 */
/* Scans and counts a range. A scan is one read transaction; it continues after the values of the
 * last row (never OFFSET), so that a batch costs what it reads, however far into the range it
 * is. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "adapters/sqlite/sqlite_private.h"
#include "base/redact.h"
#include "sql/rows/orphans.h"
#include "sql/text/sqltext.h"

constexpr size_t SCAN_BLOCK_BYTES = 16 * 1024;
constexpr int CLOCK_EVERY_ROWS = 64;

/* ---- spans ---- */

static const struct dr_value null_value = {.type = DR_V_NULL};

/* Sets the span's lower end. The bound's parts after a MIN or MAX do not matter. */
static void span_from_bound(const struct dr_bound *from, struct sqlite_span *out)
{
    out->low = from->part;
    out->low_count = 0;
    out->is_low_inside = true;
    for (uint32_t i = 0; i < from->parts && from->part[i].type != DR_V_MIN; i++) {
        if (from->part[i].type == DR_V_MAX) {
            out->is_low_inside = false;
            break;
        }
        out->low_count++;
    }
    /* NULLs get a segment of their own, so the upper bound need not test for NULL. */
    if (out->low_count == 0 && out->is_low_inside && out->has_up) {
        out->low = &null_value;
        out->low_count = 1;
    }
}

static void span_upto_bound(const struct dr_bound *upto, struct sqlite_span *out)
{
    out->up_count = 0;
    out->is_up_inside = false;
    for (uint32_t i = 0; i < upto->parts && upto->part[i].type != DR_V_MIN; i++) {
        if (upto->part[i].type == DR_V_MAX) {
            out->is_up_inside = true;
            break;
        }
        out->up[out->up_count++] = upto->part[i];
    }
    out->has_up = upto->parts > 0 && !(out->up_count == 0 && out->is_up_inside);
}

static enum dr_code make_span(const struct sqlite_walk *w, const struct dr_range *r,
                              const struct dr_cursor *from, struct dr_value *at,
                              struct sqlite_span *out, struct dr_err *err)
{
    *out = (struct sqlite_span){};
    if (r->from.parts > w->key_count || r->upto.parts > w->key_count) {
        return dr_fail(err, DR_INPUT, "%s: bounds with more parts than the scan has keys",
                       r->collection);
    }
    span_upto_bound(&r->upto, out);
    if (w->last.parts > w->ref_count) {
        return dr_fail(err, DR_INPUT, "%s: a last key of %" PRIu32 " values for a scan by %" PRIu32,
                       r->collection, w->last.parts, w->ref_count);
    }
    if (w->last.parts > 0) {
        span_upto_bound(&w->last, out);
        out->is_up_inside = true;
        out->has_up = true;
    }
    if (from == nullptr || from->len == 0) {
        span_from_bound(&r->from, out);
        return DR_OK;
    }
    uint32_t count = 0;
    enum dr_code rc = dr_values_decode(from->data, from->len, at, w->ref_count, &count, err);
    bool is_good = rc == DR_OK && count == w->ref_count;
    for (uint32_t i = 0; is_good && i < count; i++) {
        is_good = at[i].type != DR_V_MIN && at[i].type != DR_V_MAX;
    }
    if (!is_good) {
        return dr_fail(err, DR_CORRUPT,
                       "%s: the cursor is damaged or belongs to another scan; start the range from "
                       "its beginning",
                       r->collection);
    }
    out->low = at;
    out->low_count = count;
    return DR_OK;
}

static void add_from(struct dr_sql_script *x, const struct sqlite_walk *w)
{
    dr_str_addf(&x->text, " FROM %s", w->table->quoted);
    /* A partial index can only be forced together with the expression that implies it. */
    if (w->index != nullptr && (!w->is_listed || w->where != nullptr)) {
        dr_str_addf(&x->text, " INDEXED BY %s", w->index);
    } else if (w->is_own_tree) {
        dr_str_add(&x->text, " NOT INDEXED");
    }
}

/* Continues a SELECT with its table and the conditions of a segment. Discards it, and returns
 * false, if the segment must be empty. */
static bool add_segment(struct dr_sql_script *x, const struct sqlite_walk *w,
                        const struct sqlite_span *span, uint32_t number, bool *is_first)
{
    add_from(x, w);
    const bool is_possible = sqlite_add_segment(x, w, span, number, is_first);
    if (!is_possible) {
        dr_sql_discard(x);
    }
    return is_possible;
}

static void add_selection(struct dr_sql_script *x, const struct sqlite_walk *w,
                          const struct dr_filter *f, bool is_first)
{
    sqlite_add_filter(x, w->table, f, &is_first);
    sqlite_add_where(x, w, &is_first);
    if (w->references.none != nullptr) {
        dr_str_addf(&x->text, " %s %s", is_first ? "WHERE" : "AND", w->references.none);
    }
}

/* ---- count ---- */

/* Inside the read transaction. */
static enum dr_code run_count(struct sqlite_store *s, struct sqlite_node *n, const char *name,
                              const struct dr_range *r, uint64_t *out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(n->db, nullptr, err);
    const struct sqlite_open_table *t = nullptr;
    struct sqlite_walk w;
    struct sqlite_span span;
    DR_TRY(sqlite_table_usable(n, name, &t, err));
    DR_TRY(sqlite_walk_plan(s, n, t, r, x.arena, &w, err));
    if (r->filter == nullptr && w.where == nullptr && dr_legal_has_holds(n->holds) &&
        !n->holds->is_inverted) { /* the parents of held rows are meant to stay */
        sqlite_plan_references(&w, false, x.arena);
    }
    DR_TRY(make_span(&w, r, nullptr, nullptr, &span, err));
    for (uint32_t i = 0; i < sqlite_span_segments(&span); i++) {
        bool is_first = true;
        dr_str_add(&x.text, "SELECT count(*)");
        if (add_segment(&x, &w, &span, i, &is_first)) {
            add_selection(&x, &w, r->filter, is_first);
            *out += (uint64_t)dr_sql_send_number(&x);
        }
    }
    return x.rc;
}

enum dr_code sqlite_count(void *impl, const struct dr_range *r, uint64_t *out, struct dr_err *err)
{
    struct sqlite_node *n = nullptr;
    const char *name = nullptr;
    *out = 0;
    DR_TRY(sqlite_node_find(impl, r->node, &n, err));
    DR_TRY(sqlite_table_name(impl, r->collection, &name, err));
    DR_TRY(sqlite_begin_read(n, err));
    const enum dr_code rc = run_count(impl, n, name, r, out, err);
    sqlite_end_read(n);
    return rc;
}

/* ---- all rows at once ---- */

/* Whether identical rows may differ in being selected. */
static bool tells_twins_apart(const char *where)
{
    static const char *const names[] = {"rowid", "_rowid_", "oid", "random", "randomblob"};
    bool is_named = false;
    for (size_t i = 0; where != nullptr && i < sizeof names / sizeof names[0]; i++) {
        is_named = is_named || dr_sql_has_name(where, names[i]);
    }
    return is_named;
}

enum dr_code sqlite_walk_rows(struct sqlite_node *n, const struct sqlite_walk *w,
                              const struct dr_range *r, dr_sqldb_row_fn row, void *arg,
                              struct dr_err *err)
{
    const struct sqlite_open_table *t = w->table;
    struct sqlite_walk whole = *w;
    struct sqlite_span span;
    whole.last.parts = 0;
    whole.where = tells_twins_apart(w->where) ? nullptr : w->where;
    DR_TRY(make_span(&whole, r, nullptr, nullptr, &span, err));
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(n->db, nullptr, err);
    for (uint32_t i = 0; i < sqlite_span_segments(&span); i++) {
        bool is_first = true;
        const char *before = "SELECT ";
        for (uint32_t k = 0; k < t->column_count; k++) {
            if (t->column[k].is_archived) {
                dr_str_addf(&x.text, "%s%s", before, t->column[k].quoted);
                before = ", ";
            }
        }
        if (add_segment(&x, &whole, &span, i, &is_first)) {
            sqlite_add_filter(&x, t, r->filter, &is_first);
            sqlite_add_where(&x, &whole, &is_first);
            DR_TRY(dr_sql_send(&x, row, arg));
        }
    }
    return DR_OK;
}

/* ---- scan ---- */

/* The state of a scan. The result columns are [archived columns when values are wanted,] then
 * whatever identity, order and hash need beside them. */
struct scan {
    struct sqlite_node *node;
    const struct dr_range *range;
    const struct dr_budget *budget;
    struct dr_batch *batch;
    struct dr_sql_script sql;
    struct dr_arena *row_arena; /* wide rows only */
    struct sqlite_walk walk;
    struct sqlite_span span;
    dr_mono_ms started;
    uint32_t stored;         /* archived columns in the result */
    bool is_wide;            /* values are fetched row by row: too many columns for one result */
    struct sqlite_ref *more; /* result columns after the stored ones */
    uint32_t more_count;
    int *id_at; /* result column of each part */
    int *ref_at;
    int hashed_at;
    struct dr_value *id;
    struct dr_value *at;
    struct dr_value *row;
    struct dr_value *value; /* wide rows only */
    struct dr_str key_text;
    struct dr_str at_text;
    struct dr_str row_text;
    bool is_full;
};

/* Returns the position of `r` in the result, adding it if necessary. */
static int select_ref(struct scan *c, const struct sqlite_ref *r)
{
    const struct sqlite_open_table *t = c->walk.table;
    if (c->stored > 0 && r->column >= 0 && t->column[r->column].is_archived) {
        int at = 0;
        for (int i = 0; i < r->column; i++) {
            at += t->column[i].is_archived;
        }
        return at;
    }
    for (uint32_t i = 0; i < c->more_count; i++) {
        if (c->more[i].column == r->column) {
            return (int)(c->stored + i);
        }
    }
    c->more[c->more_count] = *r;
    return (int)(c->stored + c->more_count++);
}

static void prepare_scan(struct scan *c)
{
    const struct sqlite_open_table *t = c->walk.table;
    uint32_t refs = c->walk.ref_count;
    struct dr_arena *a = c->sql.arena;
    uint32_t limit = (uint32_t)sqlite3_limit(c->node->sql.db, SQLITE_LIMIT_COLUMN, -1);
    c->is_wide = c->budget->with_values && t->archived_count + t->id_count + refs + 1 > limit;
    c->stored = c->budget->with_values && !c->is_wide ? t->archived_count : 0;
    c->more = dr_arena_array(a, t->id_count + refs + 1, sizeof *c->more);
    c->id_at = dr_arena_array(a, t->id_count, sizeof *c->id_at);
    c->ref_at = dr_arena_array(a, refs, sizeof *c->ref_at);
    c->id = dr_arena_array(a, t->id_count, sizeof *c->id);
    c->at = dr_arena_array(a, refs, sizeof *c->at);
    c->row = dr_arena_array(a, t->column_count + 2, sizeof *c->row);
    c->value = dr_arena_array(a, t->column_count, sizeof *c->value);
    for (uint32_t i = 0; i < t->id_count; i++) {
        c->id_at[i] = select_ref(c, &t->id[i]);
    }
    for (uint32_t i = 0; i < refs; i++) {
        c->ref_at[i] = select_ref(c, &c->walk.ref[i]);
    }
    if (c->walk.hashed_column >= 0) {
        struct sqlite_ref r = {.sql = t->column[c->walk.hashed_column].quoted,
                               .column = c->walk.hashed_column};
        c->hashed_at = select_ref(c, &r);
    }
}

static void add_columns(const struct scan *c, struct dr_sql_script *x)
{
    const struct sqlite_open_table *t = c->walk.table;
    const char *comma = "";
    dr_str_add(&x->text, "SELECT ");
    for (uint32_t i = 0; c->stored > 0 && i < t->column_count; i++) {
        if (t->column[i].is_archived) {
            dr_str_addf(&x->text, "%s%s", comma, t->column[i].quoted);
            comma = ", ";
        }
    }
    for (uint32_t i = 0; i < c->more_count; i++) {
        dr_str_addf(&x->text, "%s%s", comma, c->more[i].sql);
        comma = ", ";
    }
}

/* With `is_sorted` the order does not tempt SQLite to read another index. */
static void add_order(struct dr_sql_script *x, const struct sqlite_walk *w, bool is_sorted)
{
    dr_str_add(&x->text, " ORDER BY ");
    for (uint32_t i = 0; i < w->ref_count; i++) {
        dr_str_add(&x->text, i == 0 ? "" : ", ");
        sqlite_add_ref(x, &w->ref[i], is_sorted);
    }
}

static void finish_scan(const struct scan *c, struct dr_sql_script *x, bool is_first)
{
    add_selection(x, &c->walk, c->range->filter, is_first);
    add_order(x, &c->walk, c->walk.is_listed);
    /* One extra row shows whether the range ends here. Without an index, the limit bounds the
     * sort. */
    uint64_t left = c->budget->items_max - c->batch->count;
    struct dr_value limit = {.type = DR_V_INT,
                             .i = left < (uint64_t)INT64_MAX ? (int64_t)left + 1 : INT64_MAX};
    dr_str_add(&x->text, " LIMIT ");
    sqlite_add_value(x, &limit);
}

enum dr_code sqlite_add_explain(struct dr_sql_script *x, const struct sqlite_walk *w,
                                const struct dr_value *at)
{
    struct sqlite_span span;
    const struct dr_range open = {.collection = w->table->name};
    bool is_first = true;
    DR_TRY(make_span(w, &open, nullptr, nullptr, &span, x->err));
    if (at != nullptr) {
        span.low = at;
        span.low_count = w->ref_count;
        span.is_low_inside = false;
    }
    dr_str_add(&x->text, "EXPLAIN QUERY PLAN SELECT *");
    add_from(x, w);
    if (sqlite_add_segment(x, w, &span, sqlite_span_segments(&span) - 1, &is_first)) {
        sqlite_add_where(x, w, &is_first);
    }
    add_order(x, w, false);
    return DR_OK;
}

static enum dr_code fail_hash(const struct scan *c, const struct dr_value *stored, int64_t right,
                              struct dr_err *err)
{
    DR_AUTO(str) struct dr_str id = {};
    DR_AUTO(str) struct dr_str shown = {};
    for (uint32_t i = 0; i < c->walk.table->id_count; i++) {
        dr_str_add(&id, i == 0 ? "" : ", ");
        dr_value_print(&c->id[i], &id);
    }
    dr_value_print(stored, &shown);
    (void)dr_fail(
        err, DR_CORRUPT,
        "node %s, table %s, row %.200s: the stored hash is %.40s, but %s hashes to %" PRId64
        "; correct the row before anything is deleted by its hash",
        c->node->name, c->walk.table->name, dr_redact(dr_str_text(&id)), dr_str_text(&shown),
        c->walk.table->column[c->walk.hashed_column].name, right);
    return dr_withhold(err, dr_str_text(&id), DR_CORRUPT);
}

/* `at` is the result column of the hashed field; the stored hash is c->at[0], the row c->id. */
static enum dr_code check_hash(struct scan *c, const struct sqlite_statement *rows, int at,
                               struct dr_err *err)
{
    struct dr_value v;
    DR_TRY(sqlite_read(rows, at, 1, &v));
    int64_t right = dr_value_hash(&v);
    const struct dr_value *stored = &c->at[0];
    return stored->type == DR_V_INT && stored->i == right ? DR_OK
                                                          : fail_hash(c, stored, right, err);
}

/* A row whose hash is NULL or not an integer lies in no chunk, or in one that another node has, so
 * that no walk would ever find it. Each walk of a chunk looks for such rows when it begins. */
static enum dr_code check_unhashed(struct scan *c, const char *condition, struct dr_err *err)
{
    const struct sqlite_open_table *t = c->walk.table;
    struct dr_sql_script *x = &c->sql;
    dr_str_add(&x->text, "SELECT ");
    for (uint32_t i = 0; i < t->id_count; i++) {
        dr_str_addf(&x->text, "%s, ", t->id[i].sql);
    }
    dr_str_addf(&x->text, "%s, %s", c->walk.ref[0].sql, t->column[c->walk.hashed_column].quoted);
    add_from(x, &c->walk);
    dr_str_addf(&x->text, " WHERE %s COLLATE BINARY %s LIMIT 1", c->walk.ref[0].sql, condition);
    DR_AUTO(statement) struct sqlite_statement row = sqlite_statement(c->node, x);
    if (!sqlite_next(&row)) {
        return x->rc;
    }
    DR_TRY(sqlite_read(&row, 0, t->id_count, c->id));
    DR_TRY(sqlite_read(&row, (int)t->id_count, 1, c->at));
    return check_hash(c, &row, (int)t->id_count + 1, err);
}

/* The row's encoding into row_text. */
static enum dr_code read_values(struct scan *c, const struct sqlite_statement *rows)
{
    const struct sqlite_open_table *t = c->walk.table;
    dr_str_clear(&c->row_text);
    if (c->is_wide) {
        dr_arena_reset(c->row_arena);
        const bool is_found = sqlite_row_fetch(c->node, &c->sql, t, c->id, c->row_arena, c->value);
        DR_TRY(c->sql.rc);
        assert(is_found); /* the same read transaction */
        sqlite_row_encode(t, c->id, c->value, c->row, &c->row_text);
        return DR_OK;
    }
    uint32_t count = c->stored;
    DR_TRY(sqlite_read(rows, 0, count, c->row));
    if (sqlite_has_hidden_rowid(t)) {
        c->row[count++] = c->id[0];
    }
    dr_values_encode(c->row, count, &c->row_text);
    return DR_OK;
}

/* Adds the current row to the batch, or marks the batch as full. */
static enum dr_code take_row(struct scan *c, const struct sqlite_statement *rows,
                             struct dr_err *err)
{
    const struct sqlite_open_table *t = c->walk.table;
    bool with_values = c->budget->with_values;
    for (uint32_t i = 0; i < t->id_count; i++) {
        DR_TRY(sqlite_read(rows, c->id_at[i], 1, &c->id[i]));
    }
    for (uint32_t i = 0; i < c->walk.ref_count; i++) {
        DR_TRY(sqlite_read(rows, c->ref_at[i], 1, &c->at[i]));
    }
    if (c->walk.hashed_column >= 0) {
        DR_TRY(check_hash(c, rows, c->hashed_at, err));
    }
    dr_str_clear(&c->key_text);
    dr_values_encode(c->id, t->id_count, &c->key_text);
    if (with_values) {
        DR_TRY(read_values(c, rows));
    }
    uint64_t bytes = c->key_text.len + (with_values ? c->row_text.len : 0);
    if (c->batch->count > 0 && c->batch->bytes + bytes > c->budget->bytes_max) {
        c->is_full = true;
        return DR_OK;
    }
    dr_str_clear(&c->at_text);
    dr_values_encode(c->at, c->walk.ref_count, &c->at_text);
    return dr_batch_add(c->batch, c->key_text.data, c->key_text.len,
                        with_values ? c->row_text.data : nullptr, c->row_text.len, err);
}

static bool is_picky(const struct scan *c)
{
    return c->range->filter != nullptr || c->walk.where != nullptr ||
           c->walk.table->legal.held != nullptr;
}

static bool is_spent(const struct scan *c)
{
    uint64_t count = c->batch->count;
    if (count >= c->budget->items_max) {
        return true;
    }
    /* With a filter, many rows may lie between two that are given. */
    if (count == 0 || (!is_picky(c) && count % CLOCK_EVERY_ROWS != 0)) {
        return false;
    }
    return (uint64_t)(dr_mono_now() - c->started) >= c->budget->ms_max;
}

/* Completes the query for the next rows, and runs it. */
static enum dr_code read_rows(struct scan *c, bool is_first, struct dr_err *err)
{
    finish_scan(c, &c->sql, is_first);
    DR_AUTO(statement) struct sqlite_statement rows = sqlite_statement(c->node, &c->sql);
    while (!c->is_full) {
        /* With a filter, looking whether more follows could mean reading the rest of the table. */
        c->is_full = is_picky(c) && is_spent(c);
        if (c->is_full || !sqlite_next(&rows)) {
            break;
        }
        c->is_full = is_spent(c);
        DR_TRY(c->is_full ? DR_OK : take_row(c, &rows, err));
    }
    return c->sql.rc;
}

static enum dr_code fill_list(void *arg, struct dr_key_list *list, struct dr_err *err)
{
    const struct scan *c = arg;
    const struct sqlite_walk *w = &c->walk;
    bool is_first = false;
    /* Not the script of the scan, which goes on when the list stops this statement. */
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(c->node->db, nullptr, err);
    for (uint32_t i = 0; i < w->ref_count; i++) {
        dr_str_addf(&x.text, "%s%s", i == 0 ? "SELECT " : ", ", w->ref[i].sql);
    }
    add_from(&x, w);
    dr_str_add(&x.text, " WHERE (0");
    for (uint32_t i = 0; i < sqlite_span_segments(&c->span); i++) {
        dr_str_add(&x.text, " OR 1");
        bool is_possible = sqlite_add_segment(&x, w, &c->span, i, &is_first);
        dr_str_add(&x.text, is_possible ? "" : " AND 0");
    }
    dr_str_add(&x.text, ") IS TRUE"); /* so that SQLite does not search by the key instead */
    sqlite_add_filter(&x, w->table, c->range->filter, &is_first);
    sqlite_add_where(&x, w, &is_first);
    add_order(&x, w, true);
    return dr_sql_send(&x, dr_key_list_add, list);
}

/* Where a position has this part of the identity. */
static uint32_t find_ref(const struct sqlite_walk *w, const struct sqlite_ref *id)
{
    uint32_t i = 0;
    while (w->ref[i].column != id->column) {
        i++;
    }
    return i;
}

static void add_keys(struct dr_sql_script *x, const struct sqlite_walk *w,
                     const struct dr_value *position, uint32_t count)
{
    const struct sqlite_open_table *t = w->table;
    for (uint32_t k = 0; k < t->id_count; k++) {
        dr_str_addf(&x->text, "%scolumn%u AS drover_key_%u", k == 0 ? "(SELECT " : ", ", k + 1, k);
    }
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t k = 0; k < t->id_count; k++) {
            dr_str_add(&x->text, k > 0 ? "," : i > 0 ? "),(" : " FROM (VALUES (");
            sqlite_add_value(x, &position[i * w->ref_count + find_ref(w, &t->id[k])]);
        }
    }
    dr_str_add(&x->text, ")))");
}

static enum dr_code read_listed(void *arg, const struct dr_value *position, uint32_t count,
                                bool *is_full_out, struct dr_err *err)
{
    struct scan *c = arg;
    const struct sqlite_open_table *t = c->walk.table;
    struct dr_sql_script *x = &c->sql;
    add_columns(c, x);
    if (t->id_count == 1) {
        dr_str_addf(&x->text, " FROM %s NOT INDEXED WHERE %s IN ", t->quoted, t->id[0].sql);
        add_keys(x, &c->walk, position, count);
    } else { /* IN would search by the first column only */
        dr_str_add(&x->text, " FROM ");
        add_keys(x, &c->walk, position, count);
        dr_str_addf(&x->text, " CROSS JOIN %s NOT INDEXED WHERE 1", t->quoted);
        for (uint32_t k = 0; k < t->id_count; k++) {
            dr_str_addf(&x->text, " AND %s = drover_key_%u", t->id[k].sql, k);
        }
    }
    DR_TRY(read_rows(c, false, err));
    *is_full_out = c->is_full;
    return DR_OK;
}

static enum dr_code save_cursor(const struct scan *c, const struct dr_cursor *from,
                                struct dr_err *err)
{
    struct dr_cursor *after = &c->batch->after;
    if (c->batch->count == 0) {
        after->len = from == nullptr ? 0 : from->len;
        memcpy(after->data, from == nullptr ? after->data : from->data, after->len);
        return DR_OK;
    }
    if (c->at_text.len > DR_CURSOR_BYTES_MAX) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "node %s, table %s: a row's key takes %zu bytes; at most %d can be "
                       "remembered as a position",
                       c->node->name, c->walk.table->name, c->at_text.len, DR_CURSOR_BYTES_MAX);
    }
    after->len = (uint32_t)c->at_text.len;
    memcpy(after->data, c->at_text.data, after->len);
    return DR_OK;
}

static enum dr_code scan_segments(struct scan *c, const struct dr_cursor *from, struct dr_err *err)
{
    for (uint32_t i = 0; !c->is_full && i < sqlite_span_segments(&c->span); i++) {
        bool is_first = true;
        add_columns(c, &c->sql);
        if (add_segment(&c->sql, &c->walk, &c->span, i, &is_first)) {
            DR_TRY(read_rows(c, is_first, err));
        }
    }
    c->batch->is_end = !c->is_full;
    return save_cursor(c, from, err);
}

static enum dr_code describe_batch(struct scan *c, const struct dr_cursor *from, struct dr_err *err)
{
    c->batch->schema = dr_arena_strdup(c->batch->arena, c->walk.table->schema_text);
    DR_TRY(dr_sql_note_orphans(c->node->db, c->walk.table->described, c->batch, err));
    /* A rehearsal needs no twins, and counting them reads all selected rows. */
    return c->budget->is_check
               ? DR_OK
               : sqlite_twins_note(c->node, &c->walk, c->range, from, c->batch, err);
}

/* Inside the read transaction. */
static enum dr_code run_scan(struct sqlite_store *s, struct scan *c, const char *name,
                             const struct dr_cursor *from, struct dr_err *err)
{
    const struct sqlite_open_table *t = nullptr;
    DR_TRY(sqlite_table_usable(c->node, name, &t, err));
    DR_TRY(sqlite_node_version(c->node, t->name, &c->batch->read_token, err));
    DR_TRY(sqlite_walk_plan(s, c->node, t, c->range, c->sql.arena, &c->walk, err));
    if (c->range->mask == nullptr) {
        sqlite_plan_references(&c->walk, c->range->filter != nullptr, c->sql.arena);
    }
    c->batch->is_layered = c->walk.references.is_tree;
    struct dr_value *at = dr_arena_array(c->sql.arena, c->walk.ref_count, sizeof *at);
    DR_TRY(make_span(&c->walk, c->range, from, at, &c->span, err));
    prepare_scan(c);
    if (c->walk.hashed_column >= 0 && (from == nullptr || from->len == 0)) {
        DR_TRY(check_unhashed(c, "IS NULL", err));
        DR_TRY(check_unhashed(c, "> 9223372036854775807", err));
    }
    const struct dr_key_walk listed = {fill_list, read_listed, c, c->walk.ref_count, &c->at_text};
    DR_TRY(c->walk.is_listed
               ? dr_key_list_scan(&c->node->keys, &listed, c->range, c->budget, from, c->batch, err)
               : scan_segments(c, from, err));
    return c->budget->with_values ? describe_batch(c, from, err) : DR_OK;
}

enum dr_code sqlite_scan(void *impl, const struct dr_range *r, const struct dr_budget *budget,
                         const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err)
{
    const char *name = nullptr;
    struct scan c = {.range = r, .budget = budget, .batch = batch, .started = dr_mono_now()};
    DR_TRY(sqlite_node_find(impl, r->node, &c.node, err));
    DR_TRY(sqlite_table_name(impl, r->collection, &name, err));
    DR_TRY(sqlite_begin_read(c.node, err));
    c.sql = dr_sql_script(c.node->db, nullptr, err);
    c.row_arena = dr_arena_create(SCAN_BLOCK_BYTES);
    const enum dr_code rc = run_scan(impl, &c, name, from, err);
    sqlite_end_read(c.node);
    dr_sql_script_fini(&c.sql);
    dr_arena_destroy(c.row_arena);
    dr_str_fini(&c.key_text);
    dr_str_fini(&c.at_text);
    dr_str_fini(&c.row_text);
    return rc;
}
