/* SPDX-License-Identifier: Apache-2.0 */
/* The routes of legal holds. Runs in the connection's thread. */
#include "api/api_private.h"
#include "engine/expiry/erasures.h"
#include "engine/legal/legal_hold.h"

enum dr_code dr_api_legal_holds(struct dr_call *c, struct dr_err *err)
{
    json_t *list = nullptr;
    int64_t all = 0;
    DR_TRY(dr_call_query_i64(c, "all", 0, 1, &all, err));
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_legal_hold_list(c->api->serve->queue, all != 0, &list, err));
    c->status = MHD_HTTP_OK;
    c->reply = json_pack("{s:o}", "legal_holds", list);
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_api_add_legal_hold(struct dr_call *c, struct dr_err *err)
{
    if (json_object_get(c->json, "map") != nullptr) {
        return dr_fail(err, DR_INPUT, "body.map: a hold uses the daemon's map; leave it out");
    }
    DR_TRY(dr_api_begin_plan(c->api, err));
    c->error_source = DR_AT_STORE;
    c->status = MHD_HTTP_OK;
    enum dr_code rc = dr_legal_hold_add(c->api->serve->queue, c->json, c->who, &c->reply, err);
    dr_api_end_plan(c->api);
    return rc;
}

enum dr_code dr_api_release_legal_hold(struct dr_call *c, struct dr_err *err)
{
    struct dr_legal_release release = {.name = c->param, .by = c->who};
    if (c->json != nullptr) {
        struct dr_jr jr;
        dr_jr_init(&jr, c->json, "body", err);
        (void)dr_jr_string(&jr, "reason", false, &release.reason);
        (void)dr_jr_string(&jr, "store", false, &release.url);
        DR_TRY(dr_jr_finish(&jr));
    }
    c->status = MHD_HTTP_OK;
    DR_TRY(dr_legal_hold_release(c->api->serve->queue, &release, &c->reply, err));
    dr_erasure_remind(c->api->serve->queue, c->reply);
    return DR_OK;
}
