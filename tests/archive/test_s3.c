/* SPDX-License-Identifier: Apache-2.0 */
/* labels: quick */
/* The S3 client and its repository on a real server, SeaweedFS. */
#include <pthread.h>

#include "archive/repository/bucket.h"
#include "archive/repository_suite.h"
#include "base/mem.h"
#include "base/str.h"
#include "s3_server.h"

#define CURL S3_SERVER " curl \"$S3_DIR\" "

static struct dr_s3 *s3;
static struct dr_repository repository;
static struct dr_err err;

#define assert_code(call, code)                                                                    \
    do {                                                                                           \
        const enum dr_code got_code = (call);                                                      \
        if (got_code != (code)) {                                                                  \
            fail_msg("%s: %s", dr_code_name(got_code), err.msg);                                   \
        }                                                                                          \
    } while (0)

static void use(const char *url)
{
    dr_s3_destroy(s3);
    assert_code(dr_s3_create(url, &s3, &err), DR_OK);
    repository = dr_repository_bucket(s3);
}

static int open_prefix(void **state)
{
    static unsigned count;
    char url[64];
    (void)snprintf(url, sizeof url, "s3://drover/team a+b/%u/", ++count);
    use(url);
    *state = &repository;
    return 0;
}

static int close_prefix(void **state)
{
    dr_s3_destroy(s3);
    s3 = nullptr;
    return 0;
}

static enum dr_code note_object(void *arg, const struct dr_s3_object *o, struct dr_err *e)
{
    assert_true(o->modified_at > 0 && o->etag[0] != '\0');
    dr_str_addf(arg, "[%s %" PRIu64 "]", o->name, o->bytes);
    return DR_OK;
}

static void expect_listing(const char *after, const char *wanted)
{
    struct dr_str seen = {};
    const struct dr_s3_listing listing = {.prefix = "", .after = after, .is_recursive = true};
    assert_code(dr_s3_list(s3, &listing, note_object, &seen, &err), DR_OK);
    assert_string_equal(dr_str_text(&seen), wanted);
    dr_str_fini(&seen);
}

static void odd_keys_are_written_listed_read_and_removed(void **state)
{
    static const char *const names[] = {"a b+c",   "b%2Fc%",  "c<&>\"'",   "d=1/e:f@g,;",
                                        "e?x=1#y", "f\r\n\t", "g~*(!)$[]", "h/größe/日本",
                                        "i ",      "j\x01"};
    constexpr int COUNT = sizeof names / sizeof names[0];
    struct dr_str wanted = {};
    for (size_t i = 0; i < COUNT; i++) {
        assert_code(dr_s3_put(s3, names[i], names[i], strlen(names[i]), 0, &err), DR_OK);
        suite_expect(&repository, names[i], 0, 64, names[i], strlen(names[i]));
        dr_str_addf(&wanted, "[%s %zu]", names[i], strlen(names[i]));
    }
    expect_listing(nullptr, wanted.data);
    expect_listing("i ", "[j\x01 2]");
    suite_put(&repository, "f\n\t", "x");
    assert_code(dr_s3_remove(s3, names, COUNT, 0, &err), DR_OK);
    expect_listing(nullptr, "[f\n\t 1]");
    dr_str_fini(&wanted);
}

static void upload(const char *name, const char *data, size_t bytes, bool finishes)
{
    struct dr_s3_upload *u = nullptr;
    assert_code(dr_s3_upload_create(s3, name, &u, &err), DR_OK);
    assert_code(dr_s3_upload_write(u, data, bytes / 3, &err), DR_OK);
    assert_code(dr_s3_upload_write(u, data + bytes / 3, bytes - bytes / 3, &err), DR_OK);
    assert_code(finishes ? dr_s3_upload_finish(u, &err) : DR_OK, DR_OK);
    dr_s3_upload_destroy(u);
}

static void an_upload_appears_whole_or_leaves_nothing(void **state)
{
    constexpr size_t BYTES = 9000000;
    char *data = dr_malloc(2 * (size_t)BYTES);
    size_t got = 0;
    for (size_t i = 0; i < BYTES; i++) {
        data[i] = (char)(i % 251);
    }
    upload("abandoned", data, BYTES, false);
    upload("empty", data, 0, true);
    upload("large", data, BYTES, true);
    upload("small", data, 10, true);
    expect_listing(nullptr, "[empty 0][large 9000000][small 10]");
    assert_code(dr_s3_get(s3, "large", 0, data + BYTES, BYTES, 0, &got, &err), DR_OK);
    assert_true(got == BYTES && memcmp(data, data + BYTES, BYTES) == 0);
    assert_int_equal(system("list=$(" CURL "'/drover?uploads=') && "
                            "! echo \"$list\" | grep '<Upload>'"),
                     0);
    dr_free(data);
}

static void expect_versions(const char *bucket, int count)
{
    char command[1024];
    (void)snprintf(command, sizeof command,
                   "list=$(" CURL "'/%s?versions=') && "
                   "[ $(echo \"$list\" | grep -o '<IsLatest>' | wc -l) = %d ]",
                   bucket, count);
    assert_int_equal(system(command), 0);
}

static void removal_deletes_every_version(void **state)
{
    static const char *const names[] = {"op-1/a", "op-1/b c", "op-2/a", "top"};
    assert_int_equal(system(CURL "/versions -X PUT"), 0);
    use("s3://versions");
    suite_put(&repository, "op-1/a", "from before versioning");
    assert_code(dr_s3_remove(s3, names + 3, 1, 0, &err), DR_OK);
    assert_int_equal(system(CURL "'/versions?versioning=' -X PUT --data '<VersioningConfiguration>"
                                 "<Status>Enabled</Status></VersioningConfiguration>'"),
                     0);
    for (size_t i = 0; i < 8; i++) {
        suite_put(&repository, names[i % 4], "x");
    }
    suite_put(&repository, "op-1/ab", "stays");
    assert_int_equal(system(CURL "/versions/op-2/a -X DELETE"), 0);
    expect_versions("versions", 11);
    assert_code(dr_s3_remove(s3, names, 3, 0, &err), DR_OK); /* believes it to be unversioned */
    expect_versions("versions", 3);
    use("s3://versions");
    assert_code(repository.ops->remove(&repository, "top", &err), DR_OK);
    expect_versions("versions", 1);
    expect_listing(nullptr, "[op-1/ab 5]");
}

static void a_locked_object_is_refused_and_stays_visible(void **state)
{
    static const char *const names[] = {"a", "b"};
    assert_int_equal(system(CURL
                            "/locked -X PUT -H 'x-amz-bucket-object-lock-enabled: true' && " CURL
                            "/locked/a -X PUT --data x -H 'x-amz-object-lock-legal-hold: ON'"),
                     0);
    use("s3://locked");
    suite_put(&repository, "b", "y");
    assert_code(dr_s3_remove(s3, names, 2, 0, &err), DR_REFUSED);
    expect_listing(nullptr, "[a 1]");
}

static void a_missing_bucket_is_not_a_missing_object(void **state)
{
    uint64_t bytes = 0;
    const char *empty = "";
    use("s3://absent");
    assert_code(dr_s3_stat(s3, "a", 0, &bytes, &err), DR_INPUT);
    assert_code(repository.ops->list(&repository, "", suite_visit, nullptr, &err), DR_INPUT);
    use("s3://drover");
    assert_code(dr_s3_remove(s3, &empty, 1, 0, &err), DR_INPUT);
}

static void *write_some(void *arg)
{
    for (int i = 0; i < 10; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "op-1/%s%d", (const char *)arg, i);
        if (dr_s3_put(s3, name, "x", 1, 0, nullptr) != DR_OK) {
            return arg;
        }
    }
    return nullptr;
}

static void threads_share_a_client(void **state)
{
    static char names[][2] = {"a", "b", "c", "d"};
    pthread_t threads[4];
    for (size_t i = 0; i < 4; i++) {
        assert_int_equal(pthread_create(&threads[i], nullptr, write_some, names[i]), 0);
    }
    for (size_t i = 0; i < 4; i++) {
        void *failed = nullptr;
        assert_int_equal(pthread_join(threads[i], &failed), 0);
        assert_null(failed);
    }
    assert_int_equal(suite_list(&repository, "op-1/").objects, 40);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_prefix, close_prefix)

int main(void)
{
    const struct CMUnitTest tests[] = {
        REPOSITORY_PLAIN_SUITE(open_prefix, close_prefix),
        TEST(odd_keys_are_written_listed_read_and_removed),
        TEST(an_upload_appears_whole_or_leaves_nothing),
        TEST(removal_deletes_every_version),
        TEST(a_locked_object_is_refused_and_stays_visible),
        TEST(a_missing_bucket_is_not_a_missing_object),
        TEST(threads_share_a_client),
    };
    if (!s3_server_is_available()) {
        puts("0 passed, 0 failed, 1 skipped");
        return 0;
    }
    return cmocka_run_group_tests(tests, s3_server_start, s3_server_stop);
}
