/* SPDX-License-Identifier: Apache-2.0 */
/* The guards of a job that runs every night. Pure. */
#include "engine/plan/nightly.h"

#include "base/words.h"
#include "engine/request/age.h"

enum { GROWTH_MAX = 5 }; /* from one run to the next */

/* The survey of an SQL expression replaces the clock by a constant. */
static bool reads_clock(const json_t *job)
{
    const json_t *moment = json_object_get(job, "moment");
    const char *fixed =
        dr_json_get_text_or(moment, "fixed_where", dr_json_get_text(moment, "where"));
    const char *written = dr_json_get_text(job, "where");
    return written != NULL && fixed != NULL && strstr(fixed, written) == NULL;
}

bool dr_plan_is_nightly(const struct dr_plan *p)
{
    const struct dr_request *r = p->request;
    return r->age != NULL || r->is_policy || r->earlier_items > 0 || reads_clock(r->json);
}

void dr_plan_advise_index(struct dr_plan *p, const char *statement)
{
    if (!p->request->allow_scan) {
        dr_warn(p->warnings, DR_WARN_NEEDS_INDEX,
                "without an index, every run reads everything: %s", statement);
    }
}

/* All of a table falls due when its writers pause, which must not fail a nightly job. An age cannot
 * be a catch-all condition, and an earlier run shows that another condition is not one. The size
 * is limited even so, because a migration may have changed what the column means. */
bool dr_plan_may_take_all(const struct dr_plan *p, const struct dr_collection *c)
{
    const struct dr_request *r = p->request;
    if (r->whole_collection || c->selected == DR_EXTENT_UNKNOWN) {
        return r->whole_collection;
    }
    if (c->rows_total <= DR_SMALL_ITEMS_MAX) {
        return r->earlier_items > 0 || (r->age != NULL && r->age->has_limit && !r->irreversible);
    }
    return !r->irreversible && c->selected == DR_EXTENT_COUNTED &&
           c->rows_total / GROWTH_MAX <= r->earlier_items;
}
