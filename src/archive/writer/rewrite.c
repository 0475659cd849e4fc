/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites single frames in their place.
 *
 * A segment may have gigabytes and last for years, while a person is in a few of its frames. So the
 * cost must follow those frames. A frame that has shrunk is filled up with zeros after its
 * sections, and nothing else moves. The rare one that has grown is appended, and its place is
 * emptied.
 *
 * A write in place can be torn, which would cost other people's items. So its bytes are first put
 * into the operation's *patch*, from which the next rewriter repeats it. */
#include "archive/writer/rewrite.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "archive/rows/index.h"
#include "archive/segment.h"
#include "base/bytes.h"
#include "base/fault.h"

constexpr size_t PATCH_HEAD_BYTES = 16; /* the number of the segment, and the offset */
constexpr int QUICK_LEVEL = 3;
constexpr int TIGHT_LEVEL = 15;

struct dr_archive_rewriter {
    struct archive_segment segment;
    bool has_written; /* since the scan */
    uint64_t end;     /* of the segment, with what was appended */
    struct archive_buffer items, raw;
    struct archive_buffer patch; /* its head, and then the record that is being made */
};

/* ---- the patch ---- */

static char *name_patch(const struct dr_archive_location *location,
                        char name[DR_REPOSITORY_NAME_BYTES])
{
    const size_t bytes = strlen(archive_folder_name(location->op_id, name));
    (void)snprintf(name + bytes, DR_REPOSITORY_NAME_BYTES - bytes, "patch");
    return name;
}

static enum dr_code apply_patch(const struct dr_archive_location *location, const uint8_t *patch,
                                size_t bytes, struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    const struct dr_repository *r = &location->repository;
    struct dr_archive_location segment = *location;
    segment.step_id = archive_shift_step(location, (int64_t)dr_get_le(patch, 8));
    return r->ops->overwrite(r, archive_segment_name(&segment, name), dr_get_le(patch + 8, 8),
                             patch + PATCH_HEAD_BYTES, bytes - PATCH_HEAD_BYTES, err);
}

enum dr_code dr_archive_recover_rewrite(const struct dr_archive_location *location,
                                        bool *has_changed_out, struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    const struct dr_repository *r = &location->repository;
    uint64_t size = 0;
    size_t got = 0;
    const enum dr_code rc = r->ops->stat(r, name_patch(location, name), &size, err);
    *has_changed_out = rc == DR_OK;
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    DR_AUTO(free) uint8_t *patch = dr_try_malloc((size_t)size + 1);
    if (patch == nullptr) {
        return dr_fail_nomem(err);
    }
    DR_TRY(r->ops->get(r, name, 0, patch, (size_t)size, &got, err));
    if (got > PATCH_HEAD_BYTES) {
        DR_TRY(apply_patch(location, patch, got, err));
    }
    return r->ops->remove(r, name, err);
}

/* ---- records ---- */

static uint8_t *record_of(const struct dr_archive_rewriter *w)
{
    return w->patch.data + PATCH_HEAD_BYTES;
}

static enum dr_code reserve_record(struct dr_archive_rewriter *w, size_t body_bytes,
                                   struct dr_err *err)
{
    const size_t around = PATCH_HEAD_BYTES + ARCHIVE_RECORD_HEADER_BYTES + ARCHIVE_SEALING_BYTES;
    return archive_reserve(&w->patch, around + body_bytes, err);
}

/* Encrypts the body that is in place, and writes the header before it. */
static void close_record(struct dr_archive_rewriter *w, struct archive_record *record)
{
    const struct archive_segment *s = &w->segment;
    record->owner = s->owner;
    if (s->key.is_set && record->type != ARCHIVE_SEAL) {
        archive_seal_record(&s->location, &s->key, record, record_of(w));
    }
    archive_record_encode(record_of(w), record);
}

static enum dr_code overwrite_record(struct dr_archive_rewriter *w, uint64_t offset,
                                     struct archive_record *record, struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    const struct dr_archive_location *location = &w->segment.location;
    const struct dr_repository *r = &location->repository;
    w->has_written = true;
    close_record(w, record);
    const size_t bytes = PATCH_HEAD_BYTES + (size_t)archive_record_bytes(record);
    dr_put_le(w->patch.data, (uint64_t)archive_written_step(location), 8);
    dr_put_le(w->patch.data + 8, offset, 8);
    DR_TRY(r->ops->put(r, name_patch(location, name), w->patch.data, bytes, err));
    dr_fault_point("archive.rewrite.begun");
    DR_TRY(apply_patch(location, w->patch.data, bytes, err));
    dr_fault_point("archive.rewrite.written");
    return r->ops->remove(r, name, err);
}

static enum dr_code append_with(struct dr_archive_rewriter *w, struct dr_appender *a, size_t bytes,
                                struct dr_err *err)
{
    const struct dr_repository_ops *ops = w->segment.location.repository.ops;
    if (w->segment.summary.torn_bytes > 0) {
        DR_TRY(ops->resize(a, w->end, err));
    }
    DR_TRY(ops->append(a, record_of(w), bytes, err));
    DR_TRY(ops->sync(a, err));
    w->end += bytes;
    return DR_OK;
}

static enum dr_code append_record(struct dr_archive_rewriter *w, struct archive_record *record,
                                  struct dr_err *err)
{
    const struct archive_segment *s = &w->segment;
    const struct dr_repository *r = &s->location.repository;
    struct dr_appender *a = nullptr;
    if (s->size < s->known_bytes) {
        return archive_refuse_damage(s, err);
    }
    w->has_written = true;
    close_record(w, record);
    DR_TRY(r->ops->open(r, s->name, false, &a, err));
    const enum dr_code rc = append_with(w, a, (size_t)archive_record_bytes(record), err);
    r->ops->close(a);
    dr_fault_point("archive.rewrite.appended");
    return rc;
}

/* ---- opening ---- */

static enum dr_code scan(struct dr_archive_rewriter *w, struct dr_archive_location location,
                         struct dr_archive_known known, struct dr_err *err)
{
    archive_segment_init(&w->segment, &location, &known);
    DR_TRY(archive_unlock(&w->segment, true, err));
    DR_TRY(archive_scan(&w->segment, nullptr, ARCHIVE_BY_HEADER, err));
    w->end = w->segment.summary.bytes;
    return DR_OK;
}

enum dr_code dr_archive_rewriter_open(const struct dr_archive_location *location,
                                      const struct dr_archive_known *known,
                                      struct dr_archive_rewriter **out, struct dr_err *err)
{
    *out = dr_calloc(1, sizeof **out);
    const enum dr_code rc = scan(*out, *location, *known, err);
    if (rc != DR_OK) {
        dr_archive_rewriter_close(*out);
        *out = nullptr;
    }
    return rc;
}

void dr_archive_rewriter_close(struct dr_archive_rewriter *w)
{
    if (w != nullptr) {
        archive_segment_fini(&w->segment);
        dr_free(w->items.data);
        dr_free(w->raw.data);
        dr_free(w->patch.data);
        dr_free(w);
    }
}

const char *dr_archive_rewriter_context(const struct dr_archive_rewriter *w)
{
    return w->segment.context == nullptr ? "" : w->segment.context;
}

enum dr_code dr_archive_rewriter_renew(struct dr_archive_rewriter *w, struct dr_err *err)
{
    struct archive_segment *s = &w->segment;
    const struct dr_archive_location location = s->location;
    const struct dr_archive_known known = {s->known_frames, s->known_bytes, nullptr};
    if (!w->has_written) {
        return DR_OK;
    }
    w->has_written = false;
    archive_segment_fini(s);
    return scan(w, location, known, err);
}

uint64_t dr_archive_rewriter_frame_count(const struct dr_archive_rewriter *w)
{
    return w->segment.summary.frames;
}

struct dr_archive_frame dr_archive_rewriter_frame(const struct dr_archive_rewriter *w, uint64_t n)
{
    return w->segment.entry[n].frame;
}

bool dr_archive_rewriter_is_settled(const struct dr_archive_rewriter *w, uint64_t n)
{
    return n < w->segment.summary.frames && w->segment.entry[n].is_note_certain;
}

/* ---- frames ---- */

static struct dr_archive_item *items_of(const struct dr_archive_rewriter *w)
{
    return (struct dr_archive_item *)(void *)w->items.data;
}

static size_t schema_bytes(const struct archive_segment *s)
{
    return ARCHIVE_SCHEMA_HEADER_BYTES +
           (size_t)dr_get_le(s->raw.data, ARCHIVE_SCHEMA_HEADER_BYTES);
}

/* DR_CORRUPT comes without a message. */
static enum dr_code load_items(struct dr_archive_rewriter *w, uint64_t n,
                               struct archive_record *out, struct dr_err *err)
{
    struct archive_segment *s = &w->segment;
    const uint8_t *whole = nullptr;
    if (n >= s->summary.frames || s->entry[n].frame.is_damaged) {
        return DR_CORRUPT;
    }
    DR_TRY(archive_peek(s, s->entry[n].frame.offset, out, err));
    if (out->version == 1) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: format 1 cannot be rewritten", s->path);
    }
    DR_TRY(archive_load(s, s->entry[n].frame.offset, out, &whole, err));
    if (whole == nullptr) {
        return DR_CORRUPT;
    }
    DR_TRY(archive_unpack(s, out, s->payload, err));
    return archive_frame_items(out, s->raw.data, schema_bytes(s), &w->items, err);
}

/* Puts the schema and the edited items into w->raw, and sets frame->raw_bytes. */
static enum dr_code encode_items(struct dr_archive_rewriter *w, struct archive_record *frame,
                                 struct dr_err *err)
{
    struct dr_archive_item *item = items_of(w);
    const size_t from = schema_bytes(&w->segment);
    const uint64_t upto = from + archive_items_bytes(item, frame->count);
    frame->raw_bytes = upto + archive_marks_bytes(frame);
    if (frame->raw_bytes > DR_ARCHIVE_FRAME_BYTES_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: the masks make a frame too large",
                       w->segment.path);
    }
    DR_TRY(archive_reserve(&w->raw, (size_t)frame->raw_bytes, err));
    memcpy(w->raw.data, w->segment.raw.data, from);
    archive_items_encode(w->raw.data + from, item, frame->count);
    archive_marks_encode(w->raw.data + upto, item, frame->count);
    return DR_OK;
}

/* Makes the body from the old sections and w->raw. If it has at most `room` bytes, the sections are
 * filled up so that it has exactly so many. */
static enum dr_code pack_body(struct dr_archive_rewriter *w, struct archive_record *frame,
                              size_t room, struct dr_err *err)
{
    const struct archive_part old = w->segment.sections;
    const size_t section_bytes = dr_indexer_measure(old.data, old.bytes);
    const size_t raw = (size_t)frame->raw_bytes;
    const size_t bound = ZSTD_compressBound(raw);
    DR_TRY(reserve_record(w, section_bytes + bound + room, err));
    uint8_t *body = record_of(w) + ARCHIVE_RECORD_HEADER_BYTES;
    uint8_t *payload = body + section_bytes;
    size_t bytes = ZSTD_compress(payload, bound, w->raw.data, raw, QUICK_LEVEL);
    if (!ZSTD_isError(bytes) && section_bytes + bytes > room) {
        bytes = ZSTD_compress(payload, bound, w->raw.data, raw, TIGHT_LEVEL);
    }
    if (ZSTD_isError(bytes)) {
        return dr_fail_nomem(err);
    }
    const size_t zeros = section_bytes + bytes < room ? room - section_bytes - bytes : 0;
    memmove(payload + zeros, payload, bytes);
    memset(payload, 0, zeros);
    if (section_bytes > 0) {
        memcpy(body, old.data, section_bytes);
    }
    frame->section_bytes = section_bytes + zeros;
    frame->payload_bytes = bytes;
    return DR_OK;
}

static enum dr_code replace_frame(struct dr_archive_rewriter *w, const struct archive_record *old,
                                  struct dr_err *err)
{
    const struct archive_segment *s = &w->segment;
    const size_t sealing = s->key.is_set ? ARCHIVE_SEALING_BYTES : 0;
    const size_t old_bytes = (size_t)(old->section_bytes + old->payload_bytes);
    const size_t room = old_bytes > sealing ? old_bytes - sealing : 0;
    struct archive_record frame = {.type = old->type,
                                   .flags = ARCHIVE_REWRITTEN,
                                   .sequence = old->sequence,
                                   .count = old->count};
    DR_TRY(encode_items(w, &frame, err));
    DR_TRY(pack_body(w, &frame, room, err));
    /* Empty sections are not encrypted, so the record would be shorter. */
    const bool has_all_parts = frame.section_bytes > 0 || sealing == 0;
    if (frame.section_bytes + frame.payload_bytes == room && has_all_parts) {
        return overwrite_record(w, s->entry[old->sequence].frame.offset, &frame, err);
    }
    frame.type = ARCHIVE_MOVED_FRAME;
    return append_record(w, &frame, err);
}

enum dr_code dr_archive_rewrite_frame(struct dr_archive_rewriter *w, uint64_t n,
                                      dr_archive_editor edit, void *arg, struct dr_err *err)
{
    struct archive_record old = {};
    const enum dr_code rc = load_items(w, n, &old, err);
    if (rc == DR_CORRUPT) {
        return dr_fail(err, rc, "%s: frame %" PRIu64 " is damaged", w->segment.path, n);
    }
    DR_TRY(rc);
    return edit(arg, items_of(w), old.count) ? replace_frame(w, &old, err) : DR_OK;
}

/* ---- finishing ---- */

/* Replaces *record, which is at `offset`, with one of the same length that is all zeros. */
static enum dr_code vacate(struct dr_archive_rewriter *w, uint64_t offset,
                           struct archive_record *record, struct dr_err *err)
{
    const size_t sealing = w->segment.key.is_set ? DR_CIPHER_OVERHEAD_BYTES : 0;
    const size_t bytes = (size_t)(record->section_bytes + record->payload_bytes) - sealing;
    *record = (struct archive_record){.type = ARCHIVE_VACANCY,
                                      .sequence = record->sequence,
                                      .count = record->count,
                                      .payload_bytes = bytes};
    DR_TRY(reserve_record(w, bytes, err));
    memset(record_of(w) + ARCHIVE_RECORD_HEADER_BYTES, 0, bytes);
    return overwrite_record(w, offset, record, err);
}

/* What a seal says about the records before it. */
struct totals {
    uint64_t frames, items, checksum;
};

static enum dr_code make_seal(struct dr_archive_rewriter *w, const struct totals *t,
                              struct archive_record *out, struct dr_err *err)
{
    *out = (struct archive_record){
        .type = ARCHIVE_SEAL, .sequence = t->frames, .payload_bytes = ARCHIVE_SEAL_BODY_BYTES};
    DR_TRY(reserve_record(w, ARCHIVE_SEAL_BODY_BYTES, err));
    dr_put_le(record_of(w) + ARCHIVE_RECORD_HEADER_BYTES, t->items, 8);
    dr_put_le(record_of(w) + ARCHIVE_RECORD_HEADER_BYTES + 8, t->checksum, 8);
    close_record(w, out);
    return DR_OK;
}

/* Replaces *record, which is at `offset`, if it is outdated, and adds it to the totals. */
static enum dr_code renew_record(struct dr_archive_rewriter *w, uint64_t offset,
                                 struct archive_record *record, struct totals *t,
                                 struct dr_err *err)
{
    const struct archive_segment *s = &w->segment;
    const uint64_t before = record->checksum;
    const bool is_frame = archive_is_frame(record) && record->sequence < s->summary.frames;
    if (is_frame && s->entry[record->sequence].frame.offset > offset) {
        DR_TRY(vacate(w, offset, record, err));
    } else if (record->type == ARCHIVE_SEAL) {
        DR_TRY(make_seal(w, t, record, err));
        DR_TRY(record->checksum == before ? DR_OK : overwrite_record(w, offset, record, err));
    }
    if ((is_frame || record->type == ARCHIVE_VACANCY) && record->sequence >= t->frames) {
        t->frames = record->sequence + 1;
        t->items += record->count;
    }
    t->checksum = archive_chain(t->checksum, record);
    return DR_OK;
}

static enum dr_code renew_records(struct dr_archive_rewriter *w, struct dr_err *err)
{
    struct archive_segment *s = &w->segment;
    struct archive_record record = {};
    struct totals totals = {};
    const uint8_t *checksum = nullptr;
    if (s->summary.damaged_bytes > 0 || s->header_bytes == 0) {
        return archive_refuse_damage(s, err);
    }
    DR_TRY(archive_view(s, s->header_bytes - ARCHIVE_CHECKSUM_BYTES, ARCHIVE_CHECKSUM_BYTES,
                        &checksum, err));
    totals.checksum = dr_get_le(checksum, ARCHIVE_CHECKSUM_BYTES);
    for (uint64_t at = s->header_bytes; at < w->end; at += archive_record_bytes(&record)) {
        DR_TRY(archive_peek(s, at, &record, err));
        if (record.version == 0) {
            return archive_refuse_damage(s, err);
        }
        DR_TRY(renew_record(w, at, &record, &totals, err));
    }
    if (record.type != ARCHIVE_MOVED_FRAME) {
        return DR_OK;
    }
    DR_TRY(make_seal(w, &totals, &record, err));
    return append_record(w, &record, err);
}

enum dr_code dr_archive_rewriter_finish(struct dr_archive_rewriter *w, bool *is_rewritten_out,
                                        struct dr_err *err)
{
    const struct archive_segment *s = &w->segment;
    DR_TRY(dr_archive_rewriter_renew(w, err));
    *is_rewritten_out = false;
    for (uint64_t n = 0; n < s->summary.frames; n++) {
        *is_rewritten_out |= s->entry[n].frame.is_rewritten;
    }
    return *is_rewritten_out ? renew_records(w, err) : DR_OK;
}
