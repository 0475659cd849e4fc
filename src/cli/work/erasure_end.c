/* SPDX-License-Identifier: Apache-2.0 */
/* What any command does when an erasure ends or becomes final: it calls the outside parties, prints
 * the verdict and sends the notifications. The command's thread. */
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/archive_registry/certificate.h"
#include "engine/expiry/erasures.h"
#include "engine/expiry/expiry.h"
#include "engine/privacy/erasure/erasure.h"
#include "management/notify.h"

void dr_cli_notify_final(struct dr_cli *c)
{
    struct dr_err ignored = {};
    bool has_erasures = false;
    if (c->served == nullptr && c->queue != nullptr && !dr_queue_is_shared(c->queue) &&
        json_object_size(json_object_get(c->config.json, "notify")) > 0 &&
        dr_queue_has_erasures(c->queue, &has_erasures, nullptr) == DR_OK && has_erasures &&
        dr_cli_own(c, &ignored) == DR_OK) {
        dr_notifier_stop(dr_notifier_start(c->queue, c->config.json, c->log));
    }
}

enum dr_code dr_cli_close_erasures(struct dr_cli *c, const struct dr_expiry *expiry,
                                   struct dr_err *err)
{
    enum dr_code rc = dr_erasure_close_due(c->queue, expiry, err);
    if (expiry->is_dry_run) {
        return rc;
    }
    if (rc == DR_OK) {
        rc = dr_erasure_redact(c->queue, err);
    }
    dr_cli_notify_final(c);
    return rc;
}

void dr_cli_call_parties(struct dr_cli *c, int64_t op_id)
{
    struct dr_op op;
    struct dr_err why = {};
    if (dr_queue_op(c->queue, op_id, &op, nullptr) == DR_OK && op.has_children &&
        op.desired_state != DR_DESIRED_ROLLBACK &&
        dr_erasure_call_parties(c->queue, op_id, dr_wall_now(), &why) == DR_REFUSED) {
        dr_cli_warn("%s", why.msg);
    }
}

static void say_next_step(struct dr_queue *q, const struct dr_erasure *e, const json_t *verdict)
{
    const long long op_id = e->op_id;
    const long long later = e->covered_by;
    struct dr_err why = {};
    if (dr_certificate_is_verified_in_stores(verdict)) {
        dr_cli_warn("operation %lld is not verified until its outside parties confirm; drover "
                    "subject tasks lists them when they are due",
                    op_id);
    } else if (later != 0) {
        dr_cli_warn("operation %lld is not verified, but erasure %lld has settled that; see drover "
                    "report %lld",
                    op_id, later, later);
    } else if (e->verdict == DR_ERASURE_SETTLED) {
        dr_cli_warn("operation %lld is not verified, but a person has settled that; see drover "
                    "report %lld",
                    op_id, op_id);
    } else if (dr_erasure_check_work(q, e, &why) == DR_REFUSED) {
        dr_cli_warn("operation %lld is not verified; %s", op_id, why.msg);
    } else {
        dr_cli_warn(
            "operation %lld is not verified; remove the cause that drover report %lld names "
            "and erase again, or accept it with: drover subject settle %lld --note TEXT",
            op_id, op_id, op_id);
    }
}

void dr_cli_conclude_erasure(struct dr_cli *c, int64_t op_id, int *exit_out)
{
    struct dr_erasure e;
    struct dr_err ignored = {};
    DR_AUTO(str) struct dr_str text = {};
    if (dr_queue_erasure(c->queue, op_id, &e, &ignored) != DR_OK) {
        return;
    }
    DR_AUTO(json) json_t *verdict = dr_certificate_verdict(c->queue, op_id);
    const bool is_unsettled = dr_erasure_is_unsettled(c->queue, &e);
    const bool is_doubted = json_is_false(json_object_get(verdict, "verified"));
    if (is_doubted || dr_json_get_count(verdict, "people_missing") > 0) {
        dr_certificate_print_verdict(verdict, &text);
        dr_cli_write(dr_str_text(&text), stderr);
    }
    if (is_doubted || is_unsettled) {
        say_next_step(c->queue, &e, verdict);
    }
    if (dr_json_get_length(verdict, "refused") > 0) { /* the list is done only in part */
        *exit_out = DR_EXIT_BLOCKED;
    } else if (e.must_verify && is_unsettled) {
        *exit_out = DR_EXIT_UNHEALTHY;
    }
}
