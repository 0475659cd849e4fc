/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a recorded clean-up of any kind. Any thread. Blocks. */
#pragma once

#include "engine/queue/queue.h"
#include "engine/runner.h"

/* As dr_address_clean_up. That of a cold tier instead recounts an interrupted batch, may store a
 * warning, and brings the tier's files up to date. The caller records the result. */
DR_MUST enum dr_code dr_job_clean_up(struct dr_queue *q, const struct dr_context *context,
                                     const struct dr_cleanup *c, struct dr_err *err);
