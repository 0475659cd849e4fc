/* SPDX-License-Identifier: Apache-2.0 */
/* Rehearses the undo of a range: reads a few rows as a purge would archive them, deletes them and
 * restores them from those bytes, in a transaction that gives way to others and is rolled back. */
#include "adapters/postgres_mysql/sql_private.h"
#include "base/redact.h"
#include "base/words.h"
#include "sql/rows/trial.h"

constexpr size_t BLOCK_BYTES = 1024;

struct rehearsal {
    struct sql_store_change change; /* first, because the phases get its address */
    struct dr_range range;
    struct dr_undo_check *check;
    struct dr_batch *batch;
    struct dr_sql_batch rows; /* the batch as the loader has it, once it is deleted */
    const char *doubt;        /* see dr_sql_trial */
    bool fires, is_deleted, is_vetoed;
};

static enum dr_code read_first(void *arg, struct dr_err *err)
{
    struct rehearsal *r = arg;
    DR_TRY(dr_sql_batch_read_first(sql_store_scan, r->change.store, &r->range, r->batch, err));
    return sql_store_abandon_if(&r->change, r->batch->count == 0);
}

static enum dr_code run_rehearsal(void *arg, struct dr_err *err)
{
    struct rehearsal *r = arg;
    struct sql_store *s = r->change.store;
    enum dr_code rc = sql_store_delete_for_rehearsal(s, &r->range, r->batch, err);
    /* A trigger may also keep a row without an error, as one that only marks it as deleted. */
    const bool is_kept = r->fires && r->range.mask == nullptr && rc == DR_CONFLICT &&
                         dr_sqldb_refusal(s->db).kind != DR_REFUSAL_PARENT;
    r->is_vetoed = is_kept || dr_sql_trial_is_veto(s->db, r->fires, rc);
    if (rc == DR_OK && r->fires) {
        rc = dr_sql_trial_end_purge(s->db, err);
    }
    r->is_deleted = rc == DR_OK || (rc == DR_REFUSED && r->range.mask != nullptr);
    DR_TRY(rc);
    DR_TRY(sql_store_batch_init(&r->rows, s, &r->range, r->batch, err));
    DR_TRY(dr_sql_batch_rehearse(&r->rows, r->fires, r->check, err));
    return dr_sql_undo_check_deferred(s->db, err);
}

/* What keeps rows from being deleted is for the run to wait for or to report. */
static const char *name_obstacle(const struct rehearsal *r, enum dr_code rc)
{
    if (rc == DR_OK && r->check->rehearsed > 0) {
        return dr_or_empty(r->doubt);
    }
    if (rc == DR_OK && r->check->obstacle[0] != '\0') {
        return "";
    }
    if (rc == DR_OK) {
        return r->batch->count == 0 ? "no row can be changed now" : "its first rows are in use";
    }
    if (rc == DR_BUSY) {
        return "its first rows are in use, or took too long to find";
    }
    if (rc == DR_READONLY) {
        return "the server is read-only";
    }
    if (r->is_deleted || rc == DR_NOMEM || rc == DR_UNREACHABLE) {
        return nullptr;
    }
    return rc == DR_CONFLICT && !r->fires ? "other rows refer to its first rows"
                                          : "its first rows cannot be changed now";
}

/* Sets r->fires, r->doubt and the check's obstacle or used numbers. */
static enum dr_code study_table(struct rehearsal *r, struct dr_arena *a, struct dr_err *err)
{
    const struct sql_store_table *t = r->change.table;
    struct dr_undo_check *check = r->check;
    const unsigned events =
        r->range.mask != nullptr ? DR_SQL_ON_UPDATE : DR_SQL_ON_DELETE | DR_SQL_ON_INSERT;
    struct dr_sql_trial trial = {};
    DR_TRY(dr_sql_trial_study(r->change.store->db, t->described, events,
                              check->has_consent && r->range.allows_triggers, a, &trial, err));
    for (size_t i = 0; i < trial.emptied_count; i++) {
        dr_sql_trial_tell_loss(&trial, t->name, trial.emptied[i], check->warnings, a);
    }
    if (t->key_count == 0 && t->by_enum == nullptr &&
        t->rows_estimate > DR_REHEARSED_KEYLESS_ROWS_MAX) {
        trial = (struct dr_sql_trial){.obstacle = DR_OBSTACLE_KEYLESS};
    }
    r->doubt = trial.doubt;
    r->fires = dr_sql_table_fires_users(t->described, events);
    dr_copy_text(check->obstacle, sizeof check->obstacle, dr_or_empty(trial.obstacle));
    dr_copy_text(check->used_numbers, sizeof check->used_numbers, dr_or_empty(trial.counters));
    return DR_OK;
}

/* Turns the result of the rehearsal's transaction into that of the check. */
static enum dr_code judge(struct rehearsal *r, enum dr_code rc, struct dr_err *err)
{
    struct dr_undo_check *check = r->check;
    const char *obstacle = name_obstacle(r, rc);
    check->rehearsed = rc == DR_OK ? check->rehearsed : 0;
    if (r->batch->count == 0) {
        check->used_numbers[0] = '\0';
    }
    if (r->is_vetoed && check->is_first) {
        return dr_sql_trial_refuse_veto(r->range.collection, err);
    }
    if (obstacle != nullptr) {
        if (obstacle[0] != '\0') {
            dr_copy_text(check->obstacle, sizeof check->obstacle, obstacle);
        }
        dr_err_clear(err);
        return DR_OK;
    }
    if (r->rows.loader != nullptr && dr_sql_trial_has_failed(rc)) {
        const struct dr_err cause = *err;
        dr_err_clear(err);
        const struct dr_reject reject = {DR_REJECT_REFUSED, .reason = cause.msg};
        rc = dr_sql_batch_judge_misfit(&r->rows, &reject, check, err);
        return dr_withhold_from(err, &cause.withheld, rc);
    }
    return rc;
}

enum dr_code sql_store_rehearse(struct sql_store *s, const struct dr_range *range,
                                struct dr_undo_check *check, struct dr_err *err)
{
    struct rehearsal r = {.change = {.store = s, .range = range}, .range = *range, .check = check};
    struct dr_sql_transaction trial = {
        .is_rehearsal = true, .read = read_first, .change = run_rehearsal};
    DR_TRY(sql_store_table_get(s, range->collection, &r.change.table, err));
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    DR_TRY(study_table(&r, a, err));
    if (check->obstacle[0] != '\0') {
        return DR_OK;
    }
    DR_TRY(dr_batch_create(&r.batch, err));
    const enum dr_code rc = judge(&r, sql_store_transact(&r.change, &trial, err), err);
    dr_sql_batch_fini(&r.rows);
    dr_batch_destroy(r.batch);
    sql_store_table_forget(s, range->collection);
    return rc;
}
