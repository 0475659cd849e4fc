/* SPDX-License-Identifier: Apache-2.0 */
/* Which operations of shared state this daemon works on. Workers claim, the keeper releases.
 *
 *   claimed in the queue -> admitted: checked, its guards loaded -> steps are leased -> released
 *
 * A daemon claims only with a free thread, which spreads the work. */
#include "base/fault.h"
#include "engine/worker/worker_private.h"

constexpr int64_t UNFAIR_MS = 2000; /* an offer that nobody has taken for so long is anybody's */
/* then an operation that gets no thread or node here is released */
constexpr int64_t UNUSED_MS = 1500;
/* then another daemon may try to reach the store and the bucket */
constexpr int64_t STALLED_MS = 10000;
constexpr int64_t TURN_EVERY_MS = 1000;
constexpr int DOUBTS_MAX = 64;
constexpr int CLEANUP_TASKS_MAX = 16;

static bool is_held(struct pool *p, int64_t op_id)
{
    bool is_found = false;
    for (uint32_t i = 0; i < p->threads; i++) {
        struct worker *w = &p->worker[i];
        (void)pthread_mutex_lock(&w->mutex);
        is_found |= w->has_lease && w->active_lease.op_id == op_id;
        (void)pthread_mutex_unlock(&w->mutex);
    }
    return is_found;
}

static void log_inability(struct pool *p, int64_t op_id, const char *why)
{
    dr_log(p->config->log, DR_LOG_WARN, "operation left to other daemons", "op=%lld why=%s",
           (long long)op_id, why);
}

/* ---- admitting; under the mutex `claiming` ---- */

/* The last owner may have erased one more batch of each step than it saved. Counts those against
 * max_items. */
static enum dr_code reserve_doubts(struct pool *p, const struct op_control *o, struct dr_err *err)
{
    uint32_t count = 0;
    DR_AUTO(free) struct dr_step *step = dr_malloc(DOUBTS_MAX * sizeof *step);
    DR_TRY(
        dr_queue_steps(p->config->queue, o->op_id, DR_S_UNKNOWN, 0, step, DOUBTS_MAX, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        const struct dr_lease lease = {.op_id = o->op_id, .step_id = step[i].id};
        if (step[i].kind == DR_STEP_ERASE) {
            dr_control_unseen(p->control, &lease, o->tuning.batch_items_max);
        }
    }
    return DR_OK;
}

static enum dr_code read_guards(struct pool *p, int64_t op_id, struct op_control *o,
                                struct dr_err *err)
{
    DR_TRY(dr_control_add(p->control, op_id, err));
    if (!dr_control_get(p->control, op_id, o)) {
        return dr_fail(err, DR_BUSY, "too many operations at once");
    }
    if (o->max_items > 0) {
        DR_TRY(reserve_doubts(p, o, err));
    }
    return dr_queue_keep_drift_limit(p->config->queue, op_id, &o->drift_limit, err);
}

static enum dr_code load_guards(struct pool *p, int64_t op_id, uint32_t term, struct dr_err *err)
{
    struct op_control o = {};
    const enum dr_code rc = read_guards(p, op_id, &o, err);
    if (rc != DR_OK) {
        dr_control_forget(p->control, op_id);
        return rc;
    }
    dr_control_set_claim(p->control, op_id, term, o.drift_limit);
    dr_bell_ring(o.has_ended ? &p->cleanup_tasks : &p->more_work);
    return DR_OK;
}

static enum dr_code get_ready(struct pool *p, int64_t op_id, uint32_t term, struct dr_err *why)
{
    DR_TRY(dr_claims_check_ability(p, op_id, why));
    return load_guards(p, op_id, term, why);
}

/* Loads a claimed operation into the control, so that its steps may start. After a lasting failure
 * it is released, with the reason. After a temporary one the next heartbeat lists the operation,
 * and this is tried again. */
static void admit(struct pool *p, int64_t op_id, uint32_t term)
{
    struct dr_log *log = p->config->log;
    struct dr_err why = {};
    struct dr_err err = {};
    if (is_held(p, op_id)) {
        return; /* by a worker from before the lease was lost */
    }
    dr_control_forget(p->control, op_id);
    const enum dr_code rc = get_ready(p, op_id, term, &why);
    if (rc == DR_OK) {
        dr_log(log, DR_LOG_INFO, "operation claimed", "op=%lld", (long long)op_id);
        dr_fault_point("daemon.claimed");
    } else if (rc != DR_LOST && dr_code_retry(rc) == DR_RETRY_NEVER) {
        log_inability(p, op_id, why.msg);
        dr_pool_note(p, dr_queue_release(p->config->queue, op_id, why.msg, &err), &err);
    } else if (rc != DR_LOST) {
        dr_log(log, DR_LOG_WARN, "operation cannot begin yet", "op=%lld why=%s", (long long)op_id,
               why.msg);
    }
}

static bool claim(struct pool *p, enum dr_claim what)
{
    struct dr_err err = {};
    int64_t op_id = 0;
    const uint32_t term = atomic_load(&p->control->term);
    if (dr_member_may_work(p, term)) {
        dr_pool_note(p, dr_queue_claim(p->config->queue, what, &op_id, &err), &err);
    }
    if (op_id != 0) {
        admit(p, op_id, term);
    }
    return op_id != 0;
}

static bool is_offer_old(struct pool *p)
{
    const dr_mono_ms since = (dr_mono_ms)atomic_load(&p->member.offered_since);
    return since != 0 && dr_mono_now() - since >= UNFAIR_MS;
}

/* ---- workers ---- */

static bool has_pending(struct pool *p)
{
    struct op_summary op[CONTROL_OPS_MAX];
    bool has = false;
    for (unsigned i = dr_control_list(p->control, op); i-- > 0;) {
        has |= op[i].claim.has_pending && !op[i].claim.is_resting;
    }
    return has;
}

enum dr_code dr_claims_lease(struct pool *p, const struct dr_lease_rules *rules, bool was_busy,
                             struct dr_lease *lease, uint32_t *count_out, struct dr_err *err)
{
    struct pool_member *m = &p->member;
    struct dr_queue *q = p->config->queue;
    *count_out = 0;
    if (!dr_member_may_work(p, atomic_load(&p->control->term))) {
        return DR_OK;
    }
    if (was_busy || has_pending(p)) {
        DR_TRY(dr_queue_lease(q, rules, lease, 1, count_out, err));
    }
    if (*count_out > 0 || !(was_busy || atomic_load(&m->has_offer))) {
        return DR_OK;
    }
    /* The lease follows under the mutex, or the next claim would count on the same free node. */
    (void)pthread_mutex_lock(&m->claiming);
    const bool has_claimed = claim(p, is_offer_old(p) ? DR_CLAIM_ANY : DR_CLAIM_FAIR);
    atomic_store(&m->has_offer, has_claimed && p->control->only_op == 0);
    const enum dr_code rc =
        has_claimed ? dr_queue_lease(q, rules, lease, 1, count_out, err) : DR_OK;
    (void)pthread_mutex_unlock(&m->claiming);
    return rc;
}

bool dr_claims_have_rivals(struct pool *p)
{
    struct op_summary op[CONTROL_OPS_MAX];
    const unsigned count = dr_control_list(p->control, op);
    bool has = false;
    for (unsigned i = 0; count > 1 && i < count; i++) {
        const struct op_claim *c = &op[i].claim;
        has |= !c->is_resting && (!c->has_leased || c->priority != op[0].claim.priority);
    }
    return has;
}

/* ---- releasing; under the mutex `claiming` ---- */

static void release(struct pool *p, int64_t op_id)
{
    struct dr_err err = {};
    struct op_control o;
    if (!dr_control_get(p->control, op_id, &o) || is_held(p, op_id)) {
        return;
    }
    dr_control_set_claim(p->control, op_id, 0, 0); /* no step starts from here on */
    enum dr_code rc = o.claim.term == atomic_load(&p->control->term)
                          ? dr_queue_release(p->config->queue, op_id,
                                             o.claim.is_declined ? o.inability : nullptr, &err)
                          : DR_OK;
    if (rc == DR_BUSY) {
        dr_control_set_claim(p->control, op_id, o.claim.term, 0);
        return;
    }
    if (o.claim.is_declined) {
        log_inability(p, op_id, o.inability[0] != '\0' ? o.inability : "it makes no progress here");
    }
    dr_pool_note(p, rc, &err);
    dr_control_forget(p->control, op_id);
}

void dr_claims_release(struct pool *p, const struct op_summary *op, unsigned count, bool has_ended)
{
    (void)pthread_mutex_lock(&p->member.claiming);
    for (unsigned i = 0; i < count; i++) {
        if (op[i].has_ended == has_ended) {
            release(p, op[i].op_id);
        }
    }
    (void)pthread_mutex_unlock(&p->member.claiming);
}

static void release_unused(struct pool *p, uint32_t term, bool has_others)
{
    struct op_summary op[CONTROL_OPS_MAX];
    for (unsigned i = dr_control_list(p->control, op); i-- > 0;) {
        const struct op_claim *c = &op[i].claim;
        if (has_others && c->is_waiting && !c->is_declined && c->stalled_since != 0 &&
            dr_mono_now() - c->stalled_since >= STALLED_MS) {
            dr_control_decline(p->control, op[i].op_id, "");
        }
        if (c->term == term && op[i].has_ended) {
            dr_bell_ring(&p->cleanup_tasks);
        } else if (c->term != term || c->is_resting || c->is_declined ||
                   dr_mono_now() - c->busy_at >= UNUSED_MS) {
            release(p, op[i].op_id);
        }
    }
}

/* ---- the keeper ---- */

void dr_claims_take_cleanup_tasks(struct pool *p)
{
    (void)pthread_mutex_lock(&p->member.claiming);
    for (unsigned i = 0; i < CLEANUP_TASKS_MAX && claim(p, DR_CLAIM_CLEANUP_TASK); i++) {
    }
    (void)pthread_mutex_unlock(&p->member.claiming);
}

/* Claims and admits the operation of a policy that waits, because policies take turns only within
 * one pool. */
static void claim_turn(struct pool *p, uint32_t term)
{
    static const struct dr_pool_choice any;
    const struct dr_pool_choice *choice = p->control->choice != nullptr ? p->control->choice : &any;
    struct dr_err err = {};
    int64_t op_id = 0;
    dr_pool_note(p, dr_queue_claim_turn(p->config->queue, choice->has, choice->arg, &op_id, &err),
                 &err);
    if (op_id != 0) {
        admit(p, op_id, term);
    }
}

static void follow_reply(struct pool *p, const struct dr_heartbeat_reply *reply, uint32_t term)
{
    struct op_control o;
    for (uint32_t i = 0; i < reply->op_count; i++) {
        if (!dr_control_get(p->control, reply->op[i], &o)) {
            admit(p, reply->op[i], term);
        }
    }
    if (reply->op_count > 0 && dr_mono_now() >= p->member.turn_at) {
        p->member.turn_at = dr_mono_now() + TURN_EVERY_MS;
        claim_turn(p, term);
    }
    if (reply->has_cleanup_task) {
        (void)claim(p, DR_CLAIM_CLEANUP_TASK);
    }
    if (reply->has_rival && (reply->is_rival_blocked || is_offer_old(p))) {
        (void)claim(p, DR_CLAIM_URGENT);
    }
}

void dr_claims_maintain(struct pool *p)
{
    struct pool_member *m = &p->member;
    struct dr_err err = {};
    const uint32_t term = atomic_load(&p->control->term);
    (void)pthread_mutex_lock(&p->mutex);
    const struct dr_heartbeat_reply reply = m->reply;
    const bool is_new = m->is_reply_new;
    m->is_reply_new = false;
    (void)pthread_mutex_unlock(&p->mutex);
    if (is_new && reply.is_tending_due) {
        dr_pool_note(p, dr_queue_maintain(p->config->queue, &err), &err);
        atomic_store(&m->has_offer, true); /* a takeover need not wait for the next heartbeat */
        dr_bell_ring(&p->more_work);
    }
    if (!dr_member_may_work(p, term) || pthread_mutex_trylock(&m->claiming) != 0) {
        return;
    }
    release_unused(p, term, reply.daemons > 1);
    if (is_new && !dr_pool_is_over(p)) {
        follow_reply(p, &reply, term);
    }
    (void)pthread_mutex_unlock(&m->claiming);
}
