/* SPDX-License-Identifier: Apache-2.0 */
/* Reads operations, steps, texts and versions. It has its own connection, so that it never waits
 * for the committer (WAL). */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <text/engine/queue/db/sql/can_move.sql.h>
#include <text/engine/queue/db/sql/operations.sql.h>

#include "base/str.h"
#include "data/literals.h"
#include "engine/queue/db/queue_private.h"
#include "engine/queue/history.h"
#include "engine/queue/literals.h"
#include "engine/request/tier.h"

enum { COUNTS_AT = 26, ATOMIC_AT = COUNTS_AT + DR_S_COUNT, CAUSES_AT = ATOMIC_AT + 5 };
enum { UID_AT = CAUSES_AT + 3, ORIGIN_AT = UID_AT + 4 };

static uint64_t get_u64(struct queue_statement *st, int column)
{
    return (uint64_t)dr_q_number(st, column);
}

static void fill_causes(struct queue_statement *st, struct dr_op *op)
{
    const enum dr_cause limit = dr_cause_of_name(dr_q_text(st, CAUSES_AT));
    /* This cause makes a stop a success. */
    const bool is_out_of_time = limit == DR_CAUSE_RUN_TIME && op->count[DR_S_FAILED] == 0;
    const bool explains_stop = is_out_of_time || limit == DR_CAUSE_SUPERSEDED;
    if (op->desired_state == DR_DESIRED_PAUSE) {
        op->pause_cause = limit == DR_CAUSE_NONE ? DR_CAUSE_USER : limit;
    } else if (op->desired_state == DR_DESIRED_STOP && explains_stop) {
        op->pause_cause = limit;
    }
    op->waiting_cause = dr_cause_of_name(dr_q_text(st, CAUSES_AT + 1));
    if (op->waiting_cause == DR_CAUSE_BRAKE || dr_q_text(st, CAUSES_AT + 2)[0] == '-') {
        dr_copy_text(op->waiting_brake, sizeof op->waiting_brake, dr_q_text(st, CAUSES_AT + 2));
    }
}

void dr_q_fill_origin(struct queue_statement *st, int column, struct dr_origin *out)
{
    dr_copy_text(out->installation, sizeof out->installation, dr_q_text(st, column));
    out->op_id = dr_q_number(st, column + 1);
    out->step_shift = dr_q_number(st, column + 2);
    dr_copy_text(out->archive_url, sizeof out->archive_url, dr_q_text(st, column + 3));
}

static void fill_op(struct queue_statement *st, void *row)
{
    struct dr_op *op = row;
    *op = (struct dr_op){.id = dr_q_number(st, 0)};
    dr_copy_text(op->group, sizeof op->group, dr_q_text(st, 1));
    dr_copy_text(op->kind, sizeof op->kind, dr_q_text(st, 2));
    dr_copy_text(op->target, sizeof op->target, dr_q_text(st, 3));
    dr_copy_text(op->store_url, sizeof op->store_url, dr_q_text(st, 4));
    op->desired_state = (enum dr_desired_state)dr_q_number(st, 5);
    dr_copy_text(op->requested_by, sizeof op->requested_by, dr_q_text(st, 6));
    dr_copy_text(op->request_reason, sizeof op->request_reason, dr_q_text(st, 7));
    op->priority = (int32_t)dr_q_number(st, 8);
    op->is_irreversible = dr_q_number(st, 9) != 0;
    op->created_at = dr_q_number(st, 10);
    op->started_at = dr_q_number(st, 11);
    op->ended_at = dr_q_number(st, 12);
    op->progress_at = dr_q_number(st, 13);
    op->archive_until = dr_q_number(st, 24) > 0 ? dr_q_number(st, 14) : 0;
    op->is_archive_expired = dr_q_number(st, 15) != 0;
    op->is_kept_for_tier =
        !op->is_archive_expired && dr_q_number(st, 24) == DR_ARCHIVE_DAYS_WITH_TIER;
    op->plan_hash = get_u64(st, 16);
    op->steps = get_u64(st, 17);
    op->items_estimated = get_u64(st, 18);
    op->items_done = get_u64(st, 19);
    op->items_undone = get_u64(st, 20);
    op->items_conflict = get_u64(st, 21);
    dr_copy_text(op->waiting, sizeof op->waiting, dr_q_text(st, 22));
    op->tuning_version = get_u64(st, 23);
    op->stage = (uint32_t)dr_q_number(st, 25);
    for (uint32_t i = 0; i < DR_S_COUNT; i++) {
        op->count[i] = get_u64(st, COUNTS_AT + (int)i);
    }
    op->is_atomic = dr_q_number(st, ATOMIC_AT) != 0;
    op->rollback_to = dr_q_number(st, ATOMIC_AT + 1);
    op->is_past_no_return = dr_q_number(st, ATOMIC_AT + 2) != 0;
    if (op->desired_state != DR_DESIRED_ROLLBACK) {
        op->scanned = dr_q_real(st, ATOMIC_AT + 3);
        op->scan_left_ms = get_u64(st, ATOMIC_AT + 4);
    }
    fill_causes(st, op);
    dr_copy_text(op->uid, sizeof op->uid, dr_q_text(st, UID_AT));
    op->items_misfit = get_u64(st, UID_AT + 1);
    op->items_damaged = get_u64(st, UID_AT + 2);
    op->undo_round = (uint32_t)dr_q_number(st, UID_AT + 3);
    dr_q_fill_origin(st, ORIGIN_AT, &op->origin);
    op->source_op = dr_q_number(st, ORIGIN_AT + 4);
    op->needed_by = dr_q_number(st, ORIGIN_AT + 5);
    op->wanted_since = dr_q_number(st, ORIGIN_AT + 6);
    op->parent_id = dr_q_number(st, ORIGIN_AT + 7);
    op->parent_step = dr_q_number(st, ORIGIN_AT + 8);
    op->has_children = dr_q_number(st, ORIGIN_AT + 9) != 0;
    op->items_left_out = get_u64(st, ORIGIN_AT + 10);
    op->items_skipped = get_u64(st, ORIGIN_AT + 11);
    op->stamp = dr_q_number(st, ORIGIN_AT + 12);
    op->is_summarized = op->stamp == dr_q_number(st, ORIGIN_AT + 13);
    op->status = dr_op_status_of(op->desired_state, op->count);
    if (dr_op_is_incomplete(op)) {
        op->status = op->status == DR_O_DONE ? DR_O_BLOCKED : DR_O_ROLLBACK_BLOCKED;
    }
}

static enum dr_code dr_q_can_move(struct queue_conn *c, int64_t op_id, bool *can_out,
                                  struct dr_err *err)
{
    int64_t can = 0;
    enum dr_code rc = dr_q_int(c, &can, 0, err, can_move_sql, "i", op_id);
    *can_out = can != 0;
    return rc;
}

/* From counts alone a blocked operation cannot be told from one between two leases. */
static enum dr_code refine_status(struct queue_conn *c, struct dr_op *op, struct dr_err *err)
{
    bool can_move = false;
    if (op->status != DR_O_BLOCKED && op->status != DR_O_ROLLBACK_BLOCKED) {
        return DR_OK;
    }
    DR_TRY(dr_q_can_move(c, op->id, &can_move, err));
    if (can_move) {
        op->status = op->status == DR_O_BLOCKED ? DR_O_RUNNING : DR_O_ROLLING_BACK;
    }
    return DR_OK;
}

static enum dr_code refine_statuses(struct queue_conn *c, struct dr_op *op, uint32_t count,
                                    struct dr_err *err)
{
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(refine_status(c, &op[i], err));
    }
    return DR_OK;
}

static enum dr_code read_ops(struct queue_conn *c, int64_t first, int64_t last, struct dr_op *op,
                             uint32_t max, uint32_t *count_out, struct dr_err *err)
{
    static const char sql[] = OPERATIONS_SQL " WHERE id BETWEEN ? AND ? ORDER BY id DESC LIMIT ?";
    const struct queue_page page = {fill_op, op, sizeof *op, max, count_out};
    DR_TRY(dr_q_page(c, page, err, sql, "iii", first, last, (int64_t)max));
    return refine_statuses(c, op, *count_out, err);
}

enum dr_code dr_q_read_op(struct queue_conn *c, int64_t op_id, struct dr_op *out,
                          struct dr_err *err)
{
    uint32_t count = 0;
    DR_TRY(read_ops(c, op_id, op_id, out, 1, &count, err));
    if (count == 0) {
        return dr_fail(err, DR_NOT_FOUND,
                       "there is no operation %" PRId64
                       "; drover status lists those that the cleanup has not removed",
                       op_id);
    }
    return DR_OK;
}

enum dr_code dr_queue_op(struct dr_queue *q, int64_t op_id, struct dr_op *out, struct dr_err *err)
{
    return dr_q_read_op(&q->r, op_id, out, err);
}

enum dr_code dr_queue_ops(struct dr_queue *q, int64_t before, struct dr_op *op, uint32_t max,
                          uint32_t *count_out, struct dr_err *err)
{
    return read_ops(&q->r, 0, before > 0 ? before - 1 : INT64_MAX, op, max, count_out, err);
}

enum dr_code dr_queue_listed_ops(struct dr_queue *q, const struct dr_id_list *ids, struct dr_op *op,
                                 uint32_t *count_out, struct dr_err *err)
{
    static const char sql[] = OPERATIONS_SQL " WHERE id IN {list_1} ORDER BY id DESC";
    const struct queue_page page = {fill_op, op, sizeof *op, ids->count, count_out};
    DR_AUTO(free) char *list = dr_id_list_json(ids);
    DR_TRY(dr_q_page(&q->r, page, err, sql, "s", list));
    return refine_statuses(&q->r, op, *count_out, err);
}

enum dr_code dr_queue_find_key(struct dr_queue *q, const char *key, int64_t *op_id_out,
                               struct dr_err *err)
{
    static const char sql[] = "SELECT id FROM operations WHERE idempotency_key=?";
    *op_id_out = 0;
    return dr_q_int(&q->r, op_id_out, 0, err, sql, "s", key);
}

/* Forward a step waits for wait_for_id and lower stages, in undo for rollback_wait_for_id and
 * higher ones. */
static void explain_wait(struct queue_statement *st, struct dr_step *s)
{
    bool is_undo = s->status == DR_S_UNDOING;
    int64_t stage = is_undo ? dr_q_number(st, 24) : dr_q_number(st, 20);
    int64_t stuck = is_undo ? dr_q_number(st, 25) : dr_q_number(st, 22);
    int column = is_undo ? 23 : 21;
    enum dr_step_status other = (enum dr_step_status)dr_q_number(st, column);
    bool is_over =
        is_undo ? other == DR_S_UNDONE || other == DR_S_CANCELLED : other == DR_S_PROCESSED;
    if (!dr_q_is_null(st, column) && !is_over) {
        bool is_stuck = other == DR_S_FAILED || other == DR_S_UNDO_FAILED;
        s->waits_for_step = is_undo ? s->rollback_wait_for_id : s->wait_for_id;
        (void)snprintf(s->waits_because, sizeof s->waits_because,
                       "waits for step %" PRId64 ", which is %s", s->waits_for_step,
                       is_stuck ? "quarantined" : "not finished");
    } else if (is_undo ? stage > (int64_t)s->stage : stage < (int64_t)s->stage) {
        s->waits_for_stage = stage;
        (void)snprintf(s->waits_because, sizeof s->waits_because, "waits for stage %" PRId64 "%s",
                       stage, stuck > 0 ? ", in which steps are quarantined" : "");
    }
}

static void fill_step(struct queue_statement *st, void *row)
{
    struct dr_step *s = row;
    *s = (struct dr_step){.id = dr_q_number(st, 0), .op_id = dr_q_number(st, 1)};
    s->kind = (enum dr_step_kind)dr_q_number(st, 2);
    s->status = (enum dr_step_status)dr_q_number(st, 3);
    s->stage = (uint32_t)dr_q_number(st, 4);
    s->priority = (int32_t)dr_q_number(st, 5);
    s->wait_for_id = dr_q_number(st, 6);
    s->rollback_wait_for_id = dr_q_number(st, 7);
    s->tries = (uint32_t)dr_q_number(st, 8);
    s->estimated = get_u64(st, 9);
    s->done = get_u64(st, 10);
    s->undone = get_u64(st, 11);
    s->created_at = dr_q_number(st, 12);
    s->updated_at = dr_q_number(st, 13);
    s->next_attempt_at = dr_q_number(st, 14);
    s->duration_ms = get_u64(st, 15);
    dr_copy_text(s->node, sizeof s->node, dr_q_text(st, 16));
    dr_copy_text(s->title, sizeof s->title, dr_q_text(st, 17));
    dr_copy_text(s->lease_owner, sizeof s->lease_owner, dr_q_text(st, 18));
    dr_copy_text(s->last_error, sizeof s->last_error, dr_q_text(st, 19));
    if (!dr_code_parse(dr_q_text(st, 26), &s->last_error_code)) {
        s->last_error_code = DR_OK; /* "", or a name that this version does not know */
    }
    s->waits_for_stage = -1;
    if (s->status == DR_S_CREATED || s->status == DR_S_UNDOING) {
        explain_wait(st, s);
    }
}

enum dr_code dr_queue_steps(struct dr_queue *q, int64_t op_id, enum dr_step_status status,
                            int64_t after, struct dr_step *step, uint32_t max, uint32_t *count_out,
                            struct dr_err *err)
{
    dr_queue_note_literals(q, op_id);
#define STEPS                                                                                      \
    "SELECT id, op_id, kind, status, stage, priority, wait_for_id, rollback_wait_for_id, tries,"   \
    " estimated, " QUEUE_DONE_OF_S ", undone, created_at, updated_at, next_attempt_at,"            \
    " duration_ms, node, title,"                                                                   \
    " lease_owner, last_error, (SELECT min(stage) FROM stages WHERE op_id=s.op_id AND open>0),"    \
    " (SELECT status FROM steps w WHERE w.id=s.wait_for_id), (SELECT steps_failed FROM "           \
    "operations WHERE"                                                                             \
    " id=s.op_id), (SELECT status FROM steps w WHERE w.id=s.rollback_wait_for_id), (SELECT"        \
    " max(stage) FROM stages WHERE op_id=s.op_id AND (undo_open>0 OR open>0)), (SELECT "           \
    "steps_undo_failed FROM"                                                                       \
    " operations WHERE id=s.op_id), last_error_code FROM steps s WHERE "
    static const char all[] = STEPS QUEUE_STEPS_OF_1_AFTER_2 " ORDER BY id LIMIT ?3";
    static const char one[] = STEPS QUEUE_STEPS_OF_1_AFTER_2 " AND status=?4 ORDER BY id LIMIT ?3";
    static const char held[] =
        STEPS "op_id=?1 AND id>?2 AND " QUEUE_LEASED " AND status=?4 ORDER BY id LIMIT ?3";
    static const char stuck[] =
        STEPS "op_id=?1 AND id>?2 AND " QUEUE_STUCK " AND status=?4 ORDER BY id LIMIT ?3";
#undef STEPS

    bool is_held = status == DR_S_LEASED || status == DR_S_WAITING || status == DR_S_UNKNOWN;
    bool is_stuck = status == DR_S_FAILED || status == DR_S_UNDO_FAILED;
    const char *sql = status == DR_S_COUNT ? all : is_held ? held : is_stuck ? stuck : one;
    return dr_q_page(&q->r, (struct queue_page){fill_step, step, sizeof *step, max, count_out}, err,
                     sql, status == DR_S_COUNT ? "iii" : "iiii", op_id, after, (int64_t)max,
                     (int64_t)status);
}

static void fill_text(struct queue_statement *st, void *text)
{
    *(char **)text = dr_strdup(dr_q_text(st, 0));
}

enum dr_code dr_queue_slice(struct dr_queue *q, int64_t op_id, uint64_t n, char **out,
                            struct dr_err *err)
{
    static const char sql[] = "SELECT text FROM slices WHERE op_id=? AND number=?";
    uint32_t count = 0;
    *out = nullptr;
    DR_TRY(dr_q_page(&q->r, (struct queue_page){fill_text, out, sizeof *out, 1, &count}, err, sql,
                     "ii", op_id, (int64_t)n));
    if (count == 0) {
        return dr_fail(
            err, DR_NOT_FOUND,
            "the fixed keys of operation %" PRId64 " are no longer kept; run the job again", op_id);
    }
    return DR_OK;
}

/* `row` is three places for texts, of which the unwanted ones are NULL. */
static void fill_texts(struct queue_statement *st, void *row)
{
    char ***out = row;
    dr_literals_note(DR_LITERALS_OF_JOBS, dr_q_text(st, 0));
    for (int i = 0; i < 3; i++) {
        if (out[i] != nullptr && !dr_q_is_null(st, i)) {
            *out[i] = dr_strdup(dr_q_text(st, i));
        }
    }
}

enum dr_code dr_queue_texts(struct dr_queue *q, int64_t op_id, char **request_json_out,
                            char **summary_json_out, char **tuning_json_out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT request_json, summary_json, tuning_json FROM texts WHERE op_id=?";
    char **out[3] = {request_json_out, summary_json_out, tuning_json_out};
    uint32_t count = 0;
    for (int i = 0; i < 3; i++) {
        if (out[i] != nullptr) {
            *out[i] = nullptr;
        }
    }
    DR_TRY(dr_q_page(&q->r, (struct queue_page){fill_texts, out, sizeof out, 1, &count}, err, sql,
                     "i", op_id));
    return count > 0 ? DR_OK : dr_fail(err, DR_NOT_FOUND, "there is no operation %" PRId64, op_id);
}

void dr_queue_note_literals(struct dr_queue *q, int64_t op_id)
{
    if (dr_literals_is_recording(DR_LITERALS_OF_JOBS)) {
        DR_UNUSED const enum dr_code ignored =
            dr_queue_texts(q, op_id, nullptr, nullptr, nullptr, nullptr);
    }
}

enum dr_code dr_queue_version(struct dr_queue *q, uint64_t *version_out, struct dr_err *err)
{
    int64_t version = 0;
    enum dr_code rc = dr_q_int(&q->r, &version, 0, err, q->r.dialect->version_sql, "");
    *version_out = (uint64_t)version;
    return rc;
}

enum dr_code dr_queue_can_move(struct dr_queue *q, int64_t op_id, bool *can_out, struct dr_err *err)
{
    return dr_q_can_move(&q->r, op_id, can_out, err);
}

enum dr_code dr_queue_is_idle(struct dr_queue *q, bool *idle_out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT id FROM operations WHERE ended_at=0 AND id>? AND wish<>{wish_hold}"
        " ORDER BY id LIMIT 1";
    int64_t id = 0;
    bool can_move = false;
    enum dr_code rc = DR_OK;
    (void)pthread_mutex_lock(&q->r_mutex);
    while (rc == DR_OK && !can_move) {
        rc = dr_q_int(&q->r, &id, 0, err, sql, "i", id);
        if (rc != DR_OK || id == 0) {
            break;
        }
        rc = dr_q_can_move(&q->r, id, &can_move, err);
    }
    (void)pthread_mutex_unlock(&q->r_mutex);
    *idle_out = !can_move;
    return rc;
}
