/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the literals of conditions from tokens without the role rows. The request's thread. */
#include "data/literals.h"

#include "api/api_private.h"
#include "engine/queue/literals.h"

/* The answer to a job is about that job, whose values its sender knows. */
static bool sends_job(const struct dr_call *c)
{
    return c->route->run == dr_api_submit || c->route->run == dr_api_submit_form ||
           c->route->run == dr_api_plan ||
           (c->route->run == dr_api_command && json_is_object(json_object_get(c->json, "job")));
}

/* Whoever adds holds or approves policies must see what they say. */
void dr_call_record_literals(const struct dr_call *c)
{
    if (c->api->tokens == nullptr || c->has_rows || c->route->is_catalog || c->route->is_peer ||
        sends_job(c)) {
        return;
    }
    unsigned sources = DR_LITERALS_OF_JOBS;
    sources |= c->has_holds ? 0 : DR_LITERALS_OF_HOLDS;
    sources |= c->role >= DR_ROLE_ADMIN ? 0 : DR_LITERALS_OF_POLICIES;
    dr_literals_record(sources);
}

void dr_call_hide_literals(struct dr_call *c)
{
    if (c->op_id != 0) {
        dr_queue_note_literals(c->api->serve->queue, c->op_id);
    }
    json_t *hidden = dr_literals_hide(dr_literals_recorded(), c->reply);
    json_decref(c->reply);
    c->reply = hidden;
}
