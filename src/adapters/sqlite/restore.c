/* SPDX-License-Identifier: Apache-2.0 */
/* Restores and probes archived rows with the loader of sql/rows/rows.h, and rehearses that for a
 * plan. Each call is one transaction. */
#include "adapters/sqlite/sqlite_private.h"
#include "base/words.h"
#include "sql/rows/mask.h"
#include "sql/rows/trial.h"

constexpr int64_t REHEARSAL_BUSY_MS = 100;

/* Inside a transaction. Release `b` also after a failure. */
static enum dr_code decode_batch(struct dr_sql_batch *b, struct sqlite_store *s,
                                 struct sqlite_node *n, const struct dr_range *r,
                                 const struct dr_batch *batch, struct dr_err *err)
{
    const char *name = nullptr;
    n->loader = n->loader != nullptr ? n->loader : dr_sql_loader_create(n->db);
    dr_sql_loader_obey(n->loader, dr_sql_legal_gate(n->holds));
    *b = dr_sql_batch(n->loader, r, batch);
    DR_TRY(sqlite_table_name(s, r->collection, &name, err));
    DR_TRY(dr_sql_batch_decode(b, "main", name, err));
    return batch->schema == nullptr ? sqlite_decode_format_1(n, b, err) : DR_OK;
}

enum dr_code sqlite_restore(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                            struct dr_tally *tally, struct dr_err *err)
{
    static const struct dr_sql_restorer restorer = {"store.sqlite.restore.begun",
                                                    "store.sqlite.restore.inserted",
                                                    "store.sqlite.restore.committed"};
    struct sqlite_node *n = nullptr;
    DR_AUTO(sql_batch) struct dr_sql_batch b = {};
    const bool is_compared = r->restore != nullptr && r->restore->mode == DR_RESTORE_COMPARE;
    *tally = (struct dr_tally){};
    DR_TRY(sqlite_node_find(impl, r->node, &n, err));
    DR_TRY(is_compared ? sqlite_begin_read(n, err) : dr_sqldb_begin(n->db, err));
    n->writes++;
    sqlite_twins_forget(n);
    enum dr_code rc = decode_batch(&b, impl, n, r, batch, err);
    if (rc == DR_OK) {
        rc = dr_sql_batch_restore(&b, &restorer, n->db, tally, err);
    }
    dr_sqldb_rollback(n->db);
    sqlite_end_read(n);
    return rc;
}

enum dr_code sqlite_probe_rows(struct sqlite_store *s, struct sqlite_node *n,
                               const struct dr_range *r, const struct dr_batch *batch,
                               struct dr_tally *tally, struct dr_err *err)
{
    DR_AUTO(sql_batch) struct dr_sql_batch b = {};
    DR_TRY(decode_batch(&b, s, n, r, batch, err));
    return dr_sql_batch_probe(&b, n->db, tally, err);
}

enum dr_code sqlite_mask_rows(struct sqlite_store *s, struct sqlite_node *n,
                              const struct dr_range *r, const struct dr_batch *batch,
                              struct dr_err *err)
{
    if (r->updated != nullptr) {
        return sqlite_update_rows(s, n, r, err);
    }
    DR_AUTO(sql_batch) struct dr_sql_batch b = {};
    DR_TRY(decode_batch(&b, s, n, r, batch, err));
    return dr_sql_mask_apply(&b, true, err);
}

/* ---- the plan's rehearsal ---- */

struct rehearsal {
    struct sqlite_store *store;
    struct sqlite_node *node;
    struct dr_range range;
    struct dr_batch *batch;
    struct dr_undo_check *check;
    bool fires, is_too_large, is_deleted, is_vetoed;
};

static enum dr_code read_first(struct rehearsal *r, struct dr_err *err)
{
    const struct sqlite_open_table *t = nullptr;
    const char *name = nullptr;
    DR_TRY(dr_sql_batch_read_first(sqlite_scan, r->store, &r->range, r->batch, err));
    DR_TRY(sqlite_node_find(r->store, r->range.node, &r->node, err));
    DR_TRY(sqlite_table_name(r->store, r->range.collection, &name, err));
    DR_TRY(sqlite_table_get(r->node, name, &t, err));
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(r->node->db, nullptr, err);
    struct dr_sql_trial trial;
    const unsigned events =
        r->range.mask != nullptr ? DR_SQL_ON_UPDATE : DR_SQL_ON_DELETE | DR_SQL_ON_INSERT;
    DR_TRY(dr_sql_trial_study(r->node->db, t->described, events, true, x.arena, &trial, err));
    for (size_t i = 0; i < trial.emptied_count; i++) {
        dr_sql_trial_tell_loss(&trial, name, trial.emptied[i], r->check->warnings, x.arena);
    }
    dr_copy_text(r->check->obstacle, sizeof r->check->obstacle, dr_or_empty(trial.doubt));
    r->fires = dr_sql_table_fires_users(t->described, events);
    r->is_too_large = sqlite_has_hidden_rowid(t) && t->declared_key_count == 0 &&
                      dr_sql_number(&x, "SELECT 1 FROM %s LIMIT 1 OFFSET %d", t->quoted,
                                    DR_REHEARSED_KEYLESS_ROWS_MAX) != 0;
    return x.rc;
}

/* The run will wait for the obstacle, or report it. */
static enum dr_code give_up(const struct rehearsal *r, const char *obstacle, struct dr_err *err)
{
    dr_copy_text(r->check->obstacle, sizeof r->check->obstacle, obstacle);
    dr_err_clear(err);
    return DR_OK;
}

static enum dr_code rehearse(void *arg, struct dr_err *err)
{
    struct rehearsal *r = arg;
    DR_AUTO(sql_batch) struct dr_sql_batch b = {};
    const enum dr_code rc = sqlite_delete_for_rehearsal(r->store, &r->range, r->batch, err);
    /* With foreign keys off, only a trigger can object to a DELETE. */
    r->is_vetoed = r->range.mask == nullptr ? rc == DR_CONFLICT
                                            : dr_sql_trial_is_veto(r->node->db, r->fires, rc);
    r->is_deleted = rc == DR_OK || (rc == DR_REFUSED && r->range.mask != nullptr);
    DR_TRY(rc);
    DR_TRY(decode_batch(&b, r->store, r->node, &r->range, r->batch, err));
    return dr_sql_batch_rehearse(&b, r->fires, r->check, err);
}

enum dr_code sqlite_check_undo(void *impl, const struct dr_range *range,
                               struct dr_undo_check *check, struct dr_err *err)
{
    DR_AUTO(batch) struct dr_batch *batch = nullptr;
    if (check->is_erased || !check->may_rehearse) {
        return DR_OK;
    }
    DR_TRY(dr_batch_create(&batch, err));
    struct rehearsal r = {.store = impl, .range = *range, .batch = batch, .check = check};
    enum dr_code rc = read_first(&r, err);
    if (rc != DR_OK) {
        return rc == DR_NOMEM ? rc : give_up(&r, "its first rows cannot be read", err);
    }
    if (r.is_too_large || batch->count == 0) {
        return give_up(&r, r.is_too_large ? DR_OBSTACLE_KEYLESS : "no row can be changed now", err);
    }
    struct dr_sql_transaction t = {
        .db = r.node->db, .is_rehearsal = true, .change = rehearse, .arg = &r};
    (void)sqlite3_busy_timeout(r.node->sql.db, REHEARSAL_BUSY_MS);
    rc = dr_sql_transact(&t, err);
    (void)sqlite3_busy_timeout(r.node->sql.db, SQLITE_BUSY_MS);
    if (r.is_vetoed && check->is_first) {
        return dr_sql_trial_refuse_veto(range->collection, err);
    }
    const char *obstacle = rc == DR_BUSY       ? "the file is in use"
                           : rc == DR_READONLY ? "the file is read-only"
                                               : "its first rows cannot be changed now";
    return r.is_deleted || rc == DR_NOMEM ? rc : give_up(&r, obstacle, err);
}
