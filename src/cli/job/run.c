/* SPDX-License-Identifier: Apache-2.0 */
/* The commands plan, submit, run and work. Chooses whether a job is planned here or at a daemon,
 * and follows its operation to the end. Main thread. */
#include <stdio.h>

#include "cli/dispatch/dispatch.h"
#include "cli/invocation/served.h"
#include "cli/job/job.h"
#include "cli/job/job_private.h"
#include "cli/output/output.h"
#include "cli/state/maintain.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/archive_registry/generation.h"
#include "engine/encryption/encryption.h"
#include "engine/queue/neighbours.h"
#include "engine/request/paths.h"

/* Only the owner of the folder can read the catalog, so a daemon plans table jobs itself. */
static bool is_planned_by_daemon(struct dr_cli *c, const json_t *job)
{
    struct dr_err ignored = {}; /* planning here reports the same failure */
    if (!dr_cli_needs_catalog(job) || dr_cli_queue(c, true, &ignored) != DR_OK) {
        return false;
    }
    dr_queue_owner(c->queue, &c->owner);
    return c->owner.url[0] != '\0';
}

static enum dr_code plan_at_daemon(struct dr_cli *c, json_t *job, const char *name, bool will_run,
                                   int64_t *op_id_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *op = nullptr;
    DR_TRY(dr_job_resolve_node_paths(job, err));
    const enum dr_code rc = dr_cli_send_job(c, job, name, will_run, &op, err);
    if (rc == DR_DENIED) {
        dr_wrap(err, "the daemon at %s owns the data folder (its token: --token-file FILE)",
                c->owner.url);
    }
    *op_id_out = dr_json_get_integer(op, "id");
    return rc;
}

/* Plans, confirms and stores `job`. *op_id_out is 0 when nothing was due; that has then been
 * reported. With `will_run`, nothing is stored unless the work can begin. */
static enum dr_code enqueue(struct dr_cli *c, json_t *job, const char *name, bool will_run,
                            int64_t *op_id_out, struct dr_err *err)
{
    *op_id_out = 0;
    return is_planned_by_daemon(c, job) ? plan_at_daemon(c, job, name, will_run, op_id_out, err)
                                        : dr_cli_store_here(c, job, name, will_run, op_id_out, err);
}

enum dr_code dr_cli_submit(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    char holder[DR_NAME_BYTES];
    DR_AUTO(json) json_t *job = nullptr;
    int64_t op_id = 0;
    DR_TRY(dr_cli_load_job(c, c->word[0], &job, err));
    if (c->server != nullptr) {
        return dr_cli_submit_there(c, job, c->word[0], err);
    }
    DR_TRY(enqueue(c, job, c->word[0], false, &op_id, err));
    if (op_id == 0) {
        return DR_OK;
    }
    if (!dr_queue_is_attended(c->queue, op_id, holder, sizeof holder)) {
        dr_cli_say_unowned(c, "run", op_id);
    }
    if (c->is_json) {
        return dr_cli_put_json(json_pack("{s:I}", "operation", (json_int_t)op_id), err);
    }
    (void)printf("operation %lld\n", (long long)op_id);
    return DR_OK;
}

enum dr_code dr_cli_plan(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    DR_TRY(dr_cli_check_sample(c, true, err));
    DR_TRY(dr_cli_load_job(c, c->word[0], &job, err));
    return c->server != nullptr ? dr_cli_plan_there(c, job, c->word[0], exit_out, err)
                                : dr_cli_show_plan(c, job, c->word[0], err);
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
    DR_TRY(dr_cli_follow(c, op_id, true, &is_ended, err));
    dr_cli_call_parties(c, op_id);
    dr_cli_say_account(c, op_id);
    return DR_OK;
}

/* Runs the operation to its end, prints the result, and always writes the report. */
static enum dr_code work_on(struct dr_cli *c, int64_t op_id, int *exit_out, struct dr_err *err)
{
    if (c->served != nullptr) {
        c->served->follow_id = op_id;
        return DR_OK;
    }
    enum dr_code rc =
        c->is_following ? follow_owner(c, op_id, err) : dr_cli_pool(c, op_id, false, err);
    if (rc == DR_OK) {
        rc = dr_cli_conclude(c, op_id, false, exit_out, err);
    } else if (rc == DR_STOPPED) {
        rc = dr_cli_offer_stop(c, op_id, err);
    }
    return dr_cli_report_op(c, op_id, rc, *exit_out, err);
}

static enum dr_code run_stored(struct dr_cli *c, int64_t op_id, int *exit_out, struct dr_err *err)
{
    if (!c->is_following) { /* a repeat, or a job that the daemon planned, has not asked yet */
        struct dr_op op;
        DR_TRY(dr_queue_op(c->queue, op_id, &op, err));
        DR_TRY(dr_cli_take_or_follow(c, &op, err));
    }
    return work_on(c, op_id, exit_out, err);
}

/* A restore may read an archive that is overdue, and its user may want to try again. */
static bool may_expire_archives(const json_t *job)
{
    const struct dr_kind *kind = dr_kinds_find(dr_json_get_string(job, "kind"));
    return kind != nullptr && !kind->reads_archive;
}

enum dr_code dr_cli_run_job(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                            struct dr_err *err)
{
    int64_t op_id = 0;
    DR_TRY(dr_cli_check_sample(c, c->is_dry_run, err));
    DR_TRY(dr_cli_check_report(c, err));
    if (c->server != nullptr) {
        return c->is_dry_run ? dr_cli_plan_there(c, job, name, exit_out, err)
                             : dr_cli_run_there(c, job, name, exit_out, err);
    }
    if (c->is_dry_run || dr_args_has(c->args, "trial")) {
        return dr_cli_try_job(c, job, name, exit_out, err);
    }
    const bool expires_archives = may_expire_archives(job);
    const enum dr_code rc = enqueue(c, job, name, true, &op_id, err);
    if (rc != DR_OK && c->is_yes && expires_archives) { /* a cron line may fail night after night */
        dr_cli_expire_archives(c);
    }
    DR_TRY(rc);
    if (op_id == 0) {
        dr_cli_maintain_archives(c);
    } else {
        DR_TRY(run_stored(c, op_id, exit_out, err));
    }
    if (op_id != 0 && expires_archives) {
        dr_cli_expire_archives_after_pool(c);
    }
    dr_cli_remove_old_records(c);
    return DR_OK;
}

static bool is_over(const struct dr_op *op)
{
    return op->status == DR_O_DONE || op->status == DR_O_ROLLED_BACK;
}

static enum dr_code run_op(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    static const char *const job_only[] = {"dry-run",    "irreversible",    "max-items",
                                           "allow-scan", "idempotency-key", "sample"};
    for (size_t i = 0; i < sizeof job_only / sizeof job_only[0]; i++) {
        if (dr_args_has(c->args, job_only[i])) {
            return dr_fail(err, DR_USAGE,
                           "--%s is for a job; operation %s is planned already (drover tune "
                           "changes its speed)",
                           job_only[i], c->word[0]);
        }
    }
    DR_TRY(dr_cli_check_report(c, err));
    if (c->server != nullptr) {
        return dr_cli_forward(c, nullptr, exit_out, err);
    }
    DR_TRY(dr_cli_op(c, &op, err));
    if (is_over(&op)) {
        dr_cli_catch_up_records(c);
        const enum dr_code rc = dr_cli_conclude(c, op.id, false, exit_out, err);
        return dr_cli_report_op(c, op.id, rc, *exit_out, err);
    }
    if (!op.is_archive_expired) {
        DR_TRY(dr_encryption_check(c->queue, &op, err));
    }
    DR_TRY(dr_cli_approve_op(c, &op, err));
    DR_TRY(dr_cli_take_or_follow(c, &op, err));
    if (c->is_following && c->owner.is_daemon && dr_url_is_relative(op.store_url)) {
        return dr_fail(err, DR_BUSY,
                       "operation %lld names its store by a relative path, which the daemon may "
                       "read differently; if both use the same directory: drover resume %lld",
                       (long long)op.id, (long long)op.id);
    }
    dr_registry_compare_generation(c->queue, true);
    /* Its state may have changed during the prompt. */
    DR_TRY(dr_queue_op(c->queue, op.id, &op, err));
    if (op.desired_state == DR_DESIRED_ROLLBACK) {
        dr_cli_say(c, "operation %lld is being rolled back (asked by %s); continuing the rollback",
                   (long long)op.id, op.requested_by);
    } else if (op.desired_state != DR_DESIRED_RUN) {
        DR_TRY(
            dr_queue_set_desired_state(c->queue, op.id, DR_DESIRED_RUN, c->who, "drover run", err));
    }
    return work_on(c, op.id, exit_out, err);
}

enum dr_code dr_cli_run(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    if (dr_cli_names_operation(c)) {
        return run_op(c, exit_out, err);
    }
    DR_TRY(dr_cli_load_job(c, c->word[0], &job, err));
    return dr_cli_run_job(c, job, c->word[0], exit_out, err);
}

enum dr_code dr_cli_work(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    bool is_forever = dr_args_has(c->args, "forever");
    DR_TRY(dr_cli_queue(c, !is_forever, err));
    DR_TRY(dr_cli_own(c, err));
    DR_TRY(dr_cli_pool(c, 0, is_forever, err));
    dr_cli_expire_archives_after_pool(c);
    dr_cli_remove_old_records(c);
    return DR_OK;
}
