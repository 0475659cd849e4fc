/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the next step and leases it. Nothing here scans the steps: operations that are
 * not over come from one index, a lane's next step from another. */
#include <inttypes.h>
#include <string.h>
#include <text/engine/queue/db/sql/active_operations.sql.h>

#include "base/fault.h"
#include "base/str.h"
#include "engine/queue/db/queue_private.h"
#include "engine/queue/neighbours.h"
#include "engine/queue/policies.h"
#include "engine/queue/recount.h"

constexpr int ACTIVE_MAX = 64;

struct active_op {
    int64_t id;
    int64_t run_id; /* of a policy, or 0 */
    bool is_undo;
    bool is_store_busy; /* some operation runs a step on its store */
    int32_t priority;
    int64_t per_node;
    int64_t give_up_s;
    int64_t room; /* steps of it that may start beside those that run */
    int64_t stage;
    char store_url[DR_URL_BYTES];
};

struct lease_work {
    const struct dr_lease_rules *rules;
    struct dr_lease *lease;
    uint32_t max;
    uint32_t count;
    dr_wall_ms now;
    const struct dr_lease *rival; /* only count steps that should replace this one; lease none */
    bool is_any_node, is_turn_over;
};

void dr_lease_fini(struct dr_lease *l)
{
    dr_free(l->checkpoint.cursor);
    dr_free(l->node);
    dr_free(l->query);
    dr_free(l->rollback_query);
    dr_free(l->cleanup);
    dr_free(l->store_url);
    *l = (struct dr_lease){};
}

static char *copy_text(struct queue_statement *st, int column)
{
    return dr_q_is_null(st, column) ? nullptr : dr_strdup(dr_q_text(st, column));
}

/* Fill a lease from a row of `load` below. */
static void fill_lease(struct queue_statement *st, const struct active_op *op, struct dr_lease *l)
{
    struct dr_checkpoint *m = &l->checkpoint;
    *l = (struct dr_lease){
        .op_id = op->id, .priority = op->priority, .give_up_s = (uint32_t)op->give_up_s};
    l->step_id = dr_q_number(st, 0);
    l->kind = (enum dr_step_kind)dr_q_number(st, 1);
    l->is_undo = dr_q_number(st, 2) != 0;
    l->needs_probe = dr_q_number(st, 3) != 0;
    l->tries = (uint32_t)dr_q_number(st, 4);
    l->estimated = (uint64_t)dr_q_number(st, 5);
    l->token = (uint64_t)dr_q_number(st, 6) + 1;
    m->done = (uint64_t)dr_q_number(st, 7);
    m->undone = (uint64_t)dr_q_number(st, 8);
    m->conflicts = (uint64_t)dr_q_number(st, 9);
    m->archive_bytes = (uint64_t)dr_q_number(st, 10);
    m->archive_frames = (uint64_t)dr_q_number(st, 11);
    m->undo_position = (uint64_t)dr_q_number(st, 12);
    m->pass = (uint32_t)dr_q_number(st, 13);
    m->cursor_len = dr_q_column(st, 14).len;
    if (m->cursor_len > 0) {
        m->cursor = dr_memdup(dr_q_column(st, 14).data, m->cursor_len);
    }
    l->node = copy_text(st, 15);
    l->query = copy_text(st, 16);
    l->rollback_query = copy_text(st, 17);
    l->cleanup = copy_text(st, 18);
    m->misfits = (uint64_t)dr_q_number(st, 23);
    m->damaged = (uint64_t)dr_q_number(st, 24);
    dr_copy_text(l->op_uid, sizeof l->op_uid, dr_q_text(st, 25));
    l->undo_round = (uint32_t)dr_q_number(st, 26);
    l->has_new_url = dr_q_number(st, 27) != 0;
    l->has_tier = dr_q_number(st, 28) != 0;
    dr_q_fill_origin(st, 29, &l->origin);
    l->store_url = dr_strdup(op->store_url);
}

static enum dr_code load_step(struct queue_conn *c, const struct active_op *op, int64_t step_id,
                              struct dr_lease *l, enum dr_step_status *from, uint32_t *stage,
                              struct dr_err *err)
{
    static const char load[] =
        "SELECT steps.id, steps.kind, is_undo, needs_probe, tries, estimated, lease_token, done,"
        " undone, conflicts, archive_bytes, archive_frames, undo_position, pass, cursor, node,"
        " query, rollback_query, cleanup, status, stage, deaths, failing_since, misfits, damaged,"
        " uid, undo_round, has_new_url=1 OR open_url(store_url)<>open_url(?),"
        " EXISTS(SELECT 1 FROM tier_operations t WHERE t.op_id=o.id AND t.step_id>0), " QUEUE_ORIGIN
        " FROM steps JOIN operations o ON o.id=op_id WHERE steps.id=?";
    struct queue_statement *st = nullptr;
    bool has_row = false;
    enum dr_code rc = dr_q_bind(c, &st, err, load, "si", op->store_url, step_id);
    if (rc == DR_OK) {
        rc = dr_q_step(st, &has_row, err);
    }
    if (rc == DR_OK && !has_row) {
        rc = dr_fail(err, DR_INTERNAL, "step %" PRId64 " has gone", step_id);
    }
    if (rc == DR_OK) {
        *from = (enum dr_step_status)dr_q_number(st, 19);
        *stage = (uint32_t)dr_q_number(st, 20);
        fill_lease(st, op, l);
        l->crash_count = (uint32_t)dr_q_number(st, 21);
        l->failing_since = dr_q_number(st, 22);
    }
    dr_q_reset(st);
    return rc;
}

/* Copies the next step of this kind that has begun. Leaves *out zeroed if there is none. */
static enum dr_code peek_step(struct dr_queue *q, const struct dr_op *op, enum dr_step_kind kind,
                              int64_t after, struct dr_lease *out, struct dr_err *err)
{
    static const char next[] = "SELECT id FROM steps WHERE " QUEUE_STEPS_OF_1_AFTER_2
                               " AND kind=?3 AND touched=1 ORDER BY id LIMIT 1";
    struct active_op active = {.id = op->id};
    enum dr_step_status status = DR_S_CREATED;
    uint32_t stage = 0;
    int64_t step_id = 0;
    *out = (struct dr_lease){};
    dr_copy_text(active.store_url, sizeof active.store_url, op->store_url);
    (void)pthread_mutex_lock(&q->r_mutex);
    enum dr_code rc = dr_q_int(&q->r, &step_id, 0, err, next, "iii", op->id, after, (int64_t)kind);
    if (rc == DR_OK && step_id != 0) {
        rc = load_step(&q->r, &active, step_id, out, &status, &stage, err);
    }
    (void)pthread_mutex_unlock(&q->r_mutex);
    return rc;
}

enum dr_code dr_queue_peek_undo(struct dr_queue *q, const struct dr_op *op, int64_t after,
                                struct dr_lease *out, struct dr_err *err)
{
    const enum dr_code rc = peek_step(q, op, DR_STEP_ERASE, after, out, err);
    struct dr_checkpoint *m = &out->checkpoint;
    m->undone = m->conflicts = m->misfits = m->damaged = m->undo_position = 0;
    out->is_undo = true;
    out->undo_round++;
    return rc;
}

enum dr_code dr_queue_peek_restore(struct dr_queue *q, const struct dr_op *op, int64_t after,
                                   struct dr_lease *out, struct dr_err *err)
{
    return peek_step(q, op, DR_STEP_COPY, after, out, err);
}

/* The removal of what the step is about to make goes on record before it runs; again when a
 * stopped operation was cleaned up and now makes it a second time. */
static enum dr_code record_cleanup(struct dr_queue *q, const struct dr_lease *l, struct dr_err *err)
{
    static const char add[] =
        "INSERT INTO cleanups(op_id, step_id, node, store_url, command) VALUES(?,?,?,?,?)"
        " ON CONFLICT(step_id) DO UPDATE SET is_done=0, tries=0, last_error='',"
        " command=excluded.command WHERE cleanups.is_done=1";
    return dr_q_run(&q->w, err, add, "iisss", l->op_id, l->step_id, l->node, l->store_url,
                    l->cleanup);
}

static enum dr_code run_add_cleanup(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    return record_cleanup(q, job->arg, err);
}

enum dr_code dr_queue_add_cleanup(struct dr_queue *q, const struct dr_lease *l, const char *command,
                                  struct dr_err *err)
{
    struct dr_lease with_cleanup = *l;
    with_cleanup.cleanup = (char *)command;
    return dr_q_commit(q, run_add_cleanup, &with_cleanup, err);
}

/* The caller releases *l after a failure. */
static enum dr_code write_lease(struct dr_queue *q, const struct lease_work *w,
                                const struct active_op *op, int64_t step_id, struct dr_lease *l,
                                struct dr_err *err)
{
    static const char take[] =
        "UPDATE steps SET status={leased}, lease_token=?, lease_owner=?, lease_until=?, touched=1,"
        " next_attempt_at=?, updated_at=? WHERE id=?";
    static const char start[] = "UPDATE operations SET started_at=? WHERE id=? AND started_at=0";
    /* Later than every other turn, also if the clock was set back. */
    static const char turn[] = "UPDATE policy_runs SET seen_at=greatest(?, (SELECT max(seen_at)+1"
                               " FROM policy_runs WHERE ended_at=0 AND op_id<>0)) WHERE id=?";
    enum dr_step_status from = DR_S_CREATED;
    enum dr_step_status to = DR_S_LEASED;
    uint32_t stage = 0;
    int64_t until = w->now + w->rules->lease_ms;
    DR_TRY(load_step(&q->w, op, step_id, l, &from, &stage, err));
    l->token = l->token > (uint64_t)q->token_floor ? l->token : (uint64_t)q->token_floor;
    if (!dr_step_move(from, DR_ON_LEASE, l->is_undo, &to)) {
        return dr_fail(err, DR_INTERNAL, "step %" PRId64 " is %s and cannot be leased", step_id,
                       dr_step_status_name(from));
    }
    /* next_attempt_at carries the lease's end, so that the sweep's index finds it. */
    DR_TRY(dr_q_run(&q->w, err, take, "isiiii", (int64_t)l->token, w->rules->worker, until, until,
                    w->now, step_id));
    DR_TRY(dr_q_count_move(q, op->id, stage, from, l->is_undo, to, l->is_undo, err));
    if (l->cleanup != nullptr && !l->is_undo) {
        DR_TRY(record_cleanup(q, l, err));
    }
    DR_TRY(dr_q_note_tier_lease(q, l, err));
    DR_TRY(dr_q_run(&q->w, err, start, "ii", w->now, op->id));
    if (op->run_id != 0) {
        DR_TRY(dr_q_run(&q->w, err, turn, "ii", w->now, op->run_id));
    }
    return DR_OK;
}

static enum dr_code take_step(struct dr_queue *q, struct lease_work *w, const struct active_op *op,
                              int64_t step_id, struct dr_err *err)
{
    struct dr_lease *l = &w->lease[w->count];
    *l = (struct dr_lease){}; /* the caller's may hold anything, and fini frees on failure */
    const enum dr_code rc = write_lease(q, w, op, step_id, l, err);
    if (rc != DR_OK) {
        dr_lease_fini(l);
        return rc;
    }
    w->count++;
    return DR_OK;
}

/* The next step of a lane, 0 when there is none: first one whose outcome is unknown, then by
 * priority and age; for undo the newest first, except those whose own undo must come later. */
static enum dr_code next_of_lane(struct dr_queue *q, const struct lease_work *w,
                                 const struct active_op *op, const char *node, int64_t *step_out,
                                 struct dr_err *err)
{
    static const char unknown[] =
        "SELECT id FROM steps WHERE " QUEUE_LEASED " AND status={unknown} AND"
        " next_attempt_at<=? AND op_id=? AND node=? AND is_undo=? AND stage=? LIMIT 1";
    static const char forward[] =
        "SELECT id FROM steps WHERE op_id=? AND stage=? AND node=? AND status={created} AND ready=1"
        " ORDER BY priority DESC, id LIMIT 1";
    static const char undo[] =
        "SELECT id FROM steps s WHERE op_id=? AND stage=? AND node=? AND status={undoing} AND"
        " (rollback_wait_for_id=0 OR coalesce((SELECT b.status IN ({cancelled},{undone}) FROM "
        "steps b"
        " WHERE b.id=s.rollback_wait_for_id), true)) ORDER BY id DESC LIMIT 1";
    DR_TRY(dr_q_int(&q->w, step_out, 0, err, unknown, "iisii", w->now, op->id, node,
                    (int64_t)op->is_undo, op->stage));
    if (*step_out == 0) {
        DR_TRY(op->is_undo
                   ? dr_q_int(&q->w, step_out, 0, err, undo, "iis", op->id, op->stage, node)
                   : dr_q_int(&q->w, step_out, 0, err, forward, "iis", op->id, op->stage, node));
    }
    return DR_OK;
}

static enum dr_code count_rival(struct dr_queue *q, struct lease_work *w,
                                const struct active_op *op, const char *node, bool has_room,
                                struct dr_err *err)
{
    /* Among equals, an operation with several threads gives one to a store that has none, and a
     * policy gives its thread to another policy after its turn. */
    static const char sql[] =
        "SELECT priority<?1 OR (priority=?1 AND ((steps_leased>1 AND ?2=0) OR (?3=1 AND"
        " wish={wish_run} AND EXISTS(SELECT 1 FROM policy_runs WHERE op_id=?4))))"
        " FROM operations WHERE id=?4";
    const bool has_turn = w->is_turn_over && op->run_id != 0 && op->id != w->rival->op_id;
    int64_t must_yield = 0;
    int64_t step_id = 0;
    bool is_same =
        strcmp(node, w->rival->node) == 0 && strcmp(op->store_url, w->rival->store_url) == 0;
    if (!is_same && !(w->is_any_node && has_room)) {
        return DR_OK;
    }
    enum dr_code rc = dr_q_int(&q->w, &must_yield, 0, err, sql, "iiii", (int64_t)op->priority,
                               (int64_t)op->is_store_busy, (int64_t)has_turn, w->rival->op_id);
    if (rc == DR_OK && must_yield != 0) {
        rc = next_of_lane(q, w, op, node, &step_id, err);
    }
    w->count += step_id != 0;
    return rc;
}

static enum dr_code lease_from_lane(struct dr_queue *q, struct lease_work *w, struct active_op *op,
                                    const char *node, struct dr_err *err)
{
    static const char running[] =
        "SELECT count(*) FROM steps s JOIN operations o ON o.id=s.op_id WHERE " QUEUE_LEASED
        " AND status={leased} AND node=? AND open_url(store_url)=open_url(?)"
        " AND ? IN (0, owner)";
    int64_t held = 0;
    int64_t limit = op->per_node > 0 ? op->per_node : (int64_t)w->rules->per_node_default;
    const struct dr_lease_rules *r = w->rules;
    if (r->may_start != nullptr && !r->may_start(r->may_start_arg, op->id, op->store_url, node)) {
        return DR_OK;
    }
    /* A neighbour's step would not make way, so each command has the limit to itself. */
    const int64_t owner = dr_queue_shares_folder(q) ? q->owner : 0;
    DR_TRY(dr_q_int(&q->w, &held, 0, err, running, "ssi", node, op->store_url, owner));
    if (w->rival != nullptr) {
        return count_rival(q, w, op, node, held < limit, err);
    }
    while (held < limit && op->room > 0 && w->count < w->max) {
        int64_t step_id = 0;
        DR_TRY(next_of_lane(q, w, op, node, &step_id, err));
        if (step_id == 0) {
            break;
        }
        DR_TRY(take_step(q, w, op, step_id, err));
        held += w->max > 1 ? 0 : 1;
        op->room--;
    }
    return DR_OK;
}

static enum dr_code lease_from_op(struct dr_queue *q, struct lease_work *w, struct active_op *op,
                                  struct dr_err *err)
{
    static const char low[] = "SELECT min(stage) FROM stages WHERE op_id=? AND open>0";
    /* Lower stages are not undone while a step is still running forward. */
    static const char high[] =
        "SELECT max(stage) FROM stages WHERE op_id=? AND (undo_open>0 OR open>0)";
    static const char lanes[] = "SELECT node FROM lanes WHERE op_id=? ORDER BY node";
    struct queue_statement *st = nullptr;
    bool has_row = true;
    DR_TRY(op->is_undo ? dr_q_int(&q->w, &op->stage, -1, err, high, "i", op->id)
                       : dr_q_int(&q->w, &op->stage, -1, err, low, "i", op->id));
    if (op->stage < 0) {
        return DR_OK;
    }
    enum dr_code rc = dr_q_bind(&q->w, &st, err, lanes, "i", op->id);
    while (rc == DR_OK && op->room > 0 && w->count < w->max) {
        char node[DR_NAME_BYTES];
        rc = dr_q_step(st, &has_row, err);
        if (rc != DR_OK || !has_row) {
            break;
        }
        dr_copy_text(node, sizeof node, dr_q_text(st, 0));
        rc = lease_from_lane(q, w, op, node, err);
    }
    dr_q_reset(st);
    return rc;
}

static void fill_active(struct queue_statement *st, void *row)
{
    struct active_op *o = row;
    o->id = dr_q_number(st, 0);
    o->is_undo = dr_q_number(st, 1) == DR_DESIRED_ROLLBACK;
    o->priority = (int32_t)dr_q_number(st, 2);
    o->per_node = dr_q_number(st, 3);
    dr_copy_text(o->store_url, sizeof o->store_url, dr_q_text(st, 4));
    int64_t lanes = dr_q_number(st, 5);
    o->give_up_s = dr_q_number(st, 7);
    o->is_store_busy = dr_q_number(st, 8) != 0;
    o->run_id = dr_q_number(st, 9);
    o->room = lanes > 0 ? lanes - dr_q_number(st, 6) : INT64_MAX;
}

static enum dr_code find_active(struct dr_queue *q, int64_t only_op, unsigned skip,
                                struct active_op *op, unsigned *count_out, struct dr_err *err)
{
    return dr_q_page(&q->w, (struct queue_page){fill_active, op, sizeof *op, ACTIVE_MAX, count_out},
                     err, active_operations_sql, "iii", (int64_t)q->owner, (int64_t)skip, only_op);
}

static void drop_leases(struct lease_work *w)
{
    for (uint32_t i = 0; w->lease != nullptr && i < w->count; i++) {
        dr_lease_fini(&w->lease[i]);
    }
    w->count = 0;
}

static enum dr_code run_lease(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    struct lease_work *w = job->arg;
    DR_AUTO(free) struct active_op *op = dr_malloc(ACTIVE_MAX * sizeof *op);
    unsigned count = ACTIVE_MAX;
    drop_leases(w);
    w->now = dr_queue_now(q);
    /* Page by page: many operations that are blocked must not hide one that can go. */
    for (unsigned skip = 0; count == ACTIVE_MAX && w->count < w->max; skip += ACTIVE_MAX) {
        DR_TRY(find_active(q, w->rules->only_op, skip, op, &count, err));
        for (unsigned i = 0; i < count && w->count < w->max; i++) {
            DR_TRY(lease_from_op(q, w, &op[i], err));
        }
    }
    return DR_OK;
}

static enum dr_code find_rival(struct dr_queue *q, struct lease_work *w, bool *is_out,
                               struct dr_err *err)
{
    enum dr_code rc = dr_q_commit(q, run_lease, w, err);
    *is_out = rc == DR_OK && w->count > 0;
    return rc;
}

enum dr_code dr_queue_is_outranked(struct dr_queue *q, const struct dr_lease_rules *rules,
                                   const struct dr_lease *l, bool is_any_node, bool *is_out,
                                   struct dr_err *err)
{
    struct lease_work w = {.rules = rules, .max = 1, .rival = l, .is_any_node = is_any_node};
    return find_rival(q, &w, is_out, err);
}

enum dr_code dr_queue_is_turn_wanted(struct dr_queue *q, const struct dr_lease_rules *rules,
                                     const struct dr_lease *l, bool is_any_node, bool *is_out,
                                     struct dr_err *err)
{
    struct lease_work w = {
        .rules = rules, .max = 1, .rival = l, .is_any_node = is_any_node, .is_turn_over = true};
    return find_rival(q, &w, is_out, err);
}

enum dr_code dr_queue_lease(struct dr_queue *q, const struct dr_lease_rules *rules,
                            struct dr_lease *lease, uint32_t max, uint32_t *count_out,
                            struct dr_err *err)
{
    struct lease_work w = {.rules = rules, .lease = lease, .max = max};
    *count_out = 0;
    dr_mono_ms begin = dr_mono_now(); /* before the commit: never longer than the stored lease */
    enum dr_code rc = dr_q_commit(q, run_lease, &w, err);
    if (rc != DR_OK) {
        drop_leases(&w);
        return rc;
    }
    for (uint32_t i = 0; i < w.count; i++) {
        lease[i].until = begin + rules->lease_ms;
    }
    *count_out = w.count;
    if (w.count > 0) {
        dr_fault_point("queue.lease.leased");
    }
    return DR_OK;
}
