/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and records what the queue knows about archives. Writes run inside a committer job. */
#include "engine/queue/archives.h"

#include "base/json_build.h"
#include "engine/queue/db/queue_private.h"

static void fill_segment(struct queue_statement *st, void *row)
{
    *(struct dr_queue_segment *)row =
        (struct dr_queue_segment){.step_id = dr_q_number(st, 0),
                                  .bytes = (uint64_t)dr_q_number(st, 1),
                                  .frames = (uint64_t)dr_q_number(st, 2),
                                  .was_leased = dr_q_number(st, 3) != 0};
}

enum dr_code dr_queue_segments(struct dr_queue *q, int64_t op_id, int64_t after,
                               struct dr_queue_segment *segment, uint32_t max, uint32_t *count_out,
                               struct dr_err *err)
{
    static const char sql[] = "SELECT id, archive_bytes, archive_frames, lease_token>0 FROM steps "
                              "WHERE " QUEUE_STEPS_OF_1_AFTER_2 " ORDER BY id LIMIT ?3";
    return dr_q_page(&q->r,
                     (struct queue_page){fill_segment, segment, sizeof *segment, max, count_out},
                     err, sql, "iii", op_id, after, (int64_t)max);
}

static json_t *step_json(struct queue_statement *st)
{
    static const char *const numbers[] = {"step", "stage", "estimated", "done", "undone", "frames"};
    constexpr int KIND_AT = sizeof numbers / sizeof numbers[0];
    json_t *j = json_object();
    for (int i = 0; i < KIND_AT; i++) {
        dr_json_put(&j, numbers[i], json_integer(dr_q_number(st, i)));
    }
    const enum dr_step_kind kind = (enum dr_step_kind)dr_q_number(st, KIND_AT);
    json_t *title = json_string(dr_q_text(st, KIND_AT + 2)); /* may be cut inside a character */
    dr_json_put(&j, "kind", json_string(dr_step_kind_name(kind)));
    dr_json_put(&j, "node", json_string(dr_q_text(st, KIND_AT + 1)));
    dr_json_put(&j, "title", title != nullptr ? title : json_null());
    dr_json_put(&j, "command", json_string(dr_q_text(st, KIND_AT + 3)));
    dr_json_put(&j, "rollback", json_string(dr_q_text(st, KIND_AT + 4)));
    return j;
}

static void take_step(struct queue_statement *st, void *list)
{
    dr_json_push(list, step_json(st));
}

enum dr_code dr_queue_undo_steps(struct dr_queue *q, const struct dr_op *op, bool wants_ranges,
                                 json_t **out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT id - ?2, stage, estimated, done, undone, archive_frames, kind, node, title, query,"
        " rollback_query FROM steps WHERE " QUEUE_STEPS_OF_1
        " AND (kind IN ({kind_erase},{kind_verify})) = (?3=1) AND rollback_query IS NOT NULL ORDER "
        "BY id";
    *out = json_array();
    DR_TRY(dr_q_each(&q->r, take_step, out, err, sql, "iii", op->id, op->origin.step_shift,
                     (int64_t)wants_ranges));
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

static void take_key(struct queue_statement *st, void *out)
{
    *(json_t **)out = json_string(dr_q_text(st, 0));
}

enum dr_code dr_queue_key_of(struct dr_queue *q, int64_t op_id, json_t **out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT idempotency_key FROM operations WHERE id=? AND idempotency_key IS NOT NULL";
    *out = nullptr;
    return dr_q_each(&q->r, take_key, out, err, sql, "i", op_id);
}

enum dr_code dr_queue_find_manifest_due(struct dr_queue *q, int64_t from, int64_t upto,
                                        int64_t *op_id_out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT id FROM operations WHERE id>=? AND id<? AND ? IN (0, owner) AND " QUEUE_MANIFEST_DUE
        " ORDER BY id LIMIT 1";
    return dr_q_int(&q->r, op_id_out, 0, err, sql, "iii", from, upto, (int64_t)q->owner);
}

struct archive_work {
    int64_t op_id;
    dr_wall_ms ended_at;
    const char *url;
};

static enum dr_code run_note(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    const struct archive_work *w = job->arg;
    return dr_q_run(&q->w, err, "UPDATE operations SET manifest_ended_at=? WHERE id=?", "ii",
                    w->ended_at, w->op_id);
}

enum dr_code dr_queue_note_manifest(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    return dr_q_commit(q, run_note,
                       &(struct archive_work){.op_id = op->id, .ended_at = op->ended_at}, err);
}

static enum dr_code run_set_url(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    const struct archive_work *w = job->arg;
    return dr_q_run(&q->w, err, "UPDATE operations SET archive_url=? WHERE id=?", "si", w->url,
                    w->op_id);
}

enum dr_code dr_queue_set_archive_url(struct dr_queue *q, int64_t op_id, const char *url,
                                      struct dr_err *err)
{
    return dr_q_commit(q, run_set_url, &(struct archive_work){.op_id = op_id, .url = url}, err);
}

static enum dr_code run_assume(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "UPDATE steps SET touched=1, needs_probe=1 WHERE " QUEUE_STEPS_OF_1
                              " AND lease_token=0 AND rollback_query IS NOT NULL";
    const struct archive_work *w = job->arg;
    DR_TRY(dr_q_run(&q->w, err, sql, "i", w->op_id));
    return dr_q_audit(q, w->op_id, DR_BY_GUARD,
                      "the archive is newer than the queue; every step counts as begun", err);
}

enum dr_code dr_queue_assume_begun(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    return dr_q_commit(q, run_assume, &(struct archive_work){.op_id = op_id}, err);
}
