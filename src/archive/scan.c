/* SPDX-License-Identifier: Apache-2.0 */
/* Indexes a segment: which frames it has, which are damaged, and what a crash has left at its end.
 *
 * After bytes that are not a record, the scan goes on at the next record of the same owner. Records
 * carry frame numbers, so lost frames keep their places. A put is synced before the next begins, so
 * a crash can only tear what follows both the acknowledged bytes and the last whole record.
 * One thread per segment. */
#include "archive/segment.h"

#include "base/array.h"
#include "base/bytes.h"

constexpr int MISSING_FRAMES_MAX = 50000000; /* each is remembered, so that it can be reported */
constexpr int LOST_FRAMES_MAX = 4096;        /* more than fit into the file and were acknowledged */

struct walk {
    struct archive_segment *s;
    enum archive_depth depth;
    uint64_t end;       /* of the last whole record */
    uint64_t due;       /* where the last header says that the next one is */
    bool has_foreign;   /* a record of another owner was seen */
    bool is_mismatched; /* the acknowledged bytes end inside a whole record */
};

void archive_note_damage(struct archive_segment *s, uint64_t offset, uint64_t bytes)
{
    if (bytes > 0 && (s->summary.damaged_bytes == 0 || offset < s->summary.damage_offset)) {
        s->summary.damage_offset = offset;
    }
    s->summary.damaged_bytes += bytes;
}

enum dr_code archive_refuse_damage(const struct archive_segment *s, struct dr_err *err)
{
    if (s->summary.is_missing) {
        return dr_fail(err, DR_CORRUPT,
                       "%s: is missing, but %" PRIu64
                       " bytes of it were acknowledged; restore the file from a backup",
                       s->path, s->known_bytes);
    }
    return dr_fail(err, DR_CORRUPT,
                   "%s: is %s at offset %" PRIu64 ", which costs %" PRIu64 " of %" PRIu64
                   " frames; restore the file from a backup",
                   s->path, s->size < s->known_bytes ? "cut short, and damaged" : "damaged",
                   s->summary.damage_offset, s->summary.damaged_frames, s->summary.frames);
}

/* Makes the index `frames` long. The new entries are damaged until they are found. */
static void extend(struct walk *w, uint64_t frames)
{
    struct archive_segment *s = w->s;
    for (; s->summary.frames < frames; s->summary.frames++) {
        DR_ARRAY_GROW(s->entry, s->summary.frames, s->entry_room);
        s->entry[s->summary.frames] =
            (struct archive_entry){.frame = {.offset = w->end, .is_damaged = true}};
    }
}

/* A moved frame comes after its notes, so their counts stay. */
static void take_frame(struct walk *w, uint64_t at, const struct archive_record *record,
                       bool is_damaged)
{
    extend(w, record->sequence + 1);
    struct archive_entry *e = &w->s->entry[record->sequence];
    e->section_bytes = (uint32_t)record->section_bytes;
    e->frame.offset = at;
    e->frame.bytes = archive_record_bytes(record);
    e->frame.count = record->count;
    e->frame.is_rewritten = (record->flags & ARCHIVE_REWRITTEN) != 0;
    e->frame.is_damaged = is_damaged;
}

static void count_outcomes(struct dr_archive_frame *frame, const uint8_t *run, uint64_t bytes)
{
    uint64_t left = frame->count;
    frame->deleted = 0;
    frame->stayed = 0;
    for (; bytes >= ARCHIVE_RUN_BYTES; run += ARCHIVE_RUN_BYTES, bytes -= ARCHIVE_RUN_BYTES) {
        const uint64_t length = dr_get_le(run, 4) < left ? dr_get_le(run, 4) : left;
        frame->deleted += run[4] == DR_ARCHIVE_DELETED ? length : 0;
        frame->stayed += run[4] == DR_ARCHIVE_STAYED ? length : 0;
        left -= length;
    }
}

void archive_set_verdict(struct archive_entry *e, enum dr_archive_verdict verdict)
{
    if (verdict == DR_ARCHIVE_VOID) {
        e->frame.stayed = e->frame.count;
    } else if (e->frame.verdict == DR_ARCHIVE_VOID) { /* its note becomes a guess */
        e->is_note_certain = e->frame.has_returned = false;
        e->frame.stayed = 0;
    }
    e->frame.verdict = verdict;
}

static void take_note(struct walk *w, uint64_t at, const struct archive_record *record)
{
    extend(w, record->sequence + 1);
    if (archive_has_unknown_flags(w->s, record)) {
        return;
    }
    struct archive_entry *e = &w->s->entry[record->sequence];
    if (e->frame.count == 0) {
        e->frame.count = record->count;
    }
    if (record->type == ARCHIVE_VERDICT) {
        const bool is_void = w->s->payload.bytes == 1 && *w->s->payload.data == DR_ARCHIVE_VOID &&
                             e->frame.stayed == e->frame.count;
        archive_set_verdict(e, is_void ? DR_ARCHIVE_VOID : DR_ARCHIVE_UNDECIDABLE);
        return;
    }
    e->frame.has_returned = e->is_note_certain && record->type == ARCHIVE_GUESSES;
    if (record->type == ARCHIVE_OUTCOMES) {
        e->is_note_certain = true;
        count_outcomes(&e->frame, w->s->payload.data, w->s->payload.bytes);
    }
    if (record->type == ARCHIVE_OUTCOMES || !e->is_note_certain) {
        e->note_offset = at;
    }
}

/* The record has just been loaded, unless it is a frame that is taken by its header. */
static void take_record(struct walk *w, uint64_t at, const struct archive_record *record)
{
    struct archive_segment *s = w->s;
    if (record->type == ARCHIVE_FRAME && record->sequence < s->summary.frames) {
        archive_note_damage(s, at, archive_record_bytes(record)); /* out of order */
    } else if (archive_is_frame(record)) {
        take_frame(w, at, record, false);
    } else if (record->type == ARCHIVE_VACANCY) {
        take_frame(w, at, record, true); /* until its moved frame is found */
    } else if (record->type == ARCHIVE_OUTCOMES || record->type == ARCHIVE_GUESSES ||
               record->type == ARCHIVE_VERDICT) {
        take_note(w, at, record);
    } else if (record->type == ARCHIVE_SEAL) {
        extend(w, record->sequence);
    }
    archive_note_damage(s, w->end, at - w->end);
    w->end = at + archive_record_bytes(record);
    w->due = w->end;
    w->is_mismatched |=
        at < s->known_bytes && s->known_bytes < w->end && s->summary.damaged_bytes == 0;
    s->has_records = true;
    s->is_sealed = record->type == ARCHIVE_SEAL;
    s->summary.checksum = archive_chain(s->summary.checksum, record);
    if (w->end <= s->known_bytes) {
        s->summary.known_checksum = s->summary.checksum;
    }
}

static enum dr_code unpack_at(struct archive_segment *s, uint64_t at, struct archive_record *record,
                              struct dr_err *err)
{
    const uint8_t *view = nullptr;
    const uint64_t bytes = archive_record_bytes(record);
    if (bytes > s->size - at) {
        return DR_CORRUPT;
    }
    DR_TRY(archive_view(s, at, (size_t)bytes, &view, err));
    const struct archive_part payload = {archive_record_payload(record, view),
                                         (size_t)record->payload_bytes};
    return archive_unpack(s, record, payload, err);
}

/* In format 1 the damage may be in the count. The payload then knows better. */
static enum dr_code recount(struct archive_segment *s, uint64_t at, struct archive_record *record,
                            struct dr_err *err)
{
    enum dr_code rc = unpack_at(s, at, record, err);
    uint64_t count =
        rc == DR_OK ? archive_items_decode(s->raw.data, record->raw_bytes, nullptr) : 0;
    record->count = count > 0 ? count : record->count;
    return rc == DR_CORRUPT ? DR_OK : rc;
}

/* A header whose body is damaged. Format 1 has no checksum for it, so it counts only in its turn.
 */
static enum dr_code take_broken(struct walk *w, uint64_t at, struct archive_record *record,
                                struct dr_err *err)
{
    const uint64_t frames = w->s->summary.frames;
    if (record->type != ARCHIVE_FRAME || record->sequence < frames ||
        (record->version == 1 && (at != w->due || record->sequence != frames))) {
        return DR_OK;
    }
    w->due = at + archive_record_bytes(record);
    DR_TRY(record->version == 1 ? recount(w->s, at, record, err) : DR_OK);
    take_frame(w, at, record, true);
    return DR_OK;
}

static bool is_own(struct walk *w, const struct archive_record *record)
{
    const struct archive_segment *s = w->s;
    if (record->version == 0) {
        return false;
    }
    if (record->version == 1 ? !s->has_seed : record->owner != s->owner) {
        w->has_foreign |= record->version != 1 || s->location.op_uid[0] != '\0';
        return false;
    }
    return record->sequence <
           s->known_frames + s->size / ARCHIVE_OLD_HEADER_BYTES + LOST_FRAMES_MAX;
}

/* A frame's body is left for later if another record begins exactly where it ends. */
static enum dr_code check_body(struct walk *w, uint64_t at, struct archive_record *record,
                               bool *is_whole_out, struct dr_err *err)
{
    const uint8_t *whole = nullptr;
    struct archive_record next = {};
    enum dr_code rc = DR_OK;
    if (w->depth == ARCHIVE_BY_HEADER && record->version != 1 && record->type == ARCHIVE_FRAME) {
        rc = archive_peek(w->s, at + archive_record_bytes(record), &next, err);
    }
    *is_whole_out = next.version != 0 && next.owner == record->owner;
    DR_TRY(rc);
    if (!*is_whole_out) {
        rc = archive_load(w->s, at, record, &whole, err);
        *is_whole_out = whole != nullptr;
    }
    return rc;
}

/* Takes what is at *at, and moves on. */
static enum dr_code advance(struct walk *w, uint64_t *at, struct dr_err *err)
{
    struct archive_record record;
    bool is_whole = false;
    DR_TRY(archive_peek(w->s, *at, &record, err));
    if (is_own(w, &record)) {
        DR_TRY(check_body(w, *at, &record, &is_whole, err));
        if (!is_whole) {
            DR_TRY(take_broken(w, *at, &record, err));
        }
    }
    if (is_whole) {
        take_record(w, *at, &record);
        *at = w->end;
        return DR_OK;
    }
    return archive_search(w->s, *at + 1, at, err);
}

/* Forgets a last frame that a crash has torn, and returns the length that must stay. */
static uint64_t drop_torn_frame(struct walk *w)
{
    struct archive_segment *s = w->s;
    uint64_t kept = w->end > s->known_bytes ? w->end : s->known_bytes;
    uint64_t *frames = &s->summary.frames;
    if (*frames == 0 || !s->entry[*frames - 1].frame.is_damaged) {
        return kept;
    }
    const struct dr_archive_frame *last = &s->entry[*frames - 1].frame;
    if (last->offset < kept) {
        return kept;
    }
    if (*frames <= s->known_frames) {
        return s->size > kept ? s->size : kept;
    }
    (*frames)--;
    const bool follows_damage = *frames > 0 && s->entry[*frames - 1].frame.is_damaged;
    return follows_damage ? last->offset : kept;
}

/* Without a header or a record, only a short file without any magic is from a crash at creation. */
static enum dr_code keep_unknown_file(struct archive_segment *s, uint64_t *kept, struct dr_err *err)
{
    uint64_t magic = 0;
    enum dr_code rc = archive_search(s, 0, &magic, err);
    if ((magic < s->size || s->size > ARCHIVE_HEADER_BYTES_MAX) && s->size > *kept) {
        *kept = s->size;
    }
    return rc;
}

static enum dr_code conclude(struct walk *w, struct dr_err *err)
{
    struct archive_segment *s = w->s;
    const bool is_unknown = s->header_bytes == 0 && !s->has_records;
    if ((is_unknown && w->has_foreign) || (w->is_mismatched && s->location.op_uid[0] == '\0')) {
        return archive_refuse_foreign(s, err);
    }
    if (s->known_frames > s->summary.frames + MISSING_FRAMES_MAX) {
        return dr_fail(err, DR_CORRUPT, "a segment is said to have %llu frames, but has %llu",
                       (unsigned long long)s->known_frames, (unsigned long long)s->summary.frames);
    }
    uint64_t kept = drop_torn_frame(w);
    enum dr_code rc = is_unknown ? keep_unknown_file(s, &kept, err) : DR_OK;
    if (rc == DR_OK) {
        extend(w, s->known_frames);
    }
    archive_note_damage(s, w->end, kept - w->end);
    s->is_sealed = s->is_sealed && kept == w->end;
    s->summary.bytes = kept;
    s->summary.torn_bytes = s->size > kept ? s->size - kept : 0;
    for (uint64_t n = 0; n < s->summary.frames; n++) {
        s->summary.items += s->entry[n].frame.count;
        s->summary.damaged_frames += s->entry[n].frame.is_damaged;
    }
    return rc;
}

enum dr_code archive_scan(struct archive_segment *s, const char *context, enum archive_depth depth,
                          struct dr_err *err)
{
    enum dr_code rc = archive_segment_stat(s, err);
    if (rc == DR_OK) {
        rc = archive_identify(s, context, err);
    }
    struct walk w = {.s = s, .depth = depth, .end = s->header_bytes, .due = s->header_bytes};
    s->summary.known_checksum = s->summary.checksum;
    for (uint64_t at = w.end; rc == DR_OK && at < s->size;) {
        DR_TRY(advance(&w, &at, err));
    }
    return rc == DR_OK ? conclude(&w, err) : rc;
}
