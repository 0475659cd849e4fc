/* SPDX-License-Identifier: Apache-2.0 */
/* The one table of commands: parsing, `drover help`, the manual and the completions come from it.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "cli/options/options.h"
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

/* The operations that a command can use. */
enum dr_use {
    DR_USES_ANY,
    DR_USES_ROWS,         /* it has archived rows of its own */
    DR_USES_ARCHIVE,      /* it, or one of its parts, has archived something */
    DR_USES_KEPT_ARCHIVE, /* its archive has an expiry date, even if it is empty */
    DR_USES_CHANGES,      /* it may have changed something, and is not a restore */
    DR_USES_OPEN,         /* it has not ended */
    DR_USES_RESUMABLE,    /* it has not ended, or was stopped */
    DR_USES_QUARANTINE,
    DR_USES_UNDONE,
    DR_USES_UNDONE_OR_RESTORE,
    DR_USES_ERASURE,
};

/* What "last" may pass over. */
enum dr_passes {
    DR_PASSES_NOTHING,      /* the rule for every command that changes something */
    DR_PASSES_ITS_RESTORES, /* restores from the operation that it finds */
    DR_PASSES_UNUSABLE,     /* only for a command that reads */
};

/* What "last" means for a command. All zeros is the safe meaning: the newest operation. */
struct dr_last {
    enum dr_use uses;
    enum dr_passes passes;
    /* With one of these options, separated by spaces, the command does another job. Then "last"
     * is the newest operation. */
    const char *other_options;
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
    struct dr_last last;
    bool prints_advice;    /* its standard output may suggest commands, and has no rows */
    bool is_about_program; /* it needs no data folder or daemon */
    bool logs_warnings;    /* programs read its standard error, so it puts warnings in its log */
    bool frees_space;      /* on a full disk, it may use the last of the reserve */
    bool owns_briefly;     /* other commands wait for it to give up the data folder */
};

/* For dr_commands_register, which must run before the other functions here. */
void dr_command_add(struct dr_command command);
bool dr_command_is(const struct dr_command *command, const char *name);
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
