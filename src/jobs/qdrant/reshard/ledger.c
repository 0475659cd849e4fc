/* SPDX-License-Identifier: Apache-2.0 */
/* The ledger: an SQLite file with the digests of all points, and how far the operation is. It is
 * written by the one step that runs. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include <errno.h>
#include <unistd.h>

#include <text/jobs/qdrant/reshard/ledger.sql.h>

#include "base/file.h"

constexpr int64_t BUSY_MS = 10000;

static enum dr_code begin(struct reshard_ledger *l, struct dr_err *err)
{
    return sqlite3_get_autocommit(l->sql.db) ? dr_sqlite_begin(&l->sql, err) : DR_OK;
}

static void bind_id(sqlite3_stmt *st, int at, const struct reshard_id *id)
{
    (void)sqlite3_bind_blob(st, at, id->byte, sizeof id->byte, SQLITE_STATIC);
}

/* A row of the table "progress". One without a size is a number. */
struct field {
    const char *name;
    void *at;
    size_t bytes;
};

static enum dr_code load_field(struct reshard_ledger *l, sqlite3_stmt *st, const struct field *f,
                               struct dr_err *err)
{
    bool has_row = false;
    enum dr_code rc = dr_sqlite_step(&l->sql, st, &has_row, err);
    if (has_row && f->bytes == 0) {
        *(int64_t *)f->at = sqlite3_column_int64(st, 0);
    } else if (has_row && (size_t)sqlite3_column_bytes(st, 0) == f->bytes) {
        memcpy(f->at, sqlite3_column_blob(st, 0), f->bytes);
    }
    (void)sqlite3_reset(st);
    return rc;
}

static enum dr_code save_field(struct reshard_ledger *l, sqlite3_stmt *st, const struct field *f,
                               struct dr_err *err)
{
    (void)(f->bytes == 0 ? sqlite3_bind_int64(st, 2, *(int64_t *)f->at)
                         : sqlite3_bind_blob(st, 2, f->at, (int)f->bytes, SQLITE_STATIC));
    return dr_sqlite_run(&l->sql, st, err);
}

static enum dr_code transfer_progress(struct reshard_ledger *l, bool is_saved, struct dr_err *err)
{
    struct reshard_pass *p = &l->pass;
    int64_t stage = l->stage;
    const struct field fields[] = {
        {"stage", &stage, 0},
        {"switched_at", &l->switched_at, 0},
        {"checked_at", &l->checked_at, 0},
        {"placement", &l->placement, 0},
        {"step", p->step, sizeof p->step - 1},
        {"pass", &p->number, 0},
        {"part", &p->part, 0},
        {"key", &p->key, 0},
        {"offset", &p->offset, sizeof p->offset},
        {"read", &p->read, 0},
        {"differences", &p->differences, 0},
        {"conflicts", &p->conflicts, 0},
        {"example", &p->example, sizeof p->example},
        {"is_old_empty", &p->is_empty[RESHARD_OLD], 0},
        {"is_new_empty", &p->is_empty[RESHARD_NEW], 0},
    };
    sqlite3_stmt *st = nullptr;
    enum dr_code rc = dr_sqlite_prepare(&l->sql,
                                        is_saved ? "REPLACE INTO progress VALUES(?, ?)"
                                                 : "SELECT value FROM progress WHERE name=?",
                                        &st, err);
    for (size_t i = 0; rc == DR_OK && i < sizeof fields / sizeof fields[0]; i++) {
        (void)sqlite3_bind_text(st, 1, fields[i].name, -1, SQLITE_STATIC);
        rc = (is_saved ? save_field : load_field)(l, st, &fields[i], err);
    }
    (void)sqlite3_finalize(st);
    l->stage = (enum reshard_stage)stage;
    return rc;
}

static enum dr_code open_file(struct reshard_ledger *l, const char *path, struct dr_err *err)
{
    DR_TRY(dr_sqlite_open(&l->sql, path, DR_SQLITE_CREATE, BUSY_MS, err));
    DR_TRY(dr_sqlite_execf(&l->sql, err, "PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL; %s",
                           ledger_sql));
    DR_TRY(dr_sqlite_prepare(
        &l->sql, "SELECT old_state, new_state, is_pending FROM points WHERE id=?", &l->get, err));
    DR_TRY(dr_sqlite_prepare(&l->sql, "REPLACE INTO points VALUES(?, ?, ?, ?)", &l->put, err));
    return transfer_progress(l, false, err);
}

enum dr_code reshard_ledger_open(struct reshard_ledger *l, const char *data_dir, const char *name,
                                 bool may_create, struct dr_err *err)
{
    *l = (struct reshard_ledger){};
    DR_AUTO(free) char *path = dr_asprintf("%s/%s", data_dir, name);
    if (!may_create && access(path, F_OK) != 0 && errno == ENOENT) {
        return dr_fail(
            err, DR_NOT_FOUND,
            "%s is missing, so drover cannot tell which points have changed; put it back, "
            "or keep both collections with drover stop",
            path);
    }
    DR_TRY(open_file(l, path, err));
    return may_create ? dr_dir_sync(data_dir, err) : DR_OK;
}

void reshard_ledger_close(struct reshard_ledger *l)
{
    (void)sqlite3_finalize(l->get);
    (void)sqlite3_finalize(l->put);
    (void)sqlite3_finalize(l->see);
    dr_sqlite_close(&l->sql);
    *l = (struct reshard_ledger){};
}

enum dr_code reshard_ledger_remove(struct reshard_ledger *l, struct dr_err *err)
{
    if (l->sql.db == nullptr) {
        return DR_OK;
    }
    DR_AUTO(free) char *path = dr_strdup(l->sql.path);
    reshard_ledger_close(l); /* SQLite removes its other files */
    if (unlink(path) != 0) {
        return dr_fail_errno(err, errno, "remove", path);
    }
    return DR_OK;
}

enum dr_code reshard_ledger_get(struct reshard_ledger *l, const struct reshard_id *id,
                                struct reshard_entry *out, struct dr_err *err)
{
    bool has_row = false;
    *out = (struct reshard_entry){};
    bind_id(l->get, 1, id);
    DR_TRY(begin(l, err)); /* saves a lock for each point */
    const enum dr_code rc = dr_sqlite_step(&l->sql, l->get, &has_row, err);
    if (has_row) {
        out->state[RESHARD_OLD] = (uint64_t)sqlite3_column_int64(l->get, 0);
        out->state[RESHARD_NEW] = (uint64_t)sqlite3_column_int64(l->get, 1);
        out->is_pending = sqlite3_column_int(l->get, 2) != 0;
    }
    (void)sqlite3_reset(l->get);
    return rc;
}

enum dr_code reshard_ledger_clear(struct reshard_ledger *l, const struct reshard_id *from,
                                  const struct reshard_id *upto, struct dr_err *err)
{
    static const struct reshard_id beyond_all = {{UINT8_MAX}};
    sqlite3_stmt *st = nullptr;
    DR_TRY(begin(l, err));
    DR_TRY(dr_sqlite_prepare(&l->sql, "DELETE FROM points WHERE id>=? AND id<?", &st, err));
    bind_id(st, 1, from);
    bind_id(st, 2, upto == nullptr ? &beyond_all : upto);
    const enum dr_code rc = dr_sqlite_run(&l->sql, st, err);
    (void)sqlite3_finalize(st);
    return rc;
}

enum dr_code reshard_ledger_put(struct reshard_ledger *l, const struct reshard_id *id,
                                const struct reshard_entry *entry, struct dr_err *err)
{
    DR_TRY(begin(l, err));
    bind_id(l->put, 1, id);
    (void)sqlite3_bind_int64(l->put, 2, (int64_t)entry->state[RESHARD_OLD]);
    (void)sqlite3_bind_int64(l->put, 3, (int64_t)entry->state[RESHARD_NEW]);
    (void)sqlite3_bind_int(l->put, 4, entry->is_pending);
    return dr_sqlite_run(&l->sql, l->put, err);
}

enum dr_code reshard_ledger_forget_seen(struct reshard_ledger *l, struct dr_err *err)
{
    DR_TRY(begin(l, err));
    return dr_sqlite_exec(&l->sql, "DELETE FROM seen", err);
}

enum dr_code reshard_ledger_see(struct reshard_ledger *l, const struct reshard_id *id, int64_t key,
                                int64_t *first_out, struct dr_err *err)
{
    static const char sql[] = "INSERT INTO seen VALUES(?, ?) ON CONFLICT(id) DO UPDATE SET"
                              " key_number=key_number RETURNING key_number";
    bool has_row = false;
    DR_TRY(begin(l, err));
    DR_TRY(l->see == nullptr ? dr_sqlite_prepare(&l->sql, sql, &l->see, err) : DR_OK);
    bind_id(l->see, 1, id);
    (void)sqlite3_bind_int64(l->see, 2, key);
    const enum dr_code rc = dr_sqlite_step(&l->sql, l->see, &has_row, err);
    *first_out = has_row ? sqlite3_column_int64(l->see, 0) : key;
    (void)sqlite3_reset(l->see);
    return rc;
}

enum dr_code reshard_ledger_save(struct reshard_ledger *l, struct dr_err *err)
{
    DR_TRY(begin(l, err));
    DR_TRY(transfer_progress(l, true, err));
    return dr_sqlite_commit(&l->sql, err);
}
