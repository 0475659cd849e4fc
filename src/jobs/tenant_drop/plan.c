/* SPDX-License-Identifier: Apache-2.0 */
/* Plans "tenant.drop": everything a database holds, or the collections named. Pure. */
#include "engine/plan/walk.h"
#include "jobs/tenant_drop/kind.h"

static enum dr_code plan_collection(struct dr_plan *p, struct dr_walk *w, struct dr_err *err)
{
    const struct dr_collection *c = w->part.surveyed;
    bool is_named = p->request->collections.count > 0;
    bool is_dropped = dr_tenant_drop_of(p->request)->drop_when_empty;
    if (!is_named && (c->is_view || c->is_system)) {
        dr_walk_skip(p, w,
                     c->is_view ? "a view holds no data: left alone"
                                : "belongs to the database system: left alone");
        return DR_OK;
    }
    enum dr_code rc = dr_plan_guard_collection(p, c, err);
    if (rc != DR_OK) {
        return rc;
    }
    if (c->is_counted && c->rows_total == 0 && !is_dropped) {
        dr_walk_skip(p, w, "it is empty");
        return DR_OK;
    }
    rc = dr_walk_whole(p, w, err);
    if (c->has_reference) {
        dr_plan_warn(p, &w->part,
                     is_named ? "other collections refer to it, perhaps ones that stay"
                              : "other collections refer to it: erased after them");
    }
    return rc == DR_OK && is_dropped && w->count > 0 ? dr_walk_drop(p, w, err) : rc;
}

enum dr_code dr_tenant_drop_plan(struct dr_plan *p, struct dr_err *err)
{
    struct dr_walk *walks = dr_plan_alloc(p, p->survey->collection_count * sizeof *walks);
    uint32_t count = 0;
    bool has_data = false;
    if (walks == NULL) {
        return dr_fail_nomem(err);
    }
    enum dr_code rc = dr_plan_guard_names(p, err);
    for (uint32_t i = 0; rc == DR_OK && i < p->survey->collection_count; i++) {
        const struct dr_collection *c = &p->survey->collection[i];
        if (dr_plan_is_wanted(p, c)) {
            has_data = has_data || (!c->is_view && !c->is_system);
            dr_walk_init(p, c, &walks[count]);
            rc = plan_collection(p, &walks[count++], err);
        }
    }
    if (rc != DR_OK) {
        return rc;
    }
    if (!has_data) {
        return dr_fail(err, DR_NOT_FOUND, "%s: no collection to erase in this database", p->target);
    }
    dr_walk_add_steps(p, walks, count);
    return DR_OK;
}
