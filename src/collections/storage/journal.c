/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a write to many shard files durable with one sync instead of one per file.
 *
 * The files are written without a sync, then the same points are committed to
 * DIR/points-journal.db. A flush syncs the files and deletes those records. A start replays what is
 * left, which is harmless because the higher version wins. Any thread. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json_build.h"
#include "collections/storage/shards.h"

constexpr int SHARDS_MIN = 3;
/* on average; above that, writing twice costs more than a sync */
constexpr size_t SHARD_BYTES_MAX = 64 * 1024;
constexpr int64_t TRIM_MS = 30 * 1000;
constexpr size_t TRIM_BYTES = 32 * 1024 * 1024;
constexpr size_t BYTES_MAX = 8 * TRIM_BYTES;
constexpr size_t NAME_BYTES = DR_UUID_TEXT_BYTES + 16;
constexpr int64_t BUSY_MS = 10000;

struct journal {
    struct shard_set *set;
    char *path;
    pthread_mutex_t flush_lock; /* held for a whole flush; taken before `lock` */
    pthread_mutex_t lock;       /* guards the rest */
    struct dr_sqlite sql;
    sqlite3_stmt *insert; /* NULL until the file is needed */
    json_t
        *unsynced; /* by "UUID/ID", each shard with records: are any newer than the last flush? */
    size_t bytes;
    dr_mono_ms oldest_at;
    /* A second sync can report success for data that the first one lost. So after a failed sync
     * the records stay until the next start replays them. */
    struct dr_err failure;
};

static enum dr_code prepare_file(struct journal *j, struct dr_err *err)
{
    DR_TRY(dr_sqlite_open(&j->sql, j->path, DR_SQLITE_CREATE, BUSY_MS, err));
    DR_TRY(
        dr_sqlite_exec(&j->sql,
                       "PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL;"
                       "CREATE TABLE IF NOT EXISTS writes(uuid TEXT, shard INTEGER, points TEXT)",
                       err));
    return dr_sqlite_prepare(&j->sql, "INSERT INTO writes VALUES(?1,?2,?3)", &j->insert, err);
}

static enum dr_code open_file(struct journal *j, struct dr_err *err)
{
    if (j->insert != nullptr) {
        return DR_OK;
    }
    enum dr_code rc = prepare_file(j, err);
    if (rc != DR_OK) {
        dr_sqlite_close(&j->sql);
    }
    return rc;
}

static const char *name_shard(const struct shard_rows *r, char buf[NAME_BYTES])
{
    (void)snprintf(buf, NAME_BYTES, "%s/%u", r->uuid, r->shard_id);
    return buf;
}

static bool note_unsynced(struct journal *j, const struct shard_rows *r)
{
    char name[NAME_BYTES];
    if (json_object_size(j->unsynced) == 0) {
        j->oldest_at = dr_mono_now();
    }
    return json_object_set_new(j->unsynced, name_shard(r, name), json_true()) == 0;
}

/* --- appending --- */

static enum dr_code insert_write(struct journal *j, const struct staged_write *w,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *points = dr_point_ops_to_json(w->op, w->count);
    DR_AUTO(free) char *text = points == nullptr ? nullptr : dr_json_text(points);
    if (text == nullptr || !note_unsynced(j, w->rows)) {
        return dr_fail_text(err);
    }
    j->bytes += strlen(text);
    int failed = sqlite3_bind_text(j->insert, 1, w->rows->uuid, -1, SQLITE_STATIC);
    failed |= sqlite3_bind_int64(j->insert, 2, w->rows->shard_id);
    failed |= sqlite3_bind_text(j->insert, 3, text, -1, SQLITE_STATIC);
    if (failed != SQLITE_OK) {
        return dr_fail_nomem(err);
    }
    return dr_sqlite_run(&j->sql, j->insert, err);
}

static enum dr_code insert_and_commit(struct journal *j, const struct staged_write *write,
                                      uint32_t count, struct dr_err *err)
{
    DR_TRY(open_file(j, err));
    DR_TRY(dr_sqlite_begin(&j->sql, err));
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(insert_write(j, &write[i], err));
    }
    return dr_sqlite_commit(&j->sql, err);
}

static bool insert_all(struct journal *j, const struct staged_write *write, uint32_t count)
{
    struct dr_err err = {};
    if (insert_and_commit(j, write, count, &err) == DR_OK) {
        return true;
    }
    dr_sqlite_rollback(&j->sql);
    dr_log_err(j->set->log, DR_LOG_WARN, "the points journal failed, syncing each shard", &err);
    return false;
}

bool dr_journal_append(struct journal *j, const struct staged_write *write, uint32_t count)
{
    size_t bytes = 0;
    if (j == nullptr || count < SHARDS_MIN) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        for (size_t k = 0; k < write[i].count; k++) {
            bytes += write[i].op[k].doc == nullptr ? 0 : strlen(write[i].op[k].doc);
        }
    }
    (void)pthread_mutex_lock(&j->lock);
    bool is_durable = bytes / count <= SHARD_BYTES_MAX && j->bytes < BYTES_MAX &&
                      j->failure.code == DR_OK && insert_all(j, write, count);
    (void)pthread_mutex_unlock(&j->lock);
    return is_durable;
}

/* --- flushing --- */

/* Needs no lock of the shard. SQLite syncs the database before it removes or reuses a WAL, and
 * keeps no file lock on the WAL that closing this descriptor would drop. */
static enum dr_code sync_shard(struct journal *j, const char *name, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    DR_AUTO(free) char *path = dr_asprintf("%s/%s.db-wal", j->set->dir, name);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd >= 0) {
        rc = dr_file_sync(fd, path, err);
        (void)close(fd);
    } else if (errno != ENOENT) {
        rc = dr_fail_errno(err, errno, "open", path);
    }
    if (fd >= 0 && rc != DR_OK) {
        dr_wrap(err, "restart this peer to replay its journal");
        (void)pthread_mutex_lock(&j->lock);
        j->failure = *err;
        (void)pthread_mutex_unlock(&j->lock);
    }
    return rc;
}

/* Drops the records up to `last`, and the shards that have got no record since. */
static enum dr_code drop_flushed(struct journal *j, int64_t last, size_t bytes, struct dr_err *err)
{
    const char *name = nullptr;
    json_t *has_newer = nullptr;
    void *next = nullptr;
    DR_TRY(dr_sqlite_execf(&j->sql, err, "DELETE FROM writes WHERE rowid<=%lld", (long long)last));
    json_object_foreach_safe(j->unsynced, next, name, has_newer)
    {
        if (json_is_false(has_newer)) {
            (void)json_object_del(j->unsynced, name);
        }
    }
    j->bytes -= bytes;
    return DR_OK;
}

/* Called with both locks. Gives up `lock` while it syncs, so that writers do not wait. */
static enum dr_code flush(struct journal *j, struct dr_err *err)
{
    int64_t last = 0;
    size_t bytes = j->bytes;
    j->oldest_at = dr_mono_now();
    if (j->failure.code != DR_OK) {
        *err = j->failure;
        return err->code;
    }
    json_t *names = json_array();
    for (void *at = json_object_iter(j->unsynced); at != nullptr;
         at = json_object_iter_next(j->unsynced, at)) {
        dr_json_push(&names, json_string(json_object_iter_key(at)));
        (void)json_object_iter_set_new(j->unsynced, at, json_false());
    }
    enum dr_code rc = names == nullptr
                          ? dr_fail_text(err)
                          : dr_sqlite_int(&j->sql, "SELECT max(rowid) FROM writes", 0, &last, err);
    (void)pthread_mutex_unlock(&j->lock);
    for (size_t i = 0; rc == DR_OK && i < json_array_size(names); i++) {
        rc = sync_shard(j, json_string_value(json_array_get(names, i)), err);
    }
    json_decref(names);
    (void)pthread_mutex_lock(&j->lock);
    return rc == DR_OK ? drop_flushed(j, last, bytes, err) : rc;
}

/* Flushes if the shard `name` has records. With NULL, any shard counts. */
static enum dr_code flush_for(struct journal *j, const char *name, struct dr_err *err)
{
    (void)pthread_mutex_lock(&j->flush_lock);
    (void)pthread_mutex_lock(&j->lock);
    bool has_records = name == nullptr ? json_object_size(j->unsynced) > 0
                                       : json_object_get(j->unsynced, name) != nullptr;
    enum dr_code rc = has_records ? flush(j, err) : DR_OK;
    (void)pthread_mutex_unlock(&j->lock);
    (void)pthread_mutex_unlock(&j->flush_lock);
    return rc;
}

enum dr_code dr_journal_release(struct journal *j, const struct shard_rows *r, struct dr_err *err)
{
    char name[NAME_BYTES];
    return j == nullptr ? DR_OK : flush_for(j, name_shard(r, name), err);
}

static void flush_or_warn(struct journal *j)
{
    struct dr_err err = {};
    if (flush_for(j, nullptr, &err) != DR_OK) {
        dr_log_err(j->set->log, DR_LOG_WARN, "the points journal could not be emptied", &err);
    }
}

void dr_journal_trim(struct journal *j)
{
    if (j == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&j->lock);
    bool is_due = j->bytes >= TRIM_BYTES || dr_mono_now() - j->oldest_at >= TRIM_MS;
    (void)pthread_mutex_unlock(&j->lock);
    if (is_due) {
        flush_or_warn(j);
    }
}

/* --- opening and closing --- */

static enum dr_code replay_record(struct journal *j, sqlite3_stmt *record, struct dr_err *err)
{
    DR_AUTO(json) json_t *points = nullptr;
    DR_AUTO(free) struct point_op *op = nullptr;
    struct shard_rows *r = nullptr;
    const char *text = dr_sqlite_text(record, 2);
    DR_TRY(dr_json_parse_upto("record", text, strlen(text), BYTES_MAX, &points, err));
    DR_TRY(dr_point_ops_from_json(points, &op, err));
    DR_TRY(dr_shards_take(j->set, dr_sqlite_text(record, 0),
                          (uint32_t)sqlite3_column_int64(record, 1), true, &r, err));
    /* no other thread uses the shards yet */
    struct staged_write w = {.rows = r, .op = op, .count = json_array_size(points)};
    enum dr_code rc = note_unsynced(j, r) ? r->ops->write(&w, err) : dr_fail_text(err);
    dr_shards_give(j->set, r);
    return rc;
}

static enum dr_code replay_records(struct journal *j, sqlite3_stmt **all, struct dr_err *err)
{
    bool has_record = true;
    DR_TRY(open_file(j, err));
    DR_TRY(dr_sqlite_prepare(&j->sql, "SELECT uuid,shard,points FROM writes ORDER BY uuid,shard",
                             all, err));
    while (has_record) {
        DR_TRY(dr_sqlite_step(&j->sql, *all, &has_record, err));
        if (has_record) {
            DR_TRY(replay_record(j, *all, err));
        }
    }
    return DR_OK;
}

static enum dr_code replay(struct journal *j, struct dr_err *err)
{
    sqlite3_stmt *all = nullptr;
    enum dr_code rc = replay_records(j, &all, err);
    (void)sqlite3_finalize(all);
    if (rc != DR_OK) {
        dr_wrap(err, "replaying %s", j->path);
        j->failure = *err; /* keeps the records */
    }
    return rc;
}

enum dr_code dr_journal_open(struct shard_set *s, const char *dir, struct dr_err *err)
{
    if (s->pool != nullptr) {
        return DR_OK;
    }
    struct journal *j = dr_calloc(1, sizeof *j);
    (void)pthread_mutex_init(&j->flush_lock, nullptr);
    (void)pthread_mutex_init(&j->lock, nullptr);
    s->journal = j;
    j->set = s;
    j->path = dr_asprintf("%s/points-journal.db", dir);
    j->unsynced = json_object();
    DR_TRY(access(j->path, F_OK) == 0 ? replay(j, err) : DR_OK);
    return flush_for(j, nullptr, err);
}

void dr_journal_close(struct journal *j)
{
    if (j == nullptr) {
        return;
    }
    flush_or_warn(j);
    (void)sqlite3_finalize(j->insert);
    dr_sqlite_close(&j->sql);
    (void)pthread_mutex_destroy(&j->flush_lock);
    (void)pthread_mutex_destroy(&j->lock);
    json_decref(j->unsynced);
    dr_free(j->path);
    dr_free(j);
}
