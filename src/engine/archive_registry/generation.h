/* SPDX-License-Identifier: Apache-2.0 */
/* Notices a state that has gone back in time, and a bucket that is not the state's own, by the mark
 * that the state leaves beside its archives (README.md). Any process, any thread. Blocks.
 *
 * A restored state is not an error: its operations are paused, so read them again afterwards. */
#pragma once

#include "engine/queue/queue.h"

/* Call before an operation is stored or worked on. `archive_url` is its bucket, which must answer;
 * or NULL or "". DR_REFUSED if this process reaches another bucket under the same name. */
DR_MUST enum dr_code dr_registry_check_generation(struct dr_queue *q, const char *archive_url,
                                                  struct dr_err *err);
DR_MUST enum dr_code dr_registry_check_generation_of(struct dr_queue *q, const struct dr_op *op,
                                                     struct dr_err *err);
/* DR_REFUSED if the archive is another installation's, or that of this state's original. */
DR_MUST enum dr_code dr_registry_check_owner(struct dr_queue *q, const struct dr_op *op,
                                             struct dr_err *err);
/* Both checks, before an archive is removed. Another installation's passes once it is due. */
DR_MUST enum dr_code dr_registry_check_removal(struct dr_queue *q, const struct dr_op *op,
                                               struct dr_err *err);
/* Only checks that the bucket answers, and is the one that this installation has marked. */
DR_MUST enum dr_code dr_registry_check_bucket(struct dr_queue *q, const char *url,
                                              struct dr_err *err);

/* The next three wait only briefly for a bucket, and do without one that fails. */

/* Call before a person's request to go on, so that a later check does not cancel it. Writes nothing
 * unless the state was restored. */
void dr_registry_compare_generation(struct dr_queue *q, bool asks_bucket);
/* Call after storing something whose loss must be noticed. */
void dr_registry_write_generation(struct dr_queue *q);
/* dr_queue_set_desired_state for a person, with whichever of these two it needs. */
DR_MUST enum dr_code dr_registry_set_desired_state(struct dr_queue *q, int64_t op_id,
                                                   enum dr_desired_state desired_state,
                                                   const char *by, const char *reason,
                                                   struct dr_err *err);
