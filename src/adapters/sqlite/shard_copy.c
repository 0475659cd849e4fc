/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a shard's rows to other files in key order, and applies its log. Values are bound as they
 * were read, so every type arrives unchanged. Generated columns are left out. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "adapters/sqlite/shard_private.h"
#include "base/clock.h"
#include "base/fault.h"

constexpr int CLOCK_EVERY_ROWS = 64;

/* A target while a batch is written to it. */
struct side {
    struct sqlite_shard shard;
    struct sqlite_statement put, drop;
};

/* One batch of a copy, or of the log. */
struct transfer {
    struct sqlite_shard from;
    struct side to[DR_SHARD_TARGETS_MAX];
    uint32_t to_count;
    const struct dr_budget *budget;
    uint64_t rows, bytes;
};

bool sqlite_shard_is_spent(const struct dr_budget *b, uint64_t rows, uint64_t bytes,
                           dr_mono_ms until)
{
    bool is_late = rows % CLOCK_EVERY_ROWS == 0 && dr_mono_now() >= until;
    return rows > 0 && (rows >= b->items_max || bytes >= b->bytes_max || is_late);
}

/* ---- targets ---- */

static void add_key_where(struct dr_sql_script *x, const struct sqlite_shard_shape *shape)
{
    for (uint32_t i = 0; i < shape->key_count; i++) {
        dr_str_addf(&x->text, "%s%s = ?", i == 0 ? " WHERE " : " AND ", shape->key_quoted[i]);
    }
}

static enum dr_code open_side(struct side *to, void *impl, const struct sqlite_shard *from,
                              bool is_copy)
{
    struct sqlite_shard *s = &to->shard;
    struct dr_sql_script *x = &s->sql;
    const struct dr_shard_id *id = from->id;
    DR_TRY(sqlite_shard_begin_write(impl, id, true, s, from->sql.err));
    DR_TRY(sqlite_shard_find_table(s));
    if (!s->has_table) {
        return dr_sql_fail(x, DR_REFUSED, "%s: \"%s\" is out of use for its grace period",
                           s->node->path, id->name);
    }
    /* A copy could overwrite newer rows, so it never goes to a shard that takes writes. */
    if (is_copy && strcmp(s->in_use.operation, id->operation) != 0 && !s->is_fenced) {
        return dr_sql_fail(x, DR_REFUSED, "%s: \"%s\" was not made by this operation: it is in use",
                           s->node->path, id->name);
    }
    sqlite_shard_pass_fence(s);
    dr_str_addf(&x->text, "REPLACE INTO \"%s\"(%s) VALUES(", s->name, from->shape.columns);
    sqlite_shard_add_placeholders(&x->text, from->shape.column_count);
    dr_str_addc(&x->text, ')');
    to->put = sqlite_statement(s->node, x);
    dr_str_addf(&x->text, "DELETE FROM \"%s\"", s->name);
    add_key_where(x, &from->shape);
    to->drop = sqlite_statement(s->node, x);
    return x->rc;
}

static enum dr_code open_sides(struct transfer *t, void *const *target, bool is_copy)
{
    assert(t->to_count <= DR_SHARD_TARGETS_MAX);
    DR_TRY(sqlite_shard_read_shape(&t->from, t->from.name));
    for (uint32_t i = 0; i < t->to_count; i++) {
        DR_TRY(open_side(&t->to[i], target[i], &t->from, is_copy));
    }
    return DR_OK;
}

/* Commits the targets if `rc` is DR_OK. Reading ends before writing does: two copies that cross
 * must not wait for each other. `read` is the fault point between the two. */
static enum dr_code end_transfer(struct transfer *t, enum dr_code rc, const char *read,
                                 struct dr_err *err)
{
    sqlite_shard_close(&t->from);
    if (rc == DR_OK) {
        rc = dr_fault_pass(read, err);
    }
    for (uint32_t i = 0; i < t->to_count; i++) {
        sqlite_done(t->to[i].put.st);
        sqlite_done(t->to[i].drop.st);
        rc = sqlite_shard_end(&t->to[i].shard, rc);
    }
    return rc;
}

/* Writes the columns of `row` from `first` on to all targets, as they are. */
static enum dr_code put_row(struct transfer *t, sqlite3_stmt *row, int first)
{
    for (const struct side *to = t->to; to < t->to + t->to_count; to++) {
        struct dr_sqlite *file = &to->shard.node->sql;
        int bound = SQLITE_OK;
        for (int k = 0; bound == SQLITE_OK && k < (int)t->from.shape.column_count; k++) {
            bound = sqlite3_bind_value(to->put.st, k + 1, sqlite3_column_value(row, first + k));
        }
        DR_TRY(bound == SQLITE_OK ? dr_sqlite_run(file, to->put.st, t->from.sql.err)
                                  : dr_sqlite_fail(file, bound, "binding a row", t->from.sql.err));
    }
    return DR_OK;
}

/* ---- copy ---- */

/* Selects all rows after the cursor: the key first, then all columns. */
static struct sqlite_statement select_rest(struct sqlite_shard *s, const struct dr_cursor *cursor)
{
    struct dr_sql_script *x = &s->sql;
    const char *keys = s->shape.key_columns;
    dr_str_addf(&x->text, "SELECT %s, %s FROM %s", keys, s->shape.columns, s->shape.table);
    const uint32_t parts = sqlite_shard_add_bound(x, "WHERE", keys, ">", cursor->data, cursor->len);
    if (cursor->len > 0 && parts != s->shape.key_count) {
        dr_sql_fail(x, DR_CORRUPT, "the cursor of a copy does not fit the primary key");
    }
    dr_str_addf(&x->text, " ORDER BY %s", keys);
    return sqlite_statement(s->node, x);
}

/* `last` gets the key of the last row, encoded. */
static enum dr_code copy_rows(struct transfer *t, void *const *target,
                              const struct dr_cursor *cursor, struct dr_str *last, bool *is_end_out)
{
    struct sqlite_shard *s = &t->from;
    DR_TRY(sqlite_shard_find_table(s));
    DR_TRY(open_sides(t, target, true));
    const int keys = (int)s->shape.key_count;
    const dr_mono_ms until = dr_mono_now() + (dr_mono_ms)t->budget->ms_max;
    DR_AUTO(statement) struct sqlite_statement rows = select_rest(s, cursor);
    bool has_row = sqlite_next(&rows);
    while (has_row && !sqlite_shard_is_spent(t->budget, t->rows, t->bytes, until)) {
        DR_TRY(sqlite_shard_note_key(s, &rows, last));
        for (int i = 0; i < (int)s->shape.column_count; i++) {
            int type = sqlite3_column_type(rows.st, keys + i);
            bool is_long = type == SQLITE_TEXT || type == SQLITE_BLOB;
            t->bytes += is_long ? (uint64_t)sqlite3_column_bytes(rows.st, keys + i) : 8;
        }
        t->rows++;
        DR_TRY(put_row(t, rows.st, keys));
        has_row = sqlite_next(&rows);
    }
    *is_end_out = !has_row;
    return sqlite_shard_check_length(s, last);
}

enum dr_code sqlite_shard_copy(void *source, void *const *target, uint32_t target_count,
                               const struct dr_shard_id *id, const struct dr_budget *budget,
                               struct dr_cursor *cursor, uint64_t *rows_out, uint64_t *bytes_out,
                               bool *is_end_out, struct dr_err *err)
{
    struct transfer t = {.budget = budget, .to_count = target_count};
    DR_AUTO(str) struct dr_str last = {};
    bool is_end = false;
    DR_TRY(sqlite_shard_begin_read(source, id, &t.from, err));
    const enum dr_code rc = copy_rows(&t, target, cursor, &last, &is_end);
    DR_TRY(end_transfer(&t, rc, "store.sqlite.shard.copy.read", err));
    sqlite_shard_move_cursor(cursor, &last);
    *rows_out = t.rows;
    *bytes_out = t.bytes;
    *is_end_out = is_end;
    return DR_OK;
}

/* ---- follow ---- */

/* Brings one key to what the source has there now. */
static enum dr_code follow_key(struct transfer *t, const struct sqlite_statement *find,
                               const struct dr_value *key)
{
    const uint32_t parts = t->from.shape.key_count;
    sqlite_rewind(find, key, parts);
    if (sqlite_next(find)) {
        return put_row(t, find->st, 0);
    }
    DR_TRY(t->from.sql.rc);
    for (uint32_t i = 0; i < t->to_count; i++) {
        DR_TRY(sqlite_run(&t->to[i].drop, key, parts));
    }
    return DR_OK;
}

/* Sets *last_out to the id of the last entry applied. */
static enum dr_code follow_entries(struct transfer *t, void *const *target, dr_mono_ms until,
                                   int64_t *last_out)
{
    struct sqlite_shard *s = &t->from;
    struct dr_sql_script *x = &s->sql;
    struct dr_value key[DR_KEY_PARTS_MAX];
    DR_TRY(sqlite_shard_find_table(s));
    if (!s->is_captured || !s->logged.is_ours) {
        return dr_sql_fail(x, DR_NOT_FOUND,
                           "%s: changes of \"%s\" are not captured: there is nothing to follow",
                           s->node->path, s->id->name);
    }
    DR_TRY(open_sides(t, target, false));
    dr_str_addf(&x->text, "SELECT %s FROM %s", s->shape.columns, s->shape.table);
    add_key_where(x, &s->shape);
    DR_AUTO(statement) struct sqlite_statement find = sqlite_statement(s->node, x);
    dr_str_addf(&x->text, "SELECT * FROM \"%s\" ORDER BY id", s->log);
    DR_AUTO(statement) struct sqlite_statement entries = sqlite_statement(s->node, x);
    while (t->rows < t->budget->items_max && sqlite_next(&entries)) {
        DR_TRY(sqlite_shard_read_key(s, &entries, 1, key));
        DR_TRY(follow_key(t, &find, key));
        *last_out = sqlite3_column_int64(entries.st, 0);
        if (++t->rows % CLOCK_EVERY_ROWS == 0 && dr_mono_now() >= until) {
            break;
        }
    }
    return x->rc;
}

/* SQLite has one writer at a time, so ids commit in order and a range covers exactly the entries
 * that were taken. */
static enum dr_code forget_entries(void *source, const struct dr_shard_id *id, int64_t last,
                                   uint64_t *left_out, struct dr_err *err)
{
    struct sqlite_shard s;
    DR_TRY(sqlite_shard_begin_write(source, id, false, &s, err));
    if (s.has_log && last > 0) {
        dr_sql_exec(&s.sql, "DELETE FROM \"%s\" WHERE id <= %" PRId64, s.log, last);
    }
    *left_out = s.has_log ? dr_sql_count(&s.sql, "SELECT count(*) FROM \"%s\"", s.log) : 0;
    return sqlite_shard_end(&s, s.sql.rc);
}

enum dr_code sqlite_shard_follow(void *source, void *const *target, uint32_t target_count,
                                 const struct dr_shard_id *id, const struct dr_budget *budget,
                                 uint64_t *applied_out, uint64_t *left_out, struct dr_err *err)
{
    const dr_mono_ms until = dr_mono_now() + (dr_mono_ms)budget->ms_max;
    struct transfer t = {.budget = budget, .to_count = target_count};
    int64_t last = 0;
    *applied_out = 0;
    DR_TRY(sqlite_shard_begin_read(source, id, &t.from, err));
    const enum dr_code rc = follow_entries(&t, target, until, &last);
    DR_TRY(end_transfer(&t, rc, "store.sqlite.shard.follow.read", err));
    /* After a crash here the entries are applied again, which is harmless. */
    DR_TRY(dr_fault_pass("store.sqlite.shard.follow.applied", err));
    DR_TRY(forget_entries(source, id, last, left_out, err));
    *applied_out = t.rows;
    return DR_OK;
}
