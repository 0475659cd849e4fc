/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps erased people out of what older archives give. An item is left out if it is at a place of
 * an erasure that deletes or masks, and was archived before that erasure was done. Calls block; any
 * thread. */
#pragma once

#include "archive/rows/rows.h"
#include "engine/queue/queue.h"
#include "engine/undo/choice.h"

struct dr_step_env;

/* Gives a reader its sieve. `op` is NULL for an archive that was opened by its path. */
DR_MUST enum dr_code dr_erasure_sift(struct dr_queue *q, const struct dr_op *op,
                                     struct dr_rows *rows, struct dr_err *err);

/* A sieve for SQL rows with only the erasures that are final or becoming so, and the one with the
 * id `due_id`, which may be 0. It borrows `op`, and the caller destroys it. Zeroed if none concerns
 * the archive. */
DR_MUST enum dr_code dr_erasure_find_final(struct dr_queue *q, const struct dr_op *op,
                                           int64_t due_id, struct dr_rows_sieve *out,
                                           struct dr_err *err);

/* DR_REFUSED while a restored state lacks erasures, and nobody has accepted that. */
DR_MUST enum dr_code dr_erasure_check_none_lost(struct dr_queue *q, struct dr_err *err);

/* The items that the undo of an erase step must leave out. Release *out with dr_choice_fini. Also
 * sets the mentions that the undo must clear. */
DR_MUST enum dr_code dr_erasure_find_left_out(const struct dr_step_env *env,
                                              const struct dr_lease *l, struct dr_choice *out,
                                              struct dr_err *err);
/* Reports their number, once for each lease. */
DR_MUST enum dr_code dr_erasure_count_left_out(const struct dr_step_env *env,
                                               const struct dr_lease *l, uint64_t items,
                                               struct dr_err *err);
/* In a comparison: adds {"warning"} to the differences for what the undo would leave or clear of
 * other people's items. Reads the step's whole archive if an erasure concerns it. */
DR_MUST enum dr_code dr_erasure_warn(const struct dr_step_env *env, const struct dr_lease *l,
                                     struct dr_err *err);
/* Clears those mentions in the documents of env->batch. The SQL loader does so for rows. */
void dr_erasure_clear_documents(const struct dr_step_env *env);
