/* SPDX-License-Identifier: Apache-2.0 */
/* What a plan says of its rehearsal. An undo counts as untested unless a rehearsal has succeeded,
 * so a kind or store that knows nothing of rehearsals cannot promise too much. Pure. */
#include "engine/plan/plan_private.h"

void dr_plan_mark_untested(struct dr_plan *p, const char *reason)
{
    if (p->untested_count++ == 0) {
        p->untested = dr_plan_text(p, "%s", reason);
    }
}

void dr_plan_tell_used_numbers(struct dr_plan *p, const char *names)
{
    dr_plan_add_scope(p, "numbers", "trying the undo may have used up a few of %s", names);
}

bool dr_plan_is_rehearsed(const struct dr_plan *p)
{
    bool has_rehearsed =
        p->request->children.is_rehearsed || dr_json_get_integer(p->facts, "rehearsed_rows") > 0;
    for (uint32_t i = 0; i < p->part_count; i++) {
        has_rehearsed = has_rehearsed || p->part[i]->rehearsed > 0;
    }
    return has_rehearsed;
}

static bool promises_archive(const struct dr_plan *p)
{
    const struct dr_request *r = p->request;
    const bool is_undone_by_commands = p->is_atomic || r->has_grace_period;
    return p->step_count > 0 && !r->irreversible && r->source_op == 0 && !is_undone_by_commands;
}

bool dr_plan_explain_untested(const struct dr_plan *p, struct dr_str *out)
{
    const struct dr_child_rehearsals *children = &p->request->children;
    const char *reason = p->untested != nullptr ? p->untested : children->untested;
    const size_t count = p->untested_count + children->untested_count;
    if (!promises_archive(p) || p->request->is_rehearsed) {
        return false;
    }
    if (reason == nullptr && dr_plan_is_rehearsed(p)) {
        return false;
    }
    dr_str_add(out, reason != nullptr ? reason : "nothing could be tried");
    if (count > 1) {
        dr_str_addf(out, " (and %zu more)", count - 1);
    }
    return true;
}

void plan_end_undo_line(const struct dr_plan *p, struct dr_str *out)
{
    DR_AUTO(str) struct dr_str reason = {};
    if (dr_plan_explain_untested(p, &reason)) {
        plan_print_line(out, "; untested: ", reason.data);
    } else {
        dr_str_addc(out, '\n');
    }
}
