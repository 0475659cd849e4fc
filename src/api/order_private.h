/* SPDX-License-Identifier: Apache-2.0 */
/* The order of a list of operations. For the connection's thread. */
#pragma once

#include "api/api_private.h"
#include "engine/queue/watch.h"

struct dr_api_order {
    enum dr_api_sort_key {
        SORT_NONE,
        SORT_ID,
        SORT_TARGET,
        SORT_STATUS,
        SORT_ITEMS,
        SORT_STARTED,
        SORT_DURATION,
    } key;
    bool is_descending;
    bool leaves_out_parts;
    int64_t offset;
};

/* Sets the key and the direction from the query's "sort". */
DR_MUST enum dr_code dr_api_order_read(const struct dr_call *c, struct dr_api_order *order,
                                       struct dr_err *err);
/* One page of the operations that match. Blocks, and reads every match. */
DR_MUST enum dr_code dr_api_order_find(struct dr_queue *q, const struct dr_op_filter *filter,
                                       const struct dr_api_order *order, struct dr_op_ids *out,
                                       struct dr_err *err);
