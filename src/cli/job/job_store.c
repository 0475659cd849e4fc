/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a job to a stored operation in this process. The order is part of the promise: idempotency
 * key, guards and plan, the question, the data folder, ownership, storing. Main thread, or that of
 * a client's connection. */
#include "cli/invocation/served.h"
#include "cli/job/job.h"
#include "cli/job/job_private.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/job/recount.h"
#include "engine/job/supersede.h"
#include "engine/operation/stored.h"
#include "engine/queue/neighbours.h"
#include "engine/worker/admit.h"

static enum dr_code supersede(struct dr_cli *c, const struct dr_prepared *p, json_t *result,
                              struct dr_err *err)
{
    DR_TRY(dr_cli_queue_if_any(c, err));
    if (c->queue == nullptr) {
        return DR_OK;
    }
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_supersede_by_plan(c->queue, p, result, err));
    /* A killed process never ends its batch. Joining the data folder ends its leases. */
    const bool has_found = json_object_get(result, DR_REPEATED_OPS_KEY) != nullptr;
    if (has_found && c->served == nullptr && dr_cli_share(c, nullptr) == DR_OK) {
        DR_JSON_EACH (found, json_object_get(result, DR_REPEATED_OPS_KEY)) {
            dr_recount_op(c->queue, dr_json_get_integer(found, "operation"));
        }
        dr_queue_unshare_folder(c->queue);
    }
    return DR_OK;
}

static enum dr_code end_with_nothing_due(struct dr_cli *c, const struct dr_prepared *p,
                                         dr_mono_ms begin, struct dr_err *err)
{
    DR_AUTO(json) json_t *result = dr_job_nothing_due_json(p);
    if (result == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(supersede(c, p, result, err));
    DR_TRY(dr_cli_report_nothing_due(c, result, (uint64_t)(dr_mono_now() - begin), err));
    return dr_cli_say_nothing_due(c, result, err);
}

/* Before the survey: a repeat must find its operation even after that has erased everything. */
static enum dr_code find_repeat(struct dr_cli *c, const json_t *job, int64_t *op_id_out,
                                struct dr_err *err)
{
    const char *key = dr_cli_idempotency_key(c);
    if (key == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_cli_queue_if_any(c, err));
    if (c->queue != nullptr) {
        DR_TRY(dr_job_find(c->queue, key, job, op_id_out, err));
    }
    if (*op_id_out != 0) {
        dr_cli_say(c, "this idempotency key belongs to operation %lld; nothing new is planned",
                   (long long)*op_id_out);
    }
    return DR_OK;
}

static void say_stored(const struct dr_cli *c, int64_t op_id)
{
    dr_cli_say(c, "operation %lld has started; from another terminal: drover explain %lld",
               (long long)op_id, (long long)op_id);
}

enum dr_code dr_cli_say_stored(struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(json) json_t *summary = nullptr;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_job_read_summary(c->queue, op_id, &summary, err));
    if (c->is_yes) {
        dr_cli_warn_of_plan(c, summary, "");
    }
    const bool is_detached = c->command->kind != nullptr && c->command->kind->form->is_detached;
    if (!dr_command_is(c->command, "submit") && !is_detached) {
        say_stored(c, op_id);
    }
    return DR_OK;
}

static enum dr_code store(void *c, const struct dr_prepared *p, int64_t *op_id_out,
                          struct dr_err *err)
{
    return dr_cli_store_plan(c, p, DR_DESIRED_RUN, op_id_out, err);
}

static enum dr_code store_approved(struct dr_cli *c, const struct dr_prepared *p, bool will_run,
                                   int64_t *op_id_out, struct dr_err *err)
{
    DR_TRY(dr_cli_approve(c, p, err));
    DR_TRY(dr_cli_queue(c, false, err));
    if (!will_run) {
        return store(c, p, op_id_out, err);
    }
    DR_TRY(dr_cli_take_plan(c, &(struct dr_admit_plan){p, store, c}, op_id_out, err));
    say_stored(c, *op_id_out);
    return DR_OK;
}

enum dr_code dr_cli_store_here(struct dr_cli *c, json_t *job, const char *name, bool will_run,
                               int64_t *op_id_out, struct dr_err *err)
{
    struct dr_prepared p;
    dr_mono_ms begin = dr_mono_now();
    DR_TRY(find_repeat(c, job, op_id_out, err));
    if (*op_id_out != 0) {
        return DR_OK;
    }
    enum dr_code rc = dr_cli_prepare(c, job, name, &p, err);
    if (rc == DR_OK && dr_job_is_nothing_due(&p)) {
        rc = end_with_nothing_due(c, &p, begin, err);
    } else if (rc == DR_OK) {
        rc = store_approved(c, &p, will_run, op_id_out, err);
    }
    if (rc == DR_OK && *op_id_out != 0 && will_run && !c->is_following && c->served == nullptr) {
        dr_prepared_pass_on(&p);
    } else {
        dr_prepared_fini(&p);
    }
    return rc;
}

enum dr_code dr_cli_plan_for_client(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                                    struct dr_err *err)
{
    const bool is_plan = dr_command_is(c->command, "plan");
    DR_TRY(dr_cli_check_sample(c, is_plan || c->is_dry_run, err));
    if (is_plan) {
        return dr_cli_show_plan(c, job, name, err);
    }
    if (c->is_dry_run) {
        return dr_cli_try_job(c, job, name, exit_out, err);
    }
    /* It never passes the question: jobs are submitted with POST /operations, which checks more. */
    c->is_yes = false;
    c->served->confirmed = nullptr;
    return dr_cli_store_here(c, job, name, false, &c->served->follow_id, err);
}
