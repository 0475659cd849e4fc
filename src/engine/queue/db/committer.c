/* SPDX-License-Identifier: Apache-2.0 */
/* Group commit: one thread takes whatever writing is waiting and puts it into one transaction, so
 * that one fsync covers many leases, saves and completions.
 *
 * A savepoint rolls back a job that fails, and only that job. When the transaction cannot begin or
 * commit, every job in it failed; if the connection was lost or the disk was full, and nothing
 * stored, the jobs run again. The grouping needs no timer: while one commit waits for the disk, the
 * next group gathers.
 */
#include "base/fault.h"
#include "engine/queue/db/queue_private.h"

constexpr int TRIES_MAX = 3; /* of a group whose connection is lost */

/* These wait for their answer, so that a failure of the job's last statements is the job's own. */
static enum dr_code run_now(struct dr_queue *q, const char *sql, struct dr_err *err)
{
    return dr_q_change(&q->w, &(uint64_t){}, err, sql, "");
}

static enum dr_code run_one(struct dr_queue *q, struct queue_job *job, bool is_alone)
{
    static const char release[] = "RELEASE job";
    static const char back[] = "ROLLBACK TO job";
    const struct queue_dialect *dialect = q->w.dialect;
    if (is_alone) {
        return job->run(q, job, &job->err);
    }
    DR_TRY(dr_q_run(&q->w, &job->err, "SAVEPOINT job", ""));
    enum dr_code rc = job->run(q, job, &job->err);
    if (rc == DR_OK) {
        rc = run_now(q, release, &job->err);
    }
    if (rc == DR_OK || !dialect->is_in_transaction(q)) {
        return rc;
    }
    /* The first try may only report a statement of the job that was still on its way. */
    struct dr_err err = {};
    enum dr_code undone = run_now(q, back, &err);
    if (undone != DR_OK && dialect->is_in_transaction(q)) {
        undone = run_now(q, back, &err);
    }
    if (undone != DR_OK || dr_q_run(&q->w, &err, release, "") != DR_OK) {
        dialect->rollback(q);
        job->err = err;
        return err.code;
    }
    return rc;
}

/* Runs and commits the jobs in the transaction that has begun. Returns what failed for all. */
static enum dr_code run_group(struct dr_queue *q, struct queue_job *group, struct dr_err *err)
{
    const struct queue_dialect *dialect = q->w.dialect;
    const bool is_alone = group->next == nullptr;
    bool is_quiet = true;
    for (struct queue_job *job = group; job != nullptr; job = job->next) {
        job->rc = run_one(q, job, is_alone);
        is_quiet = is_quiet && job->is_quiet;
        if (!dialect->is_in_transaction(q)) { /* a full disk or a lost connection ends it */
            *err = job->err;
            return err->code != DR_OK ? err->code
                                      : dr_fail(err, DR_IO, "the transaction has ended");
        }
    }
    if (is_alone && group->rc != DR_OK) {
        dialect->rollback(q);
        return DR_OK;
    }
    enum dr_code rc = dr_fault_pass("queue.commit.before", err);
    if (rc == DR_OK) {
        rc = dialect->commit(q, is_quiet, err);
    } else {
        dialect->rollback(q);
    }
    dr_fault_point("queue.commit.after");
    return rc;
}

/* Whether a group that has stored nothing runs again. On a full disk it first makes room. */
static bool prepare_repeat(struct dr_queue *q, enum dr_code rc, int tries)
{
    if (dr_queue_is_shared(q)) {
        return rc == DR_UNREACHABLE && tries < TRIES_MAX;
    }
    return rc == DR_FULL && dr_q_make_room_for_commit(q, tries == 1);
}

/* One transaction for the whole list. Every job gets its rc. */
static void commit_group(struct dr_queue *q, struct queue_job *group)
{
    struct dr_err err = {};
    enum dr_code rc = q->w.dialect->begin(q, &err);
    for (int tries = 1; rc == DR_OK; tries++) {
        rc = run_group(q, group, &err);
        if (!prepare_repeat(q, rc, tries)) {
            break;
        }
        for (struct queue_job *job = group; job != nullptr; job = job->next) {
            job->rc = DR_OK;
            dr_err_clear(&job->err);
        }
        rc = q->w.dialect->begin(q, &err);
    }
    for (struct queue_job *job = group; rc != DR_OK && job != nullptr; job = job->next) {
        if (job->rc == DR_OK) {
            job->rc = rc;
            job->err = err;
        }
    }
}

/* Nobody waits for a posted write: its failure is kept for the lease's next call and the flush.
 */
static void note_posted_failure(struct dr_queue *q, const struct queue_job *job)
{
    if (q->posted_err.code == DR_OK) {
        q->posted_err = job->err;
    }
    if (job->step_id == 0) {
        return;
    }
    unsigned at = q->lost_count < QUEUE_LOST_MAX ? q->lost_count++ : QUEUE_LOST_MAX - 1;
    q->lost[at].step_id = job->step_id;
    q->lost[at].token = job->token;
    q->lost[at].err = job->err;
}

static struct queue_job *take_group(struct dr_queue *q)
{
    struct queue_job *group = q->first;
    struct queue_job *end = group;
    for (unsigned n = 1; n < q->w.dialect->group_max && end->next != nullptr; n++) {
        end = end->next;
    }
    q->first = end->next;
    if (q->first == nullptr) {
        q->last = nullptr;
    }
    end->next = nullptr;
    return group;
}

static void *committer_main(void *arg)
{
    struct dr_queue *q = arg;
    (void)pthread_mutex_lock(&q->mutex);
    for (;;) {
        while (q->first == nullptr && !q->is_closing) {
            (void)pthread_cond_wait(&q->has_work, &q->mutex);
        }
        if (q->first == nullptr) {
            break;
        }
        struct queue_job *group = take_group(q);
        (void)pthread_mutex_unlock(&q->mutex);
        commit_group(q, group);
        (void)pthread_mutex_lock(&q->mutex);
        while (group != nullptr) {
            struct queue_job *job = group;
            group = job->next; /* a waiter may return as soon as is_done shows */
            if (!job->is_posted) {
                job->is_done = true;
                continue;
            }
            q->posted--;
            if (job->rc != DR_OK) {
                note_posted_failure(q, job);
            }
            dr_free(job);
        }
        (void)pthread_cond_broadcast(&q->has_result);
    }
    (void)pthread_mutex_unlock(&q->mutex);
    return nullptr;
}

static void append(struct dr_queue *q, struct queue_job *job)
{
    job->next = nullptr;
    if (q->last != nullptr) {
        q->last->next = job;
    } else {
        q->first = job;
    }
    q->last = job;
    (void)pthread_cond_signal(&q->has_work);
}

enum dr_code dr_q_commit(struct dr_queue *q,
                         enum dr_code (*run)(struct dr_queue *, struct queue_job *,
                                             struct dr_err *),
                         void *arg, struct dr_err *err)
{
    struct queue_job job = {.run = run, .arg = arg};
    (void)pthread_mutex_lock(&q->mutex);
    append(q, &job);
    while (!job.is_done) {
        (void)pthread_cond_wait(&q->has_result, &q->mutex);
    }
    (void)pthread_mutex_unlock(&q->mutex);
    if (job.rc != DR_OK && err != nullptr) {
        *err = job.err;
    }
    return job.rc;
}

void dr_q_post(struct dr_queue *q, struct queue_job *job)
{
    job->is_posted = true;
    (void)pthread_mutex_lock(&q->mutex);
    while (q->posted >= QUEUE_POSTED_MAX) {
        (void)pthread_cond_wait(&q->has_result, &q->mutex);
    }
    q->posted++;
    append(q, job);
    (void)pthread_mutex_unlock(&q->mutex);
}

static enum dr_code run_nothing(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    return DR_OK;
}

enum dr_code dr_queue_flush(struct dr_queue *q, struct dr_err *err)
{
    /* Jobs are done in order: once this one is, so is all that was posted before. */
    enum dr_code rc = dr_q_commit(q, run_nothing, nullptr, err);
    (void)pthread_mutex_lock(&q->mutex);
    if (rc == DR_OK && q->posted_err.code != DR_OK) {
        rc = q->posted_err.code;
        if (err != nullptr) {
            *err = q->posted_err;
        }
    }
    q->posted_err = (struct dr_err){};
    (void)pthread_mutex_unlock(&q->mutex);
    return rc;
}

enum dr_code dr_q_start(struct dr_queue *q, struct dr_err *err)
{
    int rc = pthread_create(&q->committer, nullptr, committer_main, q);
    if (rc != 0) {
        return dr_fail_errno(err, rc, "start the thread that writes it", q->db_path);
    }
    q->has_committer = true;
    return DR_OK;
}

void dr_q_stop(struct dr_queue *q)
{
    if (!q->has_committer) {
        return;
    }
    (void)pthread_mutex_lock(&q->mutex);
    q->is_closing = true;
    (void)pthread_cond_broadcast(&q->has_work);
    (void)pthread_mutex_unlock(&q->mutex);
    (void)pthread_join(q->committer, nullptr);
    q->has_committer = false;
}
