/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps erased people out of what older archives give. An item is left out if it is at a place of
 * an erasure that deletes or masks, and was archived before that erasure was done. Calls block; any
 * thread. */
#pragma once

#include "archive/rows/rows.h"
#include "engine/queue/queue.h"
#include "engine/undo/choice.h"

struct dr_step_env;
struct tombstones;

/* Gives a reader its sieve. `op` is NULL for an archive that was opened by its path. */
DR_MUST enum dr_code dr_erasure_sift(struct dr_queue *q, const struct dr_op *op,
                                     struct dr_rows *rows, struct dr_err *err);

struct dr_sieve_scope {
    bool is_only_final;       /* erasures that can still be rolled back do not count, */
    int64_t due_id;           /* but for the one with this id */
    struct tombstones *marks; /* if set, only these count instead; borrowed */
    bool masks_rows;          /* an SQL row that the map masks is masked instead of rejected */
};
/* A sieve for the archive's rows in their order. It borrows `op`, and the caller destroys it.
 * Zeroed if no erasure concerns the archive. */
DR_MUST enum dr_code dr_erasure_open_sieve(struct dr_queue *q, const struct dr_op *op,
                                           struct dr_sieve_scope scope, struct dr_rows_sieve *out,
                                           struct dr_err *err);

/* What such a sieve has found about its last row. */
struct dr_sieve_finding {
    bool is_undecided; /* it is also somebody else's, and the map does not say what to do */
    bool lacks_mask;   /* it was rejected, because the record is too old to have the map's mask */
    const uint32_t *changed; /* the columns that it has masked or cleared */
    size_t changed_count;
    const struct dr_archive_item *document; /* without a mention that it had; or NULL */
};
struct dr_sieve_finding dr_erasure_sieve_finding(const struct dr_rows_sieve *sieve);
/* Its erasures, whose `nearby` are the places in the archive's database. */
const struct tombstones *dr_erasure_sieve_marks(const struct dr_rows_sieve *sieve);

/* DR_REFUSED while a restored state lacks erasures, and nobody has accepted that. */
DR_MUST enum dr_code dr_erasure_check_none_lost(struct dr_queue *q, struct dr_err *err);

/* The items that the undo of an erase step must leave out. Release *out with dr_choice_fini. Also
 * sets the mentions that the undo must clear. Reads frames of `reader`, which has the step's
 * segment. */
DR_MUST enum dr_code dr_erasure_find_left_out(const struct dr_step_env *env,
                                              const struct dr_lease *l,
                                              struct dr_archive_reader *reader,
                                              struct dr_choice *out, struct dr_err *err);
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
