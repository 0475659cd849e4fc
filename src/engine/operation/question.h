/* SPDX-License-Identifier: Apache-2.0 */
/* The questions that a person answers before anything is erased or restored, in the terminal and on
 * the web page alike. Having to type the target's name instead of "yes" makes the person read it.
 *
 * QUESTION: {"text", "target": the answer, and optionally "table": a shorter answer, "yes_no": true
 * if "yes" is enough, "warning": to show first}. Daemons send it to clients of other versions.
 * Release it with json_decref. Any thread. */
#pragma once

#include "base/json.h"
#include "engine/queue/queue.h"

/* `text` is a sentence: "This erases 400,000 items of acme." */
json_t *dr_question_create(const char *text, const char *target);
/* The same with the answers that suit an operation. */
json_t *dr_question_about(const char *text, const struct dr_op *op);
/* Before the start. `op` need not be stored. `job` is read only if it is irreversible. */
json_t *dr_question_of_start(const struct dr_op *op, const json_t *job, const json_t *summary);
/* Before a rollback: of everything, or of the steps after `to_step` unless it is 0. `summary` may
 * be NULL. */
json_t *dr_question_of_rollback(const struct dr_op *op, const json_t *summary, int64_t to_step);
/* Before an approval. The answer is NAME@ID, so that it cannot confirm a later edit. */
json_t *dr_question_of_policy(const char *name, const char *approval_id);

/* What is shown to a person: {"text", "warning": or null, "name": to type, or null if "yes" is
 * enough, "answers": [the names that are accepted]}. `typed` is the person's own name for the
 * target, or "". */
json_t *dr_question_show(const json_t *question, const char *typed);
