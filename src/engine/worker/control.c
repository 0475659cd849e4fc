/* SPDX-License-Identifier: Apache-2.0 */
/* The current desired states, tuning, rates, guards and braked nodes.
 *
 * The keeper refreshes it five times a second from the queue; workers ask it before every batch.
 * One mutex, held only for arithmetic. */
#include <stdio.h>
#include <string.h>

#include "base/password.h"
#include "base/str.h"
#include "engine/encryption/encryption.h"
#include "engine/plan/overrun.h"
#include "engine/queue/children.h"
#include "engine/queue/neighbours.h"
#include "engine/worker/worker_private.h"

constexpr int64_t LANE_FORGET_MS = 300000;
constexpr int LOOK_BACK_OPS = 32;
constexpr int64_t YIELD_SHOWN_MS = 5000;

void dr_control_create(struct dr_queue *q, struct dr_log *log, int64_t only_op,
                       struct dr_control **out)
{
    struct dr_control *c = dr_calloc(1, sizeof *c);
    *out = c;
    c->queue = q;
    c->log = log;
    c->only_op = only_op;
    c->is_shared = dr_queue_is_shared(q);
    atomic_init(&c->term, 1);
    (void)pthread_mutex_init(&c->mutex, nullptr);
}

void dr_control_destroy(struct dr_control *c)
{
    if (c != nullptr) {
        (void)pthread_mutex_destroy(&c->mutex);
        dr_free(c);
    }
}

static struct op_control *find_op(struct dr_control *c, int64_t op_id)
{
    for (unsigned i = 0; i < c->op_count; i++) {
        if (c->op[i].op_id == op_id) {
            return &c->op[i];
        }
    }
    return nullptr;
}

static struct lane_control *find_lane(struct dr_control *c, const char *store_url, const char *node)
{
    for (unsigned i = 0; i < c->lane_count; i++) {
        if (strcmp(c->lane[i].node, node) == 0 && strcmp(c->lane[i].store_url, store_url) == 0) {
            return &c->lane[i];
        }
    }
    return nullptr;
}

/* --- loading -------------------------------------------------------------------------------------
 */

static enum dr_code parse_tuning(const char *text, struct dr_tuning *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *j = nullptr;
    dr_tuning_default(out);
    if (text == nullptr || text[0] == '\0') {
        return DR_OK;
    }
    DR_TRY(dr_json_parse("tuning", text, strlen(text), &j, err));
    return dr_tuning_parse(j, "tuning", out, err);
}

/* The job's guards: by how much it may exceed its plan. */
static enum dr_code parse_guards(const char *text, struct op_control *o, struct dr_err *err)
{
    DR_AUTO(json) json_t *j = nullptr;
    struct dr_request *request = nullptr;
    o->drift = 0.5;
    if (text == nullptr || text[0] == '\0') {
        return DR_OK;
    }
    DR_TRY(dr_json_parse("job", text, strlen(text), &j, err));
    DR_TRY(dr_request_parse(j, "job", &request, err));
    o->drift = request->drift;
    o->max_items = request->max_items;
    o->run_time_ms = (uint64_t)request->run_time_s * DR_SECOND_MS;
    dr_request_destroy(request);
    return DR_OK;
}

static enum dr_code read_planned_limit(struct dr_control *c, struct op_control *o,
                                       struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    bool is_whole = false;
    DR_TRY(dr_queue_texts(c->queue, o->op_id, nullptr, &text, nullptr, err));
    DR_TRY(dr_encryption_complete(c->queue, o->op_id, &text, &is_whole, err));
    DR_AUTO(json)
    json_t *summary = json_loads(text != nullptr ? text : "{}", JSON_ALLOW_NUL, nullptr);
    o->planned_limit = dr_json_get_count(summary, DR_OVERRUN_KEY);
    return DR_OK;
}

/* A planned limit is raised only once it has been reached, so a crash or a pause grants nothing. */
static uint64_t drift_limit_of(const struct op_control *o)
{
    if (o->planned_limit == 0) {
        return dr_overrun_of_estimate(o->estimated > o->done ? o->estimated : o->done, o->drift);
    }
    uint64_t limit = o->planned_limit + o->undone;
    while (limit <= o->done) {
        limit = dr_overrun_raise(limit, o->drift);
    }
    return limit;
}

/* Read texts only when they are new: tuning by its version, guards once. */
static enum dr_code load_texts(struct dr_control *c, struct op_control *o, struct dr_err *err)
{
    DR_AUTO(free) char *request = nullptr;
    DR_AUTO(free) char *tuning = nullptr;
    DR_TRY(dr_queue_texts(c->queue, o->op_id, o->is_loaded ? nullptr : &request, nullptr, &tuning,
                          err));
    DR_TRY(parse_tuning(tuning, &o->stored_tuning, err));
    bool is_whole = false; /* if not, the steps will say that the key is missing */
    DR_TRY(dr_encryption_complete(c->queue, o->op_id, &request, &is_whole, err));
    if (!o->is_loaded) {
        DR_TRY(parse_guards(is_whole ? request : nullptr, o, err));
        DR_TRY(read_planned_limit(c, o, err));
    }
    if (tuning != nullptr && tuning[0] != '\0') {
        o->max_items = o->stored_tuning.max_items; /* an explicit 0 removes the limit */
    }
    return DR_OK;
}

static void store_claim(struct op_claim *claim, const struct dr_op *op)
{
    const uint64_t *count = op->count;
    claim->priority = op->priority;
    claim->wanted_since = op->wanted_since;
    claim->stalled_since = claim->progress_at == op->progress_at ? claim->stalled_since : 0;
    claim->progress_at = op->progress_at;
    claim->is_resting = dr_op_status_is_resting(op->status);
    claim->has_pending = count[DR_S_CREATED] + count[DR_S_UNKNOWN] + count[DR_S_UNDOING] > 0;
    claim->has_leased = count[DR_S_LEASED] > 0;
    if (claim->busy_at == 0 || claim->is_waiting ||
        count[DR_S_LEASED] + count[DR_S_WAITING] + count[DR_S_UNKNOWN] > 0) {
        claim->busy_at = dr_mono_now();
    }
}

static void store_op(struct dr_control *c, const struct op_control *fresh, const struct dr_op *op,
                     bool may_add)
{
    struct op_control *o = find_op(c, fresh->op_id);
    if (o == nullptr && may_add && c->op_count < CONTROL_OPS_MAX) {
        o = &c->op[c->op_count++];
        *o = *fresh;
        o->done = op->items_done;
        o->desired_state = op->desired_state;
        o->drift_limit = drift_limit_of(o);
    }
    if (o == nullptr) {
        return; /* too many at once: workers load it again when they need it */
    }
    /* Whoever resumes it has seen the drift. */
    bool is_resumed = o->desired_state != DR_DESIRED_RUN && op->desired_state == DR_DESIRED_RUN;
    o->desired_state = op->desired_state;
    o->stored_tuning = fresh->stored_tuning;
    o->tuning = fresh->stored_tuning;
    o->tuning_version = op->tuning_version;
    o->max_items = fresh->max_items;
    o->earlier = fresh->earlier;
    o->undone = fresh->undone;
    o->is_loaded = true;
    o->has_ended = dr_op_status_is_final(op->status);
    store_claim(&o->claim, op);
    /* A limit on erasing must not hold up the rollback that it may have prompted. */
    bool is_rollback = op->desired_state == DR_DESIRED_ROLLBACK;
    if (is_rollback && !o->tuning.throttle_rollback) {
        dr_tuning_lift_throttle(&o->tuning);
    }
    if (is_resumed || is_rollback) {
        o->guard_cause = DR_CAUSE_NONE;
        o->drift_limit = drift_limit_of(o);
    }
}

/* Stops the operation in the queue if its run time is over, and then reads *op again. */
static enum dr_code keep_run_time(struct dr_control *c, const struct op_control *o,
                                  struct dr_op *op, struct dr_err *err)
{
    if (o->run_time_ms == 0 || (op->status != DR_O_QUEUED && op->status != DR_O_RUNNING) ||
        op->desired_state != DR_DESIRED_RUN ||
        dr_queue_now(c->queue) - op->wanted_since < (dr_wall_ms)o->run_time_ms) {
        return DR_OK;
    }
    DR_AUTO(free)
    char *why = dr_asprintf("its run time is over%s%.400s",
                            op->waiting[0] != '\0' ? "; it was waiting: " : "", op->waiting);
    DR_TRY(dr_queue_pause_at_limit(c->queue, op->id, DR_CAUSE_RUN_TIME, why, err));
    return dr_queue_op(c->queue, o->op_id, op, err);
}

/* A resume changes wanted_since. If the operation runs again without that, a failover has lost the
 * request to halt it. Reads *op again if it has paused it. */
static enum dr_code keep_halted(struct dr_control *c, const struct op_control *before,
                                struct dr_op *op, struct dr_err *err)
{
    if (!c->is_shared || !before->is_loaded || before->desired_state == DR_DESIRED_RUN ||
        op->desired_state != DR_DESIRED_RUN || op->wanted_since > before->claim.wanted_since ||
        dr_op_status_is_final(op->status)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_set_desired_state(c->queue, op->id, DR_DESIRED_PAUSE, DR_BY_GUARD, LOST_REQUEST,
                                      err));
    return dr_queue_op(c->queue, before->op_id, op, err);
}

static enum dr_code load(struct dr_control *c, int64_t op_id, bool may_add, struct dr_err *err)
{
    struct op_control fresh = {.op_id = op_id};
    (void)dr_control_get(c, op_id, &fresh);
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    DR_TRY(dr_queue_op(c->queue, op_id, op, err));
    if (!fresh.is_loaded || fresh.tuning_version != op->tuning_version) {
        DR_TRY(load_texts(c, &fresh, err));
        fresh.earlier = 0;
        if (fresh.max_items > 0 && op->parent_id != 0) {
            DR_TRY(dr_queue_done_by_children(c->queue, op->parent_id, op_id, &fresh.earlier, err));
        }
    }
    DR_TRY(keep_halted(c, &fresh, op, err));
    DR_TRY(keep_run_time(c, &fresh, op, err));
    fresh.estimated = op->items_estimated;
    fresh.undone = op->items_undone;
    (void)pthread_mutex_lock(&c->mutex);
    store_op(c, &fresh, op, may_add);
    (void)pthread_mutex_unlock(&c->mutex);
    return DR_OK;
}

enum dr_code dr_control_load(struct dr_control *c, int64_t op_id, struct dr_err *err)
{
    return load(c, op_id, !c->is_shared, err);
}

enum dr_code dr_control_add(struct dr_control *c, int64_t op_id, struct dr_err *err)
{
    return load(c, op_id, true, err);
}

void dr_control_set_claim(struct dr_control *c, int64_t op_id, uint32_t term, uint64_t drift_limit)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, op_id);
    if (o != nullptr) {
        o->claim.term = term;
        o->drift_limit = drift_limit > 0 ? drift_limit : o->drift_limit;
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

void dr_control_decline(struct dr_control *c, int64_t op_id, const char *inability)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, op_id);
    if (o != nullptr) {
        o->claim.is_declined = true;
        dr_copy_text(o->inability, sizeof o->inability, inability);
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

void dr_control_note_batch(struct dr_control *c, int64_t op_id)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, op_id);
    if (o != nullptr) {
        o->has_worked = true;
        o->refused_since = 0;
        o->active_at = dr_mono_now();
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

void dr_control_note_active(struct dr_control *c, int64_t op_id, bool is_active)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, op_id);
    if (o != nullptr) {
        o->active_at = is_active ? dr_mono_now() : 0;
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

bool dr_worker_awaits_login(const struct worker *w, const struct dr_lease *l, enum dr_code rc,
                            bool is_unattended)
{
    struct dr_control *c = w->pool->control;
    if ((rc != DR_DENIED && rc != DR_INPUT) || !dr_password_has_failed(w->leased_at)) {
        return false;
    }
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, l->op_id);
    if (o != nullptr && o->refused_since == 0) {
        o->refused_since = dr_mono_now();
    }
    const bool awaits = o != nullptr && (o->has_worked || is_unattended) &&
                        dr_mono_now() - o->refused_since < DR_PASSWORD_PATIENCE_MS;
    (void)pthread_mutex_unlock(&c->mutex);
    return awaits;
}

void dr_control_forget(struct dr_control *c, int64_t op_id)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, op_id);
    if (o != nullptr) {
        *o = c->op[--c->op_count];
    }
    for (unsigned i = 0; i < CONTROL_UNSEEN_MAX; i++) {
        if (c->unseen[i].op_id == op_id) {
            c->unseen[i] = (struct unseen_erase){};
        }
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

unsigned dr_control_list(struct dr_control *c, struct op_summary out[CONTROL_OPS_MAX])
{
    (void)pthread_mutex_lock(&c->mutex);
    const unsigned count = c->op_count;
    for (unsigned i = 0; i < count; i++) {
        out[i] = (struct op_summary){c->op[i].op_id, c->op[i].has_ended, c->op[i].claim};
    }
    (void)pthread_mutex_unlock(&c->mutex);
    return count;
}

bool dr_control_get(struct dr_control *c, int64_t op_id, struct op_control *out)
{
    (void)pthread_mutex_lock(&c->mutex);
    const struct op_control *o = find_op(c, op_id);
    if (o != nullptr) {
        *out = *o;
    }
    (void)pthread_mutex_unlock(&c->mutex);
    return o != nullptr;
}

/* --- why it waits --------------------------------------------------------------------------------
 */

static bool is_quiet(const struct op_control *o, char *why, size_t why_bytes)
{
    dr_wall_ms over = 0;
    char text[32];
    if (!dr_tuning_is_quiet(&o->tuning, dr_wall_now(), &over)) {
        return false;
    }
    if (why != nullptr) {
        (void)snprintf(why, why_bytes, "quiet hours until %s",
                       dr_wall_text(over, text, sizeof text));
    }
    return true;
}

static void set_waiting(enum dr_cause cause, const char *reason, struct dr_waiting *out)
{
    *out = (struct dr_waiting){.cause = cause};
    dr_copy_text(out->reason, sizeof out->reason, reason);
}

/* The last answer stands until the next one, which is due at deferred_until. */
static bool is_throttled_by_query(const struct op_control *o)
{
    return o->deferred_cause == DR_CAUSE_BRAKE && o->tuning.throttle_query[0] != '\0' &&
           !o->claim.is_resting;
}

/* Leaves the zeroed *out alone if the operation is not waiting. */
static void find_waiting(struct dr_control *c, const struct op_control *o, struct dr_waiting *out)
{
    dr_mono_ms now = dr_mono_now();
    if (o->guard_cause != DR_CAUSE_NONE) {
        set_waiting(o->guard_cause, o->guard_reason, out);
    } else if (c->global_reason[0] != '\0') {
        set_waiting(DR_CAUSE_DISK_FULL, c->global_reason, out);
    } else if (is_quiet(o, out->reason, sizeof out->reason)) {
        out->cause = DR_CAUSE_QUIET_HOURS;
    } else {
        for (unsigned i = 0; i < c->lane_count; i++) {
            const struct lane_control *l = &c->lane[i];
            if (l->until > now && l->op_id == o->op_id) {
                *out = l->waiting;
                (void)snprintf(out->reason, sizeof out->reason, "%.100s: %.400s", l->node,
                               l->waiting.reason);
            }
        }
        if (out->cause == DR_CAUSE_NONE && (o->deferred_until > now || is_throttled_by_query(o))) {
            set_waiting(o->deferred_cause, o->deferred_reason, out);
            out->brake = DR_BRAKE_THROTTLE_QUERY; /* read only with DR_CAUSE_BRAKE */
        }
    }
}

void dr_control_defer(struct dr_control *c, int64_t op_id, uint64_t ms, enum dr_cause cause,
                      const char *reason)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, op_id);
    if (o != nullptr) {
        o->deferred_cause = cause;
        /* A moment longer, so that it does not flicker while the command is asked again. */
        o->deferred_until = dr_mono_now() + (dr_mono_ms)ms + CONTROL_REFRESH_MS;
        dr_copy_text(o->deferred_reason, sizeof o->deferred_reason, reason);
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

void dr_control_yield(struct dr_control *c, int64_t op_id, double allowed_ms)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, op_id);
    if (o != nullptr && o->yield_until - dr_mono_now() < YIELD_SHOWN_MS * 2 / 3) {
        o->yield_until = dr_mono_now() + YIELD_SHOWN_MS; /* seldom: new advice is a write */
        o->advised_ms = allowed_ms < 5 ? 10 : 2 * allowed_ms;
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

/* Operations that no worker has leased yet get the reason too. */
static void load_new(struct dr_control *c)
{
    struct dr_err err;
    uint32_t count = 0;
    if (c->only_op != 0) {
        enum dr_code rc = dr_control_load(c, c->only_op, &err);
        (void)rc; /* a queue that fails is noticed by the sweep */
        return;
    }
    DR_AUTO(free) struct dr_op *op = dr_malloc(LOOK_BACK_OPS * sizeof *op);
    enum dr_code rc = dr_queue_ops(c->queue, 0, op, LOOK_BACK_OPS, &count, &err);
    for (uint32_t i = 0; rc == DR_OK && i < count; i++) {
        (void)pthread_mutex_lock(&c->mutex);
        bool is_known = find_op(c, op[i].id) != nullptr;
        (void)pthread_mutex_unlock(&c->mutex);
        if (!is_known && !dr_op_status_is_final(op[i].status) && op[i].status != DR_O_PLANNED &&
            dr_queue_may_work_on(c->queue, op[i].id)) {
            rc = dr_control_load(c, op[i].id, &err);
        }
    }
}

static void note_stall(struct op_claim *claim, const struct dr_waiting *waiting)
{
    if (waiting->cause == DR_CAUSE_RETRY ||
        (waiting->cause == DR_CAUSE_BRAKE && waiting->brake == DR_BRAKE_ARCHIVE)) {
        claim->stalled_since = claim->stalled_since != 0 ? claim->stalled_since : dr_mono_now();
    } else if (waiting->cause != DR_CAUSE_NONE) {
        claim->stalled_since = 0;
    }
}

static void refresh_op(struct dr_control *c, int64_t op_id)
{
    struct dr_err err;
    struct dr_waiting waiting = {};
    bool must_tell = !c->is_shared; /* a write to shared state takes every daemon's lock */
    enum dr_code rc =
        dr_queue_may_work_on(c->queue, op_id) ? dr_control_load(c, op_id, &err) : DR_NOT_FOUND;
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, op_id);
    if (o != nullptr && rc == DR_OK) {
        find_waiting(c, o, &waiting);
        note_stall(&o->claim, &waiting);
        const bool is_waiting = waiting.cause != DR_CAUSE_NONE;
        must_tell |= o->claim.term == atomic_load(&c->term) &&
                     (is_waiting || o->claim.is_waiting || o->yield_until != 0);
        o->yield_until = o->yield_until > dr_mono_now() ? o->yield_until : 0;
        if (!is_waiting && o->yield_until != 0) {
            (void)snprintf(waiting.reason, DR_REASON_BYTES, "--max-delay %.0fms", o->advised_ms);
        }
        o->claim.is_waiting = is_waiting && o->guard_cause == DR_CAUSE_NONE;
    }
    if (o != nullptr &&
        (rc == DR_NOT_FOUND || (!c->is_shared && o->has_ended && o->reserved == 0))) {
        *o = c->op[--c->op_count];
    }
    (void)pthread_mutex_unlock(&c->mutex);
    if (rc == DR_OK && must_tell) {
        dr_queue_waiting(c->queue, op_id, &waiting);
    }
}

void dr_control_refresh(struct dr_control *c)
{
    struct op_summary op[CONTROL_OPS_MAX];
    if (!c->is_shared) {
        load_new(c);
    }
    const unsigned count = dr_control_list(c, op);
    for (unsigned i = 0; i < count; i++) {
        refresh_op(c, op[i].op_id);
    }
}

bool dr_control_may_start(void *arg, int64_t op_id, const char *store_url, const char *node)
{
    struct dr_control *c = arg;
    if (c->choice != nullptr && !c->choice->has(c->choice->arg, op_id)) {
        return false;
    }
    (void)pthread_mutex_lock(&c->mutex);
    const struct op_control *o = find_op(c, op_id);
    const struct lane_control *l = find_lane(c, store_url, node);
    const bool is_admitted =
        !c->is_shared ||
        (o != nullptr && o->claim.term == atomic_load(&c->term) && !o->claim.is_declined);
    bool may = is_admitted && c->global_reason[0] == '\0' &&
               (l == nullptr || l->until <= dr_mono_now()) &&
               (o == nullptr || (o->guard_cause == DR_CAUSE_NONE && !is_quiet(o, nullptr, 0) &&
                                 !(is_throttled_by_query(o) && o->deferred_until > dr_mono_now())));
    (void)pthread_mutex_unlock(&c->mutex);
    return may;
}

/* --- guards while running ------------------------------------------------------------------------
 */

/* Sets o->guard_cause and its reason if a limit is passed. `is_more` says that there are items
 * which the limit does not allow any more. */
static void find_guard(struct op_control *o, bool is_more)
{
    char done[32];
    char limit[32];
    if (is_more && o->max_items > 0 && o->earlier + o->done >= o->max_items) {
        o->guard_cause = DR_CAUSE_MAX_ITEMS;
        (void)snprintf(o->guard_reason, sizeof o->guard_reason,
                       "max_items reached: %s items are done, %s are allowed; raise it with tune "
                       "--max-items, then resume",
                       dr_human_count(o->earlier + o->done, done, sizeof done),
                       dr_human_count(o->max_items, limit, sizeof limit));
    } else if (o->done > o->drift_limit ||
               (is_more && o->planned_limit > 0 && o->done == o->drift_limit)) {
        o->guard_cause = DR_CAUSE_DRIFT;
        (void)snprintf(
            o->guard_reason, sizeof o->guard_reason,
            "overrun: %s items are deleted, but the plan counted %s; check the selection, "
            "then resume",
            dr_human_count(o->done, done, sizeof done),
            dr_human_count(o->estimated, limit, sizeof limit));
    }
}

static void pause_by_guard(struct dr_control *c, int64_t op_id, enum dr_cause cause,
                           const char *why)
{
    struct dr_err err;
    enum dr_code rc = dr_queue_pause_at_limit(c->queue, op_id, cause, why, &err);
    if (rc != DR_OK) {
        dr_log_err(c->log, DR_LOG_WARN, "a guard could not pause its operation", &err);
    }
    dr_log(c->log, DR_LOG_WARN, "paused by a guard", "op=%lld reason=%s", (long long)op_id, why);
}

void dr_control_spent(struct dr_control *c, int64_t op_id)
{
    char why[DR_REASON_BYTES] = "";
    enum dr_cause cause = DR_CAUSE_NONE;
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, op_id);
    if (o != nullptr && o->guard_cause == DR_CAUSE_NONE) {
        find_guard(o, true);
        cause = o->guard_cause;
        dr_copy_text(why, sizeof why, o->guard_reason);
    }
    (void)pthread_mutex_unlock(&c->mutex);
    if (cause != DR_CAUSE_NONE) {
        pause_by_guard(c, op_id, cause, why);
    }
}

uint64_t dr_control_reserve(struct dr_control *c, int64_t op_id, uint64_t want, char *why,
                            size_t why_bytes)
{
    uint64_t granted = want;
    enum dr_cause new_cause = DR_CAUSE_NONE;
    why[0] = '\0';
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, op_id);
    if (o != nullptr && o->guard_cause == DR_CAUSE_NONE) {
        find_guard(o, false);
        new_cause = o->guard_cause;
    }
    if (o != nullptr && o->guard_cause != DR_CAUSE_NONE) {
        dr_copy_text(why, why_bytes, o->guard_reason);
        granted = 0;
    } else if (o != nullptr) {
        uint64_t used = o->earlier + o->done + o->reserved + o->unseen;
        uint64_t left = o->max_items == 0 ? want : used < o->max_items ? o->max_items - used : 0;
        granted = want < left ? want : left;
        const uint64_t claimed = o->done + o->reserved;
        if (o->planned_limit > 0 && claimed + granted > o->drift_limit) {
            granted = claimed < o->drift_limit ? o->drift_limit - claimed : 0;
        }
        o->reserved += granted;
    }
    (void)pthread_mutex_unlock(&c->mutex);
    if (new_cause != DR_CAUSE_NONE) {
        pause_by_guard(c, op_id, new_cause, why);
    }
    return granted;
}

void dr_control_settle(struct dr_control *c, int64_t op_id, uint64_t reserved, uint64_t erased)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, op_id);
    if (o != nullptr) {
        o->reserved -= reserved < o->reserved ? reserved : o->reserved;
        o->done += erased;
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

void dr_control_unseen(struct dr_control *c, const struct dr_lease *l, uint64_t items)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, l->op_id);
    for (unsigned i = 0; o != nullptr && i < CONTROL_UNSEEN_MAX; i++) {
        if (c->unseen[i].step_id == 0) {
            c->unseen[i] = (struct unseen_erase){l->op_id, l->step_id, items};
            o->unseen += items;
            break;
        }
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

void dr_control_seen(struct dr_control *c, const struct dr_lease *l)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, l->op_id);
    for (unsigned i = 0; i < CONTROL_UNSEEN_MAX; i++) {
        struct unseen_erase *u = &c->unseen[i];
        if (u->step_id == l->step_id) {
            if (o != nullptr) {
                o->unseen -= u->items < o->unseen ? u->items : o->unseen;
            }
            *u = (struct unseen_erase){};
        }
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

/* --- rate ----------------------------------------------------------------------------------------
 */

int64_t dr_control_rate_wait_us(struct dr_control *c, int64_t op_id, int64_t now_us)
{
    (void)pthread_mutex_lock(&c->mutex);
    const struct op_control *o = find_op(c, op_id);
    bool is_limited = o != nullptr && o->tuning.rate_items_s > 0;
    int64_t wait = is_limited && o->next_at_us > now_us ? o->next_at_us - now_us : 0;
    (void)pthread_mutex_unlock(&c->mutex);
    return wait;
}

void dr_control_rate_charge(struct dr_control *c, int64_t op_id, uint64_t items, int64_t now_us)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct op_control *o = find_op(c, op_id);
    if (o != nullptr && o->tuning.rate_items_s > 0) {
        int64_t from = o->next_at_us > now_us ? o->next_at_us : now_us;
        o->next_at_us = from + (int64_t)((double)items * 1e6 / (double)o->tuning.rate_items_s);
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

/* --- nodes to leave alone ------------------------------------------------------------------------
 */

static struct lane_control *make_lane(struct dr_control *c, const struct dr_lease *l)
{
    struct lane_control *lane = find_lane(c, l->store_url, l->node);
    dr_mono_ms now = dr_mono_now();
    for (unsigned i = 0; lane == nullptr && i < c->lane_count; i++) {
        lane = c->lane[i].until + LANE_FORGET_MS < now ? &c->lane[i] : nullptr;
    }
    if (lane == nullptr && c->lane_count < CONTROL_LANES_MAX) {
        lane = &c->lane[c->lane_count++];
    }
    if (lane != nullptr &&
        (strcmp(lane->node, l->node) != 0 || strcmp(lane->store_url, l->store_url) != 0)) {
        *lane = (struct lane_control){};
        dr_copy_text(lane->node, sizeof lane->node, l->node);
        dr_copy_text(lane->store_url, sizeof lane->store_url, l->store_url);
    }
    return lane;
}

static void throttle_lane(struct dr_control *c, const struct dr_lease *l, uint64_t ms,
                          const struct dr_waiting *waiting)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct lane_control *lane = make_lane(c, l);
    if (lane != nullptr) {
        lane->until = dr_mono_now() + (dr_mono_ms)ms;
        lane->failures += waiting->cause == DR_CAUSE_RETRY;
        lane->op_id = l->op_id;
        lane->waiting = *waiting;
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

void dr_control_lane_brake(struct dr_control *c, const struct dr_lease *l, uint64_t ms,
                           const char *reason, bool is_failure)
{
    struct dr_waiting waiting;
    set_waiting(is_failure ? DR_CAUSE_RETRY : DR_CAUSE_CONFIRMATION, reason, &waiting);
    throttle_lane(c, l, ms, &waiting);
}

void dr_control_lane_unhealthy(struct dr_control *c, const struct dr_lease *l, uint64_t ms,
                               const struct dr_health *health)
{
    struct dr_waiting waiting;
    set_waiting(DR_CAUSE_BRAKE, health->reason, &waiting);
    waiting.brake = health->brake;
    throttle_lane(c, l, ms, &waiting);
}

uint32_t dr_control_lane_failures(struct dr_control *c, const struct dr_lease *l)
{
    (void)pthread_mutex_lock(&c->mutex);
    const struct lane_control *lane = find_lane(c, l->store_url, l->node);
    uint32_t failures = lane == nullptr ? 0 : lane->failures;
    (void)pthread_mutex_unlock(&c->mutex);
    return failures;
}

void dr_control_lane_clear(struct dr_control *c, const struct dr_lease *l)
{
    (void)pthread_mutex_lock(&c->mutex);
    struct lane_control *lane = find_lane(c, l->store_url, l->node);
    if (lane != nullptr) {
        lane->failures = 0;
        lane->until = 0;
    }
    (void)pthread_mutex_unlock(&c->mutex);
}

void dr_control_global(struct dr_control *c, const char *reason)
{
    (void)pthread_mutex_lock(&c->mutex);
    dr_copy_text(c->global_reason, sizeof c->global_reason, reason);
    (void)pthread_mutex_unlock(&c->mutex);
}
