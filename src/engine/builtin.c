/* SPDX-License-Identifier: Apache-2.0 */
/* Registers the kinds for programs that do not do it themselves. */
#include "engine/request/request_private.h"
#include "jobs/jobs.h"
#include "tables/plan/plan_private.h"

static enum dr_code parse_table(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
static struct dr_kind tables[3];
static const struct dr_request_kind *(*const described[])(void) = {
    dr_request_kind_table_create, dr_request_kind_table_rebalance, dr_request_kind_table_drop};

static enum dr_code parse_table(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    r->collections = (struct dr_names){1, &r->u.table.table};
    return described[r->kind - tables]()->parse(jr, r, err);
}

static enum dr_code plan_table(struct dr_plan *p, struct dr_err *err)
{
    p->has_hold = p->request->u.table.what != DR_TABLE_CREATE;
    p->hold_s = p->request->u.table.hold_s;
    return dr_plan_table(p, err);
}

void dr_kinds_builtin(void)
{
    dr_kinds_register(dr_jobs_kinds);
    for (int i = 0; i < 3; i++) {
        const struct dr_request_kind *k = described[i]();
        tables[i] = (struct dr_kind){.name = k->name,
                                     .summary = k->name,
                                     .say = {"copy", "copies", "copied", "rows"},
                                     .fixed_store = k->fixed_store,
                                     .has_own_database = true,
                                     .needs_spec = true,
                                     .parse = parse_table,
                                     .guard = k->guard,
                                     .resolve = k->resolve,
                                     .plan = plan_table};
        dr_kinds_register((const struct dr_kind *[]){&tables[i], NULL});
    }
}
