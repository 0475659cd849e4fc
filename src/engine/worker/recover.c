/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the state with its archives: on a worker's thread before an operation, and on the
 * leader's clean-up thread after a restart or failover. Lost progress needs nothing here: a step
 * finds its frames when it begins. */
#include <string.h>

#include "archive/manifest.h"
#include "engine/archive_registry/generation.h"
#include "engine/import/import.h"
#include "engine/operation/steer.h"
#include "engine/worker/worker_private.h"

constexpr int64_t RECOVER_AGAIN_MS = 10000;

enum dr_code dr_worker_check_generation(struct worker *w, const struct dr_lease *l,
                                        struct dr_err *err)
{
    struct dr_queue *q = w->pool->config->queue;
    struct dr_op op = {.origin = l->origin};
    if (w->marked_op == l->op_id) {
        return DR_OK;
    }
    DR_TRY(dr_registry_check_generation_of(q, &op, err));
    DR_TRY(dr_queue_op(q, l->op_id, &op, err));
    if (op.desired_state == DR_DESIRED_PAUSE) {
        return dr_fail(err, DR_STOPPED, "the operation is paused");
    }
    w->marked_op = l->op_id;
    return DR_OK;
}

/* An operation that was stopped or rolled back must not go on because the state has forgotten it.
 * Pauses it if its manifest shows that. */
static enum dr_code keep_halted(void *pool, const struct dr_op *op, struct dr_err *err)
{
    struct pool *p = pool;
    struct dr_queue *q = p->config->queue;
    struct dr_manifest manifest = {};
    if (op->desired_state != DR_DESIRED_RUN || op->ended_at != 0 || op->archive_until == 0) {
        return DR_OK;
    }
    const struct dr_archive_location location = dr_registry_location(q, op);
    enum dr_code rc = dr_manifest_load(&location, &manifest, err);
    const char *status = dr_json_get_text(manifest.facts, "status");
    const bool was_halted = rc == DR_OK && status != nullptr &&
                            strcmp(status, dr_op_status_name(DR_O_DONE)) != 0 &&
                            dr_json_get_integer(manifest.facts, "ended_ms") > op->wanted_since;
    dr_manifest_fini(&manifest);
    if (was_halted) {
        dr_log(p->config->log, DR_LOG_WARN, "operation paused", "op=%lld why=%s", (long long)op->id,
               LOST_REQUEST);
        rc =
            dr_queue_set_desired_state(q, op->id, DR_DESIRED_PAUSE, DR_BY_GUARD, LOST_REQUEST, err);
    }
    return dr_code_retry(rc) == DR_RETRY_NEVER ? DR_OK : rc;
}

static enum dr_code find_lost_requests(struct pool *p, struct dr_err *err)
{
    return dr_each_unsettled_op(p->config->queue, keep_halted, p, err);
}

static enum dr_code adopt(struct pool *p, struct dr_err *err)
{
    const struct dr_pool_config *c = p->config;
    uint64_t count = 0;
    if (c->context == nullptr || c->context->archive_url == nullptr) {
        return DR_OK; /* it stays due, for a leader that knows the bucket */
    }
    DR_TRY(dr_registry_check_generation(c->queue, c->context->archive_url, err));
    DR_TRY(dr_registry_adopt(c->queue, c->context->archive_url, c->log, &count, err));
    return dr_queue_note_adopted(c->queue, err);
}

void dr_member_recover(struct pool *p)
{
    struct pool_member *m = &p->member;
    struct dr_err err = {};
    enum dr_code rc = DR_OK;
    const uint32_t term = atomic_load(&p->control->term);
    (void)pthread_mutex_lock(&p->mutex);
    const bool is_due = m->reply.is_adoption_due;
    const bool is_suspended = m->reply.is_suspended;
    (void)pthread_mutex_unlock(&p->mutex);
    if (!is_due || dr_mono_now() < m->recover_at || dr_queue_begin_leading(p->config->queue) == 0) {
        return;
    }
    if (m->checked_term != term) { /* at once, while nothing can be claimed */
        rc = find_lost_requests(p, &err);
        m->checked_term = rc == DR_OK ? term : 0;
    }
    if (rc == DR_OK && !is_suspended) { /* when no old owner can write to the bucket any more */
        rc = adopt(p, &err);
    }
    dr_queue_end_leading(p->config->queue);
    m->recover_at = is_suspended ? 0 : dr_mono_now() + RECOVER_AGAIN_MS;
    if (rc != DR_OK) {
        dr_log_err(p->config->log, DR_LOG_WARN, "the state cannot be compared with the bucket yet",
                   &err);
    }
}
