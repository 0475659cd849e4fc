/* SPDX-License-Identifier: Apache-2.0 */
/* Makes and reads the record of an erasure. engine/privacy/erasure/erasure.h describes its JSON.
 * Calls block; any thread. */
#pragma once

#include "engine/privacy/marks/place.h"
#include "engine/queue/erasures.h"

struct dr_address_plan;

/* Hashes an erasure's JSON for dr_put.erasure. Release *out also after a failure. */
DR_MUST enum dr_code dr_erasure_draft(struct dr_queue *q, const json_t *erasure,
                                      struct dr_erasure_draft *out, struct dr_err *err);
/* The database that the erasure's plan found at `url`. Its identity is empty if that is not known,
 * or if the operation is not an erasure. */
DR_MUST enum dr_code dr_erasure_read_plan(struct dr_queue *q, int64_t op_id, const char *url,
                                          struct dr_address_plan *out, struct dr_err *err);
/* Whether the record with that id compares the same columns as each of `places`. */
DR_MUST enum dr_code dr_erasure_has_places(struct dr_queue *q, int64_t id,
                                           struct erasure_place *places, bool *has_out,
                                           struct dr_err *err);
