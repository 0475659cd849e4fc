/* SPDX-License-Identifier: Apache-2.0 */
/* The routes that read and steer operations. Steering stores a request, which the pool carries out
 * later; the response shows the current state. */
#include <string.h>

#include "api/api_private.h"
#include "base/mem.h"
#include "base/secret.h"
#include "engine/archive_registry/generation.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/explain.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/queue/decisions.h"
#include "engine/queue/outcome.h"
#include "engine/rollback/rollback.h"

constexpr int DECISIONS_MAX = 1000;

constexpr int OPS_DEFAULT = 50;
constexpr int OPS_MAX = 200;
constexpr int STEPS_DEFAULT = 100;
constexpr int STEPS_MAX = 500;

static struct dr_queue *queue_of(const struct dr_call *c)
{
    return c->api->serve->queue;
}

/* {KEY: list, "next": the id to go on with, or null at the end}. Takes the reference to `list`. */
static enum dr_code answer_page(struct dr_call *c, const char *key, json_t *list, int64_t next,
                                struct dr_err *err)
{
    json_t *after = next != 0 ? json_integer(next) : json_null();
    c->reply = json_pack("{s:o, s:o}", key, list, "next", after);
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}

struct listing {
    struct dr_queue *queue;
    json_t *list;
    int64_t limit;
};

static enum dr_code list_op(struct dr_history_walk *w, const struct dr_op *op, struct dr_err *err)
{
    const struct listing *l = w->arg;
    w->is_over = (int64_t)json_array_size(l->list) + 1 == l->limit;
    return dr_json_add(l->list, dr_show_op_json(l->queue, op), err);
}

enum dr_code dr_api_list(struct dr_call *c, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = json_array();
    DR_AUTO(api_filter) struct dr_api_filter f = {};
    struct listing l = {queue_of(c), list, OPS_DEFAULT};
    struct dr_history_walk w = {.filter = &f.filter, .each = list_op, .arg = &l};
    DR_TRY(dr_call_query_i64(c, "before", 1, INT64_MAX, &w.before, err));
    DR_TRY(dr_call_query_i64(c, "limit", 1, OPS_MAX, &l.limit, err));
    DR_TRY(dr_api_filter_read(c, &f, err));
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_history_each(queue_of(c), &w, err));
    return answer_page(c, "operations", json_incref(list), w.is_over ? w.before : 0, err);
}

enum dr_code dr_api_get(struct dr_call *c, struct dr_err *err)
{
    struct dr_op op;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(queue_of(c), c->op_id, &op, err));
    c->reply = dr_show_op_json(queue_of(c), &op);
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code query_status(const struct dr_call *c, enum dr_step_status *out,
                                 struct dr_err *err)
{
    const char *text = dr_call_query(c, "status");
    *out = DR_S_COUNT;
    for (uint32_t s = 0; text != nullptr && s < DR_S_COUNT; s++) {
        if (strcmp(dr_step_status_name((enum dr_step_status)s), text) == 0) {
            *out = (enum dr_step_status)s;
        }
    }
    return text != nullptr && *out == DR_S_COUNT
               ? dr_fail(err, DR_INPUT, "query.status: no step has the status \"%.40s\"", text)
               : DR_OK;
}

enum dr_code dr_api_steps(struct dr_call *c, struct dr_err *err)
{
    struct dr_op op;
    int64_t after = 0;
    int64_t limit = STEPS_DEFAULT;
    uint32_t count = 0;
    enum dr_step_status status = DR_S_COUNT;
    DR_TRY(dr_call_query_i64(c, "after", 0, INT64_MAX, &after, err));
    DR_TRY(dr_call_query_i64(c, "limit", 1, STEPS_MAX, &limit, err));
    DR_TRY(query_status(c, &status, err));
    DR_AUTO(free) struct dr_step *page = dr_calloc((size_t)limit, sizeof *page);
    DR_AUTO(json) json_t *list = json_array();
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(queue_of(c), c->op_id, &op, err));
    DR_TRY(dr_encryption_steps(queue_of(c), c->op_id, status, after, page, (uint32_t)limit, &count,
                               err));
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(dr_json_add(list, dr_show_step_json(&page[i]), err));
    }
    bool may_be_more = count == (uint32_t)limit;
    return answer_page(c, "steps", json_incref(list), may_be_more ? page[count - 1].id : 0, err);
}

enum dr_code dr_api_explain(struct dr_call *c, struct dr_err *err)
{
    struct dr_op op;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(queue_of(c), c->op_id, &op, err));
    return dr_explain_op_json(queue_of(c), &op, &c->reply, err);
}

/* --- steering ------------------------------------------------------------------------------------
 */

/* The optional body of a request; `now` is NULL where there is no such key. */
static enum dr_code read_desired_state_body(const struct dr_call *c, const char **reason, bool *now,
                                            struct dr_err *err)
{
    struct dr_jr r;
    if (c->json == nullptr) {
        return DR_OK;
    }
    dr_jr_init(&r, c->json, "body", err);
    (void)dr_jr_string(&r, "reason", false, reason);
    if (now != nullptr) {
        (void)dr_jr_bool(&r, "now", false, now);
    }
    DR_TRY(dr_jr_finish(&r));
    if (strlen(*reason) >= DR_REASON_BYTES) {
        return dr_fail(err, DR_INPUT, "body.reason: is longer than %d bytes", DR_REASON_BYTES - 1);
    }
    return DR_OK;
}

enum dr_code dr_api_set_desired_state(struct dr_call *c, enum dr_desired_state desired_state,
                                      const struct dr_rollback *rollback, const char *reason,
                                      struct dr_err *err)
{
    char shown[DR_REASON_BYTES];
    c->error_source = DR_AT_DATA;
    int64_t begin = dr_mono_us();
    (void)dr_secret_hide(reason, strlen(reason), shown, sizeof shown);
    enum dr_code rc = rollback != nullptr
                          ? dr_rollback_ask(rollback, c->who, shown, err)
                          : dr_registry_set_desired_state(queue_of(c), c->op_id, desired_state,
                                                          c->who, shown, err);
    dr_api_count_commit(c->api, begin);
    DR_TRY(rc);
    DR_TRY(dr_api_get(c, err));
    c->status = MHD_HTTP_ACCEPTED;
    return DR_OK;
}

static enum dr_code request_from_body(struct dr_call *c, enum dr_desired_state desired_state,
                                      struct dr_err *err)
{
    const char *reason = "";
    DR_TRY(read_desired_state_body(c, &reason, nullptr, err));
    return dr_api_set_desired_state(c, desired_state, nullptr, reason, err);
}

enum dr_code dr_api_pause(struct dr_call *c, struct dr_err *err)
{
    return request_from_body(c, DR_DESIRED_PAUSE, err);
}

/* Resuming an unapproved plan approves it, so it needs the same role as submitting it. */
enum dr_code dr_api_resume(struct dr_call *c, struct dr_err *err)
{
    struct dr_op op;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(queue_of(c), c->op_id, &op, err));
    if (!dr_op_is_approved(&op)) {
        DR_TRY(dr_api_may_approve(c, &op, err));
    }
    return request_from_body(c, DR_DESIRED_RUN, err);
}

enum dr_code dr_api_stop_op(struct dr_call *c, struct dr_err *err)
{
    const char *reason = "";
    bool now = false;
    DR_TRY(read_desired_state_body(c, &reason, &now, err));
    return now ? dr_api_stop_now(c, reason, err)
               : dr_api_set_desired_state(c, DR_DESIRED_STOP, nullptr, reason, err);
}

enum dr_code dr_api_retry(struct dr_call *c, struct dr_err *err)
{
    uint64_t count = 0;
    const char *outcome = nullptr;
    const json_t *accepted = nullptr;
    int64_t step = 0;
    if (c->json != nullptr) {
        struct dr_jr r;
        dr_jr_init(&r, c->json, "body", err);
        (void)dr_jr_string(&r, "outcome", false, &outcome);
        (void)dr_jr_array(&r, "accept", false, DECISIONS_MAX, &accepted);
        (void)dr_jr_i64(&r, "step", false, 1, INT64_MAX, &step);
        DR_TRY(dr_jr_finish(&r));
    }
    c->error_source = DR_AT_DATA;
    c->status = MHD_HTTP_ACCEPTED;
    DR_TRY(dr_queue_record_decisions(queue_of(c), c->op_id, accepted, err));
    DR_TRY(dr_queue_retry(queue_of(c), c->op_id, step, outcome, c->who, &count, err));
    return dr_api_get(c, err);
}

enum dr_code dr_api_tune(struct dr_call *c, struct dr_err *err)
{
    struct dr_op op;
    struct dr_tuning checked;
    dr_tuning_default(&checked);
    DR_TRY(dr_tuning_parse(c->json, "body", &checked, err));
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(queue_of(c), c->op_id, &op, err));
    int64_t begin = dr_mono_us();
    enum dr_code rc =
        dr_steer_tune(queue_of(c), c->op_id, json_object_size(c->json) > 0 ? c->json : nullptr,
                      "body", c->who, &c->reply, err);
    dr_api_count_commit(c->api, begin);
    return rc;
}
