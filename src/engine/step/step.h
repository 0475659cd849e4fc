/* SPDX-License-Identifier: Apache-2.0 */
/* How one step is done, batch by batch: erase, verify, command, and the undo of each.
 *
 * A run works on a lease and moves its checkpoint; the caller saves the checkpoint. Every batch
 * is safe to repeat. One thread per run. */
#pragma once

#include "base/err.h"
#include "engine/archive_registry/registry.h"
#include "engine/queue/queue.h"
#include "engine/queue/step_env.h"
#include "engine/undo/undo.h"

/* What is known of a store's layout beyond the plan; kept by a thread beside its store handle, so
 * that a changed epoch costs one survey and not one per step. */
struct dr_layout;
void dr_layout_create(struct dr_layout **out);
void dr_layout_destroy(struct dr_layout *l);

struct dr_step_run;
/* Applies the legal holds to the store, parses the command, checks the layout, and opens the
 * archive. It settles what an interrupted try has done, which may write to the archive, the queue
 * and the store. That moves lease->checkpoint, also after a failure, and success clears
 * needs_probe. An undo may create a dropped partition again, and drops listed lines as
 * dr_undo_resume does. Borrows env and lease for the run's life. */
DR_MUST enum dr_code dr_step_begin(const struct dr_step_env *env, struct dr_lease *lease,
                                   struct dr_step_run **out, struct dr_err *err);
/* Does one batch within the budget, fills the report, and moves lease->checkpoint. Its count may
 * rise after an error too, and the run must then be ended. With budget->items_max 0 it only looks:
 * DR_BRAKED, with nothing touched, if there is an item to erase. Overwrites env->batch. DR_STOPPED:
 * give the step back, as when the legal holds have changed or the batch was too large. DR_BRAKED
 * also if the step waits for something. DR_UNKNOWN: the batch may be committed. */
DR_MUST enum dr_code dr_step_batch(struct dr_step_run *run, const struct dr_budget *budget,
                                   struct dr_step_report *report, struct dr_err *err);
/* Rolls back the takes that were begun early, notes prefetched batches as not deleted, and closes
 * the archive and the run's own connections. */
void dr_step_end(struct dr_step_run *run); /* accepts NULL */

/* Sets checkpoint.done to what an interrupted step has really done, and moves the checkpoint past
 * the probed frames. `env` and `lease` are from dr_peek_open. Applies the legal holds to the
 * session, and records for a cold tier which items are in the store. Writes neither to the store
 * nor to the archive. Fails if it cannot tell; DR_UNSUPPORTED if the step cannot be counted. */
DR_MUST enum dr_code dr_step_recount(const struct dr_step_env *env, struct dr_lease *lease,
                                     struct dr_err *err);

/* A step whose batches take two deletes records a cleanup, since it may be stopped between them.
 * That erases the archived items of its last batch whose owners are gone. */
struct dr_orphans_cleanup {
    const struct dr_cleanup *record;
    const char *owners; /* their collection; points into the record */
};
/* Decodes the record's command. False if it is another kind of cleanup. */
bool dr_step_decode_orphans_cleanup(const struct dr_cleanup *record,
                                    struct dr_orphans_cleanup *out);
/* Applies the legal holds to `store`, and erases those orphans. DR_BUSY while a rollback or restore
 * needs the items. If one has begun meanwhile, the frame just cleaned is put back first. */
DR_MUST enum dr_code dr_step_clean_up_orphans(struct dr_queue *q, const struct dr_op *op,
                                              struct dr_store *store,
                                              const struct dr_orphans_cleanup *c,
                                              struct dr_err *err);
