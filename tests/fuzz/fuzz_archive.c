/* SPDX-License-Identifier: Apache-2.0 */
/* A segment from anywhere: no crash, no endless loop, no unbounded memory. Inputs are tried as they
 * are, and inside right checksums, which would otherwise keep the fuzzer out: as a file
 * header's text, a record's header, a payload, a frame's content and a note. */
#include "fuzz/harness.h"
#include "support/archive_bytes.h"
#include "support/archive_verify.h"

constexpr size_t INPUT_BYTES_MAX = 1 << 16;
constexpr size_t RAW_BYTES_MAX = 1 << 20;
constexpr int FRAME = 1;

static const char owner[] = "/1";
static uint8_t image[4 * INPUT_BYTES_MAX];
static size_t image_bytes;
static unsigned verified; /* of the images made from this input */

static enum dr_code get_range(const struct dr_repository *r, const char *name, uint64_t offset,
                              void *data, size_t bytes, size_t *got_out, struct dr_err *err)
{
    (void)r, (void)name, (void)err;
    *got_out = image_bytes - offset < bytes ? (size_t)(image_bytes - offset) : bytes;
    memcpy(data, image + offset, *got_out);
    return DR_OK;
}

static enum dr_code stat_image(const struct dr_repository *r, const char *name, uint64_t *bytes_out,
                               struct dr_err *err)
{
    (void)r, (void)name, (void)err;
    *bytes_out = image_bytes;
    return DR_OK;
}

static char *locate(const struct dr_repository *r, const char *name, char *text, size_t bytes)
{
    (void)r;
    (void)snprintf(text, bytes, "%s", name);
    return text;
}

static void check(size_t bytes)
{
    static const struct dr_repository_ops ops = {
        .get = get_range, .stat = stat_image, .locate = locate};
    const struct dr_archive_location location = {.repository.ops = &ops, .op_id = 1, .step_id = 1};
    const struct dr_archive_known known = {.frames = bytes % 3,
                                           .bytes = bytes % 3 * bytes,
                                           .context = "{\"store\":\"a://b/c\",\"node\":\"d\"}"};
    struct dr_archive_summary summary;
    struct dr_err err = {};
    image_bytes = bytes;
    verified += is_ok(verify_archive(&location, &known, &summary, &err), &err);
}

static void check_records(size_t at, const uint8_t *data, size_t size)
{
    uint8_t *record = image + at;
    memcpy(record, data, size);
    check(at + size);
    if (size >= RECORD_HEADER_BYTES) {
        const size_t body = size - RECORD_HEADER_BYTES;
        (void)put_record(record, owner, data[5] % 6, data[24], data[28], body);
        record[16] = data[16] % 8;
        memcpy(record + 24, data + 24, data[0] % 17); /* the sizes */
        dr_put_le(record + 48, XXH3_64bits(record, 48), 8);
        check(at + size);
    }
    const unsigned long long raw = ZSTD_getFrameContentSize(data, size);
    if (raw <= RAW_BYTES_MAX) { /* larger ones are sound, but slow */
        memcpy(record + RECORD_HEADER_BYTES, data, size);
        check(at + put_record(record, owner, FRAME, raw / 9, raw, size));
    }
}

static void check_contents(size_t at, const uint8_t *data, size_t size)
{
    const uint64_t seed = dr_get_le(image + at - 8, 8);
    const uint64_t count = 1 + data[size - 1] % 4;
    uint8_t *record = image + at;
    const size_t room = ZSTD_compressBound(size);
    const size_t packed = ZSTD_compress(record + OLD_HEADER_BYTES, room, data, size, 1);
    if (ZSTD_isError(packed)) {
        return;
    }
    check(at + old_put_frame(record, seed, 0, count, size, packed));
    memmove(record + RECORD_HEADER_BYTES, record + OLD_HEADER_BYTES, packed);
    at += put_record(record, owner, FRAME, count, size, packed);
    memcpy(image + at + RECORD_HEADER_BYTES, data, size);
    check(at + put_record(image + at, owner, 2 + data[0] % 2, count, 0, size));
}

FUZZ_HARNESS(archive, 3000)
{
    const uint8_t *data = in->data;
    const size_t size = in->bytes;
    static char text[INPUT_BYTES_MAX + 1];
    if (size == 0 || size > INPUT_BYTES_MAX) {
        return false;
    }
    verified = 0;
    switch (data[size / 2] % 3) {
    case 0:
        memcpy(image, data, size);
        check(size);
        memcpy(text, data, size);
        text[size] = '\0';
        check(old_put_header(image, text));
        break;
    case 1:
        check_records(old_put_header(image, "{}"), data, size);
        break;
    default:
        check_contents(old_put_header(image, "{}"), data, size);
    }
    return verified > 0;
}
