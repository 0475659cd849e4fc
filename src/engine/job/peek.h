/* SPDX-License-Identifier: Apache-2.0 */
/* Opens an erase step, or the step of a restore, for looking at it, without a lease and with a
 * connection of its own. Blocks; any thread. */
#pragma once

#include "engine/step/step.h"

struct dr_peek { /* zeroed it is closed */
    struct dr_lease lease;
    struct dr_step_env env; /* its undo is a dry run */
    struct dr_undo undo;
    struct dr_context context;
    char *request;
};

/* Release *out in any case, and do not move it. Fails if the address leads to another database than
 * the planned one. If the step cannot be peeked, out->lease may be that of a later one, so compare
 * its step_id. */
DR_MUST enum dr_code dr_peek_open(struct dr_queue *q, const struct dr_op *op, int64_t step_id,
                                  struct dr_peek *out, struct dr_err *err);
void dr_peek_fini(struct dr_peek *p);
#define dr_auto_peek dr_peek_fini
