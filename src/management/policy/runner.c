/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that starts due runs, and the threads that plan them.
 *
 * A plan can block on its store for a long time, and its process can die. So the runner's thread
 * never plans. It claims a run in the queue, hands it to a planner's thread, and renews the claim.
 * A run whose holder is dead or silent is taken over, and a plan that takes too long is recorded as
 * failed, while its thread is left to end.
 *
 * The runner works in rounds. It keeps each policy's next time in memory, so a round in which
 * nothing has changed costs one statement. `i` is the index of a policy in r->set and r->slot. */
#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/bell.h"
#include "base/fault.h"
#include "base/json_build.h"
#include "engine/queue/daemons.h"
#include "management/policy/policy_private.h"

constexpr int64_t DAEMON_ROUND_MS = 1000;
constexpr int64_t COMMAND_ROUND_MS = 100;
constexpr int PLANNERS_MAX = 64;
constexpr int PLANNERS_PER_STORE = 4; /* so that a store that hangs does not take them all */
constexpr int64_t RENEW_MS = 10000;
constexpr int64_t SILENT_MS = 45000; /* then another process takes a plan over */
constexpr int64_t RESYNC_MS = 3000;
constexpr int LOADING_ROUNDS_MAX = 10;
constexpr int64_t STOP_WAIT_MS = 1000;
constexpr size_t HOLDER_BYTES = 160;

struct planner {
    struct dr_policy_runner *runner;
    struct policy_attempt *attempt; /* NULL: the place is free */
    pthread_t thread;
    atomic_bool is_done;
    bool is_given_up; /* its run is recorded as failed, but its thread may still be blocked */
    dr_mono_ms began_at, renewed_at;
};

/* What the queue says about the policy with the same index. */
struct slot {
    int64_t lineage;
    dr_wall_ms due_upto; /* the due times up to here have been dealt with */
    dr_wall_ms next_at;  /* the first one after that */
    bool is_halted;
    bool is_current; /* the queue has the same text */
};

struct dr_policy_runner {
    struct dr_policy_runner_config config;
    struct dr_context context; /* a copy, since a command changes its own */
    pthread_t thread;
    struct dr_bell bell;
    char machine[HOLDER_BYTES / 2], holder[HOLDER_BYTES]; /* see name_holder */
    struct policy_watch watch;
    const struct dr_policy_set *set;
    struct slot *slot;
    int64_t term;           /* of the leadership in which it last published the file */
    int64_t row_version;    /* the newest that the slots have seen */
    uint64_t queue_version; /* at the last refresh */
    bool must_publish;      /* the queue may lack the file's policies */
    bool must_refresh;      /* even if the queue's version is the same */
    bool has_claimed;       /* this round may have written to the queue */
    dr_mono_ms resync_at;   /* when to publish again, because a row differs from the file; or 0 */
    int loading_rounds;     /* that a follower has waited for the leader */
    struct dr_arena *arena; /* owns `open` */
    struct dr_policy_run_list open; /* the runs that have not ended */
    struct planner planner[PLANNERS_MAX];
    pthread_mutex_t mutex; /* for these two */
    json_t *workable;      /* the ids of the operations that a command may work on */
    struct dr_policy_progress progress;
};

static atomic_bool has_stragglers;

/* Otherwise it serves a command, which has brought its own set. */
static bool is_daemon(const struct dr_policy_runner *r)
{
    return r->config.set == nullptr;
}

bool dr_policy_has_stragglers(void)
{
    return atomic_load(&has_stragglers);
}

/* --- planners --------------------------------------------------------------------------------- */

/* A planner's thread. Plans the run and records the outcome, and then wakes the runner. */
static void *planner_main(void *arg)
{
    struct planner *p = arg;
    struct dr_err err = {};
    if (dr_policy_attempt_run(&p->runner->config, p->attempt, &err) != DR_OK) {
        dr_log_err(p->runner->config.log, DR_LOG_WARN, "a policy's run could not be recorded",
                   &err);
    }
    atomic_store(&p->is_done, true);
    dr_bell_ring(&p->runner->bell);
    return nullptr;
}

/* Joins the planners that are done, frees their places, and asks for a refresh. Returns how many
 * threads are left. */
static unsigned collect_planners(struct dr_policy_runner *r)
{
    unsigned count = 0;
    for (struct planner *p = r->planner; p < r->planner + PLANNERS_MAX; p++) {
        if (p->attempt != nullptr && atomic_load(&p->is_done)) {
            (void)pthread_join(p->thread, nullptr);
            dr_policy_attempt_destroy(p->attempt);
            p->attempt = nullptr;
            r->must_refresh = true;
        }
        if (p->attempt != nullptr) {
            count++;
        }
    }
    return count;
}

/* Renews the planner's claim in the queue when that is due. After the policy's plan_time it records
 * the run as failed instead, and sets p->is_given_up. Fails only if the queue does. */
static enum dr_code maintain_planner(struct dr_queue *q, struct planner *p, struct dr_err *err)
{
    char span[DR_NAME_BYTES];
    struct dr_err why = {};
    const dr_mono_ms now = dr_mono_now();
    const uint64_t limit_ms = p->attempt->policy.plan_ms;
    if ((uint64_t)(now - p->began_at) >= limit_ms) {
        (void)dr_fail(&why, DR_UNREACHABLE,
                      "the plan was not ready after %s; check the store, or raise plan_time",
                      dr_human_ms(limit_ms, span, sizeof span));
        enum dr_code rc = dr_policy_attempt_fail(q, p->attempt, DR_AT_STORE, &why, err);
        p->is_given_up = rc == DR_OK;
        return rc;
    }
    if (now - p->renewed_at < RENEW_MS) {
        return DR_OK;
    }
    p->renewed_at = now;
    return dr_policy_attempt_renew(q, p->attempt, err);
}

static bool is_at_work(const struct planner *p)
{
    return p->attempt != nullptr && !p->is_given_up;
}

static bool has_same_store(const json_t *keys, const json_t *other)
{
    return json_equal(json_object_get(keys, "store"), json_object_get(other, "store")) != 0;
}

/* NULL if all are taken, or the policy's store has its share. */
static struct planner *find_free_planner(struct dr_policy_runner *r, const struct dr_policy *policy)
{
    struct planner *found = nullptr;
    unsigned on_same_store = 0;
    for (struct planner *p = r->planner; p < r->planner + PLANNERS_MAX; p++) {
        if (p->attempt == nullptr) {
            found = p;
        } else if (has_same_store(p->attempt->policy.keys, policy->keys)) {
            on_same_store++;
        }
    }
    return on_same_store < PLANNERS_PER_STORE ? found : nullptr;
}

static bool is_planned_here(const struct dr_policy_runner *r, const struct dr_policy_run *run)
{
    for (const struct planner *p = r->planner; p < r->planner + PLANNERS_MAX; p++) {
        if (p->attempt != nullptr && p->attempt->run_id == run->id) {
            return true;
        }
    }
    return false;
}

/* For a run that no planner here has. Only a holder on this machine can be known to be gone. */
static bool is_holder_gone(const struct dr_policy_runner *r, const struct dr_policy_run *run)
{
    const size_t bytes = strlen(r->machine);
    if (strncmp(run->holder, r->machine, bytes) != 0) {
        return false;
    }
    const pid_t pid = (pid_t)strtol(run->holder + bytes, nullptr, 10);
    if (pid == getpid()) {
        return true;
    }
    return pid > 0 && kill(pid, 0) != 0 && errno == ESRCH; /* 0 sends no signal */
}

/* Whether nobody is working on a run that is in planning. */
static bool is_abandoned(const struct dr_policy_runner *r, const struct dr_policy_run *run)
{
    if (is_planned_here(r, run)) {
        return false;
    }
    if (is_holder_gone(r, run)) {
        return true;
    }
    return llabs(dr_queue_now(r->config.queue) - run->seen_at) > SILENT_MS;
}

/* --- what the queue says ---------------------------------------------------------------------- */

/* Borrows `set`, which may be NULL, and gives it empty slots. The next refresh reads all rows. */
static void use_set(struct dr_policy_runner *r, const struct dr_policy_set *set)
{
    dr_free(r->slot);
    r->slot = nullptr;
    if (set != nullptr) {
        r->slot = dr_calloc(set->count + 1, sizeof *r->slot);
    }
    r->set = set;
    r->row_version = 0;
    r->resync_at = 0;
    r->must_refresh = true;
}

/* Copies a row of the queue to its policy's slot, and advances r->row_version. Sets r->resync_at if
 * the row differs from the file. */
static void update_slot(struct dr_policy_runner *r, const struct dr_policy_row *row)
{
    if (row->version > r->row_version) {
        r->row_version = row->version;
    }
    const struct dr_policy *p = dr_policy_find(r->set, row->name);
    if (p == nullptr) {
        return;
    }
    const bool has_same_job = p->job[0] == '\0' || strcmp(row->job, p->job) == 0;
    struct slot *s = &r->slot[p - r->set->at];
    *s = (struct slot){.lineage = row->lineage,
                       .due_upto = row->due_upto,
                       .next_at = dr_cron_next(&p->cron, p->zone, row->due_upto),
                       .is_halted = policy_is_halted(row),
                       .is_current = !row->is_removed && has_same_job};
    if (!s->is_current && r->resync_at == 0) { /* usually a command has seen an edit first */
        r->resync_at = dr_mono_now() + RESYNC_MS;
    }
}

/* If the queue has changed, reads r->open and the slots again. That also writes: it suspends all
 * policies if the state was restored, and copies the results of operations into their runs. After a
 * failure, the next call starts over. Settling may start or stop operations. */
static enum dr_code refresh(struct dr_policy_runner *r, struct dr_err *err)
{
    struct dr_queue *q = r->config.queue;
    struct dr_policy_rows rows = {};
    uint64_t version = 0;
    DR_TRY(dr_queue_version(q, &version, err));
    if (version == r->queue_version && !r->must_refresh) {
        return DR_OK;
    }
    r->queue_version = version;
    r->must_refresh = true; /* until all has been read */
    dr_arena_reset(r->arena);
    r->open = (struct dr_policy_run_list){};
    DR_TRY(dr_policy_check_restored(q, err));
    DR_TRY(dr_policy_settle_open(q, r->arena, &r->open, err));
    DR_TRY(dr_queue_policies(q, nullptr, r->row_version, r->arena, &rows, err));
    for (size_t i = 0; i < rows.count; i++) {
        update_slot(r, &rows.at[i]);
    }
    r->must_refresh = false;
    return DR_OK;
}

/* --- starting --------------------------------------------------------------------------------- */

struct due_move {
    dr_wall_ms from, to;
};

/* For dr_policy_change. Nothing is stored if the policy is gone, or somebody else has moved it. */
static enum dr_code set_due_upto(void *arg, struct dr_policy_change *c, struct dr_err *err)
{
    const struct due_move *move = arg;
    c->is_changed = c->policy.lineage != 0 && c->policy.due_upto == move->from;
    c->policy.due_upto = move->to;
    return DR_OK;
}

/* Sets the policy's due_upto in the queue without a run. The slot follows at the next refresh. */
static enum dr_code move_due_upto(struct dr_policy_runner *r, size_t i, dr_wall_ms to,
                                  struct dr_err *err)
{
    struct due_move move = {.from = r->slot[i].due_upto, .to = to};
    int64_t no_run = 0;
    r->has_claimed = true;
    return dr_policy_change(r->config.queue, r->set->at[i].name, &no_run, set_due_upto, &move, err);
}

/* Claims the run in the queue, and starts the thread of the free planner `p` for it. Takes `t`.
 * DR_OK also if there is nothing to claim. If no thread starts, the run stays claimed until a later
 * round finds it abandoned. */
static enum dr_code launch(struct dr_policy_runner *r, struct planner *p, struct policy_attempt *t,
                           struct dr_err *err)
{
    r->has_claimed = true;
    enum dr_code rc = dr_policy_attempt_claim(r->config.queue, t, err);
    if (t->run_id == 0) {
        dr_policy_attempt_destroy(t);
        return rc;
    }
    if (!is_daemon(r)) {
        (void)pthread_mutex_lock(&r->mutex);
        (void)json_array_append_new(r->progress.started, json_integer(t->run_id));
        (void)pthread_mutex_unlock(&r->mutex);
    }
    p->runner = r;
    p->attempt = t;
    p->is_given_up = false;
    p->began_at = p->renewed_at = dr_mono_now();
    atomic_store(&p->is_done, false);
    if (pthread_create(&p->thread, nullptr, planner_main, p) != 0) {
        p->attempt = nullptr;
        dr_policy_attempt_destroy(t);
        return dr_fail(err, DR_NOMEM, "cannot start a thread for a policy's plan");
    }
    dr_fault_point("policy.launched");
    return DR_OK;
}

/* Launches a planner for the policy's latest due time, or for `open`: its run that has no operation
 * yet, or NULL. Does nothing while no planner is free. A time that has had its run is skipped. */
static enum dr_code start_policy(struct dr_policy_runner *r, size_t i,
                                 const struct dr_policy_run *open, dr_wall_ms now,
                                 struct dr_err *err)
{
    const struct dr_policy *policy = &r->set->at[i];
    const struct slot *s = &r->slot[i];
    struct planner *p = find_free_planner(r, policy);
    if (p == nullptr) {
        return DR_OK;
    }
    const dr_wall_ms due_at = dr_cron_last(&policy->cron, policy->zone, s->due_upto, now);
    if (due_at != 0) {
        bool has_run = false;
        DR_TRY(dr_queue_has_policy_run(r->config.queue, s->lineage, due_at, &has_run, err));
        if (has_run) { /* the clock has come to this time a second time */
            return move_due_upto(r, i, due_at, err);
        }
    }
    struct policy_attempt *t = dr_policy_attempt_create(policy, r->holder);
    if (t == nullptr) {
        return dr_fail_text(err);
    }
    t->due_at = due_at;
    const bool takes_over = open != nullptr && open->status == DR_RUN_PLANNING;
    t->abandoned_tries = takes_over ? open->tries : 0;
    return launch(r, p, t, err);
}

/* Whether the run has an operation, or a planner that is alive. */
static bool is_under_way(const struct dr_policy_runner *r, const struct dr_policy_run *run)
{
    return run->op_id != 0 || (run->status == DR_RUN_PLANNING && !is_abandoned(r, run));
}

/* Starts the policy if it is due, or has a run that is queued or abandoned, unless a run is under
 * way. A blocked run that stands in the way of a due one may be stopped. With 0 for `now`, nothing
 * is due. */
static enum dr_code start_if_due(struct dr_policy_runner *r, size_t i, dr_wall_ms now,
                                 struct dr_err *err)
{
    const struct slot *s = &r->slot[i];
    const struct dr_policy_run *open = nullptr;
    if (!s->is_current || s->is_halted || !r->set->at[i].is_enabled) {
        return DR_OK;
    }
    if (now != 0 && s->due_upto > now + DR_DAY_MS) { /* the clock was far ahead */
        return move_due_upto(r, i, dr_policy_minute_before(now), err);
    }
    const bool is_due = s->next_at <= now;
    for (const struct dr_policy_run *run = r->open.at; run < r->open.at + r->open.count; run++) {
        if (run->lineage != s->lineage || run->status == DR_RUN_WAITING) {
            continue;
        }
        if (run->status == DR_RUN_BLOCKED && is_due) {
            return dr_policy_end_outage(r->config.queue, run->op_id, &r->has_claimed, err);
        }
        if (is_under_way(r, run)) {
            return DR_OK;
        }
        open = run;
    }
    if (open == nullptr && !is_due) {
        return DR_OK;
    }
    return start_policy(r, i, open, now, err);
}

static bool is_wanted(const struct dr_policy_runner *r, size_t i)
{
    return r->config.name == nullptr || strcmp(r->config.name, r->set->at[i].name) == 0;
}

/* Refreshes, and starts each wanted policy that is due. Stops at the first failure. */
static enum dr_code start_due(struct dr_policy_runner *r, struct dr_err *err)
{
    const dr_wall_ms now = is_daemon(r) ? dr_queue_now(r->config.queue) : r->config.due_at;
    enum dr_code rc = refresh(r, err);
    for (size_t i = 0; rc == DR_OK && r->set != nullptr && i < r->set->count; i++) {
        if (is_wanted(r, i)) {
            rc = start_if_due(r, i, now, err);
        }
    }
    if (r->has_claimed) {
        r->must_refresh = true;
    }
    return rc;
}

/* --- rounds ----------------------------------------------------------------------------------- */

/* The round of a daemon that leads. It first writes the file's policies to the queue if the file or
 * the leader has changed, or a row has differed for a while. */
static enum dr_code lead(struct dr_policy_runner *r, int64_t term, struct dr_err *err)
{
    const bool is_resync_due = r->resync_at != 0 && dr_mono_now() >= r->resync_at;
    if (r->must_publish || term != r->term || is_resync_due) {
        r->must_publish = true; /* until it has succeeded */
        r->term = term;
        DR_TRY(dr_policy_watch_publish(&r->watch, &r->config, err));
        use_set(r, r->watch.set);
        r->must_publish = false;
    }
    if (r->set == nullptr) {
        return DR_OK;
    }
    return start_due(r, err);
}

/* Every daemon reloads its file, and only the leader acts on it. */
static enum dr_code daemon_round(struct dr_policy_runner *r, struct dr_err *err)
{
    const bool has_reloaded = dr_policy_watch_look(&r->watch, &r->config);
    if (has_reloaded) {
        r->set = nullptr;
        r->must_publish = true;
    }
    const int64_t term = dr_queue_begin_leading(r->config.queue);
    if (term == 0) {
        return DR_OK;
    }
    enum dr_code rc = lead(r, term, err);
    dr_queue_end_leading(r->config.queue);
    return rc;
}

/* A follower waits until the leader has recorded the file, but not for long: the leader may have
 * another one. Counts the rounds in r->loading_rounds. */
static bool has_waited_for_leader(struct dr_policy_runner *r)
{
    struct dr_err ignored = {};
    bool is_recorded = false;
    if (dr_policy_is_recorded(r->config.queue, r->watch.set, &is_recorded, &ignored) != DR_OK) {
        return false;
    }
    if (is_recorded) {
        return true;
    }
    r->loading_rounds++;
    return r->loading_rounds >= LOADING_ROUNDS_MAX;
}

/* Clears *config.is_loading once the queue has the file's policies. */
static void update_is_loading(struct dr_policy_runner *r)
{
    const bool is_loading = r->config.is_loading != nullptr && atomic_load(r->config.is_loading);
    if (!is_loading || !r->watch.has_looked) {
        return;
    }
    bool is_loaded = !r->must_publish || r->watch.set == nullptr;
    if (!is_loaded && !dr_queue_is_leader(r->config.queue)) {
        is_loaded = has_waited_for_leader(r);
    }
    atomic_store(r->config.is_loading, !is_loaded);
}

/* The command can reach such a store, also if the run is of another file or a newer one. */
static bool has_store_of(const struct dr_policy_set *set, const struct dr_policy_run *run)
{
    DR_AUTO(json) json_t *keys = dr_policy_parse_stored(run->text);
    for (size_t i = 0; i < set->count; i++) {
        DR_AUTO(json) json_t *own = dr_policy_parse_stored(set->at[i].text);
        if (has_same_store(own, keys)) {
            return true;
        }
    }
    return false;
}

/* The index of the run's policy, or r->set->count if the set lacks it. */
static size_t find_policy_of(const struct dr_policy_runner *r, const struct dr_policy_run *run)
{
    size_t i = 0;
    while (i < r->set->count && r->slot[i].lineage != run->lineage) {
        i++;
    }
    return i;
}

/* A new list for dr_policy_progress.active; NULL if it could not be built. */
static json_t *list_active(const struct dr_policy_runner *r)
{
    json_t *active = json_array();
    for (const struct dr_policy_run *run = r->open.at; run < r->open.at + r->open.count; run++) {
        const size_t i = find_policy_of(r, run);
        if (i == r->set->count || !is_wanted(r, i)) {
            continue;
        }
        const bool is_being_planned = run->status == DR_RUN_PLANNING && !is_abandoned(r, run);
        if (is_being_planned || run->status == DR_RUN_RUNNING) {
            dr_json_push(&active, json_pack("{s:I, s:I}", "run", (json_int_t)run->id, "operation",
                                            (json_int_t)run->op_id));
        }
    }
    return active;
}

/* The same for r->workable. */
static json_t *list_workable(const struct dr_policy_runner *r)
{
    json_t *workable = json_array();
    for (const struct dr_policy_run *run = r->open.at; run < r->open.at + r->open.count; run++) {
        if (run->status != DR_RUN_RUNNING) {
            continue;
        }
        const bool is_of_set = find_policy_of(r, run) < r->set->count;
        if (is_of_set || has_store_of(r->set, run)) {
            dr_json_push(&workable, json_integer(run->op_id));
        }
    }
    return workable;
}

/* Replaces r->progress and r->workable, which the command's threads read. `rc` and `err` are the
 * result of the round. */
static void publish_progress(struct dr_policy_runner *r, enum dr_code rc, const struct dr_err *err)
{
    bool is_planning = r->has_claimed;
    for (const struct planner *p = r->planner; p < r->planner + PLANNERS_MAX; p++) {
        is_planning |= is_at_work(p);
    }
    json_t *active = list_active(r);
    json_t *workable = list_workable(r);

    (void)pthread_mutex_lock(&r->mutex);
    json_decref(r->progress.active);
    json_decref(r->workable);
    r->progress.active = active;
    r->workable = workable;
    r->progress.is_planning = is_planning;
    r->progress.err = *err;
    r->progress.err.code = rc;
    if (active == nullptr || workable == nullptr) {
        r->progress.err.code = dr_fail_text(&r->progress.err);
    }
    (void)pthread_mutex_unlock(&r->mutex);
}

/* Looks after the planners, and then starts what is due. */
static enum dr_code run_round(struct dr_policy_runner *r, struct dr_err *err)
{
    r->has_claimed = false;
    (void)collect_planners(r);
    for (struct planner *p = r->planner; p < r->planner + PLANNERS_MAX; p++) {
        if (is_at_work(p)) {
            DR_TRY(maintain_planner(r->config.queue, p, err));
        }
    }
    if (is_daemon(r)) {
        return daemon_round(r, err);
    }
    return start_due(r, err);
}

/* The runner's thread. A failed round is reported, and the next one tries again. It ends when the
 * bell is closed. */
static void *runner_main(void *arg)
{
    struct dr_policy_runner *r = arg;
    const uint64_t round_ms = is_daemon(r) ? DAEMON_ROUND_MS : COMMAND_ROUND_MS;
    do {
        struct dr_err err = {};
        const enum dr_code rc = run_round(r, &err);
        update_is_loading(r);
        if (!is_daemon(r)) {
            publish_progress(r, rc, &err);
        } else if (rc != DR_OK) {
            dr_log_err(r->config.log, DR_LOG_WARN, "policies are delayed", &err);
        }
    } while (dr_bell_wait(&r->bell, round_ms));
    return nullptr;
}

void dr_policy_runner_progress(struct dr_policy_runner *r, struct dr_policy_progress *out)
{
    (void)pthread_mutex_lock(&r->mutex);
    *out = r->progress;
    out->started = json_deep_copy(r->progress.started);
    out->active = json_deep_copy(r->progress.active);
    (void)pthread_mutex_unlock(&r->mutex);
}

bool dr_policy_runner_has_op(struct dr_policy_runner *r, int64_t op_id)
{
    bool has = false;
    (void)pthread_mutex_lock(&r->mutex);
    for (size_t i = 0; !has && i < json_array_size(r->workable); i++) {
        has = json_integer_value(json_array_get(r->workable, i)) == op_id;
    }
    (void)pthread_mutex_unlock(&r->mutex);
    return has;
}

/* --- life ------------------------------------------------------------------------------------- */

/* Sets r->machine to "HOST/NAMESPACE/", and r->holder to that with "PID/RANDOM". Process numbers
 * mean the same only on one host and in one container. */
static void name_holder(struct dr_policy_runner *r)
{
    char host[HOLDER_BYTES / 4] = "";
    struct stat space = {};
    (void)gethostname(host, sizeof host - 1);
    (void)stat("/proc/self/ns/pid", &space);
    (void)snprintf(r->machine, sizeof r->machine, "%s/%llu/", host,
                   (unsigned long long)space.st_ino);
    (void)snprintf(r->holder, sizeof r->holder, "%s%ld/%llx", r->machine, (long)getpid(),
                   (unsigned long long)dr_random());
}

static void destroy(struct dr_policy_runner *r)
{
    dr_policy_watch_fini(&r->watch);
    dr_free(r->slot);
    dr_arena_destroy(r->arena);
    json_decref(r->progress.started);
    json_decref(r->progress.active);
    json_decref(r->workable);
    dr_bell_fini(&r->bell);
    (void)pthread_mutex_destroy(&r->mutex);
    dr_free(r);
}

enum dr_code dr_policy_runner_start(const struct dr_policy_runner_config *c,
                                    struct dr_policy_runner **out, struct dr_err *err)
{
    struct dr_policy_runner *r = dr_calloc(1, sizeof *r);
    *out = nullptr;
    r->config = *c;
    r->context = *c->context;
    r->config.context = &r->context;
    r->arena = dr_arena_create(POLICY_ARENA_BYTES);
    r->progress.is_planning = true;
    r->progress.started = json_array();
    dr_bell_init(&r->bell);
    (void)pthread_mutex_init(&r->mutex, nullptr);
    name_holder(r);
    use_set(r, c->set);
    if (pthread_create(&r->thread, nullptr, runner_main, r) != 0) {
        destroy(r);
        return dr_fail(err, DR_NOMEM, "cannot start a thread for the policies");
    }
    *out = r;
    return DR_OK;
}

/* Returns whether none is left. */
static bool collect_all_planners(void *arg)
{
    return collect_planners(arg) == 0;
}

void dr_policy_runner_stop(struct dr_policy_runner *r)
{
    if (r == nullptr) {
        return;
    }
    dr_bell_close(&r->bell);
    (void)pthread_join(r->thread, nullptr);
    bool is_idle = collect_all_planners(r);
    if (!is_idle) {
        is_idle = dr_wait_ms(STOP_WAIT_MS, collect_all_planners, r);
    }
    if (is_idle) {
        destroy(r);
    } else { /* a planner still uses `r` */
        atomic_store(&has_stragglers, true);
    }
}
