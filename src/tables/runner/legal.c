/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the jobs that destroy rows, drop and exec, away from a table under a legal hold. Moves lose
 * no rows, and are not concerned. Runs on the runner's thread. */
#include "engine/legal/legal_hold.h"
#include "sql/text/harmless.h"
#include "store/sharded.h"
#include "tables/runner/fleet_private.h"

enum dr_code table_guard_legal(const struct fleet *f, const char *table, const char *statement,
                               struct dr_err *err)
{
    return statement != nullptr && dr_sql_keeps_values(statement)
               ? DR_OK
               : dr_legal_hold_guard_table(f->context->queue, DR_SHARDED_URL, table, err);
}
