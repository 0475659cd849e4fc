/* SPDX-License-Identifier: Apache-2.0 */
/* Whether two archives may hold the same rows under other table names or column types. */
#pragma once

#include "base/set.h"
#include "sql/db/sqldb_guards.h"
#include "sql/rows/rows.h"

/* Whether a value is certain to keep its text when its column changes from one type to the other.
 * Pure. */
bool dr_identity_keeps_text(const struct dr_sql_column *from, const struct dr_sql_column *to);
/* PostgreSQL: fills `kin` with the "schema.name" of the table and those that share rows with
 * it. That is empty if there is no such table today. Release it with dr_set_fini, also after a
 * failure. Connects to `url`, with `guards`, if *db is NULL; the caller closes *db. Blocks. */
DR_MUST enum dr_code dr_identity_kin(const char *url, const struct dr_sqldb_guards *guards,
                                     struct dr_sqldb **db, const char *schema, const char *table,
                                     struct dr_set *kin, struct dr_err *err);
/* Likewise: whether the table has been dropped or renamed. Also true after a failure. */
bool dr_identity_may_be_gone(const char *url, const struct dr_sqldb_guards *guards,
                             struct dr_sqldb **db, const struct dr_sql_shape *shape);
