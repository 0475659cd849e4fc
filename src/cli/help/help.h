/* SPDX-License-Identifier: Apache-2.0 */
/* Help, manual pages and completions, generated from the table of commands. Pure. */
#pragma once

#include "base/err.h"
#include "base/str.h"
#include "cli/options/command_table.h"

#define DR_HELP_SHORTCUTS                                                                          \
    "-y is --yes, -n --dry-run and -q --quiet. OP is an operation's number or last."

/* Wraps `text` into lines that begin with `indent`, and have at most `width` columns with it. */
void dr_help_fill(const char *text, const char *indent, size_t width, struct dr_str *out);
/* One screen: the main commands, by task. */
void dr_help_overview(struct dr_str *out);
void dr_help_all(struct dr_str *out);
/* Whether the command's name begins with these whole words. NULL names every command. */
bool dr_help_is_named(const struct dr_command *command, const char *words);
/* Every detail of the commands that are so named, as tools/reference.py reads it. The caller owns
 * it. */
json_t *dr_help_json(const char *words);
/* The listed options, with the everyday ones first. NULL stands before the first and after the
 * last. */
const struct dr_option *dr_help_next_option(const struct dr_option *options,
                                            const struct dr_option *previous);
/* The commands that begin with this word; false when none has a second one. */
bool dr_help_group(const char *first, struct dr_str *out);
void dr_help_command(const struct dr_command *command, struct dr_str *out);
/* The manual page in man(7) roff. */
void dr_help_manual(struct dr_str *out);
/* `shell` is "bash", "zsh" or "fish"; else DR_USAGE. */
DR_MUST enum dr_code dr_help_completion(const char *shell, struct dr_str *out, struct dr_err *err);
/* The manual page of the commands that start with this word. False if there are none. */
bool dr_help_group_manual(const char *group, struct dr_str *out);
