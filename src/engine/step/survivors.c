/* SPDX-License-Identifier: Apache-2.0 */
/* Counts a delete that lands late. Runs on the step's thread.
 *
 * Without transactions, a server may still be deleting an interrupted batch while the next try
 * probes it. The walk then misses those items, and nobody would count them. So the items that the
 * probe found are probed again at the end. As in any probe, somebody else's delete counts too. */
#include "data/document.h"
#include "engine/step/step_private.h"

enum dr_code dr_survivors_keep(struct dr_step_run *run, struct dr_err *err)
{
    struct survivors *s = &run->survivors;
    const struct dr_batch *b = run->env->batch;
    if (s->batch != nullptr || (dr_store_can(run->env->session.store) & DR_CAN_WITNESS) != 0) {
        return DR_OK;
    }
    DR_TRY(dr_batch_create(&s->batch, err));
    s->batch->schema = b->schema == nullptr ? nullptr : dr_arena_strdup(s->batch->arena, b->schema);
    for (const struct dr_item *item = b->item; item < b->item + b->count; item++) {
        if (item->has_stayed) {
            DR_TRY(dr_set_try_add(&s->keys, item->key, item->key_len, err));
            DR_TRY(dr_batch_add(s->batch, item->key, item->key_len, item->value, item->value_len,
                                err));
        }
    }
    return DR_OK;
}

void dr_survivors_note_erased(struct survivors *s, const struct dr_batch *b, uint64_t erased)
{
    uint64_t among = 0;
    for (uint64_t i = 0; s->batch != nullptr && i < b->count; i++) {
        among += dr_set_has(&s->keys, b->item[i].key, b->item[i].key_len);
    }
    s->counted += among < erased ? among : erased;
}

void dr_survivors_count_gone(struct dr_step_run *run)
{
    const struct survivors *s = &run->survivors;
    struct dr_tally seen = {};
    if (s->batch == nullptr || s->counted >= s->batch->count || run->group_items > 0 ||
        dr_document_is_attached(s->batch->schema)) {
        return;
    }
    const enum dr_code rc = dr_store_probe(run->env->session.store, &run->spec.range, s->batch,
                                           &seen, &(struct dr_err){});
    if (rc == DR_OK && seen.absent > s->counted) {
        run->lease->checkpoint.done += seen.absent - s->counted;
    }
}
