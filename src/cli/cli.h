/* SPDX-License-Identifier: Apache-2.0 */
/* The command line. Data goes to standard output and messages to standard error. All lasting state
 * is in the data folder. */
#pragma once

#include <stdatomic.h>

#include "management/serve.h"

/* Shared with main's signal handler. While `is_graceful` is false the handler ends the process at
 * once; while it is true the command polls `is_asked`, and the handler only sets that. */
struct dr_cli_stop {
    atomic_bool is_asked;
    atomic_bool is_graceful;
    atomic_bool is_by_keyboard; /* the last signal was SIGINT */
};

/* Run one command; returns the exit code (cli/exits.h). Blocks as long as the command takes.
 * `serve` is what the command serve calls; NULL when this build has no API. */
int dr_cli_main(int argc, const char *const *argv, struct dr_cli_stop *stop, dr_serve_fn *serve);
