/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether two jobs ask for the same work: the same change to the same items of the same
 * store. Speed, limits, consent, the note and the moment of the plan do not count. Any thread. */
#pragma once

#include "engine/job/job.h"

#define DR_WORK_KEY "work_hash" /* in a stored summary */
constexpr size_t DR_WORK_HASH_BYTES = 17;

struct dr_work {
    const struct dr_kind *kind; /* NULL: it is not the same as any other */
    json_t *job;                /* as it is stored */
    char store_url[DR_URL_BYTES];
    int64_t source_op;
    /* Of the job as it was given; "" if not known. Releases up to 0.5 stored only the second. */
    char hash[DR_WORK_HASH_BYTES], asked_hash[DR_WORK_HASH_BYTES];
    json_t *schema; /* of jobs; read by the first comparison that needs it */
};

/* The hash of a job as it was given. */
DR_MUST enum dr_code dr_work_hash(const struct dr_prepared *p, char out[DR_WORK_HASH_BYTES],
                                  struct dr_err *err);
/* Both need a zeroed *out. Release it with dr_work_fini, also on failure. The second blocks. */
DR_MUST enum dr_code dr_work_of_plan(const struct dr_prepared *p, struct dr_work *out,
                                     struct dr_err *err);
DR_MUST enum dr_code dr_work_of_op(struct dr_queue *q, const struct dr_op *op, struct dr_work *out,
                                   struct dr_err *err);
/* Sets a->schema. */
DR_MUST enum dr_code dr_work_is_same(struct dr_work *a, const struct dr_work *b, bool *is_same_out,
                                     struct dr_err *err);
void dr_work_fini(struct dr_work *w);
#define dr_auto_work dr_work_fini
