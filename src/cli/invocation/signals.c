/* SPDX-License-Identifier: Apache-2.0 */
/* The command's side of struct dr_cli_stop, which main's signal handler sets. */
#include <signal.h>

#include "cli/invocation/invocation.h"

/* From here on, Ctrl-C finishes the current batch, and a closed pipe does not kill the work. */
void dr_cli_become_graceful(struct dr_cli *c)
{
    (void)signal(SIGPIPE, SIG_IGN);
    atomic_store(&c->stop->is_graceful, true);
}

bool dr_cli_is_stop_asked(void *arg)
{
    const struct dr_cli *c = arg;
    return atomic_load(&c->stop->is_asked);
}
