/* SPDX-License-Identifier: Apache-2.0 */
/* Gives tests, benchmarks and fuzzers the adapters and kinds that main() registers in the program.
 */
#include "adapters/adapters.h"
#include "jobs/jobs.h"
#include "tables/plan/kinds.h"

__attribute__((constructor)) static void register_kinds(void)
{
    dr_adapters_register();
    dr_jobs_register();
    dr_kinds_register(dr_tables_kinds);
}
