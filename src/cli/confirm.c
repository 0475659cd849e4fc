/* SPDX-License-Identifier: Apache-2.0 */
/* Asks for confirmation before anything is erased or restored. Having to type the target's name
 * instead of "yes" makes the operator read it. */
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/json_build.h"
#include "base/words.h"
#include "cli/look_cmd.h"
#include "cli/served.h"
#include "engine/job/refusals.h"
#include "engine/operation/stored.h"
#include "engine/plan/columns.h"
#include "engine/plan/mask.h"
#include "engine/plan/totals.h"
#include "engine/plan/warnings.h"
#include "store/description.h"

enum { ANSWER_BYTES = 512, WHAT_BYTES = 1024, ITEMS_BYTES = 768, STEPS_SHOWN = 6, FEW_ITEMS = 100 };

bool dr_cli_has_terminal(const struct dr_cli *c)
{
    return c->served != NULL ? c->served->has_terminal : isatty(STDIN_FILENO) != 0;
}

enum dr_code dr_cli_ask(struct dr_cli *c, json_t *question, struct dr_err *err)
{
    char answer[ANSWER_BYTES];
    const char *what = dr_json_get_string(question, "text");
    const char *target = dr_json_get_string(question, "target");
    const char *table = dr_json_get_text(question, "table");
    const char *typed = dr_args_text(c->args, "table", dr_args_text(c->args, "collection", ""));
    const char *wanted = table != NULL && strcmp(typed, target) != 0 ? table : target;
    const bool is_yes_no = dr_json_get_flag(question, "yes_no");
    if (c->is_yes) {
        return DR_OK;
    }
    if (c->served != NULL) {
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
    if (fgets(answer, sizeof answer, stdin) == NULL) {
        (void)fputc('\n', stderr);
        return dr_fail(err, DR_REFUSED, "not confirmed; nothing was done");
    }
    answer[strcspn(answer, "\r\n")] = '\0';
    if (strcmp(answer, target) == 0 || (table != NULL && strcmp(answer, table) == 0) ||
        (is_yes_no && (strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0))) {
        return DR_OK;
    }
    return is_yes_no ? dr_fail(err, DR_REFUSED, "not confirmed; nothing was done")
                     : dr_fail(err, DR_REFUSED,
                               "not confirmed: that is not \"%s\"; nothing was done", wanted);
}

static json_t *question_of(const char *what, const char *target)
{
    return json_pack("{s:o, s:o}", "text", dr_show_text_json(what), "target",
                     dr_show_text_json(target));
}

enum dr_code dr_cli_confirm(struct dr_cli *c, const char *what, const char *target,
                            struct dr_err *err)
{
    DR_AUTO(json) json_t *question = question_of(what, target);
    return dr_cli_ask(c, question, err);
}

static bool will_ask(const struct dr_cli *c)
{
    return !c->is_yes && dr_cli_has_terminal(c);
}

enum dr_code dr_cli_confirm_op(struct dr_cli *c, const char *what, const struct dr_op *op,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *question = question_of(what, op->target);
    const char *dot = strchr(op->target, '.');
    /* The name of a bucket or a host has dots too. */
    if (dot != NULL && dot[1] != '\0' && dr_is_listed(dr_show_noun(op), "rows documents")) {
        dr_json_put(&question, "table", dr_show_text_json(dot + 1));
    }
    if (strcmp(dr_kinds_words(op->kind)->verb, "erase") == 0) { /* its target is "1 person" */
        dr_json_put(&question, "table", json_string("yes"));
    }
    /* A restore overwrites nothing. */
    if (op->source_op != 0 && op->items_estimated <= FEW_ITEMS) {
        dr_json_put(&question, "yes_no", json_true());
    }
    return dr_cli_ask(c, question, err);
}

void dr_cli_warn_of_plan(const struct dr_cli *c, const json_t *summary, const char *prefix)
{
    DR_AUTO(str) struct dr_str lines = {0};
    const bool is_watched = dr_cli_has_terminal(c) || (c->served == NULL && isatty(STDERR_FILENO));
    dr_plan_print_warnings(summary,
                           is_watched && !c->is_quiet ? DR_WARNINGS_ALL : DR_WARNINGS_UNATTENDED,
                           prefix, &lines);
    dr_cli_write(dr_str_text(&lines), stderr);
}

static void print_scope(const json_t *summary, enum dr_warning_choice choice)
{
    DR_AUTO(str) struct dr_str lines = {0};
    dr_plan_print_scope(json_object_get(summary, "scope"), NULL, &lines);
    dr_plan_print_warnings(summary, choice, "", &lines);
    dr_cli_write(dr_str_text(&lines), stderr);
}

void dr_cli_recall_plan(const struct dr_cli *c, const json_t *summary)
{
    if (will_ask(c)) {
        print_scope(summary, DR_WARNINGS_ALL);
    } else {
        dr_cli_warn_of_plan(c, summary, "");
    }
}

/* Scripts of earlier releases do not know these names, so --yes gets only the warnings. */
static enum dr_code check_accepted(struct dr_cli *c, const json_t *summary, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    const struct dr_warnings *list = dr_plan_stored_warnings(summary, arena);
    for (const struct dr_warning *w = dr_warnings_first(list); w != NULL; w = w->next) {
        if (w->accept != NULL && will_ask(c)) {
            json_decref(c->refusals);
            c->refusals = dr_refusals_list(list);
            return dr_fail(err, DR_REFUSED, "check that the application can live with these:");
        }
    }
    return DR_OK;
}

/* For a plan that was stored without a scope. */
static enum dr_code scope_of_stored_job(struct dr_cli *c, const struct dr_op *op, json_t **out,
                                        struct dr_err *err)
{
    DR_AUTO(json) json_t *job = NULL;
    struct dr_request *request = NULL;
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
    if (json_object_get(summary, "scope") == NULL && will_ask(c)) {
        dr_cli_warn_of_plan(c, summary, "");
        return scope_of_stored_job(c, op, out, err);
    }
    *out = json_incref(summary);
    return DR_OK;
}

/* "1 row of app.users and 266 rows of 12 other tables", with the tables in which the plan found
 * items. It is split that way only if `items` is the plan's own count. */
static const char *name_items(const struct dr_op *op, const json_t *summary, uint64_t items,
                              char buf[ITEMS_BYTES])
{
    char count[DR_SHOW_ITEMS_BYTES], rest[DR_SHOW_ITEMS_BYTES];
    const json_t *layout = json_object_get(summary, "layout");
    const json_t *lines = json_object_get(layout, op->source_op != 0 ? "tables" : "tree");
    DR_AUTO(json)
    json_t *sums = dr_plan_sum_by_table(lines != NULL ? lines : json_object_get(summary, "parts"));
    const char *dot = strchr(op->target, '.');
    const char *noun = dr_nouns_of(op->store_url)->collection;
    const uint64_t own =
        dr_json_get_count(sums, op->target) + (dot != NULL ? dr_json_get_count(sums, dot + 1) : 0);
    const size_t tables = json_object_size(sums);
    (void)dr_show_items(op, items, count);
    if (tables < 2) {
        (void)snprintf(buf, ITEMS_BYTES, "%s of %s", count, op->target);
    } else if (own == 0) {
        (void)snprintf(buf, ITEMS_BYTES, "%s in %zu %ss of %s", count, tables, noun, op->target);
    } else if (items != dr_json_get_count(summary, "estimated") || items < own) {
        (void)snprintf(buf, ITEMS_BYTES, "%s of %s and of related %ss", count, op->target, noun);
    } else {
        (void)snprintf(buf, ITEMS_BYTES, "%s of %s and %s of %zu other %s%s",
                       dr_show_items(op, own, count), op->target,
                       dr_show_items(op, items - own, rest), tables - 1, noun,
                       tables > 2 ? "s" : "");
    }
    return buf;
}

/* Until when an irreversible job only renames what it removes; 0 if it does not. */
static dr_wall_ms grace_end(const json_t *job)
{
    return dr_json_get_integer(job, "hold_until");
}

/* Kinds with a fixed store change structure, so their size is given in steps. */
static void describe(const struct dr_op *op, const json_t *job, const json_t *summary, char *buf,
                     size_t buf_bytes)
{
    char count[ITEMS_BYTES];
    const struct dr_kind *kind = dr_kinds_find(op->kind);
    const struct dr_kind_words *say = dr_kinds_words(op->kind);
    if (kind != NULL && kind->fixed_store != NULL) {
        (void)snprintf(buf, buf_bytes, "This is %s of %s in %s steps.%s", op->kind, op->target,
                       dr_human_count(op->steps, count, sizeof count),
                       op->is_irreversible ? " It cannot be undone." : "");
    } else {
        /* Steps that are commands have no count of their own. */
        const uint64_t items = dr_show_has_count(op)
                                   ? op->items_estimated
                                   : (uint64_t)dr_json_get_integer(summary, "estimated");
        (void)snprintf(buf, buf_bytes, "This %s %s%s.", say->does,
                       name_items(op, summary, items, count),
                       !op->is_irreversible             ? ""
                       : grace_end(job) > dr_wall_now() ? " when the hold ends, without an archive"
                                                        : ", permanently and without an archive");
    }
}

json_t *dr_cli_examples(struct dr_cli *c, const struct dr_plan *plan)
{
    struct dr_err ignored = {0};
    json_t *rows = dr_plan_examples(plan);
    const bool may_see = rows != NULL && dr_cli_need(c, DR_ROLE_ROWS, "", &ignored) == DR_OK;
    return may_see && dr_cli_audit_rows(c, 0, &ignored) == DR_OK ? rows : NULL;
}

static void add_examples(const json_t *rows, struct dr_str *out)
{
    enum { ROWS_MAX = 3, FORM = JSON_ENCODE_ANY | JSON_REAL_PRECISION(15) };
    const char *name;
    json_t *row, *value;
    for (size_t i = 0; i < ROWS_MAX && (row = json_array_get(rows, i)) != NULL; i++) {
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
    const bool is_brief = dr_option_find(c->command->options, "verbose") != NULL &&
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
    char what[WHAT_BYTES];
    c->error_source = DR_AT_NOTHING;
    DR_AUTO(json) json_t *summary = NULL;
    DR_TRY(dr_plan_to_json(p->plan, false, &summary, err));
    DR_TRY(check_accepted(c, summary, err));
    if (will_ask(c) && !c->is_quiet) {
        DR_AUTO(str) struct dr_str out = {0};
        DR_TRY(dr_cli_format_plan(c, p->plan, false, STEPS_SHOWN, &out, err));
        dr_str_addc(&out, '\n');
        dr_cli_write(dr_str_text(&out), stderr);
    } else {
        dr_cli_recall_plan(c, summary);
    }
    struct dr_op op = {.steps = dr_plan_step_count(p->plan),
                       .source_op = p->request->source_op,
                       .items_estimated = dr_plan_going(p->plan),
                       .is_irreversible = dr_plan_is_irreversible(p->plan)};
    dr_copy_text(op.kind, sizeof op.kind, p->request->kind->name);
    dr_copy_text(op.target, sizeof op.target, dr_request_target(p->request));
    dr_copy_text(op.store_url, sizeof op.store_url, dr_or_empty(p->request->store_url));
    describe(&op, p->request->json, summary, what, sizeof what);
    return dr_cli_confirm_op(c, what, &op, err);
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
        c->error_source = DR_AT_NOTHING;
        return err->code;
    }
    DR_AUTO(json) json_t *summary = NULL;
    DR_TRY(dr_job_read_summary(c->queue, op->id, &summary, err));
    DR_AUTO(json) json_t *job = NULL;
    DR_TRY(op->is_irreversible ? dr_job_read_stored(c->queue, op->id, &job, err) : DR_OK);
    if (grace_end(job) > op->created_at && grace_end(job) <= dr_wall_now()) {
        dr_cli_warn("the hold of this plan is over, so the table is dropped at once");
    }
    describe(op, job, summary, what, sizeof what);
    DR_TRY(read_scope(c, op, summary, &scope, err));
    DR_TRY(check_accepted(c, scope, err));
    dr_cli_recall_plan(c, scope);
    return dr_cli_confirm_op(c, what, op, err);
}

enum dr_code dr_cli_approve_rollback(struct dr_cli *c, const struct dr_op *op, int64_t to_step,
                                     struct dr_err *err)
{
    char what[WHAT_BYTES];
    char count[ITEMS_BYTES];
    DR_AUTO(json) json_t *scope = NULL;
    DR_AUTO(json) json_t *summary = NULL;
    const struct dr_kind *kind = dr_kinds_find(op->kind);
    struct dr_err ignored = {0}; /* a scope that cannot be read must not prevent a rollback */
    const bool is_read =
        !c->is_yes && dr_job_read_summary(c->queue, op->id, &summary, &ignored) == DR_OK;
    if (to_step != 0) {
        (void)snprintf(what, sizeof what, "This undoes the steps of %s after step %lld.",
                       op->target, (long long)to_step);
    } else if (op->is_atomic || !dr_show_has_count(op) ||
               (op->archive_until == 0 && !op->is_irreversible)) {
        (void)snprintf(what, sizeof what, "This undoes %s of %s.", op->kind, op->target);
    } else if (op->items_undone > 0) {
        (void)snprintf(what, sizeof what,
                       "This puts back what is missing now of %s, even if your application has "
                       "deleted it since the last rollback; --dry-run counts it.",
                       name_items(op, summary, op->items_done, count));
    } else {
        (void)snprintf(what, sizeof what, "This puts back %s.",
                       name_items(op, summary, op->items_done, count));
    }
    if (kind != NULL && kind->rollback_warning != NULL) {
        dr_cli_warn("%s", kind->rollback_warning);
    }
    if (is_read && will_ask(c) && read_scope(c, op, summary, &scope, &ignored) == DR_OK) {
        (void)fprintf(stderr, "Operation %lld was planned as:\n", (long long)op->id);
        print_scope(scope, DR_WARNINGS_OF_UNDO);
    }
    return dr_cli_confirm_op(c, what, op, err);
}
