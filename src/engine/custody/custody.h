/* SPDX-License-Identifier: Apache-2.0 */
/* Ties archives to the queue. Any thread. */
#ifndef DR_ENGINE_CUSTODY_CUSTODY_H
#define DR_ENGINE_CUSTODY_CUSTODY_H

#include "archive/archive.h"
#include "engine/queue/queue.h"

/* Where an operation's archive is; set step_id to name a segment. Valid while the queue is open. */
struct dr_archive_place dr_custody_place(const struct dr_queue *q, const struct dr_op *op);
/* The same for a lease, with its step. */
struct dr_archive_place dr_custody_step_place(const struct dr_queue *q, const struct dr_lease *l);

#endif
