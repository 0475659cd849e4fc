/* SPDX-License-Identifier: Apache-2.0 */
/* The reading of a file, line by line, with the state that a client's session would have. */
#pragma once

#include "jobs/sql/run/run_private.h"
#include "jobs/sql/run/split.h"
#include "sql/parse/parse.h"

struct run_transaction {
    int begun_at;          /* the line of its BEGIN, or 0 */
    int changed_at;        /* the first change that awaits a COMMIT, or 0 */
    const char *savepoint; /* that has begun it, in SQLite; or NULL */
    bool is_read_only;
    bool is_implied; /* autocommit is off */
    json_t *settings_at_begin;
};

struct run_file {
    struct run *run;
    struct dr_arena *arena;
    enum dr_dialect dialect;
    struct dr_sql_run_entries entries;
    const struct dr_sql_run_entry *entry; /* the current one */
    size_t position;                      /* of that entry */
    struct dr_syntax syntax;              /* of its statement, with psql's variables filled in */

    json_t *settings;         /* as in struct run_session */
    json_t *lasting_settings; /* the same without those of SET LOCAL */
    struct run_transaction transaction;
    /* {NAME: its key in run->values}. It is null after a change has assigned the variable. */
    json_t *variables;
    json_t *passed_over;         /* {REASON: [LINE]} */
    size_t changes;              /* so far */
    struct dr_sql_rows triggers; /* of MySQL that may use variables: their table and their code */
    bool has_read_triggers;
    bool is_after_update; /* the latest change is one */
    bool stops_on_error;
    bool is_ended;              /* by \q or the like */
    struct run_session session; /* see run_file_session */
};

/* Each function below handles the current entry. An error refuses its line. */

/* ---- file.c ---- */

/* Adds the line to f->passed_over, for a warning that tells the user why it has no effect. Returns
 * DR_OK. */
enum dr_code run_pass_over(struct run_file *f, const char *reason);
/* Appends to run->steps a step of the runner's own, which uses the variables of `sql`. *out is
 * borrowed. Fails as run_find_uses does. */
enum dr_code run_add_own_step(struct run_file *f, const char *type, const char *sql, json_t **out,
                              struct dr_err *err);
/* Opens f->session with the current settings, unless it is open. Its errors go to `err`. Sets
 * run->clock_us first, unless it is set. */
enum dr_code run_file_session(struct run_file *f, struct dr_err *err);
/* Replaces `key` of f->settings, and unless `is_local` of f->lasting_settings, or removes it for a
 * NULL value. Takes the reference. Closes f->session, which has the old settings. */
void run_change_setting(struct run_file *f, const char *key, json_t *value, bool is_local);

/* ---- transaction.c ---- */

/* After a BEGIN, or while autocommit is off. */
bool run_is_in_transaction(const struct run_file *f);

/* These readers update f->transaction, and add no step. The end of a transaction also drops the
 * settings of SET LOCAL, and closes f->session. The first two add a warning to the request. */
enum dr_code run_read_begin(struct run_file *f, struct dr_err *err);
enum dr_code run_read_commit(struct run_file *f, struct dr_err *err);
/* Refuses ROLLBACK TO, and a ROLLBACK that would undo a change. The second still ends the
 * transaction. On PostgreSQL, the settings go back to those at the BEGIN. */
enum dr_code run_read_rollback(struct run_file *f, struct dr_err *err);
/* Also for RELEASE. In SQLite, a savepoint outside a transaction begins one, until its RELEASE. */
enum dr_code run_read_savepoint(struct run_file *f, struct dr_err *err);
/* Also for UNLOCK. MySQL's LOCK ends the transaction. */
enum dr_code run_read_lock(struct run_file *f, struct dr_err *err);
/* Follows only READ ONLY and READ WRITE. */
enum dr_code run_read_set_transaction(struct run_file *f, struct dr_err *err);

/* For a DELETE or UPDATE. Sets f->transaction.changed_at if it is the first that awaits a COMMIT.
 * Refuses it in a transaction that is READ ONLY. */
enum dr_code run_note_change(struct run_file *f, struct dr_err *err);
/* Fails if the client would roll something back at the end of the file. Sets *line_out to the line
 * at fault, or to 0. */
enum dr_code run_check_committed(const struct run_file *f, int *line_out, struct dr_err *err);

/* ---- settings.c, settings_postgres.c, settings_mysql.c, settings_sqlite.c ---- */

#define RUN_OWN_SETTING "drover keeps its own setting"
#define RUN_OWN_LIMIT "drover keeps its batches short, so only checks get this time limit"
#define RUN_ONLY_DISPLAY "it changes only what the client prints"

/* Whether it is SELECT [pg_catalog.]set_config('NAME', 'VALUE', true or false). */
bool run_is_set_config(const struct dr_syntax *s);
/* For SET, RESET, DISCARD and such a SELECT. Stores the time zone, the search path and the time
 * limit in the file's settings. Passes another setting over, or refuses it. May block. It tries a
 * value in f->session, in a transaction that is rolled back. SET TRANSACTION updates
 * f->transaction. */
enum dr_code run_read_postgres_set(struct run_file *f, struct dr_err *err);
/* Variables go to run_read_assignment. Stores the time zone, the time limit, group_concat_max_len
 * and foreign_key_checks in the file's settings; autocommit and SET TRANSACTION update
 * f->transaction. Passes another setting over, or refuses it. May try a value in f->session, which
 * it then closes. */
enum dr_code run_read_mysql_set(struct run_file *f, struct dr_err *err);
/* Sets "database" in the file's settings, or removes it for the URL's own, and closes f->session.
 * For another database it opens that again. That fails if there is none, but the setting stays. */
enum dr_code run_use_database(struct run_file *f, const char *name, struct dr_err *err);
/* A PRAGMA that only reads goes to run_read_query, and one for upkeep to run_read_maintenance.
 * foreign_keys changes the file's settings. Any other is passed over or refused. */
enum dr_code run_read_pragma(struct run_file *f, struct dr_err *err);
/* Refuses the line unless `name` is UTF-8 or the whole file is ASCII. */
enum dr_code run_check_encoding(const struct run_file *f, const char *name, struct dr_err *err);
/* The same, and passes the line over. */
enum dr_code run_read_encoding(struct run_file *f, const char *name, struct dr_err *err);
enum dr_code run_refuse_setting(const char *name, struct dr_err *err); /* always DR_INPUT */
/* The statement with the database of a USE before each name that lacks one. After a USE it opens
 * f->session, and asks the server for its routines. */
enum dr_code run_qualify(struct run_file *f, const char **out, struct dr_err *err);

/* ---- commands.c ---- */

/* For a command of the client, such as \set or .print. It may change the file's variables and
 * settings, add a step that prints, or end the file. Refuses a command that it does not know. */
enum dr_code run_read_command(struct run_file *f, struct dr_err *err);

/* ---- queries.c ---- */

/* Appends a step that runs the query as a check, or defines its variables as run_read_assignment
 * does, or both. Opens f->session to validate the query, and may run it there. May add a warning.
 * Refuses one that would write. set_config goes to run_read_postgres_set, and a named lock is
 * passed over. */
enum dr_code run_read_query(struct run_file *f, struct dr_err *err);
/* `sql` is the current statement, or the part of it that sets variables. Runs it now, read-only in
 * f->session, and defines the variables, even if it fails. If their values may differ later, it
 * also appends a step, and adds their keys to run->late_keys. */
enum dr_code run_read_assignment(struct run_file *f, const char *sql, struct dr_err *err);

/* ---- maintenance.c ---- */

/* Appends a step for run_maintain, or passes the line over if it would block the application. */
enum dr_code run_read_maintenance(struct run_file *f, struct dr_err *err);

/* ---- variables.c ---- */

/* Gives the variable a value from this entry on, in f->variables and run->values. Takes the
 * reference. Returns its key. */
const char *run_define(struct run_file *f, const char *name, json_t *value);
/* Sets *out to {NAME: KEY} for the variables that `sql` mentions and that have a value. DR_INPUT if
 * it reads one that an earlier change assigns, or a quoted one without a value. Release *out even
 * then. */
enum dr_code run_find_uses(const struct run_file *f, const char *sql, json_t **out,
                           struct dr_err *err);
