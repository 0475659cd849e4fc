/* SPDX-License-Identifier: Apache-2.0 */
/* Takes finally erased people out of the bytes of older archives.
 *
 * The sieve that keeps their items from every reader also says which items to erase, and which
 * mentions to clear. Rows that the map masks are erased too, unless a cold tier has them: its files
 * are written from the archive, so there they are masked. A repeat finishes the work, and
 * an operation is noted as scrubbed last. Any thread; a lock in the state admits one at a time. */
#include <inttypes.h>
#include <string.h>

#include "archive/keys/keys.h"
#include "archive/writer/rewrite.h"
#include "base/array.h"
#include "base/fault.h"
#include "engine/archive_registry/inventory.h"
#include "engine/expiry/expiry_private.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/show.h"
#include "engine/privacy/erasure/sieve.h"
#include "engine/privacy/erasure/trace.h"
#include "engine/tier/tier.h"

constexpr size_t ARENA_BYTES = 16 * 1024;
constexpr int64_t EXTEND_EVERY_MS = 5000;
constexpr uint32_t KEY_VALUES_MAX = 64;

struct change {
    uint64_t frame, item;
    bool is_erased;
    bool loses_key, is_of_family;
    const void *value;
    size_t bytes;
};

struct scrubber {
    struct dr_queue *queue;
    struct dr_tier_lock lock;
    dr_mono_ms locked_at;
    bool has_begun; /* with the segments of the operation */
    struct dr_rows_sieve sieve;
    struct dr_archive_rewriter *rewriter;
    struct change *change; /* to one segment, in the order of its items */
    size_t change_count, change_room;
    struct dr_arena *arena; /* has their values */
};

static enum dr_code keep_lock(struct scrubber *s, struct dr_err *err)
{
    if (dr_mono_now() - s->locked_at < EXTEND_EVERY_MS) {
        return DR_OK;
    }
    s->locked_at = dr_mono_now();
    return dr_queue_tier_lock(s->queue, &s->lock, err);
}

/* ---- finding the changes ---- */

/* In a purge with children, the first item's key describes the frame, and the others have none. */
static bool is_of_family(const struct dr_archived_row *row)
{
    return row->table->kind == DR_ARCHIVED_SQL_ROW && row->schema != nullptr &&
           strstr(row->schema, "\"sections\":") != nullptr;
}

/* A row without a key column may have its values in the item's key. */
static void add_change(struct scrubber *s, const struct dr_archived_row *row, bool is_erased,
                       const struct dr_str *value)
{
    const bool is_keyless =
        row->table->kind == DR_ARCHIVED_SQL_ROW && row->table->shape.key.count == 0;
    DR_ARRAY_GROW(s->change, s->change_count, s->change_room);
    s->change[s->change_count++] =
        (struct change){.frame = row->position.frame,
                        .item = row->position.item,
                        .is_erased = is_erased,
                        .loses_key = (is_erased || is_keyless) && !is_of_family(row),
                        .is_of_family = is_of_family(row),
                        .value = dr_arena_memdup(s->arena, dr_str_text(value), value->len + 1),
                        .bytes = value->len};
}

/* An erased SQL row keeps its width, so that whatever reads whole frames can decode it. In a purge
 * with children it keeps the numbers of its key, by which a rollback knows what refers to it. */
static void add_erased_row(struct dr_rows *rows, const struct dr_archived_row *row,
                           struct dr_str *out)
{
    const struct dr_sql_shape *shape = &row->table->shape;
    DR_AUTO(free) uint32_t *column = dr_calloc(shape->column_count + 1, sizeof *column);
    const uint32_t key_count = is_of_family(row) ? shape->key.count : 0;
    size_t count = 0;
    for (uint32_t i = 0; i < shape->column_count; i++) {
        bool is_kept = false;
        for (uint32_t k = 0; k < key_count; k++) {
            is_kept |= shape->key.at[k] == i && row->value[i].type == DR_V_INT;
        }
        if (!is_kept) {
            ((struct dr_value *)row->value)[i] = (struct dr_value){.type = DR_V_NULL};
            column[count++] = i;
        }
    }
    dr_rows_add_changed_value(rows, column, count, out);
}

/* Any other erased item keeps only where its parts are, since those go after it. */
static enum dr_code judge_item(struct scrubber *s, struct dr_rows *rows,
                               const struct dr_archived_row *row, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str value = {};
    bool is_erased = false;
    DR_TRY(s->sieve.rejects(s->sieve.arg, row, &is_erased, err));
    const struct dr_sieve_finding found = dr_erasure_sieve_finding(&s->sieve);
    const bool is_sql = row->table->kind == DR_ARCHIVED_SQL_ROW;
    is_erased &= !found.lacks_mask; /* the map wanted it kept, and this is its only copy */
    if (is_erased && is_sql) {
        add_erased_row(rows, row, &value);
    } else if (is_erased) {
        dr_rows_add_parts(rows, &value);
    } else if (found.document != nullptr) {
        dr_str_addn(&value, found.document->value, found.document->value_len);
    } else if (is_sql && found.changed_count > 0) {
        dr_rows_add_changed_value(rows, found.changed, found.changed_count, &value);
    }
    if (is_erased || value.len > 0) {
        add_change(s, row, is_erased, &value);
    }
    return DR_OK;
}

static enum dr_code find_changes(struct scrubber *s, struct dr_rows *rows, struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    s->change_count = 0;
    dr_arena_reset(s->arena);
    DR_TRY(dr_rows_next(rows, &row, err));
    while (row != nullptr) {
        DR_TRY(row->position.item == 0 ? keep_lock(s, err) : DR_OK);
        DR_TRY(row->position.part <= 1 ? judge_item(s, rows, row, err) : DR_OK);
        DR_TRY(dr_rows_next(rows, &row, err));
    }
    return DR_OK;
}

/* ---- making them ---- */

struct frame_changes {
    const struct scrubber *scrubber;
    const struct change *from, *upto;
};

/* The description of a family's frame quotes sample rows, which tell whether it has committed. */
static void drop_witnesses(const struct scrubber *s, struct dr_archive_item *first)
{
    DR_AUTO(json) json_t *description = dr_json_parse_stored(first->key, first->key_len);
    (void)json_array_clear(json_object_get(description, "witnesses"));
    DR_AUTO(free)
    char *text = description == nullptr ? nullptr : dr_json_text_in_order(description);
    if (text != nullptr) {
        first->key = dr_arena_strdup(s->arena, text);
        first->key_len = (uint32_t)strlen(text);
    }
}

static bool apply_changes(void *arg, struct dr_archive_item *item, uint64_t count)
{
    const struct frame_changes *f = arg;
    if (f->from->is_of_family &&
        dr_archive_rewriter_is_settled(f->scrubber->rewriter, f->from->frame)) {
        drop_witnesses(f->scrubber, &item[0]);
    }
    for (const struct change *c = f->from; c < f->upto; c++) {
        struct dr_archive_item *own = &item[c->item];
        own->is_erased = c->is_erased;
        own->key_len = c->loses_key ? 0 : own->key_len;
        own->value = c->value;
        own->value_len = (uint32_t)c->bytes;
    }
    return true;
}

/* From the last frame to the first, because the chunks of a file are known only by the file before
 * them, which must therefore outlast a crash. */
static enum dr_code make_changes(struct scrubber *s, struct dr_err *err)
{
    for (size_t upto = s->change_count, from = upto; upto > 0; upto = from) {
        const uint64_t frame = s->change[upto - 1].frame;
        while (from > 0 && s->change[from - 1].frame == frame) {
            from--;
        }
        struct frame_changes changes = {s, &s->change[from], &s->change[upto]};
        DR_TRY(keep_lock(s, err));
        DR_TRY(dr_archive_rewrite_frame(s->rewriter, frame, apply_changes, &changes, err));
    }
    return DR_OK;
}

/* ---- the parts of big items ---- */

static bool collect_spans(void *spans, struct dr_archive_item *item, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        if (item[i].is_erased && item[i].value_len > 0) {
            dr_str_addn(spans, item[i].value, item[i].value_len);
        }
    }
    return false;
}

/* A part is alone in its frame, and has no key. */
static bool erase_part(void *arg, struct dr_archive_item *item, uint64_t count)
{
    if (count != 1 || item->key_len > 0 || item->is_erased) {
        return false;
    }
    *item = (struct dr_archive_item){.value = "", .is_erased = true};
    return true;
}

/* Also those of the items that an earlier scrubber has erased before it died. */
static enum dr_code erase_parts(struct scrubber *s, uint64_t frames, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str spans = {};
    struct dr_rows_span span;
    DR_TRY(dr_archive_rewriter_renew(s->rewriter, err));
    for (uint64_t n = 0; n < frames; n++) {
        if (dr_archive_rewriter_frame(s->rewriter, n).is_rewritten) {
            DR_TRY(dr_archive_rewrite_frame(s->rewriter, n, collect_spans, &spans, err));
        }
    }
    for (size_t at = 0; at + sizeof span <= spans.len; at += sizeof span) {
        memcpy(&span, spans.data + at, sizeof span);
        for (uint64_t n = span.first; n - span.first < span.count; n++) {
            DR_TRY(keep_lock(s, err));
            DR_TRY(dr_archive_rewrite_frame(s->rewriter, n, erase_part, nullptr, err));
        }
    }
    return DR_OK;
}

/* ---- the keys that a purge with children has collected ---- */

static bool has_identifier(const struct scrubber *s, const void *encoded, size_t bytes)
{
    struct dr_value value[KEY_VALUES_MAX];
    uint32_t count = 0;
    if (dr_values_decode(encoded, bytes, value, KEY_VALUES_MAX, &count, nullptr) != DR_OK) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (value[i].type == DR_V_TEXT &&
            tombstones_have(dr_erasure_sieve_marks(&s->sieve), value[i].data, value[i].len)) {
            return true;
        }
    }
    return false;
}

static bool erase_keys(void *arg, struct dr_archive_item *item, uint64_t count)
{
    bool has_changed = false;
    for (uint64_t i = 0; i < count; i++) {
        if (has_identifier(arg, item[i].value, item[i].value_len)) {
            item[i].value_len = 0; /* its key is only a position */
            item[i].is_erased = has_changed = true;
        }
    }
    return has_changed;
}

/* Call it only for a purge that cannot go on, since nothing else reads them. */
static enum dr_code scrub_keys(struct scrubber *s, uint64_t frames, struct dr_err *err)
{
    const char *text = dr_archive_rewriter_context(s->rewriter);
    DR_AUTO(json) json_t *context = dr_json_parse_stored(text, strlen(text));
    for (uint64_t n = 0; dr_json_has_text(context, "family", "collect") && n < frames; n++) {
        DR_TRY(keep_lock(s, err));
        const enum dr_code rc = dr_archive_rewrite_frame(s->rewriter, n, erase_keys, s, err);
        DR_TRY(rc == DR_UNSUPPORTED ? DR_OK : rc);
        dr_err_clear(err);
    }
    return DR_OK;
}

/* ---- archives ---- */

static bool concerns_any(const struct scrubber *s, const struct dr_rows *rows)
{
    bool is_concerned = false;
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        is_concerned |= s->sieve.concerns(s->sieve.arg, dr_rows_table_at(rows, i));
    }
    return is_concerned;
}

static enum dr_code scrub_items(struct scrubber *s, const struct dr_op *op,
                                const struct dr_archive_location *location,
                                const struct dr_archive_object *segment, struct dr_err *err)
{
    struct dr_rows *rows = nullptr;
    DR_TRY(dr_rows_open_for_rewrite(location, segment, &rows, err));
    dr_rows_name_store(rows, op->store_url);
    const bool is_concerned = concerns_any(s, rows);
    const bool may_have_parts =
        is_concerned && dr_rows_table_at(rows, 0)->kind != DR_ARCHIVED_SQL_ROW;
    const enum dr_code rc = is_concerned ? find_changes(s, rows, err) : DR_OK;
    const struct dr_rows_gaps gaps = dr_rows_gaps(rows);
    dr_rows_close(rows);
    DR_TRY(rc);
    DR_TRY(is_concerned ? make_changes(s, err) : DR_OK);
    DR_TRY(may_have_parts ? erase_parts(s, dr_archive_rewriter_frame_count(s->rewriter), err)
                          : DR_OK);
    if (is_concerned && gaps.damaged_frames + gaps.damaged_items > 0) {
        return dr_fail(err, DR_CORRUPT, "it is damaged");
    }
    const bool is_over = op->status == DR_O_DONE || op->status == DR_O_ROLLED_BACK;
    return is_over ? scrub_keys(s, segment->frames, err) : DR_OK;
}

/* Adds the segment to `rewritten` if its checksum may have changed, also after damage. */
static enum dr_code scrub_segment(struct scrubber *s, const struct dr_op *op,
                                  struct dr_archive_location location,
                                  const struct dr_archive_object *segment,
                                  struct dr_archive_objects *rewritten, struct dr_err *err)
{
    const struct dr_archive_known known = {segment->frames, segment->bytes, nullptr};
    DR_AUTO(rewriter) struct dr_archive_rewriter *rewriter = nullptr;
    bool is_rewritten = false;
    location.step_id = segment->id;
    DR_TRY(dr_archive_rewriter_open(&location, &known, &rewriter, err));
    s->has_begun = true;
    s->rewriter = rewriter;
    const enum dr_code rc = scrub_items(s, op, &location, segment, err);
    if (rc != DR_OK && rc != DR_CORRUPT && rc != DR_UNSUPPORTED) {
        return rc; /* a further write would replace the patch of the one that has failed */
    }
    const enum dr_code finished =
        dr_archive_rewriter_finish(rewriter, &is_rewritten, rc == DR_OK ? err : nullptr);

    if (is_rewritten) {
        dr_archive_objects_add(rewritten, segment);
    }
    return rc != DR_OK ? rc : finished;
}

/* A damaged segment does not keep the people in the others. */
static enum dr_code scrub_segments(struct scrubber *s, const struct dr_op *op, struct dr_err *err)
{
    DR_AUTO(inventory) struct dr_inventory v = {};
    DR_AUTO(objects) struct dr_archive_objects rewritten = {};
    struct dr_err first = {};
    DR_TRY(dr_inventory_take(s->queue, op, &v, err));
    DR_TRY(dr_archive_recover_rewrite(&v.location, &(bool){false}, err));
    for (size_t i = 0; i < v.expected.count; i++) {
        struct dr_err why = {};
        const enum dr_code rc =
            scrub_segment(s, op, v.location, &v.expected.at[i], &rewritten, &why);
        if (rc != DR_OK && rc != DR_CORRUPT && rc != DR_UNSUPPORTED) {
            return dr_fail_as(err, rc, &why);
        }
        if (rc != DR_OK) {
            (void)dr_fail_as(&first, rc, &why);
        }
    }
    dr_fault_point("erasure.scrubbed");
    if (rewritten.count > 0) {
        DR_TRY(dr_registry_record_rewrite(s->queue, op, &rewritten, err));
    }
    return first.code == DR_OK ? DR_OK : dr_fail_as(err, first.code, &first);
}

struct failure {
    struct dr_queue *queue;
    const struct dr_op *op;
    const json_t *rows;
};

static enum dr_code doubt_erasure(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    const struct failure *f = arg;
    const struct dr_erasure_doubt doubt = {
        "unerased_archives", f->rows,
        "NOT VERIFIED. Older archives may have the person, and drover could not rewrite them. "
        "Remove them with drover archive expire, and settle the erasure."};
    const bool is_concerned =
        e->is_closing && !e->is_closed && erasure_is_done(e) && e->done_at >= f->op->created_at;
    return is_concerned ? dr_erasure_doubt(f->queue, e, &doubt, err) : DR_OK;
}

static enum dr_code report_failure(struct dr_queue *q, const struct dr_op *op,
                                   const struct dr_err *why, bool is_lasting, struct dr_err *err)
{
    DR_AUTO(json)
    json_t *rows = json_pack("[{s:I, s:o}]", "operation", (json_int_t)op->id, "reason",
                             dr_show_text_json(why->msg));
    DR_AUTO(free) char *line = dr_asprintf("erased people may stay in its archive: %s", why->msg);
    DR_TRY(is_lasting ? dr_queue_audit(q, op->id, DR_BY_GUARD, line, err) : DR_OK);
    return dr_queue_each_unsettled_erasure(q, doubt_erasure, &(struct failure){q, op, rows}, err);
}

/* *is_done_out: a further call would change nothing. */
static enum dr_code scrub_op(struct scrubber *s, const struct dr_op *op, bool *is_done_out,
                             struct dr_err *err)
{
    DR_AUTO(tier_op) struct dr_tier_op tier = {};
    struct dr_err why = {};
    *is_done_out = !erasure_may_have_items(op) || dr_uid_is_private(op->uid);
    if (*is_done_out || op->needed_by != 0 ||
        dr_legal_hold_guard_archive(s->queue, op, &why) != DR_OK) {
        return DR_OK;
    }
    DR_TRY(dr_queue_tier_op(s->queue, op->id, &tier, err));
    const struct dr_sieve_scope scope = {.is_only_final = true, .masks_rows = tier.id != 0};
    s->has_begun = false;
    enum dr_code rc = dr_erasure_open_sieve(s->queue, op, scope, &s->sieve, &why);
    if (rc == DR_OK && s->sieve.rejects != nullptr) {
        rc = scrub_segments(s, op, &why);
    }
    dr_rows_sieve_fini(&s->sieve);
    if (rc != DR_OK && (dr_code_retry(rc) != DR_RETRY_NEVER || rc == DR_FULL)) {
        return dr_fail_from(err, rc, &why, "rewriting the archive of operation %" PRId64 ": %s",
                            op->id, why.msg);
    }
    *is_done_out = rc == DR_OK || s->has_begun; /* otherwise another process may have the key */
    return rc == DR_OK ? DR_OK : report_failure(s->queue, op, &why, s->has_begun, err);
}

static enum dr_code scrub_all(struct scrubber *s, int64_t erasures, struct dr_err *err)
{
    int64_t op_id = 0;
    DR_TRY(dr_erasure_trace(s->queue, err)); /* other erasures may need the rows that go */
    DR_TRY(dr_queue_next_to_scrub(s->queue, op_id, erasures, &op_id, err));
    while (op_id != 0) {
        struct dr_op op;
        bool is_done = false;
        DR_TRY(dr_queue_op(s->queue, op_id, &op, err));
        DR_TRY(keep_lock(s, err));
        DR_TRY(scrub_op(s, &op, &is_done, err));
        if (is_done) {
            DR_TRY(dr_queue_note_scrubbed(s->queue, op_id, erasures, err));
        }
        DR_TRY(dr_queue_next_to_scrub(s->queue, op_id, erasures, &op_id, err));
    }
    return DR_OK;
}

enum dr_code erasure_scrub_archives(struct dr_queue *q, bool is_impatient, struct dr_err *err)
{
    struct scrubber s = {.queue = q, .lock.place = DR_LOCK_OF_REWRITES};
    int64_t erasures = 0;
    int64_t first = 0;
    DR_TRY(dr_queue_tier_erasures(q, &erasures, err));
    DR_TRY(erasures == 0 ? DR_OK : dr_queue_next_to_scrub(q, 0, erasures, &first, err));
    if (first == 0) {
        return DR_OK;
    }
    DR_TRY(
        dr_tier_take_lock(q, &s.lock, &(struct dr_tier_caller){.is_impatient = is_impatient}, err));
    s.locked_at = dr_mono_now();
    s.arena = dr_arena_create(ARENA_BYTES);
    const enum dr_code rc = scrub_all(&s, erasures, err);
    dr_queue_tier_unlock(q, &s.lock, nullptr);
    dr_arena_destroy(s.arena);
    dr_free(s.change);
    return rc;
}
