/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the rows of a frame to the history table and takes them out again, each in one transaction
 * with the frame's entry in the ledger. Runs on the step's thread. */
#include <fcntl.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/fault.h"
#include "base/file.h"
#include "obs/log.h"
#include "sql/db/identity.h"
#include "sql/dest/dest_private.h"
#include "sql/rows/batch.h"
#include "sql/text/stored_moment.h"

constexpr size_t BLOCK_BYTES = 64 * 1024;
constexpr size_t SHOWN_BYTES = 256;

struct dr_dest {
    uint64_t taken_rows_max; /* in one transaction, since a larger one was rejected; or 0 */
    json_t *job;             /* owns the texts of `to` */
    struct dr_dest_table to;
    const char *op_uid;
    const struct dr_sqldb_guards *guards;
    struct dr_sqldb *db;
    struct dr_sql_loader *loader;
    bool is_prepared, is_recognised;
};

enum dr_code dr_dest_create(const char *job, const char *op_uid,
                            const struct dr_sqldb_guards *guards, struct dr_dest **out,
                            struct dr_err *err)
{
    struct dr_dest *d = dr_calloc(1, sizeof *d);
    *out = d;
    enum dr_code rc = dr_json_parse_upto("stored job", job, strlen(job), strlen(job), &d->job, err);
    d->op_uid = op_uid;
    d->guards = guards;
    d->to = (struct dr_dest_table){dr_json_get_text(d->job, "dest"),
                                   dr_json_get_text(d->job, "dest_database"),
                                   dr_json_get_text(d->job, "dest_table")};
    if (rc == DR_OK &&
        (d->to.url == nullptr || d->to.schema == nullptr || d->to.table == nullptr)) {
        rc = dr_fail(err, DR_INPUT, "the operation has no history table");
    }
    if (rc != DR_OK) {
        dr_dest_destroy(d);
        *out = nullptr;
    }
    return rc;
}

void dr_dest_destroy(struct dr_dest *d)
{
    if (d != nullptr) {
        dr_sql_loader_destroy(d->loader);
        dr_sqldb_close(d->db);
        json_decref(d->job);
        dr_free(d);
    }
}

static enum dr_code connect_once(struct dr_dest *d, struct dr_err *err)
{
    DR_TRY(d->db != nullptr ? DR_OK : dest_connect(d->to.url, d->guards, &d->db, err));
    if (d->loader == nullptr) {
        d->loader = dr_sql_loader_create(d->db);
    }
    return DR_OK;
}

/* Every call ends here. */
static enum dr_code finish(const struct dr_dest *d, enum dr_code rc, struct dr_err *err)
{
    char shown[SHOWN_BYTES];
    if (d->db != nullptr) {
        dr_sqldb_rollback(d->db);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "history table %s.%s in %s", d->to.schema, d->to.table,
                dr_url_redact(d->to.url, shown, sizeof shown));
    }
    return rc;
}

static struct dest_entry entry_of(const struct dr_dest *d, int64_t frame)
{
    return (struct dest_entry){.db = d->db,
                               .schema = d->to.schema,
                               .op_uid = d->op_uid,
                               .table = d->to.table,
                               .frame = frame};
}

/* The source's rows are deleted on the strength of this commit, so it must be on disk. */
static enum dr_code begin(const struct dr_dest *d, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(d->db, nullptr, err);
    dr_sql_begin(&x);
    return dr_sql_command(&x, x.is_pg ? "SELECT set_config('synchronous_commit', 'on', true) WHERE "
                                        "current_setting('synchronous_commit') = 'off'"
                                      : nullptr);
}

/* ---- before the first frame ---- */

static enum dr_code create_file(const char *path, struct dr_err *err)
{
    int fd = -1;
    enum dr_code rc = path == nullptr || access(path, F_OK) == 0
                          ? DR_OK
                          : dr_file_open(path, O_WRONLY | O_CREAT, &fd, err);
    if (fd >= 0) {
        (void)close(fd);
    }
    return rc;
}

/* `shape` is NULL for the ledger, and `from` has no URL unless it is PostgreSQL. Two purges may
 * create the same table at once; IF NOT EXISTS does not settle that on PostgreSQL. */
static enum dr_code create_table(const struct dr_dest *d, const struct dr_sql_shape *shape,
                                 const struct dr_dest_table *from, struct dr_arena *a,
                                 struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *table = nullptr;
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(d->db, a, err);
    struct dr_sqldb *source = nullptr;
    const struct dr_dest_table to = {d->to.url, d->to.schema,
                                     shape == nullptr ? DEST_LEDGER : shape->table};
    DR_TRY(dest_describe(d->db, to.schema, to.table, &table, err));
    if (table != nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_dest_check_subscribers(d->db, to.schema, to.table, nullptr, a, nullptr, err));
    DR_TRY(dest_add_create(d->db, to.schema, shape, &x.text, err));
    if (x.is_pg && from->url != nullptr) {
        DR_TRY(dr_sqldb_open_guarded(from->url, d->guards, &source, err));
    }
    x.rc = dr_dest_restrict(source, from, d->db, &to, a, &x.text, err);
    dr_sql_send(&x, nullptr, nullptr);
    dr_sqldb_close(source);
    return x.rc == DR_EXISTS ? dr_fail(err, DR_BUSY, "it is being created by someone else") : x.rc;
}

static enum dr_code create_tables(struct dr_dest *d, const char *source_url, const char *text,
                                  struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    struct dr_sql_shape shape;
    struct dr_dest_table from = {};
    DR_AUTO(json) json_t *schema = nullptr;
    DR_TRY(dr_json_parse_upto("schema", text, strlen(text), strlen(text), &schema, err));
    DR_TRY(dest_read_shape(schema, a, &shape, err));
    const bool is_postgres = shape.engine != nullptr && strcmp(shape.engine, "postgresql") == 0;
    from = (struct dr_dest_table){is_postgres ? source_url : nullptr, shape.schema, shape.table};
    dest_aim_shape(&shape, &d->to);
    DR_TRY(create_table(d, &shape, &from, a, err));
    return create_table(d, nullptr, &from, a, err);
}

static enum dr_code mark_destination(const struct dr_dest *d, struct dr_err *err)
{
    struct dest_entry marker = entry_of(d, DEST_MARKER_FRAME);
    DR_TRY(begin(d, err));
    DR_TRY(dest_entry_lock(&marker, err));
    return dr_sqldb_commit(d->db, err);
}

/* Until the ledger has the operation's mark, only the server's identity can tell. */
static enum dr_code check_planned(const struct dr_dest *d, struct dr_err *err)
{
    const struct dr_stored_moment moment = dr_stored_moment_of(d->job);
    const char *planned = moment.dest_identity;
    const dr_wall_ms planned_at = moment.at_us / 1000;
    struct dr_store_identity found = {};
    if (planned == nullptr || d->is_recognised) {
        return DR_OK;
    }
    DR_TRY(dr_identity_read_sql(d->db, &found, err));
    return dr_identity_is_other(planned, planned_at, found.database)
               ? dr_fail(err, DR_REFUSED,
                         "its address leads to another database than at the plan; correct that "
                         "and retry, or stop the operation and run its job again")
               : DR_OK;
}

static enum dr_code prepare(struct dr_dest *d, const char *source_url, const char *schema,
                            struct dr_err *err)
{
    char path[PATH_MAX];
    DR_TRY(create_file(dest_file_of(d->to.url, path), err));
    DR_TRY(connect_once(d, err));
    DR_TRY(check_planned(d, err));
    DR_TRY(create_tables(d, source_url, schema, err));
    return mark_destination(d, err);
}

enum dr_code dr_dest_prepare(struct dr_dest *d, const char *source_url, const char *schema,
                             struct dr_err *err)
{
    if (d->is_prepared) {
        return DR_OK;
    }
    const enum dr_code rc = prepare(d, source_url, schema == nullptr ? "{}" : schema, err);
    d->is_prepared = rc == DR_OK;
    d->is_recognised = d->is_recognised || rc == DR_OK;
    return finish(d, rc, err);
}

static enum dr_code recognise(struct dr_dest *d, struct dr_err *err)
{
    DR_TRY(connect_once(d, err));
    if (d->is_recognised) {
        return DR_OK;
    }
    const struct dest_entry marker = entry_of(d, DEST_MARKER_FRAME);
    DR_AUTO(sql_table) struct dr_sql_table *ledger = nullptr;
    DR_TRY(dest_describe(d->db, d->to.schema, DEST_LEDGER, &ledger, err));
    if (ledger != nullptr) {
        DR_TRY(dest_entry_exists(&marker, &d->is_recognised, err));
    }
    return d->is_recognised
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "the table " DEST_LEDGER
                         " there has no record of this operation; check that the address still "
                         "leads to the same database");
}

enum dr_code dr_dest_recognise(struct dr_dest *d, struct dr_err *err)
{
    return finish(d, recognise(d, err), err);
}

/* ---- one frame ---- */

struct change {
    struct dr_sql_batch rows;
    struct dr_range range;
    struct dest_entry entry;
    struct dr_sql_part part;
    struct dr_sql_load load;
};

static int64_t checksum_of(const struct dr_batch *batch)
{
    uint64_t hash = 0;
    for (uint64_t i = 0; i < batch->count; i++) {
        hash = XXH3_64bits_withSeed(batch->item[i].value, batch->item[i].value_len, hash);
    }
    return (int64_t)(hash >> 1);
}

/* Decodes the rows, begins the transaction and locks the frame's entry. */
static enum dr_code begin_change(struct dr_dest *d, uint64_t frame, const struct dr_batch *batch,
                                 struct change *c, struct dr_err *err)
{
    struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    *c = (struct change){.rows = {.range = &c->range, .batch = batch, .arena = a},
                         .range.collection = d->to.table};
    bool *is_held = dr_arena_alloc(a, batch->count + 1);
    DR_TRY(dr_sql_batch_decode(&c->rows, d->to.schema, d->to.table, err));
    if (c->rows.shape.column_count == 0) {
        return dr_fail(err, DR_CORRUPT, "the archived rows have no schema");
    }
    DR_TRY(recognise(d, err));
    dest_aim_shape(&c->rows.shape, &d->to);
    c->part = (struct dr_sql_part){&c->rows.shape, c->rows.row, batch->count};
    c->load =
        (struct dr_sql_load){.part = &c->part, .part_count = 1, .arena = a, .is_history = true};
    c->entry = entry_of(d, (int64_t)frame);
    c->entry.checksum = checksum_of(batch);
    c->entry.is_held = memset(is_held, 0, batch->count);
    c->entry.count = batch->count;
    DR_TRY(begin(d, err));
    return dest_entry_lock(&c->entry, err);
}

static enum dr_code commit_change(const struct dr_dest *d, const struct change *c,
                                  const char *written, const char *committed, struct dr_err *err)
{
    DR_TRY(dest_entry_save(&c->entry, err));
    DR_TRY(dr_fault_pass(written, err));
    DR_TRY(dr_sqldb_commit(d->db, err));
    return dr_fault_pass(committed, err) == DR_OK
               ? DR_OK
               : dr_fail(err, DR_UNKNOWN, "the answer to the commit was lost");
}

static enum dr_code end_change(const struct dr_dest *d, struct change *c, enum dr_code rc,
                               const char *written, const char *committed, struct dr_err *err)
{
    if (rc == DR_OK) {
        rc = commit_change(d, c, written, committed, err);
    }
    dr_sql_batch_fini(&c->rows);
    return finish(d, rc, err);
}

/* A table may have changed since the plan. */
static enum dr_code check_table(const struct dr_dest *d, const struct change *c, struct dr_err *err)
{
    struct dr_sql_location location;
    DR_TRY(
        dr_sql_loader_location(d->loader, &c->rows.shape, nullptr, c->rows.arena, &location, err));
    return location.table != nullptr && !location.table->is_transactional
               ? dr_fail(err, DR_REFUSED, "it has no transactions")
               : DR_OK;
}

/* The loader's advice after a semicolon names options of a rollback. */
static enum dr_code take_outcome(struct change *c, uint64_t i, struct dr_err *err)
{
    const struct dr_sql_row *row = &c->rows.row[i];
    const struct dr_batch *batch = c->rows.batch;
    struct dr_reject reject = row->reject;
    if (row->outcome == DR_ROW_SAME && !c->entry.is_held[i] && c->rows.shape.key.count == 0) {
        reject =
            (struct dr_reject){DR_REJECT_KEY_TAKEN, "{}", .reason = "an identical row has its key"};
    } else if (row->outcome != DR_ROW_REJECTED) {
        c->entry.is_held[i] = c->entry.is_held[i] || row->outcome == DR_ROW_RESTORED;
        return DR_OK;
    }
    int bytes = (int)strcspn(reject.reason, ";");
    if (reject.cause == DR_REJECT_TABLE_MISSING || reject.cause == DR_REJECT_COLUMNS_CHANGED) {
        return dr_fail(err, DR_REFUSED, "%.*s", bytes, reject.reason);
    }
    reject.key = dr_arena_strdup(batch->arena, reject.key == nullptr ? "{}" : reject.key);
    reject.reason = dr_arena_printf(batch->arena, "%.*s", bytes, reject.reason);
    batch->item[i].reject = dr_arena_memdup(batch->arena, &reject, sizeof reject);
    return DR_OK;
}

static enum dr_code put_rows(struct dr_dest *d, uint64_t frame, const struct dr_batch *batch,
                             struct change *c, struct dr_err *err)
{
    DR_TRY(begin_change(d, frame, batch, c, err));
    for (uint64_t i = 0; i < batch->count; i++) {
        c->rows.row[i].twins = DR_TWINS_ABSENT;
        c->rows.row[i].outcome = c->entry.is_held[i] ? DR_ROW_SAME : c->rows.row[i].outcome;
        batch->item[i].reject = nullptr;
    }
    DR_TRY(check_table(d, c, err));
    DR_TRY(dr_sql_load(d->loader, &c->load, err));
    for (uint64_t i = 0; i < batch->count; i++) {
        DR_TRY(take_outcome(c, i, err));
    }
    return DR_OK;
}

enum dr_code dr_dest_put(struct dr_dest *d, uint64_t frame, const struct dr_batch *batch,
                         struct dr_err *err)
{
    struct change c;
    const enum dr_code rc = put_rows(d, frame, batch, &c, err);
    return end_change(d, &c, rc, "dest.put.written", "dest.put.committed", err);
}

/* The ledger records each row, so a frame can be taken out in several transactions. */
static enum dr_code take_out(struct dr_dest *d, uint64_t frame, const struct dr_batch *batch,
                             uint64_t from, uint64_t upto, uint64_t *missing_out,
                             struct dr_err *err)
{
    struct change c;
    uint64_t wanted = 0;
    enum dr_code rc = begin_change(d, frame, batch, &c, err);
    *missing_out = 0;
    for (uint64_t i = 0; rc == DR_OK && i < batch->count; i++) {
        bool is_wanted = i >= from && i < upto && batch->item[i].has_stayed && c.entry.is_held[i];
        c.rows.row[i].outcome = is_wanted ? c.rows.row[i].outcome : DR_ROW_SAME;
        wanted += is_wanted;
    }
    if (rc == DR_OK && wanted > 0) {
        rc = dr_sql_unload(d->loader, &c.load, err);
    }
    /* A row that is gone is forgotten, or a later round might take an equal one for it. One whose
     * table is missing is not: the table may get its name back. */
    for (uint64_t i = from; rc == DR_OK && i < upto; i++) {
        const enum dr_sql_outcome outcome = c.rows.row[i].outcome;
        *missing_out += outcome != DR_ROW_SAME;
        c.entry.is_held[i] =
            c.entry.is_held[i] && (!batch->item[i].has_stayed || outcome == DR_ROW_REJECTED);
    }
    return end_change(d, &c, rc, "dest.take.written", "dest.take.committed", err);
}

enum dr_code dr_dest_take_out(struct dr_dest *d, uint64_t frame, const struct dr_batch *batch,
                              uint64_t *missing_out, struct dr_err *err)
{
    *missing_out = 0;
    for (uint64_t from = 0; from < batch->count;) {
        const uint64_t left = batch->count - from;
        const uint64_t rows =
            d->taken_rows_max > 0 && d->taken_rows_max < left ? d->taken_rows_max : left;
        uint64_t missing = 0;
        const enum dr_code rc = take_out(d, frame, batch, from, from + rows, &missing, err);
        if (rc == DR_NOMEM && rows > 1) {
            dr_err_clear(err);
            d->taken_rows_max = rows / 2;
            continue;
        }
        DR_TRY(rc);
        *missing_out += missing;
        from += rows;
    }
    return DR_OK;
}
