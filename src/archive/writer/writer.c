/* SPDX-License-Identifier: Apache-2.0 */
/* Appends frames, notes and seals to a segment, and cuts it back after a failed write. The
 * repository's lock keeps a worker that lost its lease from writing beside the step's next holder.
 * One thread per handle. */
#include "archive/segment.h"

#include <assert.h>
#include <string.h>

#include "archive/rows/index.h"
#include "archive/writer/writer.h"
#include "base/bytes.h"
#include "base/fault.h"

constexpr int ZSTD_LEVEL = 1;

struct dr_archive_writer {
    const struct dr_repository_ops *ops;
    struct dr_appender *appender;
    char path[DR_REPOSITORY_PATH_BYTES];
    struct dr_archive_location location;
    struct dr_cipher_key key;
    uint64_t owner;
    uint64_t length; /* up to the end of the last whole record */
    uint64_t synced_length;
    uint64_t checksum; /* of `length` bytes */
    uint64_t frames, items;
    uint64_t last_count; /* items of the last frame */
    bool needs_seal;
    bool ended_in_doubt;
    bool has_leftover; /* a failed write could not be cut off */
    ZSTD_CCtx *packer;
    struct dr_indexer *indexer;
    struct archive_buffer raw;
    struct archive_buffer record;
};

static enum dr_code write_header(struct dr_archive_writer *w, const char *context,
                                 struct dr_err *err)
{
    DR_AUTO(free) char *text = archive_identity_text(&w->location, &w->key, context);
    DR_TRY(archive_reserve(&w->record, ARCHIVE_FIXED_BYTES + strlen(text) + ARCHIVE_CHECKSUM_BYTES,
                           err));
    const size_t bytes = archive_header_encode(w->record.data, DR_ARCHIVE_VERSION, text);
    w->checksum = dr_get_le(w->record.data + bytes - ARCHIVE_CHECKSUM_BYTES, 8);
    w->length = bytes;
    return w->ops->append(w->appender, w->record.data, bytes, err);
}

static enum dr_code fit_file(struct dr_archive_writer *w, const char *context,
                             const struct dr_archive_summary *found, struct dr_err *err)
{
    if (found->torn_bytes > 0) {
        DR_TRY(w->ops->resize(w->appender, w->length, err));
    }
    if (w->length == 0) {
        DR_TRY(write_header(w, context, err));
    }
    if (w->length < found->bytes) {
        w->length = found->bytes;
        DR_TRY(w->ops->resize(w->appender, w->length, err));
    }
    /* Also what an earlier holder has left in the page cache only. */
    return w->ops->sync(w->appender, err);
}

/* Cuts off a torn tail. A file that has lost its end is filled up with zeros instead, so that the
 * acknowledged length never shrinks and the loss stays visible. */
static enum dr_code adopt(struct dr_archive_writer *w, const struct archive_segment *s,
                          const char *context, struct dr_err *err)
{
    const struct dr_archive_summary *found = &s->summary;
    w->length = s->size - found->torn_bytes;
    w->checksum = found->checksum;
    w->frames = found->frames;
    w->items = found->items;
    const struct archive_entry *last = found->frames == 0 ? nullptr : &s->entry[found->frames - 1];
    w->last_count = last == nullptr ? 0 : last->frame.count;
    w->ended_in_doubt =
        last != nullptr && !last->is_note_certain && last->frame.verdict == DR_ARCHIVE_UNJUDGED;
    enum dr_code rc = fit_file(w, context, found, err);
    w->synced_length = w->length;
    w->needs_seal = rc == DR_OK && found->frames > 0 && !s->is_sealed;
    return rc;
}

static bool has_lost_frames(const struct archive_segment *s)
{
    return s->summary.damaged_frames > 0 || s->size < s->known_bytes ||
           (s->header_bytes == 0 && !s->has_records && s->summary.damaged_bytes > 0);
}

static enum dr_code open_segment(struct dr_archive_writer *w, struct archive_segment *s,
                                 const char *context, enum dr_archive_damage damage,
                                 struct dr_err *err)
{
    const bool may_create = s->known_bytes == 0 || damage == DR_ARCHIVE_ACCEPT_DAMAGE;
    enum dr_code rc = w->ops->open(&s->location.repository, s->name, may_create, &w->appender, err);
    if (rc == DR_NOT_FOUND && !may_create) {
        s->summary.is_missing = true;
        return archive_refuse_damage(s, err);
    }
    DR_TRY(rc);
    s->appender = w->appender; /* a bucket checks its objects itself */
    DR_TRY(archive_scan(s, context,
                        w->ops->view == nullptr ? ARCHIVE_BY_CHECKSUM : ARCHIVE_BY_HEADER, err));
    if (damage == DR_ARCHIVE_REFUSE_DAMAGE && has_lost_frames(s)) {
        return archive_refuse_damage(s, err);
    }
    return adopt(w, s, context, err);
}

enum dr_code dr_archive_open(const struct dr_archive_location *location,
                             const struct dr_archive_known *known, enum dr_archive_damage damage,
                             struct dr_archive_writer **out, struct dr_err *err)
{
    struct archive_segment s;
    *out = nullptr;
    assert(location->repository.ops->open != nullptr);
    if (known->context != nullptr && strlen(known->context) > ARCHIVE_CONTEXT_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "archive: the context has %zu bytes, and at most %d fit",
                       strlen(known->context), ARCHIVE_CONTEXT_BYTES_MAX);
    }
    struct dr_archive_writer *w = dr_calloc(1, sizeof *w);
    archive_segment_init(&s, location, known);
    (void)dr_archive_path(location, w->path, sizeof w->path);
    w->ops = location->repository.ops;
    w->owner = s.owner;
    w->packer = ZSTD_createCCtx();
    w->indexer = dr_indexer_create();
    enum dr_code rc = w->packer == nullptr ? dr_fail_nomem(err) : archive_unlock(&s, true, err);
    w->location = *location;
    w->key = s.key;
    if (rc == DR_OK) {
        rc = open_segment(w, &s, known->context, damage, err);
    }
    archive_segment_fini(&s);
    if (rc != DR_OK) {
        dr_archive_close(w);
        return rc;
    }
    *out = w;
    return DR_OK;
}

/* Nothing may be appended after a failed write until that is cut off. */
static enum dr_code cut_leftover(struct dr_archive_writer *w, struct dr_err *err)
{
    if (!w->has_leftover) {
        return DR_OK;
    }
    DR_TRY(w->ops->resize(w->appender, w->length, err));
    DR_TRY(w->ops->sync(w->appender, err));
    w->has_leftover = false;
    return DR_OK;
}

/* One write; a test build makes it two, so that a crash between them can be tried. */
static enum dr_code write_frame(struct dr_archive_writer *w, size_t bytes, struct dr_err *err)
{
    size_t from = 0;
    DR_TRY(dr_fault_pass("archive.put.begun", err));
#ifdef DROVER_FAULTS
    from = ARCHIVE_RECORD_HEADER_BYTES;
    DR_TRY(w->ops->append(w->appender, w->record.data, from, err));
    DR_TRY(dr_fault_pass("archive.put.half", err));
#endif
    DR_TRY(w->ops->append(w->appender, w->record.data + from, bytes - from, err));
    return dr_fault_pass("archive.put.written", err);
}

/* Appends the record whose body is in w->record. Only notes are not synced. */
static enum dr_code append_record(struct dr_archive_writer *w, struct archive_record *record,
                                  struct dr_err *err)
{
    const bool is_synced = record->type != ARCHIVE_OUTCOMES && record->type != ARCHIVE_GUESSES;
    DR_TRY(cut_leftover(w, err));
    record->owner = w->owner;
    if (w->key.is_set && record->type != ARCHIVE_SEAL) {
        archive_seal_record(&w->location, &w->key, record, w->record.data);
    }
    archive_record_encode(w->record.data, record);
    const size_t bytes = (size_t)archive_record_bytes(record);
    enum dr_code rc = record->type == ARCHIVE_FRAME
                          ? write_frame(w, bytes, err)
                          : w->ops->append(w->appender, w->record.data, bytes, err);
    if (rc == DR_OK && is_synced) {
        rc = w->ops->sync(w->appender, err);
    }
    if (rc != DR_OK) { /* the first failure is the one to report */
        w->has_leftover = true;
        (void)cut_leftover(w, nullptr);
        return rc;
    }
    w->length += bytes;
    w->synced_length = is_synced ? w->length : w->synced_length;
    w->checksum = archive_chain(w->checksum, record);
    w->needs_seal = record->type != ARCHIVE_SEAL;
    return DR_OK;
}

static enum dr_code pack_frame(struct dr_archive_writer *w, const char *schema,
                               const struct dr_archive_item *item, struct archive_record *frame,
                               struct dr_err *err)
{
    const size_t schema_bytes = strlen(schema);
    const size_t items_from = ARCHIVE_SCHEMA_HEADER_BYTES + schema_bytes;
    frame->raw_bytes = items_from + archive_items_bytes(item, frame->count);
    if (frame->raw_bytes > DR_ARCHIVE_FRAME_BYTES_MAX) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "%s: a batch of %" PRIu64 " items is larger than the %d bytes a frame may "
                       "have; lower tuning.batch_bytes_max, or exclude the row when it is a single "
                       "one",
                       w->path, frame->count, DR_ARCHIVE_FRAME_BYTES_MAX);
    }
    const size_t raw = (size_t)frame->raw_bytes;
    const size_t room = ZSTD_compressBound(raw);
    const void *sections = nullptr;
    size_t section_bytes = 0;
    DR_TRY(dr_indexer_make(w->indexer, frame->sequence, schema, item, frame->count, &sections,
                           &section_bytes, err));
    const size_t payload_from = ARCHIVE_RECORD_HEADER_BYTES + section_bytes;
    DR_TRY(archive_reserve(&w->raw, raw, err));
    DR_TRY(archive_reserve(&w->record, payload_from + room + ARCHIVE_SEALING_BYTES, err));
    frame->section_bytes = section_bytes;
    memcpy(w->record.data + ARCHIVE_RECORD_HEADER_BYTES, sections, section_bytes);
    dr_put_le(w->raw.data, schema_bytes, ARCHIVE_SCHEMA_HEADER_BYTES);
    memcpy(w->raw.data + ARCHIVE_SCHEMA_HEADER_BYTES, schema, schema_bytes);
    archive_items_encode(w->raw.data + items_from, item, frame->count);
    frame->payload_bytes = ZSTD_compressCCtx(w->packer, w->record.data + payload_from, room,
                                             w->raw.data, raw, ZSTD_LEVEL);
    /* The buffer is large enough, so only memory can be short. */
    return ZSTD_isError((size_t)frame->payload_bytes) ? dr_fail_nomem(err) : DR_OK;
}

enum dr_code dr_archive_put(struct dr_archive_writer *w, const char *schema,
                            const struct dr_archive_item *item, uint64_t count, struct dr_err *err)
{
    struct archive_record frame = {.type = ARCHIVE_FRAME, .sequence = w->frames, .count = count};
    if (count == 0) {
        return dr_fail(err, DR_INTERNAL, "%s: asked to archive a batch without items", w->path);
    }
    DR_TRY(pack_frame(w, schema == nullptr ? "" : schema, item, &frame, err));
    DR_TRY(append_record(w, &frame, err));
    dr_fault_point("archive.put.synced");
    w->frames++;
    w->items += count;
    w->last_count = count;
    return DR_OK;
}

/* Where the body of a small record goes, or NULL on a failure. */
static uint8_t *reserve_body(struct dr_archive_writer *w, size_t bytes)
{
    return archive_reserve(&w->record, ARCHIVE_RECORD_HEADER_BYTES + bytes + ARCHIVE_SEALING_BYTES,
                           nullptr) == DR_OK
               ? w->record.data + ARCHIVE_RECORD_HEADER_BYTES
               : nullptr;
}

static void append_note(struct dr_archive_writer *w, uint64_t n,
                        enum dr_archive_certainty certainty, uint64_t count, uint64_t runs)
{
    assert(n < w->frames);
    struct archive_record note = {.type = certainty == DR_ARCHIVE_CERTAIN ? ARCHIVE_OUTCOMES
                                                                          : ARCHIVE_GUESSES,
                                  .sequence = n,
                                  .count = count,
                                  .payload_bytes = runs * ARCHIVE_RUN_BYTES};
    (void)append_record(w, &note, nullptr);
}

void dr_archive_note(struct dr_archive_writer *w, uint64_t n, enum dr_archive_certainty certainty,
                     const struct dr_archive_item *item, uint64_t count)
{
    uint8_t *body = reserve_body(w, (size_t)count * ARCHIVE_RUN_BYTES);
    uint64_t runs = 0;
    if (body == nullptr) {
        return;
    }
    for (uint64_t from = 0, upto = 0; from < count; from = upto) {
        while (upto < count && item[upto].outcome == item[from].outcome) {
            upto++;
        }
        uint8_t *run = body + runs++ * ARCHIVE_RUN_BYTES;
        dr_put_le(run, upto - from, 4);
        run[4] = (uint8_t)item[from].outcome;
    }
    append_note(w, n, certainty, count, runs);
}

void dr_archive_note_all(struct dr_archive_writer *w, uint64_t n,
                         enum dr_archive_certainty certainty, enum dr_archive_outcome outcome)
{
    uint8_t *run = reserve_body(w, ARCHIVE_RUN_BYTES);
    if (run != nullptr) {
        dr_put_le(run, UINT32_MAX, 4);
        run[4] = (uint8_t)outcome;
        append_note(w, n, certainty, n + 1 == w->frames ? w->last_count : 0, 1);
    }
}

enum dr_code dr_archive_put_verdict(struct dr_archive_writer *w, uint64_t n,
                                    enum dr_archive_verdict verdict, struct dr_err *err)
{
    struct archive_record record = {.type = ARCHIVE_VERDICT, .sequence = n, .payload_bytes = 1};
    if (verdict == DR_ARCHIVE_VOID) {
        dr_archive_note_all(w, n, DR_ARCHIVE_CERTAIN, DR_ARCHIVE_STAYED);
    }
    uint8_t *body = reserve_body(w, 1);
    if (body == nullptr) {
        return dr_fail_nomem(err);
    }
    *body = (uint8_t)verdict;
    return append_record(w, &record, err);
}

void dr_archive_seal(struct dr_archive_writer *w)
{
    struct archive_record seal = {
        .type = ARCHIVE_SEAL, .sequence = w->frames, .payload_bytes = ARCHIVE_SEAL_BODY_BYTES};
    uint8_t *body = w->needs_seal ? reserve_body(w, ARCHIVE_SEAL_BODY_BYTES) : nullptr;
    if (body != nullptr) {
        dr_put_le(body, w->items, 8);
        dr_put_le(body + 8, w->checksum, 8);
        (void)append_record(w, &seal, nullptr);
    }
}

uint64_t dr_archive_length(const struct dr_archive_writer *w)
{
    return w->synced_length;
}

struct dr_appender *dr_archive_appender(struct dr_archive_writer *w,
                                        const struct dr_repository_ops **ops_out)
{
    *ops_out = w->ops;
    return w->appender;
}

uint64_t dr_archive_frames(const struct dr_archive_writer *w)
{
    return w->frames;
}

bool dr_archive_ended_in_doubt(const struct dr_archive_writer *w)
{
    return w->ended_in_doubt;
}

void dr_archive_close(struct dr_archive_writer *w)
{
    if (w == nullptr) {
        return;
    }
    dr_archive_seal(w);
    w->ops->close(w->appender);
    dr_indexer_destroy(w->indexer);
    (void)ZSTD_freeCCtx(w->packer);
    dr_free(w->raw.data);
    dr_free(w->record.data);
    dr_cipher_key_wipe(&w->key);
    dr_free(w);
}
