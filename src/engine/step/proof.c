/* SPDX-License-Identifier: Apache-2.0 */
/* Spares a verification from looking up fixed keys that have just been deleted. Any worker's
 * thread.
 *
 * The slices of a fixed selection name a known number of rows. If one worker has deleted that many
 * without a break, each was returned by a committed DELETE, and only a server that lost commits can
 * still have one. So the erase step leaves the server's history here, and a verification that
 * follows at once compares it. In every other case the keys are looked up.
 *
 * The cost is that a row which is written again under a deleted key is not reported as late. */
#include <pthread.h>
#include <string.h>

#include "engine/step/step_private.h"

constexpr int PROOFS_MAX = 64;
constexpr int64_t PROOF_MS_MAX = 5000;

struct proof {
    char op_uid[DR_UID_BYTES];
    struct server_history history;
    dr_mono_ms made_at;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct proof proofs[PROOFS_MAX];

/* Operations that share a place only cost each other a lookup. */
static struct proof exchange_proof(int64_t op_id, struct proof next)
{
    (void)pthread_mutex_lock(&mutex);
    const struct proof before = proofs[op_id % PROOFS_MAX];
    proofs[op_id % PROOFS_MAX] = next;
    (void)pthread_mutex_unlock(&mutex);
    return before;
}

static enum dr_code read_history(const struct dr_step_run *run, struct server_history *out,
                                 struct dr_err *err)
{
    struct dr_store_identity identity;
    DR_TRY(dr_store_identify(run->env->session.store, run->spec.range.node, &identity, err));
    out->is_known = identity.history[0] != '\0';
    out->seen = dr_store_history_of(&identity);
    return DR_OK;
}

/* One slice is looked up as quickly as the history is read. A masked row stays, a trigger can bring
 * a row back, and a later step relies on a range that is not live being empty. */
static bool is_provable(const struct dr_step_run *run)
{
    const struct dr_range *range = &run->spec.range;
    return run->slices.count > 1 && range->is_live && range->mask == nullptr &&
           !range->allows_triggers;
}

enum dr_code dr_proof_begin(struct dr_step_run *run, struct dr_err *err)
{
    const bool is_first_try = run->lease->checkpoint.done == 0 && !run->has_open_frame;
    return is_provable(run) && is_first_try ? read_history(run, &run->history, err) : DR_OK;
}

void dr_proof_end(const struct dr_step_run *run)
{
    const struct dr_lease *l = run->lease;
    struct proof proof = {.history = run->history, .made_at = dr_mono_now()};
    if (run->history.is_known && l->checkpoint.done == l->estimated) {
        dr_copy_text(proof.op_uid, sizeof proof.op_uid, l->op_uid);
        (void)exchange_proof(l->op_id, proof);
    }
}

enum dr_code dr_proof_check(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_lease *l = run->lease;
    struct server_history now;
    if (!is_provable(run)) {
        return DR_OK;
    }
    const struct proof proof = exchange_proof(l->op_id, (struct proof){});
    if (!proof.history.is_known || strcmp(proof.op_uid, l->op_uid) != 0 ||
        dr_mono_now() - proof.made_at >= PROOF_MS_MAX) {
        return DR_OK;
    }
    DR_TRY(read_history(run, &now, err));
    run->is_proven = dr_store_history_follows(proof.history.seen, now.seen);
    return DR_OK;
}
