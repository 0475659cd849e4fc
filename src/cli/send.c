/* SPDX-License-Identifier: Apache-2.0 */
/* Hands a job to a daemon's API, where it is planned and run, and follows it there. Main thread. */
#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "cli/remote_private.h"
#include "store/sqldb_url.h"

enum { POLL_MS = 500, PATH_BYTES = 64, WHAT_BYTES = 512 };

static const char *text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static bool is_header_value(const char *text)
{
    const char *at = text;
    while (*at > ' ' && *at <= '~') {
        at++;
    }
    return at != text && *at == '\0';
}

/* There is no plan yet, so the question shows what the job itself says. */
static enum dr_code confirm_job(struct dr_cli *c, json_t *job, const char *name, struct dr_err *err)
{
    char what[WHAT_BYTES];
    struct dr_prepared p;
    json_t *scope = NULL;
    enum dr_code rc = dr_cli_parse_job(c, json_incref(job), name, &p, err);
    if (rc == DR_OK) {
        rc = dr_plan_scope_of_request(p.request, &scope, err);
    }
    if (rc == DR_OK) {
        const char *target = dr_request_target(p.request);
        (void)snprintf(what, sizeof what, "This is %s of %s, at the daemon.", p.request->kind->name,
                       target);
        rc = dr_cli_confirm_scope(c, scope, what, target, err);
    }
    json_decref(scope);
    dr_prepared_fini(&p);
    return rc;
}

enum dr_code dr_cli_send_job(struct dr_cli *c, json_t *job, const char *name, json_t **op_out,
                             struct dr_err *err)
{
    *op_out = NULL;
    if (c->is_dry_run || dr_args_has(c->args, "rehearse")) {
        return dr_fail(err, DR_USAGE, "--%s plans here and cannot be used with --server",
                       c->is_dry_run ? "dry-run" : "rehearse");
    }
    if (dr_args_has(c->args, "server") && dr_args_has(c->args, "report")) {
        return dr_fail(err, DR_USAGE,
                       "--report reads the data folder; name the daemon's folder with --data "
                       "instead of --server");
    }
    if (dr_sqldb_url_is_open_ended(text_of(job, "store")) ||
        dr_sqldb_url_is_open_ended(text_of(job, "url")) ||
        dr_sqldb_url_is_open_ended(text_of(job, "dest"))) {
        return dr_fail(err, DR_USAGE,
                       "the daemon has other variables and client files than this command; give a "
                       "URL with the host and the database");
    }
    const char *key = dr_cli_idempotency_key(c);
    if (key != NULL && !is_header_value(key)) {
        return dr_fail(err, DR_USAGE,
                       "an idempotency key for a daemon must be printable ASCII without spaces");
    }
    enum dr_code rc = confirm_job(c, job, name, err);
    return rc == DR_OK ? dr_cli_remote(c, "POST", "/operations", job, op_out, err) : rc;
}

enum dr_code dr_cli_submit_there(struct dr_cli *c, json_t *job, const char *name,
                                 struct dr_err *err)
{
    json_t *op = NULL;
    enum dr_code rc = dr_cli_send_job(c, job, name, &op, err);
    json_decref(job);
    if (rc != DR_OK) {
        return rc;
    }
    json_int_t id = json_integer_value(json_object_get(op, "id"));
    if (id == 0) {
        rc = dr_cli_say_nothing_due(c, op, err);
    } else if (!c->is_json) {
        (void)printf("operation %lld\n", (long long)id);
    } else if (json_object_set_new(op, "operation", json_integer(id)) != 0) {
        rc = dr_fail_nomem(err);
    } else {
        rc = dr_cli_put_json(json_incref(op), err);
    }
    json_decref(op);
    return rc;
}

static enum dr_code read_status(const json_t *answer, struct dr_op *op, struct dr_err *err)
{
    dr_copy_text(op->wish_by, sizeof op->wish_by, text_of(answer, "wish_by"));
    op->pause_cause = dr_cause_of_name(text_of(answer, "cause"));
    for (int s = 0; s < DR_O_COUNT; s++) {
        op->status = (enum dr_op_status)s;
        if (strcmp(dr_op_status_name(op->status), text_of(answer, "status")) == 0) {
            return DR_OK;
        }
    }
    return dr_fail(err, DR_UNSUPPORTED, "the daemon reports a status that this version lacks");
}

static void say_status(const struct dr_cli *c, int64_t op_id, const json_t *answer)
{
    char count[32];
    const char *reason = text_of(answer, "reason");
    json_int_t done = json_integer_value(json_object_get(json_object_get(answer, "items"), "done"));
    dr_cli_say(c, "operation %lld at the daemon is %s: %s %s done%s%s", (long long)op_id,
               text_of(answer, "status"), dr_human_count((uint64_t)done, count, sizeof count),
               dr_kinds_words(text_of(answer, "kind"))->items, reason[0] != '\0' ? "; " : "",
               reason);
}

/* Replaces *answer until the operation has ended. */
static enum dr_code follow_there(struct dr_cli *c, int64_t op_id, json_t **answer, int *exit_out,
                                 struct dr_err *err)
{
    char path[PATH_BYTES];
    struct dr_op op = {.status = DR_O_COUNT};
    (void)snprintf(path, sizeof path, "/operations/%lld", (long long)op_id);
    for (;;) {
        enum dr_op_status before = op.status;
        enum dr_code rc = read_status(*answer, &op, err);
        if (rc != DR_OK) {
            return rc;
        }
        if (op.status != before) {
            say_status(c, op_id, *answer);
        }
        if (dr_op_status_is_resting(op.status) && !dr_op_is_paused_by_person(&op)) {
            *exit_out = (int)dr_exit_of_op(&op, false);
            return c->is_json ? dr_cli_put_json(json_incref(*answer), err) : DR_OK;
        }
        (void)dr_wait_ms(POLL_MS, NULL, NULL);
        json_decref(*answer);
        rc = dr_cli_remote(c, "GET", path, NULL, answer, err);
        if (rc != DR_OK) {
            dr_wrap(err, "operation %lld is stored but cannot be followed", (long long)op_id);
            return rc;
        }
    }
}

enum dr_code dr_cli_run_there(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                              struct dr_err *err)
{
    json_t *op = NULL;
    enum dr_code rc = dr_cli_send_job(c, job, name, &op, err);
    json_decref(job);
    if (rc == DR_OK) {
        json_int_t id = json_integer_value(json_object_get(op, "id"));
        rc = id == 0 ? dr_cli_say_nothing_due(c, op, err) : follow_there(c, id, &op, exit_out, err);
    }
    json_decref(op);
    return rc;
}
