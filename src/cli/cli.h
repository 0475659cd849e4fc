/* SPDX-License-Identifier: Apache-2.0 */
/* The command line. Data goes to standard output and messages to standard error. All lasting state
 * is in the data folder. */
#pragma once

#include "cli/invocation/signals.h"
#include "management/serve.h"

/* Run one command; returns the exit code (cli/invocation/exits.h). Blocks as long as the command
 * takes. `serve` is what the command serve calls; NULL when this build has no API. */
int dr_cli_main(int argc, const char *const *argv, struct dr_cli_stop *stop, dr_serve_fn *serve);
