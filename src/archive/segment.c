/* SPDX-License-Identifier: Apache-2.0 */
/* Names a segment, and reads its records from the repository. One thread per segment. */
#include "archive/segment.h"

#include <assert.h>
#include <stdckdint.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "base/str.h"
#include "base/words.h"

constexpr size_t READ_BYTES_MIN = 256; /* enough for a note and the header of the next frame */
constexpr size_t SEARCH_BYTES = 64 * 1024;
constexpr size_t MAGIC_OVERLAP_BYTES = 3;

enum dr_code archive_reserve(struct archive_buffer *b, size_t bytes, struct dr_err *err)
{
    if (bytes <= b->room && b->data != nullptr) {
        return DR_OK;
    }
    /* A little more than asked for: batches of about the same size then stop allocating. */
    size_t room = bytes + bytes / 4 + 256;
    dr_free(b->data);
    b->data = dr_try_malloc(room);
    b->room = b->data == nullptr ? 0 : room;
    return b->data == nullptr ? dr_fail_nomem(err) : DR_OK;
}

int64_t archive_written_op(const struct dr_archive_location *location)
{
    return location->written_op_id != 0 ? location->written_op_id : location->op_id;
}

int64_t archive_written_step(const struct dr_archive_location *location)
{
    return location->step_id - location->step_shift;
}

int64_t archive_shift_step(const struct dr_archive_location *location, int64_t number)
{
    int64_t id = 0;
    return number <= 0 || ckd_add(&id, number, location->step_shift) || id < 0 ? 0 : id;
}

char *archive_folder_name(int64_t op_id, char name[DR_REPOSITORY_NAME_BYTES])
{
    (void)snprintf(name, DR_REPOSITORY_NAME_BYTES, "op-%" PRId64 "/", op_id);
    return name;
}

char *archive_segment_name(const struct dr_archive_location *location,
                           char name[DR_REPOSITORY_NAME_BYTES])
{
    (void)snprintf(name, DR_REPOSITORY_NAME_BYTES, "op-%" PRId64 "/step-%" PRId64 ".dra",
                   location->op_id, archive_written_step(location));
    return name;
}

/* The number in PREFIX + NUMBER + SUFFIX, written as drover writes it, or 0. */
static int64_t parse_name(const char *name, const char *prefix, const char *suffix)
{
    char digits[24];
    int64_t number = 0;
    if (name == nullptr || !dr_starts_with(name, prefix)) {
        return 0;
    }
    name += strlen(prefix);
    const size_t length = strspn(name, "0123456789");
    if (length >= sizeof digits || name[0] == '0' || strcmp(name + length, suffix) != 0) {
        return 0;
    }
    dr_copy_text(digits, length + 1, name);
    return dr_parse_i64(digits, &number) ? number : 0;
}

int64_t archive_step_of(const char *name)
{
    return parse_name(strchr(name, '/'), "/step-", ".dra");
}

int64_t archive_op_of(const char *name)
{
    return parse_name(name, "op-", "/");
}

char *dr_archive_path(const struct dr_archive_location *location, char *text, size_t bytes)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    return location->repository.ops->locate(&location->repository,
                                            archive_segment_name(location, name), text, bytes);
}

void archive_segment_init(struct archive_segment *s, const struct dr_archive_location *location,
                          const struct dr_archive_known *known)
{
    char owner[DR_ARCHIVE_ID_BYTES + 24];
    (void)snprintf(owner, sizeof owner, "%s/%" PRId64, location->op_uid,
                   archive_written_step(location));
    *s = (struct archive_segment){.location = *location,
                                  .known_frames = known->frames,
                                  .known_bytes = known->bytes,
                                  .owner = XXH3_64bits(owner, strlen(owner))};
    (void)archive_segment_name(location, s->name);
    (void)dr_archive_path(location, s->path, sizeof s->path);
}

void archive_segment_fini(struct archive_segment *s)
{
    if (s->view != nullptr) {
        s->location.repository.ops->view_close(s->view);
    }
    dr_free(s->context);
    dr_free(s->entry);
    dr_free(s->window.data);
    dr_free(s->plain_sections.data);
    dr_free(s->plain_payload.data);
    dr_free(s->raw.data);
    dr_cipher_key_wipe(&s->key);
    (void)ZSTD_freeDCtx(s->unpacker);
}

enum dr_code archive_segment_stat(struct archive_segment *s, struct dr_err *err)
{
    const struct dr_repository *r = &s->location.repository;
    enum dr_code rc = r->ops->view == nullptr ? r->ops->stat(r, s->name, &s->size, err)
                      : s->view == nullptr
                          ? r->ops->view(r, s->name, s->appender, &s->view, &s->size, err)
                          : DR_OK;
    s->summary.is_missing = rc == DR_NOT_FOUND;
    if (s->summary.is_missing) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

enum dr_code archive_view(struct archive_segment *s, uint64_t offset, size_t bytes,
                          const uint8_t **view_out, struct dr_err *err)
{
    assert(bytes > 0 && offset <= s->size && bytes <= s->size - offset);
    const struct dr_repository *r = &s->location.repository;
    if (offset < s->window_offset || offset + bytes > s->window_offset + s->window_bytes) {
        const size_t wanted = bytes < READ_BYTES_MIN ? READ_BYTES_MIN : bytes;
        size_t got = 0;
        s->window_bytes = 0;
        DR_TRY(archive_reserve(&s->window, wanted, err));
        DR_TRY(s->view != nullptr
                   ? r->ops->view_get(s->view, offset, s->window.data, wanted, &got, err)
                   : r->ops->get(r, s->name, offset, s->window.data, wanted, &got, err));
        if (got < bytes) {
            (void)dr_fail(err, DR_IO, "%s: became shorter while it was read, at offset %" PRIu64,
                          s->path, offset + got);
            return DR_IO;
        }
        s->window_offset = offset;
        s->window_bytes = got;
    }
    *view_out = s->window.data + (offset - s->window_offset);
    return DR_OK;
}

static size_t bytes_from(const struct archive_segment *s, uint64_t offset, size_t bytes_max)
{
    const uint64_t left = offset < s->size ? s->size - offset : 0;
    return left < bytes_max ? (size_t)left : bytes_max;
}

enum dr_code archive_peek(struct archive_segment *s, uint64_t offset, struct archive_record *out,
                          struct dr_err *err)
{
    const uint8_t *view = nullptr;
    const size_t bytes = bytes_from(s, offset, ARCHIVE_RECORD_HEADER_BYTES);
    enum dr_code rc = bytes == 0 ? DR_OK : archive_view(s, offset, bytes, &view, err);
    if (view == nullptr || !archive_record_decode(view, bytes, out)) {
        *out = (struct archive_record){};
    }
    return rc;
}

enum dr_code archive_load(struct archive_segment *s, uint64_t offset, struct archive_record *record,
                          const uint8_t **whole_out, struct dr_err *err)
{
    const uint8_t *view = nullptr;
    const size_t bytes = (size_t)archive_record_bytes(record);
    const bool is_there = record->version != 0 && bytes_from(s, offset, bytes) == bytes;
    enum dr_code rc = is_there ? archive_view(s, offset, bytes, &view, err) : DR_OK;
    *whole_out = nullptr;
    if (view == nullptr || !archive_record_check(record, view, s->seed)) {
        return rc;
    }
    rc = archive_open_record(s, record, view, err);
    *whole_out = rc == DR_OK ? view : nullptr;
    return rc == DR_CORRUPT ? DR_OK : rc;
}

enum dr_code archive_search(struct archive_segment *s, uint64_t from, uint64_t *offset_out,
                            struct dr_err *err)
{
    *offset_out = s->size;
    for (; from < s->size; from += SEARCH_BYTES - MAGIC_OVERLAP_BYTES) {
        const uint8_t *view = nullptr;
        const size_t bytes = bytes_from(s, from, SEARCH_BYTES);
        DR_TRY(archive_view(s, from, bytes, &view, err));
        const size_t at = archive_find_magic(view, bytes);
        if (at < bytes) {
            *offset_out = from + at;
            break;
        }
    }
    return DR_OK;
}

enum dr_code archive_unpack(struct archive_segment *s, const struct archive_record *record,
                            struct archive_part payload, struct dr_err *err)
{
    const size_t raw = (size_t)record->raw_bytes;
    if (ZSTD_getFrameContentSize(payload.data, payload.bytes) != (unsigned long long)raw) {
        return DR_CORRUPT;
    }
    if (s->unpacker == nullptr) {
        s->unpacker = ZSTD_createDCtx();
    }
    if (s->unpacker == nullptr) {
        return dr_fail_nomem(err);
    }
    DR_TRY(archive_reserve(&s->raw, raw, err));
    const size_t got =
        ZSTD_decompressDCtx(s->unpacker, s->raw.data, raw, payload.data, payload.bytes);
    return got == raw ? DR_OK : DR_CORRUPT;
}
