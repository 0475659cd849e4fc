/* SPDX-License-Identifier: Apache-2.0 */
/* What people do to a policy: pause, resume, run, approve and reject. Any thread. */
#include "base/secret.h"
#include "base/shell.h"
#include "engine/archive_registry/generation.h"
#include "management/policy/policy_private.h"

static void set_halt(struct dr_policy_change *c, const char *halt, const char *by,
                     const char *reason)
{
    c->policy.halt = halt;
    c->policy.halt_by = by;
    c->policy.halt_reason = reason;
    c->policy.halt_at = halt[0] != '\0' ? c->now : 0;
    c->is_changed = true;
}

/* Queues a run. One that is under way is the one that was asked for. */
static enum dr_code ask_for_run(const struct dr_policy_order *o, struct dr_policy_change *c,
                                struct dr_err *err)
{
    const struct dr_policy_row *row = &c->policy;
    DR_AUTO(json) json_t *keys = dr_policy_parse_stored(row->text);
    const bool is_disabled = json_is_false(json_object_get(keys, "enabled"));
    if (is_disabled) {
        return dr_fail(err, DR_REFUSED, "policy %s has \"enabled: false\"", row->name);
    }
    if (policy_is_halted(row)) {
        return dr_fail(err, DR_REFUSED, "policy %s is %s%s%s; to go on: drover policy resume %s",
                       row->name, policy_is_suspended(row) ? "suspended" : "paused",
                       row->halt_reason[0] != '\0' ? ": " : "", row->halt_reason,
                       dr_shell_quote(row->name).text);
    }
    if (c->run.id != 0 && c->run.ended_at == 0 && c->run.status != DR_RUN_WAITING) {
        return DR_OK;
    }
    if (c->is_busy) {
        return dr_fail(err, DR_REFUSED,
                       "an earlier run of policy %s has not ended; see drover policy runs %s",
                       row->name, dr_shell_quote(row->name).text);
    }
    dr_policy_queue_run(c, 0, o->by);
    return DR_OK;
}

/* Approves or rejects what waits. An approval accepts the job. A waiting run is planned again, with
 * its child tables accepted, and with the count that was shown as its limit. */
static enum dr_code decide(const struct dr_policy_order *o, struct dr_policy_change *c,
                           const char *reason, struct dr_err *err)
{
    struct policy_approval a;
    const char *name = c->policy.name;
    dr_policy_approval_of(&c->policy, &c->run, &a);
    if (a.cause == nullptr) {
        return dr_fail(err, DR_REFUSED, "policy %s is not waiting for an approval", name);
    }
    if (o->approval_id == nullptr || strcmp(o->approval_id, a.id) != 0) {
        return dr_fail(err, DR_CONFLICT,
                       "policy %s now waits for another approval than the one that was shown; "
                       "drover policy approve %s shows it",
                       name, dr_shell_quote(name).text);
    }
    if (o->verb == DR_POLICY_REJECT && !a.has_run) {
        return dr_fail(err, DR_REFUSED,
                       "no run of policy %s is waiting; take the edit back in the policy file",
                       name);
    }
    c->audit = dr_arena_printf(c->arena, "policy %s %s (%s)%s%s", name,
                               o->verb == DR_POLICY_REJECT ? "rejected" : "approved", a.reason,
                               reason[0] != '\0' ? ": " : "", reason);
    c->policy.waiting_since = 0;
    c->is_changed = true;
    if (o->verb == DR_POLICY_REJECT) {
        dr_policy_end_run(c, DR_RUN_REJECTED, reason[0] != '\0' ? reason : c->run.reason);
        return DR_OK;
    }
    c->policy.accepted = a.job;
    DR_AUTO(json) json_t *facts = dr_policy_parse_stored(c->policy.facts);
    if (a.has_run && json_object_set(facts, "approved", json_object_get(facts, "reached")) == 0) {
        DR_AUTO(free) char *text = dr_json_text_in_order(facts);
        c->policy.facts = dr_arena_strdup(c->arena, text);
    }
    if (a.has_run) {
        c->run.status = DR_RUN_QUEUED;
        c->run.allowed = c->run.planned > 0 ? c->run.planned : 0;
        c->run.approved_by = o->by;
        c->run.cause = c->run.reason = "";
    }
    return DR_OK;
}

static enum dr_code obey(void *arg, struct dr_policy_change *c, struct dr_err *err)
{
    static const char *const done[] = {[DR_POLICY_PAUSE] = "paused",
                                       [DR_POLICY_RESUME] = "resumed",
                                       [DR_POLICY_RUN] = "asked to run"};
    const struct dr_policy_order *o = arg;
    const char *given = o->reason != nullptr ? o->reason : "";
    char *reason = dr_arena_alloc(c->arena, DR_REASON_BYTES);
    enum dr_code rc = DR_OK;
    if (c->policy.lineage == 0 || c->policy.is_removed) {
        return dr_policy_fail_unknown(o->name, err);
    }
    (void)dr_secret_hide(given, strlen(given), reason, DR_REASON_BYTES);
    c->by = o->by;
    switch (o->verb) {
    case DR_POLICY_PAUSE:
        set_halt(c, DR_HALT_PAUSED, o->by, reason);
        break;
    case DR_POLICY_RESUME:
        if (policy_is_halted(&c->policy)) {
            set_halt(c, "", "", "");
        }
        break;
    case DR_POLICY_RUN:
        rc = ask_for_run(o, c, err);
        break;
    case DR_POLICY_APPROVE:
    case DR_POLICY_REJECT:
        return decide(o, c, reason, err);
    }
    c->audit = dr_arena_printf(c->arena, "policy %s %s%s%s", c->policy.name, done[o->verb],
                               reason[0] != '\0' ? ": " : "", reason);
    return rc;
}

static enum dr_code check_file(struct dr_queue *q, struct dr_err *err)
{
    char wrong[DR_ERR_BYTES];
    DR_TRY(dr_queue_policy_fact(q, POLICY_FACT_ERROR, wrong, err));
    return wrong[0] == '\0'
               ? DR_OK
               : dr_fail(err, DR_REFUSED, "no run starts until the policy file is corrected: %s",
                         wrong);
}

enum dr_code dr_policy_steer(struct dr_queue *q, const struct dr_policy_order *order, json_t **out,
                             struct dr_err *err)
{
    int64_t run_id = 0;
    if (out != nullptr) {
        *out = nullptr;
    }
    DR_TRY(order->verb == DR_POLICY_RUN ? check_file(q, err) : DR_OK);
    dr_registry_compare_generation(q, order->verb != DR_POLICY_PAUSE);
    DR_TRY(dr_policy_settle(q, err));
    DR_TRY(dr_policy_change(q, order->name, &run_id, obey, (void *)order, err));
    if (order->verb != DR_POLICY_RUN) {
        dr_registry_write_generation(q);
    }
    return out != nullptr ? dr_policy_show(q, order->name, out, err) : DR_OK;
}
