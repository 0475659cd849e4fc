/* SPDX-License-Identifier: Apache-2.0 */
/* What the tests of archive/ share: a folder per test, batches whose content follows from their
 * sequence, and a segment of three of them as bytes. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "archive/archive.h"
#include "archive/writer/writer.h"
#include "base/err.h"
#include "base/fault.h"
#include "base/file.h"
#include "base/mem.h"
#include "support/archive_bytes.h"
#include "support/archive_verify.h"
#include "support/asserts.h"

constexpr int OP = 7;
constexpr int STEP = 41;
constexpr int FRAMES = 3;
constexpr size_t SEAL_BYTES = 72;
constexpr size_t IMAGE_BYTES_MAX = 1 << 20;
constexpr int LOOP_MAX = 400;

static const char context[] = "{\"store\":\"sqlite:/a/x.db\",\"collection\":\"acme.orders\"}";

static char folder[64];
static char segment[160];
static struct dr_archive_location location;

static inline void remove_tree(void)
{
    char command[96];
    (void)snprintf(command, sizeof command, "rm -rf '%s'", folder);
    if (system(command) != 0) {
        print_error("cannot remove %s\n", folder);
    }
}

static inline int make_folder(void **state)
{
    (void)state;
    (void)snprintf(folder, sizeof folder, "/tmp/drover-test-XXXXXX");
    if (mkdtemp(folder) == nullptr) {
        return -1;
    }
    location = (struct dr_archive_location){.repository = dr_repository_folder(folder),
                                            .installation = "1234",
                                            .op_uid = "abcd",
                                            .op_id = OP,
                                            .step_id = STEP};
    (void)dr_archive_path(&location, segment, sizeof segment);
    return 0;
}

static inline int remove_folder(void **state)
{
    (void)state;
    dr_fault_arm(nullptr);
    (void)dr_fault_io_at(0);
    (void)dr_mem_fail_at(0);
    remove_tree();
    return 0;
}

/* ---- batches whose content follows from their sequence ---- */

constexpr int ITEMS_MAX = 8;

struct sample {
    struct dr_archive_item item[ITEMS_MAX];
    char key[ITEMS_MAX][24];
    char value[ITEMS_MAX][40];
    char schema[24];
    uint64_t count;
};

/* Has a NULL value, an empty one, an empty key and bytes that are no text. */
static inline void make_sample(uint64_t sequence, struct sample *s)
{
    s->count = 3 + sequence % 3;
    (void)snprintf(s->schema, sizeof s->schema, "{\"n\":%u}", (unsigned)sequence);
    for (uint64_t i = 0; i < s->count; i++) {
        int key_len = snprintf(s->key[i], sizeof s->key[i], "key-%llu-%llu",
                               (unsigned long long)sequence, (unsigned long long)i);
        int value_len = snprintf(s->value[i], sizeof s->value[i], "value %llu of %llu",
                                 (unsigned long long)i, (unsigned long long)sequence);
        s->value[i][1] = '\0';
        s->item[i] = (struct dr_archive_item){
            .key = s->key[i],
            .value = s->value[i],
            .key_len = (uint32_t)key_len,
            .value_len = (uint32_t)value_len,
        };
    }
    s->item[0].value = nullptr;
    s->item[0].value_len = 0;
    s->item[1].value_len = 0;
    s->item[2].key_len = 0;
}

static inline bool is_sample(uint64_t sequence, const struct dr_archive_item *item, uint64_t count)
{
    struct sample want;
    make_sample(sequence, &want);
    bool is_same = count == want.count;
    for (uint64_t i = 0; is_same && i < count; i++) {
        const struct dr_archive_item *w = &want.item[i];
        is_same = item[i].key_len == w->key_len && item[i].value_len == w->value_len &&
                  memcmp(item[i].key, w->key, w->key_len) == 0 &&
                  (item[i].value == nullptr) == (w->value == nullptr) &&
                  (w->value_len == 0 || memcmp(item[i].value, w->value, w->value_len) == 0);
    }
    return is_same;
}

static inline enum dr_code put_sample(struct dr_archive_writer *w, uint64_t sequence,
                                      struct dr_err *err)
{
    struct sample s;
    make_sample(sequence, &s);
    return dr_archive_put(w, s.schema, s.item, s.count, err);
}

static inline struct dr_archive_known acked(uint64_t frames, uint64_t bytes)
{
    return (struct dr_archive_known){.frames = frames, .bytes = bytes, .context = context};
}

static inline enum dr_code open_writer(struct dr_archive_known known, struct dr_archive_writer **w,
                                       struct dr_err *err)
{
    return dr_archive_open(&location, &known, DR_ARCHIVE_REFUSE_DAMAGE, w, err);
}

static inline struct dr_archive_reader *open_reader(struct dr_archive_known known)
{
    struct dr_archive_reader *r = nullptr;
    assert_int_equal(dr_archive_read_open(&location, &known, &r, nullptr), DR_OK);
    return r;
}

static inline enum dr_code verify(struct dr_archive_known known)
{
    struct dr_archive_summary summary;
    return verify_archive(&location, &known, &summary, nullptr);
}

/* ---- images of a segment ---- */

struct image {
    char *data;
    size_t bytes;
    uint64_t begin[FRAMES], end[FRAMES]; /* of each frame */
};

static inline void load(struct image *image)
{
    struct dr_err err = {};
    assert_int_equal(dr_file_load(segment, IMAGE_BYTES_MAX, &image->data, &image->bytes, &err),
                     DR_OK);
}

static inline void store(const void *data, size_t bytes)
{
    FILE *f = fopen(segment, "wb");
    assert_non_null(f);
    assert_int_equal(fwrite(data, 1, bytes, f), bytes);
    assert_int_equal(fclose(f), 0);
}

static inline uint64_t bytes_of(const char *path)
{
    struct stat info;
    return stat(path, &info) == 0 ? (uint64_t)info.st_size : UINT64_MAX;
}

static inline void assert_stored(const void *data, size_t bytes)
{
    struct image now;
    load(&now);
    assert_int_equal(now.bytes, bytes);
    assert_memory_equal(now.data, data, bytes);
    dr_free(now.data);
}

/* Each frame is followed by a note that it was deleted, and the last note by a seal. */
static inline void make_image(struct image *image)
{
    struct dr_archive_writer *w = nullptr;
    (void)unlink(segment);
    assert_int_equal(open_writer(acked(0, 0), &w, nullptr), DR_OK);
    for (uint64_t n = 0; n < FRAMES; n++) {
        image->begin[n] = bytes_of(segment);
        assert_int_equal(put_sample(w, n, nullptr), DR_OK);
        image->end[n] = dr_archive_length(w);
        dr_archive_note_all(w, n, DR_ARCHIVE_CERTAIN, DR_ARCHIVE_DELETED);
    }
    dr_archive_close(w);
    load(image);
}

/* The same frames in format 1, for an operation without a uid. */
static inline void make_old_image(struct image *image)
{
    char op_folder[sizeof segment];
    uint8_t *data = dr_calloc(1, IMAGE_BYTES_MAX);
    size_t at = old_put_header(data, context);
    const uint64_t seed = dr_get_le(data + at - 8, 8);
    for (uint64_t n = 0; n < FRAMES; n++) {
        struct sample s;
        uint8_t raw[sizeof s];
        make_sample(n, &s);
        const size_t raw_bytes = put_items(raw, s.item, s.count);
        const size_t packed = ZSTD_compress(data + at + OLD_HEADER_BYTES, 1024, raw, raw_bytes, 1);
        image->begin[n] = at;
        at += old_put_frame(data + at, seed, n, s.count, raw_bytes, packed);
        image->end[n] = at;
    }
    image->data = (char *)data;
    image->bytes = at;
    location.op_uid[0] = '\0';
    (void)snprintf(op_folder, sizeof op_folder, DR_ARCHIVE_FOLDER, folder, location.op_id);
    assert_int_equal(dr_dir_make(op_folder, nullptr), DR_OK);
    store(data, at);
}

/* Reads all frames, of which each must be right or damaged. Returns the right ones as bits. */
static inline unsigned read_right_frames(struct dr_archive_known known, uint64_t frames)
{
    struct dr_archive_reader *r = open_reader(known);
    unsigned right = 0;
    assert_int_equal(dr_archive_frame_count(r), frames);
    for (uint64_t n = frames; n-- > 0;) {
        struct dr_err err = {};
        const struct dr_archive_item *item = nullptr;
        uint64_t count = 0;
        enum dr_code rc = dr_archive_read(r, n, &item, &count, &err);
        if (rc == DR_OK) {
            assert_true(is_sample(n, item, count));
            right |= 1U << n;
        } else {
            assert_int_equal(rc, DR_CORRUPT);
            assert_null(item);
            assert_has(err.msg, segment);
        }
    }
    dr_archive_read_close(r);
    return right;
}

static inline void assert_holds(uint64_t frames)
{
    struct dr_archive_summary summary;
    assert_int_equal(read_right_frames(acked(0, 0), frames), (1U << frames) - 1);
    assert_int_equal(verify_archive(&location, &(struct dr_archive_known){}, &summary, nullptr),
                     DR_OK);
    assert_int_equal(summary.torn_bytes, 0);
}

#define EACH(name) cmocka_unit_test_setup_teardown(name, make_folder, remove_folder)
