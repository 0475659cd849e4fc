/* SPDX-License-Identifier: Apache-2.0 */
/* Serves an operation's plan, questions, map, certificate, and the items that its rollback left
 * out. Runs in the connection's thread. */
#include <string.h>

#include "api/api_private.h"
#include "archive/keys/keys.h"
#include "base/json_build.h"
#include "engine/archive_registry/certificate.h"
#include "engine/operation/question.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/rollback/effects.h"
#include "engine/undo/conflicts.h"

enum dr_code dr_api_op_plan(struct dr_call *c, struct dr_err *err)
{
    struct dr_tuning tuning;
    json_t *summary = nullptr;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_steer_read_tuning(c->api->serve->queue, c->op_id, &tuning, err));
    DR_TRY(dr_job_read_summary(c->api->serve->queue, c->op_id, &summary, err));
    (void)json_object_del(summary, "asked_hash"); /* of a job that may hold a password */
    c->reply = json_pack("{s:o?, s:o}", "plan", summary, "tuning", dr_tuning_to_json(&tuning));
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}

json_t *dr_api_start_question(const json_t *question)
{
    json_t *shown = dr_question_show(question, "");
    dr_json_put(&shown, "needs_acceptance", json_false()); /* such a job is refused */
    return shown;
}

enum dr_code dr_api_op_question(struct dr_call *c, struct dr_err *err)
{
    struct dr_op op;
    struct dr_queue *q = c->api->serve->queue;
    const char *before = dr_call_query(c, "before");
    const bool is_start = before == nullptr || strcmp(before, "start") == 0;
    DR_AUTO(json) json_t *summary = nullptr, *job = nullptr, *question = nullptr;
    if (!is_start && strcmp(before, "rollback") != 0) {
        return dr_fail(err, DR_INPUT, "query.before: must be start or rollback");
    }
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(q, c->op_id, &op, err));
    /* A summary that cannot be read must not prevent a rollback. */
    const enum dr_code rc =
        dr_job_read_summary(q, op.id, &summary, is_start ? err : &(struct dr_err){});
    if (is_start) {
        DR_TRY(rc);
        DR_TRY(op.is_irreversible ? dr_job_read_stored(q, op.id, &job, err) : DR_OK);
        question = dr_question_of_start(&op, job, summary);
        c->reply = dr_api_start_question(question);
    } else {
        question = dr_question_of_rollback(&op, summary, 0);
        c->reply = dr_question_show(question, "");
        dr_json_put(&c->reply, "warnings", dr_rollback_effects(q, &op));
    }
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_api_op_map(struct dr_call *c, struct dr_err *err)
{
    struct dr_op op;
    struct dr_queue *q = c->api->serve->queue;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(q, c->op_id, &op, err));
    return dr_step_map_read(c->api->maps, q, &op, &c->reply, err);
}

enum dr_code dr_call_wants_html(const struct dr_call *c, bool *is_html_out, struct dr_err *err)
{
    const char *format = dr_call_query(c, "format");
    *is_html_out = format != nullptr && strcmp(format, "html") == 0;
    return format == nullptr || *is_html_out || strcmp(format, "json") == 0
               ? DR_OK
               : dr_fail(err, DR_INPUT, "query.format: must be json or html");
}

void dr_call_answer_html(struct dr_call *c)
{
    c->content_type = API_HTML;
    c->policy = "default-src 'none'; style-src 'unsafe-inline'; sandbox";
}

enum dr_code dr_api_op_certificate(struct dr_call *c, struct dr_err *err)
{
    bool is_html = false;
    DR_TRY(dr_call_wants_html(c, &is_html, err));
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_certificate_read(c->api->serve->queue, c->op_id, &c->reply, err));
    if (c->reply == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "operation %lld has no certificate", (long long)c->op_id);
    }
    if (is_html) {
        dr_call_hide_literals(c);
        dr_certificate_page(c->reply, &c->text);
        dr_call_answer_html(c);
    }
    return DR_OK;
}

enum dr_code dr_api_op_conflicts(struct dr_call *c, struct dr_err *err)
{
    struct dr_op op;
    struct dr_queue *q = c->api->serve->queue;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(q, c->op_id, &op, err));
    if (dr_show_not_restored(&op) > 0) {
        DR_TRY(dr_conflicts_read(q, c->op_id, &c->reply, err));
    }
    if (c->reply == nullptr) {
        c->reply = json_pack("{s:n, s:b, s:[]}", "path", "encrypted", dr_uid_is_encrypted(op.uid),
                             "first");
        if (c->reply == nullptr) {
            return dr_fail_text(err);
        }
    }
    return DR_OK;
}
