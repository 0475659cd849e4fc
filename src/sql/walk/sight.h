/* SPDX-License-Identifier: Apache-2.0 */
/* Asks PostgreSQL what row security hides from a login. On other databases nothing is hidden.
 * Every function blocks for one statement, on the thread that owns `db`. */
#pragma once

#include "sql/table/table.h"
#include "sql/walk/undo_check.h"

/* For a plan. Sets *sight_out to the table's policies, for dr_stored_moment.sight, or to NULL if
 * none apply. The text lives in the arena. */
DR_MUST enum dr_code dr_sql_sight_note(struct dr_sqldb *db, const struct dr_sql_table *t,
                                       struct dr_arena *a, const char **sight_out,
                                       struct dr_err *err);
/* For the plan of a job on `t`. DR_REFUSED if row security may hide rows from a subquery of the
 * text, which may be NULL. It follows views, but not functions. */
DR_MUST enum dr_code dr_sql_sight_guard(struct dr_sqldb *db, const struct dr_sql_table *t,
                                        const char *text, struct dr_err *err);

/* The rows that WITH CHECK would keep a rollback from putting back. */
DR_MUST enum dr_code dr_sql_sight_misfits(const struct dr_sql_undo_check_table *t,
                                          struct dr_sql_condition *out, struct dr_err *err);

/* For a run. DR_REFUSED if the policies show the login no row, or are not `planned`. That is
 * the `sight` of the job's moment, and may be NULL. */
DR_MUST enum dr_code dr_sql_sight_check(struct dr_sqldb *db, const struct dr_sql_table *t,
                                        const char *planned, struct dr_err *err);

/* The same with the moment of a range's spec, which may be NULL. */
DR_MUST enum dr_code dr_sql_sight_check_spec(struct dr_sqldb *db, const struct dr_sql_table *t,
                                             const char *spec, struct dr_err *err);
