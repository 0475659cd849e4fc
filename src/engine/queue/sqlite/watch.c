/* SPDX-License-Identifier: Apache-2.0 */
/* Finds operations and reads the states of steps, on the reading connection. */
#include "engine/queue/watch.h"

#include "base/str.h"
#include "engine/queue/sqlite/queue_private.h"

/* The statement limits the number of rows. */
static enum dr_code read_rows(struct dr_queue *q, sqlite3_stmt *st,
                              void (*take)(sqlite3_stmt *st, void *out), void *out,
                              struct dr_err *err)
{
    bool has_row = false;
    enum dr_code rc;
    while ((rc = dr_sql_step(&q->r.sql, st, &has_row, err)) == DR_OK && has_row) {
        take(st, out);
    }
    (void)sqlite3_reset(st);
    return rc;
}

static void take_id(sqlite3_stmt *st, void *out)
{
    struct dr_op_ids *ids = out;
    ids->id[ids->count++] = sqlite3_column_int64(st, 0);
}

enum dr_code dr_queue_search(struct dr_queue *q, const char *text, int64_t offset,
                             struct dr_op_ids *out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT id FROM operations"
        " WHERE ?1='' OR instr(lower('#' || id || ' ' || kind || ' ' || target), lower(?1))"
        " ORDER BY CASE WHEN ended_at<>0 THEN 2 ELSE started_at=0 END, ended_at DESC, id DESC"
        " LIMIT ?2 OFFSET ?3";
    sqlite3_stmt *st = NULL;
    out->count = 0;
    (void)pthread_mutex_lock(&q->r_mutex);
    enum dr_code rc = dr_q_bind(&q->r, &st, err, sql, "sii", text, (int64_t)DR_WATCH_OPS, offset);
    if (rc == DR_OK) {
        rc = read_rows(q, st, take_id, out, err);
    }
    (void)pthread_mutex_unlock(&q->r_mutex);
    return rc;
}

enum dr_code dr_queue_resting(struct dr_queue *q, dr_wall_ms since, int64_t after,
                              struct dr_op_ids *out, struct dr_err *err)
{
    _Static_assert(DR_WISH_HOLD == 0 && DR_WISH_PAUSE == 2 && DR_S_FAILED == 4 &&
                       DR_S_UNDO_FAILED == 9,
                   "the numbers below");
    static const char sql[] =
        "SELECT id FROM operations"
        " WHERE id>? AND iif(ended_at=0, wish IN (0,2) OR c4+c9>0, ended_at>=?)"
        " ORDER BY id LIMIT ?";
    sqlite3_stmt *st = NULL;
    out->count = 0;
    (void)pthread_mutex_lock(&q->r_mutex);
    enum dr_code rc = dr_q_bind(&q->r, &st, err, sql, "iii", after, since, (int64_t)DR_WATCH_OPS);
    if (rc == DR_OK) {
        rc = read_rows(q, st, take_id, out, err);
    }
    (void)pthread_mutex_unlock(&q->r_mutex);
    return rc;
}

static void take_state(sqlite3_stmt *st, void *out)
{
    struct dr_step_states *states = out;
    struct dr_step_state *s = &states->step[states->count++];
    s->id = sqlite3_column_int64(st, 0);
    s->status = (enum dr_step_status)sqlite3_column_int(st, 1);
    s->stage = (uint32_t)sqlite3_column_int64(st, 2);
    dr_copy_text(s->node, sizeof s->node, dr_sql_text(st, 3));
}

enum dr_code dr_queue_step_states(struct dr_queue *q, int64_t op_id, int64_t after,
                                  struct dr_step_states *out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT id, status, stage, node FROM steps"
        " WHERE id > max(?2, (SELECT first_step - 1 FROM operations WHERE id=?1))"
        " AND id < (SELECT first_step + steps FROM operations WHERE id=?1) ORDER BY id LIMIT ?3";
    sqlite3_stmt *st = NULL;
    out->count = 0;
    (void)pthread_mutex_lock(&q->r_mutex);
    enum dr_code rc = dr_q_bind(&q->r, &st, err, sql, "iii", op_id, after, (int64_t)DR_WATCH_STEPS);
    if (rc == DR_OK) {
        rc = read_rows(q, st, take_state, out, err);
    }
    (void)pthread_mutex_unlock(&q->r_mutex);
    return rc;
}
