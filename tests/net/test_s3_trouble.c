/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The S3 client against the replies that S3's documentation describes, and against broken ones. */
#include "net/s3_scripted.h"

#define PAGE(is_truncated, content)                                                                \
    "200|<ListBucketResult><IsTruncated>" #is_truncated "</IsTruncated>" content                   \
    "</ListBucketResult>\n"
#define NEXT(token) "<NextContinuationToken>" token "</NextContinuationToken>"
#define OBJECT(key)                                                                                \
    "<Contents><Key>" key "</Key><Size>1</Size>"                                                   \
    "<LastModified>2026-01-02T03:04:05.000Z</LastModified></Contents>"
#define VERSION(kind, key, id, is_latest)                                                          \
    "<" #kind "><Key>p/" key "</Key><VersionId>" id "</VersionId><IsLatest>" #is_latest            \
    "</IsLatest></" #kind ">"
#define BEGUN                                                                                      \
    "200|<InitiateMultipartUploadResult><UploadId>u/1</UploadId></"                                \
    "InitiateMultipartUploadResult>\n"

static void odd_keys_are_signed_on_a_kept_connection(void **state)
{
    script(STORED STORED);
    expect(put(), DR_OK);
    expect(dr_s3_put(s3, "a b+c=d:%2F~*ü/...//?#", nullptr, 0, 0, &err), DR_OK);
    expect(dr_s3_put(s3, "c/../a", "y", 1, 0, &err), DR_INPUT);
    expect(dr_s3_put(s3, ".", "y", 1, 0, &err), DR_INPUT);
    expect_requests("PUT 127.0.0.1/b/p/a key=K token= region=us-east-1 new x\n"
                    "PUT 127.0.0.1/b/p/a%20b%2Bc%3Dd%3A%252F~%2A%C3%BC/...//%3F%23 * kept \n");
}

static void passing_faults_are_repeated(void **state)
{
    script("drop|\n" FAILS(503, SlowDown) FAILS(400, RequestTimeout) "502|<html>\n" STORED);
    expect(put(), DR_OK);
    expect_requests("PUT *\nPUT *\nPUT *\nPUT *\nPUT *\n");
    script("429|Retry-After: 3600|\n");
    expect(put(), DR_UNREACHABLE);
    expect_requests("PUT *\n");
}

static void each_reply_has_its_code(void **state)
{
    static const struct {
        const char *reply;
        enum dr_code code;
        const char *named;
    } cases[] = {
        {FAILS(403, AccessDenied), DR_DENIED, "s3://b/p/a*AccessDenied"},
        {FAILS(403, RequestTimeTooSkewed), DR_DENIED, "clock"},
        {FAILS(404, NoSuchBucket), DR_INPUT, "NoSuchBucket"},
        {FAILS(200, InternalError), DR_UNREACHABLE, "InternalError"},
        {FAILS(400, ThrottlingException), DR_UNREACHABLE, "Throttling"},
        {FAILS(403, RequestLimitExceeded), DR_UNREACHABLE, "Limit"},
        {FAILS(400, BadDigest), DR_UNREACHABLE, "BadDigest"},
        {FAILS(501, NotImplemented), DR_UNSUPPORTED, "NotImplemented"},
        {"404|<html>Not found</html>", DR_INPUT, "AWS_ENDPOINT_URL"},
        {"200|<html>Welcome</html>", DR_UNREACHABLE, "AWS_ENDPOINT_URL"},
        {"400|<Error><Code>Odd</Code><Message>secret-K</Message></Error>", DR_INPUT, "Odd"},
        {"400|<Error><Code>Odd</Code><Message>a&#10;b</Message></Error>", DR_INPUT, "a?b"},
    };
    set("AWS_MAX_ATTEMPTS", "1");
    reopen();
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        script(cases[i].reply);
        expect(put(), cases[i].code);
        assert_names(err.msg, cases[i].named);
        expect_requests("PUT *\n");
    }
}

static void old_versions_go_only_where_the_listing_is_clear(void **state)
{
#define VERSIONED                                                                                  \
    "200|<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>\n"
#define DENIED FAILS(403, AccessDenied)
    script(DENIED DENIED PAGE(false, OBJECT("p/a"))); /* a login without rights on versions */
    expect(dr_s3_remove_older(s3, "a", &err), DR_OK);
    script(DENIED DENIED DENIED);
    expect(dr_s3_remove_older(s3, "a", &err), DR_DENIED);
    script(VERSIONED DENIED);
    expect(dr_s3_remove_hidden(s3, "a", &err), DR_DENIED);
    script(VERSIONED PAGE(false, ""));
    expect(dr_s3_remove_hidden(s3, "a", &err), DR_UNSUPPORTED);
    script(VERSIONED "200|<ListVersionsResult>" VERSION(DeleteMarker, "a", "2", true)
               VERSION(Version, "a", "1", false) "</ListVersionsResult>\n");
    expect(dr_s3_remove_older(s3, "a", &err), DR_CONFLICT);
    expect_requests("GET *\nGET *\n");
}

static void a_silent_or_absent_server_means_try_later(void **state)
{
    set("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:%u", reserve_port());
    reopen();
    expect(dr_s3_put(s3, "a", "x", 1, 200, &err), DR_UNREACHABLE);
    set("AWS_ENDPOINT_URL_S3", "");
    reopen();
    script("hang|\n" STORED);
    expect(dr_s3_put(s3, "a", "x", 1, 2000, &err), DR_UNREACHABLE);
    expect_requests("PUT *\n");
}

static void the_region_of_the_bucket_is_followed(void **state)
{
    script("301|x-amz-bucket-region: eu-west-1|\n" STORED
           "400|<Error><Code>AuthorizationHeaderMalformed</Code><Region>garage</Region></"
           "Error>\n" STORED
           "301|x-amz-bucket-region: not/a.region|<Error><Code>PermanentRedirect</Code></Error>\n");
    expect(put(), DR_OK);
    expect(put(), DR_OK);
    expect(put(), DR_INPUT);
    expect_requests("*=us-east-1 *\n*=eu-west-1 *\n*=eu-west-1 *\n*=garage *\n*=garage *\n");
}

static void a_short_read_is_never_the_end_of_the_object(void **state)
{
    char data[8] = "";
    size_t got = 0;
    script("cut|01\n"
           "200|0123456789\n" /* ignores the range */
           "206|Content-Range: bytes 2-3/10|23\n"
           "206|Content-Range: bytes 3-6/10|3456\n"
           "206|Content-Range: bytes 0-7/8|<Error/>\n");
    expect(dr_s3_get(s3, "a", 2, data, 4, 0, &got, &err), DR_OK);
    assert_string_equal(data, "2345");
    expect(dr_s3_get(s3, "a", 2, data, 4, 0, &got, &err), DR_UNREACHABLE);
    expect(dr_s3_get(s3, "a", 2, data, 4, 0, &got, &err), DR_UNREACHABLE);
    expect(dr_s3_get(s3, "a", 0, data, 8, 0, &got, &err), DR_OK);
    assert_memory_equal(data, "<Error/>", 8);
}

static enum dr_code note_name(void *arg, const struct dr_s3_object *o, struct dr_err *e)
{
    dr_str_addf(arg, "[%s]", o->name);
    return DR_OK;
}

static void expect_listing(enum dr_code code, const char *names)
{
    struct dr_str seen = {};
    const struct dr_s3_listing listing = {.prefix = ""};
    expect(dr_s3_list(s3, &listing, note_name, &seen, &err), code);
    assert_string_equal(dr_str_text(&seen), names);
    dr_str_fini(&seen);
}

static void short_and_empty_pages_do_not_end_a_listing(void **state)
{
    /* clang-format off */
    script(PAGE(true, OBJECT("p/") OBJECT("p/a+%2B") NEXT("1/+=") "<EncodingType>url</EncodingType>")
           PAGE(true, NEXT("2"))
           "200|<ListBucketResult>" OBJECT("p/half") "\n"
           PAGE(false, OBJECT("p/b+%2B&amp;") "<CommonPrefixes><Prefix>p/c/</Prefix></CommonPrefixes>"));
    /* clang-format on */
    expect_listing(DR_OK, "[a +][b+%2B&][c/]");
    expect_requests("GET 127.0.0.1/b?delimiter=%2F&encoding-type=url&list-type=2&prefix=p%2F *\n"
                    "*?continuation-token=1%2F%2B%3D&*\n*-token=2&*\n*-token=2&*\n");
}

static void a_broken_listing_is_an_error(void **state)
{
    script(PAGE(true, "") PAGE(true, NEXT("1")) PAGE(true, NEXT("1")) PAGE(false, OBJECT("q/a")));
    for (int i = 0; i < 3; i++) {
        expect_listing(DR_IO, "");
    }
}

static void keys_that_a_bulk_removal_missed_are_removed_singly(void **state)
{
    static const char *const names[] = {"b", "a"};
    /* clang-format off */
    script(FAILS(403, AccessDenied)
           "200|<DeleteResult><Deleted><Key>p/a</Key></Deleted>"
           "<Error><Key>p/b</Key><Code>InternalError</Code></Error></DeleteResult>\n"
           "204|\n"
           FAILS(501, NotImplemented) "204|\n" FAILS(403, AccessDenied));
    /* clang-format on */
    expect(dr_s3_remove(s3, names, 2, 0, &err), DR_OK);
    expect(dr_s3_remove(s3, names, 2, 0, &err), DR_DENIED);
    expect_requests("GET */b?versioning= *\nPOST */b?delete= *\nDELETE */b/p/b *\n"
                    "POST */b?delete= *\nDELETE */b/p/a *\nDELETE */b/p/b *\n");
}

static void versions_on_several_pages_go_with_the_latest_last(void **state)
{
    const char *name = "a";
    /* clang-format off */
    script("200|<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>\n"
           "200|<ListVersionsResult><IsTruncated>true</IsTruncated><NextKeyMarker>p/a</NextKeyMarker>"
           "<NextVersionIdMarker>2</NextVersionIdMarker>" VERSION(DeleteMarker, "a", "2", true)
           "</ListVersionsResult>\n"
           "200|<ListVersionsResult>" VERSION(Version, "a", "null", false)
           VERSION(Version, "ab", "3", true) "</ListVersionsResult>\n"
           "204|\n204|\n");
    /* clang-format on */
    expect(dr_s3_remove(s3, &name, 1, 0, &err), DR_OK);
    expect_requests("*\n*\n*&key-marker=p%2Fa&prefix=p%2Fa&version-id-marker=2&versions= *\n"
                    "DELETE */p/a?versionId=null *\nDELETE */p/a?versionId=2 *\n");
}

static enum dr_code upload_one_part(void)
{
    constexpr size_t PART_BYTES = 8 << 20;
    struct dr_s3_upload *upload = nullptr;
    char *data = dr_calloc(1, PART_BYTES);
    expect(dr_s3_upload_create(s3, "a", &upload, &err), DR_OK);
    expect(dr_s3_upload_write(upload, data, PART_BYTES, &err), DR_OK);
    const enum dr_code rc = dr_s3_upload_finish(upload, &err);
    dr_s3_upload_destroy(upload);
    dr_free(data);
    return rc;
}

static void an_upload_counts_only_if_the_object_is_there(void **state)
{
    /* clang-format off */
    script(BEGUN STORED "200|  <?xml version=\"1.0\"?><Error><Code>InternalError</Code></Error>\n"
           "cut| \n" FAILS(404, NoSuchUpload) "206|x-amz-meta-drover-upload: $MARK|x\n");
    /* clang-format on */
    expect(upload_one_part(), DR_OK);
    expect_requests("POST *?uploads= *\nPUT *?partNumber=1&uploadId=u%2F1 *\n"
                    "POST *\nPOST *\nPOST *<ETag>\"e\"</ETag>*\nGET *\n");
    script(BEGUN STORED FAILS(404, NoSuchUpload) "206|x-amz-meta-drover-upload: other|x\n204|\n");
    expect(upload_one_part(), DR_CONFLICT);
    expect_requests("POST *\nPUT *\nPOST *\nGET *\nDELETE *?uploadId=u%2F1 *\n");
}

static void a_private_authority_must_be_named(void **state)
{
    set("AWS_ENDPOINT_URL", "https://127.0.0.1:%u/", tls_port);
    reopen();
    script(STORED);
    expect(put(), DR_INPUT);
    assert_names(err.msg, "AWS_CA_BUNDLE");
    set("AWS_CA_BUNDLE", "ca.pem");
    reopen();
    expect(put(), DR_OK);
    set("AWS_ENDPOINT_URL", "https://localhost:%u", tls_port); /* not the certificate's name */
    reopen();
    expect(put(), DR_INPUT);
    expect_requests("PUT 127.0.0.1/b/p/a *\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(odd_keys_are_signed_on_a_kept_connection),
        TEST(passing_faults_are_repeated),
        TEST(each_reply_has_its_code),
        TEST(old_versions_go_only_where_the_listing_is_clear),
        TEST(a_silent_or_absent_server_means_try_later),
        TEST(the_region_of_the_bucket_is_followed),
        TEST(a_short_read_is_never_the_end_of_the_object),
        TEST(short_and_empty_pages_do_not_end_a_listing),
        TEST(a_broken_listing_is_an_error),
        TEST(keys_that_a_bulk_removal_missed_are_removed_singly),
        TEST(versions_on_several_pages_go_with_the_latest_last),
        TEST(an_upload_counts_only_if_the_object_is_there),
        TEST(a_private_authority_must_be_named),
    };
    return cmocka_run_group_tests(tests, start_mock, stop_mock);
}
