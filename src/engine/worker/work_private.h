/* SPDX-License-Identifier: Apache-2.0 */
/* What the files that take a worker thread through one step share. The README lists them. */
#pragma once

#include "engine/worker/worker_private.h"

constexpr int64_t WORKER_IDLE_WAIT_MS = 50;
constexpr int64_t WORKER_RANK_EVERY_MS = 250;

/* The argument of the callbacks that a worker gives to a step, a bucket or a wait. */
struct leased_step {
    struct worker *worker;
    const struct dr_lease *lease;
    bool has_waited; /* dr_worker_wait_in_batch has braked the node */
};

/* ---- brakes.c ---- */

/* DR_LOST if the step's lease or the daemon's has run out. `arg` is the struct worker. It asks
 * only this machine's clock, so a worker that was frozen or cut off finds out at once. */
DR_MUST enum dr_code dr_worker_check_lease(void *arg, struct dr_err *err);
/* For the moment between archiving and erasing: the same, and DR_STOPPED if a rollback has been
 * requested. A pause or a graceful stop lets the batch finish. `arg` is a struct leased_step. */
DR_MUST enum dr_code dr_worker_still_mine(void *arg, struct dr_err *err);
/* Whether a wait must end early. For dr_wait_ms; `arg` is a struct leased_step. */
bool dr_worker_is_interrupted(void *arg);
/* For dr_step_env.wait; `arg` is a struct leased_step. Brakes the node, so that the reason is
 * shown, and sets has_waited. The caller must then lift the brake after the step. Sleeps up to a
 * second. False if the step must stop waiting. */
bool dr_worker_wait_in_batch(void *arg, const char *reason);
/* Waits for the operation's rate, and checks all else that can hold back the next batch. Fills
 * *op_out with the operation's current state, and may brake the node or defer the operation.
 * DR_STOPPED: give the step back silently. DR_BRAKED: the node is not healthy. DR_LOST: the lease
 * has run out. Updates the health and the confirmation in `s`, and w->continuity. May call
 * dr_control_load. */
DR_MUST enum dr_code dr_worker_check_brakes(struct worker *w, struct worker_store *s,
                                            const struct dr_lease *l, struct op_control *op_out,
                                            struct dr_err *err);

/* ---- batch.c ---- */

/* Checks the brakes, runs one batch, and counts it against the operation's limits. Moves the
 * lease's checkpoint, also after some failures. Unless the step is done or the batch has failed, it
 * then saves the checkpoint and rests. At max_items or the limit of drift it pauses the operation,
 * and returns DR_STOPPED. A batch that succeeds stores its notes, resets l->tries, and sizes the
 * next one. */
DR_MUST enum dr_code dr_worker_run_batch(struct worker *w, struct worker_store *s,
                                         struct dr_lease *l, struct dr_step_run *run,
                                         bool *is_done_out, struct dr_err *err);

/* ---- run.c ---- */

/* Runs batches until the step is done, fails or must be given back. Moves the lease's checkpoint.
 * The caller must call dr_worker_finish_step in any case. First it may pause or supersede the
 * operation, and decrypts the lease. On shared state, it declines an operation whose login or key
 * is missing here, and returns DR_STOPPED. */
DR_MUST enum dr_code dr_worker_run_lease(struct worker *w, struct dr_lease *l, struct dr_err *err);

/* ---- finish.c ---- */

/* Stores in the queue how the step has ended, and when it is tried again. Depending on `code`, it
 * also closes the connection to the store, brakes the node, or defers the operation. Success lifts
 * the node's brake, and is the only outcome that is not durable at once. A failure of the queue
 * goes to dr_pool_note. */
void dr_worker_finish_step(struct worker *w, struct dr_lease *l, enum dr_code code,
                           const struct dr_err *why, uint64_t duration_ms);
