/* SPDX-License-Identifier: Apache-2.0 */
/* Steps that run an ordinary job as an operation of its own, a child
 * (docs/operating/operations.md).
 *
 * The parent's kind adds them in its `plan`, and its runner hands them to dr_child_batch. The job
 * is planned when its stage is reached, so it sees what earlier stages have done. */
#pragma once

#include "engine/job/job.h"

constexpr int DR_CHILD_ROUNDS_MAX = 4;

struct dr_child {
    const char *node;  /* steps of one stage run side by side if their nodes differ */
    const char *title; /* it must live as long as the plan, as must `node` */
    uint32_t stage;
    int64_t wait_for;   /* the number of an earlier step of that stage, or 0 */
    const json_t *job;  /* without "archive_days", which is the parent's */
    uint64_t estimated; /* items */
    /* The job is run until nothing is due or a child finds nothing. So when the step is done,
     * drover has looked and found nothing. It fails after DR_CHILD_ROUNDS_MAX children.
     * Any other job needs dr_child_preview, because its rollback is not rehearsed again. */
    bool is_repeated;
};
/* Returns the step's number, as dr_plan_add_step does. */
int64_t dr_plan_add_child(struct dr_plan *p, const struct dr_child *child);

/* Plans `job` as its step would, for a parent's own plan. Stores no operation, but has the other
 * effects of dr_job_plan. Blocks. Release *out with dr_prepared_fini, also on failure. It must be
 * zeroed, except for is_erasing, assumes_consent, is_dry_run and stored_as. */
DR_MUST enum dr_code dr_child_preview(const struct dr_context *context, const json_t *job,
                                      struct dr_prepared *out, struct dr_err *err);

/* Adds the outcome of a preview's rehearsal to what the parent's undo line will say. Changes
 * parent->children, although it is const. */
void dr_child_note_rehearsal(const struct dr_request *parent, const struct dr_plan *child);
/* The same for a child that cannot be previewed. `reason` is copied. */
void dr_child_note_untested(const struct dr_request *parent, const char *reason);

bool dr_child_is_step(const struct dr_lease *lease);
/* A copy of `given` with its parent's undo, as the child will get it. Release with json_decref. */
json_t *dr_child_job(const struct dr_request *parent, const json_t *given);
/* The job of a step with is_repeated; else NULL. Release it with json_decref. */
json_t *dr_child_repeated_job(const struct dr_lease *lease);
/* A runner's `batch` for such a step and for its undo. Plans and stores the next child, or asks for
 * the rollback of the newest one. May add warnings to the parent. Sets the lease's is_for_child and
 * is_child_waiting, replaces its checkpoint's counts by the children's sums, and moves its pass or
 * undo_position, also after a failure. report->is_done is true exactly with DR_OK. DR_BRAKED while
 * the child is at work: the thread is free then, and the child's end wakes the step. A blocked
 * child gives its own lasting code, or DR_CONFLICT. If the step is done because nothing was due,
 * *summary_out is the summary of that plan, and otherwise NULL. Release it with json_decref;
 * `summary_out` may be NULL. */
DR_MUST enum dr_code dr_child_batch(const struct dr_context *context, const struct dr_step_env *env,
                                    struct dr_lease *lease, struct dr_step_report *report,
                                    json_t **summary_out, struct dr_err *err);
/* A runner's `open`, which keeps the context. */
enum dr_code dr_child_open(const struct dr_context *context, struct dr_store *store,
                           void **impl_out, struct dr_err *err);
