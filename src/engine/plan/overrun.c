/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/plan/overrun.h. */
#include "engine/plan/overrun.h"

#include "engine/plan/nightly.h"
#include "engine/plan/plan_private.h"
#include "sql/text/traits.h"

static uint64_t share_of(uint64_t items, double drift)
{
    return (uint64_t)((double)items * drift);
}

uint64_t dr_overrun_raise(uint64_t limit, double drift)
{
    const uint64_t share = share_of(limit, drift);
    return limit + (share > DR_OVERRUN_ROWS_MIN ? share : DR_OVERRUN_ROWS_MIN);
}

uint64_t dr_overrun_of_estimate(uint64_t items, double drift)
{
    return items + share_of(items, drift) + DR_OVERRUN_OF_ESTIMATE;
}

/* An erasure must find whatever is there. */
static bool has_counted_rows(const struct dr_plan *p)
{
    const struct dr_request *r = p->request;
    const bool is_sql_job =
        r->kind->has_own_database && r->source_op == 0 && dr_sql_traits_of(r->store_url) != nullptr;
    return is_sql_job && !r->is_erasing && p->is_estimate_known && !p->is_upper_bound &&
           !p->is_shared && !dr_json_get_flag(p->facts, "approximate");
}

/* A subquery's table may be emptied after the plan has made
 * sure that some rows stay. */
uint64_t plan_overrun_limit(const struct dr_plan *p)
{
    const struct dr_request *r = p->request;
    if (!has_counted_rows(p)) {
        return 0;
    }
    if (r->drift <= 0 && p->estimated > 0) {
        return p->estimated;
    }
    const uint64_t limit = dr_overrun_raise(p->estimated, r->drift);
    const bool must_leave_rows = p->part_count == 1 && p->estimated > 0 &&
                                 p->estimated < p->total && !r->whole_collection &&
                                 dr_plan_reads_other_rows(r);
    return must_leave_rows && limit >= p->total ? p->total - 1 : limit;
}

void plan_tell_overrun(struct dr_plan *p)
{
    uint64_t limit = plan_overrun_limit(p);
    if (limit == 0) {
        limit = dr_overrun_of_estimate(p->estimated, p->request->drift);
    }
    dr_plan_add_scope(p, "overrun", "pauses above %s", dr_plan_count_text(p, limit));
}
