/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a rollback from undoing other operations. Once an item has come back, by a rollback or a
 * restore, a later operation may have deleted or masked it again. The undo of a step must not write
 * such an item, nor one for which that is unknown. It still counts those that are in the store.
 * One thread per struct dr_undo. Blocks. */
#pragma once

#include "engine/undo/undo.h"

struct dr_step_env;

/* Among the options of a rollback: the time up to which later operations may be undone. */
#define DR_LATER_OPTION "undo_later"

/* Call before each batch of an erase step's undo, since other operations go on meanwhile. Keeps its
 * results in env->undo->later, which it may replace. May read archives and connect to the stores of
 * later operations. Does nothing for a restore, whose items somebody has chosen. */
DR_MUST enum dr_code dr_later_look(const struct dr_step_env *env, const struct dr_lease *l,
                                   struct dr_err *err);
/* After dr_later_look, for dr_undo_withheld. There are at most two different results. */
const struct dr_reject *dr_later_reject(const struct dr_undo *u, uint64_t frame, uint64_t item);
bool dr_later_has_frame(const struct dr_undo *u, uint64_t frame); /* with any such item */
/* How many of the step's items are in the archives of later operations. */
uint64_t dr_later_count(const struct dr_undo *u);
/* Whether a later operation has run the lease's command again, such as the drop of a table.
 * May replace env->undo->later too. */
DR_MUST enum dr_code dr_later_has_rerun(const struct dr_step_env *env, const struct dr_lease *l,
                                        bool *has_out, struct dr_err *err);
void dr_later_destroy(struct dr_later *later); /* accepts NULL */
