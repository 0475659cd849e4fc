/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/queue/earlier.h, on the caller's thread. */
#include "engine/queue/earlier.h"

#include "engine/queue/db/queue_private.h"

static void take_id(struct queue_statement *st, void *ids)
{
    (void)json_array_append_new(ids, json_integer(dr_q_number(st, 0)));
}

enum dr_code dr_queue_find_earlier(struct dr_queue *q, const char *kind,
                                   const char *const hash[DR_EARLIER_HASHES], int64_t max,
                                   json_t *ids, struct dr_err *err)
{
    static const char sql[] =
        "SELECT o.id FROM operations o JOIN texts t ON t.op_id=o.id"
        " WHERE o.id>(SELECT max(id) FROM operations)-10000 AND o.kind=? AND o.ended_at>0"
        " AND o.items_done>0 AND o.is_rolling_back=0 AND o.items_undone=0"
        " AND (t.summary_json LIKE '%' || ? || '%' OR t.summary_json LIKE '%' || ? || '%'"
        " OR t.summary_json LIKE '%' || ? || '%' OR t.summary_json LIKE '%' || ? || '%')"
        " ORDER BY o.id DESC LIMIT ?";
    return dr_q_each(&q->r, take_id, ids, err, sql, "sssssi", kind, hash[0], hash[1], hash[2],
                     hash[3], max);
}
