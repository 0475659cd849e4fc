/* SPDX-License-Identifier: Apache-2.0 */
/* labels: quick tsan threads=src/archive/remote/request.c */
/* Segments in a bucket: which pieces count, writers that overlap, and reading ahead. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "archive/manifest.h"
#include "archive/remote/remote_private.h"
#include "archive/writer/writer.h"
#include "base/str.h"
#include "s3_server.h"

#define COUNT(array) (sizeof(array) / sizeof(array)[0])
#define SEGMENT "op-1/step-1.dra"

/* "ATTEMPT:FROM-END ... =BYTES" of the pieces that count. They are given in the order of names. */
static void expect_map(const struct remote_piece *piece, size_t count, const char *wanted)
{
    char key[8][REMOTE_KEY_BYTES];
    struct remote_object object[8] = {};
    struct remote_map map;
    struct dr_str text = {};
    for (size_t i = 0; i < count; i++) {
        object[i].name = piece[i].upto == UINT64_MAX
                             ? remote_claim_key("s.dra/", piece[i].attempt, key[i])
                             : remote_piece_key("s.dra/", &piece[i], key[i]);
    }
    remote_map_make(object, count, &map);
    for (size_t i = 0; i < map.count; i++) {
        dr_str_addf(&text, "%d:%d-%d ", (int)map.at[i].attempt, (int)map.at[i].from,
                    (int)map.at[i].end);
    }
    dr_str_addf(&text, "=%d", (int)map.bytes);
    assert_string_equal(dr_str_text(&text), wanted);
    dr_str_fini(&text);
    dr_free(map.at);
}

static void test_a_gap_is_a_torn_tail_unless_it_was_acknowledged(void **state)
{
    const struct remote_piece piece[] = {
        {1, 0, 10, 0, 0, 0, 0, 0}, {1, 20, 30, 10, 0, 0, 0, 0}, {1, 30, 40, 30, 0, 0, 0, 0}};
    expect_map(piece, 2, "1:0-10 =10");
    expect_map(piece, 3, "1:0-10 1:20-30 1:30-40 =40");
}

static void test_late_pieces_and_claims_hide_nothing(void **state)
{
    /* Attempt 3 saw both pieces of 1 and none of 2. Attempt 4 lost its lease after its claim. */
    const struct remote_piece piece[] = {
        {1, 0, 10, 0, 0, 0, 0, 0},        {1, 10, 20, 10, 0, 0, 0, 0},
        {1, 20, 90, 10, 0, 0, 0, 0},      {2, 10, 15, 10, 1, 10, 0, 0},
        {3, 20, 20, 20, 1, 20, 0, 0},     {3, 20, 30, 20, 1, 20, 0, 0},
        {4, 0, UINT64_MAX, 0, 0, 0, 0, 0}};
    expect_map(piece, 5, "1:0-10 1:10-20 =20");
    expect_map(piece, COUNT(piece), "1:0-10 1:10-20 3:20-30 =30");
}

static struct dr_archive_location new_place(void)
{
    static int number;
    struct dr_archive_location location = {.op_id = 1, .step_id = 1};
    (void)snprintf(location.installation, sizeof location.installation, "%032d", 1);
    (void)snprintf(location.op_uid, sizeof location.op_uid, "%032d", ++number);
    location.repository = dr_remote_repository("s3://drover/a b", &location);
    return location;
}

static struct dr_appender *open_segment(const struct dr_repository *r)
{
    struct dr_appender *a = nullptr;
    assert_int_equal(r->ops->open(r, SEGMENT, true, &a, nullptr), DR_OK);
    return a;
}

static void write_text(struct dr_appender *a, const char *text)
{
    assert_int_equal(remote_append(a, text, strlen(text), nullptr), DR_OK);
    assert_int_equal(remote_sync(a, nullptr), DR_OK);
}

static void expect_bytes(const struct dr_repository *r, const char *wanted, size_t bytes)
{
    char data[64];
    size_t got = 0;
    assert_int_equal(r->ops->get(r, SEGMENT, 0, data, sizeof data, &got, nullptr), DR_OK);
    assert_int_equal(got, bytes);
    assert_memory_equal(data, wanted, bytes);
}

static enum dr_code say_lost(void *arg, struct dr_err *err)
{
    return dr_fail(err, DR_LOST, "lost");
}

static void ignore_wait(void *arg, const char *reason)
{
}

static void test_an_old_holder_changes_nothing(void **state)
{
    const struct dr_repository r = new_place().repository;
    struct dr_remote_watcher stale = {.still_mine = say_lost, .tell_wait = ignore_wait};
    struct dr_appender *late = nullptr;
    struct dr_appender *old = open_segment(&r);
    write_text(old, "one ");
    struct dr_appender *new = open_segment(&r);
    write_text(old, "late and long");
    write_text(new, "two ");
    write_text(old, "later");
    dr_remote_watch(&stale);
    assert_int_equal(r.ops->open(&r, SEGMENT, true, &late, nullptr), DR_LOST);
    assert_int_equal(r.ops->remove(&r, SEGMENT, nullptr), DR_LOST);
    dr_remote_watch(nullptr);
    write_text(new, "three");
    expect_bytes(&r, "one two three", 13);

    assert_int_equal(r.ops->remove(&r, SEGMENT, nullptr), DR_OK);
    struct dr_appender *anew = open_segment(&r);
    write_text(anew, "anew");
    write_text(new, "last");
    expect_bytes(&r, "anew", 4);
    remote_close(old);
    remote_close(new);
    remote_close(anew);
}

static void test_a_segment_is_cut_and_filled_up(void **state)
{
    const struct dr_repository r = new_place().repository;
    struct dr_appender *a = nullptr;
    assert_int_equal(r.ops->open(&r, SEGMENT, false, &a, nullptr), DR_NOT_FOUND);
    a = open_segment(&r);
    write_text(a, "abc");
    assert_int_equal(remote_resize(a, 1, nullptr), DR_OK);
    assert_int_equal(remote_resize(a, 2, nullptr), DR_OK);
    write_text(a, "d");
    remote_close(a);
    expect_bytes(&r, "a\0d", 3);
}

constexpr int FRAMES = 40;
constexpr size_t VALUE_BYTES = 40000;

/* Frames differ in size and do not compress. */
static uint32_t fill_value(uint64_t n, uint8_t value[VALUE_BYTES])
{
    uint64_t x = n + 1;
    for (size_t i = 0; i < VALUE_BYTES; i++) {
        x = x * 6364136223846793005U + 1442695040888963407U;
        value[i] = (uint8_t)(x >> 56);
    }
    return n % 3 == 0 ? 10 : VALUE_BYTES;
}

static void test_overlapping_uploads_are_read_in_both_directions(void **state)
{
    static uint8_t value[VALUE_BYTES];
    const struct dr_archive_location location = new_place();
    const struct dr_archive_known none = {};
    struct dr_archive_writer *w = nullptr;
    struct dr_archive_reader *r = nullptr;
    struct dr_archive_objects left = {};
    assert_int_equal(dr_archive_open(&location, &none, DR_ARCHIVE_REFUSE_DAMAGE, &w, nullptr),
                     DR_OK);
    dr_remote_set_wait(w, DR_REMOTE_LATER);
    for (uint64_t n = 0; n < FRAMES; n++) {
        const struct dr_archive_item item = {
            .key = "k", .key_len = 1, .value = value, .value_len = fill_value(n, value)};
        assert_int_equal(dr_archive_put(w, nullptr, &item, 1, nullptr), DR_OK);
        dr_archive_note_all(w, n, DR_ARCHIVE_CERTAIN, DR_ARCHIVE_DELETED);
    }
    dr_archive_close(w);

    assert_int_equal(dr_archive_read_open(&location, &none, &r, nullptr), DR_OK);
    assert_int_equal(dr_archive_frame_count(r), FRAMES);
    for (uint64_t turn = 0; turn < 2 * FRAMES; turn++) {
        const uint64_t n = turn < FRAMES ? FRAMES - 1 - turn : turn - FRAMES;
        const struct dr_archive_item *item = nullptr;
        uint64_t count = 0;
        assert_int_equal(dr_archive_read(r, n, &item, &count, nullptr), DR_OK);
        assert_int_equal(item->value_len, fill_value(n, value));
        assert_memory_equal(item->value, value, item->value_len);
        assert_int_equal(item->outcome, DR_ARCHIVE_DELETED);
    }
    dr_archive_read_close(r);
    assert_int_equal(dr_archive_remove(&location, nullptr, nullptr), DR_OK);
    assert_int_equal(dr_archive_list_segments(&location, &left, nullptr), DR_OK);
    assert_int_equal(left.count, 0);
}

int main(void)
{
    const struct CMUnitTest pure[] = {
        cmocka_unit_test(test_a_gap_is_a_torn_tail_unless_it_was_acknowledged),
        cmocka_unit_test(test_late_pieces_and_claims_hide_nothing)};
    const struct CMUnitTest real[] = {
        cmocka_unit_test(test_an_old_holder_changes_nothing),
        cmocka_unit_test(test_a_segment_is_cut_and_filled_up),
        cmocka_unit_test(test_overlapping_uploads_are_read_in_both_directions)};
    int failed = cmocka_run_group_tests(pure, nullptr, nullptr);
    if (s3_server_is_available()) {
        failed += cmocka_run_group_tests(real, s3_server_start, s3_server_stop);
    }
    return failed;
}
