/* SPDX-License-Identifier: Apache-2.0 */
/* What the report must say although no run shows it: missed due times, archives that outlive their
 * days, and what the last plan has found. Any thread. */
#include "engine/legal/legal_hold.h"
#include "management/policy/policy_private.h"

struct gap {
    dr_wall_ms first, last;
    json_int_t count;
};

/* The due times of the policy `text` after `since` that a run at `upto` is too late for: the next
 * one has come, or a day has passed. May add that policy to `set`. */
static struct gap find_gap(const struct policy_period *period, struct dr_policy_set *set,
                           const char *text, dr_wall_ms since, dr_wall_ms upto)
{
    struct gap gap = {};
    const struct dr_policy_row row = {.name = "", .text = text, .job = ""};
    if ((set->count == 0 || strcmp(set->at[set->count - 1].text, text) != 0) &&
        dr_policy_set_add_row(set, &row, &(struct dr_err){}) != DR_OK) {
        return gap;
    }
    const struct dr_policy *p = &set->at[set->count - 1];
    dr_wall_ms at = since < period->from ? period->from - 1 : since;
    while (p->is_enabled && p->zone != nullptr) {
        at = dr_cron_next(&p->cron, p->zone, at);
        if (at > period->to ||
            (at + DR_DAY_MS > upto && dr_cron_next(&p->cron, p->zone, at) > upto)) {
            break;
        }
        gap.first = gap.count++ == 0 ? at : gap.first;
        gap.last = at;
    }
    return gap;
}

/* The time of an edit between two runs is not known, so the schedule that misses less counts. */
static void add_gap(const struct policy_period *period, struct dr_policy_set *set,
                    const struct dr_policy_run *run, const struct dr_policy_run *next,
                    json_t *entry)
{
    const bool has_worked = run->is_success || strcmp(run->cause, DR_RUN_OUT_OF_TIME) == 0;
    const dr_wall_ms since = has_worked ? run->ended_at : run->started_at;
    const struct gap after = find_gap(period, set, next->text, since, next->started_at),
                     before = find_gap(period, set, run->text, since, next->started_at),
                     gap = before.count < after.count ? before : after;
    if (gap.count > 0) {
        dr_json_increase(entry, "missed", gap.count);
        (void)json_array_append_new(period->gaps,
                                    json_pack("{s:O, s:o, s:o, s:I}", "policy",
                                              json_object_get(entry, "name"), "first_due_at",
                                              dr_json_time(gap.first), "last_due_at",
                                              dr_json_time(gap.last), "missed", gap.count));
    }
}

enum dr_code dr_policy_report_gaps(struct dr_queue *q, const struct policy_period *period,
                                   json_t *entry, struct dr_err *err)
{
    DR_AUTO(policy_set) struct dr_policy_set *set = dr_policy_set_create();
    struct dr_policy_rows rows = {};
    struct dr_policy_run_list runs = {};
    struct dr_op op;
    json_int_t held = 0;
    DR_TRY(dr_queue_policies(q, dr_json_get_text(entry, "name"), 0, set->arena, &rows, err));
    if (rows.count == 0) {
        return DR_OK;
    }
    const struct dr_policy_run_filter filter = {.lineage = rows.at->lineage,
                                                .limit = DR_POLICY_RUNS_KEPT};
    const struct dr_policy_run start = {.text = rows.at->text,
                                        .cause = "",
                                        .started_at = rows.at->first_seen_at},
                               now = {.text = rows.at->text,
                                      .started_at = rows.at->is_removed ? 0 : dr_queue_now(q)},
                               *next = &now;
    DR_TRY(dr_queue_policy_runs(q, &filter, set->arena, &runs, err));
    for (size_t i = 0; i <= runs.count && i < DR_POLICY_RUNS_KEPT; i++) {
        const struct dr_policy_run *run = i < runs.count ? &runs.at[i] : &start;
        add_gap(period, set, run, next, entry);
        held += period->has_holds && run->op_id != 0 &&
                dr_queue_op(q, run->op_id, &op, nullptr) == DR_OK && !op.is_archive_expired &&
                op.archive_until != 0 &&
                dr_legal_hold_guard_archive(q, &op, &(struct dr_err){}) == DR_REFUSED;
        next = run;
    }
    DR_AUTO(json) json_t *facts = dr_policy_parse_stored(rows.at->facts);
    DR_TRY(dr_json_set(entry, "children", dr_json_share(facts, "approved"), err));
    DR_TRY(dr_json_set(entry, "undated", dr_json_share(facts, "undated"), err));
    return dr_json_set(entry, "archives_held", json_integer(held), err);
}
