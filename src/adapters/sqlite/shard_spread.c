/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a shard's rows, or applies its log, to the shards of another layout. A batch holds the
 * write locks of all files, which it takes in the order of their URLs. The source commits last, so
 * its log entries are forgotten only when all targets have them. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/sqlite/shard_private.h"
#include "base/fault.h"

/* The application's writers wait for a batch. */
constexpr int BATCH_ROWS_MAX = 5000;

struct file {
    const struct dr_shard_location *location; /* one of those in it */
    struct sqlite_shard shard;
};

/* One copy of a new shard. Its statements are made when the first row comes. */
struct target {
    sqlite3_stmt *put, *drop;
};

struct batch {
    struct dr_shard_spread *x;
    const struct dr_shard_location *from;
    struct file *file;
    uint32_t file_count;
    struct sqlite_shard *source;
    struct target *target; /* DR_SHARD_TARGETS_MAX per shard */
    bool may_displace;
};

/* ---- the files ---- */

static struct file *find_file(const struct batch *b, const struct dr_shard_location *location)
{
    for (uint32_t i = 0; i < b->file_count; i++) {
        if (b->file[i].location->impl == location->impl) {
            return &b->file[i];
        }
    }
    return nullptr;
}

static void add_file(struct batch *b, const struct dr_shard_location *location)
{
    if (find_file(b, location) == nullptr) {
        b->file[b->file_count++] = (struct file){.location = location};
    }
}

static int compare_files(const void *a, const void *b)
{
    return strcmp(((const struct file *)a)->location->shown_url,
                  ((const struct file *)b)->location->shown_url);
}

static enum dr_code lock_files(struct batch *b, struct dr_err *err)
{
    const struct dr_shard_layout *to = b->x->to;
    const size_t places = (size_t)to->shard_count * DR_SHARD_TARGETS_MAX;
    size_t copies = 1;
    for (uint32_t s = 0; s < to->shard_count; s++) {
        copies += to->shard[s].count;
    }
    b->file = dr_calloc(copies, sizeof *b->file);
    b->target = dr_calloc(places, sizeof *b->target);
    add_file(b, b->from);
    for (uint32_t s = 0; s < to->shard_count; s++) {
        for (uint32_t i = 0; i < to->shard[s].count; i++) {
            add_file(b, &to->shard[s].location[i]);
        }
    }
    qsort(b->file, b->file_count, sizeof *b->file, compare_files);
    b->source = &find_file(b, b->from)->shard;
    for (struct file *f = b->file; f < b->file + b->file_count; f++) {
        DR_TRY(sqlite_shard_begin_write(f->location->impl, &b->from->id, true, &f->shard, err));
        DR_TRY(sqlite_shard_pass_fence(&f->shard));
    }
    return DR_OK;
}

static enum dr_code close_file(struct file *f, enum dr_code rc, struct dr_err *err)
{
    if (f->shard.node == nullptr) {
        return rc;
    }
    DR_TRY(sqlite_shard_end(&f->shard, rc));
    return dr_fault_pass("store.shard.spread.committed", err);
}

static enum dr_code end_batch(struct batch *b, enum dr_code rc, struct dr_err *err)
{
    for (size_t i = 0; i < (size_t)b->x->to->shard_count * DR_SHARD_TARGETS_MAX; i++) {
        (void)sqlite3_finalize(b->target[i].put);
        (void)sqlite3_finalize(b->target[i].drop);
    }
    for (uint32_t i = 0; i < b->file_count; i++) {
        if (b->file[i].location->impl != b->from->impl) {
            rc = close_file(&b->file[i], rc, err);
        }
    }
    for (uint32_t i = 0; i < b->file_count; i++) {
        rc = close_file(&b->file[i], rc, err);
    }
    dr_free(b->file);
    dr_free(b->target);
    b->x->items = rc == DR_OK ? b->x->items : 0;
    return rc;
}

/* A row that has the unique value of an incoming one is outdated, if both come from one table. That
 * is so when every unique index includes the shard key. */
static enum dr_code find_may_displace(struct batch *b)
{
    const char *name = b->from->id.name;
    const int64_t loose = dr_sql_number(&b->source->sql,
                                        "SELECT count(*) FROM pragma_index_list('%s') l WHERE "
                                        "l.\"unique\" AND NOT EXISTS (SELECT 1 "
                                        "FROM pragma_index_info(l.name) i JOIN "
                                        "pragma_table_xinfo('%s') c ON c.cid = i.cid AND c.pk = 1)",
                                        name, name);
    b->may_displace = loose == 0 || !dr_shard_spread_merges(b->x);
    return b->source->sql.rc;
}

/* end_batch must follow in any case. */
static enum dr_code begin_batch(struct batch *b, struct dr_err *err)
{
    b->from = b->x->from->shard[b->x->shard].location;
    DR_TRY(lock_files(b, err));
    DR_TRY(sqlite_shard_find_table(b->source));
    DR_TRY(sqlite_shard_read_shape(b->source, b->from->id.name)); /* not under its held name */
    return find_may_displace(b);
}

/* ---- rows ---- */

/* There may be more statements than the node's cache holds. Releases `text`. */
static enum dr_code prepare(struct sqlite_node *n, struct dr_str *text, sqlite3_stmt **out,
                            struct dr_err *err)
{
    const enum dr_code rc = sqlite_prepare_once(n, text->data, out, err);
    dr_str_fini(text);
    return rc;
}

static enum dr_code prepare_target(const struct batch *b, struct sqlite_node *n, const char *name,
                                   struct target *t, struct dr_err *err)
{
    struct dr_str put = {};
    struct dr_str drop = {};
    dr_str_addf(&put, "INSERT OR %s INTO \"%s\"(%s) VALUES(", b->may_displace ? "REPLACE" : "ABORT",
                name, b->source->shape.columns);
    sqlite_shard_add_placeholders(&put, b->source->shape.column_count);
    dr_str_addc(&put, ')');
    DR_TRY(prepare(n, &put, &t->put, err));
    dr_str_addf(&drop, "DELETE FROM \"%s\" WHERE (%s) = (", name, b->source->shape.key_columns);
    sqlite_shard_add_placeholders(&drop, b->source->shape.key_count);
    dr_str_addc(&drop, ')');
    return prepare(n, &drop, &t->drop, err);
}

/* Runs `st` with the columns of `row` from `first` on. */
static enum dr_code run_with(struct sqlite_node *n, sqlite3_stmt *st, sqlite3_stmt *row, int first,
                             struct dr_err *err)
{
    int got = SQLITE_OK;
    for (int i = 0; got == SQLITE_OK && i < sqlite3_bind_parameter_count(st); i++) {
        got = sqlite3_bind_value(st, i + 1, sqlite3_column_value(row, first + i));
    }
    got = got == SQLITE_OK ? sqlite3_step(st) : got;
    enum dr_code rc =
        got == SQLITE_DONE ? DR_OK : dr_sqlite_fail(&n->sql, got, "writing to a new shard", err);
    const bool is_taken =
        rc != DR_OK && sqlite3_extended_errcode(n->sql.db) == SQLITE_CONSTRAINT_UNIQUE;
    (void)sqlite3_reset(st);
    return is_taken ? DR_EXISTS : rc;
}

/* The last column of `row` is its shard key as text. */
static uint32_t shard_of(const struct batch *b, const struct dr_shard_layout *layout,
                         sqlite3_stmt *row)
{
    const int last = sqlite3_column_count(row) - 1;
    if (b->x->from->shard_count == b->x->to->shard_count) {
        return b->x->shard;
    }
    const char *key = (const char *)sqlite3_column_text(row, last);
    return layout->route(layout->shard_count, key, (size_t)sqlite3_column_bytes(row, last));
}

/* `row` has the key, and then the stored columns unless the row is to be deleted. */
static enum dr_code write_row(struct batch *b, sqlite3_stmt *row, bool is_delete,
                              struct dr_err *err)
{
    const uint32_t shard = shard_of(b, b->x->to, row);
    const struct dr_shard_copies *copies = &b->x->to->shard[shard];
    for (uint32_t i = 0; i < copies->count; i++) {
        struct target *t = &b->target[(size_t)shard * DR_SHARD_TARGETS_MAX + i];
        struct sqlite_node *n = find_file(b, &copies->location[i])->shard.node;
        if (t->put == nullptr) {
            DR_TRY(prepare_target(b, n, copies->location[i].id.name, t, err));
        }
        if (is_delete || !b->may_displace) {
            DR_TRY(run_with(n, t->drop, row, 0, err));
        }
        if (!is_delete) {
            DR_TRY(run_with(n, t->put, row, (int)b->source->shape.key_count, err));
        }
    }
    return DR_OK;
}

enum pass { COPY_ROWS, DELETE_LOGGED, PUT_LOGGED };

/* Writes the rows of the source's next statement. */
static enum dr_code write_rows(struct batch *b, enum pass pass, struct dr_err *err)
{
    struct dr_value key[DR_KEY_PARTS_MAX];
    const bool is_checked = pass == COPY_ROWS && dr_shard_spread_merges(b->x);
    DR_AUTO(statement)
    struct sqlite_statement rows = sqlite_statement(b->source->node, &b->source->sql);
    while (sqlite_next(&rows)) {
        DR_TRY(sqlite_shard_read_key(b->source, &rows, 0, key));
        const uint32_t shard = is_checked ? shard_of(b, b->x->from, rows.st) : b->x->shard;
        if (shard != b->x->shard) {
            return dr_shard_fail_misplaced(b->x, shard, err);
        }
        DR_TRY(write_row(b, rows.st, pass == DELETE_LOGGED, err));
        b->x->items += pass != PUT_LOGGED;
    }
    return b->source->sql.rc;
}

static const char *row_fields(struct sqlite_shard *s)
{
    return dr_sql_format(&s->sql, "%s, %s, %s", s->shape.key_columns, s->shape.columns,
                         s->shape.key_quoted[0]);
}

static uint64_t batch_rows(const struct dr_shard_spread *x)
{
    const uint64_t rows = x->budget->items_max;
    return rows == 0 ? 1 : rows < BATCH_ROWS_MAX ? rows : BATCH_ROWS_MAX;
}

static enum dr_code copy_span(struct batch *b, struct dr_shard_span *span, struct dr_err *err)
{
    DR_TRY(begin_batch(b, err));
    DR_TRY(sqlite_span_narrow(b->source, span, batch_rows(b->x)));
    sqlite_span_select(b->source, span, row_fields(b->source));
    return write_rows(b, COPY_ROWS, err);
}

enum dr_code sqlite_spread(struct dr_shard_spread *x, struct dr_cursor *cursor, struct dr_err *err)
{
    struct batch b = {.x = x};
    struct dr_shard_span span = {.after = *cursor};
    const enum dr_code rc = end_batch(&b, copy_span(&b, &span, err), err);
    x->is_end = rc == DR_OK && span.upto.len == 0;
    DR_TRY(rc);
    if (!x->is_end) {
        *cursor = span.upto;
    }
    return DR_OK;
}

/* ---- the log ---- */

static enum dr_code apply_entries(struct batch *b, uint64_t *entries_out, struct dr_err *err)
{
    DR_TRY(begin_batch(b, err));
    struct sqlite_shard *s = b->source;
    struct dr_sql_script *x = &s->sql;
    if (!s->is_captured) {
        return dr_fail(err, DR_NOT_FOUND, "its changes are not captured");
    }
    *entries_out = dr_sql_count(x, "SELECT count(*) FROM \"%s\"", s->log);
    if (*entries_out == 0) {
        return x->rc;
    }
    const char *first =
        dr_sql_format(x, "\"%s\" ORDER BY id LIMIT %" PRIu64, s->log, batch_rows(b->x));
    const char *keys = sqlite_shard_log_columns(s);
    dr_str_addf(&x->text, "SELECT %s, k0 FROM %s", keys, first);
    DR_TRY(write_rows(b, DELETE_LOGGED, err));
    dr_str_addf(&x->text, "SELECT %s FROM %s WHERE (%s) IN (SELECT %s FROM %s)", row_fields(s),
                s->shape.table, s->shape.key_columns, keys, first);
    DR_TRY(write_rows(b, PUT_LOGGED, err));
    return dr_sql_exec(x, "DELETE FROM \"%s\" WHERE id IN (SELECT id FROM %s)", s->log, first);
}

enum dr_code sqlite_spread_log(struct dr_shard_spread *x, struct dr_err *err)
{
    struct batch b = {.x = x};
    uint64_t entries = 0;
    const enum dr_code rc = end_batch(&b, apply_entries(&b, &entries, err), err);
    x->left = entries - x->items;
    return rc;
}
