/* SPDX-License-Identifier: Apache-2.0 */
/* Finds operations and reads the states of steps, on the reading connection. */
#include "engine/queue/watch.h"

#include "base/str.h"
#include "engine/queue/db/queue_private.h"

static void take_id(struct queue_statement *st, void *out)
{
    struct dr_op_ids *ids = out;
    ids->id[ids->count++] = dr_q_number(st, 0);
}

enum dr_code dr_queue_latest(struct dr_queue *q, bool with_parts, int64_t offset,
                             struct dr_op_ids *out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT id FROM ("
        "SELECT id, CASE WHEN started_at=0 THEN 1 ELSE 0 END AS place, ended_at FROM operations"
        " WHERE ended_at=0 AND (?1=1 OR parent_id=0) UNION ALL SELECT * FROM ("
        "SELECT id, 2, ended_at FROM operations WHERE ended_at>0 AND (?1=1 OR parent_id=0)"
        " ORDER BY ended_at DESC, id DESC LIMIT ?2+?3) AS ended) AS latest"
        " ORDER BY place, ended_at DESC, id DESC LIMIT ?2 OFFSET ?3";
    out->count = 0;
    return dr_q_each(&q->r, take_id, out, err, sql, "iii", (int64_t)with_parts,
                     (int64_t)DR_WATCH_OPS, offset);
}

enum dr_code dr_queue_resting(struct dr_queue *q, dr_wall_ms since, int64_t after,
                              struct dr_op_ids *out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT id FROM (SELECT id FROM operations WHERE ended_at>=greatest(?2, 1) UNION ALL"
        " SELECT id FROM operations WHERE ended_at=0 AND (wish IN ({wish_hold},{wish_pause}) OR"
        " steps_failed+steps_undo_failed>0)) AS resting WHERE id+0>?1 ORDER BY id+0 LIMIT ?3";
    out->count = 0;
    return dr_q_each(&q->r, take_id, out, err, sql, "iii", after, since, (int64_t)DR_WATCH_OPS);
}

static void take_state(struct queue_statement *st, void *out)
{
    struct dr_step_states *states = out;
    struct dr_step_state *s = &states->step[states->count++];
    s->id = dr_q_number(st, 0);
    s->status = (enum dr_step_status)dr_q_number(st, 1);
    s->stage = (uint32_t)dr_q_number(st, 2);
    dr_copy_text(s->node, sizeof s->node, dr_q_text(st, 3));
}

enum dr_code dr_queue_step_states(struct dr_queue *q, int64_t op_id, int64_t after,
                                  struct dr_step_states *out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT id, status, stage, node FROM steps WHERE " QUEUE_STEPS_OF_1_AFTER_2
        " ORDER BY id LIMIT ?3";
    out->count = 0;
    return dr_q_each(&q->r, take_state, out, err, sql, "iii", op_id, after,
                     (int64_t)DR_WATCH_STEPS);
}
