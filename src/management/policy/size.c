/* SPDX-License-Identifier: Apache-2.0 */
/* Decides from a policy's earlier runs whether a plan is too large. Planning thread.
 *
 * A plan may have approve_factor times the most that a recent run had, for each due time since the
 * last success. A larger one waits for a person. Its items are still there the next night, when
 * that allowance has grown, so after a wait the limit is much tighter until somebody approves.
 * Before the first run the usual size is nothing, so that run waits too. */
#include <math.h>
#include <stdio.h>

#include "base/json_build.h"
#include "data/age.h"
#include "engine/plan/builder.h"
#include "management/policy/policy_private.h"

constexpr int RUNS_COMPARED = 30;
constexpr int RUNS_SEARCHED = 1000;
constexpr int PERIODS_MAX = 10000;
/* More items become due while a run waits, and two estimates of the same items differ. */
constexpr double COUNT_MARGIN = 1.1;
constexpr double ESTIMATE_MARGIN = 1.5;
/* a day without a time or a zone is due up to so much later */
constexpr int64_t LATE_MS = 2 * DR_DAY_MS;

struct history {
    const struct dr_policy *policy;
    struct dr_policy_run_list runs;   /* newest first */
    const struct dr_policy_run *last; /* the newest success or end of a run_time, or NULL */
    struct dr_cron cron;              /* its schedule, so that a new one raises no limit */
    double usual;                     /* the most that a run has planned or deleted */
    double usual_items;               /* the same, but a complete run counts by what it deleted */
};

static void raise_usual(struct history *h, const struct dr_policy_run *run)
{
    const int64_t size = run->planned > run->items ? run->planned : run->items;
    const int64_t items = run->status == DR_RUN_DONE ? run->items : size;
    h->usual = fmax(h->usual, (double)size);
    h->usual_items = fmax(h->usual_items, (double)items);
}

/* Sets h->cron to the schedule of the last success, or else to today's. */
static void choose_schedule(struct history *h)
{
    DR_AUTO(json) json_t *keys = nullptr;
    if (h->last != nullptr) {
        keys = dr_policy_parse_stored(h->last->text);
    }
    const char *schedule = dr_json_get_text(keys, "schedule");
    bool is_parsed = false;
    if (schedule != nullptr) {
        is_parsed = dr_cron_parse(schedule, &h->cron, nullptr) == DR_OK;
    }
    if (!is_parsed) {
        h->cron = h->policy->cron;
    }
}

/* Fills `h` from the queue, back to RUNS_COMPARED successes. The first run clears the backlog of
 * years, so a success counts only if there is an older one, or if it is the newest. */
static enum dr_code read_history(struct dr_queue *q, int64_t lineage, struct dr_arena *a,
                                 struct history *h, struct dr_err *err)
{
    struct dr_policy_run_filter filter = {.lineage = lineage, .limit = RUNS_COMPARED + 2};
    size_t successes = 0;
    size_t newest = 0; /* these are positions, because another page may move the list */
    size_t oldest = 0;
    for (size_t i = 0; successes <= RUNS_COMPARED; i++) {
        if (i == h->runs.count) {
            DR_TRY(dr_queue_policy_runs(q, &filter, a, &h->runs, err)); /* appends a page */
        }
        if (i == h->runs.count) {
            break;
        }
        const struct dr_policy_run *run = &h->runs.at[i];
        filter.before = run->id;
        if (!run->is_success && strcmp(run->cause, DR_RUN_OUT_OF_TIME) != 0) {
            continue;
        }
        if (successes == 0) {
            newest = i;
            raise_usual(h, run);
        } else {
            raise_usual(h, &h->runs.at[oldest]);
        }
        oldest = i;
        successes++;
    }
    if (successes > 0) {
        h->last = &h->runs.at[newest];
    }
    choose_schedule(h);
    return DR_OK;
}

/* Runs with nothing due say nothing about the usual size. After many of them, returns the size of
 * the last success that had items, or 0. */
static double recall_load(struct dr_queue *q, int64_t lineage, struct dr_arena *a)
{
    const struct dr_policy_run_filter filter = {.lineage = lineage, .limit = RUNS_SEARCHED};
    struct dr_policy_run_list runs = {};
    struct dr_err ignored = {};
    double items = 0;
    const enum dr_code rc = dr_queue_policy_runs(q, &filter, a, &runs, &ignored);
    if (rc != DR_OK) {
        return 0;
    }
    for (size_t i = 0; i < runs.count; i++) {
        if (!runs.at[i].is_success) {
            continue;
        }
        if (items > 0) {
            return items; /* this success is older, so those were not the backlog */
        }
        items = (double)runs.at[i].items;
    }
    return 0;
}

/* The due times since the last success, and at least 1. */
static double count_periods(const struct history *h, dr_wall_ms upto)
{
    const struct dr_zone *zone = h->policy->zone;
    dr_wall_ms at = upto;
    if (h->last != nullptr) {
        at = dr_cron_next(&h->cron, zone, h->last->started_at);
    }
    int periods = 1;
    while (periods < PERIODS_MAX) {
        at = dr_cron_next(&h->cron, zone, at);
        if (at > upto) {
            break;
        }
        periods++;
    }
    return periods;
}

/* Whether the plan has an item that the last success should have found. */
static bool is_backdated(const struct history *h, const struct dr_age *age)
{
    if (h->last == nullptr || age == nullptr || age->oldest_overdue == 0) {
        return false;
    }
    const bool was_due_then = age->oldest_overdue < h->last->cutoff - LATE_MS;
    const bool was_seen_then = age->oldest_overdue == h->last->oldest_overdue;
    return was_due_then && !was_seen_then;
}

/* Of the runs that were too large, and that nobody has approved. INFINITY if there are none. */
struct objections {
    double excess;  /* since the last success: the fewest items beyond the usual ones */
    double earlier; /* before it: the smallest plan */
};

/* A wait that only repeats an earlier one tells nothing new, unless it was rejected. */
static struct objections find_objections(const struct history *h)
{
    struct objections o = {.excess = INFINITY, .earlier = INFINITY};
    double oldest_excess = INFINITY;
    for (size_t i = 0; i < h->runs.count; i++) {
        const struct dr_policy_run *run = &h->runs.at[i];
        if (run->approved_by[0] != '\0' && run->op_id != 0) {
            break; /* that approval has settled all older ones */
        }
        if (strcmp(run->cause, POLICY_LARGER) != 0) {
            continue;
        }
        const bool is_before_last_success = h->last != nullptr && run > h->last;
        if (is_before_last_success) {
            o.earlier = fmin(o.earlier, (double)run->planned);
            continue;
        }
        const double excess = (double)run->planned - h->usual * count_periods(h, run->started_at);
        if (run->status == DR_RUN_REJECTED) {
            o.excess = fmin(o.excess, excess);
        }
        oldest_excess = excess;
    }
    o.excess = fmin(o.excess, oldest_excess);
    return o;
}

/* A copy of the job's "older_than" that selects items of any age. */
static json_t *any_age_of(const json_t *job)
{
    const json_t *given = json_object_get(job, "older_than");
    if (!json_is_object(given)) {
        return json_integer(0);
    }
    json_t *any_age = json_deep_copy(given);
    (void)json_object_del(any_age, "tenant");
    (void)json_object_del(any_age, "ages");
    dr_json_put(&any_age, "age", json_string("0"));
    return any_age;
}

/* What a young table's runs cannot tell, its younger items can: they become due at the rate at
 * which they came. Returns how many that makes since the last success, or 0. Asks the store. */
static double predict_load(const struct history *h, const struct dr_prepared *p,
                           const struct policy_verdict *v)
{
    if (h->usual > (double)h->policy->approve_above) {
        return 0; /* its runs can tell */
    }
    const struct dr_age *age = p->request->age;
    if (age == nullptr || age->oldest_overdue == 0 || h->last->cutoff == 0) {
        return 0;
    }
    if (age->now <= age->cutoff || is_backdated(h, age)) {
        return 0;
    }
    const struct policy_count all = dr_policy_count_with(v, p, "older_than", any_age_of(p->job));
    const double younger = fmax(0, (double)(all.due - v->count.due));
    const double since_last_success = fmax(0, (double)(age->cutoff - h->last->cutoff));
    const double kept_for = (double)(age->now - age->cutoff);
    return younger * since_last_success / kept_for;
}

/* After a wait, only the usual items of each missed time pass, and never so many that the unusual
 * ones could be among them. Negative if no plan passes. */
static double find_limit(const struct history *h, const struct objections *o, double usual,
                         double periods)
{
    const double above = (double)h->policy->approve_above;
    if (isfinite(o->excess)) {
        const double usual_since = usual * periods * 1.5;
        const double small_anyway = fmin(above, o->excess / 10);
        return fmin(fmax(usual_since, small_anyway), o->excess - 1);
    }
    const double for_one_period = usual * h->policy->approve_factor;
    const double for_all_periods = fmin(for_one_period * periods, o->earlier / 2);
    return fmax(fmax(above, for_one_period), for_all_periods);
}

/* The current run if a person has approved it, or NULL. */
static const struct dr_policy_run *find_approved_run(const struct history *h)
{
    const struct dr_policy_run *run = h->runs.at;
    const bool is_approved = h->runs.count > 0 && run->ended_at == 0 &&
                             run->approved_by[0] != '\0' && strcmp(run->job, h->policy->job) == 0;
    return is_approved ? run : nullptr;
}

/* The count that the person saw is the limit, whatever the runs before had. */
static void judge_approved(struct policy_verdict *v, int64_t approved)
{
    char digits[2][POLICY_COUNT_BYTES];
    v->pause_at =
        (int64_t)((double)approved * (v->count.is_exact ? COUNT_MARGIN : ESTIMATE_MARGIN));
    if (v->count.due > v->pause_at) {
        v->cause = POLICY_LARGER;
        (void)snprintf(v->reason, sizeof v->reason,
                       "the plan now has %s items, and %s were approved",
                       dr_policy_format_due(v->count, digits[0]),
                       dr_human_count((uint64_t)approved, digits[1], sizeof digits[1]));
    }
}

/* Whoever has written approve_above has decided that smaller runs need nobody. */
static void judge_first(struct policy_verdict *v, const struct dr_policy *policy,
                        const struct dr_prepared *p)
{
    const bool has_allowance = json_is_integer(json_object_get(policy->keys, "approve_above")) ||
                               dr_json_get_text(policy->keys, "approve_above") != nullptr;
    v->pause_at = has_allowance ? (int64_t)policy->approve_above : 0;
    if (v->pause_at > 0 && v->count.due <= v->pause_at) {
        return;
    }
    char digits[POLICY_COUNT_BYTES];
    DR_AUTO(str) struct dr_str text = {};
    dr_str_addf(&text, "this is its first run; the plan has %s items",
                dr_policy_format_due(v->count, digits));
    if (v->count.due > 0 && p->plan->total >= (uint64_t)v->count.due) {
        dr_str_addf(&text, " of about %s", dr_human_count(p->plan->total, digits, sizeof digits));
    }
    if (p->request->age != nullptr && p->request->age->cutoff > 0) {
        char time[POLICY_COUNT_BYTES];
        dr_str_addf(&text, ", all from %.10s or earlier",
                    dr_wall_text(p->request->age->cutoff, time, sizeof time));
    }
    v->cause = DR_POLICY_FIRST_RUN;
    dr_copy_text(v->reason, sizeof v->reason, dr_str_text(&text));
}

/* Sets v->cause and v->reason. */
static void await_approval_of_size(struct policy_verdict *v, const struct history *h,
                                   bool is_contested)
{
    char planned_digits[POLICY_COUNT_BYTES];
    const char *planned = dr_policy_format_due(v->count, planned_digits);
    char usual_digits[POLICY_COUNT_BYTES];
    const char *usual = dr_human_count((uint64_t)h->usual, usual_digits, sizeof usual_digits);
    v->cause = POLICY_LARGER;
    (void)snprintf(v->reason, sizeof v->reason,
                   "the plan has %s items, and the runs before had at most %s%s", planned, usual,
                   is_contested ? "; it may have items of a run that was not approved" : "");
}

enum dr_code dr_policy_judge_size(struct dr_queue *q, const struct dr_policy *policy,
                                  int64_t lineage, const struct dr_prepared *p,
                                  struct policy_verdict *v, struct dr_err *err)
{
    struct history h = {.policy = policy};
    DR_TRY(read_history(q, lineage, v->arena, &h, err));
    const struct dr_policy_run *approved = find_approved_run(&h);
    if (approved != nullptr && approved->allowed > 0) {
        judge_approved(v, approved->allowed);
        return DR_OK;
    }
    if (policy->approve_factor == 0) {
        return DR_OK;
    }
    if (!v->has_run && approved == nullptr) {
        judge_first(v, policy, p);
        return DR_OK;
    }
    const struct objections o = find_objections(&h);
    const bool is_contested = isfinite(o.excess);
    if (h.last == nullptr && !is_contested) {
        return DR_OK; /* there is nothing to compare it with */
    }
    const double due = (double)v->count.due;
    const double periods = count_periods(&h, dr_queue_now(q));
    double limit = find_limit(&h, &o, h.usual, periods);
    if (is_contested && (!v->count.is_exact || is_backdated(&h, p->request->age))) {
        limit = -INFINITY; /* its size cannot show that the contested items have gone */
    }

    double allowed = approved != nullptr ? 0 : -INFINITY; /* its items could not be counted */
    const bool has_objections = is_contested || isfinite(o.earlier);
    if (due > fmax(limit, allowed) && !has_objections) {
        /* The recent runs may have been too small to judge by. */
        double recalled = 0;
        if (h.usual == 0) {
            recalled = recall_load(q, lineage, v->arena);
        }
        const double predicted = predict_load(&h, p, v);
        allowed = fmax(predicted, recalled) * policy->approve_factor;
    }

    const double most = fmax(find_limit(&h, &o, h.usual_items, periods), allowed);
    v->pause_at = (int64_t)fmin(fmax(most, 1), (double)(INT64_MAX / 2));
    if (due > fmax(limit, allowed)) {
        await_approval_of_size(v, &h, is_contested);
    }
    return DR_OK;
}
