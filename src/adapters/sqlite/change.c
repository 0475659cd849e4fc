/* SPDX-License-Identifier: Apache-2.0 */
/* Erases and probes batches, each in one transaction.
 *
 * Only unchanged rows are erased. If the file's mark shows no commit since the batch was read, rows
 * are deleted by identity alone. Otherwise each is read again and compared first. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/sqlite/sqlite_private.h"
#include "store/relational.h"

constexpr size_t CHANGE_BLOCK_BYTES = 16 * 1024;
constexpr int RUN_ROWS_MIN = 4;
constexpr int VALUES_MAX = 10000;
constexpr size_t LONG_WHERE_BYTES = 400;

struct change {
    struct sqlite_store *store;
    struct sqlite_node *node;
    const struct dr_range *range;
    const struct dr_batch *batch;
    struct dr_tally *tally;
    const struct sqlite_open_table *table;
    struct dr_sql_script sql;
    struct dr_arena *row_arena; /* reset for each row */
    struct sqlite_walk walk;    /* only planned when an item has no value */
    bool *meets_where;          /* of each item, in place of the walk's expression; or NULL */
    struct dr_value *id;
    struct dr_value *value;
    struct dr_value *row;
    struct dr_str text;     /* the row as it is now */
    struct dr_str archived; /* the row as it was read, without its twins */
};

static enum dr_code init_change(struct change *c, void *impl, const struct dr_range *r,
                                const struct dr_batch *batch, struct dr_tally *tally,
                                struct dr_err *err)
{
    *c = (struct change){.store = impl, .range = r, .batch = batch, .tally = tally};
    DR_TRY(sqlite_node_find(impl, r->node, &c->node, err));
    c->sql = dr_sql_script(c->node->db, nullptr, err);
    c->row_arena = dr_arena_create(CHANGE_BLOCK_BYTES);
    return DR_OK;
}

static void dr_auto_change(struct change *c)
{
    dr_sql_script_fini(&c->sql);
    dr_arena_destroy(c->row_arena);
    dr_str_fini(&c->text);
    dr_str_fini(&c->archived);
}

/* Loads the table's description and allocates buffers. Needs an open transaction. */
static enum dr_code load_change(struct change *c, struct dr_err *err)
{
    const char *name = nullptr;
    DR_TRY(sqlite_table_name(c->store, c->range->collection, &name, err));
    DR_TRY(sqlite_table_usable(c->node, name, &c->table, err));
    const struct sqlite_open_table *t = c->table;
    c->id = dr_arena_array(c->sql.arena, t->id_count, sizeof *c->id);
    c->value = dr_arena_array(c->sql.arena, t->column_count, sizeof *c->value);
    c->row = dr_arena_array(c->sql.arena, t->column_count + 2, sizeof *c->row);
    return DR_OK;
}

static enum dr_code load_for_writing(struct change *c, struct dr_err *err)
{
    assert(dr_sql_is_guarded());
    DR_TRY(load_change(c, err));
    return c->range->mask != nullptr
               ? DR_OK
               : dr_sql_guard_delete(c->table->described, c->range->allows_triggers, true, err);
}

/* Sets *out to whether each item's row meets the condition. */
static enum dr_code find_meeting(struct change *c, const char *condition, bool **out,
                                 struct dr_err *err)
{
    uint64_t each = VALUES_MAX / c->table->id_count;
    struct dr_value *id = dr_arena_alloc(c->sql.arena, VALUES_MAX * sizeof *id);
    *out = dr_arena_array(c->sql.arena, c->batch->count, sizeof **out);
    for (uint64_t i = 0; i < c->batch->count; i++) {
        uint64_t at = i % each;
        DR_TRY(sqlite_key_decode(c->table, &c->batch->item[i], &id[at * c->table->id_count], err));
        if (at + 1 == each || i + 1 == c->batch->count) {
            DR_TRY(sqlite_find_meeting(c->node, &c->sql, c->table, condition, id, at + 1,
                                       *out + (i - at)));
        }
    }
    return DR_OK;
}

/* Without values to compare, each row is checked against the selection again. The walk's index may
 * be gone by now and is not needed: a walk by index has no bounds. */
static enum dr_code plan_selection(struct change *c, struct dr_err *err)
{
    bool is_needed = false;
    for (uint64_t i = 0; i < c->batch->count && !is_needed; i++) {
        is_needed = c->batch->item[i].value == nullptr;
    }
    struct dr_range r = *c->range;
    r.access = r.access == DR_BY_INDEX ? DR_BY_SCAN : r.access;
    if (!is_needed) {
        return DR_OK;
    }
    DR_TRY(sqlite_walk_plan(c->store, c->node, c->table, &r, c->sql.arena, &c->walk, err));
    /* A slice is too long to be asked for each row, unless a trigger may change the answer. */
    if (c->walk.where == nullptr || strlen(c->walk.where) < LONG_WHERE_BYTES ||
        dr_sql_table_fires(c->table->described, DR_SQL_ON_DELETE)) {
        return DR_OK;
    }
    DR_TRY(find_meeting(c, c->walk.where, &c->meets_where, err));
    c->walk.where = nullptr;
    return DR_OK;
}

enum row_state { ROW_ABSENT, ROW_SAME, ROW_CHANGED };

/* Compares c->text with the item's value, which may go on with a count of twins. */
static bool is_same_row(struct change *c, const struct dr_item *item)
{
    const uint32_t count = c->table->archived_count + 1;
    uint32_t found = 0;
    if (c->text.len == item->value_len) {
        return memcmp(c->text.data, item->value, item->value_len) == 0;
    }
    /* The schema of a masked batch has further members. */
    if (!sqlite_has_hidden_rowid(c->table) || c->batch->schema == nullptr ||
        strncmp(c->batch->schema, c->table->schema_text, strlen(c->table->schema_text) - 1) != 0 ||
        dr_values_decode(item->value, item->value_len, c->row, count + 1, &found, nullptr) !=
            DR_OK ||
        found != count + 1) {
        return false;
    }
    dr_str_clear(&c->archived);
    dr_values_encode(c->row, count, &c->archived);
    return c->archived.len == c->text.len &&
           memcmp(c->archived.data, c->text.data, c->text.len) == 0;
}

/* Whether the row in c->id and c->value is selected. */
static bool is_selected(struct change *c)
{
    bool is_first = false;
    if (!sqlite_row_selected(&c->walk, c->range, c->value)) {
        return false;
    }
    if (c->walk.where == nullptr && c->table->legal.held == nullptr) {
        return true;
    }
    dr_str_addf(&c->sql.text, "SELECT 1 FROM %s", c->table->quoted);
    sqlite_add_identity_where(&c->sql, c->table, c->id);
    sqlite_add_where(&c->sql, &c->walk, &is_first);
    DR_AUTO(statement) struct sqlite_statement row = sqlite_statement(c->node, &c->sql);
    return sqlite_next(&row);
}

/* Compares the row that has the item's identity with what was read, and leaves the identity in
 * c->id. */
static enum dr_code look_at_row(struct change *c, const struct dr_item *item,
                                enum row_state *state_out, struct dr_err *err)
{
    DR_TRY(sqlite_key_decode(c->table, item, c->id, err));
    dr_arena_reset(c->row_arena);
    if (!sqlite_row_fetch(c->node, &c->sql, c->table, c->id, c->row_arena, c->value)) {
        *state_out = ROW_ABSENT;
    } else if (item->value == nullptr) {
        const bool may_be_selected =
            c->meets_where == nullptr || c->meets_where[item - c->batch->item];
        *state_out = may_be_selected && is_selected(c) ? ROW_SAME : ROW_CHANGED;
    } else {
        dr_str_clear(&c->text);
        sqlite_row_encode(c->table, c->id, c->value, c->row, &c->text);
        *state_out = is_same_row(c, item) ? ROW_SAME : ROW_CHANGED;
    }
    return c->sql.rc;
}

/* ---- erase ---- */

static struct sqlite_statement prepare_delete(struct change *c)
{
    dr_str_addf(&c->sql.text, "DELETE FROM %s", c->table->quoted);
    for (uint32_t i = 0; i < c->table->id_count; i++) {
        dr_str_addf(&c->sql.text, "%s%s = ?", i == 0 ? " WHERE " : " AND ", c->table->id[i].sql);
    }
    return sqlite_statement(c->node, &c->sql);
}

/* Deletes the row in c->id. */
static enum dr_code delete_one(struct change *c, const struct sqlite_statement *one,
                               struct dr_err *err)
{
    DR_TRY(sqlite_run(one, c->id, c->table->id_count));
    const bool is_gone = c->sql.count > 0;
    if (!is_gone && dr_sql_table_fires(c->table->described, DR_SQL_ON_DELETE)) {
        return dr_fail(err, DR_REFUSED,
                       "%s: a trigger kept a row from being deleted, so the batch was rolled back",
                       c->table->name);
    }
    c->tally->erased += is_gone;
    c->tally->absent += !is_gone;
    return DR_OK;
}

/* Finds the items that no other row keeps, by a foreign key or by the expression. *out stays NULL
 * if neither has to be checked. */
static enum dr_code find_free(struct change *c, bool **out, struct dr_err *err)
{
    struct dr_purge_spec spec;
    DR_TRY(sqlite_spec_parse(c->range->spec, c->sql.arena, &spec, err));
    struct sqlite_walk w = {.table = c->table, .where = spec.where};
    sqlite_plan_references(&w, c->range->filter != nullptr, c->sql.arena);
    const char *test = c->range->mask != nullptr ? nullptr : w.references.none;
    if (spec.reads_other_rows) {
        test = dr_sql_format(&c->sql, "(%s) AND (%s)", spec.where, test != nullptr ? test : "1");
    }
    return test == nullptr ? DR_OK : find_meeting(c, test, out, err);
}

static enum dr_code erase_carefully(struct change *c, struct dr_err *err)
{
    DR_AUTO(statement) struct sqlite_statement one = {};
    bool *is_free = nullptr;
    const bool is_mask = c->range->mask != nullptr;
    DR_TRY(plan_selection(c, err));
    DR_TRY(find_free(c, &is_free, err));
    if (!is_mask) {
        one = prepare_delete(c);
        DR_TRY(c->sql.rc);
    }
    for (uint64_t i = 0; i < c->batch->count; i++) {
        enum row_state state = ROW_ABSENT;
        DR_TRY(look_at_row(c, &c->batch->item[i], &state, err));
        if (state == ROW_SAME && is_free != nullptr && !is_free[i]) {
            state = ROW_CHANGED;
        }
        c->batch->item[i].has_stayed = state != ROW_SAME;
        c->tally->absent += state == ROW_ABSENT;
        c->tally->changed += state == ROW_CHANGED;
        if (state == ROW_SAME) {
            c->tally->erased += is_mask;
            DR_TRY(is_mask ? DR_OK : delete_one(c, &one, err));
        }
    }
    return is_mask ? sqlite_mask_rows(c->store, c->node, c->range, c->batch, err) : DR_OK;
}

static int order_rowids(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a;
    int64_t y = *(const int64_t *)b;
    return x < y ? -1 : x > y;
}

/* Sorts the batch's rowids, since neighbours share pages. *is_unique_out: there are no
 * duplicates. */
static enum dr_code read_rowids(struct change *c, int64_t **out, bool *is_unique_out,
                                struct dr_err *err)
{
    uint64_t count = c->batch->count;
    int64_t *rowid = dr_arena_array(c->sql.arena, count, sizeof *rowid);
    bool is_sorted = true;
    *out = rowid;
    *is_unique_out = true;
    for (uint64_t i = 0; i < count; i++) {
        DR_TRY(sqlite_key_decode(c->table, &c->batch->item[i], c->id, err));
        rowid[i] = c->id[0].i;
        is_sorted = is_sorted && (i == 0 || rowid[i - 1] < rowid[i]);
    }
    if (!is_sorted) {
        qsort(rowid, count, sizeof *rowid, order_rowids);
    }
    for (uint64_t i = 1; i < count; i++) {
        *is_unique_out = *is_unique_out && rowid[i - 1] != rowid[i];
    }
    return DR_OK;
}

/* Are the rows of [first, last] exactly as many as the batch has? Reads at most one more. */
static bool is_whole_interval(struct change *c, int64_t first, int64_t last)
{
    dr_sql_bind_int(&c->sql, first);
    dr_sql_bind_int(&c->sql, last);
    dr_sql_bind_int(&c->sql, (int64_t)c->batch->count + 1);
    return dr_sql_count(&c->sql,
                        "SELECT count(*) FROM (SELECT 1 FROM %s WHERE %s BETWEEN ? AND ? LIMIT ?)",
                        c->table->quoted, c->table->rowid) == c->batch->count;
}

static enum dr_code delete_run(struct change *c, const struct sqlite_statement *run,
                               const int64_t *rowid, uint64_t rows)
{
    const struct dr_value ends[] = {{.type = DR_V_INT, .i = rowid[0]},
                                    {.type = DR_V_INT, .i = rowid[rows - 1]}};
    DR_TRY(sqlite_run(run, ends, 2));
    assert(c->sql.count <= rows);
    c->tally->erased += c->sql.count;
    c->tally->absent += rows - c->sql.count;
    return DR_OK;
}

/* Rows of a rowid table in an unchanged file. A run of consecutive rowids holds nothing but items
 * of the batch, so one statement takes it; an interval with gaps does too when it has as many rows
 * as the batch. That is a good deal faster than deleting row by row. */
static enum dr_code erase_rowids(struct change *c, struct dr_err *err)
{
    int64_t *rowid = nullptr;
    bool is_unique = false;
    uint64_t count = c->batch->count;
    DR_TRY(read_rowids(c, &rowid, &is_unique, err));
    if (!is_unique) {
        return erase_carefully(c, err); /* which tells the items apart */
    }
    const bool is_whole = is_whole_interval(c, rowid[0], rowid[count - 1]);
    dr_str_addf(&c->sql.text, "DELETE FROM %s WHERE %s BETWEEN ? AND ?", c->table->quoted,
                c->table->rowid);
    DR_AUTO(statement) struct sqlite_statement run = sqlite_statement(c->node, &c->sql);
    DR_AUTO(statement) struct sqlite_statement one = prepare_delete(c);
    for (uint64_t i = 0; i < count;) {
        uint64_t upto = i + 1;
        while (upto < count &&
               (is_whole || (rowid[upto - 1] != INT64_MAX && rowid[upto] == rowid[upto - 1] + 1))) {
            upto++;
        }
        if (upto - i >= RUN_ROWS_MIN) {
            DR_TRY(delete_run(c, &run, rowid + i, upto - i));
            i = upto;
        } else {
            c->id[0] = (struct dr_value){.type = DR_V_INT, .i = rowid[i]};
            DR_TRY(delete_one(c, &one, err));
            i++;
        }
    }
    return c->sql.rc;
}

static enum dr_code erase_unchanged(struct change *c, struct dr_err *err)
{
    if (c->range->mask != nullptr) {
        c->tally->erased = c->batch->count;
        return sqlite_mask_rows(c->store, c->node, c->range, c->batch, err);
    }
    if (dr_sql_table_fires(c->table->described, DR_SQL_ON_DELETE)) {
        return erase_carefully(c, err); /* a trigger may change the rows that follow */
    }
    if (!c->table->is_without_rowid) {
        return erase_rowids(c, err);
    }
    DR_AUTO(statement) struct sqlite_statement one = prepare_delete(c);
    for (uint64_t i = 0; i < c->batch->count; i++) {
        DR_TRY(sqlite_key_decode(c->table, &c->batch->item[i], c->id, err));
        DR_TRY(delete_one(c, &one, err));
        c->batch->item[i].has_stayed = c->sql.count == 0;
    }
    return c->sql.rc;
}

static enum dr_code check_epoch(void *arg, struct dr_err *err)
{
    const struct change *c = arg;
    uint64_t epoch = 0;
    DR_TRY(sqlite_epoch(c->store, c->range->collection, &epoch, err));
    if (epoch != c->range->epoch) {
        return dr_fail(err, DR_STALE,
                       "%s: its layout has epoch %" PRIu64 " now, the plan was made for %" PRIu64
                       "; nothing was deleted",
                       c->range->collection, epoch, c->range->epoch);
    }
    return DR_OK;
}

/* The table is only known inside the transaction, so the count of held rows begins here. */
static enum dr_code run_erase(void *arg, struct dr_err *err)
{
    struct change *c = arg;
    uint64_t token = 0;
    DR_TRY(load_for_writing(c, err));
    DR_TRY(dr_sql_legal_watch(c->node->db, &c->table->legal, c->table->described,
                              c->range->mask != nullptr ? DR_SQL_ON_UPDATE : DR_SQL_ON_DELETE,
                              err));
    DR_TRY(dr_sqldb_watch(c->node->db, false, err));
    DR_TRY(sqlite_node_version(c->node, c->table->name, &token, err));
    c->node->writes++;
    bool is_unchanged = c->batch->read_token != 0 && c->batch->read_token == token;
    return is_unchanged ? erase_unchanged(c, err) : erase_carefully(c, err);
}

static enum dr_code call_hooks(void *arg, struct dr_err *err)
{
    const struct dr_range *r = ((const struct change *)arg)->range;
    const struct dr_commit_hooks h = dr_range_hooks(r);
    DR_TRY(h.before_partial_commit != nullptr ? h.before_partial_commit(h.arg, err) : DR_OK);
    return h.before_commit != nullptr ? h.before_commit(h.arg, err) : DR_OK;
}

enum dr_code sqlite_erase(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                          struct dr_tally *tally, struct dr_err *err)
{
    DR_AUTO(change) struct change c = {};
    *tally = (struct dr_tally){};
    DR_TRY(init_change(&c, impl, r, batch, tally, err));
    tally->changed = dr_range_hooks(r).may_commit != nullptr ? batch->count : 0;
    if (tally->changed == batch->count) {
        return DR_OK;
    }
    struct dr_sql_transaction t = {.db = c.node->db,
                                   .table = r->collection,
                                   .check = check_epoch,
                                   .change = run_erase,
                                   .before_commit = call_hooks,
                                   .arg = &c,
                                   .begun = "store.sqlite.erase.begun",
                                   .changed = "store.sqlite.erase.deleted",
                                   .committed = "store.sqlite.erase.committed"};
    const enum dr_code rc = dr_sql_transact(&t, err);
    dr_sqldb_set_watch(c.node->db, nullptr);
    if (rc != DR_OK) {
        *tally = (struct dr_tally){.is_undone =
                                       t.is_undone && dr_range_hooks(r).before_commit == nullptr};
    }
    return rc;
}

enum dr_code sqlite_delete_for_rehearsal(struct sqlite_store *s, const struct dr_range *r,
                                         const struct dr_batch *batch, struct dr_err *err)
{
    DR_AUTO(change) struct change c = {};
    struct dr_tally unused = {};
    DR_TRY(init_change(&c, s, r, batch, &unused, err));
    DR_TRY(load_for_writing(&c, err));
    return erase_carefully(&c, err);
}

/* ---- probe ---- */

static enum dr_code run_probe(struct change *c, struct dr_err *err)
{
    DR_TRY(load_change(c, err));
    DR_TRY(plan_selection(c, err));
    for (uint64_t i = 0; i < c->batch->count; i++) {
        enum row_state state = ROW_ABSENT;
        DR_TRY(look_at_row(c, &c->batch->item[i], &state, err));
        c->batch->item[i].has_stayed = state != ROW_ABSENT;
        c->tally->same += state == ROW_SAME;
        c->tally->changed += state == ROW_CHANGED;
        c->tally->absent += state == ROW_ABSENT;
    }
    return DR_OK;
}

enum dr_code sqlite_probe(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                          struct dr_tally *tally, struct dr_err *err)
{
    DR_AUTO(change) struct change c = {};
    *tally = (struct dr_tally){};
    DR_TRY(init_change(&c, impl, r, batch, tally, err));
    DR_TRY(sqlite_begin_read(c.node, err));
    const bool has_values = batch->count > 0 && batch->item[0].value != nullptr;
    const enum dr_code rc =
        has_values ? sqlite_probe_rows(impl, c.node, r, batch, tally, err) : run_probe(&c, err);
    sqlite_end_read(c.node);
    return rc;
}
