/* SPDX-License-Identifier: Apache-2.0 */
/* The adapter's table of functions, opening and closing, epoch and health. Layout and survey are in
 * layout.c, reading in walk.c, erasing in change.c, restoring in restore.c, commands in command.c.
 */
#include "adapters/sqlite/sqlite_store.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "adapters/sqlite/shard_private.h"
#include "base/file.h"
#include "base/url.h"
#include "sql/db/sqldb_guards.h"
#include "sql/select/select.h"
#include "store/relational.h"

constexpr int64_t HEALTH_VALID_MS = 1000;
constexpr int64_t HEALTH_WAIT_MS = 5000;
constexpr int64_t GAUGE_MS = 2000;

static const uint64_t disk_free_bytes_min = UINT64_C(64) << 20;
static const uint64_t wal_bytes_max = UINT64_C(512) << 20;

static void close_store(void *impl)
{
    DR_AUTO(free) struct sqlite_store *s = impl;
    if (s == nullptr) {
        return;
    }
    for (uint32_t i = 0; i < s->node_count; i++) {
        sqlite_node_destroy(s->node[i]);
    }
    dr_free(s->node);
    sqlite_node_destroy(s->layout);
    dr_free(s->path);
}

/* A plain file has one node, which takes over the connection. */
static enum dr_code open_file(struct sqlite_store *s, struct dr_err *err)
{
    s->layout = sqlite_node_create("main", s->path);
    DR_TRY(sqlite_node_open(s->layout, err));
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->layout->db, nullptr, err);
    s->is_plain =
        dr_sql_number(&x, "SELECT 1 FROM pragma_table_info('drover_shards') WHERE name = 'path'") ==
        0;
    if (s->is_plain) {
        s->node = dr_memdup(&s->layout, sizeof(struct sqlite_node *));
        s->node_count = 1;
        s->layout = nullptr;
    }
    return x.rc;
}

static enum dr_code open_store(const char *url, void **impl_out, struct dr_err *err)
{
    const char *path = dr_url_is_file(url) ? dr_url_file(url) : url;
    *impl_out = nullptr;
    if (path[0] == '\0') {
        return dr_fail(err, DR_INPUT, "\"%s\" names no file; write sqlite:/path/to/file.db", url);
    }
    struct sqlite_store *s = dr_calloc(1, sizeof *s);
    s->path = dr_strdup(path);
    const enum dr_code rc = open_file(s, err);
    if (rc != DR_OK) {
        close_store(s);
        return rc;
    }
    *impl_out = s;
    return DR_OK;
}

static enum dr_code guard_node(const struct sqlite_store *s, struct sqlite_node *n,
                               struct dr_err *err)
{
    n->guards = s->guards;
    return n->db != nullptr ? dr_sqldb_guard(n->db, n->guards, err) : DR_OK;
}

static enum dr_code guard(void *impl, const struct dr_sqldb_guards *guards, struct dr_err *err)
{
    struct sqlite_store *s = impl;
    s->guards = guards;
    for (uint32_t i = 0; i < s->node_count; i++) {
        DR_TRY(guard_node(s, s->node[i], err));
    }
    return s->layout != nullptr ? guard_node(s, s->layout, err) : DR_OK;
}

static uint64_t bytes_of_wal(const char *path)
{
    DR_AUTO(free) char *wal = dr_asprintf("%s-wal", path);
    struct stat st;
    return stat(wal, &st) == 0 ? (uint64_t)st.st_size : 0;
}

static enum dr_code read_health(void *impl, const char *node, struct dr_health *out,
                                struct dr_err *err)
{
    struct sqlite_store *s = impl;
    struct sqlite_node *n = nullptr;
    uint64_t disk_free = 0;
    char have[32];
    char limit[32];
    *out = (struct dr_health){};
    DR_TRY(sqlite_node_find(s, node, &n, err));
    if (access(n->path, F_OK) != 0) { /* an open connection would not notice */
        return dr_fail(err, DR_UNREACHABLE, "node %s: %s: %s; the file has gone", n->name, n->path,
                       strerror(errno));
    }
    DR_TRY(dr_disk_free(n->path, &disk_free, err));
    uint64_t wal = bytes_of_wal(n->path);
    out->valid_ms = HEALTH_VALID_MS;
    out->is_ok = disk_free >= disk_free_bytes_min && wal <= wal_bytes_max;
    if (disk_free < disk_free_bytes_min) {
        out->brake = DR_BRAKE_DISK_SPACE;
        (void)snprintf(out->reason, sizeof out->reason, "node %s: %s free on its disk, limit %s",
                       n->name, dr_human_bytes(disk_free, have, sizeof have),
                       dr_human_bytes(disk_free_bytes_min, limit, sizeof limit));
    } else if (wal > wal_bytes_max) {
        out->brake = DR_BRAKE_WAL_SIZE;
        (void)snprintf(out->reason, sizeof out->reason,
                       "node %s: its -wal file has %s, limit %s; a long reader keeps it from being "
                       "checkpointed",
                       n->name, dr_human_bytes(wal, have, sizeof have),
                       dr_human_bytes(wal_bytes_max, limit, sizeof limit));
    }
    out->wait_hint_ms = out->is_ok ? 0 : HEALTH_WAIT_MS;
    return DR_OK;
}

/* Names a file by its inode and time of birth, which a move keeps and a copy does not. An inode
 * alone may be given to another file, so *is_unique_out needs the time. */
static enum dr_code name_file(const char *path, char out[DR_STORE_IDENTITY_BYTES],
                              bool *is_unique_out, struct dr_err *err)
{
    struct statx st = {};
    if (statx(AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &st) != 0) {
        return dr_fail(err, DR_UNREACHABLE, "%s: %s", path, strerror(errno));
    }
    *is_unique_out = (st.stx_mask & STATX_BTIME) != 0 && st.stx_btime.tv_nsec != 0;
    (void)snprintf(out, DR_STORE_IDENTITY_BYTES, "sqlite:%" PRIu64 ":%" PRId64 ".%09" PRIu32,
                   (uint64_t)st.stx_ino, *is_unique_out ? (int64_t)st.stx_btime.tv_sec : 0,
                   *is_unique_out ? st.stx_btime.tv_nsec : 0);
    return DR_OK;
}

/* The header is read through SQLite's own descriptor, because closing another one would release the
 * locks of the process. With a write-ahead log, the file's counter of changes stands still. */
static enum dr_code read_versions(struct sqlite_node *n, struct dr_store_identity *out,
                                  struct dr_err *err)
{
    constexpr int COUNTER_AT = 24;
    constexpr size_t COUNTER_BYTES = 4;
    uint8_t counter[COUNTER_BYTES] = {};
    sqlite3_file *file = nullptr;
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(n->db, nullptr, err);
    out->schema_version = dr_sql_count(&x, "PRAGMA schema_version");
    (void)sqlite3_file_control(n->sql.db, "main", SQLITE_FCNTL_FILE_POINTER, &file);
    if (file != nullptr && file->pMethods != nullptr) {
        (void)file->pMethods->xRead(file, counter, sizeof counter, COUNTER_AT);
    }
    for (size_t i = 0; i < sizeof counter; i++) {
        out->writes = out->writes << 8 | counter[i];
    }
    return x.rc;
}

static enum dr_code identify(void *impl, const char *node, struct dr_store_identity *out,
                             struct dr_err *err)
{
    struct sqlite_store *s = impl;
    struct sqlite_node *n = nullptr;
    bool is_unique = false;
    enum dr_code rc = name_file(s->path, out->database, &is_unique, err);
    if (!is_unique) {
        out->database[0] = '\0';
    }
    DR_TRY(rc);
    if (node == nullptr) {
        return DR_OK;
    }
    DR_TRY(sqlite_node_find(s, node, &n, err));
    DR_TRY(name_file(n->path, out->history, &is_unique, err));
    DR_TRY(sqlite_node_follow_path(n, err));
    return read_versions(n, out, err);
}

static const struct dr_shard_ops shard_ops = {
    .ensure = sqlite_shard_ensure,
    .drop = sqlite_shard_drop,
    .capture = sqlite_shard_capture,
    .fence = sqlite_shard_fence,
    .soft_drop = sqlite_shard_soft_drop,
    .copy = sqlite_shard_copy,
    .follow = sqlite_shard_follow,
    .digest = sqlite_shard_digest,
    .compare = sqlite_shard_compare,
    .facts = sqlite_shard_facts,
    .records = sqlite_shard_records,
    .connect = sqlite_shard_connect,
    .layout = &sqlite_layout_ops,
};

static enum dr_code measure(void *impl, struct dr_table_size *size, struct dr_err *err)
{
    const struct sqlite_store *s = impl;
    struct sqlite_node *n = nullptr;
    if (!s->is_plain) {
        return DR_OK;
    }
    DR_TRY(sqlite_node_find(impl, "main", &n, err));
    return dr_sql_table_measure(n->db, size, err);
}

static enum dr_code gauge(void *impl, const char *collection, const char *query, double *out,
                          struct dr_err *err)
{
    struct sqlite_node *n = ((struct sqlite_store *)impl)->layout;
    const dr_mono_ms deadline = dr_mono_now() + GAUGE_MS;
    DR_TRY(n == nullptr ? sqlite_node_find(impl, "main", &n, err) : DR_OK);
    dr_sqldb_limit_time(n->db, GAUGE_MS);
    const enum dr_code rc = dr_sql_gauge(n->db, query, out, err);
    dr_sqldb_limit_time(n->db, 0);
    return rc != DR_OK && dr_mono_now() > deadline ? dr_fail(err, DR_BUSY, "it timed out") : rc;
}

static const struct dr_store_ops ops = {
    .can = DR_CAN_SHARD_RANGE | DR_CAN_SHARD_HASHED | DR_CAN_INDEX | DR_CAN_SCAN |
           DR_CAN_BROADCAST | DR_CAN_TEMP_INDEX | DR_CAN_COMMAND | DR_CAN_RESTORE | DR_CAN_WITNESS |
           DR_CAN_COUNT,
    .open = open_store,
    .close = close_store,
    .guard = guard,
    .survey = sqlite_survey,
    .epoch = sqlite_epoch,
    .health = read_health,
    .gauge = gauge,
    .count = sqlite_count,
    .scan = sqlite_scan,
    .erase = sqlite_erase,
    .take = sqlite_take,
    .probe = sqlite_probe,
    .restore = sqlite_restore,
    .identify = identify,
    .measure = measure,
    .check_undo = sqlite_check_undo,
    .run = sqlite_command,
    .survey_spec = sqlite_survey_spec,
    .can_run = sqlite_can_run,
    .shard = &shard_ops,
    .legal = &sqlite_legal_ops,
};

const struct dr_store_ops *dr_store_sqlite_ops(void)
{
    return &ops;
}
