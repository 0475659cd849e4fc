/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps an unfinished operation from going on by itself after its job was done again. It would meet
 * data that was written since, which nobody has asked to change.
 *
 * Such an operation is *superseded*: it is stopped, and keeps its archive. That happens when the
 * repeat ends, unless a process is working on it. Whatever that misses, such as a crash before the
 * stop or the operations of an older release, is caught before the operation gets a step again.
 *
 * Jobs that must not run twice, such as updates and erasures, refuse the repeat instead
 * (dr_request.why_alone). Any thread. Calls block. */
#pragma once

#include "engine/job/job.h"

#define DR_REPEATED_OPS_KEY "same_job" /* [{"operation", "message"}] */

/* Stops the unfinished operations whose work `op` has done, if it has, unless they seem to be
 * running. `op` gets a warning about each. A stop also recounts the operation's last batches,
 * empties its quarantine, and writes the archive's generation. */
DR_MUST enum dr_code dr_supersede_by_op(struct dr_queue *q, const struct dr_op *op,
                                        struct dr_err *err);
/* The same for each operation that has ended at `since` or later. */
DR_MUST enum dr_code dr_supersede_by_ended(struct dr_queue *q, dr_wall_ms since,
                                           struct dr_err *err);
/* The same for a job that was to run and has found nothing to do. `result` is from
 * dr_job_nothing_due_json, or NULL. It gets the warnings, also under DR_REPEATED_OPS_KEY. An
 * operation that seems to be running is marked in the queue, for dr_supersede_check. */
DR_MUST enum dr_code dr_supersede_by_plan(struct dr_queue *q, const struct dr_prepared *p,
                                          json_t *result, struct dr_err *err);

/* For an operation that is about to go on after a break. If it is superseded, stops it and returns
 * DR_STOPPED. `working_since` is when the caller's pool began. DR_STOPPED also, without a change,
 * if it is not meant to run. An atomic operation always passes. */
DR_MUST enum dr_code dr_supersede_check(struct dr_queue *q, const struct dr_op *op,
                                        dr_wall_ms working_since, struct dr_err *err);
