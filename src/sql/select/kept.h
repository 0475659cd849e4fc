/* SPDX-License-Identifier: Apache-2.0 */
/* Rows and values that the plan computes once, because batches would give other ones.
 *
 * The key "kept" of a job has a query that gives the rows, in the form of the database's client:
 *
 *     query      its columns are drover_key_1... as of dr_sql_kept_keys, and any drover_value_1...
 *                The job's "where" is asked again of each row, so the query must imply it.
 *     why        for the plan, after "because"
 *     watched    the columns of the table from which the query computes something
 *     variables  MySQL's user variables that it assigns, with their first values: {NAME: SQL}
 *     in_order   the rows must be changed one by one, in the order of its column drover_place
 *     replay     SQLite: an UPDATE that first runs on a copy of the table, which the query then
 *                reads (replay.c). {"with": what precedes UPDATE, "rest": what follows the table}
 */
#pragma once

#include "sql/select/assign.h"

#define DR_SQL_KEPT_KEY "drover_key_"
#define DR_SQL_KEPT_COPY "drover_copy"
#define DR_SQL_KEPT_PLACE "drover_place"
/* Stands in the query for MySQL's :=, which a checked text cannot have. */
#define DR_SQL_KEPT_BECOMES "drover_becomes"

/* The first columns of the query, where `label` is the table's name or alias. Pure. */
const char *dr_sql_kept_keys(const struct dr_sql_table *t, const char *label, struct dr_arena *a);
/* A condition that holds for the rows that such a query gives. Pure. */
const char *dr_sql_kept_condition(const struct dr_sql_table *t, const char *label,
                                  const char *query, struct dr_arena *a);
/* Appends to a JSON list the table's columns that `top` may read in any row of it. `target` is the
 * TABLE of the row that is changed, or NULL if the text has none. Pure. */
void dr_sql_kept_watch(const struct dr_syntax *s, const struct dr_node *top,
                       const struct dr_node *target, const struct dr_sql_table *t, json_t *names);
