/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the operations of a class, each by an index of its own, so that the time does not depend on
 * the length of the history. Any thread. */
#include "engine/queue/db/queue_private.h"
#include "engine/queue/history.h"

void dr_q_take_into_set(struct queue_statement *st, void *id_set)
{
    dr_id_set_add(id_set, dr_q_number(st, 0));
}

void dr_q_take_into_list(struct queue_statement *st, void *id_list)
{
    struct dr_id_list *list = id_list;
    if (list->count < DR_ID_LIST_MAX) {
        list->id[list->count++] = dr_q_number(st, 0);
    }
}

static const char *statement_of(enum dr_op_class class)
{
#define NEWEST(condition)                                                                          \
    "SELECT id FROM operations WHERE " condition " AND id<?1 ORDER BY id DESC LIMIT ?2"
    static const char *const statements[] = {
        [DR_OPS_ALL] = NEWEST("1=1"),
        [DR_OPS_UNSETTLED] = NEWEST(QUEUE_UNSETTLED),
        [DR_OPS_KEPT] = NEWEST(QUEUE_KEPT),
        [DR_OPS_LEFT_IN_BUCKET] = NEWEST(QUEUE_LEFT_IN_BUCKET),
        [DR_OPS_MIRRORED] =
            "SELECT op_id FROM texts WHERE request_json LIKE '%\"status_database\"%'"
            " AND op_id<?1 ORDER BY op_id DESC LIMIT ?2",
        [DR_OPS_UNSUMMARIZED] = NEWEST(QUEUE_UNSUMMARIZED),
        [DR_OPS_TO_SUMMARIZE] = NEWEST(QUEUE_UNSUMMARIZED " AND ended_at<>0"),
    };
#undef NEWEST
    return statements[class];
}

enum dr_code dr_queue_find_page(struct dr_queue *q, struct dr_op_range range,
                                struct dr_id_list *out, struct dr_err *err)
{
    out->count = 0;
    return dr_q_each(&q->r, dr_q_take_into_list, out, err, statement_of(range.class), "ii",
                     range.before, range.max);
}

enum dr_code dr_queue_find_ops(struct dr_queue *q, struct dr_op_range range, struct dr_id_set *ids,
                               struct dr_err *err)
{
    return dr_q_each(&q->r, dr_q_take_into_set, ids, err, statement_of(range.class), "ii",
                     range.before, range.max);
}

enum dr_code dr_queue_find_expiring(struct dr_queue *q, dr_wall_ms now, struct dr_id_set *ids,
                                    struct dr_err *err)
{
    static const char sql[] = "SELECT id FROM operations WHERE " QUEUE_KEPT " AND archive_until<=?";
    return dr_q_each(&q->r, dr_q_take_into_set, ids, err, sql, "i", now);
}

enum dr_code dr_queue_find_recent(struct dr_queue *q, int64_t lines, struct dr_id_set *ids,
                                  struct dr_err *err)
{
    static const char sql[] = "SELECT op_id FROM audit ORDER BY id DESC LIMIT ?";
    return dr_q_each(&q->r, dr_q_take_into_set, ids, err, sql, "i", lines);
}

enum dr_code dr_queue_find_children(struct dr_queue *q, const struct dr_id_list *ids,
                                    struct dr_id_set *children, struct dr_err *err)
{
    static const char sql[] =
        "SELECT id FROM operations WHERE parent_id>0 AND parent_id IN {list_1}";
    DR_AUTO(free) char *list = dr_id_list_json(ids);
    return dr_q_each(&q->r, dr_q_take_into_set, children, err, sql, "s", list);
}
