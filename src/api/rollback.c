/* SPDX-License-Identifier: Apache-2.0 */
/* POST /operations/{id}/rollback, and the stop with "now": stores the desired state for a rollback,
 * or answers its dry run. Runs on the request's thread. */
#include <string.h>

#include "api/api_private.h"
#include "engine/job/refusals.h"
#include "engine/rollback/rollback.h"

constexpr size_t ACCEPTED_MAX = 10000;

struct body {
    struct dr_rollback_request request;
    const char *reason;
    bool is_dry_run;
};

static enum dr_code read_body(const struct dr_call *c, struct body *b, struct dr_err *err)
{
    struct dr_jr r;
    if (c->json == nullptr) {
        return DR_OK;
    }
    dr_jr_init(&r, c->json, "body", err);
    (void)dr_jr_string(&r, "reason", false, &b->reason);
    (void)dr_jr_i64(&r, "to_step", false, 1, INT64_MAX, &b->request.to_step);
    (void)dr_jr_bool(&r, "dry_run", false, &b->is_dry_run);
    (void)dr_jr_string(&r, "url", false, &b->request.url);
    (void)dr_jr_bool(&r, "same_database", false, &b->request.is_same_database);
    (void)dr_jr_string(&r, "dest", false, &b->request.dest_url);
    (void)dr_jr_bool(&r, "keep_dest", false, &b->request.keeps_dest);
    (void)dr_jr_bool(&r, "undo_later", false, &b->request.undoes_later);
    (void)dr_jr_object(&r, "options", false, &b->request.fit);
    (void)dr_jr_array(&r, "accept", false, ACCEPTED_MAX, &b->request.accept);
    (void)dr_jr_bool(&r, "reset_options", false, &b->request.resets_fit);
    DR_TRY(dr_jr_finish(&r));
    if (strlen(b->reason) >= DR_REASON_BYTES) {
        return dr_fail(err, DR_INPUT, "body.reason: is longer than %d bytes", DR_REASON_BYTES - 1);
    }
    return DR_OK;
}

/* It is as heavy as a plan, and waits in the same line. */
static enum dr_code dry_run(struct dr_call *c, const struct dr_rollback *r, struct dr_err *err)
{
    c->error_source = DR_AT_NOTHING;
    DR_TRY(dr_api_begin_plan(c->api, err));
    enum dr_code rc = dr_rollback_preview(r, DR_RESTORE_DRY_RUN, &c->reply, &c->error_source, err);
    dr_api_end_plan(c->api);
    return rc;
}

static enum dr_code guard(struct dr_call *c, const struct dr_rollback *r, struct dr_err *err)
{
    DR_AUTO(json) json_t *preview = nullptr;
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    struct dr_warnings *decisions = dr_warnings_create(arena);
    const enum dr_code rc = dr_rollback_guard(r, decisions, &preview, err);
    if (rc != DR_OK) {
        c->error_source = DR_AT_NOTHING;
        c->refusals = dr_refusals_list(decisions);
        dr_refusals_append(c->refusals, err);
    }
    return rc;
}

static enum dr_code answer(struct dr_call *c, const struct body *b, struct dr_err *err)
{
    const struct dr_serve *serve = c->api->serve;
    DR_AUTO(rollback) struct dr_rollback r = {};
    struct dr_op op;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(serve->queue, c->op_id, &op, err));
    DR_TRY(dr_rollback_init(&r, serve->queue, serve->context, &op, &b->request, &c->error_source,
                            err));
    if (b->is_dry_run) {
        return dry_run(c, &r, err);
    }
    if (!r.is_stop) {
        DR_TRY(guard(c, &r, err));
    }
    return dr_api_set_desired_state(c, DR_DESIRED_ROLLBACK, &r, b->reason, err);
}

enum dr_code dr_api_rollback(struct dr_call *c, struct dr_err *err)
{
    struct body b = {.reason = ""};
    DR_TRY(read_body(c, &b, err));
    return answer(c, &b, err);
}

enum dr_code dr_api_stop_now(struct dr_call *c, const char *reason, struct dr_err *err)
{
    const struct body b = {.request.is_stop = true,
                           .reason = reason[0] != '\0' ? reason : "stop now"};
    return answer(c, &b, err);
}
