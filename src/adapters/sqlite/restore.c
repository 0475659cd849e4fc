/* SPDX-License-Identifier: Apache-2.0 */
/* Restores and probes archived rows with the loader of sql/rows/rows.h, and rehearses that for a
 * plan. Each call is one transaction. */
#include "adapters/sqlite/sqlite_private.h"
#include "base/fault.h"
#include "sql/rows/mask.h"

enum { BLOCK_BYTES = 64 * 1024, REHEARSAL_BUSY_MS = 100, REHEARSAL_SCAN_MS = 5000 };

/* Inside a transaction. Call fini_batch also after a failure. */
static enum dr_code init_batch(struct dr_sql_batch *b, struct sqlite_store *s,
                               struct sqlite_node *n, const struct dr_range *r,
                               const struct dr_batch *batch, struct dr_err *err)
{
    const char *name = NULL;
    *b = (struct dr_sql_batch){.range = r, .batch = batch, .arena = dr_arena_create(BLOCK_BYTES)};
    enum dr_code rc = sqlite_node_open_loader(n, err);
    b->loader = n->loader;
    DR_TRY(rc);
    DR_TRY(sqlite_table_name(s, r->collection, &name, err));
    DR_TRY(dr_sql_batch_decode(b, "main", name, err));
    return batch->schema == NULL ? sqlite_decode_format_1(n, b, err) : DR_OK;
}

static void fini_batch(struct dr_sql_batch *b)
{
    dr_sql_batch_fini(b);
    dr_arena_destroy(b->arena);
}

static enum dr_code write_rows(struct sqlite_node *n, struct dr_sql_batch *b,
                               struct dr_tally *tally, struct dr_err *err)
{
    DR_TRY(dr_fault_pass("store.sqlite.restore.begun", err));
    DR_TRY(dr_sql_batch_restore(b, tally, err));
    DR_TRY(dr_fault_pass("store.sqlite.restore.inserted", err));
    DR_TRY(sqlite_commit(n, err));
    if (dr_fault_pass("store.sqlite.restore.committed", err) != DR_OK) {
        return dr_fail(err, DR_UNKNOWN, "node %s: the answer to the commit was lost", n->name);
    }
    return DR_OK;
}

enum dr_code sqlite_restore(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                            struct dr_tally *tally, struct dr_err *err)
{
    struct sqlite_node *n = NULL;
    struct dr_sql_batch b;
    const enum dr_restore_mode mode = r->restore == NULL ? DR_RESTORE_WRITE : r->restore->mode;
    *tally = (struct dr_tally){0};
    DR_TRY(sqlite_node_find(impl, r->node, &n, err));
    DR_TRY(mode == DR_RESTORE_COMPARE ? sqlite_begin_read(n, err) : sqlite_begin_write(n, err));
    n->writes++;
    sqlite_twins_forget(n);
    enum dr_code rc = init_batch(&b, impl, n, r, batch, err);
    if (rc == DR_OK) {
        rc = mode == DR_RESTORE_WRITE ? write_rows(n, &b, tally, err)
                                      : dr_sql_batch_restore(&b, tally, err);
    }
    dr_sqlite_rollback(&n->sql);
    if (rc != DR_OK) {
        *tally = (struct dr_tally){0};
    }
    fini_batch(&b);
    return rc;
}

enum dr_code sqlite_probe_rows(struct sqlite_store *s, struct sqlite_node *n,
                               const struct dr_range *r, const struct dr_batch *batch,
                               struct dr_tally *tally, struct dr_err *err)
{
    struct dr_sql_batch b;
    enum dr_code rc = init_batch(&b, s, n, r, batch, err);
    if (rc == DR_OK) {
        rc = dr_sql_batch_probe(&b, n->db, tally, err);
    }
    fini_batch(&b);
    return rc;
}

enum dr_code sqlite_mask_rows(struct sqlite_store *s, struct sqlite_node *n,
                              const struct dr_range *r, const struct dr_batch *batch,
                              struct dr_err *err)
{
    struct dr_sql_batch b;
    enum dr_code rc = init_batch(&b, s, n, r, batch, err);
    if (rc == DR_OK) {
        rc = dr_sql_mask_apply(&b, true, err);
    }
    fini_batch(&b);
    return rc;
}

/* ---- the plan's rehearsal ---- */

static enum dr_code read_some(struct sqlite_store *s, struct dr_range *r, struct dr_batch *batch,
                              struct dr_err *err)
{
    const struct dr_budget budget = {.items_max = DR_REHEARSED_ROWS,
                                     .bytes_max = DR_REHEARSED_BYTES,
                                     .ms_max = REHEARSAL_SCAN_MS,
                                     .with_values = true,
                                     .is_check = true};
    enum dr_code rc = sqlite_scan(s, r, &budget, NULL, batch, err);
    if (rc == DR_NOT_FOUND && r->access == DR_BY_INDEX) { /* the plan has yet to create it */
        dr_err_clear(err);
        r->access = DR_BY_SCAN;
        rc = sqlite_scan(s, r, &budget, NULL, batch, err);
    }
    return rc;
}

static enum dr_code is_large_and_keyless(struct sqlite_store *s, struct sqlite_node *n,
                                         const struct dr_range *r, bool *out, struct dr_err *err)
{
    const struct sqlite_open_table *t = NULL;
    const char *name = NULL;
    int64_t is_large = 0;
    enum dr_code rc = sqlite_table_name(s, r->collection, &name, err);
    if (rc == DR_OK) {
        rc = sqlite_table_get(n, name, &t, err);
    }
    if (rc == DR_OK && sqlite_has_hidden_rowid(t) && t->declared_key_count == 0) {
        DR_AUTO(free)
        char *sql = dr_asprintf("SELECT 1 FROM %s LIMIT 1 OFFSET %d", t->quoted,
                                DR_REHEARSED_KEYLESS_ROWS_MAX);
        rc = dr_sqlite_int(&n->sql, sql, 0, &is_large, err);
    }
    *out = is_large != 0;
    return rc;
}

static enum dr_code rehearse(struct sqlite_store *s, struct sqlite_node *n,
                             const struct dr_range *r, const struct dr_batch *batch,
                             struct dr_undo_check *check, struct dr_err *err)
{
    struct dr_sql_batch b = {0};
    (void)sqlite3_busy_timeout(n->sql.db, REHEARSAL_BUSY_MS);
    enum dr_code rc = sqlite_begin_write(n, err);
    (void)sqlite3_busy_timeout(n->sql.db, SQLITE_BUSY_MS);
    if (rc == DR_OK) {
        rc = sqlite_delete_for_rehearsal(s, r, batch, err);
    }
    const bool is_misfit = rc == DR_REFUSED && r->mask != NULL;
    if (rc != DR_OK && rc != DR_NOMEM && !is_misfit) { /* the run will wait for it, or report it */
        dr_copy_text(check->obstacle, sizeof check->obstacle,
                     rc == DR_BUSY       ? "the file is in use"
                     : rc == DR_READONLY ? "the file is read-only"
                                         : "its first rows cannot be changed now");
        dr_err_clear(err);
        rc = DR_OK;
    } else if (rc == DR_OK && (rc = init_batch(&b, s, n, r, batch, err)) == DR_OK) {
        rc = dr_sql_batch_rehearse(&b, check, err);
    }
    dr_sqlite_rollback(&n->sql);
    fini_batch(&b);
    return rc;
}

enum dr_code sqlite_check_undo(void *impl, const struct dr_range *range,
                               struct dr_undo_check *check, struct dr_err *err)
{
    struct dr_range r = *range;
    DR_AUTO(batch) struct dr_batch *batch = NULL;
    struct sqlite_node *n = NULL;
    bool is_too_large = false;
    if (check->is_erased || !check->may_rehearse) {
        return DR_OK;
    }
    enum dr_code rc = dr_batch_create(&batch, err);
    if (rc == DR_OK) {
        rc = read_some(impl, &r, batch, err);
    }
    if (rc == DR_OK) {
        rc = sqlite_node_find(impl, r.node, &n, err);
    }
    if (rc == DR_OK) {
        rc = is_large_and_keyless(impl, n, &r, &is_too_large, err);
    }
    if (is_too_large) {
        dr_copy_text(check->obstacle, sizeof check->obstacle, DR_OBSTACLE_KEYLESS);
    } else if (rc == DR_OK && batch->count > 0) {
        DR_TRY(rehearse(impl, n, &r, batch, check, err));
    } else if (rc != DR_NOMEM) {
        dr_copy_text(check->obstacle, sizeof check->obstacle,
                     rc == DR_OK ? "no row can be changed now" : "its first rows cannot be read");
        dr_err_clear(err);
        rc = DR_OK;
    }
    return rc;
}
