/* SPDX-License-Identifier: Apache-2.0 */
/* Asks for confirmation before anything is erased or restored. Having to type the target's name
 * instead of "yes" makes the operator read it. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/served.h"
#include "engine/operation/stored.h"

enum { ANSWER_BYTES = 512, WHAT_BYTES = 512, STEPS_SHOWN = 6 };

bool dr_cli_has_terminal(const struct dr_cli *c)
{
    return c->served != NULL ? c->served->has_terminal : isatty(STDIN_FILENO) != 0;
}

enum dr_code dr_cli_confirm(struct dr_cli *c, const char *what, const char *target,
                            struct dr_err *err)
{
    char answer[ANSWER_BYTES];
    if (c->is_yes) {
        return DR_OK;
    }
    if (c->served != NULL) {
        c->place = DR_AT_NOTHING;
        return dr_served_confirm(c->served, what, target, err);
    }
    if (!dr_cli_has_terminal(c)) {
        return dr_fail(err, DR_REFUSED, "%s There is no terminal to ask on; pass --yes to confirm",
                       what);
    }
    (void)fflush(stdout);
    /* Prompt even with --quiet, or the command would appear to hang. */
    (void)fprintf(stderr, "%s Type %s to go on: ", what, target);
    if (fgets(answer, sizeof answer, stdin) == NULL) {
        (void)fputc('\n', stderr);
        return dr_fail(err, DR_REFUSED, "not confirmed; nothing was done");
    }
    answer[strcspn(answer, "\r\n")] = '\0';
    if (strcmp(answer, target) != 0) {
        return dr_fail(err, DR_REFUSED,
                       "not confirmed: that is not the name \"%s\"; nothing was done", target);
    }
    return DR_OK;
}

static bool will_ask(const struct dr_cli *c)
{
    return !c->is_yes && dr_cli_has_terminal(c);
}

enum dr_code dr_cli_confirm_scope(struct dr_cli *c, const json_t *scope, const char *what,
                                  const char *target, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str lines = {0};
    dr_plan_print_scope(scope, will_ask(c) ? NULL : "warning", &lines);
    (void)fputs(dr_str_text(&lines), stderr);
    return dr_cli_confirm(c, what, target, err);
}

/* Scripts of earlier releases do not know these names, so --yes gets only the warnings. */
static enum dr_code check_accepted(const struct dr_cli *c, const json_t *scope, struct dr_err *err)
{
    bool is_open = false;
    for (size_t i = 0; will_ask(c) && i < json_array_size(scope); i++) {
        const json_t *line = json_array_get(scope, i);
        if (json_object_get(line, "accept") != NULL) {
            (void)fprintf(stderr, "  %s\n", dr_json_get_text(line, "text"));
            is_open = true;
        }
    }
    return is_open ? dr_fail(err, DR_REFUSED,
                             "check that the application can live with each of these, and add the "
                             "options to the job; nothing was done")
                   : DR_OK;
}

/* For a plan that was stored without a scope. */
static enum dr_code scope_of_stored_job(struct dr_cli *c, const struct dr_op *op, json_t **out,
                                        struct dr_err *err)
{
    DR_AUTO(free) char *text = NULL;
    DR_AUTO(json) json_t *job = NULL;
    struct dr_request *request = NULL;
    DR_TRY(dr_queue_texts(c->queue, op->id, &text, NULL, NULL, err));
    if (text != NULL) {
        DR_TRY(dr_json_parse("stored job", text, strlen(text), &job, err));
    }
    DR_TRY(dr_request_parse(job, "stored job", &request, err));
    request->planned_at = op->created_at;
    enum dr_code rc = dr_steer_read_tuning(c->queue, op->id, &request->tuning, err);
    if (rc == DR_OK) {
        rc = dr_plan_scope_of_request(request, out, err);
    }
    dr_request_destroy(request);
    return rc;
}

static enum dr_code read_scope(struct dr_cli *c, const struct dr_op *op, json_t **out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *summary = NULL;
    DR_TRY(dr_job_read_summary(c->queue, op->id, &summary, err));
    *out = json_incref(json_object_get(summary, "scope"));
    return *out == NULL && will_ask(c) ? scope_of_stored_job(c, op, out, err) : DR_OK;
}

/* Kinds with a fixed store change structure, so their size is given in steps. */
static void describe(const struct dr_op *op, const char *target, char *buf, size_t buf_bytes)
{
    char count[32];
    const struct dr_kind *kind = dr_kinds_find(op->kind);
    const struct dr_kind_words *say = dr_kinds_words(op->kind);
    if (kind != NULL && kind->fixed_store != NULL) {
        (void)snprintf(buf, buf_bytes, "This is %s of %s in %s steps.", op->kind, target,
                       dr_human_count(op->steps, count, sizeof count));
    } else {
        (void)snprintf(buf, buf_bytes, "This %s %s %s of %s%s.", say->does,
                       dr_human_count(op->items_estimated, count, sizeof count), say->items, target,
                       op->is_irreversible ? ", permanently and without an archive" : "");
    }
}

enum dr_code dr_cli_format_plan(const struct dr_cli *c, const struct dr_plan *plan, bool is_dry_run,
                                uint64_t steps_max, struct dr_str *out, struct dr_err *err)
{
    const bool is_brief = dr_option_find(c->command->options, "verbose") != NULL &&
                          !dr_args_has(c->args, "verbose") && !dr_args_has(c->args, "steps");
    if (!is_brief || !dr_plan_has_brief(plan)) {
        return dr_plan_print(plan, is_dry_run, steps_max, out, err);
    }
    dr_plan_print_brief(plan, is_dry_run, out);
    return DR_OK;
}

enum dr_code dr_cli_approve(struct dr_cli *c, const struct dr_prepared *p, struct dr_err *err)
{
    char what[WHAT_BYTES];
    const char *target = dr_request_target(p->request);
    c->place = DR_AT_NOTHING;
    if (check_accepted(c, dr_plan_scope(p->plan), err) != DR_OK) {
        return DR_REFUSED;
    }
    const bool shows_plan = will_ask(c) && !c->is_quiet;
    if (shows_plan) {
        DR_AUTO(str) struct dr_str out = {0};
        DR_TRY(dr_cli_format_plan(c, p->plan, false, STEPS_SHOWN, &out, err));
        (void)fprintf(stderr, "%s\n", dr_str_text(&out));
    }
    struct dr_op op = {.steps = dr_plan_step_count(p->plan),
                       .items_estimated = dr_plan_estimated(p->plan),
                       .is_irreversible = dr_plan_is_irreversible(p->plan)};
    dr_copy_text(op.kind, sizeof op.kind, p->request->kind->name);
    describe(&op, target, what, sizeof what);
    return dr_cli_confirm_scope(c, shows_plan ? NULL : dr_plan_scope(p->plan), what, target, err);
}

enum dr_code dr_cli_approve_op(struct dr_cli *c, const struct dr_op *op, struct dr_err *err)
{
    char what[WHAT_BYTES];
    DR_AUTO(json) json_t *scope = NULL;
    if (dr_op_is_approved(op)) {
        return DR_OK;
    }
    if (c->served != NULL &&
        c->served->call->may_approve(c->served->call->call, op, err) != DR_OK) {
        c->place = DR_AT_NOTHING;
        return err->code;
    }
    describe(op, op->target, what, sizeof what);
    DR_TRY(read_scope(c, op, &scope, err));
    DR_TRY(check_accepted(c, scope, err));
    return dr_cli_confirm_scope(c, scope, what, op->target, err);
}

enum dr_code dr_cli_approve_rollback(struct dr_cli *c, const struct dr_op *op, int64_t to_step,
                                     struct dr_err *err)
{
    char what[WHAT_BYTES];
    char count[32];
    DR_AUTO(json) json_t *scope = NULL;
    const struct dr_kind *kind = dr_kinds_find(op->kind);
    struct dr_err ignored = {0}; /* a scope that cannot be read must not prevent a rollback */
    if (to_step != 0) {
        (void)snprintf(what, sizeof what, "This undoes the steps of %s after step %lld.",
                       op->target, (long long)to_step);
    } else if (op->is_atomic || (op->archive_until == 0 && !op->is_irreversible)) {
        (void)snprintf(what, sizeof what, "This undoes %s of %s.", op->kind, op->target);
    } else {
        (void)snprintf(what, sizeof what, "This puts back %s %s of %s.",
                       dr_human_count(op->items_done, count, sizeof count),
                       dr_kinds_words(op->kind)->items, op->target);
    }
    if (kind != NULL && kind->rollback_warning != NULL) {
        (void)fprintf(stderr, "warning: %s\n", kind->rollback_warning);
    }
    if (will_ask(c) && read_scope(c, op, &scope, &ignored) == DR_OK) {
        (void)fprintf(stderr, "Operation %lld was planned as:\n", (long long)op->id);
    }
    return dr_cli_confirm_scope(c, scope, what, op->target, err);
}
