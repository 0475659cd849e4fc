/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when a parent must check that the database still has the work of its children
 * (job/losses.h). Worker threads.
 *
 * The check reads rows, which the application may have changed, so it is made only when something
 * can have happened: the node's history has changed, or this process has not been at work on the
 * parent all the time. A dump can be loaded without changing the history.
 *
 * An erasure is left out. It searches for the person again at its end. */
#include "archive/keys/keys.h"
#include "engine/job/losses.h"
#include "engine/queue/children.h"
#include "engine/worker/worker_private.h"

constexpr int64_t UNATTENDED_MS = 5000;

static enum dr_code read_node(struct dr_store *store, const struct dr_lease *l,
                              struct dr_store_identity *identity, struct continuity *out,
                              struct dr_err *err)
{
    DR_TRY(dr_store_identify(store, l->node, identity, err));
    out->history = dr_store_history_of(identity);
    out->seen_at = dr_mono_now();
    return DR_OK;
}

static bool follows(const struct continuity *before, const struct continuity *now)
{
    return before->parent_id == now->parent_id &&
           dr_store_history_follows(before->history, now->history);
}

/* Parents that share a place only cost each other a check. */
static struct continuity *place_of(struct pool *p, int64_t parent_id)
{
    return &p->continuities[parent_id % POOL_CONTINUITIES_MAX];
}

static struct continuity recall(struct pool *p, int64_t parent_id)
{
    (void)pthread_mutex_lock(&p->mutex);
    const struct continuity c = *place_of(p, parent_id);
    (void)pthread_mutex_unlock(&p->mutex);
    return c;
}

static void remember(struct pool *p, int64_t parent_id, struct continuity c)
{
    (void)pthread_mutex_lock(&p->mutex);
    *place_of(p, parent_id) = c;
    (void)pthread_mutex_unlock(&p->mutex);
}

/* *out stays 0 if the step needs no check. While a child is at work, its own steps make it. */
static enum dr_code find_parent(struct dr_queue *q, const struct dr_lease *l, int64_t *out,
                                struct dr_err *err)
{
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    DR_TRY(dr_queue_op(q, l->op_id, op, err));
    const struct dr_kind *kind = dr_kinds_find(op->kind);
    if (op->source_op != 0) { /* a restore checks its own items again */
        return DR_OK;
    }
    if (kind == nullptr || kind->runner == nullptr || !kind->runner->starts_children) {
        *out = op->parent_id;
        return DR_OK;
    }
    DR_TRY(dr_queue_next_child(q, l->op_id, l->step_id, 0, op, err));
    *out = op->id == 0 || op->ended_at != 0 ? l->op_id : 0;
    return DR_OK;
}

enum dr_code dr_continuity_begin(struct worker *w, struct dr_store *store, struct dr_lease *l,
                                 struct dr_err *err)
{
    struct dr_queue *q = w->pool->config->queue;
    struct dr_store_identity identity;
    struct continuity *now = &w->continuity;
    if (l->is_undo || store == nullptr || dr_uid_is_private(l->op_uid)) {
        return DR_OK;
    }
    DR_TRY(find_parent(q, l, &now->parent_id, err));
    if (now->parent_id == 0) {
        return DR_OK;
    }
    DR_TRY(read_node(store, l, &identity, now, err));
    const struct continuity before = recall(w->pool, now->parent_id);
    if (!follows(&before, now) || now->seen_at - before.seen_at >= UNATTENDED_MS) {
        DR_TRY(dr_losses_check(q, now->parent_id, l, identity.history, err));
    }
    now->is_checked = true;
    return DR_OK;
}

enum dr_code dr_continuity_confirm(struct worker *w, struct dr_store *store,
                                   const struct dr_lease *l, struct dr_err *err)
{
    struct dr_store_identity identity;
    struct continuity now = w->continuity;
    if (!now.is_checked) {
        return DR_OK;
    }
    DR_TRY(read_node(store, l, &identity, &now, err));
    if (!follows(&w->continuity, &now)) {
        return dr_fail(err, DR_STOPPED, "the database may have lost changes");
    }
    w->continuity = now;
    return DR_OK;
}

void dr_continuity_end(struct worker *w, enum dr_code outcome)
{
    const int64_t parent_id = w->continuity.parent_id;
    const bool is_unbroken = outcome == DR_OK || outcome == DR_BRAKED || outcome == DR_BUSY;
    if (parent_id != 0) {
        remember(w->pool, parent_id,
                 is_unbroken && w->continuity.is_checked ? w->continuity : (struct continuity){});
    }
    w->continuity = (struct continuity){};
}
