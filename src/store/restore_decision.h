/* SPDX-License-Identifier: Apache-2.0 */
/* The decisions (data/decision.h) of a rollback or a restore. A store keeps items out while one is
 * open, and lists it among the differences. A preview so finds them before anything is written.
 * Pure. */
#pragma once

#include "data/warning.h"
#include "store/restore.h"

/* The member of dr_restore.fit that lists the recorded names, as in a job. */
#define DR_FIT_ACCEPT "accept"

/* Adds an open decision to restore->differences, with its "accept" and "message". */
DR_MUST enum dr_code dr_restore_add_decision(const struct dr_restore *restore, const char *table,
                                             const char *column, const char *name, const char *text,
                                             struct dr_err *err);
/* Adds those that `differences` has to a list of warnings. */
void dr_restore_list_decisions(const json_t *differences, struct dr_warnings *list);
