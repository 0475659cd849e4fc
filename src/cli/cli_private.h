/* SPDX-License-Identifier: Apache-2.0 */
/* What the commands share: the context of one invocation and the functions that prepare, run and
 * show an operation. One thread; the pool has its own. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/str.h"
#include "cli/cli.h"
#include "cli/commands.h"
#include "cli/exits.h"
#include "cli/options.h"
#include "cli/streams.h"
#include "engine/draft.h"
#include "engine/job/job.h"
#include "engine/kind.h"
#include "engine/operation/explain.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/plan/columns.h"
#include "engine/queue/queue.h"
#include "engine/request/request.h"
#include "engine/runner.h"
#include "management/config.h"
#include "management/serve.h"
#include "obs/log.h"
#include "store/store.h"
#include "tables/port.h"

struct dr_admit_plan; /* engine/worker/admit.h */
struct dr_port;       /* management/catalog.h */
struct dr_served;     /* served.h */
struct dr_yaml;       /* base/yaml.h */

struct dr_cli {
    const struct dr_args *args;
    const struct dr_command *command;
    const char *const *word; /* after the command's name */
    uint32_t word_count;
    struct dr_cli_stop *stop;
    dr_serve_fn *serve; /* NULL: this build has no API */
    bool is_json, is_quiet, is_yes;
    bool is_dry_run;      /* by --dry-run, or by the configuration file of a kind */
    bool has_reported;    /* the file of --report was written, or that was tried */
    int64_t followed_op;  /* the operation that this command has watched at a daemon, or 0 */
    const char *data_dir; /* it may not exist yet */
    char *state_dir;      /* owns data_dir when that is the user's state folder */
    char *state_url;      /* of shared state, or NULL. May hold a password */
    enum dr_error_source error_source; /* what the current call is accessing */
    struct dr_config config;
    struct dr_yaml *job_file;    /* for the line of a mistake; NULL unless a job file was read */
    struct dr_str line;          /* the command line for a shell, without passwords */
    size_t options_upto;         /* where in that line options can be added */
    json_t *refusals;            /* of engine/job/refusals.h, or NULL */
    enum dr_log_level log_level; /* the configuration's or the command line's */
    bool is_log_level_given;
    struct dr_log *log; /* NULL until dr_cli_log */
    int log_fd;
    struct dr_queue *queue;      /* NULL until dr_cli_queue */
    struct dr_port *port;        /* NULL until dr_cli_open_catalog */
    struct dr_catalog_port view; /* set by dr_cli_view_catalog */
    char archive_url[DR_ARCHIVE_URL_BYTES];
    struct dr_context context;
    struct dr_owner owner; /* of the data folder, when last looked up */
    int turn_fd;           /* DIR/turn.lock while this process holds it, or -1 */
    bool is_following;     /* the owner does the work of this run */
    bool defers_interrupt; /* see dr_cli_defer_interrupt */
    bool is_interrupted;   /* Ctrl-C was pressed, and the command goes on only to halt the work */
    char who[DR_NAME_BYTES];
    char last_text[24];       /* the number that "last" stands for; "0" until it is found */
    char *filter_text;        /* made from COLUMN=VALUE, or NULL */
    const char *server;       /* the daemon that is to do this command, or NULL */
    bool is_server_reached;   /* so an outage is waited out */
    bool has_commands;        /* its last answer says that it has POST /commands */
    struct dr_served *served; /* this is a daemon that runs a client's command; else NULL */
};

/* read_command.c: parses argv[1..] into *args, which is c->args, and finds the command. */
DR_MUST enum dr_code dr_cli_read_command(struct dr_cli *c, int argc, const char *const *argv,
                                         const struct dr_option *global, struct dr_args *args,
                                         struct dr_err *err);

/* --- failure.c --- */
/* Sets c->line. Call it before the URLs in argv are overwritten. */
void dr_cli_note_line(struct dr_cli *c, int argc, const char *const *argv);
void dr_cli_print_failure(const struct dr_cli *c, enum dr_code code, const char *message,
                          bool is_json);

/* --- shorthand.c --- */
/* Rewrites *a, which is c->args. Afterwards, dr_cli_find_last asks the queue or the daemon. */
DR_MUST enum dr_code dr_cli_read_shorthand(struct dr_cli *c, struct dr_args *a, struct dr_err *err);
DR_MUST enum dr_code dr_cli_find_last(struct dr_cli *c, struct dr_err *err);

#define DR_CLI_SERVICE_DIR "/var/lib/drover"

/* --- setup.c --- */
/* Reads options, environment and configuration; creates nothing. */
DR_MUST enum dr_code dr_cli_init(struct dr_cli *c, struct dr_err *err);
void dr_cli_fini(struct dr_cli *c);

/* --- state.c --- */
DR_MUST enum dr_code dr_cli_read_state_url(struct dr_cli *c, struct dr_err *err);
/* Before a plan: refuses local archives, and opens the state. A dry run does not create it. */
DR_MUST enum dr_code dr_cli_check_state(struct dr_cli *c, bool is_dry_run, struct dr_err *err);
DR_MUST enum dr_code dr_cli_state_migrate(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_open_state(struct dr_cli *c, bool must_exist, struct dr_err *err);

/* --- context.c -------------------------------------------------------------------------------- */
/* Open the data folder's queue once; `must_exist` for commands that only read or steer. */
DR_MUST enum dr_code dr_cli_queue(struct dr_cli *c, bool must_exist, struct dr_err *err);
/* Leaves c->queue NULL when there is no data folder yet. */
DR_MUST enum dr_code dr_cli_queue_if_any(struct dr_cli *c, struct dr_err *err);
/* Create the log with `level` unless the operator named one. */
DR_MUST enum dr_code dr_cli_log(struct dr_cli *c, enum dr_log_level level, struct dr_err *err);
/* Prints the warnings that arose while it ran, or only while it was rolled back. */
void dr_cli_warn_of_run(const struct dr_cli *c, int64_t op_id, bool is_only_undo,
                        const char *prefix);
/* The command that rolls it back, if one does. */
void dr_cli_say_undo(const struct dr_cli *c, const struct dr_op *op);
/* For an answer that is printed as text: if its "operation" is interrupted, its "status" says so.
 */
bool dr_cli_mark_interrupted(const struct dr_cli *c, json_t *answer);
/* Prints a message on standard error, unless --quiet is given. */
void dr_cli_say(const struct dr_cli *c, const char *fmt, ...) DR_PRINTF(2, 3);
/* The same with "warning: " before it, also with --quiet. */
void dr_cli_warn(const char *fmt, ...) DR_PRINTF(1, 2);
void dr_cli_print_error(const char *fmt, ...) DR_PRINTF(1, 2); /* and with "drover: " */
/* Print to standard output and release. NULL is DR_INPUT. */
DR_MUST enum dr_code dr_cli_put_json(json_t *j, struct dr_err *err);
void dr_cli_put_text(struct dr_str *s);
/* Prints a table with one row for each member of `list`. */
void dr_cli_put_columns(const struct dr_column *columns, size_t count, json_t *list,
                        dr_print_row_fn *fill);
/* The n-th word as the number of an operation or step. */
DR_MUST enum dr_code dr_cli_id(const struct dr_cli *c, uint32_t n, int64_t *out,
                               struct dr_err *err);
/* Open the existing queue and read the operation that the first word names. */
DR_MUST enum dr_code dr_cli_op(struct dr_cli *c, struct dr_op *op, struct dr_err *err);
/* Whether --config names the file of this command's kind instead of drover's configuration. */
bool dr_cli_has_kind_config(const struct dr_cli *c);
/* The idempotency key on the command line, or NULL. */
const char *dr_cli_idempotency_key(const struct dr_cli *c);
/* Whether the command is `run OP`. */
bool dr_cli_names_operation(const struct dr_cli *c);
/* Says that no process is doing the work, and suggests drover `verb` OP. */
void dr_cli_say_unowned(const struct dr_cli *c, const char *verb, int64_t op_id);
struct dr_cli_reason {
    char text[DR_ERR_BYTES];
};
/* --note. Status, reports and notifications show it, so a URL in it loses its password. */
struct dr_cli_reason dr_cli_reason(const struct dr_cli *c);

/* --- catalog.c -------------------------------------------------------------------------------- */
/* Opens and locks the data folder, and puts its catalog of tables in c->context. With `is_looking`
 * (a dry run), a missing folder counts as an empty catalog and is not created. */
DR_MUST enum dr_code dr_cli_open_catalog(struct dr_cli *c, bool is_looking, struct dr_err *err);
/* Puts a read-only catalog in c->context, which needs no lock and creates nothing. */
void dr_cli_view_catalog(struct dr_cli *c);
void dr_cli_close_catalog(struct dr_cli *c);

/* --- health_cmd.c ----------------------------------------------------------------------------- */
/* The named parts that options ask for, DR_CLEAN_* together; 0: none. */
uint32_t dr_cli_cleanup_parts(const struct dr_args *a);
DR_MUST enum dr_code dr_cli_cleanup_named(struct dr_cli *c, uint32_t what, int *exit_out,
                                          struct dr_err *err);

/* --- rehearse_cmd.c --------------------------------------------------------------------------- */
/* Run the plan step by step and back on the real nodes; nothing of it is left at the end. */
DR_MUST enum dr_code dr_cli_rehearse(struct dr_cli *c, const struct dr_prepared *p, int *exit_out,
                                     struct dr_err *err);

/* --- confirm.c -------------------------------------------------------------------------------- */
bool dr_cli_has_terminal(const struct dr_cli *c);
/* Have the operator type `target` on the terminal; --yes passes, no terminal is DR_REFUSED. `what`
 * is a sentence: "This erases 400,000 items of acme." */
DR_MUST enum dr_code dr_cli_confirm(struct dr_cli *c, const char *what, const char *target,
                                    struct dr_err *err);
/* The same for a QUESTION of engine/operation/question.h. */
DR_MUST enum dr_code dr_cli_ask(struct dr_cli *c, json_t *question, struct dr_err *err);
/* Prints the warnings of a plan's summary, also with --quiet. Only a terminal gets the hints. */
void dr_cli_warn_of_plan(const struct dr_cli *c, const json_t *summary, const char *prefix);
/* The same, and the plan's scope if a question will follow. */
void dr_cli_recall_plan(const struct dr_cli *c, const json_t *summary);
/* The question about an operation. */
DR_MUST enum dr_code dr_cli_confirm_op(struct dr_cli *c, const char *what, const struct dr_op *op,
                                       struct dr_err *err);
/* Show the plan on the terminal and have it confirmed. */
DR_MUST enum dr_code dr_cli_approve(struct dr_cli *c, const struct dr_prepared *p,
                                    struct dr_err *err);
/* The plan for people: in a few lines, or whole with --verbose and where a command lacks that. */
DR_MUST enum dr_code dr_cli_format_plan(struct dr_cli *c, const struct dr_plan *plan,
                                        bool is_dry_run, uint64_t steps_max, struct dr_str *out,
                                        struct dr_err *err);
/* dr_plan_examples, or NULL for a client who may not read rows. */
json_t *dr_cli_examples(struct dr_cli *c, const struct dr_plan *plan);
/* The question before a rollback: of everything, or of the steps after `to_step` unless it is 0. */
DR_MUST enum dr_code dr_cli_approve_rollback(struct dr_cli *c, const struct dr_op *op,
                                             int64_t to_step, struct dr_err *err);
/* The same question for a stored operation that was never approved and never ran; else passes. */
DR_MUST enum dr_code dr_cli_approve_op(struct dr_cli *c, const struct dr_op *op,
                                       struct dr_err *err);

/* --- run.c ------------------------------------------------------------------------------------ */
/* Plan, approve, store and work on a job; the command `run` and the short forms. */
DR_MUST enum dr_code dr_cli_run_job(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                                    struct dr_err *err);

/* --- owner.c ---------------------------------------------------------------------------------- */
/* Writes the final status records if a crash prevented that. If another process owns the data
 * folder, that process writes them. */
void dr_cli_catch_up_records(struct dr_cli *c);
/* Removes what ended operations have left in their stores, unless another process is at work. */
void dr_cli_run_cleanups(struct dr_cli *c);
/* For a run with nothing due: maintains archives and runs cleanups, as its pool would have. */
void dr_cli_maintain_archives(struct dr_cli *c);
/* Closes the catalog and the queue, and gives up ownership. */
void dr_cli_close_folder(struct dr_cli *c);
/* Takes ownership of the data folder. Waits up to five minutes for a check, cleanup or dry run, and
 * not at all for another owner. The error names the current owner. */
DR_MUST enum dr_code dr_cli_own(struct dr_cli *c, struct dr_err *err);
/* The same also on shared state, where dr_cli_own needs no folder. */
DR_MUST enum dr_code dr_cli_own_folder(struct dr_cli *c, struct dr_err *err);
/* The same, but other commands may work there too (engine/queue/neighbours.h). */
DR_MUST enum dr_code dr_cli_share(struct dr_cli *c, struct dr_err *err);
/* Takes the operation, or the whole folder if it needs that. */
DR_MUST enum dr_code dr_cli_take(struct dr_cli *c, const struct dr_op *op, struct dr_err *err);
/* The same, but sets c->is_following instead of failing when another process will do the work: a
 * daemon, or the run that waits in the pause of `op`. */
DR_MUST enum dr_code dr_cli_take_or_follow(struct dr_cli *c, const struct dr_op *op,
                                           struct dr_err *err);
/* The same for a plan, which is stored only if the work can begin. */
DR_MUST enum dr_code dr_cli_take_plan(struct dr_cli *c, const struct dr_admit_plan *plan,
                                      int64_t *op_id_out, struct dr_err *err);

/* --- interrupt.c --- */
/* After a signal has ended the work on an operation (0: on all): DR_STOPPED, with what may follow.
 * If that was Ctrl-C on a terminal, the second first offers to stop or undo the operation. */
DR_MUST enum dr_code dr_cli_fail_interrupted(const struct dr_cli *c, int64_t op_id,
                                             struct dr_err *err);
DR_MUST enum dr_code dr_cli_offer_stop(struct dr_cli *c, int64_t op_id, struct dr_err *err);

/* --- halt.c --- */
#define DR_CLI_BY_KEYBOARD "Ctrl-C" /* the reason of a request */
/* Call the first before a request that may start work, and the last once its operation is known.
 * In between, a wait asks the second when a signal has come; true means that it must go on. */
void dr_cli_defer_interrupt(struct dr_cli *c);
bool dr_cli_keep_interrupt(struct dr_cli *c);
void dr_cli_release_interrupt(struct dr_cli *c);
/* After a signal: whether it is meant to end the work, and not only this command. */
bool dr_cli_must_halt(const struct dr_cli *c);
/* The same, and another process works on the operation or would take it over now. */
bool dr_cli_is_taken_over(const struct dr_cli *c, int64_t op_id);
/* Pauses an operation that another process runs, and waits for its batch. DR_STOPPED says how to go
 * on, or that the work goes on. DR_OK if the operation has ended meanwhile. */
DR_MUST enum dr_code dr_cli_halt(struct dr_cli *c, int64_t op_id, struct dr_err *err);
/* The same through the daemon's API. Replaces *op_json. */
DR_MUST enum dr_code dr_cli_halt_there(struct dr_cli *c, int64_t op_id, json_t **op_json,
                                       struct dr_err *err);
DR_MUST enum dr_code dr_cli_fail_unwatched(int64_t op_id, struct dr_err *err); /* DR_STOPPED */
bool dr_cli_is_paused_rollback(const struct dr_op *op);

/* --- follow.c --------------------------------------------------------------------------------- */
/* From here on, Ctrl-C finishes the current batch before exiting. */
void dr_cli_become_graceful(struct dr_cli *c);
bool dr_cli_is_stop_asked(void *arg); /* takes the struct dr_cli, for dr_wait_ms */
/* Run the pool as owner until the operation ends (0: until nothing is left, or for ever), showing
 * progress. DR_STOPPED when the operator interrupted it. */
DR_MUST enum dr_code dr_cli_pool(struct dr_cli *c, int64_t op_id, bool is_forever,
                                 struct dr_err *err);
/* Follows an operation that another process runs, until it ends (*ended_out) or that process exits.
 * With `waits_in_pause`, a pause by a user does not count as an end. Without it, as for watch, this
 * also waits while no process is at work. */
DR_MUST enum dr_code dr_cli_follow(struct dr_cli *c, int64_t op_id, bool waits_in_pause,
                                   bool *ended_out, struct dr_err *err);
/* The same through the daemon's API. *op_json is the operation as last seen, or NULL. */
DR_MUST enum dr_code dr_cli_follow_there(struct dr_cli *c, int64_t op_id, bool waits_in_pause,
                                         json_t **op_json, struct dr_err *err);
/* Say how it ended (summary, or the status as JSON) and give the exit code. */
DR_MUST enum dr_code dr_cli_conclude(struct dr_cli *c, int64_t op_id, bool is_undo_asked,
                                     int *exit_out, struct dr_err *err);

/* --- report_cmd.c ----------------------------------------------------------------------------- */
/* Whether the file of --report can be written; asked before anything is done. */
DR_MUST enum dr_code dr_cli_check_report(struct dr_cli *c, struct dr_err *err);
/* Replaces an earlier run's report when this command fails without writing one. */
void dr_cli_report_failure(const struct dr_cli *c, const char *reason);
/* These write the --report file, if any, for a dry run or a finished operation. A write error does
 * not replace a failing `rc` or `exit_code`. */
DR_MUST enum dr_code dr_cli_report_plan(struct dr_cli *c, const struct dr_plan *plan,
                                        uint64_t took_ms, struct dr_err *err);
DR_MUST enum dr_code dr_cli_report_op(struct dr_cli *c, int64_t op_id, enum dr_code rc,
                                      int exit_code, struct dr_err *err);
DR_MUST enum dr_code dr_cli_report_nothing_due(struct dr_cli *c, const json_t *summary,
                                               uint64_t took_ms, struct dr_err *err);
/* Prints the result of dr_job_nothing_due_json as one line, or as JSON. */
DR_MUST enum dr_code dr_cli_say_nothing_due(struct dr_cli *c, json_t *result, struct dr_err *err);
/* After an erasure, and before its certificate is shown. A failure is a warning. */
void dr_cli_call_parties(struct dr_cli *c, int64_t op_id);
/* Removes what the operation's checks have read from this process's memory. NULL if there is
 * nothing, or if the client may not read rows. Release it with json_decref. */
json_t *dr_cli_take_glimpses(struct dr_cli *c, int64_t op_id);
void dr_cli_print_glimpses(const json_t *list); /* on standard output; accepts NULL */
/* The table of collections and nodes, on standard error. */
void dr_cli_say_account(struct dr_cli *c, int64_t op_id);
/* Strategies, warnings and sums by shard into the log, if there is one already. */
void dr_cli_log_plan(struct dr_cli *c, const struct dr_plan *plan);
/* Logs the start and end of a run. op_id is 0 for a dry run. */
void dr_cli_log_begin(struct dr_cli *c, const char *kind, const char *target, int64_t op_id);
void dr_cli_log_end(struct dr_cli *c, int64_t op_id, const char *status, dr_mono_ms begin);

/* watch.c: prints the operations that the options of status choose, and their totals. */
DR_MUST enum dr_code dr_cli_print_ops(struct dr_cli *c, struct dr_err *err);

DR_MUST enum dr_code dr_cli_conclude_watch(struct dr_cli *c, int64_t op_id, int *exit_out,
                                           struct dr_err *err);

/* --- the verbs -------------------------------------------------------------------------------- */
#define DR_CLI_ACTION(name)                                                                        \
    DR_MUST enum dr_code name(struct dr_cli *c, int *exit_out, struct dr_err *err)
DR_CLI_ACTION(dr_cli_plan);
DR_CLI_ACTION(dr_cli_run);
DR_CLI_ACTION(dr_cli_submit);
DR_CLI_ACTION(dr_cli_work);
DR_CLI_ACTION(dr_cli_serve);
DR_CLI_ACTION(dr_cli_collection_list);
DR_CLI_ACTION(dr_cli_collection_create);
DR_CLI_ACTION(dr_cli_collection_show);
DR_CLI_ACTION(dr_cli_collection_delete);
DR_CLI_ACTION(dr_cli_collection_promote);
DR_CLI_ACTION(dr_cli_collection_route);
DR_CLI_ACTION(dr_cli_collection_keys);
DR_CLI_ACTION(dr_cli_short_form);
DR_CLI_ACTION(dr_cli_table_status);
DR_CLI_ACTION(dr_cli_table_route);
DR_CLI_ACTION(dr_cli_health);
DR_CLI_ACTION(dr_cli_alerts_check);
/* Sends the alert for a state whose opening has failed with `rc`. */
void dr_cli_alert_lost_state(struct dr_cli *c, enum dr_code rc);
DR_CLI_ACTION(dr_cli_alerts_rules);
DR_CLI_ACTION(dr_cli_alerts_test);
DR_CLI_ACTION(dr_cli_rollbacks);
DR_CLI_ACTION(dr_cli_daemons);
DR_CLI_ACTION(dr_cli_status);
DR_CLI_ACTION(dr_cli_watch);
DR_CLI_ACTION(dr_cli_explain);
DR_CLI_ACTION(dr_cli_report);
DR_CLI_ACTION(dr_cli_steps);
DR_CLI_ACTION(dr_cli_audit);
DR_CLI_ACTION(dr_cli_pause);
DR_CLI_ACTION(dr_cli_resume);
DR_CLI_ACTION(dr_cli_stop_op);
DR_CLI_ACTION(dr_cli_stop_now);
/* Runs a rollback that was asked for, or follows its owner and takes over if the owner dies. In a
 * daemon it only sets c->served->follow_id, and the client follows. */
DR_MUST enum dr_code dr_cli_undo_to_the_end(struct dr_cli *c, const struct dr_op *op,
                                            struct dr_err *err);
/* A whole rollback that is confirmed already. */
DR_MUST enum dr_code dr_cli_undo(struct dr_cli *c, const struct dr_op *op, struct dr_err *err);
DR_CLI_ACTION(dr_cli_rollback);
DR_CLI_ACTION(dr_cli_tune);
DR_CLI_ACTION(dr_cli_quarantine_list);
DR_CLI_ACTION(dr_cli_quarantine_retry);
DR_CLI_ACTION(dr_cli_cleanup);
DR_CLI_ACTION(dr_cli_archive_list);
DR_CLI_ACTION(dr_cli_archive_show);
DR_CLI_ACTION(dr_cli_archive_find);
DR_CLI_ACTION(dr_cli_archive_export);
DR_CLI_ACTION(dr_cli_archive_verify);
DR_CLI_ACTION(dr_cli_archive_restore);
DR_CLI_ACTION(dr_cli_archive_expire);
DR_CLI_ACTION(dr_cli_stores);
DR_CLI_ACTION(dr_cli_tier);
extern const struct dr_option dr_cli_tier_options[];
DR_CLI_ACTION(dr_cli_help);
DR_CLI_ACTION(dr_cli_manual);
DR_CLI_ACTION(dr_cli_completion);
DR_CLI_ACTION(dr_cli_version);
#undef DR_CLI_ACTION

/* --- job_read.c --- */
/* Sets the keys that the given options name. An option overrides what the job says. */
DR_MUST enum dr_code dr_cli_add_options(const struct dr_cli *c, json_t *job, struct dr_err *err);
/* The tuning options of the command line as a tuning object; *out NULL when none is given. */
DR_MUST enum dr_code dr_cli_tuning_options(const struct dr_cli *c, json_t **out,
                                           struct dr_err *err);
/* dr_job_parse, with warnings about the options that were typed. */
DR_MUST enum dr_code dr_cli_parse_job(struct dr_cli *c, json_t *job, const char *name,
                                      struct dr_prepared *out, struct dr_err *err);

/* --- hide.c ----------------------------------------------------------------------------------- */
/* Overwrite a word of the command line, so that the process list no longer shows it. */
void dr_cli_hide_word(const char *word);
/* The same for every URL among the options that may carry a password. Call it after they have been
 * copied into the job. */
void dr_cli_hide_urls(const struct dr_args *a);
/* The words after the command as a list. They may name a person, so they are hidden then. */
DR_MUST enum dr_code dr_cli_take_words(const struct dr_cli *c, json_t **out, struct dr_err *err);

/* --- unit_warning.c --------------------------------------------------------------------------- */
/* Writes the warning about a time span without a unit; false when the option needs none. */
bool dr_cli_unit_warning(const struct dr_given *given, char *buf, size_t buf_bytes);
/* Adds the warnings to a request, whose plan and confirmation then show them. */
void dr_cli_add_unit_warnings(const struct dr_cli *c, struct dr_request *r);
/* Prints the warnings of a command that makes no plan, and those about its configuration. */
void dr_cli_print_unit_warnings(const struct dr_cli *c);
