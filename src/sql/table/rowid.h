/* SPDX-License-Identifier: Apache-2.0 */
/* What SQLite's rowid means for a table's key. Blocks; on the thread of the connection. */
#pragma once

#include "sql/db/sqldb.h"
#include "sql/table/table.h"

/* Whether the next row gets the key of the newest one once that is deleted. SQLite does that unless
 * the table has AUTOINCREMENT. */
DR_MUST enum dr_code dr_sql_table_reuses_keys(struct dr_sqldb *db, const struct dr_sql_table *t,
                                              bool *reuses_out, struct dr_err *err);
