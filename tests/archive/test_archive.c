/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The promises of archive/: what was acknowledged is read back exactly, a put that fails or dies
 * leaves no trace. Each test is named for one; damage has a file of its own. */
#include <sys/wait.h>

#include "archive/archive_sample.h"

#include "archive/manifest.h"
#include "archive/writer/writer.h"

/* ---- reading back ---- */

static void frames_are_read_back_exactly_with_their_schemas(void **state)
{
    (void)state;
    struct image image;
    const struct dr_archive_item *item = nullptr;
    uint64_t count = 0;
    make_image(&image);
    struct dr_archive_reader *r = open_reader(acked(FRAMES, image.bytes));
    assert_string_equal(dr_archive_context(r), context);
    assert_int_equal(dr_archive_frame_count(r), FRAMES);
    for (uint64_t n = FRAMES; n-- > 0;) { /* backwards, as an undo reads */
        struct sample s;
        make_sample(n, &s);
        assert_int_equal(dr_archive_read(r, n, &item, &count, nullptr), DR_OK);
        assert_true(is_sample(n, item, count));
        assert_string_equal(dr_archive_schema(r), s.schema);
        struct dr_archive_frame frame = dr_archive_frame_at(r, n);
        assert_int_equal(frame.offset, image.begin[n]);
        assert_int_equal(frame.offset + frame.bytes, image.end[n]);
        assert_int_equal(frame.count, count);
        assert_int_equal(frame.deleted, count);
    }
    assert_int_equal(dr_archive_read(r, FRAMES, &item, &count, nullptr), DR_NOT_FOUND);
    assert_int_equal(dr_archive_summary(r).items, 3 + 4 + 5);
    assert_int_equal(dr_archive_summary(r).bytes, image.bytes);
    dr_archive_read_close(r);
    assert_int_equal(verify(acked(FRAMES, image.bytes)), DR_OK);
    dr_free(image.data);
}

static void reopening_appends_after_what_is_there(void **state)
{
    (void)state;
    uint64_t length = 0;
    for (uint64_t i = 0; i < 10; i++) {
        struct dr_archive_writer *w = nullptr;
        assert_int_equal(open_writer(acked(i, length), &w, nullptr), DR_OK);
        assert_int_equal(dr_archive_frames(w), i);
        assert_int_equal(put_sample(w, i, nullptr), DR_OK);
        length = dr_archive_length(w);
        dr_archive_close(w);
    }
    assert_int_equal(bytes_of(segment), length + SEAL_BYTES);
    assert_holds(10);
}

static void frames_that_were_not_acknowledged_stay(void **state)
{
    (void)state;
    struct image image;
    make_image(&image);
    for (size_t i = 0; i <= FRAMES; i++) {
        struct dr_archive_writer *w = nullptr;
        assert_int_equal(open_writer(acked(i, i == 0 ? 0 : image.end[i - 1]), &w, nullptr), DR_OK);
        assert_int_equal(dr_archive_frames(w), FRAMES);
        dr_archive_close(w);
        assert_stored(image.data, image.bytes);
    }
    dr_free(image.data);
}

static void new_frames_follow_those_of_format_1(void **state)
{
    (void)state;
    struct image image;
    struct dr_archive_writer *w = nullptr;
    make_old_image(&image);
    assert_int_equal(open_writer(acked(FRAMES, image.bytes), &w, nullptr), DR_OK);
    assert_int_equal(put_sample(w, FRAMES, nullptr), DR_OK);
    dr_archive_close(w);
    assert_holds(FRAMES + 1);
    struct dr_archive_reader *r = open_reader(acked(0, 0));
    for (uint64_t n = FRAMES + 1; n-- > 0;) {
        const struct dr_archive_item *item = nullptr;
        uint64_t count = 0;
        assert_int_equal(dr_archive_read(r, n, &item, &count, nullptr), DR_OK);
        assert_int_equal(dr_archive_schema(r) != nullptr, n == FRAMES);
        assert_int_equal(item[0].outcome, DR_ARCHIVE_UNKNOWN);
    }
    dr_archive_read_close(r);
    dr_free(image.data);
}

/* One letter for each item: Deleted, Stayed, in lower case if probable, and ? if unknown. */
static void assert_outcomes(uint64_t n, const char *wanted)
{
    char letters[ITEMS_MAX + 1] = "";
    const struct dr_archive_item *item = nullptr;
    uint64_t count = 0;
    struct dr_archive_reader *r = open_reader(acked(0, 0));
    assert_int_equal(dr_archive_read(r, n, &item, &count, nullptr), DR_OK);
    for (uint64_t i = 0; i < count; i++) {
        letters[i] =
            item[i].outcome != DR_ARCHIVE_UNKNOWN ? "?DS"[item[i].outcome] : "?ds"[item[i].guess];
    }
    assert_string_equal(letters, wanted);
    dr_archive_read_close(r);
}

static void a_guess_never_replaces_a_certain_outcome(void **state)
{
    (void)state;
    const struct dr_archive_item marks[] = {{.outcome = DR_ARCHIVE_DELETED},
                                            {.outcome = DR_ARCHIVE_STAYED},
                                            {.outcome = DR_ARCHIVE_DELETED}};
    struct dr_archive_writer *w = nullptr;
    assert_int_equal(open_writer(acked(0, 0), &w, nullptr), DR_OK);
    assert_int_equal(put_sample(w, 0, nullptr), DR_OK);
    assert_int_equal(put_sample(w, 1, nullptr), DR_OK);
    assert_outcomes(0, "???");
    dr_archive_note(w, 0, DR_ARCHIVE_PROBABLE, marks, 3);
    assert_outcomes(0, "dsd");
    dr_archive_note(w, 0, DR_ARCHIVE_CERTAIN, marks, 3);
    dr_archive_note_all(w, 0, DR_ARCHIVE_PROBABLE, DR_ARCHIVE_STAYED);
    assert_outcomes(0, "DSD");
    assert_outcomes(1, "????");
    dr_archive_note_all(w, 1, DR_ARCHIVE_CERTAIN, DR_ARCHIVE_STAYED);
    assert_outcomes(1, "SSSS");
    dr_archive_close(w);
    assert_holds(2);
}

static void a_note_costs_one_write_and_is_not_acknowledged(void **state)
{
    (void)state;
    struct dr_archive_writer *w = nullptr;
    assert_int_equal(open_writer(acked(0, 0), &w, nullptr), DR_OK);
    assert_int_equal(put_sample(w, 0, nullptr), DR_OK);
    const uint64_t length = dr_archive_length(w);
    (void)dr_fault_io_at(1);
    dr_archive_note_all(w, 0, DR_ARCHIVE_CERTAIN, DR_ARCHIVE_DELETED);
    assert_outcomes(0, "???");
    (void)dr_fault_io_at(0);
    dr_archive_note_all(w, 0, DR_ARCHIVE_CERTAIN, DR_ARCHIVE_DELETED);
    assert_int_equal(dr_fault_io_at(0), 1);
    assert_int_equal(dr_archive_length(w), length);
    dr_archive_seal(w);
    assert_int_equal(dr_archive_length(w), bytes_of(segment));
    dr_archive_close(w);
    assert_outcomes(0, "DDD");
}

static void a_large_batch_is_read_back(void **state)
{
    (void)state;
    constexpr int COUNT = 20000;
    constexpr size_t BYTES = 300;
    struct dr_archive_item *item = dr_calloc(COUNT, sizeof *item);
    uint8_t *bytes = dr_malloc((size_t)COUNT * BYTES);
    assert_non_null(item);
    assert_non_null(bytes);
    uint64_t random = 1;
    for (size_t i = 0; i < (size_t)COUNT * BYTES; i++) { /* does not compress */
        random = random * 6364136223846793005u + 1442695040888963407u;
        bytes[i] = (uint8_t)(random >> 56);
    }
    for (size_t i = 0; i < COUNT; i++) {
        item[i] = (struct dr_archive_item){
            .key = bytes + i * BYTES, .key_len = 9, .value = bytes + i * BYTES, .value_len = BYTES};
    }
    struct dr_err err = {};
    struct dr_archive_writer *w = nullptr;
    assert_int_equal(open_writer(acked(0, 0), &w, &err), DR_OK);
    assert_int_equal(dr_archive_put(w, nullptr, item, COUNT, &err), DR_OK);
    assert_true(dr_archive_length(w) > (uint64_t)COUNT * BYTES);
    dr_archive_close(w);
    struct dr_archive_reader *r = open_reader(acked(0, 0));
    const struct dr_archive_item *got = nullptr;
    uint64_t count = 0;
    assert_int_equal(dr_archive_read(r, 0, &got, &count, &err), DR_OK);
    assert_int_equal(count, COUNT);
    for (size_t i = 0; i < COUNT; i++) {
        assert_int_equal(got[i].key_len, 9);
        assert_int_equal(got[i].value_len, BYTES);
        assert_memory_equal(got[i].key, item[i].key, 9);
        assert_memory_equal(got[i].value, item[i].value, BYTES);
    }
    dr_archive_read_close(r);
    dr_free(item);
    dr_free(bytes);
}

static void a_warm_writer_grows_no_buffer(void **state)
{
    (void)state;
    struct dr_err err = {};
    struct dr_archive_writer *w = nullptr;
    assert_int_equal(open_writer(acked(0, 0), &w, &err), DR_OK);
    assert_int_equal(put_sample(w, 2, &err), DR_OK);
    (void)dr_mem_fail_at(0);
    for (uint64_t i = 0; i < 20; i++) {
        assert_int_equal(put_sample(w, i, &err), DR_OK);
    }
    assert_int_equal(dr_mem_fail_at(0), 0);
    dr_archive_close(w);
}

/* ---- failures of a put ---- */

static void a_failed_put_leaves_the_file_as_it_was(void **state)
{
    (void)state;
    static const struct {
        const char *spec;
        enum dr_code code;
    } rows[] = {
        {"archive.put.begun=error", DR_IO},   {"archive.put.half=error", DR_IO},
        {"archive.put.written=error", DR_IO}, {"archive.put.begun=full", DR_FULL},
        {"archive.put.half=full", DR_FULL},   {"archive.put.written=full", DR_FULL},
    };
    struct dr_err err = {};
    struct dr_archive_writer *w = nullptr;
    assert_int_equal(open_writer(acked(0, 0), &w, &err), DR_OK);
    for (uint64_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint64_t before = dr_archive_length(w);
        dr_fault_arm(rows[i].spec);
        assert_int_equal(put_sample(w, i, &err), rows[i].code);
        assert_int_equal(dr_archive_length(w), before);
        assert_int_equal(bytes_of(segment), before);
        assert_int_equal(put_sample(w, i, &err), DR_OK);
        assert_int_equal(bytes_of(segment), dr_archive_length(w));
    }
    dr_fault_arm(nullptr);
    dr_archive_close(w);
    assert_holds(sizeof rows / sizeof rows[0]);
}

static void a_kill_at_any_point_loses_no_acknowledged_frame(void **state)
{
    (void)state;
    static const struct {
        const char *spec;
        uint64_t frames; /* whole ones afterwards; one was acknowledged before */
    } rows[] = {
        {"archive.put.begun=kill", 1},
        {"archive.put.half=kill", 1},
        {"archive.put.written=kill", 2},
        {"archive.put.synced=kill", 2},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct dr_err err = {};
        struct dr_archive_writer *w = nullptr;
        (void)unlink(segment);
        assert_int_equal(open_writer(acked(0, 0), &w, &err), DR_OK);
        assert_int_equal(put_sample(w, 0, &err), DR_OK);
        const struct dr_archive_known known = acked(1, dr_archive_length(w));
        dr_archive_close(w);
        pid_t child = fork();
        assert_true(child >= 0);
        if (child == 0) {
            dr_fault_arm(rows[i].spec);
            enum dr_code rc = open_writer(known, &w, nullptr);
            rc = rc == DR_OK ? put_sample(w, 1, nullptr) : rc;
            _exit(rc == DR_OK ? 0 : 1); /* must not be reached */
        }
        int status = 0;
        assert_int_equal(waitpid(child, &status, 0), child);
        assert_true(WIFSIGNALED(status));
        assert_int_equal(open_writer(known, &w, &err), DR_OK);
        assert_true(dr_archive_length(w) >= known.bytes);
        dr_archive_close(w);
        assert_holds(rows[i].frames);
    }
}

/* Three puts with a failure somewhere, trying each twice; what was acknowledged must be there. */
static enum dr_code work_through(uint64_t *acked_frames, uint64_t *acked_bytes)
{
    struct dr_err err = {};
    struct dr_archive_writer *w = nullptr;
    enum dr_code first = open_writer(acked(0, 0), &w, &err);
    enum dr_code rc = first;
    if (rc != DR_OK) {
        assert_true(err.msg[0] != '\0');
        rc = open_writer(acked(0, 0), &w, &err);
    }
    assert_int_equal(rc, DR_OK);
    for (uint64_t i = 0; i < FRAMES; i++) {
        rc = put_sample(w, i, &err);
        if (rc != DR_OK) {
            first = rc;
            rc = put_sample(w, i, &err);
        }
        assert_int_equal(rc, DR_OK);
        *acked_frames = i + 1;
        *acked_bytes = dr_archive_length(w);
    }
    dr_archive_close(w);
    return first;
}

/* As work_through, but giving up at the first failure, as a worker that dies would. */
static enum dr_code work_until_failure(uint64_t *acked_frames, uint64_t *acked_bytes)
{
    struct dr_err err = {};
    struct dr_archive_writer *w = nullptr;
    *acked_frames = 0;
    *acked_bytes = 0;
    enum dr_code rc = open_writer(acked(0, 0), &w, &err);
    for (uint64_t i = 0; rc == DR_OK && i < FRAMES; i++) {
        rc = put_sample(w, i, &err);
        if (rc == DR_OK) {
            *acked_frames = i + 1;
            *acked_bytes = dr_archive_length(w);
        }
    }
    dr_archive_close(w);
    return rc;
}

static void fail_each(uint64_t (*arm)(uint64_t), enum dr_code expected)
{
    uint64_t n = 1;
    for (; n < LOOP_MAX; n++) {
        uint64_t frames = 0;
        uint64_t bytes = 0;
        (void)unlink(segment);
        (void)arm(n);
        enum dr_code rc = work_until_failure(&frames, &bytes);
        const bool has_failed = arm(0) >= n;
        struct dr_err err = {};
        struct dr_archive_writer *w = nullptr;
        assert_int_equal(open_writer(acked(frames, bytes), &w, &err), DR_OK);
        dr_archive_close(w);
        assert_holds(frames);

        (void)unlink(segment);
        (void)arm(n);
        enum dr_code again = work_through(&frames, &bytes);
        (void)arm(0);
        assert_int_equal(again, rc);
        assert_int_equal(frames, FRAMES);
        assert_true(bytes_of(segment) >= bytes);
        assert_holds(FRAMES);
        if (!has_failed) {
            break;
        }
        assert_true(rc == expected || rc == DR_OK); /* a seal may fail in silence */
    }
    assert_true(n > (expected == DR_NOMEM ? 1U : 5U) && n < LOOP_MAX);
}

static void any_failing_file_operation_is_survived(void **state)
{
    (void)state;
    fail_each(dr_fault_io_at, DR_IO);
}

static void any_failing_allocation_is_survived(void **state)
{
    (void)state;
    fail_each(dr_mem_fail_at, DR_NOMEM);
}

/* A put and the cut after it both fail: the handle must not append behind the leftover. */
static void a_leftover_is_cut_before_the_next_put(void **state)
{
    (void)state;
    struct dr_err err = {};
    struct dr_archive_writer *w = nullptr;
    assert_int_equal(open_writer(acked(0, 0), &w, &err), DR_OK);
    assert_int_equal(put_sample(w, 0, &err), DR_OK);
    dr_fault_arm("archive.put.half=error");
    (void)dr_fault_io_at(2); /* the header is written, cutting fails */
    assert_int_equal(put_sample(w, 1, &err), DR_IO);
    dr_fault_arm(nullptr);
    assert_true(bytes_of(segment) > dr_archive_length(w));
    (void)dr_fault_io_at(1); /* cutting fails once more */
    assert_int_equal(put_sample(w, 1, &err), DR_IO);
    (void)dr_fault_io_at(0);
    assert_int_equal(put_sample(w, 1, &err), DR_OK);
    assert_int_equal(bytes_of(segment), dr_archive_length(w));
    dr_archive_close(w);
    assert_holds(2);
}

static void reading_survives_any_failure(void **state)
{
    (void)state;
    struct image image;
    make_image(&image);
    assert_int_equal(truncate(segment, (off_t)image.end[2] - 1), 0);
    uint64_t (*const arm[])(uint64_t) = {dr_fault_io_at, dr_mem_fail_at};
    const enum dr_code expected[] = {DR_IO, DR_NOMEM};
    for (size_t k = 0; k < 2; k++) {
        uint64_t n = 1;
        for (; n < LOOP_MAX; n++) {
            struct dr_err err = {};
            struct dr_archive_reader *r = nullptr;
            (void)arm[k](n);
            enum dr_code rc =
                dr_archive_read_open(&location, &(struct dr_archive_known){}, &r, &err);
            for (uint64_t i = 0; rc == DR_OK && i < FRAMES - 1; i++) {
                const struct dr_archive_item *item = nullptr;
                uint64_t count = 0;
                rc = dr_archive_read(r, i, &item, &count, &err);
                assert_true(rc != DR_OK || is_sample(i, item, count));
            }
            dr_archive_read_close(r);
            if (rc == DR_OK) {
                rc = verify(acked(2, image.end[1]));
            }
            (void)arm[k](0);
            if (rc == DR_OK) {
                break;
            }
            assert_int_equal(rc, expected[k]);
        }
        assert_true(n > 5 && n < LOOP_MAX);
    }
    dr_free(image.data);
}

/* ---- limits and neighbours ---- */

static void a_segment_has_one_writer(void **state)
{
    (void)state;
    struct dr_err err = {};
    struct dr_archive_writer *first = nullptr;
    struct dr_archive_writer *second = nullptr;
    assert_int_equal(open_writer(acked(0, 0), &first, &err), DR_OK);
    assert_int_equal(open_writer(acked(0, 0), &second, &err), DR_BUSY);
    assert_null(second);
    dr_archive_close(first);
    assert_int_equal(open_writer(acked(0, 0), &second, &err), DR_OK);
    dr_archive_close(second);
    dr_archive_close(nullptr);
    dr_archive_read_close(nullptr);
}

static void what_does_not_fit_is_refused(void **state)
{
    (void)state;
    struct dr_err err = {};
    struct dr_archive_writer *w = nullptr;
    char *large = dr_malloc(65 * 1024 + 1);
    memset(large, 'x', 65 * 1024);
    large[65 * 1024] = '\0';
    assert_int_equal(open_writer((struct dr_archive_known){.context = large}, &w, &err), DR_INPUT);
    dr_free(large);
    assert_int_equal(open_writer(acked(0, 0), &w, &err), DR_OK);
    /* The lengths are looked at before the bytes. */
    struct dr_archive_item item = {
        .key = "k", .key_len = 1, .value = "v", .value_len = DR_ARCHIVE_FRAME_BYTES_MAX};
    assert_int_equal(dr_archive_put(w, nullptr, &item, 1, &err), DR_UNSUPPORTED);
    assert_has(err.msg, "batch_bytes_max");
    item.value_len = UINT32_MAX;
    assert_int_equal(dr_archive_put(w, nullptr, &item, 1, &err), DR_UNSUPPORTED);
    assert_int_equal(dr_archive_put(w, nullptr, &item, 0, &err), DR_INTERNAL);
    assert_int_equal(dr_archive_frames(w), 0);
    assert_int_equal(put_sample(w, 0, &err), DR_OK);
    dr_archive_close(w);
    assert_holds(1);
}

static void write_segment(int64_t op_id, const char *uid, int64_t step_id)
{
    struct image image;
    location.op_id = op_id;
    location.step_id = step_id;
    (void)snprintf(location.op_uid, sizeof location.op_uid, "%s", uid);
    (void)dr_archive_path(&location, segment, sizeof segment);
    make_image(&image);
    dr_free(image.data);
}

static size_t count_segments(void)
{
    struct dr_archive_objects found;
    assert_int_equal(dr_archive_list_segments(&location, &found, nullptr), DR_OK);
    dr_free(found.at);
    return found.count;
}

static void save_manifest(struct dr_archive_object *object)
{
    struct dr_manifest m = {.facts = json_pack("{s:s}", "note", "why"), .objects = {object, 1, 1}};
    assert_int_equal(dr_manifest_save(&location, &m, nullptr), DR_OK);
    json_decref(m.facts);
}

static void removing_takes_the_whole_folder_of_one_operation(void **state)
{
    (void)state;
    char path[sizeof segment];
    uint64_t bytes = 1;
    uint64_t sum = 0;
    assert_int_equal(dr_archive_remove(&location, &bytes, nullptr), DR_OK);
    assert_int_equal(bytes, 0);
    for (int64_t step = 1; step <= 3; step++) {
        write_segment(OP + 1, "ef", step);
        write_segment(OP, "abcd", step);
        sum += bytes_of(segment);
    }
    save_manifest(&(struct dr_archive_object){.id = 1});
    enum dr_code rc = DR_IO;
    uint64_t n = 1;
    for (; rc == DR_IO && n < LOOP_MAX; n++) { /* may fail anywhere, and is then repeated */
        (void)dr_fault_io_at(n);
        rc = dr_archive_remove(&location, &bytes, nullptr);
        (void)dr_fault_io_at(0);
        sum -= bytes;
    }
    assert_int_equal(rc, DR_OK);
    assert_true(n > 3);
    assert_int_equal(sum, 0);
    assert_int_equal(bytes_of(dr_archive_folder_path(&location, path, sizeof path)), UINT64_MAX);
    location.op_id = OP + 1;
    assert_int_equal(count_segments(), 3);
}

static void removing_leaves_what_belongs_to_another_operation(void **state)
{
    (void)state;
    struct dr_manifest m;
    write_segment(OP, "ef", 1);
    save_manifest(&(struct dr_archive_object){.id = 1});
    const struct dr_archive_location other = location;
    write_segment(OP, "abcd", 2);
    assert_int_equal(dr_archive_remove(&location, nullptr, nullptr), DR_OK);
    assert_int_equal(count_segments(), 1);
    assert_int_equal(dr_manifest_load(&location, &m, nullptr), DR_CONFLICT);
    dr_manifest_fini(&m);
    location = other;
    assert_holds(FRAMES);
}

/* ---- the manifest ---- */

static void a_seal_gives_the_totals_without_reading_the_frames(void **state)
{
    (void)state;
    struct image image;
    struct dr_archive_summary summary;
    make_image(&image);
    for (size_t cut = 0; cut <= SEAL_BYTES; cut += SEAL_BYTES) { /* with its seal, then without */
        struct dr_archive_object object = {.id = STEP};
        store(image.data, image.bytes - cut);
        (void)dr_fault_io_at(0);
        assert_int_equal(dr_archive_describe(&location, &object, nullptr), DR_OK);
        assert_int_equal(dr_fault_io_at(0) <= 4, cut == 0);
        assert_int_equal(verify_archive(&location, &(struct dr_archive_known){}, &summary, nullptr),
                         DR_OK);
        assert_true(object.has_checksum);
        assert_int_equal(object.checksum, summary.checksum);
        assert_int_equal(object.bytes, image.bytes - cut);
        assert_int_equal(object.frames, FRAMES);
        assert_int_equal(object.items, summary.items);
    }
    struct dr_archive_object longer = {.id = STEP, .bytes = image.bytes, .frames = FRAMES};
    assert_int_equal(dr_archive_describe(&location, &longer, nullptr), DR_OK);
    assert_int_equal(longer.bytes, image.bytes); /* a loss is not the new truth */
    assert_false(longer.has_checksum);
    dr_free(image.data);
}

static void a_manifest_is_read_back_or_found_damaged(void **state)
{
    (void)state;
    struct image text;
    struct dr_manifest m;
    assert_int_equal(dr_manifest_load(&location, &m, nullptr), DR_NOT_FOUND);
    save_manifest(&(struct dr_archive_object){
        .id = STEP, .bytes = 9, .checksum = UINT64_MAX - 1, .has_checksum = true});
    assert_int_equal(dr_manifest_load(&location, &m, nullptr), DR_OK);
    assert_string_equal(json_string_value(json_object_get(m.facts, "note")), "why");
    assert_int_equal(dr_archive_objects_find(&m.objects, STEP)->checksum, UINT64_MAX - 1);
    dr_manifest_fini(&m);
    (void)snprintf(segment, sizeof segment, DR_ARCHIVE_FOLDER "/manifest.json", folder,
                   location.op_id);
    load(&text);
    for (size_t i = 0; i < text.bytes; i++) {
        text.data[i] ^= 1;
        store(text.data, text.bytes);
        assert_int_equal(dr_manifest_load(&location, &m, nullptr), DR_CORRUPT);
        text.data[i] ^= 1;
    }
    dr_free(text.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        EACH(frames_are_read_back_exactly_with_their_schemas),
        EACH(reopening_appends_after_what_is_there),
        EACH(frames_that_were_not_acknowledged_stay),
        EACH(new_frames_follow_those_of_format_1),
        EACH(a_guess_never_replaces_a_certain_outcome),
        EACH(a_note_costs_one_write_and_is_not_acknowledged),
        EACH(a_large_batch_is_read_back),
        EACH(a_warm_writer_grows_no_buffer),
        EACH(a_failed_put_leaves_the_file_as_it_was),
        EACH(a_kill_at_any_point_loses_no_acknowledged_frame),
        EACH(any_failing_file_operation_is_survived),
        EACH(any_failing_allocation_is_survived),
        EACH(a_leftover_is_cut_before_the_next_put),
        EACH(reading_survives_any_failure),
        EACH(a_segment_has_one_writer),
        EACH(what_does_not_fit_is_refused),
        EACH(removing_takes_the_whole_folder_of_one_operation),
        EACH(removing_leaves_what_belongs_to_another_operation),
        EACH(a_seal_gives_the_totals_without_reading_the_frames),
        EACH(a_manifest_is_read_back_or_found_damaged),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
