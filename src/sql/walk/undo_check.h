/* SPDX-License-Identifier: Apache-2.0 */
/* What a plan must know before it promises that the rows of a table on an SQL server can be put
 * back. Shared by all purges; sql/rows/rows.h does the restoring. Calls block, on the caller's
 * thread.
 */
#pragma once

#include "data/warning.h"
#include "sql/db/script.h"
#include "sql/table/table.h"

struct dr_sql_undo_check_table {
    struct dr_sqldb *db;
    struct dr_arena *arena; /* owns the texts that are returned */
    const char *schema, *table;
    const char *alias; /* how the caller's statements name the table; NULL: "schema"."table" */
};

/* A condition in parentheses, without parameters, for statements that read only this table. */
struct dr_sql_condition {
    const char *sql;             /* never evaluates to NULL; NULL if there is no such condition */
    const char *reason, *remedy; /* for people */
};

/* What follows the remedy for rows that could not be put back. */
#define DR_SQL_MISFIT_OPTIONS                                                                      \
    "or use --allow-rejected, which archives and purges them anyway, or --irreversible, which "    \
    "gives up the undo"

/* The rows that the server would take back: small enough for max_allowed_packet, without JSON that
 * its text cannot express, and accepted by the constraints that existing rows need not meet. A
 * purge that archives must leave the others. `reason` completes "rows stay because ...", and
 * `remedy` says how to make them fit. */
DR_MUST enum dr_code dr_sql_undo_check_restorable(const struct dr_sql_undo_check_table *t,
                                                  struct dr_sql_condition *out, struct dr_err *err);
/* The rows whose old values an update could put back. `mask` is that of its range. Pure. */
struct dr_sql_condition dr_sql_undo_check_update(struct dr_sql_script *x,
                                                 const struct dr_sql_table *t, const char *mask);
/* Fails with DR_REFUSED, because a selected row does not meet that condition. */
enum dr_code dr_sql_undo_check_refuse_update(const char *table, const struct dr_sql_condition *c,
                                             struct dr_err *err);
/* The rows that point to a large object of PostgreSQL. `reason` is a whole warning. */
DR_MUST enum dr_code dr_sql_undo_check_large_objects(const struct dr_sql_undo_check_table *t,
                                                     struct dr_sql_condition *out,
                                                     struct dr_err *err);

/* The topics of decisions about selected rows that a rollback might reject. */
#define DR_SQL_TOPIC_LARGE_OBJECTS "unarchived-large-objects"
#define DR_SQL_TOPIC_ROW_SECURITY "rejected-by-row-security"
/* Adds such a decision, which `allows_misfits` has taken already. */
void dr_sql_undo_check_doubt(const struct dr_sql_undo_check_table *t, const char *topic,
                             const char *reason, bool allows_misfits, struct dr_warnings *warnings);

/* DR_REFUSED, with what to grant, if this login could delete the rows but not put them back.
 * `is_recreated`: the undo creates the table. Sets *obstacle_out to why deleting and restoring must
 * not be rehearsed on this table, triggers aside (sql/rows/trial.h), or to NULL. Not inside a
 * transaction. */
DR_MUST enum dr_code dr_sql_undo_check_privileges(const struct dr_sql_undo_check_table *t,
                                                  bool is_recreated, const char **obstacle_out,
                                                  struct dr_err *err);

/* A transaction for a rehearsal or a look, in which a statement soon gives up with DR_BUSY rather
 * than wait for a lock or run long. End it with dr_sql_undo_check_end, also after a failure. On
 * MariaDB and MySQL the limits are settings of the session, which a plain rollback leaves. */
DR_MUST enum dr_code dr_sql_undo_check_begin(struct dr_sqldb *db, struct dr_err *err);
/* Checks deferred constraints, as a commit would. They stay immediate for the rest of the
 * transaction. */
DR_MUST enum dr_code dr_sql_undo_check_deferred(struct dr_sqldb *db, struct dr_err *err);
/* Rolls back, and resets the session. */
void dr_sql_undo_check_end(struct dr_sqldb *db);
