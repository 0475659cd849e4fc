/* SPDX-License-Identifier: Apache-2.0 */
/* Registers the kinds for programs that do not do it themselves. */
#include "engine/request/request.h"
#include "jobs/jobs.h"
#include "tables/plan/kinds.h"

void dr_kinds_builtin(void)
{
    dr_kinds_register(dr_jobs_kinds);
    dr_kinds_register(dr_tables_kinds);
}
