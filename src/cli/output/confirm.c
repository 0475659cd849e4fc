/* SPDX-License-Identifier: Apache-2.0 */
/* Shows a plan, and asks the questions of engine/operation/question.h on the terminal. */
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/json_build.h"
#include "cli/invocation/served.h"
#include "cli/output/output.h"
#include "engine/operation/question.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/plan/columns.h"
#include "engine/plan/mask.h"
#include "engine/plan/warnings.h"
#include "engine/rollback/effects.h"

constexpr size_t ANSWER_BYTES = 512;
constexpr int STEPS_SHOWN = 6;

bool dr_cli_has_terminal(const struct dr_cli *c)
{
    return c->served != nullptr ? c->served->has_terminal : isatty(STDIN_FILENO) != 0;
}

/* At the end of the input, the answer is empty. */
static const char *read_answer(char answer[ANSWER_BYTES])
{
    if (fgets(answer, ANSWER_BYTES, stdin) == nullptr) {
        (void)fputc('\n', stderr);
        return "";
    }
    answer[strcspn(answer, "\r\n")] = '\0';
    return answer;
}

static bool is_yes(const char *answer)
{
    return strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0;
}

bool dr_cli_read_yes(void)
{
    char line[ANSWER_BYTES];
    return is_yes(read_answer(line));
}

enum dr_code dr_cli_ask(struct dr_cli *c, json_t *question, struct dr_err *err)
{
    char line[ANSWER_BYTES];
    const char *typed = dr_args_text(c->args, "table", dr_args_text(c->args, "collection", ""));
    DR_AUTO(json) json_t *shown = dr_question_show(question, typed);
    const char *what = dr_json_get_string(shown, "text");
    const char *wanted = dr_json_get_text(shown, "name");
    const bool is_yes_no = wanted == nullptr;
    if (c->is_yes) {
        return DR_OK;
    }
    if (c->served != nullptr) {
        c->error_source = DR_AT_NOTHING;
        return dr_served_confirm(c->served, question, err);
    }
    if (!dr_cli_has_terminal(c)) {
        return dr_fail(err, DR_REFUSED, "%s There is no terminal to ask on; pass --yes to confirm",
                       what);
    }
    (void)fflush(stdout);
    /* Prompt even with --quiet, or the command would appear to hang. */
    if (is_yes_no) {
        (void)fprintf(stderr, "%s Go on? [y/N]: ", what);
    } else {
        (void)fprintf(stderr, "%s Type %s to go on: ", what, wanted);
    }
    const char *answer = read_answer(line);
    const bool is_listed =
        answer[0] != '\0' && dr_json_lists(json_object_get(shown, "answers"), answer);
    if (is_listed || (is_yes_no && is_yes(answer))) {
        return DR_OK;
    }
    if (is_yes_no || feof(stdin)) {
        return dr_fail(err, DR_REFUSED, "not confirmed; nothing was done");
    }
    return dr_fail(err, DR_REFUSED, "not confirmed: that is not \"%s\"; nothing was done", wanted);
}

enum dr_code dr_cli_confirm(struct dr_cli *c, const char *what, const char *target,
                            struct dr_err *err)
{
    DR_AUTO(json) json_t *question = dr_question_create(what, target);
    return dr_cli_ask(c, question, err);
}

static bool will_ask(const struct dr_cli *c)
{
    return !c->is_yes && dr_cli_has_terminal(c);
}

enum dr_code dr_cli_confirm_op(struct dr_cli *c, const char *what, const struct dr_op *op,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *question = dr_question_about(what, op);
    return dr_cli_ask(c, question, err);
}

void dr_cli_warn_of_plan(const struct dr_cli *c, const json_t *summary, const char *prefix)
{
    DR_AUTO(str) struct dr_str lines = {};
    const bool is_watched =
        dr_cli_has_terminal(c) || (c->served == nullptr && isatty(STDERR_FILENO));
    dr_plan_print_warnings(summary,
                           is_watched && !c->is_quiet ? DR_WARNINGS_ALL : DR_WARNINGS_UNATTENDED,
                           prefix, &lines);
    dr_cli_write(dr_str_text(&lines), stderr);
}

static void print_scope(const json_t *summary, enum dr_warning_choice choice)
{
    DR_AUTO(str) struct dr_str lines = {};
    dr_plan_print_scope(json_object_get(summary, "scope"), nullptr, &lines);
    dr_plan_print_warnings(summary, choice, "", &lines);
    dr_cli_write(dr_str_text(&lines), stderr);
}

/* Prints the plan's warnings, and its scope if a question will follow. */
static void recall_plan(const struct dr_cli *c, const json_t *summary)
{
    if (will_ask(c)) {
        print_scope(summary, DR_WARNINGS_ALL);
    } else {
        dr_cli_warn_of_plan(c, summary, "");
    }
}

static void warn_before(const json_t *question)
{
    if (dr_json_get_text(question, "warning") != nullptr) {
        dr_cli_warn("%s", dr_json_get_text(question, "warning"));
    }
}

/* For a plan that was stored without a scope. */
static enum dr_code scope_of_stored_job(struct dr_cli *c, const struct dr_op *op, json_t **out,
                                        struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    struct dr_request *request = nullptr;
    DR_TRY(dr_job_read_stored(c->queue, op->id, &job, err));
    DR_TRY(dr_request_parse(job, "stored job", &request, err));
    request->planned_at = op->created_at;
    enum dr_code rc = dr_steer_read_tuning(c->queue, op->id, &request->tuning, err);
    if (rc == DR_OK) {
        rc = dr_plan_scope_of_request(request, out, err);
    }
    dr_request_destroy(request);
    return rc;
}

/* *out is a summary that has a scope, if that will be shown. */
static enum dr_code read_scope(struct dr_cli *c, const struct dr_op *op, json_t *summary,
                               json_t **out, struct dr_err *err)
{
    if (json_object_get(summary, "scope") == nullptr && will_ask(c)) {
        dr_cli_warn_of_plan(c, summary, "");
        return scope_of_stored_job(c, op, out, err);
    }
    *out = json_incref(summary);
    return DR_OK;
}

json_t *dr_cli_examples(struct dr_cli *c, const struct dr_plan *plan)
{
    struct dr_err ignored = {};
    json_t *rows = dr_plan_examples(plan);
    const bool may_see = rows != nullptr && dr_cli_need(c, DR_ROLE_ROWS, "", &ignored) == DR_OK;
    return may_see && dr_cli_audit_rows(c, 0, &ignored) == DR_OK ? rows : nullptr;
}

static void add_examples(const json_t *rows, struct dr_str *out)
{
    constexpr int ROWS_MAX = 3;
    constexpr int FORM = JSON_ENCODE_ANY | JSON_REAL_PRECISION(15);
    const char *name;
    json_t *row, *value;
    for (size_t i = 0; i < ROWS_MAX && (row = json_array_get(rows, i)) != nullptr; i++) {
        dr_str_add(out, i == 0 ? "\nbefore -> after:\n" : "");
        json_object_foreach(json_object_get(row, "after"), name, value)
        {
            const json_t *before = json_object_get(row, "before");
            DR_AUTO(free) char *old = json_dumps(json_object_get(before, name), FORM);
            DR_AUTO(free) char *now = json_dumps(value, FORM);
            const char *key = dr_json_get_string(row, "key");
            DR_AUTO(free) char *line = dr_asprintf("  %s  %s: %s -> %s", key, name, old, now);
            dr_print_cell(out, line, 0, false);
            dr_str_addc(out, '\n');
        }
    }
}

enum dr_code dr_cli_format_plan(struct dr_cli *c, const struct dr_plan *plan, bool is_dry_run,
                                uint64_t steps_max, struct dr_str *out, struct dr_err *err)
{
    const bool is_brief = dr_option_find(c->command->options, "verbose") != nullptr &&
                          !dr_args_has(c->args, "verbose") && !dr_args_has(c->args, "steps");
    if (!is_brief || !dr_plan_has_brief(plan)) {
        DR_TRY(dr_plan_print(plan, is_dry_run, steps_max, out, err));
    } else {
        dr_plan_print_brief(plan, is_dry_run, out);
    }
    add_examples(dr_cli_examples(c, plan), out);
    return DR_OK;
}

enum dr_code dr_cli_approve(struct dr_cli *c, const struct dr_prepared *p, struct dr_err *err)
{
    c->error_source = DR_AT_NOTHING;
    DR_AUTO(json) json_t *summary = nullptr;
    DR_TRY(dr_plan_to_json(p->plan, false, &summary, err));
    if (will_ask(c) && !c->is_quiet) {
        DR_AUTO(str) struct dr_str out = {};
        DR_TRY(dr_cli_format_plan(c, p->plan, false, STEPS_SHOWN, &out, err));
        dr_str_addc(&out, '\n');
        dr_cli_write(dr_str_text(&out), stderr);
    } else {
        recall_plan(c, summary);
    }
    DR_AUTO(json) json_t *question = dr_job_question(p, summary);
    return dr_cli_ask(c, question, err);
}

enum dr_code dr_cli_approve_op(struct dr_cli *c, const struct dr_op *op, struct dr_err *err)
{
    DR_AUTO(json) json_t *scope = nullptr;
    if (dr_op_is_approved(op)) {
        return DR_OK;
    }
    if (c->served != nullptr &&
        c->served->call->may_approve(c->served->call->call, op, err) != DR_OK) {
        c->error_source = DR_AT_NOTHING;
        return err->code;
    }
    DR_AUTO(json) json_t *summary = nullptr;
    DR_TRY(dr_job_read_summary(c->queue, op->id, &summary, err));
    DR_AUTO(json) json_t *job = nullptr;
    DR_TRY(op->is_irreversible ? dr_job_read_stored(c->queue, op->id, &job, err) : DR_OK);
    DR_AUTO(json) json_t *question = dr_question_of_start(op, job, summary);
    warn_before(question);
    DR_TRY(read_scope(c, op, summary, &scope, err));
    recall_plan(c, scope);
    return dr_cli_ask(c, question, err);
}

enum dr_code dr_cli_approve_rollback(struct dr_cli *c, const struct dr_op *op, int64_t to_step,
                                     struct dr_err *err)
{
    DR_AUTO(json) json_t *scope = nullptr;
    DR_AUTO(json) json_t *summary = nullptr;
    struct dr_err ignored = {}; /* a scope that cannot be read must not prevent a rollback */
    const bool is_read =
        !c->is_yes && dr_job_read_summary(c->queue, op->id, &summary, &ignored) == DR_OK;
    DR_AUTO(json) json_t *question = dr_question_of_rollback(op, summary, to_step);
    warn_before(question);
    if (is_read && will_ask(c) && read_scope(c, op, summary, &scope, &ignored) == DR_OK) {
        (void)fprintf(stderr, "Operation %lld was planned as:\n", (long long)op->id);
        print_scope(scope, DR_WARNINGS_OF_UNDO);
    }
    DR_AUTO(json)
    json_t *effects = json_pack("{s:o}", "warnings", dr_rollback_effects(c->queue, op));
    dr_cli_warn_of_plan(c, effects, "");
    return dr_cli_ask(c, question, err);
}
