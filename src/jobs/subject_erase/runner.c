/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the steps of an erasure: hands children to the engine, notes what looking again had to
 * leave and what the check has found, and has the certificate written. A worker's thread. */
#include <string.h>

#include "base/fault.h"
#include "engine/address/address.h"
#include "engine/archive_registry/certificate.h"
#include "engine/job/children.h"
#include "engine/privacy/erasure/erasure.h"
#include "engine/privacy/subject/review.h"
#include "engine/queue/children.h"
#include "engine/queue/documents.h"
#include "engine/step/step.h"
#include "jobs/subject_erase/kind_private.h"

constexpr size_t BLOCK_BYTES = 1024;

/* ---- what a step has left ---- */

/* Whether the step has started no child, and need not. May query the step's store. */
static bool finds_nothing(struct dr_queue *q, const struct dr_lease *lease)
{
    struct dr_op child;
    if (lease->is_undo || strstr(lease->query, "\"keys_columns\"") == nullptr ||
        dr_queue_next_child(q, lease->op_id, lease->step_id, 0, &child, nullptr) != DR_OK ||
        child.id != 0) {
        return false;
    }
    DR_AUTO(json) json_t *job = dr_child_repeated_job(lease);
    if (job != nullptr) {
        dr_fault_point("subject.looks_again");
    }
    return subject_rows_are_gone(job);
}

/* Runs dr_child_batch. A plan with nothing due is not stored, so a document in the queue keeps what
 * it has left, if anything. */
static enum dr_code run_child(const struct dr_context *context, const struct dr_step_env *env,
                              struct dr_lease *lease, struct dr_step_report *report,
                              struct dr_err *err)
{
    char name[SUBJECT_NAME_BYTES];
    DR_AUTO(json) json_t *summary = nullptr;
    enum dr_code rc = dr_child_batch(context, env, lease, report, &summary, err);
    DR_AUTO(json) json_t *left = subject_left_json(summary);
    DR_AUTO(free) char *text = dr_json_text(left);
    DR_TRY(rc);
    if (text == nullptr ||
        dr_json_get_integer(left, "held") + dr_json_get_integer(left, "remaining") > 0) {
        if (text == nullptr) {
            return dr_fail_text(err);
        }
        DR_TRY(dr_queue_save_document(
            env->queue, subject_left_name(lease->op_id, lease->step_id, name), text, err));
    }
    return DR_OK;
}

/* Finding nothing in another database proves nothing. */
static enum dr_code confirm_store(struct dr_queue *q, int64_t op_id, const char *url,
                                  struct dr_err *err)
{
    struct dr_address_plan plan;
    struct dr_store *store = nullptr;
    DR_TRY(dr_erasure_read_plan(q, op_id, url, &plan, err));
    DR_TRY(dr_store_open(url, &store, err));
    const enum dr_code rc = dr_address_confirm(&plan, store, err);
    dr_store_close(store);
    return rc;
}

static enum dr_code run_search(struct dr_queue *q, const struct dr_lease *lease, json_t *command,
                               struct dr_err *err)
{
    char name[SUBJECT_NAME_BYTES];
    DR_AUTO(json) json_t *left = nullptr;
    DR_TRY(confirm_store(q, lease->op_id, dr_json_get_text(command, "store"), err));
    DR_AUTO(review) struct dr_review found = {};
    if (json_object_get(command, "review") !=
        nullptr) { /* a migration may have run since the plan */
        DR_TRY(dr_review_compare(dr_json_get_text(command, "store"),
                                 json_object_get(command, "review"), &found, err));
        DR_TRY(dr_json_set(command, "changed", json_incref(found.unrelated), err));
    }
    DR_TRY(subject_verify(command, &left, err));
    DR_TRY(subject_verify_archives(q, lease->op_id, command, left, err));
    (void)json_object_set(left, "unreviewed", found.unreviewed);
    DR_AUTO(free) char *text = dr_json_text_in_order(left);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    return dr_queue_save_document(q, subject_left_name(lease->op_id, lease->step_id, name), text,
                                  err);
}

/* Withdraws the certificate, also a damaged one. Only it knows which outside parties were told, so
 * the operation first gets a lasting note for each. */
static enum dr_code withdraw(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(json) json_t *verdict = dr_certificate_verdict(q, op_id);
    DR_JSON_EACH (row, json_object_get(verdict, "outside")) {
        if (dr_json_get_text(row, "at") != nullptr) {
            DR_AUTO(free)
            char *text = dr_asprintf(
                "%s is outside the stores, and has no undo; put the person back there yourself",
                dr_json_get_string(row, "place"));
            DR_TRY(dr_queue_note(q, op_id, DR_NOTE_LASTING, text, err));
        }
    }
    return dr_certificate_withdraw(q, op_id, err);
}

/* ---- the runner ---- */

static enum dr_code run_batch(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                              const struct dr_budget *budget, struct dr_cursor *cursor,
                              struct dr_step_report *report, struct dr_err *err)
{
    const size_t bytes = strlen(lease->query);
    DR_AUTO(json) json_t *command = nullptr;
    if (dr_child_is_step(lease)) {
        report->is_done = finds_nothing(env->queue, lease);
        return report->is_done ? DR_OK : run_child(impl, env, lease, report, err);
    }
    enum dr_code rc = lease->is_undo
                          ? withdraw(env->queue, lease->op_id, err)
                          : dr_json_parse_upto("step", lease->query, bytes, bytes, &command, err);
    if (rc == DR_OK && json_object_get(command, "kinds") != nullptr) {
        rc = run_search(env->queue, lease, command, err);
    } else if (rc == DR_OK && !lease->is_undo) {
        rc = subject_certify(env->queue, lease, command, err);
    }
    report->is_done = rc == DR_OK;
    return rc;
}

/* The search has surveyed the stores already. */
static enum dr_code survey(void *impl, const char *spec, struct dr_survey **out, struct dr_err *err)
{
    *out = dr_calloc(1, sizeof **out);
    **out = (struct dr_survey){.arena = dr_arena_create(BLOCK_BYTES), .database = SUBJECT_RUNNER};
    return DR_OK;
}

const struct dr_runner subject_runner = {
    .name = SUBJECT_RUNNER,
    .obeys_legal_holds = true,
    .open = dr_child_open,
    .survey = survey,
    .batch = run_batch,
};
