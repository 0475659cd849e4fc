/* SPDX-License-Identifier: Apache-2.0 */
/* The commands of engine/plan/reclaim.h. Both block. */
#pragma once

#include "engine/plan/reclaim.h"
#include "engine/step/step.h"

/* Rebuilds the table, and records the outcome in the queue. A failure becomes a warning and DR_OK,
 * except DR_STOPPED, DR_LOST, and a temporary one in the first try. The undo only removes what a
 * rebuild has left, and ignores failures. */
DR_MUST enum dr_code dr_step_reclaim(struct dr_step_run *run, struct dr_err *err);
/* Removes what an interrupted rebuild has left, on a connection of its own. */
DR_MUST enum dr_code dr_step_clean_up_reclaim(const char *url, const char *command,
                                              struct dr_err *err);
