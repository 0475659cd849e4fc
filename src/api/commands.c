/* SPDX-License-Identifier: Apache-2.0 */
/* POST /commands: hands a client's command to the command line, with this API's checks of roles.
 * Runs in the connection's thread. */
#include "api/api_private.h"

static enum dr_code take_turn(struct dr_call *c, struct dr_err *err)
{
    DR_TRY(dr_api_hold_key(c, err));
    enum dr_code rc = dr_api_begin_plan(c->api, err);
    c->has_turn = rc == DR_OK;
    return rc;
}

enum dr_code dr_api_command(struct dr_call *c, struct dr_err *err)
{
    json_t *output = nullptr;
    struct dr_command_call call = {.serve = c->api->serve,
                                   .body = c->json,
                                   .who = c->who,
                                   .error_source = &c->error_source,
                                   .refusals = &c->refusals,
                                   .call = c,
                                   .need = dr_call_need,
                                   .may_plan = dr_api_may_plan,
                                   .may_approve = dr_api_may_approve,
                                   .take_turn = take_turn,
                                   .audit = dr_api_audit};
    if (call.serve->run_command == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "this daemon runs no commands");
    }
    DR_TRY(dr_api_read_key(c, &call.idempotency_key, err));
    const enum dr_code rc = call.serve->run_command(&call, &output, err);
    if (c->has_turn) {
        dr_api_end_plan(c->api);
    }
    if (rc == DR_OK || output == nullptr) {
        c->reply = output;
        return rc;
    }
    /* What the command printed before it failed goes along with the error. */
    dr_call_fail_err(c, rc, err);
    return json_object_update_new(c->reply, output) != 0 ? dr_fail_text(err) : DR_OK;
}
