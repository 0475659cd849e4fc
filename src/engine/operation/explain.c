/* SPDX-License-Identifier: Apache-2.0 */
/* Explains what an operation is doing, what slows it down, what comes next and what the operator
 * can do. */
#include "engine/operation/explain.h"

#include <string.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/json_build.h"
#include "engine/operation/cause.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/plan/warnings.h"
#include "engine/queue/daemons.h"
#include "engine/queue/neighbours.h"

constexpr int NOW_SHOWN = 8;
constexpr int NEXT_SHOWN = 3;
constexpr int TROUBLE_SHOWN = 5;
constexpr size_t TEXT_BYTES = 64;
constexpr size_t HOLDER_BYTES = 256;
constexpr size_t DISK_LOW_BYTES = 64 * 1024 * 1024;

struct telling {
    struct dr_queue *q;
    const struct dr_op *op;
    struct dr_tuning tuning;
    dr_wall_ms now;
    struct dr_str *out; /* a sentence a line */
    /* the steps being listed */
    const char *lead;
    unsigned shown, shown_max;
    bool with_error;
    bool only_leased; /* leave out those that nobody works on */
};

static enum dr_code tell_step(void *arg, const struct dr_step *s, bool *more, struct dr_err *err)
{
    struct telling *t = arg;
    char when[TEXT_BYTES];
    if (t->only_leased && s->lease_owner[0] == '\0') {
        return DR_OK;
    }
    dr_str_addf(t->out, "%s step %lld on %s: %s", t->lead, (long long)s->id, s->node, s->title);
    if (t->with_error) {
        if (s->tries > 1) {
            dr_str_addf(t->out, "; %u failures in a row, the last", s->tries);
        }
        dr_str_addf(t->out, ": %s", s->last_error[0] != '\0' ? s->last_error : "not known");
        if (s->next_attempt_at > 0 && (s->status == DR_S_WAITING || s->status == DR_S_UNKNOWN)) {
            dr_str_addf(t->out, "; next try at %s",
                        dr_show_when(s->next_attempt_at, when, sizeof when));
        }
    } else if (s->lease_owner[0] != '\0') {
        dr_str_addf(t->out, " (by %s)", s->lease_owner);
    }
    if (s->waits_because[0] != '\0') {
        dr_str_addf(t->out, "; %s", s->waits_because);
    }
    dr_str_addc(t->out, '\n');
    *more = ++t->shown < t->shown_max;
    return DR_OK;
}

static enum dr_code tell_steps(struct telling *t, enum dr_step_status status, const char *lead,
                               unsigned shown_max, bool with_error, struct dr_err *err)
{
    t->lead = lead;
    t->shown = 0;
    t->shown_max = shown_max;
    t->with_error = with_error;
    t->only_leased =
        status == DR_S_UNDOING; /* all steps to be undone have this status from the start */
    if (t->op->count[status] == 0) {
        return DR_OK;
    }
    DR_TRY(dr_each_step(t->q, t->op->id, status, tell_step, t, err));
    if (t->op->count[status] > t->shown) {
        bool is_rest = t->shown > 0;
        const char *name = dr_show_step_status(status);
        dr_str_addf(t->out, "%s%llu %s are %s: drover steps %lld --status %s\n",
                    is_rest ? "... and " : "",
                    (unsigned long long)(t->op->count[status] - t->shown),
                    is_rest ? "more that" : "steps", name, (long long)t->op->id, name);
    }
    return DR_OK;
}

static void tell_who(struct telling *t, const char *what)
{
    const struct dr_op *op = t->op;
    dr_str_addf(t->out, "%s by %s%s%s.\n", what, op->requested_by,
                op->request_reason[0] != '\0' ? ", because: " : "", op->request_reason);
}

static void tell_state(struct telling *t)
{
    const struct dr_op *op = t->op;
    char done[TEXT_BYTES];
    char total[DR_SHOW_ITEMS_BYTES];
    char counts[DR_SHOW_COUNTS_BYTES];
    dr_str_addf(t->out, "Operation %lld (%s of %s) is %s", (long long)op->id,
                dr_kinds_shown(op->kind), op->target, dr_show_status(t->q, op));
    if (dr_show_has_count(op)) {
        dr_str_addf(t->out, ": %s of about %s %s",
                    dr_human_count(op->items_done, done, sizeof done),
                    dr_show_items(op, op->items_estimated, total), dr_kinds_words(op->kind)->done);
    }
    dr_str_addf(t->out, "%s.\n", dr_show_undo_counts(op, counts));
    switch (op->desired_state) {
    case DR_DESIRED_UNAPPROVED:
        dr_str_addf(t->out, "It is only planned; approve it with: drover run %lld\n",
                    (long long)op->id);
        break;
    case DR_DESIRED_RUN:
        break;
    case DR_DESIRED_PAUSE:
        tell_who(t, "Pause requested");
        dr_str_addf(t->out,
                    "To go on: drover resume %lld, or drover run %lld if no worker is running.\n",
                    (long long)op->id, (long long)op->id);
        break;
    case DR_DESIRED_STOP:
        tell_who(t, "Stop requested");
        if (op->status == DR_O_STOPPED && op->parent_id == 0) {
            dr_str_addf(t->out, "To go on: drover run %lld\n", (long long)op->id);
        }
        break;
    case DR_DESIRED_ROLLBACK:
        tell_who(t, "Rollback requested");
        break;
    case DR_DESIRED_COUNT:
        break;
    }
}

static void tell_daemon(struct telling *t, bool is_resting)
{
    char name[DR_NAME_BYTES];
    if (is_resting || dr_queue_owner_of(t->q, t->op->id, name, nullptr) != DR_OK) {
        return;
    }
    if (name[0] != '\0') {
        dr_str_addf(t->out, "The daemon %s owns it.\n", name);
    } else if (dr_queue_is_owned(t->q, name, sizeof name)) {
        dr_str_addf(t->out, "It has no owner yet; the state has %s.\n", name);
    } else {
        dr_str_addf(t->out, "No daemon is working on this state; start one, or: drover %s %lld\n",
                    t->op->desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run",
                    (long long)t->op->id);
    }
}

static void tell_worker(struct telling *t)
{
    char holder[HOLDER_BYTES];
    bool is_resting = dr_op_status_is_resting(t->op->status);
    if (dr_queue_is_shared(t->q)) {
        tell_daemon(t, is_resting);
    } else if (dr_queue_is_attended(t->q, t->op->id, holder, sizeof holder)) {
        dr_str_addf(t->out, "The data folder is in use by %s.\n", holder);
    } else if (!is_resting) {
        dr_str_addf(t->out, "No process is working on it; start: drover %s %lld\n",
                    t->op->desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run",
                    (long long)t->op->id);
    }
}

static void tell_quiet(struct telling *t)
{
    dr_wall_ms over = 0;
    char when[TEXT_BYTES];
    if (t->tuning.quiet_count == 0) {
        return;
    }
    if (dr_tuning_is_quiet(&t->tuning, t->now, &over)) {
        dr_str_addf(
            t->out,
            "It is waiting for the quiet hours to end at %s; drover tune %lld --quiet-hours "
            "\"\" removes them.\n",
            dr_show_when(over, when, sizeof when), (long long)t->op->id);
    } else {
        dr_str_addf(t->out, "Quiet hours are set (%u windows), but none applies now.\n",
                    t->tuning.quiet_count);
    }
}

static void tell_limits(struct telling *t)
{
    const struct dr_tuning *tuning = &t->tuning;
    char count[TEXT_BYTES];
    char bytes[TEXT_BYTES];
    if (t->op->waiting[0] != '\0') {
        dr_str_addf(t->out, "It waits: %s\n", t->op->waiting);
    } else if (dr_show_yielding(t->q, t->op) != nullptr) {
        dr_str_addf(t->out, "It is " DR_SHOW_YIELDING "\n", (long long)t->op->id,
                    t->op->waiting_brake);
    }
    bool is_throttled = t->op->desired_state != DR_DESIRED_ROLLBACK || tuning->throttle_rollback;
    if (is_throttled && tuning->rate_items_s > 0) {
        dr_str_addf(t->out,
                    "The rate is limited to %s items per second; drover tune %lld --rate N "
                    "changes it.\n",
                    dr_human_count(tuning->rate_items_s, count, sizeof count),
                    (long long)t->op->id);
    }
    if (is_throttled) {
        tell_quiet(t);
    }
    dr_str_addf(t->out,
                "At most %u step%s at once on a node, %s items or %s in a batch of about "
                "%llu ms.\n",
                tuning->per_node, tuning->per_node == 1 ? "" : "s",
                dr_human_count(tuning->batch_items_max, count, sizeof count),
                dr_human_bytes(tuning->batch_bytes_max, bytes, sizeof bytes),
                (unsigned long long)tuning->batch_target_ms);
    if (tuning->lanes > 0) {
        dr_str_addf(t->out, "At most %u of its steps run at once over all nodes.\n", tuning->lanes);
    }
    if (tuning->sleep_ratio > 0) {
        dr_str_addf(t->out, "After a batch it rests %.2g times as long as the batch took.\n",
                    tuning->sleep_ratio);
    }
    if (tuning->max_items > 0) {
        dr_str_addf(t->out, "It pauses beyond %s items.\n",
                    dr_human_count(tuning->max_items, count, sizeof count));
    }
}

/* An unattended run has not shown these hints. A summary that cannot be read has none. */
static void tell_missing_indexes(struct telling *t)
{
    DR_AUTO(json) json_t *summary = nullptr;
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    if (dr_job_read_summary(t->q, t->op->id, &summary, &(struct dr_err){}) != DR_OK) {
        return;
    }
    const struct dr_warnings *warnings = dr_plan_stored_warnings(summary, arena);
    for (const struct dr_warning *w = dr_warnings_first(warnings); w != nullptr; w = w->next) {
        if (w->code == DR_WARN_NEEDS_INDEX || w->code == DR_WARN_CHILD_NEEDS_INDEX) {
            dr_str_addf(t->out, "The plan found a missing index: %s\n", w->text);
        }
    }
}

static enum dr_code tell_overhead(struct telling *t, struct dr_err *err)
{
    DR_AUTO(json) json_t *overhead = nullptr;
    DR_TRY(dr_queue_batch_overhead(t->q, t->op->id, &overhead, err));
    if (overhead != nullptr) {
        dr_str_addf(t->out, "%s\n", dr_json_get_text(overhead, "message"));
    }
    return DR_OK;
}

/* A nearly full disk is reported even if the process that ran into it has ended. */
static void tell_disk(struct telling *t)
{
    uint64_t bytes = 0;
    char text[TEXT_BYTES];
    struct dr_err ignored = {};
    if (dr_disk_free(dr_queue_data_dir(t->q), &bytes, &ignored) == DR_OK &&
        bytes < DISK_LOW_BYTES) {
        dr_str_addf(t->out, "Only %s is free on the disk of %s; free some space there.\n",
                    dr_human_bytes(bytes, text, sizeof text), dr_queue_data_dir(t->q));
    }
}

static enum dr_code tell_occupant(void *arg, const struct dr_step *s, bool *more,
                                  struct dr_err *err)
{
    struct telling *t = arg;
    dr_str_addf(t->out, "Steps on %s wait for step %lld of operation %lld: %s\n", s->node,
                (long long)s->id, (long long)s->op_id, s->title);
    *more = true;
    return DR_OK;
}

static enum dr_code tell_if_goes_first(void *arg, const struct dr_op *other, struct dr_err *err)
{
    struct telling *t = arg;
    if (other->id != t->op->id && other->priority > t->op->priority &&
        !dr_op_status_is_resting(other->status)) {
        dr_str_addf(t->out, "Operation %lld (priority %d) goes before this one (priority %d).\n",
                    (long long)other->id, (int)other->priority, (int)t->op->priority);
    }
    if (other->id != t->op->id && other->count[DR_S_LEASED] > 0 && t->op->count[DR_S_LEASED] == 0 &&
        !dr_op_status_is_resting(t->op->status) &&
        strcmp(other->store_url, t->op->store_url) == 0) {
        return dr_each_step(t->q, other->id, DR_S_LEASED, tell_occupant, t, err);
    }
    return DR_OK;
}

static void tell_undo(struct telling *t)
{
    const struct dr_op *op = t->op;
    char when[TEXT_BYTES];
    if (dr_cause_is_undo_partial(op)) {
        dr_str_add(t->out, op->source_op != 0 ? "The restore has ended, but "
                                              : "The rollback has ended, but ");
        dr_show_incomplete(op, t->out);
        dr_str_addc(t->out, '\n');
    }
    if (op->desired_state == DR_DESIRED_ROLLBACK || op->source_op != 0 || op->parent_id != 0) {
        return;
    }
    if (op->is_past_no_return) {
        dr_str_add(t->out, "It cannot be undone any more: it is past its point of no return.\n");
    } else if (dr_show_is_undo_still_open(t->q, op)) {
        dr_str_addf(t->out, "It can be undone until its last step begins: drover rollback %lld\n",
                    (long long)op->id);
    } else if (op->is_irreversible) {
        dr_str_add(t->out, "It is irreversible: what is deleted is not archived.\n");
    } else if (op->is_archive_expired) {
        dr_str_add(t->out, "It cannot be undone any more: its archive has expired.\n");
    } else if (dr_show_is_undo_possible(t->q, op) && op->archive_until > 0 &&
               !op->is_kept_for_tier) {
        dr_str_addf(t->out, "It can be undone until %s: drover rollback %lld\n",
                    dr_show_when(op->archive_until, when, sizeof when), (long long)op->id);
    } else if (dr_show_is_undo_possible(t->q, op)) {
        dr_str_addf(t->out, "It can be undone: drover rollback %lld\n", (long long)op->id);
    }
}

static enum dr_code tell_trouble(struct telling *t, struct dr_err *err)
{
    DR_TRY(tell_steps(t, DR_S_WAITING, "Retried later:", TROUBLE_SHOWN, true, err));
    DR_TRY(tell_steps(t, DR_S_UNKNOWN, "Outcome unknown, to be checked first:", TROUBLE_SHOWN, true,
                      err));
    DR_TRY(tell_steps(t, DR_S_FAILED, "In quarantine:", TROUBLE_SHOWN, true, err));
    DR_TRY(tell_steps(t, DR_S_UNDO_FAILED, "In quarantine, its undo failed:", TROUBLE_SHOWN, true,
                      err));
    if (t->op->count[DR_S_FAILED] + t->op->count[DR_S_UNDO_FAILED] > 0) {
        dr_str_addf(t->out,
                    "After fixing the cause: drover quarantine retry %lld, then drover %s "
                    "%lld.\n",
                    (long long)t->op->id,
                    t->op->desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run",
                    (long long)t->op->id);
    }
    return DR_OK;
}

enum dr_code dr_explain_op(struct dr_queue *q, const struct dr_op *op, struct dr_str *out,
                           struct dr_err *err)
{
    struct telling t = {.q = q, .op = op, .out = out, .now = dr_wall_now()};
    DR_TRY(dr_steer_read_tuning(q, op->id, &t.tuning, err));
    bool is_over = dr_op_status_is_final(op->status) || dr_op_is_incomplete(op);
    tell_state(&t);
    tell_worker(&t);
    dr_show_family(q, op, out);
    const bool is_cut = dr_show_is_interrupted(q, op);
    DR_TRY(tell_steps(&t, DR_S_LEASED, is_cut ? "Interrupted in" : "Now:", NOW_SHOWN, false, err));
    DR_TRY(tell_steps(&t, DR_S_UNDOING, is_cut ? "Interrupted while undoing" : "Now undoing",
                      NOW_SHOWN, false, err));
    if (!is_over) {
        tell_limits(&t);
        tell_disk(&t);
        tell_missing_indexes(&t);
        DR_TRY(dr_each_unsettled_op(q, tell_if_goes_first, &t, err));
    }
    DR_TRY(tell_overhead(&t, err));
    DR_TRY(tell_trouble(&t, err));
    if (!is_over && op->desired_state != DR_DESIRED_ROLLBACK) {
        DR_TRY(tell_steps(&t, DR_S_CREATED, "Next:", NEXT_SHOWN, false, err));
    }
    tell_undo(&t);
    return DR_OK;
}

static json_t *lines_of(const struct dr_str *text)
{
    json_t *lines = json_array();
    for (const char *at = dr_str_text(text); *at != '\0';) {
        size_t length = strcspn(at, "\n");
        DR_AUTO(free)
        char *line = dr_asprintf("%.*s", (int)length, at); /* a reason need not be UTF-8 */
        dr_json_push(&lines, dr_show_text_json(line));
        at += length + (at[length] == '\n' ? 1 : 0);
    }
    return lines;
}

static json_t *explanation_json(struct dr_queue *q, const struct dr_op *op,
                                const struct dr_str *text, const json_t *overhead)
{
    char holder[HOLDER_BYTES];
    const bool can_undo =
        op->desired_state != DR_DESIRED_ROLLBACK && dr_show_is_undo_possible(q, op);
    return json_pack("{s:I, s:s, s:o, s:o, s:b, s:b, s:b, s:s?, s:s?}", "operation",
                     (json_int_t)op->id, "status", dr_op_status_name(op->status), "waiting",
                     dr_show_text_json(op->waiting), "explanation", lines_of(text), "has_worker",
                     (int)dr_queue_is_attended(q, op->id, holder, sizeof holder), "can_undo",
                     (int)can_undo, "interrupted", (int)dr_show_is_interrupted(q, op), "yielding",
                     dr_show_yielding(q, op), "batch_overhead", dr_json_get_text(overhead, "code"));
}

enum dr_code dr_explain_op_json(struct dr_queue *q, const struct dr_op *op, json_t **out,
                                struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    *out = nullptr;
    DR_TRY(dr_explain_op(q, op, &text, err));
    DR_AUTO(json) json_t *overhead = nullptr;
    DR_TRY(dr_queue_batch_overhead(q, op->id, &overhead, err));
    DR_AUTO(json) json_t *explanation = explanation_json(q, op, &text, overhead);
    DR_TRY(explanation == nullptr ? dr_fail_text(err) : dr_cause_add_json(q, op, explanation, err));
    *out = json_incref(explanation);
    return DR_OK;
}
