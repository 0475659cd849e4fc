/* SPDX-License-Identifier: Apache-2.0 */
/* The one table of commands: parsing, `drover help`, the manual and the completions come from it.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "cli/options.h"
#include "management/command_call.h"

struct dr_cli;
struct dr_kind;

/* What a command does with --server. */
enum dr_way {
    DR_WAY_LOCAL,
    DR_WAY_SENT,  /* the daemon runs it */
    DR_WAY_STEPS, /* the same, but the action sends it, as one of its steps */
    DR_WAY_JOB,   /* the client reads the job, and the daemon plans it */
    DR_WAY_ROUTE, /* the action calls the API by itself */
};

struct dr_reach {
    enum dr_way way;
    enum dr_api_role role; /* that of the route that does the same */
    bool is_heavy;         /* reads stores or whole archives */
    const char *why_local; /* the end of a sentence */
};

struct dr_command {
    const char *name; /* one or two words: "run", "archive list" */
    const char *args; /* words after it: "JOB|OP" */
    uint32_t words_min, words_max;
    const char *summary;             /* one line, no full stop */
    const char *help;                /* sentences */
    const struct dr_option *options; /* ends with a zeroed entry; never NULL */
    /* *exit_out is preset to 0; a failure's exit code follows from code and place. */
    enum dr_code (*action)(struct dr_cli *c, int *exit_out, struct dr_err *err);
    const struct dr_kind *kind; /* of a short form; else NULL */
    struct dr_reach reach;
    bool logs_warnings; /* programs read its standard error, so it puts warnings in its log */
    bool is_hidden;     /* still works, but no list shows it */
    bool owns_briefly;  /* other commands wait for it to give up the data folder */
};

extern const struct dr_command dr_cli_tokenserver_command;

/* Call it after registering the kinds, and before the other functions here. It may be repeated. */
void dr_commands_register(void);
void dr_command_add(struct dr_command command);
bool dr_command_is(const struct dr_command *command, const char *name);
/* Without the hidden commands. */
const struct dr_command *dr_command_table(uint32_t *count_out);
const struct dr_option *dr_global_options(void);
/* The command that these words begin with; *used_out says how many words its name took. NULL when
 * they name none. */
const struct dr_command *dr_command_find(const char *const *word, uint32_t word_count,
                                         uint32_t *used_out);

/* advice.c: these say what the user may have meant. Always DR_USAGE. */
enum dr_code dr_option_unknown(const struct dr_args *a, const struct dr_option *global,
                               struct dr_err *err);
DR_MUST enum dr_code dr_word_unexpected(const struct dr_command *command, const char *word,
                                        struct dr_err *err);
enum dr_code dr_command_unknown(const char *const *word, uint32_t word_count, struct dr_err *err);
