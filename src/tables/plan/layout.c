/* SPDX-License-Identifier: Apache-2.0 */
/* The steps that bring a table's rows from one layout to another, up to the switch:
 *
 *   0 log the changes of each old shard    1 copy each one    2 apply the logs, then compare
 *   3 log the changes of each new shard, for the way back */
#include "base/json_build.h"
#include "tables/catalog/record.h"
#include "tables/plan/plan_private.h"

enum { STAGE_CAPTURE, STAGE_COPY, STAGE_VERIFY, STAGE_CAPTURE_NEW };

json_t *table_plan_layout(struct table_plan_planner *p, const char *stem,
                          const struct dr_layout_plan *l)
{
    json_t *holders = json_array();
    for (uint32_t s = 0; s < l->shard_count; s++) {
        dr_json_push(&holders, table_plan_holders_json(p, l, s));
    }
    json_t *layout = json_pack("{s:s, s:o}", "stem", stem, "holders", holders);
    p->plan->has_failed |= layout == nullptr;
    return layout;
}

static const char *first_holder(struct table_plan_planner *p, const json_t *layout, uint32_t shard)
{
    return table_plan_text(p, "%s",
                           json_string_value(json_array_get(dr_layout_holders(layout, shard), 0)));
}

static void add_captures(struct table_plan_planner *p, uint32_t stage, const json_t *layout)
{
    const struct dr_table_command on = {.verb = DR_TC_CAPTURE, .fence_ms = p->job->fence_ms};
    const struct dr_table_command off = {.verb = DR_TC_UNCAPTURE, .fence_ms = p->job->fence_ms};
    for (uint32_t s = 0; s < dr_layout_count(layout); s++) {
        char name[DR_LAYOUT_NAME_BYTES];
        const char *node = first_holder(p, layout, s);
        dr_layout_name(layout, s, name);
        table_plan_add_command(p, stage, node, table_plan_named(p, name, on),
                               table_plan_named(p, name, off),
                               table_plan_text(p, "note changes of %s on %s", name, node));
    }
}

static struct dr_plan_step copy_step(struct table_plan_planner *p, uint32_t stage,
                                     struct dr_table_command c, const char *title)
{
    struct dr_plan_step step =
        table_plan_step(stage, first_holder(p, c.from_layout, (uint32_t)c.number),
                        table_plan_named(p, p->table, c), DR_PLAN_UNDO_NOTHING, title);
    step.kind = DR_STEP_COPY;
    return step;
}

void table_plan_transfer(struct table_plan_planner *p, uint32_t stage, json_t *from, json_t *to,
                         const uint64_t *rows)
{
    struct dr_table_command c = {.verb = DR_TC_SPREAD, .from_layout = from, .to_layout = to};
    if (from == nullptr || to == nullptr) {
        p->plan->has_failed = true;
        return;
    }
    add_captures(p, stage + STAGE_CAPTURE, from);
    for (uint32_t s = 0; s < dr_layout_count(from); s++) {
        char name[DR_LAYOUT_NAME_BYTES];
        dr_layout_name(from, s, name);
        c.number = s;
        struct dr_plan_step step =
            copy_step(p, stage + STAGE_COPY, c,
                      table_plan_text(p, "copy %s from %s", name, first_holder(p, from, s)));
        step.estimated = rows[s];
        table_plan_add_after(p, 0, step);
    }
    c.number = 0;
    c.verb = DR_TC_SPREAD_LOG;
    int64_t follow =
        table_plan_add_after(p, 0, copy_step(p, stage + STAGE_VERIFY, c, "bring what has changed"));
    c.verb = DR_TC_SPREAD_VERIFY;
    table_plan_add_after(
        p, follow, copy_step(p, stage + STAGE_VERIFY, c, "compare the old and the new tables"));
    add_captures(p, stage + STAGE_CAPTURE_NEW, to);
}
