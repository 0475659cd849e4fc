/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a job into an operation, for run, submit and the short forms. The order is part of the
 * promise: idempotency key, guards and plan, the question, the data folder, ownership, the put.
 * Main thread. */
#include <stdio.h>
#include <string.h>

#include "cli/remote_private.h"
#include "engine/operation/paths.h"

enum dr_code dr_cli_say_nothing_due(struct dr_cli *c, json_t *result, struct dr_err *err)
{
    struct dr_str line;
    dr_str_init(&line);
    if (c->is_json || c->is_quiet) {
        dr_plan_print_scope(json_object_get(result, "scope"), "warning", &line);
    } else {
        dr_plan_print_nothing_due(result, &line);
        dr_str_addc(&line, '\n');
    }
    (void)fputs(dr_str_text(&line), stderr);
    dr_str_fini(&line);
    return c->is_json ? dr_cli_put_json(json_incref(result), err) : DR_OK;
}

static enum dr_code end_with_nothing_due(struct dr_cli *c, json_t *result, dr_mono_ms begin,
                                         struct dr_err *err)
{
    if (result == NULL) {
        return dr_fail_nomem(err);
    }
    enum dr_code rc = dr_cli_report_nothing_due(c, result, (uint64_t)(dr_mono_now() - begin), err);
    return rc == DR_OK ? dr_cli_say_nothing_due(c, result, err) : rc;
}

/* Leaves c->queue NULL when there is no data folder yet. */
static enum dr_code open_existing_queue(struct dr_cli *c, struct dr_err *err)
{
    enum dr_code rc = dr_cli_queue(c, true, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* Before the survey: a repeat must find its operation even after that has erased everything. */
static enum dr_code find_repeat(struct dr_cli *c, const json_t *job, int64_t *op_id_out,
                                struct dr_err *err)
{
    const char *key = dr_cli_idempotency_key(c);
    if (key == NULL) {
        return DR_OK;
    }
    enum dr_code rc = open_existing_queue(c, err);
    if (rc == DR_OK && c->queue != NULL) {
        rc = dr_job_find(c->queue, key, job, op_id_out, err);
    }
    if (rc == DR_OK && *op_id_out != 0) {
        dr_cli_say(c, "this idempotency key belongs to operation %lld; nothing new is planned",
                   (long long)*op_id_out);
    }
    return rc;
}

/* Only the owner of the folder can read the catalog, so a daemon plans table jobs itself. */
static bool is_planned_by_daemon(struct dr_cli *c, const json_t *job)
{
    static const char prefix[] = "table.";
    struct dr_err ignored = {0}; /* planning here reports the same failure */
    const char *kind = json_string_value(json_object_get(job, "kind"));
    if (kind == NULL || strncmp(kind, prefix, strlen(prefix)) != 0 ||
        dr_cli_queue(c, true, &ignored) != DR_OK) {
        return false;
    }
    dr_queue_owner(c->queue, &c->owner);
    return c->owner.url[0] != '\0';
}

static enum dr_code plan_at_daemon(struct dr_cli *c, json_t *job, const char *name,
                                   int64_t *op_id_out, struct dr_err *err)
{
    json_t *op = NULL;
    dr_mono_ms begin = dr_mono_now();
    enum dr_code rc = dr_job_resolve_node_paths(job, err);
    if (rc == DR_OK) {
        rc = dr_cli_send_job(c, job, name, &op, err);
    }
    if (rc == DR_DENIED) {
        dr_wrap(err, "the daemon at %s owns the data folder (its token: --token-file FILE)",
                c->owner.url);
    }
    *op_id_out = json_integer_value(json_object_get(op, "id"));
    if (rc == DR_OK && *op_id_out == 0) {
        rc = end_with_nothing_due(c, op, begin, err);
    }
    json_decref(op);
    return rc;
}

static enum dr_code store_approved(struct dr_cli *c, const struct dr_prepared *p, bool will_run,
                                   int64_t *op_id_out, struct dr_err *err)
{
    enum dr_code rc = dr_cli_approve(c, p, err);
    if (rc == DR_OK) {
        rc = dr_cli_queue(c, false, err);
    }
    if (rc == DR_OK && will_run) {
        rc = dr_cli_own_or_join(c, NULL, err);
    }
    if (rc == DR_OK) {
        rc = dr_cli_put(c, p, DR_WISH_RUN, op_id_out, err);
    }
    if (rc == DR_OK && will_run) {
        dr_cli_say(c, "operation %lld is stored; from another terminal: drover explain %lld",
                   (long long)*op_id_out, (long long)*op_id_out);
    }
    return rc;
}

static enum dr_code plan_here(struct dr_cli *c, json_t *job, const char *name, bool will_run,
                              int64_t *op_id_out, struct dr_err *err)
{
    struct dr_prepared p;
    dr_mono_ms begin = dr_mono_now();
    enum dr_code rc = find_repeat(c, job, op_id_out, err);
    if (rc != DR_OK || *op_id_out != 0) {
        return rc;
    }
    rc = dr_cli_prepare(c, json_incref(job), name, &p, err);
    if (rc == DR_OK && dr_job_is_nothing_due(&p)) {
        json_t *result = dr_job_nothing_due_json(&p);
        rc = end_with_nothing_due(c, result, begin, err);
        json_decref(result);
    } else if (rc == DR_OK) {
        rc = store_approved(c, &p, will_run, op_id_out, err);
    }
    dr_prepared_fini(&p);
    return rc;
}

enum dr_code dr_cli_enqueue(struct dr_cli *c, json_t *job, const char *name, bool will_run,
                            int64_t *op_id_out, struct dr_err *err)
{
    *op_id_out = 0;
    enum dr_code rc = is_planned_by_daemon(c, job)
                          ? plan_at_daemon(c, job, name, op_id_out, err)
                          : plan_here(c, job, name, will_run, op_id_out, err);
    json_decref(job);
    return rc;
}

enum dr_code dr_cli_submit(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    char holder[DR_NAME_BYTES];
    json_t *job = NULL;
    int64_t op_id = 0;
    (void)exit_out;
    enum dr_code rc = dr_cli_load_job(c, c->word[0], &job, err);
    if (rc != DR_OK) {
        return rc;
    }
    if (dr_args_has(c->args, "server")) {
        return dr_cli_submit_there(c, job, c->word[0], err);
    }
    rc = dr_cli_enqueue(c, job, c->word[0], false, &op_id, err);
    if (rc != DR_OK || op_id == 0) {
        return rc;
    }
    if (!dr_queue_is_owned(c->queue, holder, sizeof holder)) {
        dr_cli_say(c, "nobody works on this data folder; start: drover run %lld", (long long)op_id);
    }
    if (c->is_json) {
        return dr_cli_put_json(json_pack("{s:I}", "operation", (json_int_t)op_id), err);
    }
    (void)printf("operation %lld\n", (long long)op_id);
    return DR_OK;
}
