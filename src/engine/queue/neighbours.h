/* SPDX-License-Identifier: Apache-2.0 */
/* Commands that share a data folder. Each owns some operations, as a daemon of shared state does,
 * and leases, sweeps and cleans up only those. A kernel lock shows that it is alive.
 * engine/worker/admit.h decides who may own what. Any thread, unless a call says otherwise. */
#pragma once

#include "engine/queue/queue.h"

/* Joins the commands in the folder. DR_BUSY if another process owns it exclusively. Does nothing if
 * this process does, or on shared state. Call these two only while no pool runs. */
DR_MUST enum dr_code dr_queue_share_folder(struct dr_queue *q, struct dr_err *err);
void dr_queue_unshare_folder(struct dr_queue *q);
bool dr_queue_shares_folder(const struct dr_queue *q);

/* Whether a live process is responsible for the operation: its owner, whoever has the folder alone,
 * or the daemons of shared state. */
bool dr_queue_is_attended(struct dr_queue *q, int64_t op_id, char *holder, size_t holder_bytes);
/* Always true for a process that does not share a folder. */
bool dr_queue_may_work_on(struct dr_queue *q, int64_t op_id);
/* Whether another live command owns it. `holder` may be NULL. */
bool dr_queue_is_neighbours(struct dr_queue *q, int64_t op_id, char holder[DR_NAME_BYTES]);

/* Takes ownership of the operation. DR_BUSY if another live command owns it. Durable. */
DR_MUST enum dr_code dr_queue_take(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* Ends the leases of dead neighbours, and takes the ended operations without an owner that wait
 * for a clean-up or a manifest. */
DR_MUST enum dr_code dr_queue_take_cleanup_tasks(struct dr_queue *q, struct dr_err *err);
/* Gives up each of its operations that has no leased step, unless `keeps` says otherwise. */
DR_MUST enum dr_code dr_queue_give_up(struct dr_queue *q, bool (*keeps)(void *arg, int64_t op_id),
                                      void *arg, struct dr_err *err);

/* Work that only one thread of one process may do at a time. */
enum dr_exclusive_task {
    DR_EXCLUSIVE_TASK_ADMIT,
    DR_EXCLUSIVE_TASK_NOTIFY,
    DR_EXCLUSIVE_TASK_MIRROR
};
/* As dr_queue_begin_leading, but neighbours take turns too. `waits`: for up to a minute. */
int64_t dr_queue_begin_exclusive_task(struct dr_queue *q, enum dr_exclusive_task exclusive_task,
                                      bool waits);
void dr_queue_end_exclusive_task(struct dr_queue *q, enum dr_exclusive_task exclusive_task);
