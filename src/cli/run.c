/* SPDX-License-Identifier: Apache-2.0 */
/* The verbs plan, run and work, and who does the work: this process or the folder's owner. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "care/mirror.h"
#include "cli/remote_private.h"
#include "engine/operation/paths.h"

enum { STEPS_SHOWN_DEFAULT = 20 };

enum dr_code dr_cli_own(struct dr_cli *c, struct dr_err *err)
{
    c->place = DR_AT_DATA;
    enum dr_code rc = dr_queue_own(c->queue, err);
    if (rc != DR_BUSY) {
        return rc;
    }
    dr_queue_owner(c->queue, &c->owner);
    return dr_fail(
        err, DR_BUSY, "data folder %s is in use by another drover (%s); %s", c->data_dir,
        c->owner.holder,
        c->owner.is_daemon
            ? "give it jobs with drover submit or --server URL, or end it first"
            : "wait for it, queue the job with drover submit, or use another --data DIR");
}

enum dr_code dr_cli_own_or_join(struct dr_cli *c, const struct dr_op *op, struct dr_err *err)
{
    enum dr_code rc = dr_cli_own(c, err);
    bool is_awaited = op != NULL && op->id == c->owner.op_id && op->wish == DR_WISH_PAUSE;
    c->is_following = rc == DR_BUSY && (c->owner.is_daemon || is_awaited);
    if (!c->is_following) {
        return rc;
    }
    if (!is_awaited && op != NULL && dr_url_is_relative(op->store_url)) {
        return dr_fail(err, DR_BUSY,
                       "operation %lld names its store by a relative path, which the daemon may "
                       "read differently; if both use the same directory: drover resume %lld",
                       (long long)op->id, (long long)op->id);
    }
    dr_err_clear(err);
    return DR_OK;
}

enum dr_code dr_cli_plan(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    json_t *job = NULL;
    struct dr_prepared p;
    int64_t op_id = 0;
    uint64_t steps_max = dr_args_u64(c->args, "steps", STEPS_SHOWN_DEFAULT);
    (void)exit_out;
    enum dr_code rc = dr_cli_load_job(c, c->word[0], &job, err);
    if (rc != DR_OK) {
        return rc;
    }
    rc = dr_cli_prepare(c, job, c->word[0], &p, err);
    if (rc == DR_OK && dr_args_has(c->args, "save") && !dr_job_is_nothing_due(&p)) {
        rc = dr_cli_queue(c, false, err);
        if (rc == DR_OK) {
            rc = dr_cli_put(c, &p, DR_WISH_HOLD, &op_id, err);
        }
    }
    if (rc == DR_OK) {
        rc = dr_cli_print_plan(c, &p, op_id, steps_max, err);
    }
    if (rc == DR_OK && op_id != 0) {
        if (!c->is_json) {
            (void)printf("stored as operation %lld\n", (long long)op_id);
        }
        dr_cli_say(c, "it runs only when somebody approves it: drover run %lld", (long long)op_id);
    }
    dr_prepared_fini(&p);
    return rc;
}

/* If the owner ends first, this run ends too: taking over would keep a daemon from restarting. */
static enum dr_code follow_owner(struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    bool is_ended = false;
    dr_cli_say(c, "the owner of the data folder does the work (%s); following it%s",
               c->owner.holder,
               c->owner.is_daemon
                   ? ". To return at once use drover submit; from another machine, --server URL"
                   : "");
    enum dr_code rc = dr_cli_follow(c, op_id, true, &is_ended, err);
    if (rc == DR_OK) {
        dr_cli_say_account(c, op_id);
    }
    return rc;
}

/* See it through to its end, say how it ended, and leave the report in any case. */
static enum dr_code work_on(struct dr_cli *c, int64_t op_id, int *exit_out, struct dr_err *err)
{
    enum dr_code rc =
        c->is_following ? follow_owner(c, op_id, err) : dr_cli_pool(c, op_id, false, err);
    if (rc == DR_OK) {
        rc = dr_cli_conclude(c, op_id, false, exit_out, err);
    }
    return dr_cli_report_op(c, op_id, rc, *exit_out, err);
}

static enum dr_code show_dry_run(struct dr_cli *c, const struct dr_prepared *p, dr_mono_ms begin,
                                 struct dr_err *err)
{
    struct dr_err ignored = {0};
    /* A dry run goes on where no log can be written: it makes no folder for one either. */
    if (dr_cli_log(c, DR_LOG_WARN, &ignored) == DR_OK) {
        dr_cli_log_begin(c, p->request->kind_name, dr_request_target(p->request), 0);
    }
    enum dr_code rc = dr_cli_print_plan(c, p, 0, STEPS_SHOWN_DEFAULT, err);
    if (rc == DR_OK) {
        rc = dr_cli_report_plan(c, p->plan, (uint64_t)(dr_mono_now() - begin), err);
    }
    dr_cli_log_end(c, 0, rc == DR_OK ? "planned" : "failed", begin);
    return rc;
}

/* --dry-run and --rehearse, which store no operation. Takes `job`. */
static enum dr_code try_job(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                            struct dr_err *err)
{
    struct dr_prepared p;
    dr_mono_ms begin = dr_mono_now();
    enum dr_code rc = dr_cli_prepare(c, job, name, &p, err);
    if (rc == DR_OK && dr_args_has(c->args, "rehearse") && !dr_job_is_nothing_due(&p)) {
        rc = dr_cli_rehearse(c, &p, exit_out, err);
    } else if (rc == DR_OK) {
        rc = show_dry_run(c, &p, begin, err);
    }
    dr_prepared_fini(&p);
    return rc;
}

enum dr_code dr_cli_run_job(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                            struct dr_err *err)
{
    int64_t op_id = 0;
    if (dr_args_has(c->args, "server")) {
        return dr_cli_run_there(c, job, name, exit_out, err);
    }
    enum dr_code rc = dr_cli_check_report(c, err);
    if (rc != DR_OK) {
        json_decref(job);
        return rc;
    }
    if (c->is_dry_run || dr_args_has(c->args, "rehearse")) {
        return try_job(c, job, name, exit_out, err);
    }
    rc = dr_cli_enqueue(c, job, name, true, &op_id, err);
    if (rc != DR_OK || op_id == 0) {
        return rc;
    }
    if (!c->is_following) { /* a repeat, or a job that the daemon planned, has not asked yet */
        rc = dr_cli_own_or_join(c, NULL, err);
    }
    return rc == DR_OK ? work_on(c, op_id, exit_out, err) : rc;
}

static bool is_over(const struct dr_op *op)
{
    return op->status == DR_O_DONE || op->status == DR_O_ROLLED_BACK;
}

void dr_cli_catch_up_records(struct dr_cli *c)
{
    struct dr_mirror *mirror = NULL;
    struct dr_err ignored = {0};
    if (dr_cli_own(c, &ignored) == DR_OK) {
        const struct dr_mirror_config mirrored = {.queue = c->queue, .log = c->log};
        if (dr_mirror_start(&mirrored, &mirror, &ignored) == DR_OK) {
            dr_mirror_stop(mirror);
        }
    }
}

static enum dr_code run_op(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    static const char *const job_only[] = {"dry-run",    "irreversible", "max-items",
                                           "allow-scan", "server",       "idempotency-key"};
    for (size_t i = 0; i < sizeof job_only / sizeof job_only[0]; i++) {
        if (dr_args_has(c->args, job_only[i])) {
            return dr_fail(err, DR_USAGE,
                           "--%s is for a job; operation %s is planned already (drover tune "
                           "changes its speed)",
                           job_only[i], c->word[0]);
        }
    }
    enum dr_code rc = dr_cli_check_report(c, err);
    rc = rc == DR_OK ? dr_cli_op(c, &op, err) : rc;
    if (rc == DR_OK && is_over(&op)) {
        dr_cli_catch_up_records(c);
        rc = dr_cli_conclude(c, op.id, false, exit_out, err);
        return dr_cli_report_op(c, op.id, rc, *exit_out, err);
    }
    if (rc == DR_OK) {
        rc = dr_cli_approve_op(c, &op, err);
    }
    if (rc == DR_OK) {
        rc = dr_cli_own_or_join(c, &op, err);
    }
    if (rc == DR_OK) {
        rc = dr_queue_op(c->queue, op.id, &op, err); /* it may have moved while we asked */
    }
    if (rc == DR_OK && op.wish == DR_WISH_ROLLBACK) {
        dr_cli_say(c, "operation %lld is being rolled back (asked by %s); going on with that",
                   (long long)op.id, op.wish_by);
    } else if (rc == DR_OK && op.wish != DR_WISH_RUN) {
        rc = dr_queue_wish(c->queue, op.id, DR_WISH_RUN, c->who, "drover run", err);
    }
    return rc == DR_OK ? work_on(c, op.id, exit_out, err) : rc;
}

static bool is_number(const char *text)
{
    return text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';
}

enum dr_code dr_cli_run(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    json_t *job = NULL;
    if (is_number(c->word[0])) {
        return run_op(c, exit_out, err);
    }
    enum dr_code rc = dr_cli_load_job(c, c->word[0], &job, err);
    return rc == DR_OK ? dr_cli_run_job(c, job, c->word[0], exit_out, err) : rc;
}

enum dr_code dr_cli_work(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    (void)exit_out;
    bool is_forever = dr_args_has(c->args, "forever");
    enum dr_code rc = dr_cli_queue(c, !is_forever, err);
    if (rc == DR_OK) {
        rc = dr_cli_own(c, err);
    }
    return rc == DR_OK ? dr_cli_pool(c, 0, is_forever, err) : rc;
}
