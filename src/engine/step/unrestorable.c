/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the owners that cannot come back with all the items attached to them (attached.c), so that
 * none of these items does. Runs on the step's thread. */
#include <string.h>

#include "base/words.h"
#include "data/document.h"
#include "engine/step/step_private.h"
#include "engine/undo/undo.h"

void dr_step_read_group(const struct dr_item *item, bool is_attached, struct dr_str *out)
{
    const struct dr_document_ops *ops = dr_document_ops(nullptr);
    dr_str_clear(out);
    if (ops != nullptr) {
        (void)(is_attached ? ops->add_owner_key : ops->add_key)(item->value, item->value_len, out);
    }
}

enum dr_code dr_step_try_batch(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_undo *undo = run->env->undo;
    const struct dr_restore trying = {.mode = DR_RESTORE_DRY_RUN, .fit = undo->restore.fit};
    struct dr_range range = dr_step_frame_range(run);
    struct dr_tally ignored;
    range.restore = &trying;
    return dr_store_restore(run->env->session.store, &range, run->env->batch, &ignored, err);
}

static void mark_unrestorable(struct dr_step_run *run, const struct dr_item *item, bool is_attached,
                              enum dr_disposition disposition)
{
    DR_AUTO(str) struct dr_str key = {};
    dr_step_read_group(item, is_attached, &key);
    if (key.len > 0) {
        (void)json_object_setn_new_nocheck(run->unrestorable, key.data, key.len,
                                           json_integer(disposition));
    }
}

/* Notes the groups of which the store had an item already, when the batch was tried or written. */
static void note_present(struct dr_step_run *run, bool is_attached)
{
    const struct dr_batch *b = run->env->batch;
    DR_AUTO(str) struct dr_str key = {};
    for (uint64_t i = 0; i < b->count; i++) {
        if (b->item[i].has_stayed) {
            dr_step_read_group(&b->item[i], is_attached, &key);
            (void)dr_set_add(&run->present, dr_str_text(&key), key.len);
        }
    }
}

/* Notes the groups of those items of frame `n`, which is in the batch, that will stay out. `parted`
 * collects the owners of attached items: theirs decide whether another's are in the way. */
static enum dr_code try_frame(struct dr_step_run *run, uint64_t n, bool is_attached,
                              struct dr_set *parted, struct dr_err *err)
{
    const struct dr_chosen_frame *erased = dr_choice_frame(&run->left_out, run->lease->step_id, n);
    const struct dr_batch *b = run->env->batch;
    const struct dr_archive_item *item = nullptr;
    uint64_t count = 0;
    if (erased != nullptr || dr_undo_withholds(run->env->undo, n)) {
        DR_TRY(dr_archive_read(run->reader, n, &item, &count, err));
    }
    for (uint64_t i = 0; i < count; i++) {
        const struct dr_item one = {.value = item[i].value, .value_len = item[i].value_len};
        if (dr_choice_has_item(erased, i) || dr_undo_withheld(run->env->undo, n, i) != nullptr) {
            mark_unrestorable(run, &one, is_attached, DR_DISPOSITION_CONFLICT);
        }
    }
    DR_TRY(dr_step_try_batch(run, err));
    note_present(run, is_attached);
    DR_AUTO(str) struct dr_str key = {};
    for (uint64_t i = 0; i < b->count; i++) {
        const struct dr_reject *reject = b->item[i].reject;
        dr_step_read_group(&b->item[i], is_attached, &key);
        const bool has_parts = !is_attached && dr_set_has(parted, dr_str_text(&key), key.len);
        if (is_attached) {
            (void)dr_set_add(parted, dr_str_text(&key), key.len);
        }
        if (reject != nullptr &&
            !(reject->cause == DR_REJECT_TABLE_MISSING && run->env->undo->creates_tables) &&
            !(reject->cause == DR_REJECT_PARENT_CONFLICT && has_parts)) {
            mark_unrestorable(run, &b->item[i], is_attached, dr_reject_disposition(reject->cause));
        }
    }
    return DR_OK;
}

/* Loads the chosen items of frame `n` into the batch. A damaged frame counts as an empty one of
 * attached items. It is listed in its turn. */
static enum dr_code load_member(struct dr_step_run *run, uint64_t n, bool *is_attached_out,
                                struct dr_err *err)
{
    static const struct dr_chosen_frame none;
    const struct dr_chosen_frame *chosen =
        dr_step_is_partial(run) ? dr_choice_frame(run->env->undo->choice, run->lease->step_id, n)
                                : nullptr;
    const enum dr_code rc = dr_step_load_items(
        run->reader, n, dr_step_is_partial(run) && chosen == nullptr ? &none : chosen,
        run->env->batch, err);
    *is_attached_out = rc == DR_CORRUPT || dr_document_is_attached(run->env->batch->schema);
    if (rc == DR_CORRUPT) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* Adds the attached items of frame `n` to the counts of their owners. */
static enum dr_code count_attached(struct dr_step_run *run, uint64_t n, struct dr_set *counts,
                                   struct dr_err *err)
{
    const struct dr_archive_item *item = nullptr;
    DR_AUTO(str) struct dr_str key = {};
    uint64_t count = 0;
    const enum dr_code rc = dr_archive_read(run->reader, n, &item, &count, err);
    for (uint64_t i = 0; rc == DR_OK && i < count; i++) {
        dr_step_read_group(
            &(struct dr_item){.value = item[i].value, .value_len = item[i].value_len}, true, &key);
        ++*dr_set_put(counts, key.data, key.len);
    }
    if (rc == DR_CORRUPT) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* The batch has the owners of frame `n`. If somebody else has erased some, their attached items may
 * never have reached the archive. An owner that drover surely erased comes back as it was. */
static enum dr_code mark_incomplete(struct dr_step_run *run, uint64_t n, uint64_t upto,
                                    struct dr_err *err)
{
    const struct dr_archive_frame frame = dr_archive_frame_at(run->reader, n);
    const struct dr_document_ops *ops = dr_document_ops(nullptr);
    const struct dr_batch *b = run->env->batch;
    if (ops == nullptr || frame.deleted + frame.stayed == frame.count || !dr_step_has_owners(b)) {
        return DR_OK;
    }
    DR_AUTO(set) struct dr_set counts = {};
    DR_AUTO(str) struct dr_str key = {};
    for (uint64_t later = n + 1; later < upto; later++) {
        DR_TRY(count_attached(run, later, &counts, err));
    }
    for (uint64_t i = 0; i < b->count; i++) {
        const struct dr_item *owner = &b->item[i];
        dr_step_read_group(owner, false, &key);
        if ((double)dr_set_get(&counts, key.data, key.len) <
            ops->count_attached(owner->value, owner->value_len)) {
            mark_unrestorable(run, owner, false, DR_DISPOSITION_CONFLICT);
        }
    }
    return DR_OK;
}

enum dr_code dr_step_find_unrestorable(struct dr_step_run *run, uint64_t n, struct dr_err *err)
{
    const struct dr_undo *undo = run->env->undo;
    const char *schema_end = strchr(run->spec.range.collection, '.');
    if (schema_end == nullptr || (run->unrestorable != nullptr && n >= run->unrestorable_from) ||
        undo->restore.mode == DR_RESTORE_COMPARE ||
        (dr_step_is_partial(run) &&
         dr_choice_frame(undo->choice, run->lease->step_id, n) == nullptr) ||
        dr_document_attached_name(schema_end + 1, run->env->batch->arena) == nullptr) {
        return DR_OK;
    }
    json_decref(run->unrestorable);
    run->unrestorable = json_object();
    dr_set_fini(&run->present);
    bool is_attached = true;
    uint64_t upto = n + 1;
    while (is_attached && upto < dr_archive_frame_count(run->reader)) {
        DR_TRY(load_member(run, upto, &is_attached, err));
        upto += is_attached;
    }
    run->unrestorable_from = run->unrestorable_upto = upto;
    DR_AUTO(set) struct dr_set parted = {};
    for (is_attached = true; is_attached && run->unrestorable_from > 0;) {
        DR_TRY(load_member(run, --run->unrestorable_from, &is_attached, err));
        if (is_attached || run->unrestorable_from + 1 < upto ||
            dr_step_has_owners(run->env->batch)) {
            DR_TRY(try_frame(run, run->unrestorable_from, is_attached, &parted, err));
        }
    }
    return !is_attached ? mark_incomplete(run, run->unrestorable_from, upto, err) : DR_OK;
}

/* Erases the attached items of frame `n` that belong to `owners` and are there as archived. */
static enum dr_code take_back_frame(struct dr_step_run *run, uint64_t n,
                                    const struct dr_set *owners, uint64_t *count,
                                    struct dr_err *err)
{
    struct dr_batch *b = run->env->batch;
    DR_AUTO(str) struct dr_str key = {};
    struct dr_tally tally = {};
    uint64_t kept = 0;
    bool is_attached = false;
    DR_TRY(load_member(run, n, &is_attached, err));
    for (uint64_t i = 0; is_attached && i < b->count; i++) {
        dr_step_read_group(&b->item[i], true, &key);
        b->item[kept] = b->item[i];
        kept += dr_set_has(owners, dr_str_text(&key), key.len);
    }
    b->count = kept;
    if (kept == 0) {
        return DR_OK;
    }
    struct dr_range range = dr_step_frame_range(run);
    range =
        (struct dr_range){.collection = range.collection, .node = range.node, .access = DR_BY_SCAN};
    DR_TRY(dr_store_epoch(run->env->session.store, range.collection, &range.epoch, err));
    const enum dr_code rc = dr_store_erase(run->env->session.store, &range, b, &tally, err);
    *count += tally.erased;
    return rc;
}

/* Only the store's restore follows that option. */
static bool is_renamed(const struct dr_step_run *run)
{
    const char *name = dr_step_frame_range(run).collection;
    const size_t bytes = strcspn(name, ".");
    const char *schema = dr_arena_printf(run->env->batch->arena, "%.*s", (int)bytes, name);
    const struct dr_fit_location location = {run->env->undo->restore.fit, schema, name + bytes + 1,
                                             nullptr};
    return dr_fit_table_name(&location) != nullptr;
}

enum dr_code dr_step_take_back(struct dr_step_run *run, uint64_t n, uint64_t *count_out,
                               struct dr_err *err)
{
    const struct dr_batch *b = run->env->batch;
    *count_out = 0;
    if (run->unrestorable == nullptr || run->env->undo->restore.mode != DR_RESTORE_WRITE ||
        !dr_document_is_attached(b->schema)) {
        return DR_OK;
    }
    DR_AUTO(set) struct dr_set taken = {};
    DR_AUTO(str) struct dr_str key = {};
    note_present(run, true);
    for (uint64_t i = 0; i < b->count; i++) {
        if (b->item[i].reject == nullptr ||
            dr_reject_disposition(b->item[i].reject->cause) != DR_DISPOSITION_CONFLICT) {
            continue;
        }
        dr_step_read_group(&b->item[i], true, &key);
        if (key.len > 0 && json_object_getn(run->unrestorable, key.data, key.len) == nullptr) {
            if (!dr_set_has(&run->present, key.data, key.len)) {
                (void)dr_set_add(&taken, key.data, key.len);
            }
            mark_unrestorable(run, &b->item[i], true, DR_DISPOSITION_CONFLICT);
        }
    }
    const bool may_erase = taken.count > 0 && !is_renamed(run);
    for (; may_erase && n < run->unrestorable_upto; n++) {
        DR_TRY(take_back_frame(run, n, &taken, count_out, err));
    }
    return DR_OK;
}
