/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that starts due runs, and the threads that plan them. It keeps each policy's next time
 * in memory, so a round in which nothing has changed costs one statement. */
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

enum {
    DAEMON_ROUND_MS = 1000,
    COMMAND_ROUND_MS = 100,
    PLANNERS_MAX = 64,
    PLANNERS_PER_STORE = 4, /* so that a store that hangs does not take them all */
    RENEW_MS = 10000,
    SILENT_MS = 45000, /* then another process takes a plan over */
    RESYNC_MS = 3000,
    LOADING_ROUNDS_MAX = 10,
    STOP_WAIT_MS = 1000,
    HOLDER_BYTES = 160,
};

struct planner {
    struct dr_policy_runner *runner;
    struct policy_attempt *attempt; /* NULL: the place is free */
    pthread_t thread;
    atomic_bool is_done;
    bool is_given_up;
    dr_mono_ms began_at, renewed_at;
};

/* What the queue says about the policy with the same index. */
struct slot {
    int64_t lineage;
    dr_wall_ms due_upto, next_at;
    bool is_halted;
    bool is_current; /* the queue has the same text */
};

struct dr_policy_runner {
    struct dr_policy_runner_config config;
    struct dr_context context; /* a copy, since a command changes its own */
    pthread_t thread;
    struct dr_bell bell;
    char machine[HOLDER_BYTES / 2], holder[HOLDER_BYTES];
    struct policy_watch watch;
    const struct dr_policy_set *set;
    struct slot *slot;
    int64_t term, row_version;
    uint64_t queue_version;
    bool must_publish, must_refresh, has_claimed;
    dr_mono_ms resync_at;
    int loading_rounds;
    struct dr_arena *arena; /* owns `open` */
    struct dr_policy_run_list open;
    struct planner planner[PLANNERS_MAX];
    pthread_mutex_t mutex; /* for these two */
    json_t *workable;      /* the ids of the operations that a command may work on */
    struct dr_policy_progress progress;
};

static atomic_bool has_stragglers;

bool dr_policy_has_stragglers(void)
{
    return atomic_load(&has_stragglers);
}

/* --- planners --------------------------------------------------------------------------------- */

static void *planner_main(void *arg)
{
    struct planner *p = arg;
    struct dr_err err = {0};
    if (dr_policy_attempt_run(&p->runner->config, p->attempt, &err) != DR_OK) {
        dr_log_err(p->runner->config.log, DR_LOG_WARN, "a policy's run could not be recorded",
                   &err);
    }
    atomic_store(&p->is_done, true);
    dr_bell_ring(&p->runner->bell);
    return NULL;
}

/* Returns how many are still at work. */
static unsigned collect_planners(struct dr_policy_runner *r)
{
    unsigned count = 0;
    for (struct planner *p = r->planner; p < r->planner + PLANNERS_MAX; p++) {
        if (p->attempt != NULL && atomic_load(&p->is_done)) {
            (void)pthread_join(p->thread, NULL);
            dr_policy_attempt_destroy(p->attempt);
            p->attempt = NULL;
            r->must_refresh = true;
        }
        count += p->attempt != NULL;
    }
    return count;
}

static enum dr_code maintain_planner(struct dr_queue *q, struct planner *p, struct dr_err *err)
{
    char span[DR_NAME_BYTES];
    struct dr_err why = {0};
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
    return p->attempt != NULL && !p->is_given_up;
}

/* NULL if all are taken, or the policy's store has its share. */
static struct planner *free_planner(struct dr_policy_runner *r, const struct dr_policy *policy)
{
    struct planner *found = NULL;
    unsigned count = 0;
    for (struct planner *p = r->planner; p < r->planner + PLANNERS_MAX; p++) {
        found = p->attempt == NULL ? p : found;
        count += p->attempt != NULL && json_equal(json_object_get(p->attempt->policy.keys, "store"),
                                                  json_object_get(policy->keys, "store")) != 0;
    }
    return count < PLANNERS_PER_STORE ? found : NULL;
}

static bool is_abandoned(const struct dr_policy_runner *r, const struct dr_policy_run *run)
{
    const size_t bytes = strlen(r->machine);
    for (const struct planner *p = r->planner; p < r->planner + PLANNERS_MAX; p++) {
        if (p->attempt != NULL && p->attempt->run_id == run->id) {
            return false;
        }
    }
    if (strncmp(run->holder, r->machine, bytes) == 0) {
        const pid_t pid = (pid_t)strtol(run->holder + bytes, NULL, 10);
        if (pid == getpid() || (pid > 0 && kill(pid, 0) != 0 && errno == ESRCH)) {
            return true;
        }
    }
    return llabs(dr_queue_now(r->config.queue) - run->seen_at) > SILENT_MS;
}

/* --- what the queue says ---------------------------------------------------------------------- */

static void use_set(struct dr_policy_runner *r, const struct dr_policy_set *set)
{
    dr_free(r->slot);
    r->slot = set == NULL ? NULL : dr_calloc(set->count + 1, sizeof *r->slot);
    r->set = set;
    r->row_version = 0;
    r->resync_at = 0;
    r->must_refresh = true;
}

static void take_row(struct dr_policy_runner *r, const struct dr_policy_row *row)
{
    const struct dr_policy *p = dr_policy_find(r->set, row->name);
    r->row_version = row->version > r->row_version ? row->version : r->row_version;
    if (p == NULL) {
        return;
    }
    struct slot *s = &r->slot[p - r->set->at];
    *s = (struct slot){.lineage = row->lineage,
                       .due_upto = row->due_upto,
                       .next_at = dr_cron_next(&p->cron, p->zone, row->due_upto),
                       .is_halted = policy_is_halted(row),
                       .is_current = !row->is_removed &&
                                     (p->job[0] == '\0' || strcmp(row->job, p->job) == 0)};
    if (!s->is_current && r->resync_at == 0) { /* usually a command has seen an edit first */
        r->resync_at = dr_mono_now() + RESYNC_MS;
    }
}

static enum dr_code refresh(struct dr_policy_runner *r, struct dr_err *err)
{
    struct dr_queue *q = r->config.queue;
    struct dr_policy_rows rows = {0};
    uint64_t version = 0;
    DR_TRY(dr_queue_version(q, &version, err));
    if (version == r->queue_version && !r->must_refresh) {
        return DR_OK;
    }
    r->queue_version = version;
    r->must_refresh = true; /* until all has been read */
    dr_arena_reset(r->arena);
    r->open = (struct dr_policy_run_list){0};
    DR_TRY(dr_policy_check_restored(q, err));
    DR_TRY(dr_policy_settle_open(q, r->arena, &r->open, err));
    DR_TRY(dr_queue_policies(q, NULL, r->row_version, r->arena, &rows, err));
    for (size_t i = 0; i < rows.count; i++) {
        take_row(r, &rows.at[i]);
    }
    r->must_refresh = false;
    return DR_OK;
}

/* --- starting --------------------------------------------------------------------------------- */

static enum dr_code set_due_upto(void *arg, struct dr_policy_change *c, struct dr_err *err)
{
    const dr_wall_ms *from_and_to = arg;
    c->is_changed = c->policy.lineage != 0 && c->policy.due_upto == from_and_to[0];
    c->policy.due_upto = from_and_to[1];
    return DR_OK;
}

static enum dr_code move_due_upto(struct dr_policy_runner *r, size_t i, dr_wall_ms to,
                                  struct dr_err *err)
{
    dr_wall_ms from_and_to[] = {r->slot[i].due_upto, to};
    int64_t no_run = 0;
    r->has_claimed = true;
    return dr_policy_change(r->config.queue, r->set->at[i].name, &no_run, set_due_upto, from_and_to,
                            err);
}

static enum dr_code launch(struct dr_policy_runner *r, struct planner *p, struct policy_attempt *t,
                           struct dr_err *err)
{
    r->has_claimed = true;
    enum dr_code rc = dr_policy_attempt_claim(r->config.queue, t, err);
    if (t->run_id == 0) {
        dr_policy_attempt_destroy(t);
        return rc;
    }
    if (r->config.set != NULL) {
        (void)pthread_mutex_lock(&r->mutex);
        (void)json_array_append_new(r->progress.started, json_integer(t->run_id));
        (void)pthread_mutex_unlock(&r->mutex);
    }
    p->runner = r;
    p->attempt = t;
    p->is_given_up = false;
    p->began_at = p->renewed_at = dr_mono_now();
    atomic_store(&p->is_done, false);
    if (pthread_create(&p->thread, NULL, planner_main, p) != 0) {
        p->attempt = NULL;
        dr_policy_attempt_destroy(t);
        return dr_fail(err, DR_NOMEM, "cannot start a thread for a policy's plan");
    }
    dr_fault_point("policy.launched");
    return DR_OK;
}

/* `open` is its run that has no operation yet, or NULL. */
static enum dr_code start_policy(struct dr_policy_runner *r, size_t i,
                                 const struct dr_policy_run *open, dr_wall_ms now,
                                 struct dr_err *err)
{
    const struct dr_policy *policy = &r->set->at[i];
    const struct slot *s = &r->slot[i];
    struct planner *p = free_planner(r, policy);
    bool has_run = false;
    if (p == NULL) {
        return DR_OK;
    }
    const dr_wall_ms due_at = dr_cron_last(&policy->cron, policy->zone, s->due_upto, now);
    enum dr_code rc =
        due_at == 0 ? DR_OK
                    : dr_queue_has_policy_run(r->config.queue, s->lineage, due_at, &has_run, err);
    if (rc != DR_OK || has_run) { /* the clock has come to this time a second time */
        return has_run ? move_due_upto(r, i, due_at, err) : rc;
    }
    struct policy_attempt *t = dr_policy_attempt_create(policy, r->holder);
    if (t == NULL) {
        return dr_fail_text(err);
    }
    t->due_at = due_at;
    t->abandoned_tries = open != NULL && open->status == DR_RUN_PLANNING ? open->tries : 0;
    return launch(r, p, t, err);
}

static enum dr_code consider(struct dr_policy_runner *r, size_t i, dr_wall_ms now,
                             struct dr_err *err)
{
    const struct slot *s = &r->slot[i];
    const struct dr_policy_run *open = NULL;
    if (!s->is_current || s->is_halted || !r->set->at[i].is_enabled) {
        return DR_OK;
    }
    if (now != 0 && s->due_upto > now + DR_DAY_MS) { /* the clock was far ahead */
        return move_due_upto(r, i, dr_policy_minute_before(now), err);
    }
    for (const struct dr_policy_run *run = r->open.at; run < r->open.at + r->open.count; run++) {
        if (run->lineage != s->lineage || run->status == DR_RUN_WAITING) {
            continue;
        }
        if (run->status == DR_RUN_BLOCKED && s->next_at <= now) {
            return dr_policy_end_outage(r->config.queue, run->op_id, &r->has_claimed, err);
        }
        if (run->op_id != 0 || (run->status == DR_RUN_PLANNING && !is_abandoned(r, run))) {
            return DR_OK;
        }
        open = run;
    }
    return open != NULL || s->next_at <= now ? start_policy(r, i, open, now, err) : DR_OK;
}

static bool is_wanted(const struct dr_policy_runner *r, size_t i)
{
    return r->config.name == NULL || strcmp(r->config.name, r->set->at[i].name) == 0;
}

static enum dr_code start_due(struct dr_policy_runner *r, struct dr_err *err)
{
    const dr_wall_ms now = r->config.set != NULL ? r->config.due_at : dr_queue_now(r->config.queue);
    enum dr_code rc = refresh(r, err);
    for (size_t i = 0; rc == DR_OK && r->set != NULL && i < r->set->count; i++) {
        rc = is_wanted(r, i) ? consider(r, i, now, err) : DR_OK;
    }
    r->must_refresh = r->must_refresh || r->has_claimed;
    return rc;
}

/* --- rounds ----------------------------------------------------------------------------------- */

static enum dr_code lead(struct dr_policy_runner *r, int64_t term, struct dr_err *err)
{
    if (r->must_publish || term != r->term ||
        (r->resync_at != 0 && dr_mono_now() >= r->resync_at)) {
        r->must_publish = true;
        r->term = term;
        DR_TRY(dr_policy_watch_publish(&r->watch, &r->config, err));
        use_set(r, r->watch.set);
        r->must_publish = false;
    }
    return r->set != NULL ? start_due(r, err) : DR_OK;
}

static enum dr_code daemon_round(struct dr_policy_runner *r, struct dr_err *err)
{
    if (dr_policy_watch_look(&r->watch, &r->config)) {
        r->set = NULL;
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

/* A follower waits for the leader, but not for long: the leader may have another file. */
static void tell_loaded(struct dr_policy_runner *r)
{
    struct dr_err ignored = {0};
    if (r->config.is_loading == NULL || !atomic_load(r->config.is_loading) ||
        !r->watch.has_looked) {
        return;
    }
    bool is_loaded = !r->must_publish || r->watch.set == NULL;
    if (!is_loaded && !dr_queue_is_leader(r->config.queue)) {
        is_loaded =
            dr_policy_is_recorded(r->config.queue, r->watch.set, &is_loaded, &ignored) == DR_OK &&
            (is_loaded || ++r->loading_rounds >= LOADING_ROUNDS_MAX);
    }
    atomic_store(r->config.is_loading, !is_loaded);
}

/* The command can reach such a store, also if the run is of another file or a newer one. */
static bool has_store_of(const struct dr_policy_set *set, const struct dr_policy_run *run)
{
    DR_AUTO(json) json_t *keys = dr_policy_parse_stored(run->text);
    bool has = false;
    for (size_t i = 0; !has && i < set->count; i++) {
        DR_AUTO(json) json_t *own = dr_policy_parse_stored(set->at[i].text);
        has = json_equal(json_object_get(own, "store"), json_object_get(keys, "store")) != 0;
    }
    return has;
}

static void tell_progress(struct dr_policy_runner *r, enum dr_code rc, const struct dr_err *err)
{
    json_t *active = json_array();
    json_t *workable = json_array();
    bool is_planning = r->has_claimed;
    for (const struct planner *p = r->planner; p < r->planner + PLANNERS_MAX; p++) {
        is_planning = is_planning || is_at_work(p);
    }
    for (const struct dr_policy_run *run = r->open.at; run < r->open.at + r->open.count; run++) {
        bool is_of_set = false;
        for (size_t i = 0; i < r->set->count; i++) {
            const bool is_planned = run->status == DR_RUN_PLANNING && !is_abandoned(r, run);
            is_of_set = is_of_set || r->slot[i].lineage == run->lineage;
            if (r->slot[i].lineage == run->lineage && is_wanted(r, i) &&
                (is_planned || run->status == DR_RUN_RUNNING)) {
                dr_json_push(&active, json_pack("{s:I, s:I}", "run", (json_int_t)run->id,
                                                "operation", (json_int_t)run->op_id));
            }
        }
        if (run->status == DR_RUN_RUNNING && (is_of_set || has_store_of(r->set, run))) {
            dr_json_push(&workable, json_integer(run->op_id));
        }
    }
    (void)pthread_mutex_lock(&r->mutex);
    json_decref(r->progress.active);
    json_decref(r->workable);
    r->progress.active = active;
    r->workable = workable;
    r->progress.is_planning = is_planning;
    r->progress.err = *err;
    r->progress.err.code = active == NULL || workable == NULL ? dr_fail_text(&r->progress.err) : rc;
    (void)pthread_mutex_unlock(&r->mutex);
}

static void *runner_main(void *arg)
{
    struct dr_policy_runner *r = arg;
    const bool is_daemon = r->config.set == NULL;
    do {
        struct dr_err err = {0};
        enum dr_code rc = DR_OK;
        r->has_claimed = false;
        (void)collect_planners(r);
        for (struct planner *p = r->planner; rc == DR_OK && p < r->planner + PLANNERS_MAX; p++) {
            rc = is_at_work(p) ? maintain_planner(r->config.queue, p, &err) : DR_OK;
        }
        if (rc == DR_OK) {
            rc = is_daemon ? daemon_round(r, &err) : start_due(r, &err);
        }
        tell_loaded(r);
        if (!is_daemon) {
            tell_progress(r, rc, &err);
        } else if (rc != DR_OK) {
            dr_log_err(r->config.log, DR_LOG_WARN, "policies are delayed", &err);
        }
    } while (dr_bell_wait(&r->bell, is_daemon ? DAEMON_ROUND_MS : COMMAND_ROUND_MS));
    return NULL;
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

/* Process numbers mean the same only on one host and in one container. */
static void name_holder(struct dr_policy_runner *r)
{
    char host[HOLDER_BYTES / 4] = "";
    struct stat space = {0};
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
    *out = NULL;
    r->config = *c;
    r->context = *c->context;
    r->config.context = &r->context;
    r->arena = dr_arena_create(POLICY_ARENA_BYTES);
    r->progress.is_planning = true;
    r->progress.started = json_array();
    dr_bell_init(&r->bell);
    (void)pthread_mutex_init(&r->mutex, NULL);
    name_holder(r);
    use_set(r, c->set);
    if (pthread_create(&r->thread, NULL, runner_main, r) != 0) {
        destroy(r);
        return dr_fail(err, DR_NOMEM, "cannot start a thread for the policies");
    }
    *out = r;
    return DR_OK;
}

static bool has_no_planner(void *arg)
{
    return collect_planners(arg) == 0;
}

void dr_policy_runner_stop(struct dr_policy_runner *r)
{
    if (r == NULL) {
        return;
    }
    dr_bell_close(&r->bell);
    (void)pthread_join(r->thread, NULL);
    if (has_no_planner(r) || dr_wait_ms(STOP_WAIT_MS, has_no_planner, r)) {
        destroy(r);
    } else {
        atomic_store(&has_stragglers, true);
    }
}
