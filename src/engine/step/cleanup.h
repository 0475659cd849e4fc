/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the clean-ups that steps have recorded. Any thread. Blocks. */
#pragma once

#include "engine/queue/queue.h"
#include "engine/runner.h"

/* Runs a clean-up in a session of its own, after dr_address_confirm. DR_REFUSED if the address
 * leads to another database. A clean-up of orphans is skipped unless the operation is stopped. If
 * the archive has expired, it only stores a warning. The caller records the result. */
DR_MUST enum dr_code dr_address_clean_up(struct dr_queue *q, const struct dr_context *context,
                                         const struct dr_cleanup *c, struct dr_err *err);
