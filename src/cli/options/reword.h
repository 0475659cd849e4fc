/* SPDX-License-Identifier: Apache-2.0 */
/* Below the command line, messages name the keys of a job. This turns them into the options of the
 * command that was typed. Pure.
 *
 *     job.archive_days: expected     --archive-days: expected
 *     set "allow_scan": true         set --allow-scan
 *     "mode": "drop"                 --mode drop
 *     raise "max_items"              raise --max-items
 *
 * It works on finished text, because warnings, refusals and a daemon's errors arrive as plain JSON
 * strings, and the API must show the keys. So whoever writes a message marks a key by its form:
 *
 * - as the subject, at the start: `job.KEY`, `job: tuning.KEY` or `tune.KEY`;
 * - in double quotes with its value: `"KEY": true`, `"KEY": "drop"`, `"KEY": 5`, `"KEY": ["a"]`;
 * - in double quotes alone, if it has an underscore;
 * - in double quotes alone, directly after one of the advice_words of reword.c, such as "with".
 *   Anywhere else, a quoted word such as "key" could be the user's column, and stays. */
#pragma once

#include <stddef.h>

#include "cli/options/command_table.h"

/* The option that sets a key, or NULL. */
const struct dr_option *dr_cli_option_of_key(const struct dr_command *command, const char *key);
/* Returns buf. Keys stay as they are when the command reads a job file or has no such option. */
char *dr_cli_reword(const struct dr_command *command, const char *text, char *buf,
                    size_t buf_bytes);
