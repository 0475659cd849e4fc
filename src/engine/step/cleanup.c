/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a recorded clean-up in the database of its operation's plan. Any thread. */
#include "engine/step/cleanup.h"

#include <inttypes.h>

#include "engine/address/address.h"
#include "engine/step/reclaim_private.h"

enum dr_code dr_address_clean_up(struct dr_queue *q, const struct dr_context *context,
                                 const struct dr_cleanup *c, struct dr_err *err)
{
    struct dr_address_plan plan;
    struct dr_session s = {};
    struct dr_op op = {};
    struct dr_orphans_cleanup orphans = {};
    const bool is_for_orphans = dr_step_decode_orphans_cleanup(c, &orphans);
    DR_TRY(is_for_orphans ? dr_queue_op(q, c->op_id, &op, err) : DR_OK);
    if (is_for_orphans && op.status != DR_O_STOPPED) {
        return DR_OK;
    }
    if (op.is_archive_expired) {
        return dr_queue_note(q, op.id, DR_NOTE_WARNING,
                             "the archive has expired before the cleanup; chunks of the last "
                             "batch's files may remain",
                             err);
    }
    DR_TRY(dr_address_read_plan(q, c->op_id, &plan, err));
    DR_TRY(
        dr_session_open(context, dr_runner_find(c->store_url, c->command), c->store_url, &s, err));
    enum dr_code rc = dr_address_confirm(&plan, s.store, err);
    if (rc == DR_REFUSED) {
        rc = dr_fail(err, rc,
                     "the address of operation %" PRId64
                     " leads to another database now; correct that. If this is the copy that "
                     "replaces the first one, run drover cleanup --same-database %" PRId64,
                     c->op_id, c->op_id);
    } else if (rc == DR_OK && dr_plan_is_reclaim_command(c->command)) {
        rc = dr_step_clean_up_reclaim(c->store_url, c->command, err);
    } else if (rc == DR_OK) {
        rc = is_for_orphans ? dr_step_clean_up_orphans(q, &op, s.store, &orphans, err)
                            : dr_session_command(&s, c->node, c->command, err);
    }
    dr_session_close(&s);
    return rc;
}
