/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/queue/earlier.h, on the caller's thread. */
#include "engine/queue/earlier.h"

#include <string.h>

#include "engine/queue/db/queue_private.h"
#include "engine/queue/history.h"

constexpr int LOOK_BACK_OPS = 10000;

static void take_id(struct queue_statement *st, void *ids)
{
    (void)json_array_append_new(ids, json_integer(dr_q_number(st, 0)));
}

static enum dr_code find_candidates(struct dr_queue *q, const char *const hash[DR_EARLIER_HASHES],
                                    struct dr_id_set *out, struct dr_err *err)
{
    const struct dr_op_range unsummarized = {DR_OPS_TO_SUMMARIZE, INT64_MAX, LOOK_BACK_OPS};
    DR_TRY(dr_queue_find_ops(q, unsummarized, out, err));
    for (size_t i = 0; i < DR_EARLIER_HASHES; i++) {
        const struct dr_term_query job = {.kind = DR_TERM_JOB, .first = hash[i], .last = hash[i]};
        if (i == 0 || strcmp(hash[i], hash[i - 1]) != 0) {
            DR_TRY(dr_queue_ops_with_term(q, &job, out, err));
        }
    }
    return DR_OK;
}

enum dr_code dr_queue_find_earlier(struct dr_queue *q, const char *kind,
                                   const char *const hash[DR_EARLIER_HASHES], int64_t max,
                                   json_t *ids, struct dr_err *err)
{
    static const char sql[] =
        "SELECT o.id FROM operations o JOIN texts t ON t.op_id=o.id"
        " WHERE o.id IN {list_1} AND o.kind=?2 AND o.ended_at<>0"
        " AND o.items_done>0 AND o.is_rolling_back=0 AND o.items_undone=0"
        " AND (t.summary_json LIKE '%' || ?3 || '%' OR t.summary_json LIKE '%' || ?4 || '%'"
        " OR t.summary_json LIKE '%' || ?5 || '%' OR t.summary_json LIKE '%' || ?6 || '%')"
        " ORDER BY o.id DESC LIMIT ?7";
    DR_AUTO(id_set) struct dr_id_set candidates = {};
    struct dr_id_list page;
    int64_t missing = max;
    DR_TRY(find_candidates(q, hash, &candidates, err));
    dr_id_set_page(&candidates, INT64_MAX, &page);
    while (page.count > 0 && missing > 0) {
        DR_AUTO(free) char *list = dr_id_list_json(&page);
        DR_TRY(dr_q_each(&q->r, take_id, ids, err, sql, "ssssssi", list, kind, hash[0], hash[1],
                         hash[2], hash[3], missing));
        missing = max - (int64_t)json_array_size(ids);
        dr_id_set_page(&candidates, page.id[page.count - 1], &page);
    }
    return DR_OK;
}
