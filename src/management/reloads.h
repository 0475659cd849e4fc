/* SPDX-License-Identifier: Apache-2.0 */
/* A daemon's record of the files that its last reload has rejected. It is kept in the state, so
 * that `health` finds it in any process. One thread at a time. Calls block, and log their failures.
 */
#pragma once

#include "engine/queue/queue.h"
#include "obs/log.h"
#include "obs/metrics.h"

struct dr_reload_record {
    struct dr_queue *queue;
    struct dr_metrics *metrics;
    struct dr_log *log;
    json_t *failures;
    dr_mono_ms retry_at; /* 0: it is saved */
};

/* For a daemon that has started, so its files are good. Keeps its arguments. */
void dr_reload_record_init(struct dr_reload_record *record, struct dr_queue *q,
                           struct dr_metrics *metrics, struct dr_log *log);
void dr_reload_record_fini(struct dr_reload_record *record);
/* Appends to the array `failures`. */
void dr_reload_add_failure(json_t *failures, const char *file, const char *error);
/* Replaces the failures, and sets the gauge. An empty array clears both. */
void dr_reload_record_set(struct dr_reload_record *record, json_t *failures);
/* Saves it again, if that has failed some seconds ago. */
void dr_reload_record_retry(struct dr_reload_record *record);
