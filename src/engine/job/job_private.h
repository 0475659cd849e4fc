/* SPDX-License-Identifier: Apache-2.0 */
/* What job.c and store.c call in asked.c. */
#pragma once

#include "engine/job/job.h"

constexpr size_t JOB_HASH_BYTES = 17;

/* Writes the hash that tells two jobs of one sender apart. It is not a cryptographic hash, so on
 * shared state it leaves out the passwords. */
DR_MUST enum dr_code job_hash_asked(const struct dr_queue *q, const json_t *asked,
                                    char hash_out[JOB_HASH_BYTES], struct dr_err *err);
/* Sets the request's earlier_items and earlier_run from the same job's earlier operations. */
DR_MUST enum dr_code job_find_earlier(struct dr_queue *q, struct dr_prepared *p,
                                      struct dr_err *err);
/* DR_EXISTS unless operation `op_id`, which has the idempotency key `key`, was stored for a job
 * with the hash `asked`. */
DR_MUST enum dr_code job_check_same(struct dr_queue *q, int64_t op_id, const char *key,
                                    const char *asked, struct dr_err *err);
