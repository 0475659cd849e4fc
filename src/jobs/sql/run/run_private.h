/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of jobs/sql/run share. */
#pragma once

#include "data/warning.h"
#include "engine/job/job.h"
#include "engine/option.h"
#include "jobs/sql/run/statement.h"
#include "sql/db/script.h"
#include "sql/parse/parse.h"
#include "sql/text/sqltext.h"
#include "sql/text/stored_moment.h"

/* A step of the runner's own has its type under this key. Any other step is a DELETE or UPDATE. */
#define RUN_STEP_KEY "runbook"
/* The functions that give the number of rows of the latest change. */
#define RUN_ROW_COUNTS "row_count changes"

/* PostgreSQL: selects the schemas that the search path finds, as SET takes them. */
#define RUN_SCHEMAS_SQL                                                                            \
    "SELECT coalesce(string_agg(quote_ident(s), ', '), 'pg_catalog') FROM "                        \
    "unnest(current_schemas(false)) s"

/* The job of one table of a statement has one of these keys (parts.c). It holds {"rank", "number",
 * "slot"}: its place in the order of the run and in the statement, and where its slices wait. */
#define RUN_PART_KEY "part"
#define RUN_AHEAD_KEY "part_ahead" /* the job only makes those slices */

struct run {
    struct dr_request *request;
    const struct dr_context *context;
    struct dr_sql_script x;
    struct dr_sql_run_reader reader;
    /* Each has "line", "sql" and "settings". A change has "keys" for its job; its preview adds
     * "job", "rows", "approximate" and "is_dependent". An own step is stored whole as its command,
     * and may have "about" for the plan. */
    json_t *steps;
    json_t *current; /* one of them */
    json_t *changed; /* by earlier statements: {TABLE: whether one was a DELETE} */
    json_t *set;     /* by earlier statements: {TABLE: "the columns as written, one to a line"} */
    struct dr_causes *previewed; /* of the current statement's last preview, or NULL */
    int64_t clock_us;            /* the moment of the whole file; 0 until it is needed */
    bool is_plain;               /* its only step is one change */
    json_t *plain_job;           /* that replaces it then */
    json_t *values;              /* of variables: {KEY: TEXT}; see variables.c */
    json_t *late_keys; /* {KEY: true} where a step computes the value, so `values` has a preview */
    bool changes_collation; /* some statement has had another than the login's */
    const char *usual_path; /* the search path that `x` had, once it has got another; or NULL */
};

/* ---- load.c ---- */

/* As dr_form.finish. Sets the job's "sql" from the argument, the file or standard input. May
 * block. */
enum dr_code run_load(struct dr_draft *d, struct dr_err *err);

/* ---- file.c ---- */

/* Fills run->steps, or fails with the first of the request's causes. Sets run->plain_job for a
 * single change, and otherwise the request's "moment". Blocks for the server. Adds the refusals of
 * all lines to those causes, and warnings to the request. Also fills run->values, run->late_keys,
 * run->changed and run->set, and may set run->clock_us. Changes no rows. */
enum dr_code run_read_file(struct run *run, struct dr_err *err);

/* Sets run->clock_us from the database's clock, unless it is set. */
enum dr_code run_fix_clock(struct run *run, struct dr_err *err);

/* ---- variables.c; `uses` is {NAME: KEY}, and `values` is {KEY: TEXT} ---- */

bool run_uses_late_value(const struct run *run, const json_t *uses);
json_t *run_values_of(const json_t *uses, const json_t *values); /* a new {NAME: TEXT} */
/* Replaces the job's "uses" by the values in its "sql". A variable that the statement assigns stays
 * in the text, and its first value goes to "variables". */
void run_fill_job(json_t *job, enum dr_dialect dialect, const json_t *values, struct dr_arena *a);

/* ---- session.c ---- */

struct run_session {
    struct dr_sql_script x; /* x.db is NULL while it is closed */
    struct dr_sql_reading reading;
    struct dr_sql_clock clock;
};

const char *run_setting_or(const json_t *settings, const char *key, const char *usual);
/* `settings` has what a file has set: "zone", "search_path", "database", "limit_ms" for checks,
 * "sql_mode", "collation", "group_concat_max_len", and "ignores_keys" with the line that turned
 * foreign keys off. Blocks. Closes *out again after a failure. Later failures of the session go to
 * `err`, which it keeps. */
enum dr_code run_session_open(const char *url, const struct dr_sqldb_guards *guards,
                              const json_t *settings, int64_t clock_us, struct dr_arena *a,
                              struct run_session *out, struct dr_err *err);
void run_session_close(struct run_session *s); /* accepts a closed one */
#define dr_auto_run_session run_session_close
/* Around statements that must not write. A limit of 0 leaves only that of the URL. Except on
 * PostgreSQL, the limit outlasts the end, and SQLite stays read-only. The end rolls back, and
 * returns the session's first failure. */
void run_session_begin(struct run_session *s, int64_t limit_ms);
enum dr_code run_session_end(struct run_session *s);
/* Sets MySQL's variables from {NAME: LITERAL}. Does nothing on other servers. */
void run_session_set_variables(struct run_session *s, const json_t *values);
/* The query with the file's moment in place of the clock. Call it outside a transaction. May ask
 * the server. A failure stays in the session. */
const char *run_session_fix_clock(struct run_session *s, const char *query);

/* ---- evaluate.c; `values` is {NAME: TEXT}, and errors go to the session ---- */

/* MariaDB refuses to explain a change in a read-only transaction. */
bool run_is_read_only_possible(const struct dr_syntax *s);
/* Runs the query in a transaction that is rolled back; see run_session_begin for what outlasts
 * that. On MariaDB and MySQL, `values` and a limit on the rows of a SELECT stay in the session too.
 * Sets *out to {"columns", "rows", "has_more"}, also after a failure. */
enum dr_code run_evaluate_check(struct run_session *s, const char *sql, const json_t *values,
                                int64_t limit_ms, json_t **out);
/* Runs the statement read-only, and adds to `out` each variable that it sets, also after a failure.
 * MySQL's variables stay in the session. `prefix` is that of \gset, which fails with DR_CONFLICT
 * unless there is exactly one row. DR_READONLY if the statement tries to write. */
enum dr_code run_evaluate_variables(struct run_session *s, const char *sql, const char *prefix,
                                    const json_t *values, json_t *out);

/* ---- changes.c ---- */

/* Checks the change run->current, and gives the planning connection its zone and search path. Sets
 * run->plain_job, or else previews it and adds it to run->changed and run->set. The step gets its
 * "job", and from a preview "rows" and perhaps "is_dependent" and "set_earlier". Sets
 * run->previewed, and adds warnings and the rehearsal's outcome to the request. A refusal whose
 * cause earlier statements may remove becomes a warning. */
enum dr_code run_plan_change(struct run *run, struct dr_err *err);
/* The job of a change's child, as its step stores it. Release it with json_decref. */
json_t *run_child_job(const struct dr_request *r, const json_t *step);

/* ---- constraints.c ---- */

/* Refuses run->current if the file has turned off a foreign key that concerns it. Call it with the
 * preview's error, if any, still in `err`. A refusal replaces that error, and clears
 * run->previewed. May ask the server. */
enum dr_code run_check_ignored_keys(struct run *run, struct dr_err *err);
/* A condition for those rows of the job whose update is valid or not whatever earlier statements
 * do, in the arena of run->x. NULL for a DELETE, or if that cannot be told. May ask the server. */
const char *run_untouched_rows(struct run *run, const json_t *job);

/* ---- job.c ---- */

/* As dr_sql_run_reader.accepts. `run` is a struct run. Any error but the server's rejection stays
 * in run->x, and the answer is then true. Has the server explain a query on the planning
 * connection. */
bool run_accepts(void *run, const char *from, const char *expression);
/* Turns `job`, which has one statement, into the job that it means, and sets the "job" of
 * run->current. It may have done both when a check fails. Adds to the request's warnings. Queries
 * the server, also for rows, and a failure of that stays in run->x. The job's part gets its
 * "number"; see run_choose_part. */
enum dr_code run_make_job(struct run *run, json_t *job, struct dr_err *err);

/* ---- runner.c ---- */

/* An own step at its turn. It may be repeated after a crash. */
struct run_turn {
    const struct dr_context *context;
    const struct dr_step_env *env;
    struct dr_lease *lease;
    const json_t *command;
    struct dr_stored_moment moment; /* not present if release 0.5 has stored the file */
    enum dr_dialect dialect;
    struct dr_arena *arena; /* lasts for the turn */
};

extern const struct dr_runner run_runner;
enum dr_dialect run_dialect_of(const char *url);

/* ---- steps.c ---- */

/* Sets *out to {KEY: TEXT} with all keys of `uses`, or leaves it NULL if there are none.
 * DR_CONFLICT if one has no value; release *out even then. */
enum dr_code run_load_values(const struct run_turn *turn, const json_t *uses, json_t **out,
                             struct dr_err *err);
/* Opens a session with the settings of the step's place. */
enum dr_code run_turn_session(const struct run_turn *turn, struct run_session *out,
                              struct dr_err *err);
/* Runs the step's query read-only, and stores its variables in the operation's document in the
 * queue. Does nothing if they are there already. */
enum dr_code run_assign(const struct run_turn *turn, struct dr_err *err);
/* Runs the step's query, and adds its first rows or its error to the operation's glimpses.
 * DR_CONFLICT if it tries to write, or if a guard fails for good. Any other failure of the query
 * only stores a warning for the operation. */
enum dr_code run_check(const struct run_turn *turn, struct dr_err *err);
/* Adds the step's text to the operation's glimpses. Always DR_OK. */
enum dr_code run_echo(const struct run_turn *turn, struct dr_err *err);

/* ---- parts.c ---- */

/* Replaces each change of several tables in run->steps by the steps of its parts. */
void run_expand_parts(struct run *run);
json_t *run_part_of(const json_t *job); /* borrowed; NULL for a whole statement */
bool run_is_ahead(const json_t *step);  /* it only makes the slices of a part */
/* As dr_child_batch for the completed `job` of a step, which may be a part. A step that is ahead
 * starts no child, and stores its slices in the queue. A part that ends with fewer rows than it had
 * chosen adds a warning to the operation. */
enum dr_code run_child_batch(const struct run_turn *turn, const json_t *job,
                             struct dr_step_report *report, struct dr_err *err);

/* ---- maintenance.c ---- */

/* Runs the step's statement in a session of its own. If the statement fails, the operation only
 * gets a warning. Fails if the session cannot be opened, or the warning not stored. Blocks. */
enum dr_code run_maintain(const struct run_turn *turn, struct dr_err *err);
