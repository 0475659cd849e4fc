/* SPDX-License-Identifier: Apache-2.0 */
/* Holds back Ctrl-C between asking a daemon for work and learning the operation's number, which is
 * needed to halt that work. Main thread. */
#include "cli/output/output.h"
#include "cli/remote/remote.h"

void dr_cli_defer_interrupt(struct dr_cli *c)
{
    c->defers_interrupt = true;
    dr_cli_become_graceful(c);
}

bool dr_cli_keep_interrupt(struct dr_cli *c)
{
    if (!c->defers_interrupt || c->is_interrupted || !atomic_load(&c->stop->is_by_keyboard)) {
        return false;
    }
    c->is_interrupted = true;
    atomic_store(&c->stop->is_asked, false);
    dr_cli_say(c, "waiting for the daemon's answer, in order to stop the work; press Ctrl-C again "
                  "to leave at once");
    return true;
}

void dr_cli_release_interrupt(struct dr_cli *c)
{
    if (c->defers_interrupt && c->is_interrupted) {
        atomic_store(&c->stop->is_asked, true);
    }
    c->defers_interrupt = false;
}
