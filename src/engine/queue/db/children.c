/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a parent's steps and their children in step. Everything that writes runs inside a committer
 * job. */
#include "engine/queue/children.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "engine/queue/db/queue_private.h"
#include "engine/queue/neighbours.h"

/* With the last term, the partial index is used. */
#define CHILDREN_OF_1 "parent_id=?1 AND parent_id>0"

constexpr size_t CONDITION_BYTES = 64;
constexpr int NEAR_IDS = 32;

/* The index has the children by step. Among all of them, the next one by id is usually near, which
 * saves a file of many statements from reading them all for each. */
static enum dr_code next_child(struct queue_conn *c, int64_t parent_id, int64_t step_id,
                               int64_t after, struct dr_op *out, struct dr_err *err)
{
    static const char of_step[] =
        "SELECT min(id+0) FROM operations WHERE " CHILDREN_OF_1 " AND id>?2 AND parent_step=?3";
    static const char of_any[] =
        "SELECT coalesce((SELECT min(id) FROM operations WHERE id>?2 AND id<=?3 AND "
        "parent_id+0=?1),"
        " (SELECT min(id+0) FROM operations WHERE " CHILDREN_OF_1 " AND id>?2))";
    int64_t id = 0;
    const enum dr_code rc =
        step_id != 0 ? dr_q_int(c, &id, 0, err, of_step, "iii", parent_id, after, step_id)
                     : dr_q_int(c, &id, 0, err, of_any, "iii", parent_id, after, after + NEAR_IDS);
    out->id = 0;
    return rc == DR_OK && id != 0 ? dr_q_read_op(c, id, out, err) : rc;
}

enum dr_code dr_queue_next_child(struct dr_queue *q, int64_t parent_id, int64_t step_id,
                                 int64_t after, struct dr_op *out, struct dr_err *err)
{
    (void)pthread_mutex_lock(&q->r_mutex);
    enum dr_code rc = next_child(&q->r, parent_id, step_id, after, out, err);
    (void)pthread_mutex_unlock(&q->r_mutex);
    return rc;
}

static void take_id(struct queue_statement *st, void *ids)
{
    (void)json_array_append_new(ids, json_integer(dr_q_number(st, 0)));
}

enum dr_code dr_queue_child_ids(struct dr_queue *q, int64_t parent_id, json_t *ids,
                                struct dr_err *err)
{
    static const char sql[] = "SELECT id FROM operations WHERE " CHILDREN_OF_1 " ORDER BY id+0";
    return dr_q_each(&q->r, take_id, ids, err, sql, "i", parent_id);
}

enum dr_code dr_queue_rejecting_child_ids(struct dr_queue *q, int64_t parent_id, int64_t after,
                                          json_t *ids, struct dr_err *err)
{
    static const char sql[] = "SELECT id FROM operations WHERE " CHILDREN_OF_1 " AND id+0>?2 AND"
                              " items_conflict+items_misfit>0 ORDER BY id+0 DESC";
    return dr_q_each(&q->r, take_id, ids, err, sql, "ii", parent_id, after);
}

enum dr_code dr_queue_done_by_children(struct dr_queue *q, int64_t parent_id, int64_t before,
                                       uint64_t *items_out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT sum(items_done) FROM operations WHERE " CHILDREN_OF_1 " AND id+0<?2";
    int64_t items = 0;
    const enum dr_code rc = dr_q_int(&q->r, &items, 0, err, sql, "ii", parent_id, before);
    *items_out = (uint64_t)items;
    return rc;
}

enum dr_code dr_q_each_child(struct dr_queue *q, int64_t parent_id, int64_t step_id,
                             queue_child_visit visit, void *arg, struct dr_err *err)
{
    DR_AUTO(free) struct dr_op *child = dr_calloc(1, sizeof *child);
    while (true) {
        DR_TRY(next_child(&q->w, parent_id, step_id, child->id, child, err));
        if (child->id == 0) {
            break;
        }
        DR_TRY(visit(q, child, arg, err));
    }
    return DR_OK;
}

enum dr_code dr_q_link_child(struct dr_queue *q, const struct dr_put *put, int64_t op_id,
                             struct dr_err *err)
{
    static const char may[] =
        "SELECT count(*) FROM operations o JOIN steps s ON s.op_id=o.id WHERE o.id=?1 AND s.id=?2"
        " AND wish={wish_run} AND status={leased} AND NOT EXISTS(SELECT 1 FROM operations c WHERE"
        " c.parent_id=?1 AND c.parent_id>0 AND c.parent_step=?2 AND c.ended_at=0)";
    static const char link[] = "UPDATE operations SET parent_id=?, parent_step=? WHERE id=?";
    static const char own[] = "UPDATE operations SET owner=? WHERE id=?";
    int64_t may_start = 0;
    DR_TRY(dr_q_int(&q->w, &may_start, 0, err, may, "ii", put->parent_id, put->parent_step));
    if (may_start == 0) {
        return dr_fail(err, DR_STOPPED, "step %" PRId64 " is not meant to start an operation now",
                       put->parent_step);
    }
    DR_TRY(dr_q_run(&q->w, err, link, "iii", put->parent_id, put->parent_step, op_id));
    return dr_queue_shares_folder(q) ? dr_q_run(&q->w, err, own, "ii", (int64_t)q->owner, op_id)
                                     : DR_OK;
}

enum dr_code dr_q_wake_for_child(struct dr_queue *q, int64_t parent_id, int64_t step_id,
                                 struct dr_err *err)
{
    static const char ended[] =
        "SELECT min(ended_at) FROM operations WHERE " CHILDREN_OF_1 " AND parent_step=?2";
    char condition[CONDITION_BYTES];
    int64_t ended_at = 0;
    uint64_t moved = 0;
    DR_TRY(dr_q_int(&q->w, &ended_at, 0, err, ended, "ii", parent_id, step_id));
    (void)snprintf(condition, sizeof condition, "AND id=%" PRId64, step_id);
    for (int is_undo = 0; ended_at > 0 && is_undo <= 1; is_undo++) {
        DR_TRY(dr_q_move_all(q, parent_id, DR_S_WAITING, DR_ON_WAKE, is_undo != 0, condition,
                             &moved, err));
    }
    return moved > 0 ? dr_q_recount(q, parent_id, err) : DR_OK;
}

enum dr_code dr_q_share_expiry(struct dr_queue *q, int64_t parent_id, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE operations SET archive_until=(SELECT CASE WHEN p.archive_expired=1 THEN"
        " least(p.archive_until, ?2) ELSE p.archive_until END FROM operations p WHERE p.id=?1)"
        " WHERE " CHILDREN_OF_1 " AND archive_days>0";
    return dr_q_run(&q->w, err, sql, "ii", parent_id, dr_queue_now(q));
}

static void take_left(struct queue_statement *st, void *arg)
{
    struct dr_items_left *left = arg;
    *(strcmp(dr_q_text(st, 0), "held_items") == 0 ? &left->held : &left->late) =
        (uint64_t)dr_q_number(st, 1);
}

enum dr_code dr_queue_left_by_children(struct dr_queue *q, int64_t parent_id,
                                       struct dr_items_left *out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT event, sum(items) FROM audit WHERE id IN (SELECT max(a.id) FROM operations c JOIN"
        " audit a ON a.op_id=c.id WHERE c.parent_id=?1 AND c.parent_id>0 AND"
        " a.event IN ('held_items', 'late_items') GROUP BY a.step_id, a.event) GROUP BY event";
    *out = (struct dr_items_left){};
    return dr_q_each(&q->r, take_left, out, err, sql, "i", parent_id);
}

static void take_command(struct queue_statement *st, void *out)
{
    dr_str_add(out, dr_q_text(st, 0));
}

enum dr_code dr_queue_last_command(struct dr_queue *q, int64_t op_id, struct dr_str *out,
                                   struct dr_err *err)
{
    static const char sql[] = "SELECT query FROM steps WHERE id=(SELECT first_step+o.steps-1 FROM "
                              "operations o WHERE o.id=?)";
    return dr_q_each(&q->r, take_command, out, err, sql, "i", op_id);
}
