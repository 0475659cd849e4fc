/* SPDX-License-Identifier: Apache-2.0 */
/* Gives operations of shared state to daemons, and takes them back. The views that choose them are
 * in sql/daemons_schema.sql. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <text/engine/queue/db/sql/daemon_turns.sql.h>
#include <text/engine/queue/db/sql/daemon_unable.sql.h>
#include <unistd.h>

#include "engine/queue/daemons.h"
#include "engine/queue/db/queue_private.h"

constexpr int64_t DECLINE_MS = 60000;
constexpr int64_t PASS_MS = 3000;
constexpr int64_t CLEANUP_TASK_RETRY_MS = 10000;

/* A step that is still leased belongs to nobody any more. */
static enum dr_code set_owner(struct dr_queue *q, int64_t op_id, int64_t owner, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE operations SET owner=?, waiting='', waiting_cause='', waiting_brake='' WHERE id=?"
        " RETURNING steps_leased";
    int64_t leased = 0;
    DR_TRY(dr_q_int(&q->w, &leased, 0, err, sql, "ii", owner, op_id));
    return leased > 0 ? dr_q_lose_leases(q, op_id, err) : DR_OK;
}

enum dr_code dr_q_free_orphans(struct dr_queue *q, struct dr_err *err)
{
    static const char find[] = "SELECT id FROM operations WHERE owner>0 AND owner NOT IN"
                               " (SELECT id FROM daemons WHERE ending='') LIMIT 1";
    static const char forget[] =
        "DELETE FROM declines WHERE daemon NOT IN (SELECT id FROM daemons WHERE ending='')";
    for (;;) {
        int64_t op_id = 0;
        DR_TRY(dr_q_int(&q->w, &op_id, 0, err, find, ""));
        if (op_id == 0) {
            break;
        }
        DR_TRY(set_owner(q, op_id, 0, err));
        DR_TRY(dr_q_audit(q, op_id, DR_BY_GUARD, "its daemon is gone; another may take over", err));
    }
    DR_TRY(dr_q_run(&q->w, err, forget, ""));
    return dr_q_run(&q->w, err, daemon_unable_sql, "");
}

/* ---- claiming ---- */

struct claim_work {
    enum dr_claim what;
    int64_t op_id;
};

static enum dr_code run_claim(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char offer[] = "SELECT {schema}.find_offer(?, ?)";
    static const char cleanup_task[] = "SELECT min(op_id) FROM chores WHERE daemon=?";
    static const char forget[] = "DELETE FROM declines WHERE op_id=? AND daemon=?";
    struct claim_work *w = job->arg;
    const int64_t self = atomic_load(&q->owner);
    enum dr_code rc = w->what == DR_CLAIM_CLEANUP_TASK
                          ? dr_q_int(&q->w, &w->op_id, 0, err, cleanup_task, "i", self)
                          : dr_q_int(&q->w, &w->op_id, 0, err, offer, "ii", self, (int64_t)w->what);
    job->is_quiet = w->op_id == 0;
    DR_TRY(rc);
    if (w->op_id == 0) {
        return DR_OK;
    }
    DR_TRY(dr_q_run(&q->w, err, forget, "ii", w->op_id, self));
    return set_owner(q, w->op_id, self, err);
}

enum dr_code dr_queue_claim(struct dr_queue *q, enum dr_claim what, int64_t *op_id_out,
                            struct dr_err *err)
{
    struct claim_work w = {.what = what};
    enum dr_code rc = dr_q_commit(q, run_claim, &w, err);
    *op_id_out = rc == DR_OK ? w.op_id : 0;
    return rc;
}

struct turn_work {
    bool (*is_chosen)(void *arg, int64_t op_id);
    void *arg;
    int64_t op_id;
    bool is_free;
};

static void take_turn(struct queue_statement *st, void *arg)
{
    struct turn_work *w = arg;
    if (w->op_id == 0 && (w->is_chosen == nullptr || w->is_chosen(w->arg, dr_q_number(st, 0)))) {
        w->op_id = dr_q_number(st, 0);
        w->is_free = dr_q_number(st, 1) != 0;
    }
}

static enum dr_code find_turn(struct queue_conn *c, struct turn_work *w, struct dr_err *err)
{
    w->op_id = 0;
    w->is_free = false;
    return dr_q_each(c, take_turn, w, err, daemon_turns_sql, "ii", atomic_load(&c->queue->owner),
                     (int64_t)(w->is_chosen != nullptr));
}

static enum dr_code run_claim_turn(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    struct turn_work *w = job->arg;
    DR_TRY(find_turn(&q->w, w, err));
    return w->is_free ? set_owner(q, w->op_id, atomic_load(&q->owner), err) : DR_OK;
}

enum dr_code dr_queue_claim_turn(struct dr_queue *q, bool (*is_chosen)(void *arg, int64_t op_id),
                                 void *arg, int64_t *op_id_out, struct dr_err *err)
{
    struct turn_work w = {.is_chosen = is_chosen, .arg = arg};
    enum dr_code rc = find_turn(&q->r, &w, err); /* a write would take every daemon's lock */
    if (rc == DR_OK && w.is_free) {
        rc = dr_q_commit(q, run_claim_turn, &w, err);
    }
    *op_id_out = rc == DR_OK && w.is_free ? w.op_id : 0;
    return rc;
}

struct drift_work {
    int64_t op_id, limit, stored;
};

static enum dr_code run_drift(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE operations SET drift_limit=CASE WHEN drift_since=wanted_since THEN drift_limit"
        " ELSE ? END, drift_since=wanted_since WHERE id=? AND owner=? RETURNING drift_limit";
    struct drift_work *w = job->arg;
    return dr_q_int(&q->w, &w->stored, -1, err, sql, "iii", w->limit, w->op_id,
                    atomic_load(&q->owner));
}

enum dr_code dr_queue_keep_drift_limit(struct dr_queue *q, int64_t op_id, uint64_t *limit,
                                       struct dr_err *err)
{
    struct drift_work w = {.op_id = op_id,
                           .limit = *limit < INT64_MAX ? (int64_t)*limit : INT64_MAX};
    enum dr_code rc = dr_q_commit(q, run_drift, &w, err);
    if (rc == DR_OK && w.stored < 0) {
        return dr_fail(err, DR_LOST, "operation %lld is not this daemon's", (long long)op_id);
    }
    *limit = rc == DR_OK ? (uint64_t)w.stored : *limit;
    return rc;
}

/* ---- releasing ---- */

struct release_work {
    int64_t op_id;
    const char *inability;
    bool is_kept;
};

static enum dr_code decline(struct dr_queue *q, const struct release_work *w, struct dr_err *err)
{
    static const char sql[] =
        "INSERT INTO declines SELECT ?1, d.id, coalesce(d.host || ':' || d.pid || ': ' || "
        "nullif(?3, ''), ''),"
        " c.now_ms+?4 FROM daemons d CROSS JOIN clock c WHERE d.id=?2 AND (?3 IS NOT NULL OR"
        " EXISTS(SELECT 1 FROM unfinished_endings WHERE op_id=?1)) ON CONFLICT DO NOTHING";
    const bool has_reason = w->inability != nullptr && w->inability[0] != '\0';
    DR_TRY(dr_q_run(&q->w, err, sql, "iisi", w->op_id, atomic_load(&q->owner), w->inability,
                    (int64_t)(has_reason                ? DECLINE_MS
                              : w->inability != nullptr ? PASS_MS
                                                        : CLEANUP_TASK_RETRY_MS)));
    return has_reason ? dr_q_run(&q->w, err, daemon_unable_sql, "") : DR_OK;
}

static enum dr_code run_release(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "SELECT steps_leased FROM operations WHERE id=? AND owner=?";
    struct release_work *w = job->arg;
    int64_t leased = 0;
    enum dr_code rc =
        dr_q_int(&q->w, &leased, -1, err, sql, "ii", w->op_id, atomic_load(&q->owner));
    w->is_kept = leased > 0;
    DR_TRY(rc);
    if (leased != 0) {
        return DR_OK;
    }
    DR_TRY(set_owner(q, w->op_id, 0, err));
    return decline(q, w, err);
}

enum dr_code dr_queue_release(struct dr_queue *q, int64_t op_id, const char *inability,
                              struct dr_err *err)
{
    struct release_work w = {.op_id = op_id, .inability = inability};
    DR_TRY(dr_q_commit(q, run_release, &w, err));
    return w.is_kept ? dr_fail(err, DR_BUSY, "operation %lld has a running step", (long long)op_id)
                     : DR_OK;
}

enum dr_code dr_queue_is_idle_here(struct dr_queue *q, bool *is_out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT NOT EXISTS(SELECT 1 FROM pending_lanes p JOIN operations o ON o.id=p.op_id WHERE"
        " d.only_op IN (0, o.id, o.parent_id) AND NOT"
        " EXISTS(SELECT 1 FROM declines x WHERE x.op_id=p.op_id AND x.daemon=d.id AND"
        " x.reason<>'')) FROM live_daemons d WHERE d.id=?";
    int64_t is_idle = 0;
    enum dr_code rc = dr_q_int(&q->r, &is_idle, 0, err, sql, "i", atomic_load(&q->owner));
    *is_out = is_idle != 0;
    return rc;
}

/* ---- where an operation was planned ---- */

struct location {
    char host[DR_NAME_BYTES / 2];
    char folder[PATH_MAX];
};

static void find_location(const struct dr_queue *q, struct location *out)
{
    dr_q_host_name(out->host);
    if (realpath(q->dir, out->folder) != nullptr) {
        return;
    }
    char current[PATH_MAX / 2] = ""; /* it has not been made yet */
    const bool is_relative = q->dir[0] != '/' && getcwd(current, sizeof current) != nullptr;
    (void)snprintf(out->folder, sizeof out->folder, "%s%s%s", current, is_relative ? "/" : "",
                   q->dir);
}

enum dr_code dr_q_note_home(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    static const char sql[] = "UPDATE operations SET home_host=?, home_folder=? WHERE id=?";
    struct location here;
    if (!dr_queue_is_shared(q)) {
        return DR_OK;
    }
    find_location(q, &here);
    return dr_q_run(&q->w, err, sql, "ssi", here.host, here.folder, op_id);
}

static void take_home(struct queue_statement *st, void *arg)
{
    struct dr_home *home = arg;
    home->is_this_host = dr_q_number(st, 0) != 0;
    home->is_this_folder = home->is_this_host && dr_q_number(st, 1) != 0;
    dr_copy_text(home->name, sizeof home->name, dr_q_text(st, 2));
}

enum dr_code dr_queue_home(struct dr_queue *q, int64_t op_id, struct dr_home *out,
                           struct dr_err *err)
{
    static const char sql[] = "SELECT home_host IN ('', ?), home_folder IN ('', ?),"
                              " home_host || ':' || home_folder FROM operations WHERE id=?";
    struct location here;
    find_location(q, &here);
    *out = (struct dr_home){};
    return dr_q_each(&q->r, take_home, out, err, sql, "ssi", here.host, here.folder, op_id);
}
