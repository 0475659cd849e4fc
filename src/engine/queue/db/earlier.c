/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/queue/earlier.h, on the caller's thread. */
#include "engine/queue/earlier.h"

#include "engine/queue/db/queue_private.h"

enum dr_code dr_queue_find_earlier(struct dr_queue *q, const char *kind, const char *hash,
                                   const char *keyed_hash, int64_t *op_id_out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT o.id FROM operations o JOIN texts t ON t.op_id=o.id"
        " WHERE o.id>(SELECT max(id) FROM operations)-10000 AND o.kind=? AND o.ended_at>0"
        " AND o.items_done>0 AND o.is_rolling_back=0 AND o.items_undone=0"
        " AND (t.summary_json LIKE '%' || ? || '%' OR t.summary_json LIKE '%' || ? || '%')"
        " ORDER BY o.id DESC LIMIT 1";
    return dr_q_int(&q->r, op_id_out, 0, err, sql, "sss", kind, hash, keyed_hash);
}
