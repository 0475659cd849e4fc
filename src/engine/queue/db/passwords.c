/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and overwrites stored passwords. Any thread. */
#include "engine/queue/passwords.h"

#include <text/engine/queue/db/sql/find_password.sql.h>

#include "engine/queue/db/queue_private.h"

enum dr_code dr_queue_find_password(struct dr_queue *q, int64_t after, int64_t *op_id_out,
                                    struct dr_err *err)
{
    return dr_q_int(&q->r, op_id_out, 0, err, find_password_sql, "i", after);
}

struct wipe_work {
    int64_t op_id;
    const char *store_url, *request_json;
};

static enum dr_code run_wipe(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char operation[] =
        "UPDATE operations SET has_password=0, store_url=?2 WHERE id=?1";
    static const char cleanups[] = "UPDATE cleanups SET store_url=?2 WHERE op_id=?1";
    static const char request[] = "UPDATE texts SET request_json=?2 WHERE op_id=?1";
    const struct wipe_work *w = job->arg;
    DR_TRY(dr_q_run(&q->w, err, operation, "is", w->op_id, w->store_url));
    DR_TRY(dr_q_run(&q->w, err, cleanups, "is", w->op_id, w->store_url));
    return dr_q_run(&q->w, err, request, "is", w->op_id, w->request_json);
}

enum dr_code dr_queue_wipe_password(struct dr_queue *q, int64_t op_id, const char *store_url,
                                    const char *request_json, struct dr_err *err)
{
    struct wipe_work w = {op_id, store_url, request_json};
    return dr_q_commit(q, run_wipe, &w, err);
}

bool dr_queue_empty_log(struct dr_queue *q)
{
    static const char sql[] = "PRAGMA wal_checkpoint(TRUNCATE)";
    int64_t is_busy = 0;
    return dr_queue_is_shared(q) ||
           (dr_q_int(&q->r, &is_busy, 0, nullptr, sql, "") == DR_OK && is_busy == 0);
}
