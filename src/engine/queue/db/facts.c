/* SPDX-License-Identifier: Apache-2.0 */
/* Reads what an account is made of: erase and verify steps with the collection of their range,
 * in pages, so that a million steps neither stand in memory nor hold up other readers. SQLite takes
 * the collection out of the query: parsing the whole range here would cost ten times as much. */
#include "base/str.h"
#include "engine/queue/db/queue_private.h"

static void fill_fact(struct queue_statement *st, void *row)
{
    struct dr_step_fact *f = row;
    *f = (struct dr_step_fact){.id = dr_q_number(st, 0)};
    f->kind = (enum dr_step_kind)dr_q_number(st, 1);
    f->status = (enum dr_step_status)dr_q_number(st, 2);
    f->estimated = (uint64_t)dr_q_number(st, 3);
    f->done = (uint64_t)dr_q_number(st, 4);
    f->undone = (uint64_t)dr_q_number(st, 5);
    f->archive_bytes = (uint64_t)dr_q_number(st, 6);
    f->duration_ms = (uint64_t)dr_q_number(st, 7);
    f->updated_at = dr_q_number(st, 8);
    dr_copy_text(f->node, sizeof f->node, dr_q_text(st, 9));
    dr_copy_text(f->title, sizeof f->title, dr_q_text(st, 10));
    dr_copy_text(f->last_error, sizeof f->last_error, dr_q_text(st, 11));
    dr_copy_text(f->collection, sizeof f->collection, dr_q_text(st, 12));
}

enum dr_code dr_queue_facts(struct dr_queue *q, int64_t op_id, int64_t after,
                            struct dr_step_fact *fact, uint32_t max, uint32_t *count_out,
                            struct dr_err *err)
{
    static const char sql[] =
        "SELECT id, kind, status, estimated, " QUEUE_DONE_OF_S ", undone, archive_bytes,"
        " duration_ms, updated_at, node, title, last_error, CASE WHEN json_valid(query) THEN"
        " json_extract(query, '$.range.collection') END FROM steps s "
        "WHERE " QUEUE_STEPS_OF_1_AFTER_2
        " AND kind IN ({kind_erase},{kind_verify}) ORDER BY id LIMIT ?3";
    return dr_q_page(&q->r, (struct queue_page){fill_fact, fact, sizeof *fact, max, count_out}, err,
                     sql, "iii", op_id, after, (int64_t)max);
}
