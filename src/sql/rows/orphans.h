/* SPDX-License-Identifier: Apache-2.0 */
/* Records with archived rows of SQLite which of them are orphans already; see orphans.c. Calls
 * block, inside the transaction that reads or changes the rows. */
#pragma once

#include "sql/rows/rows.h"

/* The member of a schema that has the record: an object whose keys are hashes of references. */
#define DR_SQL_ORPHANS "orphans"

/* Adds the references without a parent, of the rows that meet `condition`, to the object `record`.
 */
DR_MUST enum dr_code dr_sql_find_orphans(struct dr_sqldb *db, const struct dr_sql_table *t,
                                         const char *condition, json_t *record, struct dr_err *err);
/* Adds the record to the schema of a batch with values, if the table has foreign keys. That
 * replaces batch->schema. */
DR_MUST enum dr_code dr_sql_note_orphans(struct dr_sqldb *db, const struct dr_sql_table *t,
                                         struct dr_batch *batch, struct dr_err *err);
