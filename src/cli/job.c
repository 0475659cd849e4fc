/* SPDX-License-Identifier: Apache-2.0 */
/* Owns what the command line adds to engine/operation/job.h: the job's file, its options, the
 * question. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/cli_private.h"
#include "cli/reword.h"

enum { STEPS_SHOWN = 6, WHAT_BYTES = 512, WARNING_BYTES = 1024 };

enum dr_code dr_cli_load_job(struct dr_cli *c, const char *path, json_t **out, struct dr_err *err)
{
    *out = NULL;
    c->place = DR_AT_NOTHING;
    enum dr_code rc = dr_json_load(path, out, err);
    /* A file the operator names is input: its absence is no missing operation, and its
     * permissions are no unreachable store. */
    if (rc == DR_NOT_FOUND) {
        rc = dr_fail(err, DR_INPUT, "%s: there is no such job file", path);
    } else if (rc == DR_DENIED || rc == DR_READONLY || rc == DR_IO) {
        rc = DR_INPUT;
    }
    if (rc == DR_OK && json_is_object(*out)) {
        rc = dr_args_u64(c->args, "max-items", 0) > INT64_MAX
                 ? dr_fail(err, DR_USAGE, "--max-items is too large")
                 : dr_cli_add_options(c, *out, err);
    }
    if (rc != DR_OK) {
        json_decref(*out);
        *out = NULL;
    }
    return rc;
}

enum dr_code dr_cli_parse_job(struct dr_cli *c, json_t *job, const char *name,
                              struct dr_prepared *out, struct dr_err *err)
{
    char text[WARNING_BYTES];
    c->place = DR_AT_NOTHING;
    enum dr_code rc = dr_job_parse(&c->config, job, name, out, err);
    if (rc != DR_OK) {
        return rc;
    }
    struct dr_request *r = out->request;
    for (uint32_t i = 0; i < r->warning_count; i++) {
        r->warning[i] =
            dr_arena_strdup(r->arena, dr_cli_reword(c->command, r->warning[i], text, sizeof text));
        if (r->warning[i] == NULL) {
            return dr_fail_nomem(err);
        }
    }
    return dr_cli_add_unit_warnings(c, r, err);
}

enum dr_code dr_cli_prepare(struct dr_cli *c, json_t *job, const char *name,
                            struct dr_prepared *out, struct dr_err *err)
{
    enum dr_code rc = dr_cli_parse_job(c, job, name, out, err);
    if (rc == DR_OK && dr_cli_is_fleet(out->request->store_url)) {
        rc = dr_cli_world(c, c->is_dry_run || c->command->action == dr_cli_plan, err);
    }
    if (rc == DR_OK) {
        rc = dr_job_plan(&c->config, &c->world, out, &c->place, err);
    }
    if (rc == DR_OK) {
        dr_cli_log_plan(c, out->plan);
    }
    return rc;
}

enum dr_code dr_cli_print_plan(struct dr_cli *c, const struct dr_prepared *p, int64_t op_id,
                               uint64_t steps_max, struct dr_err *err)
{
    if (c->is_json) {
        json_t *j = NULL;
        enum dr_code rc = dr_plan_to_json(p->plan, true, &j, err);
        if (rc == DR_OK && op_id != 0 &&
            json_object_set_new(j, "operation", json_integer(op_id)) != 0) {
            json_decref(j);
            rc = dr_fail_nomem(err);
        }
        return rc == DR_OK ? dr_cli_put_json(j, err) : rc;
    }
    struct dr_str out;
    dr_str_init(&out);
    enum dr_code rc = dr_plan_print(p->plan, op_id == 0, steps_max, &out, err);
    if (rc != DR_OK) {
        dr_str_fini(&out);
        return rc;
    }
    return dr_cli_put_text(&out, err);
}

enum dr_code dr_cli_approve(struct dr_cli *c, const struct dr_prepared *p, struct dr_err *err)
{
    char what[WHAT_BYTES];
    char count[32];
    const char *target = dr_request_target(p->request);
    c->place = DR_AT_NOTHING;
    if (!c->is_yes && !c->is_quiet && isatty(STDIN_FILENO) != 0) {
        struct dr_str out;
        dr_str_init(&out);
        enum dr_code rc = dr_plan_print(p->plan, false, STEPS_SHOWN, &out, err);
        if (rc == DR_OK) {
            (void)fprintf(stderr, "%s\n", dr_str_text(&out));
        }
        dr_str_fini(&out);
        if (rc != DR_OK) {
            return rc;
        }
    }
    if (dr_cli_is_fleet(p->request->store_url)) {
        (void)snprintf(what, sizeof what, "This is %s of %s in %s steps.", p->request->kind_name,
                       target, dr_human_count(dr_plan_step_count(p->plan), count, sizeof count));
    } else {
        (void)snprintf(what, sizeof what, "This erases %s items of %s%s.",
                       dr_human_count(dr_plan_estimated(p->plan), count, sizeof count), target,
                       dr_plan_is_irreversible(p->plan) ? ", without an archive and for ever" : "");
    }
    return dr_cli_confirm_scope(c, dr_plan_scope(p->plan), what, target, err);
}

const char *dr_cli_idempotency_key(const struct dr_cli *c)
{
    return dr_args_text(c->args, "idempotency-key", NULL);
}

enum dr_code dr_cli_put(struct dr_cli *c, const struct dr_prepared *p, enum dr_wish wish,
                        int64_t *op_id_out, struct dr_err *err)
{
    const struct dr_job_put put = {.wish = wish, .by = c->who, .key = dr_cli_idempotency_key(c)};
    return dr_job_store(c->queue, p, &put, op_id_out, NULL, &c->place, err);
}
