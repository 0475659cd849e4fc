/* SPDX-License-Identifier: Apache-2.0 */
/* What the catalog of MariaDB hides from a login. Blocks; on the thread of the connection. */
#pragma once

#include "sql/db/script.h"
#include "sql/table/table.h"

/* The rule of a foreign key whose action is DR_SQL_UNKNOWN_ACTION, or that value again. */
enum dr_sql_action dr_sql_table_hidden_rule(struct dr_sql_script *x, const char *quoted_child,
                                            const char *key_name);
