/* SPDX-License-Identifier: Apache-2.0 */
/* A kind may fix its selection when it plans. It then cuts it into slices: texts in the store's own
 * words that each name some thousand items. They are stored with the plan, and the request has
 * their number as "slices". The store gets one at a time, as the member "slice" of the request.
 * Without that member such a request must select nothing. Any thread. */
#pragma once

#include "base/spool.h"
#include "engine/request/request.h"

/* The slices of a child that must choose its items before earlier children run. Its parent plans it
 * twice. The first survey fills this and fails with DR_STOPPED, and the second one takes it. */
struct dr_early_slices {
    struct dr_spool *slices;
    uint64_t rows;
    bool is_made;
};

/* The number of slices of a stored request; 0 if its selection is not fixed. */
DR_MUST enum dr_code dr_slices_count(const char *request, uint64_t *out, struct dr_err *err);
/* The request with one slice. Free it with dr_free. */
DR_MUST enum dr_code dr_slices_join(const char *request, const char *slice, char **out,
                                    struct dr_err *err);
/* The same while planning, for slice `n`. A request without slices is given as it is. */
DR_MUST enum dr_code dr_slices_spec(const struct dr_request *r, uint64_t n, char **out,
                                    struct dr_err *err);
