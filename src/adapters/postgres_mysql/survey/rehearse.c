/* SPDX-License-Identifier: Apache-2.0 */
/* Rehearses the undo of a range: reads a few rows as a purge would archive them, deletes them and
 * restores them from those bytes, in a transaction that gives way to others and is rolled back. */
#include "adapters/postgres_mysql/sql_private.h"

struct rehearsal {
    struct sql_store_change change; /* first, because the phases get its address */
    struct dr_range range;
    struct dr_undo_check *check;
    struct dr_batch *batch;
    bool is_deleted;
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
    DR_AUTO(sql_batch) struct dr_sql_batch b = {0};
    enum dr_code rc = sql_store_delete_for_rehearsal(r->change.store, &r->range, r->batch, err);
    r->is_deleted = rc == DR_OK || (rc == DR_REFUSED && r->range.mask != NULL);
    DR_TRY(rc);
    DR_TRY(sql_store_batch_init(&b, r->change.store, &r->range, r->batch, err));
    DR_TRY(dr_sql_batch_rehearse(&b, r->check, err));
    return dr_sql_undo_check_deferred(r->change.store->db, err);
}

/* What keeps rows from being deleted is for the run to wait for or to report. */
static const char *name_obstacle(const struct rehearsal *r, enum dr_code rc)
{
    if (rc == DR_OK) {
        return r->check->rehearsed > 0 || r->check->obstacle[0] != '\0' ? ""
               : r->batch->count == 0 ? "no row can be changed now"
                                      : "its first rows are in use";
    }
    if (rc == DR_BUSY) {
        return "its first rows are in use, or took too long to find";
    }
    if (rc == DR_READONLY) {
        return "the server is read-only";
    }
    if (r->is_deleted || rc == DR_NOMEM || rc == DR_UNREACHABLE) {
        return NULL;
    }
    return rc == DR_CONFLICT ? "other rows refer to its first rows"
                             : "its first rows cannot be changed now";
}

enum dr_code sql_store_rehearse(struct sql_store *s, const struct dr_range *range,
                                struct dr_undo_check *check, struct dr_err *err)
{
    struct sql_store_table *t = NULL;
    DR_TRY(sql_store_table_get(s, range->collection, &t, err));
    if (t->key_count == 0 && t->by_enum == NULL &&
        t->rows_estimate > DR_REHEARSED_KEYLESS_ROWS_MAX) {
        dr_copy_text(check->obstacle, sizeof check->obstacle, DR_OBSTACLE_KEYLESS);
        return DR_OK;
    }
    struct rehearsal r = {
        .change = {.store = s, .range = range, .table = t}, .range = *range, .check = check};
    struct dr_sql_transaction trial = {
        .is_rehearsal = true, .read = read_first, .change = run_rehearsal};
    DR_TRY(dr_batch_create(&r.batch, err));
    enum dr_code rc = sql_store_transact(&r.change, &trial, err);
    sql_store_table_forget(s, range->collection);
    const char *obstacle = name_obstacle(&r, rc);
    dr_batch_destroy(r.batch);
    check->rehearsed = rc == DR_OK ? check->rehearsed : 0;
    if (obstacle != NULL) {
        if (obstacle[0] != '\0') {
            dr_copy_text(check->obstacle, sizeof check->obstacle, obstacle);
        }
        dr_err_clear(err);
        return DR_OK;
    }
    if (rc == DR_DENIED || rc == DR_CONFLICT || rc == DR_EXISTS) {
        const struct dr_err cause = *err;
        dr_err_clear(err);
        return dr_sql_batch_judge_misfit(range, cause.msg, check, err);
    }
    return rc;
}
