/* SPDX-License-Identifier: Apache-2.0 */
/* Writes to the token server's database: deletes records, frees their slots, defers failed ones.
 * Every write names the replaced_at that was read, so it can be repeated after a lost answer and
 * never undoes the work of another purger. One thread. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/fault.h"
#include "base/mem.h"
#include "base/str.h"
#include "tokenserver/purge_private.h"

constexpr int WRITE_TRIES_MAX = 5;

/* One transaction: the records to delete, and those of them that it found unchanged and locked. */
struct erasure {
    const struct dr_purge_gone *gone;
    uint32_t gone_count;
    int64_t uid[DR_PURGE_ERASE_ROWS_MAX];
    int64_t node_id[DR_PURGE_ERASE_ROWS_MAX]; /* ascending */
    uint32_t count;
    bool is_slot_denied;
};

/* Waits and returns true if a write that ended with `rc` is worth another try. */
static bool wait_to_repeat(struct dr_tokenserver *t, enum dr_code rc, uint32_t tries,
                           struct dr_err *err)
{
    if (rc == DR_OK || dr_code_retry(rc) == DR_RETRY_NEVER || tries >= WRITE_TRIES_MAX) {
        return false;
    }
    dr_log_err(t->log, DR_LOG_WARN, "statement is repeated", err);
    dr_err_clear(err);
    (void)dr_wait_ms(dr_backoff_ms(&t->tuning.retry, tries, dr_random()), t->should_stop,
                     t->stop_arg);
    return true;
}

/* uid, replaced_at, nodeid */
static enum dr_code take_locked(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    struct erasure *e = arg;
    assert(count == 3);
    for (uint32_t i = 0; i < e->gone_count && e->count < e->gone_count; i++) {
        if (e->gone[i].uid == v[0].i && v[1].type == DR_V_INT && e->gone[i].replaced_at == v[1].i) {
            e->uid[e->count] = v[0].i;
            e->node_id[e->count++] = v[2].type == DR_V_INT ? v[2].i : DR_PURGE_NO_NODE;
            break;
        }
    }
    return DR_OK;
}

static enum dr_code delete_unchanged(struct dr_tokenserver *t, struct erasure *e,
                                     struct dr_err *err)
{
    /* Without the hints MariaDB scans a small table, and deadlocks on other purgers' rows. */
    const bool is_postgres = dr_sqldb_info(t->db)->dialect == DR_SQL_POSTGRES;
    DR_AUTO(str) struct dr_str s = {};
    dr_str_addf(&s, "SELECT uid, replaced_at, nodeid FROM users%s WHERE uid IN (",
                is_postgres ? "" : " FORCE INDEX (PRIMARY)");
    for (uint32_t i = 0; i < e->gone_count; i++) {
        dr_str_addf(&s, "%s%" PRId64, i == 0 ? "" : ", ", e->gone[i].uid);
    }
    dr_str_add(&s, ") ORDER BY nodeid, uid FOR UPDATE");
    e->count = 0;
    DR_TRY(dr_sqldb_query(t->db, s.data, nullptr, 0, take_locked, e, err));
    if (e->count > 0) {
        dr_str_clear(&s);
        dr_str_add(&s, is_postgres
                           ? "DELETE FROM users WHERE uid IN "
                           : "DELETE FROM users USING users FORCE INDEX (PRIMARY) WHERE uid IN ");
        dr_purge_add_uids(&s, e->uid, e->count);
        DR_TRY(dr_sqldb_exec(t->db, s.data, nullptr, 0, nullptr, err));
    }
    return DR_OK;
}

/* Goes through the nodes in the order of their ids, so that purgers do not deadlock. */
static enum dr_code free_slots(struct dr_tokenserver *t, struct erasure *e, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (uint32_t from = 0, upto = 0; rc == DR_OK && from < e->count; from = upto) {
        while (upto < e->count && e->node_id[upto] == e->node_id[from]) {
            upto++;
        }
        const struct dr_value slots = {.type = DR_V_INT, .i = upto - from};
        const struct dr_value param[] = {slots, slots, {.type = DR_V_INT, .i = e->node_id[from]}};
        rc = dr_sqldb_exec(t->db,
                           "UPDATE nodes SET available = available + ?,"
                           " current_load = current_load - ? WHERE id = ?",
                           param, 3, nullptr, err);
    }
    e->is_slot_denied = rc == DR_DENIED;
    return rc;
}

static enum dr_code erase_in_transaction(struct dr_tokenserver *t, struct erasure *e,
                                         bool frees_slots, struct dr_err *err)
{
    DR_TRY(dr_sqldb_begin(t->db, err));
    DR_TRY(delete_unchanged(t, e, err));
    dr_fault_point("tokenserver.deleted");
    if (frees_slots) {
        DR_TRY(free_slots(t, e, err));
    }
    return dr_sqldb_commit(t->db, err);
}

static enum dr_code erase_once(struct dr_tokenserver *t, struct erasure *e, bool frees_slots,
                               struct dr_err *err)
{
    enum dr_code rc = erase_in_transaction(t, e, frees_slots, err);
    dr_sqldb_rollback(t->db);
    return rc;
}

static enum dr_code erase_with_retries(struct dr_tokenserver *t, struct erasure *e, bool has_nodes,
                                       struct dr_err *err)
{
    for (uint32_t tries = 1;; tries++) {
        bool frees_slots = has_nodes && !t->o.has_spanner_node && !t->is_slot_denied;
        enum dr_code rc = erase_once(t, e, frees_slots, err);
        if (frees_slots && e->is_slot_denied) {
            /* Users' data must still be deleted where the grant is missing. */
            dr_log_err(t->log, DR_LOG_ERROR, "slots are not freed; grant UPDATE on nodes", err);
            dr_err_clear(err);
            t->is_slot_denied = true;
        } else if (!wait_to_repeat(t, rc, tries, err)) {
            return rc;
        }
    }
}

static void count_erased(struct dr_tokenserver *t, enum dr_purge_kind kind, uint64_t n)
{
    switch (kind) {
    case DR_PURGE_NODELESS:
        t->result.nodeless += n;
        dr_statsd_count(t->statsd, "delete_user", (int64_t)n, "type:nodeless");
        break;
    case DR_PURGE_NOT_DOWN:
        t->result.purged += n;
        dr_statsd_count(t->statsd, "delete_user", (int64_t)n, "type:not_down");
        break;
    case DR_PURGE_FORCED:
        t->result.purged += n;
        dr_statsd_count(t->statsd, "delete_data", (int64_t)n, "type:force");
        break;
    case DR_PURGE_KINDS:
        break;
    }
}

/* The last records of `kind`, as many as one statement takes. */
static enum dr_code erase_some(struct dr_tokenserver *t, enum dr_purge_kind kind,
                               struct dr_err *err)
{
    uint32_t waiting = t->gone_count[kind];
    uint32_t count = waiting < t->tuning.erase_rows_max ? waiting : t->tuning.erase_rows_max;
    struct erasure e = {.gone = t->gone[kind] + (waiting - count), .gone_count = count};
    assert(count <= DR_PURGE_ERASE_ROWS_MAX);
    enum dr_code rc = erase_with_retries(t, &e, kind != DR_PURGE_NODELESS, err);
    if (rc != DR_OK) {
        dr_wrap(err, "delete %u user records whose data is gone", count);
        return rc;
    }
    t->gone_count[kind] -= count;
    dr_fault_point("tokenserver.erased");
    for (uint32_t i = 0; i < count; i++) {
        dr_purge_drop_claim(t, e.gone[i].uid);
    }
    for (uint32_t i = 0; kind == DR_PURGE_NODELESS && i < e.count; i++) {
        dr_log(t->log, DR_LOG_INFO, "deleted a record without a node",
               "uid=%" PRId64 " action=delete_nodeless", e.uid[i]);
    }
    if (e.count > 0) {
        count_erased(t, kind, e.count);
    }
    if (e.count < count) {
        dr_log(t->log, DR_LOG_INFO, "records were gone or changed already", "records=%u of=%u",
               count - e.count, count);
    }
    return DR_OK;
}

enum dr_code dr_purge_erase_gone(struct dr_tokenserver *t, struct dr_err *err)
{
    if (t->deletes_uncounted > 0) {
        dr_statsd_count(t->statsd, "delete_data", t->deletes_uncounted, nullptr);
        t->deletes_uncounted = 0;
    }
    for (unsigned kind = 0; kind < DR_PURGE_KINDS; kind++) {
        while (t->gone_count[kind] > 0) {
            DR_TRY(erase_some(t, (enum dr_purge_kind)kind, err));
        }
    }
    return DR_OK;
}

void dr_purge_defer(struct dr_tokenserver *t, const struct dr_purge_row *row)
{
    struct dr_err err = {};
    uint64_t affected = 0;
    dr_wall_ms now = dr_wall_now();
    char sql[256];
    (void)snprintf(sql, sizeof sql,
                   "UPDATE users SET replaced_at = %" PRId64 " WHERE uid = %" PRId64
                   " AND replaced_at = %" PRId64,
                   now, row->uid, row->replaced_at);
    enum dr_code rc = DR_OK;
    uint32_t tries = 0;
    do {
        rc = dr_sqldb_exec(t->db, sql, nullptr, 0, &affected, &err);
    } while (wait_to_repeat(t, rc, ++tries, &err));
    dr_purge_drop_claim(t, row->uid);
    if (rc != DR_OK || now < t->cutoff) {
        dr_purge_pass_over(t, row->uid);
    }
    if (rc != DR_OK) {
        dr_wrap(&err, "defer uid %" PRId64, row->uid);
        dr_log_err(t->log, DR_LOG_ERROR, "a failing row could not be deferred", &err);
        dr_statsd_count(t->statsd, "row_failure_bump_failed", 1, nullptr);
        return;
    }
    t->result.deferred += affected;
}
