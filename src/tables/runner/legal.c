/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the jobs that destroy rows, drop and exec, away from a table under a legal hold. Moves lose
 * no rows, and are not concerned. Runs on the runner's thread. */
#include <string.h>

#include "engine/legal/legal_hold.h"
#include "store/sharded.h"
#include "store/sql_text/sqltext.h"
#include "tables/runner/fleet_private.h"

static bool keeps_rows(const char *statement)
{
    static const char *const verbs[] = {"ALTER",   "CREATE",  "GRANT",    "REVOKE",
                                        "COMMENT", "ANALYZE", "OPTIMIZE", NULL};
    static const char *const dangers[] = {"drop", "truncate", "replace", "detach", "using"};
    bool is_so = dr_sql_begins_with(statement, verbs);
    for (size_t i = 0; is_so && i < sizeof dangers / sizeof dangers[0]; i++) {
        is_so = !dr_sql_has_name(statement, dangers[i]);
    }
    return is_so;
}

enum dr_code table_guard_legal(const struct fleet *f, const char *table, const char *statement,
                               struct dr_err *err)
{
    return statement != NULL && keeps_rows(statement)
               ? DR_OK
               : dr_legal_hold_guard_table(f->context->queue, DR_SHARDED_URL, table, err);
}
