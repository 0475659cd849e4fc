/* SPDX-License-Identifier: Apache-2.0 */
/* Cleans up in an installation that has no daemon. It neither owns nor joins the data folder, so no
 * other command waits or is refused. Main thread. */
#include "cli/state/maintain.h"

#include "engine/expiry/expiry.h"
#include "management/health.h"

static bool has_daemon(struct dr_queue *q)
{
    struct dr_owner owner = {};
    if (dr_queue_is_shared(q)) {
        return dr_queue_is_owned(q, owner.holder, sizeof owner.holder);
    }
    dr_queue_owner(q, &owner);
    return owner.is_daemon;
}

static bool replaces_daemon(const struct dr_cli *c)
{
    return c->queue != nullptr && c->served == nullptr && !c->is_dry_run &&
           !atomic_load(&c->stop->is_asked) && !has_daemon(c->queue);
}

void dr_cli_expire_archives(struct dr_cli *c)
{
    if (dr_scheduler_expires_archives(c->config.json) && replaces_daemon(c)) {
        dr_registry_expire_on_time(c->queue, 0, c->log);
    }
}

/* On shared state only the leader's pool expires archives, and a short run never leads. */
void dr_cli_expire_archives_after_pool(struct dr_cli *c)
{
    if (dr_queue_is_shared(c->queue)) {
        dr_cli_expire_archives(c);
    }
}

void dr_cli_remove_old_records(struct dr_cli *c)
{
    const struct dr_scheduler_config config = {
        .queue = c->queue, .context = &c->context, .log = c->log, .config = c->config.json};
    if (replaces_daemon(c)) {
        dr_scheduler_catch_up(&config);
    }
}
