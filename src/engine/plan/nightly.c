/* SPDX-License-Identifier: Apache-2.0 */
/* The guards of a job that runs every night. Pure. */
#include "engine/plan/nightly.h"

#include "base/fault.h"
#include "base/words.h"
#include "engine/plan/by_time.h"
#include "sql/parse/facts.h"
#include "sql/text/stored_moment.h"

const char *dr_plan_evaluated_where(const json_t *job)
{
    const struct dr_stored_moment moment = dr_stored_moment_of(job);
    return moment.fixed_where != nullptr ? moment.fixed_where : dr_or_empty(moment.where);
}

/* The plan fixes the keys in slices if a function may hide such a query. */
bool dr_plan_reads_other_rows(const struct dr_request *r)
{
    const char *where = dr_plan_evaluated_where(r->json);
    return dr_sql_may_have_subquery(where) || json_object_get(r->json, "slices") != nullptr;
}

bool dr_plan_is_nightly(const struct dr_plan *p)
{
    const struct dr_request *r = p->request;
    return r->age != nullptr || dr_request_is_routine(r) || dr_plan_reads_clock(r);
}

/* One such scan takes a server well under a second. A count that has failed shows the opposite. */
bool dr_plan_is_scan_light(const struct dr_collection *c, uint64_t times)
{
    constexpr uint64_t ROWS_MAX = 1'000'000;
    constexpr uint64_t BYTES_MAX = 512 << 20;
    constexpr uint64_t ROWS_IN_ALL_MAX = 25 * ROWS_MAX;
    return c->selected == DR_EXTENT_COUNTED &&
           c->rows_total <= dr_fault_limit("plan.light_scan", ROWS_MAX) &&
           c->bytes_total <= BYTES_MAX && c->rows_total <= ROWS_IN_ALL_MAX / (times + 1);
}

void dr_plan_advise_index(struct dr_plan *p, const char *statement)
{
    if (!p->request->allow_scan) {
        dr_warn(p->warnings, DR_WARN_NEEDS_INDEX,
                "without an index, every run reads everything: %s", statement);
    }
}
