/* SPDX-License-Identifier: Apache-2.0 */
/* Space that a data folder sets aside, so that the queue can be read and archives removed when its
 * disk is full. None of this can fail, or does anything on shared state. Any thread. */
#pragma once

#include "engine/queue/queue.h"

/* Creates or completes the reserve, as far as the disk has room to spare. Returns its bytes. */
uint64_t dr_queue_fill_reserve(struct dr_queue *q);
/* If the disk is full, frees enough for a few small writes, even the last of the reserve. Call it
 * only before work that gives space back. */
void dr_queue_use_reserve(struct dr_queue *q);
/* The same before the queue is opened, which other commands may have left no room for. */
void dr_queue_use_reserve_in(const char *data_dir);
