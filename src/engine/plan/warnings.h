/* SPDX-License-Identifier: Apache-2.0 */
/* A plan's warnings as one sorted list, from the plan or from its stored summary, and as text.
 * Pure.
 */
#pragma once

#include "data/warning.h"
#include "engine/plan/plan.h"

/* In an answer about an operation, "warnings" are texts, so the records have this name. */
#define DR_PLAN_WARNINGS_KEY "plan_warnings"

enum dr_warning_choice {
    DR_WARNINGS_UNATTENDED, /* no hints */
    DR_WARNINGS_ALL,
    DR_WARNINGS_OF_UNDO,
};

/* Those of the job and of all parts, or of one part. */
struct dr_warnings *dr_plan_warnings(const struct dr_plan *p, struct dr_arena *a);
struct dr_warnings *dr_plan_part_warnings(const struct dr_plan_part *part, struct dr_arena *a);
/* `summary` may be NULL. */
struct dr_warnings *dr_plan_stored_warnings(const json_t *summary, struct dr_arena *a);
/* Prints a line for each, which begins with `prefix`. */
void dr_plan_print_warnings(const json_t *summary, enum dr_warning_choice choice,
                            const char *prefix, struct dr_str *out);
