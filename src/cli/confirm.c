/* SPDX-License-Identifier: Apache-2.0 */
/* Owns the question before anything is erased or put back. Typing the target's name, not "yes",
 * makes the operator read it (the habit of cloud consoles for deletions). */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli_private.h"

enum { ANSWER_BYTES = 512, WHAT_BYTES = DR_NAME_BYTES + 128 };

enum dr_code dr_cli_confirm(struct dr_cli *c, const char *what, const char *target,
                            struct dr_err *err)
{
    char answer[ANSWER_BYTES];
    if (c->is_yes) {
        return DR_OK;
    }
    if (isatty(STDIN_FILENO) == 0) {
        return dr_fail(err, DR_REFUSED,
                       "%s There is no terminal to ask on; say --yes if that is what you want",
                       what);
    }
    (void)fflush(stdout);
    /* Asked even with --quiet: a question nobody sees is a hang. */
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
    return !c->is_yes && isatty(STDIN_FILENO) != 0;
}

enum dr_code dr_cli_confirm_scope(struct dr_cli *c, const json_t *scope, const char *what,
                                  const char *target, struct dr_err *err)
{
    struct dr_str lines;
    dr_str_init(&lines);
    dr_plan_print_scope(scope, will_ask(c) ? NULL : "warning", &lines);
    bool is_short = lines.is_short;
    (void)fputs(dr_str_text(&lines), stderr);
    dr_str_fini(&lines);
    return is_short ? dr_fail_nomem(err) : dr_cli_confirm(c, what, target, err);
}

/* For a plan that was stored without a scope. */
static enum dr_code scope_of_stored_job(struct dr_cli *c, const struct dr_op *op, json_t **out,
                                        struct dr_err *err)
{
    char *text = NULL;
    json_t *job = NULL;
    struct dr_request *request = NULL;
    enum dr_code rc = dr_queue_texts(c->queue, op->id, &text, NULL, NULL, err);
    if (rc == DR_OK && text != NULL) {
        rc = dr_json_parse("stored job", text, strlen(text), &job, err);
    }
    if (rc == DR_OK) {
        rc = dr_request_parse(job, "stored job", &request, err);
    }
    if (rc == DR_OK) {
        rc = dr_steer_read_tuning(c->queue, op->id, &request->tuning, err);
    }
    if (rc == DR_OK) {
        request->planned_at = op->created_at;
        rc = dr_plan_scope_of_request(request, out, err);
    }
    dr_request_destroy(request);
    json_decref(job);
    dr_free(text);
    return rc;
}

static enum dr_code confirm_stored(struct dr_cli *c, const struct dr_op *op, const char *what,
                                   struct dr_err *err)
{
    json_t *summary = NULL;
    enum dr_code rc = dr_job_read_summary(c->queue, op->id, &summary, err);
    json_t *scope = json_incref(json_object_get(summary, "scope"));
    if (rc == DR_OK && scope == NULL && will_ask(c)) {
        rc = scope_of_stored_job(c, op, &scope, err);
    }
    if (rc == DR_OK) {
        rc = dr_cli_confirm_scope(c, scope, what, op->target, err);
    }
    json_decref(scope);
    json_decref(summary);
    return rc;
}

enum dr_code dr_cli_approve_op(struct dr_cli *c, const struct dr_op *op, struct dr_err *err)
{
    char what[WHAT_BYTES];
    char count[32];
    if (dr_op_is_approved(op)) {
        return DR_OK;
    }
    if (dr_cli_is_fleet(op->store_url)) {
        (void)snprintf(what, sizeof what, "This is %.60s of %.60s in %s steps.", op->kind,
                       op->target, dr_human_count(op->steps, count, sizeof count));
    } else {
        (void)snprintf(what, sizeof what, "This erases %s items of %s%s.",
                       dr_human_count(op->items_estimated, count, sizeof count), op->target,
                       op->is_irreversible ? ", without an archive and for ever" : "");
    }
    return confirm_stored(c, op, what, err);
}
