/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the operations that a rollback must not undo. Any thread. */
#include "engine/queue/later.h"

#include <text/engine/queue/db/sql/later_operations.sql.h>
#include <text/engine/queue/db/sql/returns.sql.h>

#include "base/json_build.h"
#include "engine/queue/db/queue_private.h"

static void take_returns(struct queue_statement *st, void *arg)
{
    struct dr_later_ops *l = arg;
    l->since = dr_q_number(st, 0);
    l->returns = (uint64_t)dr_q_number(st, 1);
    l->was_complete = dr_q_number(st, 2) != 0;
    l->back_since = dr_q_number(st, 3);
}

enum dr_code dr_queue_returns(struct dr_queue *q, int64_t op_id, struct dr_later_ops *out,
                              struct dr_err *err)
{
    *out = (struct dr_later_ops){};
    return dr_q_each(&q->r, take_returns, out, err, returns_sql, "i", op_id);
}

static void take_op(struct queue_statement *st, void *arg)
{
    struct dr_later_ops *l = arg;
    const dr_wall_ms ended_at = dr_q_number(st, 2);
    const bool has_met_items = l->back_since > 0 && (l->back_since == l->since || ended_at == 0 ||
                                                     ended_at >= l->back_since);
    dr_json_push(&l->ops, json_pack("[I, I, b]", (json_int_t)dr_q_number(st, 0),
                                    (json_int_t)dr_q_number(st, 1), has_met_items));
}

enum dr_code dr_queue_later_ops(struct dr_queue *q, int64_t op_id, dr_wall_ms ignored_until,
                                struct dr_later_ops *out, struct dr_err *err)
{
    DR_TRY(dr_queue_returns(q, op_id, out, err));
    out->ops = json_array();
    if (out->returns > 0) {
        DR_TRY(dr_q_each(&q->r, take_op, out, err, later_operations_sql, "iii", op_id, out->since,
                         ignored_until));
    }
    return out->ops == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_queue_has_run(struct dr_queue *q, int64_t op_id, const char *command, bool *has_out,
                              struct dr_err *err)
{
    static const char sql[] = "SELECT count(*) FROM steps WHERE " QUEUE_STEPS_OF_1
                              " AND touched=1 AND status<>{undone} AND query=?2";
    int64_t count = 0;
    const enum dr_code rc = dr_q_int(&q->r, &count, 0, err, sql, "is", op_id, command);
    *has_out = count > 0;
    return rc;
}
