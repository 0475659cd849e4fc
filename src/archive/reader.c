/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the frames of a segment with their schemas and outcomes. One thread per handle. */
#include "archive/segment.h"

#include <assert.h>
#include <string.h>

#include "base/bytes.h"

struct dr_archive_reader {
    struct archive_segment segment;
    struct archive_buffer items;
    struct archive_buffer schema;
    bool has_schema;
    struct archive_buffer sections;
    size_t section_bytes;
};

static enum dr_code unlock_and_scan(struct dr_archive_reader *r,
                                    const struct dr_archive_known *known, bool needs_key,
                                    struct dr_err *err)
{
    DR_TRY(archive_unlock(&r->segment, needs_key, err));
    return archive_scan(&r->segment, known->context, ARCHIVE_BY_HEADER, err);
}

static enum dr_code open_reader(const struct dr_archive_location *location,
                                const struct dr_archive_known *known, bool needs_key,
                                struct dr_archive_reader **out, struct dr_err *err)
{
    *out = nullptr;
    struct dr_archive_reader *r = dr_calloc(1, sizeof *r);
    archive_segment_init(&r->segment, location, known);
    enum dr_code rc = unlock_and_scan(r, known, needs_key, err);
    if (rc != DR_OK) {
        dr_archive_read_close(r);
        return rc;
    }
    *out = r;
    return DR_OK;
}

enum dr_code dr_archive_read_open(const struct dr_archive_location *location,
                                  const struct dr_archive_known *known,
                                  struct dr_archive_reader **out, struct dr_err *err)
{
    return open_reader(location, known, true, out, err);
}

uint64_t dr_archive_frame_count(const struct dr_archive_reader *r)
{
    return r->segment.summary.frames;
}

struct dr_archive_frame dr_archive_frame_at(const struct dr_archive_reader *r, uint64_t n)
{
    assert(n < r->segment.summary.frames);
    return r->segment.entry[n].frame;
}

struct dr_archive_summary dr_archive_summary(const struct dr_archive_reader *r)
{
    return r->segment.summary;
}

const char *dr_archive_context(const struct dr_archive_reader *r)
{
    return r->segment.context == nullptr ? "" : r->segment.context;
}

const char *dr_archive_schema(const struct dr_archive_reader *r)
{
    return r->has_schema ? (const char *)r->schema.data : nullptr;
}

const uint8_t *dr_archive_sections(const struct dr_archive_reader *r, size_t *bytes_out)
{
    *bytes_out = r->section_bytes;
    return r->sections.data;
}

/* Sections that are not authentic count as none, and reading the frame then finds the damage. */
static enum dr_code read_sealed_sections(struct archive_segment *s, const struct archive_entry *e,
                                         struct archive_part *out, struct dr_err *err)
{
    const uint8_t *header = nullptr;
    enum dr_code rc = archive_view(
        s, e->frame.offset, ARCHIVE_RECORD_HEADER_BYTES + (size_t)e->section_bytes, &header, err);
    if (rc == DR_OK) {
        *out = (struct archive_part){header + ARCHIVE_RECORD_HEADER_BYTES, e->section_bytes};
        rc = archive_open_sections(s, header, out, err);
    }
    if (rc != DR_OK) {
        *out = (struct archive_part){};
    }
    return rc == DR_CORRUPT ? DR_OK : rc;
}

enum dr_code dr_archive_read_sections(struct dr_archive_reader *r, uint64_t n, size_t bytes_max,
                                      const uint8_t **sections_out, size_t *bytes_out,
                                      struct dr_err *err)
{
    assert(n < r->segment.summary.frames);
    const struct archive_entry *e = &r->segment.entry[n];
    const size_t bytes = e->section_bytes < bytes_max ? e->section_bytes : bytes_max;
    *sections_out = nullptr;
    *bytes_out = 0;
    if (bytes == 0 || e->frame.is_damaged) {
        return DR_OK;
    }
    if (r->segment.key.is_set) {
        struct archive_part sections = {};
        const enum dr_code rc = read_sealed_sections(&r->segment, e, &sections, err);
        *sections_out = sections.data;
        *bytes_out = sections.bytes < bytes ? sections.bytes : bytes;
        return rc;
    }
    enum dr_code rc = archive_view(&r->segment, e->frame.offset + ARCHIVE_RECORD_HEADER_BYTES,
                                   bytes, sections_out, err);
    *bytes_out = rc == DR_OK ? bytes : 0;
    return rc;
}

static enum dr_code take_sections(struct dr_archive_reader *r, struct dr_err *err)
{
    const size_t bytes = r->segment.sections.bytes;
    DR_TRY(bytes == 0 ? DR_OK : archive_reserve(&r->sections, bytes, err));
    if (bytes > 0) {
        memcpy(r->sections.data, r->segment.sections.data, bytes);
        r->section_bytes = bytes;
    }
    return DR_OK;
}

static enum dr_code load_at(struct archive_segment *s, uint64_t offset,
                            struct archive_record *record_out, const uint8_t **whole_out,
                            struct dr_err *err)
{
    DR_TRY(archive_peek(s, offset, record_out, err));
    return archive_load(s, offset, record_out, whole_out, err);
}

/* Copies the schema out of the unpacked frame. *bytes_out is where the items begin. */
static enum dr_code take_schema(struct dr_archive_reader *r, const struct archive_record *record,
                                uint64_t *bytes_out, struct dr_err *err)
{
    const uint8_t *raw = r->segment.raw.data;
    const size_t length = (size_t)dr_get_le(raw, ARCHIVE_SCHEMA_HEADER_BYTES);
    *bytes_out = (uint64_t)ARCHIVE_SCHEMA_HEADER_BYTES + length;
    if (*bytes_out > record->raw_bytes) {
        return DR_CORRUPT;
    }
    DR_TRY(archive_reserve(&r->schema, length + 1, err));
    memcpy(r->schema.data, raw + ARCHIVE_SCHEMA_HEADER_BYTES, length);
    r->schema.data[length] = '\0';
    r->has_schema = length > 0;
    return DR_OK;
}

static struct dr_archive_item *items_of(const struct dr_archive_reader *r)
{
    return (struct dr_archive_item *)(void *)r->items.data;
}

/* DR_CORRUPT comes without a message. */
static enum dr_code unpack_frame(struct dr_archive_reader *r, uint64_t n, struct dr_err *err)
{
    struct archive_segment *s = &r->segment;
    const struct dr_archive_frame *frame = &s->entry[n].frame;
    struct archive_record record;
    const uint8_t *whole = nullptr;
    uint64_t from = 0;
    DR_TRY(load_at(s, frame->offset, &record, &whole, err));
    if (whole == nullptr || !archive_is_frame(&record) || record.sequence != n ||
        record.count != frame->count || (record.version != 1 && record.owner != s->owner)) {
        return DR_CORRUPT;
    }
    if (archive_has_unknown_flags(s, &record)) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: frame %" PRIu64 " needs a newer drover", s->path,
                       n);
    }
    if (archive_is_locked(s)) { /* it is being verified, and the checksums have to do */
        return DR_OK;
    }
    s->entry[n].frame.is_rewritten = (record.flags & ARCHIVE_REWRITTEN) != 0; /* since the scan */
    DR_TRY(take_sections(r, err));
    DR_TRY(archive_unpack(s, &record, s->payload, err));
    if (record.version != 1) {
        DR_TRY(take_schema(r, &record, &from, err));
    }
    return archive_frame_items(&record, s->raw.data, from, &r->items, err);
}

static enum dr_code apply_note(struct dr_archive_reader *r, const struct archive_entry *e,
                               struct dr_err *err)
{
    struct archive_record record;
    const uint8_t *whole = nullptr;
    enum dr_code rc =
        e->note_offset == 0 ? DR_OK : load_at(&r->segment, e->note_offset, &record, &whole, err);
    if (whole == nullptr) {
        return rc;
    }
    struct dr_archive_item *item = items_of(r);
    const uint8_t *run = r->segment.payload.data;
    uint64_t i = 0;
    for (uint64_t k = 0; k < r->segment.payload.bytes / ARCHIVE_RUN_BYTES; k++) {
        const enum dr_archive_outcome outcome =
            run[4] <= DR_ARCHIVE_STAYED ? (enum dr_archive_outcome)run[4] : DR_ARCHIVE_UNKNOWN;
        for (uint64_t upto = i + dr_get_le(run, 4); i < upto && i < e->frame.count; i++) {
            *(e->is_note_certain ? &item[i].outcome : &item[i].guess) = outcome;
        }
        run += ARCHIVE_RUN_BYTES;
    }
    return DR_OK;
}

static enum dr_code refuse_frame(struct archive_segment *s, uint64_t n, struct dr_err *err)
{
    struct dr_archive_frame *frame = &s->entry[n].frame;
    if (!frame->is_damaged) {
        frame->is_damaged = true;
        s->summary.damaged_frames++;
        archive_note_damage(s, frame->offset, frame->bytes);
    }
    if (s->summary.is_missing) {
        return archive_refuse_damage(s, err);
    }
    return dr_fail(err, DR_CORRUPT,
                   "%s: frame %" PRIu64 " at offset %" PRIu64
                   " is damaged or missing; restore the file from a backup",
                   s->path, n, frame->offset);
}

static enum dr_code load_frame(struct dr_archive_reader *r, struct archive_segment *s, uint64_t n,
                               struct dr_err *err)
{
    if (s->entry[n].frame.is_damaged) {
        return DR_CORRUPT;
    }
    DR_TRY(unpack_frame(r, n, err));
    return apply_note(r, &s->entry[n], err);
}

enum dr_code dr_archive_read(struct dr_archive_reader *r, uint64_t n,
                             const struct dr_archive_item **item_out, uint64_t *count_out,
                             struct dr_err *err)
{
    struct archive_segment *s = &r->segment;
    *item_out = nullptr;
    *count_out = 0;
    r->has_schema = false;
    r->section_bytes = 0;
    if (n >= s->summary.frames) {
        return dr_fail(err, DR_NOT_FOUND, "%s: has %" PRIu64 " frames, and no frame %" PRIu64,
                       s->path, s->summary.frames, n);
    }
    enum dr_code rc = load_frame(r, s, n, err);
    if (rc != DR_OK) {
        r->has_schema = false;
        return rc == DR_CORRUPT ? refuse_frame(s, n, err) : rc;
    }
    const struct dr_archive_frame *frame = &s->entry[n].frame;
    const bool is_void = frame->verdict == DR_ARCHIVE_VOID;
    for (uint64_t i = 0; (is_void || frame->is_rewritten) && i < frame->count; i++) {
        struct dr_archive_item *item = &items_of(r)[i];
        item->was_taken = !is_void && item->outcome != DR_ARCHIVE_STAYED;
        if (is_void || item->is_erased) {
            item->outcome = DR_ARCHIVE_STAYED;
        }
    }
    *item_out = items_of(r);
    *count_out = s->entry[n].frame.count;
    return DR_OK;
}

void dr_archive_assume(struct dr_archive_reader *r, uint64_t n, enum dr_archive_verdict verdict)
{
    archive_set_verdict(&r->segment.entry[n], verdict);
}

void dr_archive_read_close(struct dr_archive_reader *r)
{
    if (r != nullptr) {
        archive_segment_fini(&r->segment);
        dr_free(r->items.data);
        dr_free(r->schema.data);
        dr_free(r->sections.data);
        dr_free(r);
    }
}

static enum dr_code read_portion(struct dr_archive_reader *r, struct dr_archive_portion *portion,
                                 struct dr_err *err)
{
    bool has_damage = false;
    for (; portion->frame < dr_archive_frame_count(r) && portion->bytes > 0; portion->frame++) {
        const struct dr_archive_item *item = nullptr;
        uint64_t count = 0;
        const uint64_t bytes = dr_archive_frame_at(r, portion->frame).bytes;
        enum dr_code rc = dr_archive_read(r, portion->frame, &item, &count, err);
        portion->bytes -= bytes < portion->bytes ? bytes : portion->bytes;
        if (rc != DR_OK && !has_damage) {
            portion->damaged_frame = portion->frame;
            has_damage = true;
        }
        if (rc != DR_OK && rc != DR_CORRUPT) {
            return rc;
        }
    }
    return DR_OK;
}

enum dr_code dr_archive_verify_part(const struct dr_archive_location *location,
                                    const struct dr_archive_known *known,
                                    struct dr_archive_portion *portion,
                                    struct dr_archive_summary *summary_out, struct dr_err *err)
{
    struct dr_archive_reader *r = nullptr;
    *summary_out = (struct dr_archive_summary){};
    portion->damaged_frame = 0;
    enum dr_code rc = open_reader(location, known, false, &r, err);
    if (r == nullptr) {
        return rc;
    }
    rc = read_portion(r, portion, err);
    *summary_out = r->segment.summary;
    if (rc == DR_OK && summary_out->damaged_frames + summary_out->damaged_bytes > 0) {
        rc = archive_refuse_damage(&r->segment, err);
    }
    dr_archive_read_close(r);
    return rc;
}
