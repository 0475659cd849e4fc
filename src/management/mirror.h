/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps status records in other databases up to date, for jobs with a "status_database". They go to
 * "status_store", or else to the job's store. One thread of the data folder's owner. Records hold
 * absolute values from the queue, so rewriting them is harmless, and the next owner repairs them
 * after a crash. Failures are logged and never stop the work. If operations share records, the
 * newest wins. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "engine/queue/queue.h"
#include "obs/log.h"

struct dr_mirror_config {
    struct dr_queue *queue;                /* owned by this process; outlives the mirror */
    struct dr_log *log;                    /* may be NULL */
    uint32_t interval_ms;                  /* between polls (0: 5000); longer if a poll is slow */
    uint32_t retry_first_ms, retry_max_ms; /* 0: 1000 and 60000 */
};

struct dr_mirror;

/* Start the thread. Copies the config. */
DR_MUST enum dr_code dr_mirror_start(const struct dr_mirror_config *c, struct dr_mirror **out,
                                     struct dr_err *err);
/* Tries once more to write outdated records, then stops the thread. Blocks. Accepts NULL. */
void dr_mirror_stop(struct dr_mirror *m);
