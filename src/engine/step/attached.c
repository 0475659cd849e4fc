/* SPDX-License-Identifier: Apache-2.0 */
/* Erases items together with those attached to them (dr_store_attached), as one batch:
 *
 *   archive the owners -> archive the attached items -> erase the owners -> erase their orphans
 *
 * So no brake comes between them, and nobody finds an owner without its contents. Only the keys of
 * the attached items stay in memory. Runs on the step's thread. */
#include <inttypes.h>
#include <string.h>

#include "base/array.h"
#include "base/backoff.h"
#include "base/fault.h"
#include "base/json_scan.h"
#include "base/words.h"
#include "data/document.h"
#include "engine/legal/legal_hold.h"
#include "engine/step/step_private.h"

constexpr int64_t FINISH_MS = 30000;
constexpr int64_t FINISH_REST_MS = 500;

static const char awaits_undo[] = "it waits until the archived items have been put back";

struct group {
    struct dr_step_run *run;
    struct dr_store *store;
    struct dr_range range; /* of the attached items */
    uint64_t counted;
    struct dr_batch *read, *keys;
    uint64_t *frame_items; /* how many of the keys each frame has */
    size_t frame_count, frame_room;
};

struct dr_range dr_step_frame_range(const struct dr_step_run *run)
{
    const struct dr_batch *b = run->env->batch;
    struct dr_range range = run->spec.range;
    const char *name = dr_document_is_attached(b->schema)
                           ? dr_document_attached_name(range.collection, b->arena)
                           : nullptr;
    if (name != nullptr) {
        range.collection = name;
        range.spec = nullptr;
    }
    return range;
}

/* Adds "owners": true to a frame's schema, which is a JSON object with members. Released versions
 * look for exactly this text at the start, so it is not written through a JSON tree. */
static const char *mark_as_owners(const char *schema, struct dr_arena *a)
{
    return dr_arena_printf(a, "{\"owners\":true,%s", schema + 1);
}

bool dr_step_has_owners(const struct dr_batch *frame)
{
    if (frame->schema == nullptr) {
        return false;
    }
    const struct dr_json_span schema = {frame->schema, strlen(frame->schema)};
    return dr_json_span_is(dr_json_scan_member(schema, "owners"), "true");
}

static enum dr_code add_keys(struct dr_batch *to, const struct dr_batch *from, struct dr_err *err)
{
    for (uint64_t i = 0; i < from->count; i++) {
        DR_TRY(dr_batch_add(to, from->item[i].key, from->item[i].key_len, nullptr, 0, err));
    }
    return DR_OK;
}

/* `batch` has the owners or their attached items, with values. An item of `keys` has none, and so
 * is erased only if the range selects it. */
static enum dr_code erase_orphans(struct dr_store *store, const struct dr_range *owners,
                                  const struct dr_batch *batch, const struct dr_batch *keys,
                                  struct dr_tally *tally, struct dr_err *err)
{
    struct dr_range range;
    DR_TRY(dr_store_attached(store, owners, batch, true, &range, err));
    return range.collection != nullptr ? dr_store_erase(store, &range, keys, tally, err) : DR_OK;
}

enum dr_code dr_step_erase_orphans(struct dr_store *store, const struct dr_range *owners,
                                   const struct dr_batch *frame, struct dr_err *err)
{
    DR_AUTO(batch) struct dr_batch *keys = nullptr;
    struct dr_tally ignored;
    if (!dr_document_is_attached(frame->schema)) {
        return DR_OK;
    }
    DR_TRY(dr_batch_create(&keys, err));
    DR_TRY(add_keys(keys, frame, err));
    return erase_orphans(store, owners, frame, keys, &ignored, err);
}

/* ---- after a stop ---- */

/* The stored form of the cleanup: these words and the owners' collection. The record has no column
 * for its kind, and released versions would send any other command to the store, so the words must
 * never change. Only the next two functions know them. */
static const char stored_orphans_prefix[] = "erase the orphans of ";

static const char *encode_orphans_cleanup(const char *owners, struct dr_arena *a)
{
    return dr_arena_printf(a, "%s%s", stored_orphans_prefix, owners);
}

bool dr_step_decode_orphans_cleanup(const struct dr_cleanup *record, struct dr_orphans_cleanup *out)
{
    if (!dr_starts_with(record->command, stored_orphans_prefix)) {
        return false;
    }
    out->record = record;
    out->owners = record->command + strlen(stored_orphans_prefix);
    return true;
}

/* Items come back before their owners, so they look like orphans for a moment. */
static bool is_coming_back(const struct dr_op *op)
{
    return op->desired_state == DR_DESIRED_ROLLBACK ||
           (op->needed_by != 0 && op->needed_by != op->parent_id);
}

/* Erases the frame's orphans. A rollback or restore can begin meanwhile, and may have seen the
 * items in place. Then this restores the frame, and returns DR_BUSY. */
static enum dr_code clean_frame(struct dr_queue *q, struct dr_store *store,
                                const struct dr_orphans_cleanup *c, const struct dr_batch *frame,
                                struct dr_err *err)
{
    struct dr_range range = {
        .collection = c->owners, .node = c->record->node, .spec = DR_DOCUMENT_WITH_ATTACHED};
    struct dr_op op;
    DR_TRY(dr_step_erase_orphans(store, &range, frame, err));
    DR_TRY(dr_queue_op(q, c->record->op_id, &op, err));
    if (!is_coming_back(&op)) {
        return DR_OK;
    }
    range.collection = dr_document_attached_name(range.collection, frame->arena);
    DR_TRY(range.collection == nullptr
               ? dr_fail(err, DR_CORRUPT, "attached items belong to a collection that has none")
               : dr_store_restore(store, &range, frame, &(struct dr_tally){}, err));
    return dr_fail(err, DR_BUSY, "%s", awaits_undo);
}

enum dr_code dr_step_clean_up_orphans(struct dr_queue *q, const struct dr_op *op,
                                      struct dr_store *store, const struct dr_orphans_cleanup *c,
                                      struct dr_err *err)
{
    struct dr_archive_location location = dr_registry_location(q, op);
    struct dr_archive_reader *reader = nullptr;
    DR_AUTO(batch) struct dr_batch *frame = nullptr;
    location.step_id = c->record->step_id;
    enum dr_code rc = is_coming_back(op) ? dr_fail(err, DR_BUSY, "%s", awaits_undo)
                                         : dr_legal_hold_apply(q, c->record->store_url, store, err);
    if (rc == DR_OK && (rc = dr_batch_create(&frame, err)) == DR_OK) {
        rc = dr_archive_read_open(&location, &(struct dr_archive_known){}, &reader, err);
    }
    for (uint64_t n = rc == DR_OK ? dr_archive_frame_count(reader) : 0; rc == DR_OK && n > 0; n--) {
        rc = dr_step_load_frame(reader, n - 1, frame, err);
        if (rc != DR_OK || !dr_document_is_attached(frame->schema)) {
            break;
        }
        rc = clean_frame(q, store, c, frame, err);
    }
    dr_archive_read_close(reader);
    return rc;
}

static enum dr_code record_cleanup(struct dr_step_run *run, struct dr_err *err)
{
    if (run->has_cleanup || !run->spec.with_archive || run->env->queue == nullptr) {
        return DR_OK;
    }
    const char *command = encode_orphans_cleanup(run->spec.range.collection, run->arena);
    run->has_cleanup = true;
    return dr_queue_add_cleanup(run->env->queue, run->lease, command, err);
}

/* ---- a batch ---- */

/* Reads fewer owners until they fit the budget with their attached items. One is always allowed.
 * Refills the batch for that, and sets g->range, g->counted and run->group_items. */
static enum dr_code fit_budget(struct group *g, const struct dr_budget *budget, struct dr_err *err)
{
    struct dr_step_run *run = g->run;
    struct dr_batch *b = run->env->batch;
    struct dr_budget fewer = *budget;
    while (true) {
        DR_TRY(dr_store_attached(g->store, &run->spec.range, b, false, &g->range, err));
        if (g->range.collection == nullptr) {
            return DR_OK;
        }
        DR_TRY(dr_store_count(g->store, &g->range, &g->counted, err));
        run->group_items = 1 + (g->counted + b->count - 1) / b->count;
        if (b->count == 1 || b->count + g->counted <= budget->items_max) {
            return DR_OK;
        }
        fewer.items_max =
            budget->items_max > run->group_items ? budget->items_max / run->group_items : 1;
        DR_TRY(dr_store_scan(g->store, &run->spec.range, &fewer, &run->cursor, b, err));
    }
}

static enum dr_code secure_frame(struct group *g, const struct dr_batch *b, struct dr_err *err)
{
    const struct dr_step_env *env = g->run->env;
    DR_TRY(g->run->spec.with_archive ? dr_step_archive_batch(g->run, b, err) : DR_OK);
    return env->still_mine(env->arg, err);
}

static enum dr_code keep_read(struct group *g, struct dr_err *err)
{
    if (g->keys->count + g->read->count > g->counted) {
        return dr_fail(err, DR_BUSY, "%s changed while it was read", g->range.collection);
    }
    DR_ARRAY_GROW(g->frame_items, g->frame_count, g->frame_room);
    g->frame_items[g->frame_count++] = g->read->count;
    DR_TRY(add_keys(g->keys, g->read, err));
    return secure_frame(g, g->read, err);
}

static enum dr_code secure(struct group *g, struct dr_budget budget, struct dr_step_report *report,
                           struct dr_err *err)
{
    struct dr_cursor from = {};
    budget.items_max = g->counted + 1;
    budget.looked_max = 0;
    struct dr_batch owners = *g->run->env->batch;
    if (owners.schema != nullptr) {
        owners.schema = mark_as_owners(owners.schema, owners.arena);
    }
    DR_TRY(secure_frame(g, &owners, err));
    while (!g->read->is_end) {
        DR_TRY(dr_store_scan(g->store, &g->range, &budget, &from, g->read, err));
        if (g->read->count > 0) {
            DR_TRY(keep_read(g, err));
        }
        report->bytes += g->read->bytes;
        from = g->read->after;
    }
    return dr_fault_pass("erase.before", err);
}

static void note_outcomes(const struct group *g, uint64_t owners, uint64_t attached)
{
    struct dr_step_run *run = g->run;
    struct dr_batch part = {.item = g->keys->item};
    uint64_t n = run->frame.number - g->frame_count;
    dr_step_note_frame(run, run->env->batch, n, DR_ARCHIVE_CERTAIN, owners);
    for (size_t f = 0; f < g->frame_count; f++, part.item += part.count) {
        uint64_t gone = 0;
        part.count = g->frame_items[f];
        for (uint64_t i = 0; i < part.count; i++) {
            gone += !part.item[i].has_stayed;
        }
        dr_step_note_frame(run, &part, ++n, DR_ARCHIVE_CERTAIN, gone);
    }
    dr_step_close_frames(run, owners + attached < run->env->batch->count + g->keys->count);
}

/* The owners are gone. If the second delete has failed with `rc`, repeats it for up to FINISH_MS,
 * and a pause or stop waits for that. With an archive, it does so by
 * dr_step_resolve_open_frames. */
static void finish_orphans(const struct group *g, enum dr_code rc)
{
    struct dr_step_run *run = g->run;
    const dr_mono_ms until = dr_mono_now() + FINISH_MS;
    struct dr_err ignored = {};
    while (rc != DR_OK && dr_code_retry(rc) != DR_RETRY_NEVER && dr_mono_now() < until &&
           !dr_wait_ms(FINISH_REST_MS, nullptr, nullptr) &&
           run->env->still_mine(run->env->arg, &ignored) == DR_OK) {
        rc = run->spec.with_archive ? dr_step_resolve_open_frames(run, &ignored)
                                    : erase_orphans(g->store, &run->spec.range, run->env->batch,
                                                    g->keys, &(struct dr_tally){}, &ignored);
    }
}

/* Erases the attached items, after their owners. DR_BUSY if it has missed some. */
static enum dr_code erase_attached(struct group *g, const struct dr_tally *owners,
                                   struct dr_tally *attached, struct dr_err *err)
{
    struct dr_step_run *run = g->run;
    DR_TRY(dr_fault_pass("erase.owners", err));
    DR_TRY(erase_orphans(g->store, &run->spec.range, run->env->batch, g->keys, attached, err));
    if (attached->changed > 0 && owners->changed == 0 && run->spec.with_archive) {
        return dr_fail(err, DR_BUSY, "%s: a delete has missed some items", g->range.collection);
    }
    return DR_OK;
}

static enum dr_code erase(struct group *g, struct dr_step_report *report, struct dr_err *err)
{
    struct dr_step_run *run = g->run;
    struct dr_tally owners = {}, attached = {};
    enum dr_code rc = dr_store_erase(g->store, &run->spec.range, run->env->batch, &owners, err);
    if (rc == DR_OK) {
        rc = erase_attached(g, &owners, &attached, err);
        finish_orphans(g, rc);
    }
    if (rc != DR_OK) {
        dr_step_count_failed(run, rc, &owners);
        return rc;
    }
    dr_fault_point("erase.after");
    report->items = owners.erased + attached.erased;
    run->lease->checkpoint.done += report->items;
    if (run->spec.with_archive) {
        note_outcomes(g, owners.erased, attached.erased);
    }
    dr_passes_note(&run->passes, run->env->batch, &owners);
    return DR_OK;
}

static void dr_auto_group(struct group *g)
{
    dr_batch_destroy(g->read);
    dr_batch_destroy(g->keys);
    dr_free(g->frame_items);
}

enum dr_code dr_step_erase_groups(struct dr_step_run *run, const struct dr_budget *budget,
                                  struct dr_step_report *report, bool *is_erased_out,
                                  struct dr_err *err)
{
    const struct dr_step_env *env = run->env;
    DR_AUTO(group) struct group g = {.run = run, .store = env->session.store};
    const enum dr_code rc = fit_budget(&g, budget, err);
    *is_erased_out = g.range.collection != nullptr;
    DR_TRY(rc);
    if (!*is_erased_out) {
        return DR_OK;
    }
    report->read = env->batch->count + g.counted;
    report->is_full = report->read + env->batch->count + run->group_items > budget->items_max;
    if (env->may_erase != nullptr && !env->may_erase(env->arg, report->read)) {
        return dr_fail(err, DR_REFUSED,
                       "%s: the next %" PRIu64
                       " items can only go together; raise ‹max_items› and retry",
                       run->spec.range.collection, report->read);
    }
    DR_TRY(record_cleanup(run, err));
    DR_TRY(dr_batch_create(&g.read, err));
    DR_TRY(dr_batch_create(&g.keys, err));
    DR_TRY(secure(&g, *budget, report, err));
    return erase(&g, report, err);
}
