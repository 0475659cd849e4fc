/* SPDX-License-Identifier: Apache-2.0 */
/* Below the command line, messages name the keys of a job. This turns them into the options of the
 * command that was typed. Pure.
 *
 *     job.archive_days: expected     --archive-days: expected
 *     set "allow_scan": true         set --allow-scan
 *     "mode": "drop"                 --mode drop
 *     raise "max_items"              raise --max-items
 *
 * The first is the subject that a message begins with. Other keys are replaced only if the message
 * cites them (base/cited.h), so a column named "max_items" stays as it is. */
#pragma once

#include <stddef.h>

#include "base/cited.h"
#include "cli/options/command_table.h"

/* The option that sets a key, or NULL. */
const struct dr_option *dr_cli_option_of_key(const struct dr_command *command, const char *key);
/* Returns buf. Keys stay as they are when the command reads a job file or has no such option. */
char *dr_cli_reword(const struct dr_command *command, const char *text,
                    const struct dr_cited_keys *cited, char *buf, size_t buf_bytes);
