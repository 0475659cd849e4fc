/* SPDX-License-Identifier: Apache-2.0 */
/* How a command learns of Ctrl-C and other signals. */
#pragma once

#include <stdatomic.h>

struct dr_cli;

/* Shared with main's signal handler. While `is_graceful` is false the handler ends the process at
 * once; while it is true the command polls `is_asked`, and the handler only sets that. */
struct dr_cli_stop {
    atomic_bool is_asked;
    atomic_bool is_graceful;
    atomic_bool is_by_keyboard; /* the last signal was SIGINT */
};

/* From here on, Ctrl-C finishes the current batch before exiting. */
void dr_cli_become_graceful(struct dr_cli *c);
bool dr_cli_is_stop_asked(void *arg); /* takes the struct dr_cli, for dr_wait_ms */
