/* SPDX-License-Identifier: Apache-2.0 */
/* Sends JSON to a webhook or to a program's standard input. Any thread. */
#pragma once

#include "base/err.h"

/* Both block for at most about ten seconds. */
DR_MUST enum dr_code dr_hook_post(const char *url, const char *text, struct dr_err *err);
/* The command is split at blanks; there is no shell. */
DR_MUST enum dr_code dr_hook_run(const char *command, const char *text, struct dr_err *err);

/* Checks the keys of a section of the configuration. Either may be NULL. */
DR_MUST enum dr_code dr_hook_check(const char *section, const char *webhook, const char *command,
                                   struct dr_err *err);
