/* SPDX-License-Identifier: Apache-2.0 */
/* The worker pool: leases steps, asks the brakes, does one batch, saves, repeats.
 *
 * The pool belongs to the owner of a data folder. Threads: `threads` workers, one keeper (sweeps,
 * heartbeats, reads desired states and tuning, runs due cleanups). A pause or stop takes effect
 * within one batch or one second, whichever is longer. */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "base/err.h"
#include "engine/queue/queue.h"
#include "engine/runner.h"
#include "obs/log.h"
#include "obs/metrics.h"
#include "obs/timeline.h"

/* Limits a pool to some operations. With until_op it works on them until that one has ended, and on
 * shared state it needs one. */
struct dr_pool_choice {
    bool (*has)(void *arg, int64_t op_id); /* any thread; must not call the queue */
    bool (*is_over)(void *arg);            /* the pool's caller thread */
    void *arg;
};

struct dr_pool_config {
    struct dr_queue *queue; /* owned by the caller, already dr_queue_own()ed */
    struct dr_log *log;
    struct dr_timeline *timeline;          /* may be NULL */
    struct dr_metrics *metrics;            /* NULL: nobody counts */
    const struct dr_context *context;      /* for runners; may be NULL */
    uint32_t threads;                      /* 0: 4 */
    uint32_t lease_ms;                     /* 0: 8000 */
    uint32_t tries_max;                    /* failures in a row before quarantine; 0: 10 */
    uint32_t retry_first_ms, retry_max_ms; /* 0: 200 and 60000 */
    int64_t until_op;    /* work on this operation alone, and return when it has ended or is blocked
                            or paused for good; 0: on all, until nothing is left to do */
    bool waits_in_pause; /* with until_op: a pause by a person does not end the run */
    bool expires_archives;       /* those that are due, except that of until_op */
    bool is_forever;             /* ignore until_op and run until asked to stop */
    const atomic_bool *ask_stop; /* set by a signal handler: finish the batch, release, return */
    /* Called by the pool's own caller thread about 5 times a second; may be NULL. */
    void (*tick)(void *arg);
    void *tick_arg;
    const struct dr_pool_choice *choice; /* or NULL */
};

/* Run until the end described above. Blocks. DR_OK also when the operation ended badly: look at its
 * status; DR_STOPPED when ask_stop ended it; other codes when the queue itself failed. DR_FULL also
 * if a command's disk stays full, and DR_REFUSED if no daemon can run until_op. Besides the steps
 * it runs due clean-ups, writes manifests, and stops superseded operations. */
DR_MUST enum dr_code dr_pool_run(const struct dr_pool_config *c, struct dr_err *err);
