/* SPDX-License-Identifier: Apache-2.0 */
/* Plans "tenant.drop": everything a database holds, or the collections named. Pure. */
#include "data/warning.h"
#include "engine/plan/walk.h"
#include "jobs/sql/family/kind.h"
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
    DR_TRY(dr_plan_guard_collection(p, c, err));
    if (c->is_counted && c->rows_total == 0 && !is_dropped) {
        dr_walk_skip(p, w, "it is empty");
        return DR_OK;
    }
    DR_TRY(dr_walk_whole(p, w, err));
    if (c->has_reference && is_named) {
        dr_warn(w->part.warnings, DR_WARN_AFFECTS_APPLICATION,
                "other collections refer to it, perhaps ones that stay");
    } else if (c->has_reference) {
        w->part.why =
            dr_plan_text(p, "%s; deleted after the collections that refer to it", w->part.why);
    }
    return is_dropped && w->count > 0 ? dr_walk_drop(p, w, err) : DR_OK;
}

/* The tables that are emptied together are also dropped and created again together. */
struct linked {
    struct dr_str names, drop, create;
};

static void dr_auto_linked(struct linked *l)
{
    dr_str_fini(&l->names);
    dr_str_fini(&l->drop);
    dr_str_fini(&l->create);
}

static enum dr_code plan_linked(struct dr_plan *p, struct dr_walk *w, struct linked *l,
                                struct dr_err *err)
{
    const struct dr_collection *c = w->part.surveyed;
    DR_TRY(dr_walk_whole(p, w, err));
    if (dr_tenant_drop_of(p->request)->drop_when_empty) {
        DR_TRY(dr_walk_drop(p, w, err));
    }
    w->count = 0;
    w->part.steps = c->rows_total > 0 || w->is_dropped; /* it shares them */
    w->part.why = "deleted with the other linked tables, children before parents";
    w->part.is_dropped = w->is_dropped;
    dr_str_addf(&l->names, "%s%s%s", l->names.len > 0 ? ", " : "", c->name,
                w->is_dropped ? " (then dropped)" : "");
    if (w->is_dropped) {
        dr_str_addf(&l->drop, "%s\n", c->drop_text);
        dr_str_addf(&l->create, "%s\n", p->request->irreversible ? "" : c->create_text);
    }
    return DR_OK;
}

static void add_steps(struct dr_plan *p, struct dr_walk *walks, uint32_t count, struct linked *l)
{
    const char *names = dr_plan_take_text(p, &l->names);
    const char *create = dr_plan_take_text(p, &l->create);
    struct dr_plan_step drop = dr_walk_step(p, DR_STEP_COMMAND, DR_STAGE_DROP_REFERRED);
    drop.node = "main";
    drop.query = dr_plan_take_text(p, &l->drop);
    drop.rollback_query = p->request->irreversible ? nullptr : create;
    drop.title = "drop the empty linked tables";
    if (names[0] != '\0') {
        dr_plan_add_scope(p, "linked tables", "%s", names);
    }
    dr_sql_family_plan_linked(p);
    dr_walk_add_steps(p, walks, count);
    if (drop.query[0] != '\0') {
        (void)dr_plan_add_step(p, &drop);
    }
}

static enum dr_code guard_job(struct dr_plan *p, struct dr_err *err)
{
    const bool is_dropped = dr_tenant_drop_of(p->request)->drop_when_empty;
    for (uint32_t i = 0; is_dropped && i < p->survey->collection_count; i++) {
        const struct dr_collection *c = &p->survey->collection[i];
        if (c->sight != DR_SEES_ALL && dr_plan_is_wanted(p, c)) {
            const enum dr_code rc =
                dr_fail(err, DR_REFUSED,
                        "%s: row security may hide rows from this login, and dropping the table "
                        "would lose them; use a login with BYPASSRLS, or leave out "
                        "‹drop_when_empty›",
                        c->name);
            DR_TRY(dr_causes_defer(p->request->causes, rc, err));
        }
    }
    DR_TRY(dr_plan_guard_names(p, err));
    return dr_causes_defer(p->request->causes, dr_plan_guard_sight(p, true, err), err);
}

enum dr_code dr_tenant_drop_plan(struct dr_plan *p, struct dr_err *err)
{
    struct dr_walk *walks =
        dr_plan_alloc(p, dr_array_bytes(p->survey->collection_count, sizeof *walks));
    DR_AUTO(linked) struct linked linked = {};
    uint32_t count = 0;
    bool has_data = false;
    DR_TRY(guard_job(p, err));
    for (uint32_t i = 0; i < p->survey->collection_count; i++) {
        const struct dr_collection *c = &p->survey->collection[i];
        if (dr_plan_is_wanted(p, c)) {
            has_data = has_data || (!c->is_view && !c->is_system);
            dr_walk_init(p, c, &walks[count]);
            const enum dr_code rc = dr_sql_family_is_linked(p, c)
                                        ? plan_linked(p, &walks[count], &linked, err)
                                        : plan_collection(p, &walks[count], err);
            DR_TRY(dr_causes_defer(p->request->causes, rc, err));
            count++;
        }
    }
    DR_TRY(dr_causes_raise(p->request->causes, err));
    if (!has_data) {
        return dr_fail(err, DR_NOT_FOUND, "%s: no collection to delete in this database",
                       p->target);
    }
    add_steps(p, walks, count, &linked);
    return DR_OK;
}
