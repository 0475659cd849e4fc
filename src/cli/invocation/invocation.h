/* SPDX-License-Identifier: Apache-2.0 */
/* One invocation of a command: its arguments, its settings and what it has opened. Every action
 * gets it. One thread; the pool has its own. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "base/str.h"
#include "cli/invocation/exits.h"
#include "cli/invocation/signals.h"
#include "cli/invocation/streams.h"
#include "cli/options/command_table.h"
#include "cli/options/options.h"
#include "engine/job/job.h"
#include "engine/kind.h"
#include "engine/queue/queue.h"
#include "management/config.h"
#include "management/serve.h"
#include "obs/log.h"
#include "tables/port.h"

struct dr_port;   /* management/catalog.h */
struct dr_served; /* served.h */
struct dr_yaml;   /* base/yaml.h */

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

/* Declares the action of a struct dr_command. */
#define DR_CLI_ACTION(name)                                                                        \
    DR_MUST enum dr_code name(struct dr_cli *c, int *exit_out, struct dr_err *err)

/* --- words.c ---------------------------------------------------------------------------------- */
/* The n-th word as the number of an operation or step. */
DR_MUST enum dr_code dr_cli_id(const struct dr_cli *c, uint32_t n, int64_t *out,
                               struct dr_err *err);
/* Whether --config names the file of this command's kind instead of drover's configuration. */
bool dr_cli_has_kind_config(const struct dr_cli *c);
/* The idempotency key on the command line, or NULL. */
const char *dr_cli_idempotency_key(const struct dr_cli *c);
/* Whether the command is `run OP`. */
bool dr_cli_names_operation(const struct dr_cli *c);

struct dr_cli_reason {
    char text[DR_ERR_BYTES];
};

/* --note. Status, reports and notifications show it, so a URL in it loses its password. */
struct dr_cli_reason dr_cli_reason(const struct dr_cli *c);

/* --- hide.c ----------------------------------------------------------------------------------- */
/* Overwrite a word of the command line, so that the process list no longer shows it. */
void dr_cli_hide_word(const char *word);
/* The same for every URL among the options that may carry a password. Call it after they have been
 * copied into the job. */
void dr_cli_hide_urls(const struct dr_args *a);
/* The words after the command as a list. They may name a person, so they are hidden then. */
DR_MUST enum dr_code dr_cli_take_words(const struct dr_cli *c, json_t **out, struct dr_err *err);
