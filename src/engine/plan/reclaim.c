/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the rebuilds as steps, so that they are braked, paused and resumed like the others. Pure.
 */
#include "engine/plan/reclaim.h"

#include "base/json_scan.h"
#include "base/url.h"
#include "engine/plan/builder.h"
#include "sql/text/traits.h"

bool dr_plan_reclaims(const struct dr_plan *p)
{
    return dr_json_get_flag(p->request->json, "reclaim");
}

bool dr_plan_is_reclaim_command(const char *command)
{
    return dr_json_scan_has_key(command, "reclaim");
}

static const char *command(struct dr_plan *p, const char *what, const struct dr_plan_table *t)
{
    const bool keeps_rows = p->request->mask != nullptr;
    return dr_plan_json_text(p, json_pack("{s:s, s:s, s:s, s:I}", "reclaim", what, "schema",
                                          t->schema, "table", t->table, "rows",
                                          (json_int_t)(keeps_rows ? 0 : t->rows)));
}

void dr_plan_add_reclaim(struct dr_plan *p)
{
    const bool is_file = dr_url_is_file(p->request->store_url);
    const struct dr_sql_traits *sql = dr_sql_traits_of(p->request->store_url);
    const bool has_leftovers = sql != nullptr && sql->has_rebuild_leftovers;
    int64_t last = 0;
    for (size_t i = 0; i < p->table_count && p->step_count > 0 && !(is_file && last != 0); i++) {
        const struct dr_plan_table *t = &p->table[i];
        if (t->schema == nullptr || t->table == nullptr ||
            (t->rows == 0 && !is_file && p->table_count > 1)) {
            continue;
        }
        const char *clean_up = has_leftovers ? command(p, "clean up", t) : nullptr;
        const struct dr_plan_step step = {
            .kind = DR_STEP_COMMAND,
            .node = "main",
            .stage = DR_STAGE_RECLAIM,
            .wait_for = last,
            .query = command(p, "rebuild", t),
            .rollback_query = has_leftovers ? clean_up : DR_PLAN_UNDO_NOTHING,
            .cleanup = clean_up,
            .is_estimate_known = true,
            .title = dr_plan_text(p, "reclaim the space of %s", is_file ? "the file" : t->table)};
        last = dr_plan_add_step(p, &step);
    }
}
