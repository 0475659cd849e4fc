/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that check, show and steer policies. policy_run.c has the one that runs them. */
#include <ftw.h>
#include <stdlib.h>
#include <string.h>

#include "base/instant.h"
#include "base/json_build.h"
#include "base/shell.h"
#include "cli/commands/policy/policy.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/job/refusals.h"
#include "engine/operation/question.h"
#include "engine/operation/show.h"
#include "engine/plan/columns.h"
#include "engine/plan/warnings.h"
#include "engine/queue/daemons.h"
#include "engine/queue/policies.h"
#include "management/policy/runner.h"

constexpr int RUNS_DEFAULT = 20;
constexpr size_t TEXT_BYTES = 64;

/* --- the file and the queue ------------------------------------------------------------------- */

enum dr_code dr_cli_policy_load(struct dr_cli *c, json_t *mistakes, struct dr_policy_set **out,
                                struct dr_err *err)
{
    const bool is_named = dr_command_is(c->command, "policy check") && c->word_count > 0;
    const char *given = is_named ? c->word[0] : c->config.policies;
    DR_AUTO(free)
    char *path = given != nullptr ? dr_strdup(given) : dr_policy_default_path(c->data_dir);
    *out = nullptr;
    c->error_source = DR_AT_NOTHING;
    enum dr_code rc = dr_policy_load(path, &c->config.rules, mistakes, out, err);
    if (rc == DR_NOT_FOUND && given == nullptr) {
        (void)dr_fail(err, rc,
                      "%s: there is no policy file; write one (docs/guides/policies.md), or name "
                      "it with --policies FILE",
                      path);
    }
    return rc;
}

static enum dr_code load_needed(struct dr_cli *c, json_t *mistakes, struct dr_policy_set **out,
                                struct dr_err *err)
{
    enum dr_code rc = dr_cli_policy_load(c, mistakes, out, err);
    return rc == DR_NOT_FOUND ? DR_INPUT : rc;
}

static bool has_daemon(struct dr_cli *c)
{
    DR_AUTO(json) json_t *list = nullptr;
    dr_queue_owner(c->queue, &c->owner);
    bool has = !dr_queue_is_shared(c->queue) && c->owner.is_daemon;
    if (dr_queue_is_shared(c->queue) && dr_queue_daemons(c->queue, &list, nullptr) == DR_OK) {
        DR_JSON_EACH (one, list) {
            has = has || (dr_json_get_flag(one, "alive") &&
                          strcmp(dr_json_get_string(one, "role"), "serve") == 0);
        }
    }
    return has;
}

static enum dr_code record(struct dr_queue *q, const struct dr_policy_set *set, struct dr_err *err)
{
    const struct dr_policy_sight sight = {.new_upto = dr_policy_minute_before(dr_queue_now(q)),
                                          .is_looking = true};
    return dr_policy_sync(q, set, &sight, err);
}

/* Records a file that the state does not know in a temporary one. */
static enum dr_code record_draft(const struct dr_policy_set *set, struct dr_cli_look *look,
                                 struct dr_err *err)
{
    const char *parent = getenv("TMPDIR");
    (void)snprintf(look->dir, sizeof look->dir, "%s/drover-XXXXXX",
                   parent != nullptr && parent[0] != '\0' ? parent : "/tmp");
    if (mkdtemp(look->dir) == nullptr) {
        look->dir[0] = '\0';
        return dr_fail(err, DR_IO, "cannot make a temporary folder; set $TMPDIR");
    }
    DR_TRY(dr_queue_open(look->dir, false, &look->draft, err));
    return record(look->draft, set, err);
}

/* Opens the queue, and records the file in it unless a daemon does that. With `look`, a named file
 * that the queue does not know is a draft. */
static enum dr_code open_state(struct dr_cli *c, struct dr_cli_look *look, struct dr_err *err)
{
    DR_AUTO(policy_set) struct dr_policy_set *set = nullptr;
    struct dr_err why = {};
    if (c->served != nullptr) {
        c->error_source = DR_AT_DATA;
        return DR_OK;
    }
    const enum dr_code loaded = dr_cli_policy_load(c, nullptr, &set, &why);
    bool is_real = look == nullptr || c->config.policies == nullptr;
    enum dr_code rc = dr_cli_queue(c, set == nullptr || !is_real, err);
    if ((rc == DR_NOT_FOUND && set == nullptr) ||
        (loaded == DR_NOT_FOUND && c->config.policies != nullptr)) {
        c->error_source = DR_AT_NOTHING;
        rc = dr_fail_as(err, DR_INPUT, &why);
    } else if (rc == DR_NOT_FOUND && !is_real) {
        dr_err_clear(err);
        rc = record_draft(set, look, err);
    } else if (rc == DR_OK && set != nullptr &&
               (dr_args_has(c->args, "policies") || !has_daemon(c))) {
        if (is_real || (rc = dr_policy_is_recorded(c->queue, set, &is_real, err)) == DR_OK) {
            rc = is_real ? record(c->queue, set, err) : record_draft(set, look, err);
        }
    } else if (rc == DR_OK && loaded == DR_INPUT) {
        dr_cli_warn("the policy file is wrong: %s", why.msg);
    }
    return rc;
}

enum dr_code dr_cli_policy_look(struct dr_cli *c, struct dr_cli_look *out, struct dr_err *err)
{
    *out = (struct dr_cli_look){};
    const enum dr_code rc = open_state(c, out, err);
    out->queue = c->queue != nullptr ? c->queue : out->draft;
    if (rc != DR_OK) {
        dr_cli_policy_look_fini(out);
    }
    return rc;
}

static int remove_file(const char *path, const struct stat *facts, int type, struct FTW *at)
{
    return remove(path);
}

void dr_cli_policy_look_fini(struct dr_cli_look *look)
{
    dr_queue_close(look->draft);
    if (look->dir[0] != '\0') {
        (void)nftw(look->dir, remove_file, 1, FTW_DEPTH | FTW_PHYS);
    }
}

/* --- check ------------------------------------------------------------------------------------ */

enum dr_code dr_cli_policy_check(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(policy_set) struct dr_policy_set *set = nullptr;
    DR_AUTO(json) json_t *mistakes = json_array();
    DR_AUTO(json) json_t *names = json_array();
    bool has_guess = false;
    enum dr_code rc = load_needed(c, mistakes, &set, err);
    for (size_t i = 0; i < json_array_size(mistakes); i++) {
        (void)fprintf(stderr, "%s\n", dr_json_get_string(json_array_get(mistakes, i), "message"));
        *exit_out = DR_EXIT_INPUT;
        rc = DR_OK;
    }
    for (size_t i = 0; set != nullptr && i < set->count; i++) {
        dr_json_push(&names, json_string(set->at[i].name));
        has_guess = has_guess || set->at[i].job[0] == '\0';
    }
    if (has_guess) {
        dr_cli_say(c, "note: some stores are not known here, so their policies were checked "
                      "against every kind of store; --config FILE names them");
    }
    if (rc == DR_OK && c->is_json) {
        rc = dr_cli_put_json(json_pack("{s:b, s:O, s:O}", "valid", set != nullptr, "policies",
                                       names, "mistakes", mistakes),
                             err);
    } else if (set != nullptr) {
        (void)printf("%s: %zu %s, no mistakes\n", set->path, set->count,
                     set->count == 1 ? "policy" : "policies");
    }
    return rc;
}

/* --- tables ----------------------------------------------------------------------------------- */

/* In the zone of the policy `keys`. */
static void add_time(struct dr_str *cell, const json_t *object, const char *key, const json_t *keys,
                     bool has_zone)
{
    char text[DR_ZONE_TIME_BYTES];
    struct dr_zone zone;
    dr_wall_ms at = 0;
    if (!dr_zone_load(dr_json_get_string(keys, "timezone"), &zone)) {
        dr_zone_fixed(0, &zone);
    }
    if (dr_parse_instant(dr_json_get_string(object, key), &at)) {
        dr_str_addf(cell, "%.16s", dr_zone_time_text(&zone, at, text, sizeof text));
        dr_str_add(cell, has_zone ? text + strlen("2026-12-25 18:00:00") : "");
    } else {
        dr_str_add(cell, "-");
    }
}

static void add_count(struct dr_str *cell, const json_t *object, const char *key)
{
    const json_t *value = json_object_get(object, key);
    if (json_is_integer(value)) {
        dr_print_count(cell, (uint64_t)json_integer_value(value));
    } else {
        dr_str_add(cell, "-");
    }
}

static void add_remark(struct dr_str *lines, const char *label, const char *text)
{
    if (text[0] != '\0') {
        dr_str_addf(lines, "      %s", label);
        dr_print_lines(lines, text);
        dr_str_add(lines, "\n");
    }
}

/* A run's own status does not know that its operation was interrupted. */
static void mark_interrupted(const struct dr_cli *c, json_t *row)
{
    json_t *last = json_object_get(row, "last_run");
    json_t *run = last != nullptr ? last : row;
    if (json_is_null(json_object_get(run, "ended_at")) && dr_cli_mark_interrupted(c, run) &&
        dr_json_has_text(row, "state", "running")) {
        (void)json_object_set_new(row, "state", json_string(DR_SHOW_INTERRUPTED));
    }
}

/* Takes `answer`. */
static enum dr_code print_answer(struct dr_cli *c, json_t *answer, const char *key,
                                 const struct dr_column *columns, dr_print_row_fn *fill,
                                 struct dr_err *err)
{
    json_t *list = json_object_get(answer, key);
    size_t count = 0;
    if (c->is_json || answer == nullptr) {
        return dr_cli_put_json(answer, err);
    }
    while (columns[count].head != nullptr) {
        count++;
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        mark_interrupted(c, json_array_get(list, i));
    }
    if (json_array_size(list) == 0) {
        dr_cli_say(c, "there are no %s", key);
    } else {
        dr_cli_put_columns(columns, count, list, fill);
    }
    json_decref(answer);
    return DR_OK;
}

/* --- plan ------------------------------------------------------------------------------------- */

static enum dr_code plan_policy(struct dr_cli *c, const struct dr_policy *policy,
                                struct dr_prepared *p, json_t **summary_out, char **objection_out,
                                struct dr_err *err)
{
    json_t *job = nullptr;
    c->error_source = DR_AT_NOTHING;
    DR_TRY(dr_policy_job(policy, &job, err));
    DR_TRY(dr_policy_prepare(&c->config.rules, &c->context, job, true, p, &c->error_source, err));
    DR_TRY(dr_plan_to_json(p->plan, false, summary_out, err));
    if (c->queue != nullptr && !dr_job_is_nothing_due(p)) {
        DR_TRY(dr_policy_predict(c->queue, &c->config.rules, &c->context, policy, p, objection_out,
                                 err));
    }
    if (c->is_json || c->word_count != 1) {
        return DR_OK;
    }
    DR_AUTO(str) struct dr_str text = {};
    const enum dr_code rc = dr_plan_print(p->plan, true, 0, &text, err);
    (void)printf("%s\n", dr_str_text(&text));
    return rc;
}

/* Unlike `why`, this has room for all refusals. */
static json_t *error_json(enum dr_code rc, const struct dr_err *why, const json_t *refusals)
{
    DR_AUTO(str) struct dr_str message = {};
    if (refusals == nullptr || dr_refusals_are_listed(refusals)) {
        dr_str_add(&message, why->msg);
    } else {
        dr_refusals_print(refusals, &message);
    }
    return json_pack("{s:s, s:o}", "code", dr_code_name(rc), "message",
                     dr_show_text_json(dr_str_text(&message)));
}

/* A failure is part of the answer. NULL on a failure. */
static json_t *plan_json(struct dr_cli *c, const struct dr_policy *policy, int *exit_out)
{
    struct dr_err why = {};
    json_t *summary = nullptr;
    json_t *error = json_null();
    DR_AUTO(free) char *objection = nullptr;
    DR_AUTO(prepared) struct dr_prepared p = {};
    const enum dr_code rc = plan_policy(c, policy, &p, &summary, &objection, &why);
    if (rc != DR_OK) {
        *exit_out = *exit_out != DR_EXIT_DONE ? *exit_out : (int)dr_exit_of(rc, c->error_source);
        error = error_json(rc, &why, p.refusals);
    }
    return json_pack("{s:s, s:b, s:s, s:o?, s:o, s:o}", "name", policy->name, "enabled",
                     policy->is_enabled, "timezone", dr_zone_name(policy->zone), "plan", summary,
                     "needs_approval", dr_show_text_json(objection), "error", error);
}

static bool fill_plan(void *list, uint64_t row, struct dr_str *cell)
{
    const json_t *p = json_array_get(list, row);
    const json_t *plan = json_object_get(p, "plan");
    dr_str_add(&cell[0], dr_json_get_string(p, "name"));
    dr_str_add(&cell[1],
               json_is_object(plan) ? dr_kinds_shown(dr_json_get_string(plan, "kind")) : "-");
    dr_str_add(&cell[2], json_is_object(plan) ? dr_json_get_string(plan, "target") : "-");
    add_count(&cell[3], json_is_false(json_object_get(plan, "estimate_known")) ? nullptr : plan,
              "estimated");
    add_count(&cell[4], plan, "held");
    add_time(&cell[5], plan, "cutoff", p, true);
    add_time(&cell[6], plan, "oldest_overdue", p, false);
    add_remark(&cell[7], "", json_is_false(json_object_get(p, "enabled")) ? "not enabled" : "");
    add_remark(&cell[7], "failed: ", dr_json_get_string(json_object_get(p, "error"), "message"));
    add_remark(&cell[7], "needs approval: ", dr_json_get_string(p, "needs_approval"));
    if (dr_json_get_count(plan, "undated") > 0) {
        dr_str_addf(&cell[7], "      never due: at least %lld without a time\n",
                    dr_json_get_integer(plan, "undated"));
    }
    dr_plan_print_warnings(plan, DR_WARNINGS_ALL, "", &cell[7]);
    return true;
}

enum dr_code dr_cli_policy_plan(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    static const struct dr_column columns[] = {{.head = "POLICY"},
                                               {.head = "KIND", .drop_order = 1},
                                               {.head = "TARGET"},
                                               {.head = "DUE NOW", .is_number = true},
                                               {.head = "HELD", .is_number = true, .drop_order = 3},
                                               {.head = "CUTOFF", .drop_order = 4},
                                               {.head = "OLDEST", .drop_order = 2},
                                               {}};
    DR_AUTO(policy_set) struct dr_policy_set *set = nullptr;
    DR_TRY(load_needed(c, nullptr, &set, err));
    for (uint32_t i = 0; i < c->word_count; i++) {
        if (dr_policy_find(set, c->word[i]) == nullptr) {
            return dr_policy_fail_unknown(c->word[i], err);
        }
    }
    DR_TRY(dr_cli_queue_if_any(c, err));
    json_t *list = json_array();
    for (size_t i = 0; list != nullptr && i < (c->word_count > 0 ? c->word_count : set->count);
         i++) {
        const struct dr_policy *p =
            c->word_count > 0 ? dr_policy_find(set, c->word[i]) : &set->at[i];
        dr_json_push(&list, plan_json(c, p, exit_out));
    }
    return print_answer(c, json_pack("{s:o}", "policies", list), "policies", columns, fill_plan,
                        err);
}

/* --- list and runs ---------------------------------------------------------------------------- */

static bool fill_policy(void *list, uint64_t row, struct dr_str *cell)
{
    char span[TEXT_BYTES];
    const json_t *p = json_array_get(list, row);
    const json_t *run = json_object_get(p, "last_run");
    const json_int_t overdue_s = dr_json_get_integer(p, "overdue_seconds");
    dr_str_add(&cell[0], dr_json_get_string(p, "name"));
    dr_str_add(&cell[1], dr_json_get_string(p, "state"));
    add_time(&cell[2], run, "started_at", p, false);
    dr_str_add(&cell[3], json_is_object(run) ? dr_json_get_string(run, "status") : "-");
    add_count(&cell[4], run, "items");
    if (overdue_s >= INT64_C(2) * (DR_DAY_MS / 1000)) {
        dr_str_addf(&cell[5], "%lld days", (long long)overdue_s / (DR_DAY_MS / 1000));
    } else {
        dr_str_add(&cell[5], overdue_s > 0
                                 ? dr_human_ms((uint64_t)overdue_s * 1000, span, sizeof span)
                             : dr_json_get_flag(p, "overdue_known") ? "-"
                                                                    : "?");
    }
    add_time(&cell[6], p, "next_run_at", p, false);
    dr_str_add(&cell[7], dr_json_get_string(p, "timezone"));
    add_remark(&cell[8], "reason: ", dr_json_get_string(p, "reason"));
    add_remark(&cell[8],
               "needs approval: ", dr_json_get_string(json_object_get(p, "approval"), "reason"));
    add_remark(&cell[8], "failed: ",
               dr_policy_has_trouble(p, DR_POLICY_FAILED) ? dr_json_get_string(run, "reason") : "");
    add_remark(&cell[8], "",
               dr_policy_has_trouble(p, DR_POLICY_SILENT) ? "no success for too long" : "");
    add_remark(&cell[8], "falling behind: ", dr_json_get_string(p, "falling_behind"));
    return true;
}

static void add_measurement(json_t *policy, const json_t *plan)
{
    const json_t *seconds = json_object_get(plan, "overdue_seconds");
    const bool is_known =
        json_is_integer(seconds) || (json_is_string(json_object_get(plan, "cutoff")) &&
                                     dr_json_get_integer(plan, "estimated") == 0);
    (void)json_object_update_new(policy, json_pack("{s:O?, s:I, s:b}", "oldest_overdue",
                                                   json_object_get(plan, "oldest_overdue"),
                                                   "overdue_seconds", json_integer_value(seconds),
                                                   "overdue_known", is_known));
}

/* Replaces what the last runs have found, in the answer only. */
static enum dr_code measure(struct dr_cli *c, const json_t *list, int *exit_out, struct dr_err *err)
{
    DR_AUTO(policy_set) struct dr_policy_set *set = nullptr;
    DR_TRY(load_needed(c, nullptr, &set, err));
    for (size_t i = 0; i < json_array_size(list); i++) {
        const struct dr_policy *p =
            dr_policy_find(set, dr_json_get_string(json_array_get(list, i), "name"));
        DR_AUTO(json) json_t *planned = p != nullptr ? plan_json(c, p, exit_out) : nullptr;
        const json_t *error = json_object_get(planned, "error");
        if (json_is_object(error)) {
            dr_cli_print_error("policy %s: %s", dr_json_get_string(planned, "name"),
                               dr_json_get_string(error, "message"));
        } else if (planned != nullptr) {
            add_measurement(json_array_get(list, i), json_object_get(planned, "plan"));
        }
    }
    return DR_OK;
}

/* Those of a draft that are also in force, with the same text, are shown with their state. */
static enum dr_code list_policies(struct dr_cli *c, const struct dr_cli_look *look, json_t **out,
                                  struct dr_err *err)
{
    if (look->draft == nullptr) {
        return dr_policy_list(look->queue, out, err);
    }
    DR_TRY(dr_policy_list(look->draft, out, err));
    json_t *list = json_object_get(*out, "policies");
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *drafted = json_array_get(list, i);
        DR_AUTO(json) json_t *real = nullptr;
        const enum dr_code rc =
            dr_policy_show(look->queue, dr_json_get_string(drafted, "name"), &real, err);
        DR_TRY(rc == DR_NOT_FOUND ? DR_OK : rc);
        if (json_equal(json_object_get(real, "text"), json_object_get(drafted, "text"))) {
            (void)json_array_set(list, i, real);
        }
    }
    dr_cli_say(c, "note: %s has not run here yet; it is shown, but not recorded",
               c->config.policies);
    return DR_OK;
}

/* No daemon is running, and no policy's last run was started by its schedule. */
static bool is_unattended(const struct dr_cli *c, const json_t *list)
{
    char holder[DR_NAME_BYTES];
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (dr_json_has_text(json_object_get(json_array_get(list, i), "last_run"), "trigger",
                             "schedule")) {
            return false;
        }
    }
    return json_array_size(list) > 0 &&
           (c->queue == nullptr || !dr_queue_is_owned(c->queue, holder, sizeof holder));
}

enum dr_code dr_cli_policy_list(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    static const struct dr_column columns[] = {
        {.head = "POLICY"},
        {.head = "STATE"},
        {.head = "LAST RUN"},
        {.head = "RESULT"},
        {.head = "ITEMS", .is_number = true, .drop_order = 1},
        {.head = "OVERDUE", .is_number = true},
        {.head = "NEXT RUN"},
        {.head = "ZONE", .drop_order = 2},
        {}};
    DR_AUTO(json) json_t *answer = nullptr;
    struct dr_cli_look look;
    DR_TRY(dr_cli_policy_look(c, &look, err));
    const enum dr_code rc = list_policies(c, &look, &answer, err);
    dr_cli_policy_look_fini(&look);
    DR_TRY(rc);
    if (dr_args_has(c->args, "measure")) {
        DR_TRY(measure(c, json_object_get(answer, "policies"), exit_out, err));
    }
    if (!c->is_json && is_unattended(c, json_object_get(answer, "policies"))) {
        dr_cli_say(
            c, "note: policies run only under drover serve, or drover policy run --due from cron");
    }
    const char *wrong = dr_json_get_string(json_object_get(answer, "file"), "error");
    if (wrong[0] != '\0') {
        dr_cli_warn("no run starts until the policy file is corrected: %s", wrong);
    }
    return print_answer(c, json_incref(answer), "policies", columns, fill_policy, err);
}

static bool fill_run(void *list, uint64_t row, struct dr_str *cell)
{
    const json_t *run = json_array_get(list, row);
    const json_t *keys = json_object_get(run, "text");
    const json_t *op = json_object_get(run, "operation");
    dr_str_addf(&cell[0], "%lld", dr_json_get_integer(run, "id"));
    dr_str_add(&cell[1], dr_json_get_string(run, "policy"));
    add_time(&cell[2], run, "started_at", keys, true);
    dr_str_add(&cell[3], dr_json_get_string(run, "status"));
    add_time(&cell[4], run, "cutoff", keys, false);
    add_count(&cell[5], run, "items");
    add_count(&cell[6], run, "held");
    dr_str_addf(&cell[7], json_is_integer(op) ? "%lld" : "-", (long long)json_integer_value(op));
    add_remark(&cell[8], "", dr_json_get_string(run, "reason"));
    add_remark(&cell[8], "approved by ", dr_json_get_string(run, "approved_by"));
    return true;
}

enum dr_code dr_cli_policy_runs(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    static const struct dr_column columns[] = {{.head = "RUN", .is_number = true},
                                               {.head = "POLICY"},
                                               {.head = "STARTED"},
                                               {.head = "RESULT"},
                                               {.head = "CUTOFF", .drop_order = 1},
                                               {.head = "ITEMS", .is_number = true},
                                               {.head = "HELD", .is_number = true, .drop_order = 3},
                                               {.head = "OPERATION", .is_number = true},
                                               {}};
    const uint64_t limit = dr_args_u64(c->args, "limit", RUNS_DEFAULT);
    const struct dr_policy_runs_query query = {
        .name = c->word_count > 0 ? c->word[0] : nullptr,
        .limit = limit == 0 || limit > DR_POLICY_RUNS_LISTED_MAX ? DR_POLICY_RUNS_LISTED_MAX
                                                                 : (uint32_t)limit};
    json_t *answer = nullptr;
    struct dr_cli_look look;
    DR_TRY(dr_cli_policy_look(c, &look, err));
    const enum dr_code rc = dr_policy_runs(look.queue, &query, &answer, err);
    dr_cli_policy_look_fini(&look);
    return rc == DR_OK ? print_answer(c, answer, "runs", columns, fill_run, err) : rc;
}

/* --- pause and resume ------------------------------------------------------------------------- */

static void say_state(const struct dr_cli *c, const json_t *policy)
{
    DR_AUTO(str) struct dr_str next = {};
    const char *name = dr_json_get_string(policy, "name");
    const json_t *run = json_object_get(policy, "last_run");
    const json_int_t op_id = dr_json_get_integer(run, "operation");
    dr_wall_ms at = 0;
    if (!dr_parse_instant(dr_json_get_string(policy, "next_run_at"), &at)) {
        dr_cli_say(c, "policy %s is %s", name, dr_json_get_string(policy, "state"));
    } else if (at <= dr_queue_now(c->queue) ||
               strcmp(dr_json_get_string(run, "status"), "queued") == 0) {
        dr_cli_say(c, "policy %s is due: a daemon runs it now, or else the next drover policy run",
                   name);
    } else {
        add_time(&next, policy, "next_run_at", policy, false);
        dr_cli_say(c, "policy %s is next due at %s %s", name, dr_str_text(&next),
                   dr_json_get_string(policy, "timezone"));
    }
    if (op_id != 0 && json_is_null(json_object_get(run, "ended_at"))) {
        dr_cli_say(c, "its operation %lld has not ended; drover stop %lld ends it",
                   (long long)op_id, (long long)op_id);
    }
    if (dr_policy_has_trouble(policy, DR_POLICY_WAITING)) {
        dr_cli_say(c, "it needs an approval: drover policy approve %s", dr_shell_quote(name).text);
    }
}

/* Adds the policy to `changed`. */
static enum dr_code steer(struct dr_cli *c, enum dr_policy_verb verb, const char *name,
                          const char *approval_id, json_t **changed, struct dr_err *err)
{
    const struct dr_policy_order order = {.verb = verb,
                                          .name = name,
                                          .by = c->who,
                                          .reason = dr_args_text(c->args, "note", nullptr),
                                          .approval_id = approval_id};
    json_t *policy = nullptr;
    DR_TRY(dr_policy_steer(c->queue, &order, &policy, err));
    say_state(c, policy);
    dr_json_push(changed, policy);
    return DR_OK;
}

static enum dr_code conclude(struct dr_cli *c, json_t *changed, struct dr_err *err)
{
    return c->is_json ? dr_cli_put_json(json_pack("{s:O}", "policies", changed), err) : DR_OK;
}

/* --all leaves what a rollback has suspended: each of those needs a decision of its own. */
static enum dr_code pause_or_resume(struct dr_cli *c, enum dr_policy_verb verb, struct dr_err *err)
{
    DR_AUTO(json) json_t *all = nullptr;
    if (dr_args_has(c->args, "all") == (c->word_count > 0)) {
        return dr_fail(err, DR_USAGE, "drover %s needs either a policy's name or --all",
                       c->command->name);
    }
    DR_AUTO(json) json_t *changed = json_array();
    DR_TRY(open_state(c, nullptr, err));
    DR_TRY(c->word_count > 0 ? steer(c, verb, c->word[0], nullptr, &changed, err)
                             : dr_policy_list(c->queue, &all, err));
    const json_t *list = json_object_get(all, "policies");
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *name = dr_json_get_string(json_array_get(list, i), "name");
        const char *cause = dr_json_get_string(json_array_get(list, i), "cause");
        if (strcmp(cause, DR_HALT_ROLLBACK) == 0) {
            dr_cli_say(c, "policy %s stays suspended after its rollback; resume it by name", name);
        } else if ((cause[0] == '\0') == (verb == DR_POLICY_PAUSE)) {
            DR_TRY(steer(c, verb, name, nullptr, &changed, err));
        }
    }
    return conclude(c, changed, err);
}

enum dr_code dr_cli_policy_pause(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    return pause_or_resume(c, DR_POLICY_PAUSE, err);
}

enum dr_code dr_cli_policy_resume(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    return pause_or_resume(c, DR_POLICY_RESUME, err);
}

/* --- approve and reject ----------------------------------------------------------------------- */

static void say_differences(const char *sign, json_t *job, const json_t *other)
{
    DR_JSON_MEMBERS (key, value, job) {
        char *text = json_equal(value, json_object_get(other, key)) != 0
                         ? nullptr
                         : json_dumps(value, JSON_ENCODE_ANY);
        if (text != nullptr) {
            (void)fprintf(stderr, "  %s %s: %s\n", sign, key, text);
        }
        free(text);
    }
}

static enum dr_code ask(struct dr_cli *c, const char *name, const json_t *approval,
                        struct dr_err *err)
{
    json_t *accepted = json_object_get(approval, "accepted");
    json_t *proposed = json_object_get(approval, "proposed");
    if (!c->is_quiet || !c->is_yes) {
        (void)fprintf(stderr, "policy %s: %s\n", name, dr_json_get_string(approval, "reason"));
        say_differences("-", accepted, proposed);
        say_differences("+", proposed, accepted);
    }
    DR_AUTO(json)
    json_t *question = dr_question_of_policy(name, dr_json_get_string(approval, "id"));
    return dr_cli_ask(c, question, err);
}

static enum dr_code decide(struct dr_cli *c, enum dr_policy_verb verb, struct dr_err *err)
{
    char name[DR_NAME_BYTES];
    const char *at = strchr(c->word[0], '@');
    DR_AUTO(json) json_t *policy = nullptr;
    DR_AUTO(json) json_t *changed = json_array();
    (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(c->word[0], "@"), c->word[0]);
    DR_TRY(open_state(c, nullptr, err));
    DR_TRY(dr_policy_show(c->queue, name, &policy, err));
    const json_t *approval = json_object_get(policy, "approval");
    approval = json_is_object(approval) ? approval : json_object_get(policy, "edit");
    const char *id = dr_json_get_string(approval, "id");
    if (verb == DR_POLICY_APPROVE && json_is_object(approval) &&
        (at == nullptr || strcmp(at + 1, id) == 0)) {
        DR_TRY(ask(c, name, approval, err));
    }
    DR_TRY(steer(c, verb, name, at != nullptr ? at + 1 : id, &changed, err));
    return conclude(c, changed, err);
}

enum dr_code dr_cli_policy_approve(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    return decide(c, DR_POLICY_APPROVE, err);
}

enum dr_code dr_cli_policy_reject(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    return decide(c, DR_POLICY_REJECT, err);
}
