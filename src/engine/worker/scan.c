/* SPDX-License-Identifier: Apache-2.0 */
/* What a scan finds out on its way: how many items to expect, and which it could not judge. Runs on
 * the step's thread.
 *
 * A plan knows only how many keys a server has. A scan meets them in random order, so the matches
 * in the part it has read predict the rest, and done/expected is the share that is scanned. */
#include <stdio.h>

#include "base/str.h"
#include "engine/worker/worker_private.h"

/* A sample is good enough with so many matches, or when it is this share of the range. */
enum { SAMPLE_ITEMS = 200 };
static const double sample_share = 0.05;

void dr_scan_note(struct dr_scan_notes *n, const struct dr_batch *b, struct dr_progress_mark *mark)
{
    if (b->unclear > 0 && !n->is_repeated) {
        n->unclear += b->unclear;
        dr_copy_text(n->example, sizeof n->example, b->unclear_example);
    }
    n->is_repeated = n->is_repeated || b->is_end;
    if (b->scanned <= 0) {
        return;
    }
    if (n->share <= 0 || b->scanned < n->share) { /* a new lease, or the walk began again */
        n->from_share = b->scanned;
        n->from_done = mark->done;
    }
    n->share = b->scanned;
    const double share = n->share - n->from_share;
    const uint64_t found = mark->done - n->from_done;
    if (b->is_end) {
        mark->expected = mark->done;
        mark->has_expected = true;
    } else if (share >= sample_share || (share > 0 && found >= SAMPLE_ITEMS)) {
        mark->expected = mark->done + 1 + (uint64_t)((double)found / share * (1 - n->share));
        mark->has_expected = true;
    }
}

enum dr_code dr_scan_report(const struct dr_scan_notes *n, const struct dr_lease *l,
                            const struct dr_pool_config *config, struct dr_err *err)
{
    char what[DR_REASON_BYTES];
    if (n->unclear == 0) {
        return DR_OK;
    }
    (void)snprintf(what, sizeof what,
                   "left %llu keys on %.128s that may belong to the job but do not fit its layout, "
                   "for example %s",
                   (unsigned long long)n->unclear, l->node, n->example);
    dr_log(config->log, DR_LOG_WARN, "unclear keys", "op=%lld step=%lld what=%s",
           (long long)l->op_id, (long long)l->step_id, what);
    return dr_queue_audit(config->queue, l->op_id, DR_BY_GUARD, what, err);
}
