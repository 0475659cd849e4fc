/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps each shard's rows in an SQLite file, DIR/shards/COLLECTION-UUID/ID.db. Each file has one
 * connection, used under the shard's lock. */
#include <stdio.h>
#include <unistd.h>

#include "base/fault.h"
#include "base/file.h"
#include "collections/storage/shards.h"

constexpr int64_t BUSY_MS = 10000;

static const char layout[] =
    "BEGIN;"
    "CREATE TABLE IF NOT EXISTS points(id BLOB PRIMARY KEY, hash INTEGER NOT NULL,"
    " version INTEGER NOT NULL, seq INTEGER NOT NULL, doc TEXT) WITHOUT ROWID;"
    "CREATE UNIQUE INDEX IF NOT EXISTS points_seq ON points(seq);"
    "CREATE TABLE IF NOT EXISTS facts(name TEXT PRIMARY KEY, value INTEGER NOT NULL) WITHOUT "
    "ROWID; COMMIT;";

struct file {
    struct dr_sqlite sql;
    sqlite3_stmt *begin, *commit, *put, *get, *page, *after, *hashes, *versions;
    int64_t last_seq;
};

static struct file *file_of(const struct shard_rows *r)
{
    return r->own;
}

/* --- opening and removing --- */

static void close_file(struct file *f)
{
    sqlite3_stmt *all[] = {f->begin, f->commit, f->put,    f->get,
                           f->page,  f->after,  f->hashes, f->versions};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        (void)sqlite3_finalize(all[i]);
    }
    dr_sqlite_close(&f->sql);
    dr_free(f);
}

static enum dr_code prepare_all(struct file *f, struct dr_err *err)
{
    const struct {
        sqlite3_stmt **out;
        const char *sql;
    } wanted[] = {
        {&f->begin, "BEGIN IMMEDIATE"},
        {&f->commit, "COMMIT"},
        {&f->put, "INSERT INTO points(id,hash,version,seq,doc) VALUES(?1,?2,?3,?4,?5)"
                  " ON CONFLICT(id) DO UPDATE SET version=excluded.version, seq=excluded.seq,"
                  " doc=excluded.doc WHERE excluded.version > points.version"},
        {&f->get, "SELECT id,hash,version,seq,doc FROM points WHERE id=?1"},
        {&f->page, "SELECT id,hash,version,seq,doc FROM points WHERE id>=?1 AND doc IS NOT NULL"
                   " ORDER BY id"},
        {&f->after, "SELECT id,hash,version,seq,doc FROM points WHERE seq>?1 ORDER BY seq"},
        {&f->hashes, "SELECT id,hash,version,seq,NULL FROM points WHERE id>?1 AND doc IS NOT NULL"
                     " ORDER BY id LIMIT ?2"},
        {&f->versions,
         "SELECT id,hash,version,seq,NULL FROM points WHERE id>?1 ORDER BY id LIMIT ?2"},
    };
    for (size_t i = 0; i < sizeof wanted / sizeof wanted[0]; i++) {
        DR_TRY(dr_sqlite_prepare(&f->sql, wanted[i].sql, wanted[i].out, err));
    }
    return DR_OK;
}

static enum dr_code set_up(struct file *f, const char *path, bool is_new, struct dr_err *err)
{
    DR_TRY(dr_sqlite_open(&f->sql, path, DR_SQLITE_CREATE, BUSY_MS, err));
    if (is_new) { /* nothing to roll back yet; saves three syncs on the way to WAL */
        DR_TRY(dr_sqlite_exec(&f->sql, "PRAGMA journal_mode=MEMORY", err));
    }
    /* sync_rows or the journal makes commits durable. The cache is small because thousands of
     * shards may be open. */
    DR_TRY(dr_sqlite_exec(
        &f->sql, "PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL; PRAGMA cache_size=-512;",
        err));
    DR_TRY(dr_sqlite_exec(&f->sql, layout, err));
    DR_TRY(prepare_all(f, err));
    return dr_sqlite_int(&f->sql,
                         "SELECT max(seq) FROM (SELECT max(seq) AS seq FROM points UNION ALL"
                         " SELECT value FROM facts WHERE name='seq')",
                         0, &f->last_seq, err);
}

static enum dr_code open_at(const char *path, bool is_new, struct file **out, struct dr_err *err)
{
    struct file *f = dr_calloc(1, sizeof *f);
    enum dr_code rc = set_up(f, path, is_new, err);
    if (rc != DR_OK) {
        close_file(f);
        return rc;
    }
    *out = f;
    return DR_OK;
}

/* SQLite syncs the folder itself when it begins a WAL there. */
static enum dr_code make_folder(const struct shard_set *s, const char *folder, struct dr_err *err)
{
    if (access(folder, F_OK) == 0) {
        return DR_OK;
    }
    DR_TRY(dr_dir_make(folder, err));
    return dr_dir_sync(s->dir, err);
}

static enum dr_code open_rows(struct shard_rows *r, bool is_create, struct dr_err *err)
{
    struct file *f = nullptr;
    DR_AUTO(free) char *folder = dr_asprintf("%s/%s", r->set->dir, r->uuid);
    DR_AUTO(free) char *path = dr_asprintf("%s/%s/%u.db", r->set->dir, r->uuid, r->shard_id);
    bool is_new = access(path, F_OK) != 0;
    if (is_new && !is_create) {
        return DR_OK;
    }
    DR_TRY(make_folder(r->set, folder, err));
    enum dr_code rc = open_at(path, is_new, &f, err);
    r->own = f;
    r->is_open = rc == DR_OK;
    return rc;
}

static void close_rows(struct shard_rows *r)
{
    close_file(file_of(r));
    r->own = nullptr;
    r->is_open = false;
}

static enum dr_code remove_rows(struct shard_rows *r, struct dr_err *err)
{
    static const char *const suffix[] = {"", "-wal", "-shm"};
    (void)err; /* a file that stays is unused, and found again with its shard */
    if (r->is_open) {
        close_rows(r);
    }
    for (unsigned i = 0; i < 3; i++) {
        DR_AUTO(free)
        char *path = dr_asprintf("%s/%s/%u.db%s", r->set->dir, r->uuid, r->shard_id, suffix[i]);
        (void)unlink(path);
    }
    DR_AUTO(free) char *folder = dr_asprintf("%s/%s", r->set->dir, r->uuid);
    (void)rmdir(folder); /* only when it was the last one */
    return DR_OK;
}

/* --- writing --- */

static enum dr_code note_winner(struct staged_write *w, const struct point_op *op,
                                const struct point_key *key, struct dr_err *err)
{
    struct file *f = file_of(w->rows);
    bool has_row = false;
    if (sqlite3_bind_blob(f->get, 1, key->data, (int)key->len, SQLITE_TRANSIENT) != SQLITE_OK) {
        return dr_fail_nomem(err);
    }
    enum dr_code rc = dr_sqlite_step(&f->sql, f->get, &has_row, err);
    if (rc == DR_OK && has_row) {
        dr_shard_note_stored(w, op, (uint64_t)sqlite3_column_int64(f->get, 2));
    }
    (void)sqlite3_reset(f->get);
    return rc;
}

static enum dr_code put_op(struct staged_write *w, const struct point_op *op, struct dr_err *err)
{
    struct file *f = file_of(w->rows);
    struct point_key key;
    dr_point_key_make(&op->id, &key);
    int failed = sqlite3_bind_blob(f->put, 1, key.data, (int)key.len, SQLITE_TRANSIENT);
    failed |= sqlite3_bind_int64(f->put, 2, (sqlite3_int64)dr_point_hash(&op->id));
    failed |= sqlite3_bind_int64(f->put, 3, (sqlite3_int64)op->version);
    failed |= sqlite3_bind_int64(f->put, 4, f->last_seq + 1);
    failed |= op->doc == nullptr ? sqlite3_bind_null(f->put, 5)
                                 : sqlite3_bind_text(f->put, 5, op->doc, -1, SQLITE_STATIC);
    if (failed != SQLITE_OK) {
        return dr_fail_nomem(err);
    }
    DR_TRY(dr_fault_pass("cluster.shard.statement", err));
    DR_TRY(dr_sqlite_run(&f->sql, f->put, err));
    f->last_seq++;
    return sqlite3_changes(f->sql.db) == 0 ? note_winner(w, op, &key, err) : DR_OK;
}

/* Sequence numbers of deleted rows are not reused: a copy may have read up to them. */
static enum dr_code keep_seq(struct file *f, struct dr_err *err)
{
    return dr_sqlite_execf(&f->sql, err,
                           "INSERT INTO facts(name,value) VALUES('seq',%lld)"
                           " ON CONFLICT(name) DO UPDATE SET value=excluded.value",
                           (long long)f->last_seq);
}

static enum dr_code end_transaction(struct file *f, enum dr_code rc, struct dr_err *err)
{
    if (rc == DR_OK) {
        rc = dr_sqlite_run(&f->sql, f->commit, err);
    }
    if (rc != DR_OK) {
        dr_sqlite_rollback(&f->sql);
    }
    return rc;
}

static enum dr_code write_rows(struct staged_write *w, struct dr_err *err)
{
    struct file *f = file_of(w->rows);
    int64_t before = f->last_seq;
    DR_TRY(dr_sqlite_run(&f->sql, f->begin, err));
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < w->count; i++) {
        rc = put_op(w, &w->op[i], err);
    }
    rc = end_transaction(f, rc, err);
    if (rc != DR_OK) {
        f->last_seq = before;
    }
    return rc;
}

/* Syncs the WAL, as a commit does with synchronous=FULL. */
static enum dr_code sync_rows(struct shard_rows *r, struct dr_err *err)
{
    struct file *f = file_of(r);
    sqlite3_file *wal = nullptr;
    (void)pthread_mutex_lock(&r->lock);
    int failure = sqlite3_file_control(f->sql.db, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal);
    if (failure == SQLITE_OK && wal->pMethods != nullptr) { /* without a WAL, commits sync */
        failure = wal->pMethods->xSync(wal, SQLITE_SYNC_NORMAL);
    }
    enum dr_code rc =
        failure == SQLITE_OK ? DR_OK : dr_sqlite_fail(&f->sql, failure, "syncing", err);
    (void)pthread_mutex_unlock(&r->lock);
    return rc;
}

static enum dr_code delete_keys(struct file *f, sqlite3_stmt *st, const struct point_key *key,
                                uint32_t count, struct dr_err *err)
{
    for (uint32_t i = 0; i < count; i++) {
        if (sqlite3_bind_blob(st, 1, key[i].data, (int)key[i].len, SQLITE_STATIC) != SQLITE_OK) {
            return dr_fail_nomem(err);
        }
        DR_TRY(dr_sqlite_run(&f->sql, st, err));
    }
    return keep_seq(f, err);
}

static enum dr_code forget_keys(struct file *f, sqlite3_stmt *st, const struct point_key *key,
                                uint32_t count, struct dr_err *err)
{
    DR_TRY(dr_sqlite_run(&f->sql, f->begin, err));
    enum dr_code rc = delete_keys(f, st, key, count, err);
    return end_transaction(f, rc, err);
}

static enum dr_code forget_rows(struct shard_rows *r, const struct point_key *key, uint32_t count,
                                struct dr_err *err)
{
    struct file *f = file_of(r);
    sqlite3_stmt *st = nullptr;
    (void)pthread_mutex_lock(&r->lock);
    enum dr_code rc = dr_sqlite_prepare(&f->sql, "DELETE FROM points WHERE id=?1", &st, err);
    if (rc == DR_OK) {
        rc = forget_keys(f, st, key, count, err);
    }
    (void)sqlite3_finalize(st);
    (void)pthread_mutex_unlock(&r->lock);
    return rc;
}

/* --- reading --- */

/* Passes the rows of a bound statement to the callback, until that returns false. */
static enum dr_code walk_rows(struct file *f, sqlite3_stmt *st, point_row_fn *fn, void *arg,
                              struct dr_err *err)
{
    bool has_row = false;
    bool goes_on = true;
    enum dr_code rc = DR_OK;
    while (goes_on && (rc = dr_sqlite_step(&f->sql, st, &has_row, err)) == DR_OK && has_row) {
        const struct point_row row = {
            .key = sqlite3_column_blob(st, 0),
            .key_len = (size_t)sqlite3_column_bytes(st, 0),
            .hash = (uint64_t)sqlite3_column_int64(st, 1),
            .version = (uint64_t)sqlite3_column_int64(st, 2),
            .seq = sqlite3_column_int64(st, 3),
            .doc = sqlite3_column_type(st, 4) == SQLITE_NULL ? nullptr : dr_sqlite_text(st, 4),
        };
        goes_on = fn(arg, &row);
    }
    (void)sqlite3_reset(st);
    (void)sqlite3_clear_bindings(st);
    return rc;
}

static int bind_query(struct file *f, const struct shard_query *q, sqlite3_stmt **out)
{
    switch (q->ask) {
    case SHARD_ONE:
        *out = f->get;
        return sqlite3_bind_blob(f->get, 1, q->key.data, (int)q->key.len, SQLITE_STATIC);
    case SHARD_LIVE:
        *out = f->page;
        return sqlite3_bind_blob(f->page, 1, q->key.data, (int)q->key.len, SQLITE_STATIC);
    case SHARD_AFTER:
        *out = f->after;
        return sqlite3_bind_int64(f->after, 1, q->seq);
    case SHARD_HASHES:
    case SHARD_VERSIONS:
        *out = q->ask == SHARD_HASHES ? f->hashes : f->versions;
        return sqlite3_bind_blob(*out, 1, q->key.data, (int)q->key.len, SQLITE_STATIC) |
               sqlite3_bind_int64(*out, 2, q->limit);
    }
    return SQLITE_MISUSE;
}

static enum dr_code read_rows(struct shard_rows *r, const struct shard_query *q, point_row_fn *fn,
                              void *arg, struct dr_err *err)
{
    struct file *f = file_of(r);
    sqlite3_stmt *st = nullptr;
    (void)pthread_mutex_lock(&r->lock);
    enum dr_code rc =
        bind_query(f, q, &st) == SQLITE_OK ? walk_rows(f, st, fn, arg, err) : dr_fail_nomem(err);
    (void)pthread_mutex_unlock(&r->lock);
    return rc;
}

static enum dr_code get_ring(struct shard_rows *r, int64_t *out, struct dr_err *err)
{
    (void)pthread_mutex_lock(&r->lock);
    enum dr_code rc =
        dr_sqlite_int(&file_of(r)->sql, "SELECT value FROM facts WHERE name='ring'", -1, out, err);
    (void)pthread_mutex_unlock(&r->lock);
    return rc;
}

static enum dr_code store_ring(struct file *f, int64_t ring, int64_t before, struct dr_err *err)
{
    DR_TRY(keep_seq(f, err));
    return dr_sqlite_execf(&f->sql, err,
                           "DELETE FROM points WHERE doc IS NULL AND version < %lld;"
                           "INSERT INTO facts(name,value) VALUES('ring',%lld)"
                           " ON CONFLICT(name) DO UPDATE SET value=excluded.value",
                           (long long)before, (long long)ring);
}

static enum dr_code set_ring(struct shard_rows *r, int64_t ring, int64_t before, struct dr_err *err)
{
    struct file *f = file_of(r);
    (void)pthread_mutex_lock(&r->lock);
    enum dr_code rc = dr_sqlite_run(&f->sql, f->begin, err);
    if (rc == DR_OK) {
        rc = store_ring(f, ring, before, err);
        rc = end_transaction(f, rc, err);
    }
    (void)pthread_mutex_unlock(&r->lock);
    return rc;
}

const struct shard_ops *dr_shard_file_ops(void)
{
    static const struct shard_ops ops = {
        .open = open_rows,
        .close = close_rows,
        .remove = remove_rows,
        .write = write_rows,
        .sync = sync_rows,
        .read = read_rows,
        .forget = forget_rows,
        .get_ring = get_ring,
        .set_ring = set_ring,
    };
    return &ops;
}
