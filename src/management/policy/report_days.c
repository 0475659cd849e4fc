/* SPDX-License-Identifier: Apache-2.0 */
/* Sums up the runs by day. Any thread.
 *
 * A policy's backlog is what its latest plan found and its run has left. It stands until the next
 * plan, so a policy that fails or waits keeps its backlog on the chart. */
#include "base/json_build.h"
#include "base/units.h"
#include "engine/queue/policies.h"
#include "management/policy/report.h"

constexpr int PAGE_RUNS = 2000;
constexpr size_t BLOCK_BYTES = 65536;
constexpr size_t TEXT_BYTES = 32;

struct day {
    json_int_t runs, failed, items, backlog;
};

struct sums {
    dr_wall_ms from;
    int64_t count;
    struct day *day;
    json_t *covered; /* by policy: the first day whose backlog is known from a later run */
};

static bool add_run(struct sums *s, const struct dr_policy_run *run)
{
    const int64_t at = (run->started_at - s->from) / DR_DAY_MS;
    if (run->started_at < s->from || at >= s->count) {
        return true;
    }
    const bool is_undone = run->status == DR_RUN_ROLLED_BACK;
    s->day[at].runs++;
    s->day[at].failed += run->status == DR_RUN_FAILED || run->status == DR_RUN_BLOCKED;
    s->day[at].items += is_undone ? 0 : run->items;
    if (run->planned < 0 && run->status != DR_RUN_NOTHING_DUE) {
        return true;
    }
    const json_t *covered = json_object_get(s->covered, run->policy);
    const int64_t upto = covered == nullptr ? s->count : json_integer_value(covered);
    const int64_t left =
        run->status == DR_RUN_DONE ? 0 : run->planned - (is_undone ? 0 : run->items);
    for (int64_t i = at; i < upto && left > 0; i++) {
        s->day[i].backlog += left;
    }
    return at >= upto || json_object_set_new(s->covered, run->policy, json_integer(at)) == 0;
}

static enum dr_code add_runs(struct dr_queue *q, struct dr_policy_run_filter filter, struct sums *s,
                             struct dr_err *err)
{
    for (bool has_more = true; has_more;) {
        struct dr_policy_run_list runs = {};
        DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
        DR_TRY(dr_queue_policy_runs(q, &filter, arena, &runs, err));
        for (size_t i = 0; i < runs.count; i++) {
            if (!add_run(s, &runs.at[i])) {
                return dr_fail_text(err);
            }
            filter.before = runs.at[i].id;
        }
        has_more = runs.count == PAGE_RUNS;
    }
    return DR_OK;
}

/* A policy that has left the file has no backlog any more. */
static enum dr_code read_policies(struct dr_queue *q, const char *name, struct sums *s,
                                  int64_t *lineage_out, struct dr_err *err)
{
    struct dr_policy_rows rows = {};
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    DR_TRY(dr_queue_policies(q, name, 0, arena, &rows, err));
    if (name != nullptr && rows.count == 0) {
        return dr_fail(err, DR_NOT_FOUND, "there is no policy %.100s", name);
    }
    for (size_t i = 0; i < rows.count; i++) {
        *lineage_out = name != nullptr ? rows.at[i].lineage : 0;
        if (rows.at[i].is_removed) {
            DR_TRY(dr_json_set(s->covered, rows.at[i].name, json_integer(0), err));
        }
    }
    return DR_OK;
}

enum dr_code dr_policy_days(struct dr_queue *q, const struct dr_policy_days_query *query,
                            json_t **out, struct dr_err *err)
{
    const int64_t east_ms = (int64_t)query->east_minutes * 60 * 1000;
    const int64_t first = (dr_queue_now(q) + east_ms) / DR_DAY_MS - query->count + 1;
    DR_AUTO(free) struct day *day = dr_calloc(query->count, sizeof *day);
    DR_AUTO(json) json_t *covered = json_object();
    struct sums s = {
        .from = first * DR_DAY_MS - east_ms, .count = query->count, .day = day, .covered = covered};
    *out = nullptr;
    struct dr_policy_run_filter filter = {.since = s.from, .limit = PAGE_RUNS};
    DR_AUTO(json) json_t *days = json_array();
    DR_TRY(read_policies(q, query->name, &s, &filter.lineage, err));
    DR_TRY(add_runs(q, filter, &s, err));
    for (int64_t i = 0; i < s.count; i++) {
        char text[TEXT_BYTES];
        const struct day *d = &s.day[i];
        dr_json_push(&days, json_pack("{s:s#, s:I, s:I, s:I, s:I}", "day",
                                      dr_wall_text((first + i) * DR_DAY_MS, text, sizeof text),
                                      (int)sizeof "2026-01-31" - 1, "runs", d->runs, "failed",
                                      d->failed, "items", d->items, "backlog", d->backlog));
    }
    *out = json_pack("{s:O}", "days", days);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}
