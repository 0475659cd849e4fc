/* SPDX-License-Identifier: Apache-2.0 */
/* Hands a job to a daemon's API, where it is planned and run, and follows it there. Main thread. */
#include <stdio.h>

#include "base/json_build.h"
#include "base/named.h"
#include "cli/dispatch/dispatch.h"
#include "cli/job/job.h"
#include "cli/job/job_private.h"
#include "cli/output/output.h"
#include "cli/remote/remote.h"
#include "cli/work/work.h"
#include "engine/operation/logins.h"
#include "engine/operation/show.h"
#include "sql/db/sqldb_url.h"

static bool is_header_value(const char *text)
{
    const char *at = text;
    while (*at > ' ' && *at <= '~') {
        at++;
    }
    return at != text && *at == '\0';
}

static bool has_open_ended_url(const json_t *job)
{
    return dr_sqldb_url_is_open_ended(dr_json_get_string(job, "store")) ||
           dr_sqldb_url_is_open_ended(dr_json_get_string(job, "url")) ||
           dr_sqldb_url_is_open_ended(dr_json_get_string(job, "dest"));
}

/* The client's own list of stores has no say, so any name is unknown here. */
static bool names_a_store(json_t *job)
{
    struct dr_err unknown = {};
    DR_AUTO(json) json_t *copy = json_copy(job);
    dr_named_clear();
    return json_is_object(copy) && dr_logins_record_names(copy, &unknown) != DR_OK;
}

/* Refuses here what needs no daemon to be refused. Only the daemon knows what the name of a store
 * stands for. */
static enum dr_code check_job(struct dr_cli *c, json_t *job, const char *name, struct dr_err *err)
{
    DR_AUTO(prepared) struct dr_prepared p = {};
    const char *key = dr_cli_idempotency_key(c);
    if (dr_args_has(c->args, "trial")) {
        return dr_fail(err, DR_USAGE,
                       "--trial cannot be used with a daemon: it runs the steps in the "
                       "command's own process");
    }
    if (has_open_ended_url(job)) {
        return dr_fail(err, DR_USAGE,
                       "the daemon has other variables and client files than this command; give a "
                       "URL with the host and the database");
    }
    if (key != nullptr && !is_header_value(key)) {
        return dr_fail(err, DR_USAGE,
                       "an idempotency key for a daemon must be printable ASCII without spaces");
    }
    if (c->server != nullptr && names_a_store(job)) {
        return DR_OK;
    }
    return dr_cli_parse_job(c, job, name, &p, err);
}

/* Release *output_out in any case. */
static enum dr_code call_with_job(struct dr_cli *c, json_t *job, const char *name,
                                  json_t **output_out, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *body = nullptr;
    DR_TRY(dr_cli_call_body(c, &body, err));
    dr_json_put(&body, "job", json_incref(job));
    dr_json_put(&body, "job_name", dr_show_text_json(name));
    return body == nullptr ? dr_fail_text(err) : dr_cli_call(c, body, output_out, exit_out, err);
}

enum dr_code dr_cli_plan_there(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *output = nullptr;
    DR_TRY(check_job(c, job, name, err));
    return call_with_job(c, job, name, &output, exit_out, err);
}

/* Asks with the daemon's plan. If nothing is due, the daemon has said so, and the job must not be
 * sent: by then something might be, which nobody has confirmed. */
static enum dr_code confirm_plan(struct dr_cli *c, json_t *job, const char *name, bool *is_due_out,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *output = nullptr;
    int exit_code = 0;
    enum dr_code rc = call_with_job(c, job, name, &output, &exit_code, err);
    if (json_is_object(json_object_get(output, "question"))) {
        rc = dr_cli_answer_question(c, output, err);
    } else {
        *is_due_out = json_is_integer(json_object_get(output, "follow")); /* a repeat */
    }
    return rc;
}

static enum dr_code say_stored(struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(json) json_t *body = nullptr;
    int exit_code = 0;
    enum dr_code rc = dr_cli_call_body(c, &body, err);
    if (rc == DR_OK) {
        rc = dr_cli_call_about(c, body, "stored", op_id, &exit_code, err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "operation %lld is stored", (long long)op_id);
    }
    return rc;
}

static int64_t id_of(const json_t *op)
{
    return dr_json_get_integer(op, "id");
}

static enum dr_code post_job(struct dr_cli *c, json_t *job, json_t **op_out, struct dr_err *err)
{
    const struct dr_cli_request request = {.method = "POST",
                                           .path = "/operations",
                                           .body = job,
                                           .is_repeatable = true,
                                           .is_slow = true};
    const dr_mono_ms begin = dr_mono_now();
    DR_TRY(dr_cli_request(c, &request, op_out, err));
    if (json_object_get(*op_out, "target") == nullptr) {
        return dr_fail(err, DR_UNREACHABLE, "POST /operations: this is not an answer from drover");
    }
    if (dr_cli_idempotency_key(c) ==
        nullptr) { /* a repeat by this command does not concern its user */
        (void)json_object_set_new(*op_out, "repeated", json_false());
    }
    if (id_of(*op_out) != 0) {
        return say_stored(c, id_of(*op_out), err);
    }
    DR_TRY(dr_cli_report_nothing_due(c, *op_out, (uint64_t)(dr_mono_now() - begin), err));
    return dr_cli_say_nothing_due(c, *op_out, err);
}

enum dr_code dr_cli_send_job(struct dr_cli *c, json_t *job, const char *name, bool will_follow,
                             json_t **op_out, struct dr_err *err)
{
    bool is_due = true;
    *op_out = nullptr;
    DR_TRY(check_job(c, job, name, err));
    if (!c->is_yes) {
        DR_TRY(confirm_plan(c, job, name, &is_due, err));
    }
    if (is_due && will_follow) {
        dr_cli_defer_interrupt(c);
    }
    return is_due ? post_job(c, job, op_out, err) : DR_OK;
}

enum dr_code dr_cli_submit_there(struct dr_cli *c, json_t *job, const char *name,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *op = nullptr;
    DR_TRY(dr_cli_send_job(c, job, name, false, &op, err));
    const int64_t id = id_of(op);
    if (id == 0) {
        return DR_OK;
    }
    if (c->is_json) {
        dr_json_put(&op, "operation", json_integer(id));
        return dr_cli_put_json(json_incref(op), err);
    }
    (void)printf("operation %lld\n", (long long)id);
    return DR_OK;
}

enum dr_code dr_cli_run_there(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *op = nullptr;
    DR_AUTO(json) json_t *body = nullptr;
    DR_TRY(dr_cli_send_job(c, job, name, true, &op, err));
    const int64_t id = id_of(op);
    if (id == 0) {
        return DR_OK;
    }
    DR_TRY(dr_cli_follow_there(c, id, true, &op, err));
    DR_TRY(dr_cli_call_body(c, &body, err));
    return dr_cli_call_about(c, body, "ended", id, exit_out, err);
}
