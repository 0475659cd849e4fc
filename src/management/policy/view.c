/* SPDX-License-Identifier: Apache-2.0 */
/* Policies and their runs as JSON, from the queue alone. Any thread. */
#include <math.h>
#include <stdio.h>

#include "base/fault.h"
#include "base/hash.h"
#include "base/json_build.h"
#include "base/words.h"
#include "engine/operation/question.h"
#include "engine/operation/show.h"
#include "management/policy/policy_private.h"

static json_t *text_json(const char *text)
{
    return dr_show_text_json(text != nullptr && text[0] != '\0' ? text : nullptr);
}

static json_t *stored_json(const char *text)
{
    return text[0] == '\0' ? json_null() : dr_policy_parse_stored(text);
}

static json_t *number_json(int64_t n, bool is_known)
{
    return is_known ? json_integer(n) : json_null();
}

enum dr_code dr_policy_fail_unknown(const char *name, struct dr_err *err)
{
    return dr_fail(err, DR_NOT_FOUND, "there is no policy \"%.100s\"; see drover policy list",
                   name);
}

/* --- runs ------------------------------------------------------------------------------------- */

/* `open` has the present counts of the runs that have not ended. */
static json_t *run_json(const struct dr_policy_run *run, const struct dr_policy_run_list *open)
{
    for (size_t i = 0; run->ended_at == 0 && i < open->count; i++) {
        run = open->at[i].id == run->id && open->at[i].op_id != 0 ? &open->at[i] : run;
    }
    json_t *j = json_pack("{s:I, s:o, s:s, s:o, s:s}", "id", (json_int_t)run->id, "policy",
                          text_json(run->policy), "trigger", run->is_manual ? "manual" : "schedule",
                          "by", text_json(run->by), "status", dr_run_status_name(run->status));
    dr_json_put(&j, "succeeded", json_boolean(run->is_success));
    dr_json_put(&j, "due_at", dr_json_time(run->due_at));
    dr_json_put(&j, "started_at", dr_json_time(run->started_at));
    dr_json_put(&j, "ended_at", dr_json_time(run->ended_at));
    dr_json_put(&j, "cause", text_json(run->cause));
    dr_json_put(&j, "code", text_json(run->code));
    dr_json_put(&j, "reason", text_json(run->reason));
    dr_json_put(&j, "operation", number_json(run->op_id, run->op_id != 0));
    dr_json_put(&j, "cutoff", dr_json_time(run->cutoff));
    dr_json_put(&j, "oldest_overdue", dr_json_time(run->oldest_overdue));
    dr_json_put(&j, "planned", number_json(run->planned, run->planned >= 0));
    dr_json_put(&j, "items", json_integer(run->items));
    dr_json_put(&j, "held", json_integer(run->held));
    dr_json_put(&j, "approved_by", text_json(run->approved_by));
    dr_json_put(&j, "text", stored_json(run->text));
    return j;
}

static enum dr_code read_runs(struct dr_queue *q, const struct dr_policy_runs_query *query,
                              struct dr_arena *a, struct dr_policy_run_list *out,
                              struct dr_err *err)
{
    struct dr_policy_rows rows = {};
    struct dr_policy_run_filter filter = {
        .since = query->since, .before = query->before, .limit = query->limit};
    if (query->name != nullptr) {
        DR_TRY(dr_queue_policies(q, query->name, 0, a, &rows, err));
        if (rows.count == 0) {
            return dr_policy_fail_unknown(query->name, err);
        }
        filter.lineage = rows.at->lineage;
    }
    return dr_queue_policy_runs(q, &filter, a, out, err);
}

enum dr_code dr_policy_runs(struct dr_queue *q, const struct dr_policy_runs_query *query,
                            json_t **out, struct dr_err *err)
{
    struct dr_policy_run_list open = {};
    struct dr_policy_run_list runs = {};
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(POLICY_ARENA_BYTES);
    *out = nullptr;
    DR_TRY(dr_policy_check_restored(q, err));
    DR_TRY(dr_policy_settle_open(q, a, &open, err));
    dr_fault_point("policy.runs");
    DR_TRY(read_runs(q, query, a, &runs, err));
    json_t *list = json_array();
    for (size_t i = 0; i < runs.count; i++) {
        dr_json_push(&list, run_json(&runs.at[i], &open));
    }
    *out = json_pack("{s:o}", "runs", list);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_policy_events(struct dr_queue *q, dr_wall_ms since, json_t **out,
                              struct dr_err *err)
{
    const struct dr_policy_run_list none = {};
    struct dr_policy_run_list runs = {};
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(DR_URL_BYTES);
    enum dr_code rc = dr_queue_troubled_policy_runs(q, since, a, &runs, err);
    *out = rc == DR_OK ? json_array() : nullptr;
    for (size_t i = 0; rc == DR_OK && i < runs.count; i++) {
        const struct dr_policy_run *run = &runs.at[i];
        const bool has_failed = run->status == DR_RUN_FAILED;
        const char *event = has_failed ? "policy_failed" : "policy_waiting";
        const char *text = dr_arena_printf(
            a, "Policy %s %s: %s", run->policy,
            has_failed ? "could not be planned" : "is waiting for approval", run->reason);
        json_t *shown = run_json(run, &none);
        (void)json_object_del(shown, "text"); /* a selection can name people */
        dr_json_push(out, json_pack("{s:o, s:s, s:o, s:o}", "id",
                                    json_sprintf("%s-%lld-%lld", event, (long long)run->id,
                                                 (long long)run->seen_at),
                                    "event", event, "text", text_json(text), "run", shown));
    }
    return rc == DR_OK && *out == nullptr ? dr_fail_text(err) : rc;
}

/* --- policies --------------------------------------------------------------------------------- */

void dr_policy_tell_edit(const struct policy_edit *e, char reason_out[DR_REASON_BYTES])
{
    const char *effect = "may delete more than before";
    if (e->scope == POLICY_WEAKER) {
        effect = "weakens a safeguard";
    } else if (dr_starts_with(e->key, "tier_")) {
        effect = "changes what the cold tier keeps";
    }
    (void)snprintf(reason_out, DR_REASON_BYTES, "the edit of \"%s\" %s", e->key, effect);
}

/* Only a run asks the store, so the last one tells what is known about the edit. Until then a
 * shorter age is taken to select more, and another condition is left open. */
static void describe_edit(const struct dr_policy_row *row, const struct dr_policy_run *last,
                          struct policy_approval *out)
{
    const struct policy_edit e = dr_policy_compare(row->accepted, row->job);
    const bool is_same = last->id != 0 && strcmp(last->job, row->job) == 0;
    const bool is_judged =
        is_same && last->ended_at != 0 && strcmp(last->cause, POLICY_WIDENED) == 0;
    if (e.scope == POLICY_TO_ASK && !is_judged && (is_same || !e.has_wider_age)) {
        out->cause = POLICY_UNCHECKED;
        out->is_optional = is_same && (last->op_id != 0 || last->is_success);
        (void)snprintf(out->reason, sizeof out->reason,
                       "only if the edit of \"%s\" selects more items, which each run checks",
                       e.key);
    } else if (e.scope != POLICY_NARROWER) {
        out->cause = POLICY_WIDENED;
        dr_policy_tell_edit(&e, out->reason);
    }
}

void dr_policy_approval_of(const struct dr_policy_row *row, const struct dr_policy_run *last,
                           struct policy_approval *out)
{
    *out = (struct policy_approval){.has_run = last->id != 0 && last->status == DR_RUN_WAITING};
    out->job = out->has_run ? last->job : row->job;
    if (out->has_run) {
        out->cause = last->cause;
        dr_copy_text(out->reason, sizeof out->reason, last->reason);
    } else {
        describe_edit(row, last, out);
    }
    const int64_t shown[] = {row->lineage, out->has_run ? last->id : 0,
                             out->has_run ? last->planned : 0};
    uint64_t hash = dr_fnv1a(DR_FNV_START, out->job, strlen(out->job));
    hash = dr_fnv1a(hash, shown, sizeof shown);
    hash = dr_fnv1a(hash, row->facts, out->has_run ? strlen(row->facts) : 0);
    (void)snprintf(out->id, sizeof out->id, "%08x", (unsigned)(hash ^ hash >> 32));
}

static json_t *approval_json(const struct dr_policy_row *row, const struct dr_policy_run *last,
                             bool is_optional)
{
    struct policy_approval a;
    dr_policy_approval_of(row, last, &a);
    if (a.cause == nullptr || a.is_optional != is_optional) {
        return json_null();
    }
    DR_AUTO(json) json_t *question = dr_question_of_policy(row->name, a.id);
    return json_pack("{s:s, s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "id", a.id, "cause", a.cause,
                     "reason", text_json(a.reason), "run", number_json(last->id, a.has_run),
                     "planned", number_json(last->planned, a.has_run && last->planned >= 0),
                     "since", dr_json_time(row->waiting_since), "accepted",
                     stored_json(row->accepted), "proposed", stored_json(a.job), "question",
                     dr_question_show(question, ""));
}

/* By the schedule, one run may fail as long as the next follows within a day. */
static bool is_late(const struct dr_policy *p, const struct dr_policy_row *row, dr_wall_ms since,
                    uint64_t limit_ms, dr_wall_ms now)
{
    since = since > row->first_seen_at ? since : row->first_seen_at;
    if (limit_ms != DR_POLICY_BY_SCHEDULE || !p->is_enabled) {
        return p->is_enabled && limit_ms != 0 && now - since > (dr_wall_ms)limit_ms;
    }
    const dr_wall_ms first = dr_cron_next(&p->cron, p->zone, since);
    const dr_wall_ms second = dr_cron_next(&p->cron, p->zone, first);
    return now > (second < first + DR_DAY_MS ? second : first + DR_DAY_MS) + DR_HOUR_MS +
                     (dr_wall_ms)p->run_ms;
}

static const char *state_of(const struct dr_policy *p, const struct dr_policy_row *row,
                            const struct dr_policy_run *last)
{
    if (!p->is_enabled) {
        return "disabled";
    }
    if (policy_is_halted(row)) {
        return policy_is_suspended(row) ? "suspended" : "paused";
    }
    if (last->id == 0 || last->ended_at != 0) {
        return "active";
    }
    return last->status == DR_RUN_WAITING ? "waiting" : "running";
}

static json_t *target_json(const json_t *keys)
{
    static const char *const names[] = {"table", "collection", "collections",
                                        "match", "prefixes",   "database"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const json_t *value = json_object_get(keys, names[i]);
        const char *first =
            json_string_value(json_is_array(value) ? json_array_get(value, 0) : value);
        if (first != nullptr) {
            return json_sprintf("%s%s", first, json_array_size(value) > 1 ? ", ..." : "");
        }
    }
    return json_null();
}

static json_t *policy_json(const struct dr_policy *p, const struct dr_policy_row *row,
                           const struct dr_policy_run *last, const struct dr_policy_run_list *open,
                           dr_wall_ms now)
{
    const bool will_run = p->is_enabled && !policy_is_halted(row);
    const bool has_overdue = row->overdue_since != 0;
    const dr_wall_ms after = row->due_upto > now + DR_DAY_MS ? now : row->due_upto;
    const dr_wall_ms next_at = dr_cron_next(&p->cron, p->zone, after);
    DR_AUTO(json) json_t *job = dr_policy_parse_stored(row->job);
    json_t *j = json_pack("{s:o}", "name", text_json(row->name));
    dr_json_put(&j, "description", dr_json_share(p->keys, "description"));
    dr_json_put(&j, "kind", dr_json_share(job, "kind"));
    dr_json_put(&j, "store", dr_json_share(p->keys, "store"));
    dr_json_put(&j, "target", target_json(p->keys));
    dr_json_put(&j, "schedule", dr_json_share(p->keys, "schedule"));
    dr_json_put(&j, "timezone", dr_json_share(p->keys, "timezone"));
    dr_json_put(&j, "state", json_string(state_of(p, row, last)));
    dr_json_put(&j, "cause", text_json(row->halt));
    dr_json_put(&j, "reason", text_json(row->halt_reason));
    dr_json_put(&j, "by", text_json(row->halt_by));
    dr_json_put(&j, "next_run_at", dr_json_time(will_run ? next_at : 0));
    dr_json_put(&j, "last_success_at", dr_json_time(row->success_at));
    dr_json_put(&j, "last_run", last->id != 0 ? run_json(last, open) : json_null());
    dr_json_put(&j, "oldest_overdue", dr_json_time(has_overdue ? row->oldest_overdue : 0));
    dr_json_put(&j, "overdue_seconds",
                json_integer(has_overdue && now > row->overdue_since
                                 ? (now - row->overdue_since) / 1000
                                 : 0));
    dr_json_put(
        &j, "overdue_known",
        json_boolean(has_overdue || (last->cutoff != 0 && last->is_success && next_at > now)));
    dr_json_put(&j, "silent",
                json_boolean(is_late(p, row, row->success_at, p->alert_after_ms, now)));
    dr_json_put(
        &j, "overdue",
        json_boolean(has_overdue && is_late(p, row, row->overdue_since, p->overdue_after_ms, now)));
    dr_json_put(&j, "approval", approval_json(row, last, false));
    dr_json_put(&j, "edit", approval_json(row, last, true));
    dr_json_put(&j, "text", json_incref(p->keys));
    return j;
}

static bool is_overlong(const struct dr_policy *p, const struct dr_policy_run *run, dr_wall_ms now)
{
    const dr_wall_ms next = dr_cron_next(&p->cron, p->zone, run->started_at);
    const dr_wall_ms end = run->ended_at != 0 ? run->ended_at : now;
    return end - run->started_at > dr_cron_next(&p->cron, p->zone, next) - next;
}

/* A policy is behind if its backlog grew twice in a row although no run had time to spare, or if an
 * overlong run is slower than items become due. Earlier plans tell that rate, or else the ages. */
static json_t *behind_json(const struct dr_policy *p, const struct dr_policy_run *run, size_t count,
                           dr_wall_ms now)
{
    const int64_t ages_ms = run->oldest_overdue != 0 ? run->cutoff - run->oldest_overdue : 0;
    double rate = ages_ms > 0 ? (double)run->planned / (double)ages_ms : 0; /* items a ms */
    long long due = 0, done = 0, growths = 0, ms = run->started_at - run[count - 1].started_at;
    for (const struct dr_policy_run *next = run, *r = run + 1; r < run + count; next = r++) {
        const int64_t released = r->held > next->held ? r->held - next->held : 0;
        const int64_t added = next->planned - (r->planned - r->items) - released;
        const double seen = (double)added / fmax(1, (double)(next->started_at - r->started_at));
        rate = next == run ? seen : fmin(rate, seen); /* one busy day does not count */
        growths += added > r->items && r->items > 0 && (!r->is_success || is_overlong(p, r, now));
        due += added;
        done += r->items;
    }
    const bool is_long = is_overlong(p, run, now);
    if (growths < 2 || (!is_long && (run->is_success || 2 * run->items >= due))) {
        ms = now - run->started_at;
        done = run->items;
        due = is_long && run->ended_at == 0 && done > 0 ? llround(rate * (double)ms) : 0;
    }
    const char *span = dr_human_ms((uint64_t)ms, (char[DR_NAME_BYTES]){}, DR_NAME_BYTES);
    const char text[] = "in %s, about %lld items became due and %lld were done; raise --max-delay "
                        "(max_delay_ms), rate, run_time or max_items, or check the quiet hours and "
                        "the throttle query";
    return due > done ? json_sprintf(text, span, due, done) : json_null();
}

/* Sets "falling_behind" in `shown`, from the last three counted runs of the present job. */
static enum dr_code add_behind(struct dr_queue *q, struct dr_policy_set *set,
                               const struct dr_policy_row *row, const struct dr_policy_run *last,
                               json_t *shown, struct dr_err *err)
{
    const struct dr_policy *p = &set->at[set->count - 1];
    const struct dr_policy_run_filter filter = {row->lineage, .before = last->id + 1, .limit = 8};
    const dr_wall_ms now = dr_queue_now(q);
    struct dr_policy_run_list runs = {};
    size_t n = 0;
    if (last->id != 0 && p->is_enabled && (!last->is_success || is_overlong(p, last, now))) {
        DR_TRY(dr_queue_policy_runs(q, &filter, set->arena, &runs, err));
    }
    for (size_t i = 0; i < runs.count && n < 3 && strcmp(runs.at[i].job, row->job) == 0; i++) {
        const int64_t so_far = dr_json_get_integer(json_object_get(shown, "last_run"), "items");
        runs.at[n] = runs.at[i];
        runs.at[n].items = i == 0 ? so_far : runs.at[n].items;
        n += runs.at[n].planned >= 0 && (runs.at[n].op_id != 0 || runs.at[n].is_success);
    }
    json_t *behind =
        n > 0 && !policy_is_halted(row) ? behind_json(p, runs.at, n, now) : json_null();
    return dr_json_set(shown, "falling_behind", behind, err);
}

/* Of one policy, or with a NULL name of all. First does what dr_policy_settle does, and adds the
 * policies to `set`. */
static enum dr_code list_policies(struct dr_queue *q, const char *name, struct dr_policy_set *set,
                                  json_t **list, struct dr_err *err)
{
    static const struct dr_policy_run none;
    struct dr_policy_run_list open = {};
    struct dr_policy_run_list last = {};
    struct dr_policy_rows rows = {};
    DR_TRY(dr_policy_check_restored(q, err));
    DR_TRY(dr_policy_settle_open(q, set->arena, &open, err));
    DR_TRY(dr_queue_policies(q, name, 0, set->arena, &rows, err));
    if (rows.count > 0) {
        const struct dr_policy_run_filter newest = {.lineage = rows.at->lineage, .limit = 1};
        DR_TRY(name != nullptr ? dr_queue_policy_runs(q, &newest, set->arena, &last, err)
                               : dr_queue_last_policy_runs(q, set->arena, &last, err));
    }
    for (size_t i = 0; i < rows.count; i++) {
        const struct dr_policy_run *run = &none;
        for (size_t k = 0; run == &none && k < last.count; k++) {
            run = last.at[k].lineage == rows.at[i].lineage ? &last.at[k] : run;
        }
        if (!rows.at[i].is_removed) {
            DR_TRY(dr_policy_set_add_row(set, &rows.at[i], err));
            json_t *j =
                policy_json(&set->at[set->count - 1], &rows.at[i], run, &open, dr_queue_now(q));
            DR_TRY(dr_json_add(*list, j, err));
            DR_TRY(add_behind(q, set, &rows.at[i], run, j, err));
        }
    }
    return DR_OK;
}

enum dr_code dr_policy_show(struct dr_queue *q, const char *name, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = json_array();
    DR_AUTO(policy_set) struct dr_policy_set *set = dr_policy_set_create();
    *out = nullptr;
    DR_TRY(list_policies(q, name, set, &list, err));
    *out = json_incref(json_array_get(list, 0));
    return *out == nullptr ? dr_policy_fail_unknown(name, err) : DR_OK;
}

enum dr_code dr_policy_list(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    char path[DR_ERR_BYTES];
    char error[DR_ERR_BYTES];
    DR_AUTO(json) json_t *list = json_array();
    DR_AUTO(policy_set) struct dr_policy_set *set = dr_policy_set_create();
    *out = nullptr;
    DR_TRY(list_policies(q, nullptr, set, &list, err));
    DR_TRY(dr_queue_policy_fact(q, POLICY_FACT_PATH, path, err));
    DR_TRY(dr_queue_policy_fact(q, POLICY_FACT_ERROR, error, err));
    *out = json_pack("{s:{s:o, s:o}, s:O}", "file", "path", text_json(path), "error",
                     text_json(error), "policies", list);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}
