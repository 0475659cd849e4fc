/* SPDX-License-Identifier: Apache-2.0 */
/* Decides from a policy's earlier runs whether a plan is too large. Planning thread. */
#include <math.h>
#include <stdio.h>

#include "base/json_build.h"
#include "data/age.h"
#include "management/policy/policy_private.h"

enum { RUNS_COMPARED = 30, RUNS_SEARCHED = 1000, PERIODS_MAX = 10000, COUNT_BYTES = 32 };
enum { LATE_MS = 2 * DR_DAY_MS }; /* a day without a time or a zone is due up to so much later */

struct history {
    const struct dr_policy *policy;
    struct dr_policy_run_list runs;   /* newest first */
    const struct dr_policy_run *last; /* the newest success or end of a run_time, or NULL */
    struct dr_cron cron;              /* its schedule, so that a new one raises no limit */
    double usual, usual_items;        /* the most that a run has planned or deleted; deleted */
};

static void take_success(struct history *h, const struct dr_policy_run *run)
{
    const int64_t size = run->planned > run->items ? run->planned : run->items;
    h->usual = fmax(h->usual, (double)size);
    h->usual_items = fmax(h->usual_items, (double)(run->status == DR_RUN_DONE ? run->items : size));
}

/* The first run clears the backlog of years, so it counts only as long as it is the only one. */
static enum dr_code read_history(struct dr_queue *q, int64_t lineage, struct dr_arena *a,
                                 struct history *h, struct dr_err *err)
{
    struct dr_policy_run_filter filter = {.lineage = lineage, .limit = RUNS_COMPARED + 2};
    size_t successes = 0, newest = 0, oldest = 0;
    for (size_t i = 0; successes <= RUNS_COMPARED; i++) {
        DR_TRY(i < h->runs.count ? DR_OK : dr_queue_policy_runs(q, &filter, a, &h->runs, err));
        if (i == h->runs.count) {
            break;
        }
        filter.before = h->runs.at[i].id;
        if (h->runs.at[i].is_success || strcmp(h->runs.at[i].cause, DR_RUN_OUT_OF_TIME) == 0) {
            newest = successes++ == 0 ? i : newest;
            take_success(h, &h->runs.at[successes == 1 ? i : oldest]);
            oldest = i;
        }
    }
    h->last = successes > 0 ? &h->runs.at[newest] : NULL;
    DR_AUTO(json) json_t *keys = h->last != NULL ? dr_policy_parse_stored(h->last->text) : NULL;
    const char *schedule = dr_json_get_text(keys, "schedule");
    if (schedule == NULL || dr_cron_parse(schedule, &h->cron, NULL) != DR_OK) {
        h->cron = h->policy->cron;
    }
    return DR_OK;
}

/* Runs with nothing due say nothing about the usual size. After many of them, returns the size of
 * the last success that had items, or 0. */
static double recall_load(struct dr_queue *q, int64_t lineage, struct dr_arena *a)
{
    const struct dr_policy_run_filter filter = {.lineage = lineage, .limit = RUNS_SEARCHED};
    struct dr_policy_run_list runs = {0};
    struct dr_err ignored = {0};
    double items = 0;
    if (dr_queue_policy_runs(q, &filter, a, &runs, &ignored) != DR_OK) {
        return 0;
    }
    for (size_t i = 0; i < runs.count; i++) {
        if (runs.at[i].is_success && items > 0) {
            return items;
        }
        items = runs.at[i].is_success ? (double)runs.at[i].items : items;
    }
    return 0; /* it was the backlog */
}

/* The due times since the last success, and at least 1. */
static double count_periods(const struct history *h, dr_wall_ms upto)
{
    const struct dr_zone *zone = h->policy->zone;
    dr_wall_ms at = h->last != NULL ? dr_cron_next(&h->cron, zone, h->last->started_at) : upto;
    int periods = 1;
    while (periods < PERIODS_MAX && (at = dr_cron_next(&h->cron, zone, at)) <= upto) {
        periods++;
    }
    return periods;
}

/* Whether the plan has an item that the last success should have found. */
static bool is_backdated(const struct history *h, const struct dr_age *age)
{
    return h->last != NULL && age != NULL && age->oldest_overdue != 0 &&
           age->oldest_overdue < h->last->cutoff - LATE_MS &&
           age->oldest_overdue != h->last->oldest_overdue;
}

/* Of the runs that were too large, and that nobody has approved. INFINITY if there are none. */
struct objections {
    double excess;  /* since the last success: the fewest items beyond the usual ones */
    double earlier; /* before it: the smallest plan */
};

/* A wait that only repeats an earlier one tells nothing new, unless it was rejected. */
static struct objections find_objections(const struct history *h)
{
    struct objections o = {INFINITY, INFINITY};
    double first = INFINITY;
    for (const struct dr_policy_run *run = h->runs.at; run < h->runs.at + h->runs.count; run++) {
        if (run->approved_by[0] != '\0' && run->op_id != 0) {
            break;
        }
        if (strcmp(run->cause, POLICY_LARGER) != 0) {
            continue;
        }
        if (h->last != NULL && run > h->last) {
            o.earlier = fmin(o.earlier, (double)run->planned);
        } else {
            first = (double)run->planned - h->usual * count_periods(h, run->started_at);
            o.excess = run->status == DR_RUN_REJECTED ? fmin(o.excess, first) : o.excess;
        }
    }
    o.excess = fmin(o.excess, first);
    return o;
}

/* What a young table's runs cannot tell, its younger items can: they become due at the rate at
 * which they came. Returns how many that makes since the last success, or 0. */
static double predict_load(const struct history *h, const struct dr_prepared *p,
                           const struct policy_verdict *v)
{
    const struct dr_age *age = p->request->age;
    if (h->usual > (double)h->policy->approve_above || age == NULL || age->oldest_overdue == 0 ||
        h->last->cutoff == 0 || age->now <= age->cutoff || is_backdated(h, age)) {
        return 0;
    }
    json_t *any_age = json_deep_copy(json_object_get(p->job, "older_than"));
    if (json_is_object(any_age)) {
        (void)json_object_del(any_age, "tenant");
        (void)json_object_del(any_age, "ages");
        dr_json_put(&any_age, "age", json_string("0"));
    } else {
        json_decref(any_age);
        any_age = json_integer(0);
    }
    const int64_t younger = dr_policy_count_with(v, p, "older_than", any_age).due - v->count.due;
    return fmax(0, (double)younger) * fmax(0, (double)(age->cutoff - h->last->cutoff)) /
           (double)(age->now - age->cutoff);
}

/* After a wait, only the usual items of each missed time pass, and never so many that the unusual
 * ones could be among them. Negative if no plan passes. */
static double find_limit(const struct history *h, const struct objections *o, double usual,
                         double periods)
{
    const double above = (double)h->policy->approve_above;
    const double single = usual * h->policy->approve_factor;
    if (isfinite(o->excess)) {
        return fmin(fmax(usual * periods * 1.5, fmin(above, o->excess / 10)), o->excess - 1);
    }
    return fmax(fmax(above, single), fmin(single * periods, o->earlier / 2));
}

enum dr_code dr_policy_judge_size(struct dr_queue *q, const struct dr_policy *policy,
                                  int64_t lineage, const struct dr_prepared *p,
                                  struct policy_verdict *v, struct dr_err *err)
{
    char planned[COUNT_BYTES], usual[COUNT_BYTES];
    struct history h = {.policy = policy};
    const enum dr_code rc = read_history(q, lineage, v->arena, &h, err);
    const struct objections o = find_objections(&h);
    const bool is_contested = isfinite(o.excess);
    DR_TRY(rc);
    if (h.last == NULL && !is_contested) {
        return DR_OK;
    }
    const struct dr_policy_run *run = h.runs.at;
    const bool is_approved =
        run->ended_at == 0 && run->approved_by[0] != '\0' && strcmp(run->job, policy->job) == 0;
    const double due = (double)v->count.due;
    const double periods = count_periods(&h, dr_queue_now(q));
    const bool is_in_doubt =
        is_contested && (!v->count.is_exact || is_backdated(&h, p->request->age));
    const double limit = is_in_doubt ? -INFINITY : find_limit(&h, &o, h.usual, periods);
    double allowed = is_approved ? (double)run->allowed : -INFINITY;
    if (due > fmax(limit, allowed) && !is_contested && !isfinite(o.earlier)) {
        const double recalled = h.usual == 0 ? recall_load(q, lineage, v->arena) : 0;
        allowed = fmax(predict_load(&h, p, v), recalled) * policy->approve_factor;
    }
    const double most = fmax(find_limit(&h, &o, h.usual_items, periods), allowed);
    v->pause_at = (int64_t)fmin(fmax(most, 1), (double)(INT64_MAX / 2));
    if (due > fmax(limit, allowed)) {
        v->cause = POLICY_LARGER;
        (void)snprintf(v->reason, sizeof v->reason,
                       "the plan has %s items, and the runs before had at most %s%s",
                       due < 0 ? "uncounted"
                               : dr_human_count((uint64_t)due, planned, sizeof planned),
                       dr_human_count((uint64_t)h.usual, usual, sizeof usual),
                       is_contested ? "; it may have items of a run that was not approved" : "");
    }
    return DR_OK;
}
