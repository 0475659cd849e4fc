/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when an erase step has made enough passes. Runs on the step's thread.
 *
 * A pass skips locked items, and the application keeps adding matches, so waiting for an empty pass
 * might never end. But every complete pass finds each item that the plan selected, until it is
 * erased. Such an item can only remain if every pass had it in a batch that left something. Those
 * items are "pending". When none is, the range is "cleared": any later match is new. The pending
 * keys live in memory, so after a crash the next worker must assume that all are pending. */
#include <stdlib.h>
#include <xxhash.h>

#include "base/compare.h"
#include "engine/step/step_private.h"

constexpr int LIVE_PASSES = 3;
constexpr int PASSES_MAX = 20;
constexpr int SWEEP_ITEMS_MIN = 100;
constexpr int SWEEP_DIVISOR = 4;
constexpr int KEYS_FIRST = 1024;
constexpr int KEYS_MAX = 1024 * 1024;

/* The mark's `pass` is saved together with the cursor, so these facts survive a crash. The keys do
 * not: a new holder assumes that every item is pending. */
enum {
    PASS_NUMBER_MASK = (1 << 29) - 1,
    PASS_IS_CLEAN = 1 << 29, /* nothing before the cursor is pending */
    PASS_IS_CLEARED = 1 << 30
};

static bool has_key(const struct key_set *set, uint64_t hash)
{
    return set->is_everything ||
           (set->count > 0 &&
            bsearch(&hash, set->hash, set->count, sizeof hash, dr_compare_uint64) != nullptr);
}

static bool is_empty(const struct key_set *set)
{
    return !set->is_everything && set->count == 0;
}

/* A set that cannot grow stands for all keys, which costs another pass and forgets nothing. */
static void add_key(struct key_set *set, uint64_t hash)
{
    if (set->count == set->room) {
        size_t room = set->room == 0 ? KEYS_FIRST : set->room * 2;
        uint64_t *grown = room > KEYS_MAX
                              ? nullptr
                              : dr_try_realloc(set->hash, dr_array_bytes(room, sizeof *grown));
        if (grown == nullptr) {
            set->is_everything = true;
            return;
        }
        set->hash = grown;
        set->room = room;
    }
    set->hash[set->count++] = hash;
}

void dr_passes_init(struct passes *p, const struct dr_checkpoint *checkpoint,
                    bool is_live_key_store)
{
    bool is_resumed = checkpoint->cursor_len > 0;
    *p = (struct passes){.is_live_key_store = is_live_key_store,
                         .number = checkpoint->pass & PASS_NUMBER_MASK,
                         .has_found = is_resumed,
                         .is_whole = !is_resumed};
    p->pending.is_everything = (checkpoint->pass & PASS_IS_CLEARED) == 0;
    p->left.is_everything = is_resumed && (checkpoint->pass & PASS_IS_CLEAN) == 0;
}

void dr_passes_fini(struct passes *p)
{
    dr_free(p->pending.hash);
    dr_free(p->left.hash);
}

bool dr_passes_is_cleared(const struct passes *p)
{
    return is_empty(&p->pending);
}

void dr_passes_note(struct passes *p, const struct dr_batch *batch, const struct dr_tally *tally)
{
    p->has_found = true;
    p->swept += dr_passes_is_cleared(p) ? tally->erased : 0;
    p->erased += tally->erased;
    p->skipped += tally->changed;
    for (uint64_t i = 0; tally->changed > 0 && i < batch->count; i++) {
        uint64_t hash = XXH3_64bits(batch->item[i].key, batch->item[i].key_len);
        if (has_key(&p->pending, hash)) {
            add_key(&p->left, hash);
        }
    }
}

void dr_passes_note_layers(struct passes *p)
{
    p->left.is_everything = p->left.is_everything || p->has_found;
}

static void start_next_pass(struct passes *p)
{
    bool has_progress = p->left.is_everything
                            ? p->erased > 0
                            : p->pending.is_everything || p->left.count < p->pending.count;
    if (p->left.count > 1) {
        qsort(p->left.hash, p->left.count, sizeof *p->left.hash, dr_compare_uint64);
    }
    dr_free(p->pending.hash);
    *p = (struct passes){.is_live_key_store = p->is_live_key_store,
                         .is_fixed = p->is_fixed,
                         .number = (p->number + 1) & PASS_NUMBER_MASK,
                         .pending = p->left,
                         .is_whole = true,
                         .stalled = has_progress ? 0 : p->stalled + 1,
                         .swept = p->swept};
}

/* A cleared range is swept again for items that an update moved behind the cursor. Keys cannot
 * move, so a sweep could only find late writes. */
static uint32_t passes_wanted(const struct passes *p, const struct dr_range *range)
{
    if (range->access == DR_BY_KEYS || p->is_fixed || p->is_live_key_store) {
        return 1;
    }
    return range->is_live ? LIVE_PASSES : PASSES_MAX;
}

static enum dr_code end_pass(struct passes *p, const struct dr_range *range,
                             struct dr_step_report *report, struct dr_err *err)
{
    bool has_found = p->has_found;
    unsigned long long skipped = p->skipped;
    start_next_pass(p);
    if (dr_passes_is_cleared(p)) {
        report->is_done = !has_found || p->number >= passes_wanted(p, range);
    } else if (p->stalled >= PASSES_MAX && p->is_live_key_store) {
        report->is_done = true; /* the verify step counts these keys as late */
        report->note = "some keys were rewritten during every pass, and were left";
        report->note_code = DR_NOTE_KEYS_REWRITTEN;
    } else if (p->stalled >= PASSES_MAX) {
        return dr_fail(err, DR_CONFLICT,
                       "%s on %s: %llu items could not be deleted in %d passes, because they are "
                       "locked or they change all the time; retry when they are no longer in use",
                       range->collection, range->node, skipped, PASSES_MAX);
    }
    return DR_OK;
}

enum dr_code dr_passes_advance(struct passes *p, const struct dr_range *range, bool is_end,
                               struct dr_checkpoint *checkpoint, struct dr_step_report *report,
                               struct dr_err *err)
{
    report->pass = p->number;
    report->is_swept_later =
        !is_empty(&p->left) || (p->has_found && p->number + 1 < passes_wanted(p, range));
    enum dr_code rc = is_end ? end_pass(p, range, report, err) : DR_OK;
    /* A sweep does not chase a fast writer, which would also trip the drift guard. */
    if (range->is_live && p->swept > SWEEP_ITEMS_MIN + checkpoint->done / SWEEP_DIVISOR) {
        report->is_done = true;
    }
    checkpoint->pass = p->number | (is_empty(&p->left) ? PASS_IS_CLEAN : 0U) |
                       (dr_passes_is_cleared(p) ? PASS_IS_CLEARED : 0U);
    return rc;
}
