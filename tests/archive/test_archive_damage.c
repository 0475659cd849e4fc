/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The promises of archive/ on damage and mix-ups, in both formats: damage costs only what it hits,
 * nothing but a torn tail is cut off, and another operation's segment is left alone. */
#include "archive/archive_sample.h"
#include "archive/writer/writer.h"

enum { ALL = (1U << FRAMES) - 1, FORMATS = 2 };

static void (*const make[FORMATS])(struct image *) = {make_image, make_old_image};

/* The frames that have no byte from `from` up to `upto`, as bits. */
static unsigned frames_outside(const struct image *image, uint64_t from, uint64_t upto)
{
    unsigned bits = 0;
    for (unsigned n = 0; n < FRAMES; n++) {
        bits |= image->end[n] <= from || image->begin[n] >= upto ? 1U << n : 0;
    }
    return bits;
}

/* A writer that refuses damage changes nothing. One that accepts it appends, and loses nothing. */
static void assert_goes_on(const struct image *image, const char *data, size_t bytes,
                           unsigned right)
{
    const struct dr_archive_known known = acked(FRAMES, image->bytes);
    struct dr_archive_writer *w = nullptr;
    struct image now;
    if (right != ALL) {
        assert_int_equal(open_writer(known, &w, nullptr), DR_CORRUPT);
        assert_stored(data, bytes);
    }
    assert_int_equal(dr_archive_open(&location, &known, DR_ARCHIVE_ACCEPT_DAMAGE, &w, nullptr),
                     DR_OK);
    assert_int_equal(put_sample(w, FRAMES, nullptr), DR_OK);
    assert_true(dr_archive_length(w) > image->bytes);
    dr_archive_close(w);
    assert_int_equal(read_right_frames(acked(0, 0), FRAMES + 1) & right, right);
    assert_true((read_right_frames(known, FRAMES + 1) & 1U << FRAMES) != 0);
    load(&now);
    assert_memory_equal(now.data, data, bytes);
    dr_free(now.data);
}

static void a_flipped_bit_costs_only_its_frame(void **state)
{
    (void)state;
    for (int format = 0; format < FORMATS; format++) {
        struct image image;
        make[format](&image);
        const struct dr_archive_known known = acked(FRAMES, image.bytes);
        for (size_t bit = 0; bit < 8 * image.bytes; bit++) {
            const size_t at = bit / 8;
            const unsigned right = frames_outside(&image, at, at + 1);
            image.data[at] = (char)(image.data[at] ^ 1 << bit % 8);
            store(image.data, image.bytes);
            assert_int_equal(verify(known), DR_CORRUPT);
            assert_int_equal(read_right_frames(known, FRAMES), right);
            if (bit % 8 == at % 8) {
                assert_goes_on(&image, image.data, image.bytes, right);
            }
            image.data[at] = (char)(image.data[at] ^ 1 << bit % 8);
        }
        dr_free(image.data);
    }
}

static void a_damaged_frame_has_its_right_count_or_none(void **state)
{
    (void)state;
    for (int format = 0; format < FORMATS; format++) {
        struct image image;
        make[format](&image);
        for (uint64_t at = image.begin[1]; at < image.end[1]; at++) {
            image.data[at] ^= 1;
            store(image.data, image.bytes);
            struct dr_archive_reader *r = open_reader(acked(FRAMES, image.bytes));
            const uint64_t count = dr_archive_frame_at(r, 1).count;
            const bool may_be_lost =
                make[format] == make_old_image && at < image.begin[1] + OLD_HEADER_BYTES;
            assert_true(count == 4 || (count == 0 && may_be_lost));
            dr_archive_read_close(r);
            image.data[at] ^= 1;
        }
        dr_free(image.data);
    }
}

static void a_lost_tail_shows_as_damaged_frames(void **state)
{
    (void)state;
    for (int format = 0; format < FORMATS; format++) {
        struct image image;
        make[format](&image);
        for (size_t bytes = 0; bytes < image.bytes; bytes++) {
            const unsigned right = frames_outside(&image, bytes, image.bytes);
            store(image.data, bytes);
            assert_int_equal(verify(acked(FRAMES, image.bytes)), DR_CORRUPT);
            assert_int_equal(read_right_frames(acked(FRAMES, image.bytes), FRAMES), right);
            assert_goes_on(&image, image.data, bytes, right);
        }
        dr_free(image.data);
    }
}

static void a_tail_that_a_crash_has_torn_is_cut_off(void **state)
{
    (void)state;
    for (int format = 0; format < FORMATS; format++) {
        struct image image;
        make[format](&image);
        for (size_t bytes = 0; bytes <= image.bytes; bytes++) {
            struct dr_archive_writer *w = nullptr;
            const uint64_t frames =
                (uint64_t)__builtin_popcount(frames_outside(&image, bytes, image.bytes));
            store(image.data, bytes);
            assert_int_equal(verify(acked(0, 0)), DR_OK);
            assert_int_equal(open_writer(acked(0, 0), &w, nullptr), DR_OK);
            assert_int_equal(put_sample(w, frames, nullptr), DR_OK);
            dr_archive_close(w);
            assert_holds(frames + 1);
        }
        dr_free(image.data);
    }
}

/* Even if the queue, which may be from a backup, has acknowledged nothing. */
static void damage_before_a_whole_frame_is_never_cut_off(void **state)
{
    (void)state;
    for (int format = 0; format < FORMATS; format++) {
        struct image image;
        struct dr_archive_writer *w = nullptr;
        make[format](&image);
        for (size_t from = 0; from < image.begin[1]; from += 7) {
            const size_t upto = (size_t)image.end[1] - 9;
            const unsigned right = frames_outside(&image, from, upto);
            char *copy = dr_memdup(image.data, image.bytes);
            memset(copy + from, 0x5a, upto - from);
            store(copy, image.bytes);
            assert_int_equal(open_writer(acked(0, 0), &w, nullptr), DR_CORRUPT);
            assert_stored(copy, image.bytes);
            assert_int_equal(read_right_frames(acked(0, 0), FRAMES), right);
            memcpy(copy + from, image.data + upto, image.bytes - upto); /* the bytes are gone */
            store(copy, image.bytes - (upto - from));
            assert_int_equal(read_right_frames(acked(FRAMES, image.bytes), FRAMES), right);
            dr_free(copy);
        }
        dr_free(image.data);
    }
}

static void a_frame_that_is_there_twice_is_read_once(void **state)
{
    (void)state;
    struct image image;
    make_image(&image);
    const size_t first = (size_t)(image.end[0] - image.begin[0]);
    image.data = dr_realloc(image.data, image.bytes + first);
    memcpy(image.data + image.bytes, image.data + image.begin[0], first);
    store(image.data, image.bytes + first);
    assert_int_equal(read_right_frames(acked(0, 0), FRAMES), ALL);
    assert_int_equal(verify(acked(0, 0)), DR_CORRUPT);
    dr_free(image.data);
}

static void a_frame_far_after_damage_is_found(void **state)
{
    (void)state;
    constexpr size_t WINDOW_BYTES = 64 * 1024;
    struct image image;
    make_image(&image);
    const size_t head = (size_t)image.begin[2];
    char *copy = dr_malloc(image.bytes + 2 * WINDOW_BYTES);
    for (size_t gap = WINDOW_BYTES - 6; gap < WINDOW_BYTES + 6;
         gap++) { /* across the search's border */
        memcpy(copy, image.data, head);
        memset(copy + head, 0xF7, gap);
        memcpy(copy + head + gap, image.data + head, image.bytes - head);
        store(copy, image.bytes + gap);
        assert_int_equal(read_right_frames(acked(0, 0), FRAMES), ALL);
        assert_int_equal(verify(acked(0, 0)), DR_CORRUPT);
    }
    dr_free(copy);
    dr_free(image.data);
}

static void rows_that_hold_a_segment_are_not_frames(void **state)
{
    (void)state;
    struct image inner;
    struct image outer;
    struct dr_archive_writer *w = nullptr;
    make_image(&inner);
    location.step_id++;
    (void)dr_archive_path(&location, segment, sizeof segment);
    make_image(&outer);
    const size_t head = (size_t)outer.begin[1] - 1; /* a torn record, with such a row after it */
    outer.data = dr_realloc(outer.data, head + inner.bytes);
    memcpy(outer.data + head - 1, inner.data, inner.bytes);
    store(outer.data, head - 1 + inner.bytes);
    assert_int_equal(open_writer(acked(0, 0), &w, nullptr), DR_OK);
    dr_archive_close(w);
    assert_holds(1);
    dr_free(outer.data);
    dr_free(inner.data);
}

static void a_missing_segment_has_only_damaged_frames(void **state)
{
    (void)state;
    struct dr_err err = {};
    struct dr_archive_writer *w = nullptr;
    assert_int_equal(open_writer(acked(2, 1000), &w, &err), DR_CORRUPT);
    assert_has(err.msg, segment);
    assert_int_equal(bytes_of(segment), UINT64_MAX);
    assert_int_equal(read_right_frames(acked(2, 1000), 2), 0);
    assert_int_equal(verify(acked(2, 1000)), DR_CORRUPT);
    assert_holds(0);
}

static void a_header_torn_at_creation_is_written_anew(void **state)
{
    (void)state;
    struct image image;
    struct dr_archive_writer *w = nullptr;
    make_image(&image);
    char *zeros = dr_calloc(1, (size_t)image.begin[0]);
    store(zeros, (size_t)image.begin[0]);
    assert_int_equal(open_writer(acked(0, 0), &w, nullptr), DR_OK);
    dr_archive_close(w);
    assert_stored(image.data, (size_t)image.begin[0]);
    dr_free(zeros);
    dr_free(image.data);
}

static void a_newer_format_is_refused(void **state)
{
    (void)state;
    struct image image;
    struct dr_archive_writer *w = nullptr;
    make_image(&image);
    const size_t covered = (size_t)image.begin[0] - 8;
    image.data[8] = DR_ARCHIVE_VERSION + 1;
    dr_put_le((uint8_t *)image.data + covered, XXH3_64bits(image.data, covered), 8);
    store(image.data, image.bytes);
    assert_int_equal(open_writer(acked(0, 0), &w, nullptr), DR_UNSUPPORTED);
    assert_int_equal(verify(acked(0, 0)), DR_UNSUPPORTED);
    dr_free(image.data);
}

/* ---- identity ---- */

static void assert_foreign(const struct image *image, struct dr_archive_known known)
{
    struct dr_archive_writer *w = nullptr;
    store(image->data, image->bytes);
    assert_int_equal(verify(known), DR_CONFLICT);
    assert_int_equal(dr_archive_open(&location, &known, DR_ARCHIVE_ACCEPT_DAMAGE, &w, nullptr),
                     DR_CONFLICT);
    assert_stored(image->data, image->bytes);
}

static void a_segment_of_another_owner_is_left_alone(void **state)
{
    (void)state;
    struct image image;
    make_image(&image);
    const struct dr_archive_location own = location;
    struct dr_archive_location other[] = {own, own, own, own};
    other[0].installation[0]++;
    other[1].op_uid[0]++;
    other[2].op_uid[0] = '\0';
    other[3].step_id++;
    for (size_t i = 0; i < sizeof other / sizeof other[0]; i++) {
        location = other[i];
        (void)dr_archive_path(&location, segment, sizeof segment);
        assert_foreign(&image, acked(0, 0));
        assert_int_equal(dr_archive_discard(&location, nullptr), DR_CONFLICT);
        if (i > 0) { /* the records name their owner too */
            image.data[20] ^= 1;
            assert_foreign(&image, acked(0, 0));
            assert_int_equal(dr_archive_discard(&location, nullptr), DR_CONFLICT);
            image.data[20] ^= 1;
        }
    }
    dr_free(image.data);
}

static void a_segment_of_format_1_is_known_by_its_context(void **state)
{
    (void)state;
    static const char *const same[] = {"{\"store\":\"sqlite:/moved/x.db?busy=1\"}",
                                       "{\"collection\":\"acme.orders\",\"node\":\"n\"}"};
    static const char *const others[] = {"{\"store\":\"sqlite:/a/y.db\"}",
                                         "{\"store\":\"redis://x.db\"}",
                                         "{\"collection\":\"acme.users\"}"};
    struct image image;
    make_old_image(&image);
    for (size_t i = 0; i < sizeof same / sizeof same[0]; i++) {
        assert_int_equal(verify((struct dr_archive_known){.context = same[i]}), DR_OK);
    }
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        assert_foreign(&image, (struct dr_archive_known){.context = others[i]});
    }
    assert_foreign(&image, acked(2, image.end[1] - 1)); /* another file of that table */
    location.op_uid[0] = 'a';
    assert_foreign(&image, acked(0, 0));
    image.data[20] ^= 1;
    assert_foreign(&image, acked(0, 0));
    dr_free(image.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        EACH(a_flipped_bit_costs_only_its_frame),
        EACH(a_damaged_frame_has_its_right_count_or_none),
        EACH(a_lost_tail_shows_as_damaged_frames),
        EACH(a_tail_that_a_crash_has_torn_is_cut_off),
        EACH(damage_before_a_whole_frame_is_never_cut_off),
        EACH(a_frame_that_is_there_twice_is_read_once),
        EACH(a_frame_far_after_damage_is_found),
        EACH(rows_that_hold_a_segment_are_not_frames),
        EACH(a_missing_segment_has_only_damaged_frames),
        EACH(a_header_torn_at_creation_is_written_anew),
        EACH(a_newer_format_is_refused),
        EACH(a_segment_of_another_owner_is_left_alone),
        EACH(a_segment_of_format_1_is_known_by_its_context),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
