/* SPDX-License-Identifier: Apache-2.0 */
/* "purge": what a filter selects in one collection. */
#include "jobs/purge/plan_private.h"

#include "data/warning.h"
#include "engine/plan/nightly.h"
#include "sql/table/guard.h"

static enum dr_code guard_filter(const struct dr_plan *p, const struct dr_collection *c,
                                 const struct dr_filter *f, struct dr_err *err)
{
    if (f == nullptr || f->term_count == 0) {
        return dr_fail(err, DR_REFUSED, "%s: an empty filter matches all; add a condition",
                       c->name);
    }
    if (c->missing_field != nullptr) {
        return dr_fail(err, DR_INPUT, "%s has no field \"%s\"; correct the filter", c->name,
                       c->missing_field);
    }
    return dr_plan_guard_filter(p, c, "row", err);
}

/* If every selected row has children that would cascade, the user wants --with-children. */
static enum dr_code guard_collection(const struct dr_plan *p, const struct dr_collection *c,
                                     struct dr_err *err)
{
    struct dr_collection seen = *c;
    bool do_all_stay = !dr_plan_is_nightly(p) && dr_plan_may_keep_all(c, c->rows_referenced);
    for (const struct dr_sql_obstacle *o = c->obstacles; do_all_stay && o != nullptr; o = o->next) {
        seen.keeps_parents = seen.keeps_parents && o->on_delete == DR_SQL_RESTRICT;
    }
    /* A filter that does not fit gets its own message. */
    seen.keeps_parents =
        seen.keeps_parents || c->missing_field != nullptr || c->filter_error != nullptr;
    return dr_plan_guard_collection(p, &seen, err);
}

enum dr_code dr_purge_plan(struct dr_plan *p, struct dr_err *err)
{
    const struct dr_collection *c = dr_plan_find(p, dr_purge_of(p->request)->collection);
    struct dr_walk *w = dr_plan_alloc(p, sizeof *w);
    struct dr_str where = {};
    if (c == nullptr) {
        return dr_plan_guard_names(p, err);
    }
    dr_walk_init(p, c, w);
    w->range.filter = c->filter != nullptr ? c->filter : p->request->filter;
    DR_TRY(guard_collection(p, c, err));
    DR_TRY(dr_plan_guard_sight(p, false, err));
    DR_TRY(guard_filter(p, c, p->request->filter, err));
    DR_TRY(dr_purge_choose(p, w, err));
    /* After the strategy's guards, so that a job fails at its first trial and not nights later. */
    if (c->is_counted && c->rows_matched == 0) {
        dr_walk_skip(p, w, "nothing matches the filter");
    }
    w->part.staying = c->rows_referenced;
    if (c->rows_referenced > 0) {
        dr_warn(w->part.warnings, DR_WARN_REFERENCED_ROWS,
                "%s of the selected rows will stay, because other tables refer "
                "to them; drover sql purge --with-children deletes those too",
                dr_plan_count_text(p, c->rows_referenced));
    } else if (c->has_reference) {
        dr_warn(w->part.warnings, DR_WARN_REMARK,
                "other collections refer to it: they are not touched");
    }
    dr_filter_print(w->range.filter, &where);
    dr_plan_add_scope(p, "where", "%s", dr_plan_take_text(p, &where));
    dr_walk_add_steps(p, w, 1);
    return DR_OK;
}
