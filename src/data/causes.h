/* SPDX-License-Identifier: Apache-2.0 */
/* All the causes for which one plan is refused. An error holds only one message, so a guard that
 * goes through tables or statements notes each refusal here and goes on. It then fails with the
 * first, and engine/job/refusals.h reports the others. Pure; one thread at a time.
 *
 *     for (each table) {
 *         DR_TRY(dr_causes_defer(causes, guard_table(table, err), err));
 *     }
 *     DR_TRY(dr_causes_raise(causes, err));
 *
 * Every function accepts NULL for `causes`. The first refusal then ends the loop. */
#pragma once

#include "base/err.h"
#include "base/mem.h"

struct dr_refusal_cause {
    struct dr_refusal_cause *next;
    enum dr_code code;
    unsigned consent; /* as in struct dr_err */
    const char *message;
    const char *brief; /* the message without the remedy that its consent implies, or all of it */
    struct dr_cited_keys cited;
    const struct dr_err_withheld *withheld; /* as in struct dr_err, or NULL */
};

struct dr_causes;

/* The list and its texts belong to the arena. */
struct dr_causes *dr_causes_create(struct dr_arena *arena);
/* In the order of their discovery. NULL if there is none. */
const struct dr_refusal_cause *dr_causes_first(const struct dr_causes *causes);
/* Ignores a message that the list has already. `brief` may be NULL. */
void dr_causes_add(struct dr_causes *causes, const struct dr_err *why, const char *brief);
/* Adds `from` and those after it, each as "PREFIX: MESSAGE". `prefix` may be NULL. */
void dr_causes_add_from(struct dr_causes *causes, const struct dr_refusal_cause *from,
                        const char *prefix);
/* Whether other tables or statements can still be checked after this error. */
bool dr_causes_can_defer(const struct dr_err *why);
/* `rc` and `err` are a guard's result. Moves a refusal into the list and returns DR_OK. After
 * another failure, returns the first cause, or without one `rc`. */
DR_MUST enum dr_code dr_causes_defer(struct dr_causes *causes, enum dr_code rc, struct dr_err *err);
/* Fails with the first cause, if there is one. */
DR_MUST enum dr_code dr_causes_raise(const struct dr_causes *causes, struct dr_err *err);
