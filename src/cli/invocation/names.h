/* SPDX-License-Identifier: Apache-2.0 */
/* Lists of names and ids, from the command line and, in place of "-", from standard input. */
#pragma once

#include "cli/invocation/invocation.h"

constexpr int DR_CLI_NAMES_MAX = 100000;

/* Appends the lines of standard input to the JSON array `list`. Input without any name is refused:
 * a failed command before the pipe must not select everything. */
DR_MUST enum dr_code dr_cli_read_names(json_t *list, struct dr_err *err);
/* The words after the first one, as a JSON array of strings. */
DR_MUST enum dr_code dr_cli_ids(const struct dr_cli *c, json_t **out, struct dr_err *err);
