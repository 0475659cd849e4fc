/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the jobs that destroy rows, drop and exec, away from a table under a legal hold. Moves lose
 * no rows, and are not concerned. Runs on the runner's thread. */
#include "engine/legal/legal_hold.h"
#include "sql/text/sqlscan.h"
#include "store/sharded.h"
#include "tables/runner/fleet_private.h"

static bool keeps_rows(const char *statement)
{
    static const char *const verbs[] = {"ALTER",   "CREATE",  "GRANT",    "REVOKE",
                                        "COMMENT", "ANALYZE", "OPTIMIZE", nullptr};
    static const char dangers[] = "DROP TRUNCATE REPLACE DETACH USING";
    bool is_harmless = dr_sql_begins_with(statement, verbs);
    /* The engine is not known here, and each has its own quotes and comments. */
    for (enum dr_dialect d = DR_SQL_MARIADB; is_harmless && d <= DR_SQL_SQLITE; d++) {
        is_harmless = dr_sql_scan_find(d, statement, dangers) == nullptr;
    }
    return is_harmless;
}

enum dr_code table_guard_legal(const struct fleet *f, const char *table, const char *statement,
                               struct dr_err *err)
{
    return statement != nullptr && keeps_rows(statement)
               ? DR_OK
               : dr_legal_hold_guard_table(f->context->queue, DR_SHARDED_URL, table, err);
}
