/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the literals of conditions out of the texts of old operations. Any thread. */
#include "data/literals.h"

#include <string.h>

#include "engine/queue/db/queue_private.h"
#include "engine/queue/literals.h"

constexpr int64_t PAGE_ROWS = 500;

enum dr_code dr_queue_with_old_literals(struct dr_queue *q, int64_t after, dr_wall_ms before,
                                        struct dr_id_list *out, struct dr_err *err)
{
    /* The first terms are those of the index operations_with_literals. The job of a restore tells
     * which rows of its source have come back, so it lasts as long as that archive. */
    static const char sql[] =
        "SELECT id FROM operations WHERE has_literals=1 AND atomic=0 AND (archive_expired=1 OR"
        " (archive_days=0 AND wish<>{wish_stop})) AND ended_at<>0 AND id>?1 AND"
        " (archive_expired=1 OR ended_at<?2) AND NOT EXISTS(SELECT 1 FROM operations s WHERE"
        " s.id=operations.source_op AND s.archive_until<>0 AND s.archive_expired=0) ORDER BY id "
        "LIMIT ?3";
    out->count = 0;
    return dr_q_each(&q->r, dr_q_take_into_list, out, err, sql, "iii", after, before,
                     (int64_t)DR_ID_LIST_MAX);
}

struct column {
    const char *read;  /* a page of the operation ?1 after the row ?2 */
    const char *write; /* the text ?2 into the row ?1 */
};

#define COLUMN(table, id, name, rows)                                                              \
    {"SELECT " id ", " name " FROM " table " WHERE " rows " ORDER BY " id " LIMIT ?3",             \
     "UPDATE " table " SET " name "=?2 WHERE " id "=?1"}

static const struct column columns[] = {
    COLUMN("steps", "id", "query", QUEUE_STEPS_OF_1_AFTER_2),
    COLUMN("steps", "id", "rollback_query", QUEUE_STEPS_OF_1_AFTER_2),
    COLUMN("steps", "id", "title", QUEUE_STEPS_OF_1_AFTER_2),
    COLUMN("steps", "id", "last_error", QUEUE_STEPS_OF_1_AFTER_2),
    COLUMN("rollbacks", "id", "first_error", "op_id=?1 AND id>?2"),
    COLUMN("rollbacks", "id", "reason", "op_id=?1 AND id>?2"),
    COLUMN("audit", "id", "what", "op_id=?1 AND id>?2"),
    {"SELECT id, text FROM notes WHERE op_id=?1 AND id>?2 ORDER BY id LIMIT ?3",
     "DELETE FROM notes WHERE id=?1 AND text<>?2"}, /* two could become the same */
    COLUMN("operations", "id", "wish_reason", "id=?1 AND id>?2"),
    COLUMN("texts", "op_id", "summary_json", "op_id=?1 AND op_id>?2"),
    COLUMN("texts", "op_id", "request_json", "op_id=?1 AND op_id>?2"),
};

struct page {
    int64_t op_id;
    const json_t *set;
    const struct column *column;
    int64_t last, rows;
    json_t *changes; /* [[row, text]] */
};

static void take_row(struct queue_statement *st, void *arg)
{
    struct page *p = arg;
    const char *text = dr_q_text(st, 1);
    DR_AUTO(free) char *hidden = dr_literals_hide_text(p->set, text);
    p->last = dr_q_number(st, 0);
    p->rows++;
    if (strcmp(hidden, text) != 0) {
        (void)json_array_append_new(
            p->changes, json_pack("[I, o]", (json_int_t)p->last, json_string_nocheck(hidden)));
    }
}

static enum dr_code write_page(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    const struct page *p = job->arg;
    DR_JSON_EACH (change, p->changes) {
        DR_TRY(dr_q_run(&q->w, err, p->column->write, "is",
                        (int64_t)json_integer_value(json_array_get(change, 0)),
                        json_string_value(json_array_get(change, 1))));
    }
    return dr_q_revise_texts(q, p->op_id, err);
}

static enum dr_code hide_column(struct dr_queue *q, struct page *p, struct dr_err *err)
{
    do {
        p->rows = 0;
        (void)json_array_clear(p->changes);
        DR_TRY(dr_q_each(&q->r, take_row, p, err, p->column->read, "iii", p->op_id, p->last,
                         PAGE_ROWS));
        if (json_array_size(p->changes) > 0) {
            DR_TRY(dr_q_commit(q, write_page, p, err));
        }
    } while (p->rows == PAGE_ROWS);
    return DR_OK;
}

enum dr_code dr_queue_hide_literals(struct dr_queue *q, int64_t op_id, const json_t *set,
                                    struct dr_err *err)
{
    DR_AUTO(json) json_t *changes = json_array();
    for (size_t i = 0; i < sizeof columns / sizeof columns[0]; i++) {
        struct page p = {op_id, set, &columns[i], .changes = changes};
        DR_TRY(hide_column(q, &p, err));
    }
    return DR_OK;
}

static enum dr_code run_mark(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char *const statements[] = {
        "UPDATE steps SET cursor=NULL WHERE " QUEUE_STEPS_OF_1 " AND cursor IS NOT NULL",
        "DELETE FROM slices WHERE op_id=?1",
        "UPDATE operations SET has_literals=0 WHERE id=?1",
    };
    const struct dr_id_list *ids = job->arg;
    for (uint32_t i = 0; i < ids->count; i++) {
        for (size_t s = 0; s < sizeof statements / sizeof statements[0]; s++) {
            DR_TRY(dr_q_run(&q->w, err, statements[s], "i", ids->id[i]));
        }
    }
    return DR_OK;
}

enum dr_code dr_queue_mark_literals_gone(struct dr_queue *q, const struct dr_id_list *ids,
                                         struct dr_err *err)
{
    return dr_q_commit(q, run_mark, (void *)ids, err);
}
