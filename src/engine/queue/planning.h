/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the daemons on shared state which idempotency keys are being planned. A claim only saves
 * work: dr_queue_put alone keeps a key from getting two operations. Any thread. Blocks. */
#pragma once

#include "engine/queue/queue.h"

/* Gets no claim while another daemon has one. A claim ends with the lease at the latest, and
 * does not exclude the daemon's own threads. Always succeeds for a data folder. */
DR_MUST enum dr_code dr_queue_claim_key(struct dr_queue *q, const char *key, bool *is_claimed_out,
                                        struct dr_err *err);
DR_MUST enum dr_code dr_queue_release_key(struct dr_queue *q, const char *key, struct dr_err *err);
