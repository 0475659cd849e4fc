/* SPDX-License-Identifier: Apache-2.0 */
/* Tells an update that happens to select every row from one whose condition is always true. */
#pragma once

#include "sql/db/sqldb.h"
#include "sql/table/table.h"
#include "store/mask.h"

/* Texts are in the form of the database's client. */
struct dr_sql_update_selection {
    const struct dr_sql_table *table;
    const struct dr_masks *set;
    const char *where;
    const char *query; /* of kept.h, or NULL */
};

/* Whether the condition tests a column that is set, or joins the row to another table, and could
 * be false. Only reads; blocks. False if the server cannot be asked. */
bool dr_sql_tests_each_row(struct dr_sqldb *db, const struct dr_sql_update_selection *u);
