/* SPDX-License-Identifier: Apache-2.0 */
/* The queue in the file DIR/queue.db: opening, migrating, statements and transactions. The
 * passwords of URLs are sealed in every text that is bound, and opened in every one that is read.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <text/engine/queue/db/sql/convert_sentences.sql.h>
#include <text/engine/queue/db/sql/sqlite_to_13.sql.h>

#include "base/backoff.h"
#include "base/fault.h"
#include "base/file.h"
#include "base/sealed_url.h"
#include "engine/queue/db/queue_private.h"

/* The last version that kept facts in sentences. */
constexpr int SCHEMA_WITH_SENTENCES = 4;
/* The last version whose files had the columns c0 to c9. */
constexpr int64_t SCHEMA_WITH_NUMBERED_COUNTS = 12;
/* The last version that kept passwords in clear text. */
constexpr int64_t SCHEMA_WITH_CLEAR_PASSWORDS = 12;
constexpr size_t OPENED_BLOCK_BYTES = 1024;

/* Another process may create the schema between these reads. Counting the tables first means that
 * its tables are never seen without its application id. */
static enum dr_code check_identity(struct dr_queue *q, int64_t *version_out, struct dr_err *err)
{
    int64_t application = 0;
    int64_t tables = 0;
    DR_TRY(dr_sqlite_int(&q->w.file, "SELECT count(*) FROM sqlite_master", 0, &tables, err));
    DR_TRY(dr_sqlite_int(&q->w.file, "PRAGMA user_version", 0, version_out, err));
    DR_TRY(dr_sqlite_int(&q->w.file, "PRAGMA application_id", 0, &application, err));
    q->is_closed = application == QUEUE_APPLICATION_ID && *version_out > QUEUE_CLOSED;
    if (q->is_closed && !q->may_be_closed) {
        return dr_q_refuse_closed(q, err);
    }
    *version_out -= q->is_closed ? QUEUE_CLOSED : 0;
    if (application == QUEUE_APPLICATION_ID && *version_out > DROVER_FORMAT) {
        return dr_q_refuse_newer(q, *version_out, err);
    }
    if (application != QUEUE_APPLICATION_ID && (application != 0 || tables > 0)) {
        return dr_fail(err, DR_CORRUPT,
                       "%s: a database of another program; choose another folder with --data",
                       q->db_path);
    }
    return DR_OK;
}

static enum dr_code convert_sentences(struct dr_queue *q, struct dr_err *err)
{
    dr_fault_point("queue.migrate.altered");
    DR_TRY(dr_sqlite_exec(&q->w.file, convert_sentences_sql, err));
    return dr_fault_pass("queue.migrate.converted", err);
}

/* Whoever takes the folder's lock later cannot write after this transaction. A closed folder is
 * upgraded too, so that an interrupted move to shared state can go on. */
static enum dr_code upgrade_schema(struct dr_queue *q, int64_t from, struct dr_err *err)
{
    char owner[DR_REASON_BYTES] = "";
    if (dr_queue_is_owned(q, owner, sizeof owner)) {
        return dr_q_refuse_upgrade(q, owner, err);
    }
    DR_TRY(q->is_closed ? dr_q_allow_writes(q, err) : DR_OK);
    if (from <= SCHEMA_WITH_NUMBERED_COUNTS) {
        DR_TRY(dr_q_script(&q->w, sqlite_to_13_sql, err));
    }
    for (int64_t version = from; version < DROVER_FORMAT; version++) {
        DR_TRY(dr_q_script(&q->w, dr_q_migration(version), err));
        if (version == SCHEMA_WITH_SENTENCES) {
            DR_TRY(convert_sentences(q, err));
        }
    }
    DR_TRY(dr_q_upgrade_rows(q, from, err));
    if (from <= SCHEMA_WITH_CLEAR_PASSWORDS) {
        DR_TRY(dr_q_note_clear_passwords(q, err));
    }
    return q->is_closed ? dr_q_block_writes(q, err) : DR_OK;
}

/* Inside a transaction. Another process may have done the work meanwhile. */
static enum dr_code run_migrations(struct dr_queue *q, int64_t from, struct dr_err *err)
{
    if (from == 0) {
        DR_TRY(dr_q_create_file_schema(q, err));
    } else if (from < DROVER_FORMAT) {
        DR_TRY(upgrade_schema(q, from, err));
    }
    return dr_sqlite_execf(&q->w.file, err, "PRAGMA application_id=%d; PRAGMA user_version=%d",
                           (int)QUEUE_APPLICATION_ID,
                           DROVER_FORMAT + (q->is_closed ? QUEUE_CLOSED : 0));
}

/* Under the write lock, because two processes may open a new folder at the same moment. */
static enum dr_code migrate(struct dr_queue *q, struct dr_err *err)
{
    int64_t version = 0;
    DR_TRY(check_identity(q, &version, err));
    if (version == DROVER_FORMAT) {
        return DR_OK;
    }
    DR_TRY(dr_sqlite_begin(&q->w.file, err));
    enum dr_code rc = check_identity(q, &version, err);
    if (rc == DR_OK) {
        rc = run_migrations(q, version, err);
        dr_fault_point("queue.migrate.uncommitted");
    }
    if (rc != DR_OK) {
        dr_sqlite_rollback(&q->w.file);
        return rc;
    }
    return dr_sqlite_commit(&q->w.file, err);
}

/* SQLite does not wait when two processes switch a new file to WAL at the same moment. */
static enum dr_code switch_to_wal(struct dr_queue *q, struct dr_err *err)
{
    constexpr int64_t PAUSE_MS = 5;
    const dr_mono_ms until = dr_mono_now() + QUEUE_BUSY_MS;
    for (;;) {
        enum dr_code rc = dr_sqlite_exec(&q->w.file, "PRAGMA journal_mode=WAL", err);
        if (rc != DR_BUSY || dr_mono_now() >= until) {
            return rc;
        }
        dr_err_clear(err);
        (void)dr_wait_ms(PAUSE_MS, nullptr, nullptr);
    }
}

static enum dr_code open_files(struct dr_queue *q, bool must_exist, struct dr_err *err)
{
    struct stat info;
    int64_t version = 0;
    bool is_there = stat(q->db_path, &info) == 0;
    if (!is_there && must_exist && (errno == ENOENT || errno == ENOTDIR)) {
        return dr_fail(err, DR_NOT_FOUND,
                       "%s: no drover data here; name the folder with --data or DROVER_DATA",
                       q->dir);
    }
    if (!is_there) {
        DR_TRY(dr_dir_make(q->dir, err));
    }
    dr_sealed_url_set_folder(q->dir);
    dr_q_make_room_to_open(q);
    DR_TRY(dr_sqlite_open(&q->w.file, q->db_path, DR_SQLITE_CREATE, QUEUE_BUSY_MS, err));
    DR_TRY(
        check_identity(q, &version, err)); /* before anything is changed in somebody else's file */
    DR_TRY(switch_to_wal(q, err));
    DR_TRY(dr_q_add_url_functions(&q->w.file, err));
    DR_TRY(dr_sqlite_exec(&q->w.file,
                          "PRAGMA synchronous=FULL; PRAGMA secure_delete=ON;"
                          "PRAGMA wal_autocheckpoint=4000; PRAGMA cache_size=-8000;"
                          "PRAGMA temp_store=MEMORY;",
                          err));
    enum dr_code rc = migrate(q, err);
    if (rc != DR_OK && rc != DR_BUSY && version > 0 && version < DROVER_FORMAT) {
        dr_wrap(err, "the data folder must be upgraded from queue version %" PRId64 " to %d",
                version, DROVER_FORMAT);
    }
    DR_TRY(rc);
    if (!is_there) {
        DR_TRY(dr_dir_sync(q->dir, err));
    }
    if (is_there) {
        (void)dr_q_seal_clear_passwords(q, nullptr); /* the next opening tries again */
    }
    DR_TRY(dr_sqlite_open(&q->r.file, q->db_path, 0, QUEUE_BUSY_MS, err));
    DR_TRY(dr_q_add_url_functions(&q->r.file, err));
    return dr_sqlite_exec(&q->r.file, "PRAGMA query_only=1; PRAGMA cache_size=-2000;", err);
}

static void close_file(struct queue_conn *c)
{
    dr_sqlite_close(&c->file);
}

/* ---- statements ---- */

static int bind_value(sqlite3_stmt *st, int n, const struct dr_value *v)
{
    if (v->type == DR_V_INT) {
        return sqlite3_bind_int64(st, n, v->i);
    }
    if (v->type != DR_V_TEXT) {
        return sqlite3_bind_blob64(st, n, v->data, v->len, SQLITE_STATIC);
    }
    DR_AUTO(str) struct dr_str sealed = {};
    if (v->data != nullptr && dr_sealed_url_seal(v->data, &sealed)) {
        return sqlite3_bind_text(st, n, sealed.data, -1, SQLITE_TRANSIENT);
    }
    return sqlite3_bind_text(st, n, v->data, -1, SQLITE_STATIC);
}

static enum dr_code start(struct queue_statement *st, const struct dr_value *value, unsigned count,
                          struct dr_err *err)
{
    if (st->impl == nullptr) {
        sqlite3_stmt *prepared = nullptr;
        DR_TRY(dr_sqlite_prepare(&st->conn->file, st->text, &prepared, err));
        st->impl = prepared;
    }
    (void)sqlite3_reset(st->impl);
    for (int n = 1; n <= (int)count; n++) {
        const int bound = bind_value(st->impl, n, &value[n - 1]);
        if (bound != SQLITE_OK) {
            DR_TRY(dr_sqlite_fail(&st->conn->file, bound, "binding a value", err));
        }
    }
    return DR_OK;
}

static enum dr_code run(struct queue_statement *st, const struct dr_value *value, unsigned count,
                        uint64_t *changed, struct dr_err *err)
{
    DR_TRY(start(st, value, count, err));
    DR_TRY(dr_sqlite_run(&st->conn->file, st->impl, err));
    if (changed != nullptr) {
        *changed += (uint64_t)sqlite3_changes64(st->conn->file.db);
    }
    return DR_OK;
}

static enum dr_code step(struct queue_statement *st, bool *has_row_out, struct dr_err *err)
{
    if (st->opened != nullptr) {
        dr_arena_reset(st->opened);
    }
    return dr_sqlite_step(&st->conn->file, st->impl, has_row_out, err);
}

static void open_text(struct queue_statement *st, struct dr_value *v)
{
    DR_AUTO(str) struct dr_str opened = {};
    if (v->data == nullptr || !dr_sealed_url_open(v->data, &opened)) {
        return;
    }
    if (st->opened == nullptr) {
        st->opened = dr_arena_create(OPENED_BLOCK_BYTES);
    }
    v->data = dr_arena_strdup(st->opened, opened.data);
    v->len = opened.len;
}

static struct dr_value column(struct queue_statement *st, int at)
{
    sqlite3_value *cell = sqlite3_column_value(st->impl, at);
    struct dr_value v = {.type = DR_V_NULL};
    switch (sqlite3_value_type(cell)) {
    case SQLITE_INTEGER:
        return (struct dr_value){.type = DR_V_INT, .i = sqlite3_value_int64(cell)};
    case SQLITE_FLOAT:
        return (struct dr_value){.type = DR_V_REAL, .r = sqlite3_value_double(cell)};
    case SQLITE_TEXT:
        v = (struct dr_value){.type = DR_V_TEXT, .data = sqlite3_value_text(cell)};
        break;
    case SQLITE_BLOB:
        v = (struct dr_value){.type = DR_V_BLOB, .data = sqlite3_value_blob(cell)};
        break;
    default:
        return v;
    }
    v.len = (size_t)sqlite3_value_bytes(cell);
    if (v.type == DR_V_TEXT) {
        open_text(st, &v);
    }
    return v;
}

static void reset(struct queue_statement *st)
{
    (void)sqlite3_reset(st->impl);
}

static void finalize(struct queue_statement *st)
{
    (void)sqlite3_finalize(st->impl);
    dr_arena_destroy(st->opened);
    st->opened = nullptr;
}

/* ---- transactions ---- */

/* A newer drover may have upgraded the file since it was opened. */
static enum dr_code begin(struct dr_queue *q, struct dr_err *err)
{
    int64_t version = 0;
    DR_TRY(dr_sqlite_begin(&q->w.file, err));
    enum dr_code rc = dr_sqlite_int(&q->w.file, "PRAGMA user_version", 0, &version, err);
    if (rc == DR_OK && version % QUEUE_CLOSED > DROVER_FORMAT) {
        rc = dr_q_refuse_newer(q, version % QUEUE_CLOSED, err);
    }
    if (rc != DR_OK) {
        dr_sqlite_rollback(&q->w.file);
    }
    return rc;
}

static enum dr_code commit(struct dr_queue *q, bool is_quiet, struct dr_err *err)
{
    return dr_sqlite_commit(&q->w.file, err);
}

static void rollback(struct dr_queue *q)
{
    dr_sqlite_rollback(&q->w.file);
}

static bool is_in_transaction(const struct dr_queue *q)
{
    return sqlite3_get_autocommit(q->w.file.db) == 0;
}

static const struct queue_word words[] = {
    {"counters", "sqlite_sequence"},
    {"IN {list_1}", "IN (SELECT value FROM json_each(?1))"},
    {"JOIN {steps_of_o}", "JOIN steps s ON " QUEUE_STEPS_OF_O},
    {"greatest", "max"},
    {"least", "min"},
    {"IS DISTINCT FROM", "IS NOT"},
    {"{random_uid}", "lower(hex(randomblob(16)))"},
    {nullptr, nullptr},
};

const struct queue_dialect dr_q_sqlite = {
    .words = words,
    .version_sql = "PRAGMA data_version",
    .group_max = 1024,
    .open = open_files,
    .close = close_file,
    .run = run,
    .start = start,
    .step = step,
    .column = column,
    .reset = reset,
    .finalize = finalize,
    .begin = begin,
    .commit = commit,
    .rollback = rollback,
    .is_in_transaction = is_in_transaction,
};
