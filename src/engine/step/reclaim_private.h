/* SPDX-License-Identifier: Apache-2.0 */
/* The commands of engine/plan/reclaim.h. Both block. */
#pragma once

#include "engine/plan/reclaim.h"
#include "engine/step/step.h"

/* Runs the step, or its undo. */
DR_MUST enum dr_code dr_step_reclaim(struct dr_step_run *run, struct dr_err *err);
DR_MUST enum dr_code dr_step_clean_up_reclaim(const char *url, const char *command,
                                              struct dr_err *err);
