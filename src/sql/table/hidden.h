/* SPDX-License-Identifier: Apache-2.0 */
/* What the catalog of MariaDB hides from a login. Blocks; on the thread of the connection. */
#pragma once

#include "sql/db/script.h"
#include "sql/table/table.h"

/* The rule of a foreign key whose action is DR_SQL_UNKNOWN_ACTION, or that value again. */
enum dr_sql_action dr_sql_table_hidden_rule(struct dr_sql_script *x, const char *quoted_child,
                                            const char *key_name);
/* Whether the catalog lists all tables of the database for this login. Other dialects always do. */
DR_MUST enum dr_code dr_sql_table_sees_all(struct dr_sqldb *db, const char *database,
                                           bool *sees_out, struct dr_err *err);
