/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a slow or absent bucket a brake. Runs on a worker's thread. */
#include "base/str.h"
#include "engine/worker/worker_private.h"

constexpr int64_t LINGER_MS = 2500;

static enum dr_code still_mine(void *arg, struct dr_err *err)
{
    const struct worker_bucket *b = arg;
    return b->still_mine(b->arg, err);
}

static void tell_wait(void *arg, const char *reason)
{
    const struct worker_bucket *b = arg;
    struct dr_health health = {.brake = DR_BRAKE_ARCHIVE};
    if (reason == nullptr) {
        dr_control_lane_clear(b->control, b->lease);
        return;
    }
    dr_copy_text(health.reason, sizeof health.reason, reason);
    dr_control_lane_unhealthy(b->control, b->lease, LINGER_MS, &health);
}

void dr_worker_watch_bucket(struct worker_bucket *b)
{
    b->watcher =
        (struct dr_remote_watcher){.still_mine = still_mine, .tell_wait = tell_wait, .arg = b};
    dr_remote_watch(&b->watcher);
}

enum dr_code dr_worker_leave_bucket(struct worker_bucket *b, enum dr_code rc, struct dr_err *err)
{
    dr_remote_watch(nullptr);
    if (rc != DR_UNREACHABLE || !b->watcher.was_unreachable) {
        return rc;
    }
    tell_wait(b, err->msg);
    err->code = DR_BRAKED;
    return DR_BRAKED;
}
