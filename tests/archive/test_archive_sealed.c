/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Encrypted segments keep the promises of plain ones: damage costs only what it hits, a torn tail
 * is cut off, and a failed allocation is never taken for damage or for a wrong key. */
#include "archive/archive_sample.h"
#include "archive/keys/keys.h"
#include "archive/writer/writer.h"

constexpr int ALL = (1U << FRAMES) - 1;
constexpr int TRIALS_MAX = 1000;

static char key_file[sizeof folder + 8];

/* Also empties the cache of data keys. */
static void use_key_file(const char *path)
{
    dr_keyring_set(&(struct dr_key_settings){.key_file = path});
}

static int make_encrypted_folder(void **state)
{
    struct dr_public_key public_key;
    struct dr_cipher_key key;
    assert_int_equal(make_folder(state), 0);
    (void)snprintf(key_file, sizeof key_file, "%s/secret", folder);
    assert_int_equal(dr_key_file_create(key_file, &public_key, nullptr), DR_OK);
    use_key_file(key_file);
    dr_data_key_make(&key, location.op_uid);
    assert_int_equal(dr_data_key_store(&location, &key, nullptr), DR_OK);
    return 0;
}

static void a_changed_byte_costs_only_its_frame(void **state)
{
    (void)state;
    struct image image;
    make_image(&image);
    const struct dr_archive_known known = acked(FRAMES, image.bytes);
    assert_null(memmem(image.data, image.bytes, "acme", 4));
    for (size_t at = 0; at < image.bytes; at++) {
        unsigned right = ALL;
        for (unsigned n = 0; n < FRAMES; n++) {
            right &= at >= image.begin[n] && at < image.end[n] ? ~(1U << n) : ALL;
        }
        image.data[at] ^= 4;
        store(image.data, image.bytes);
        assert_int_equal(verify(known), DR_CORRUPT);
        assert_int_equal(read_right_frames(known, FRAMES), right);
        image.data[at] ^= 4;
    }
    dr_free(image.data);
}

static void a_frame_that_is_written_again_has_another_nonce(void **state)
{
    (void)state;
    struct image first;
    struct image second;
    struct dr_archive_writer *w = nullptr;
    make_image(&first);
    store(first.data, first.end[1] - 1);
    assert_int_equal(open_writer(acked(1, first.end[0]), &w, nullptr), DR_OK);
    assert_int_equal(put_sample(w, 1, nullptr), DR_OK);
    assert_int_equal(dr_archive_length(w), first.end[1]);
    dr_archive_close(w);
    assert_holds(2);
    load(&second);
    const size_t nonce_at = (size_t)first.begin[1] + 56;
    assert_memory_not_equal(first.data + nonce_at, second.data + nonce_at, DR_CIPHER_NONCE_BYTES);
    dr_free(first.data);
    dr_free(second.data);
}

static void a_writer_without_the_key_changes_nothing(void **state)
{
    (void)state;
    struct image image;
    struct dr_archive_writer *w = nullptr;
    make_image(&image);
    use_key_file(nullptr);
    assert_int_equal(open_writer(acked(0, 0), &w, nullptr), DR_REFUSED);
    assert_int_equal(verify(acked(FRAMES, image.bytes)), DR_OK);
    use_key_file(key_file);
    assert_int_equal(dr_data_key_destroy(&location, nullptr), DR_OK);
    assert_int_equal(open_writer(acked(0, 0), &w, nullptr), DR_CORRUPT);
    assert_stored(image.data, image.bytes);
    dr_free(image.data);
}

static void a_failed_allocation_cuts_nothing_off(void **state)
{
    (void)state;
    struct image image;
    uint64_t n = 1;
    make_image(&image);
    for (bool has_failed = true; has_failed && n < TRIALS_MAX; n++) {
        struct dr_archive_writer *w = nullptr;
        use_key_file(key_file);
        (void)dr_mem_fail_at(n);
        const enum dr_code rc = open_writer(acked(0, 0), &w, nullptr);
        has_failed = dr_mem_fail_at(0) >= n;
        dr_archive_close(w);
        assert_int_equal(rc, has_failed ? DR_NOMEM : DR_OK);
        assert_stored(image.data, image.bytes);
    }
    assert_true(n > 5 && n < TRIALS_MAX);
    dr_free(image.data);
}

#define ENCRYPTED(name) cmocka_unit_test_setup_teardown(name, make_encrypted_folder, remove_folder)

int main(void)
{
    const struct CMUnitTest tests[] = {
        ENCRYPTED(a_changed_byte_costs_only_its_frame),
        ENCRYPTED(a_frame_that_is_written_again_has_another_nonce),
        ENCRYPTED(a_writer_without_the_key_changes_nothing),
        ENCRYPTED(a_failed_allocation_cuts_nothing_off),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
