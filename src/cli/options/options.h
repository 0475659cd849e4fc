/* SPDX-License-Identifier: Apache-2.0 */
/* The command line as words and options. Pure: no file, no environment, no allocation; everything
 * handed out borrows argv and the tables. Options may appear anywhere, before and after the
 * command: `--name VALUE`, `--name=VALUE`, flags without a value; `--` ends them, `-` alone is a
 * word (standard input), `-h`, `-y`, `-n` and `-q` are --help, --yes, --dry-run and --quiet, `-v`
 * and `-vv` are
 * --verbose where a command has that. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "base/suggest.h"
#include "engine/option.h"

constexpr int DR_ARGS_WORDS_MAX = 12000;
constexpr int DR_ARGS_OPTIONS_MAX = 12000;
constexpr int DR_SUGGEST_DISTANCE_MAX = 2;

struct dr_given {
    const struct dr_option *option;
    const char *text; /* NULL for a flag */
};

struct dr_args {
    const char *word[DR_ARGS_WORDS_MAX];
    uint32_t word_count;
    struct dr_given given[DR_ARGS_OPTIONS_MAX];
    uint32_t given_count;
    /* The word or value "-" that stands for standard input, or NULL. Compare by address: after
     * `--`, and in `--name=-`, a dash is a name like any other. */
    const char *stdin_dash;
    const char *unknown; /* the argument that ended the parsing as an unknown option, or NULL */
};

/* Options of the command that the words so far name, or NULL when they name none (yet). */
typedef const struct dr_option *(*dr_options_of)(void *arg, const char *const *word,
                                                 uint32_t word_count);

/* Parses argv[1..]. DR_USAGE names the mistake; for an unknown option, see advice.c. Values
 * are checked against their type. */
DR_MUST enum dr_code dr_args_parse(int argc, const char *const *argv,
                                   const struct dr_option *global, dr_options_of options_of,
                                   void *arg, struct dr_args *out, struct dr_err *err);

/* NULL when `table` has no option of that name. */
const struct dr_option *dr_option_find(const struct dr_option *table, const char *name);

/* Whether `text` is "last" in the place of an operation's number. */
bool dr_option_takes_last(const struct dr_option *o, const char *text);

/* For a name that both the command and the global options have. NULL if `o` is not given. */
const struct dr_given *dr_args_given(const struct dr_args *a, const struct dr_option *o);
bool dr_args_has(const struct dr_args *a, const char *name);
/* The first value of an option, or `absent`. */
const char *dr_args_text(const struct dr_args *a, const char *name, const char *absent);
uint64_t dr_args_u64(const struct dr_args *a, const char *name, uint64_t absent);
int64_t dr_args_i64(const struct dr_args *a, const char *name, int64_t absent);
/* The n-th value of an option that may be given more than once; NULL after the last. */
const char *dr_args_nth(const struct dr_args *a, const char *name, uint32_t n);

/* Scores `candidate` as a correction of `word`. Lower is closer; UINT32_MAX is too far. */
unsigned dr_suggest_score(const char *word, const char *candidate);
