/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Where the S3 client finds its endpoint and its credentials, and when it renews them. */
#include "net/s3/s3_private.h"
#include "net/s3_scripted.h"

#define JSON_KEYS(id)                                                                              \
    "200|{\"AccessKeyId\": \"" id "\", \"SecretAccessKey\": \"secret-" id "\", \"Token\": \"t" id  \
    "\", \"Expiration\": \"2999-01-01T00:00:00Z\"}\n"
#define STS_KEYS(id)                                                                               \
    "200|<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>"        \
    "<AccessKeyId>" id "</AccessKeyId><SecretAccessKey>secret-" id "</SecretAccessKey>"            \
    "<SessionToken>t" id "</SessionToken><Expiration>2999-01-01T00:00:00.123456Z</Expiration>"     \
    "</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>\n"
#define BAD_TOKEN                                                                                  \
    "400|<ErrorResponse><Error><Code>InvalidIdentityToken</Code><Message>secret-jwt"               \
    "</Message></Error></ErrorResponse>\n"

static void forget_keys(void)
{
    set("AWS_ACCESS_KEY_ID", "");
    set("AWS_SECRET_ACCESS_KEY", "");
}

static void expect_refusal(const char *url)
{
    struct dr_s3 *refused = nullptr;
    expect(dr_s3_create(url, &refused, &err), DR_INPUT);
    assert_null(refused);
}

static void wrong_urls_and_settings_are_refused(void **state)
{
    static const char *const urls[] = {"",
                                       "s3:b",
                                       "s3://",
                                       "s3:///p",
                                       "s3://../p",
                                       "s3://b/p//q",
                                       "s3://b/../q",
                                       "s3://b/p?x=1",
                                       "s3://K:secret-K/x@b/p"};
    static const char *const settings[][2] = {
        {"AWS_ENDPOINT_URL_S3", "localhost:9000"},
        {"AWS_ENDPOINT_URL_S3", "http://"},
        {"AWS_ENDPOINT_URL_STS", "http://K:secret-K@localhost"},
        {"AWS_REGION", "eu/west"},
        {"AWS_PROFILE", "absent"},
        {"AWS_MAX_ATTEMPTS", "0"},
        {"AWS_DEFAULT_PROFILE", "absent"},
        {"DROVER_ARCHIVE_SSE", "yes"},
        {"DROVER_RESTORE_SSE_KEY_ID", "without-a-method"},
        {"DROVER_S3_ADDRESSING", "dns"}};
    for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
        expect_refusal(urls[i]);
    }
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        set(settings[i][0], "%s", settings[i][1]);
        expect_refusal("s3://b");
        assert_names(err.msg, settings[i][0]);
        set(settings[i][0], "");
    }
    set("AWS_CA_BUNDLE", "absent.pem");
    expect_refusal("s3://b");
}

/* Builds the address, and sends nothing. */
static void expect_address(const char *url, const char *region, const char *wanted)
{
    struct dr_s3 *client = nullptr;
    struct dr_str address = {};
    expect(dr_s3_create(url, &client, &err), DR_OK);
    s3_add_address(client, region, "a", &address);
    assert_string_equal(address.data, wanted);
    dr_str_fini(&address);
    dr_s3_destroy(client);
}

static void expect_sts(const char *region, const char *wanted)
{
    char url[S3_AMAZON_URL_BYTES];
    struct dr_s3 *client = nullptr;
    expect(dr_s3_create("s3://b", &client, &err), DR_OK);
    assert_string_equal(s3_amazon_sts(client, region, url), wanted);
    dr_s3_destroy(client);
}

static void addresses_of_amazon_follow_region_and_bucket(void **state)
{
    set("AWS_ENDPOINT_URL", "");
    expect_address("s3://b/p//", "eu-west-1", "https://b.s3.eu-west-1.amazonaws.com/p/a");
    expect_address("S3://b.c/", "cn-north-1", "https://s3.cn-north-1.amazonaws.com.cn/b.c/a");
    expect_address("s3://b", "us-isob-east-1", "https://b.s3.us-isob-east-1.sc2s.sgov.gov/a");
    expect_address("s3://b", "eusc-de-east-1", "https://b.s3.eusc-de-east-1.amazonaws.eu/a");
    set("AWS_USE_FIPS_ENDPOINT", "True");
    expect_address("s3://b", "us-east-2", "https://b.s3-fips.us-east-2.amazonaws.com/a");
    expect_sts("us-gov-west-1", "https://sts.us-gov-west-1.amazonaws.com/");
    set("AWS_USE_DUALSTACK_ENDPOINT", "true");
    expect_address("s3://b", "us-east-2", "https://b.s3-fips.dualstack.us-east-2.amazonaws.com/a");
    expect_sts("us-gov-west-1", "https://sts-fips.us-gov-west-1.api.aws/");
    set("AWS_REGION", "cn-north-1");
    expect_refusal("s3://b");
    set("AWS_ENDPOINT_URL", "http://localhost");
    expect_address("s3://b", "us-east-2", "http://localhost/b/a");
    set("AWS_REGION", "us-east-2");
    set("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true");
    expect_address("s3://b", "us-east-2", "https://b.s3-fips.dualstack.us-east-2.amazonaws.com/a");
    set("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "");
}

static void a_profile_gives_endpoint_region_and_keys(void **state)
{
    char config[512];
    (void)snprintf(config, sizeof config,
                   "[default]\nregion=wrong\n[profile \"team a\"] # ours\nservices = own\n"
                   "s3 =\n  addressing_style = virtual\nRegion = eu-1 ; near\n"
                   "aws_access_key_id = overridden\n[profile team]\nregion=wrong\n"
                   "[services own]\ns3 =\n  endpoint_url = http://localhost:%u\n",
                   port);
    assert_int_equal(dr_dir_make(".aws", nullptr), DR_OK);
    write_file(".aws/config", config);
    write_file(".aws/credentials", "\xEF\xBB\xBF[team a]\r\naws_access_key_id='P'\r\n"
                                   "aws_secret_access_key = secret-P \r\naws_session_token = t==");
    forget_keys();
    set("AWS_ENDPOINT_URL", "");
    set("AWS_CONFIG_FILE", "");
    set("AWS_SHARED_CREDENTIALS_FILE", "");
    set("AWS_PROFILE", "team a");
    reopen();
    assert_non_null(s3->endpoint); /* before anything is sent */
    script(STORED);
    expect(put(), DR_OK);
    expect_requests("PUT b.localhost/p/a key=P token=t== region=eu-1 *\n");
}

static void missing_or_unusable_credentials_send_nothing(void **state)
{
    set("AWS_SESSION_TOKEN", "secret-t\r\nX-Other: 1");
    expect(put(), DR_DENIED);
    set("AWS_SESSION_TOKEN", "");
    set("AWS_SECRET_ACCESS_KEY", "");
    expect(put(), DR_DENIED);
    forget_keys();
    expect(put(), DR_DENIED);
    assert_names(err.msg, "AWS_ACCESS_KEY_ID");
    set("AWS_ACCESS_KEY_ID_FILE", "absent");
    expect(put(), DR_DENIED);
    set("AWS_ACCESS_KEY_ID_FILE", "");
    set("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://mock.localhost:%u/keys", port);
    expect(put(), DR_DENIED);
    write_file("config", "[default]\nrole_arn=r\naws_access_key_id=K\naws_secret_access_key=s\n");
    set("AWS_CONFIG_FILE", "config");
    expect(put(), DR_DENIED);
    assert_names(err.msg, "role_arn");
    expect_requests("");
}

static void replaced_key_files_are_read_again(void **state)
{
    set("AWS_ACCESS_KEY_ID_FILE", "id");
    set("AWS_SECRET_ACCESS_KEY_FILE", "key");
    write_file("id", "A\n");
    write_file("key", "secret-A\r\n");
    script(STORED FAILS(403, InvalidAccessKeyId) STORED FAILS(400, ExpiredToken)
               FAILS(400, ExpiredToken));
    expect(put(), DR_OK);
    write_file("id", "B");
    write_file("key", "secret-B");
    expect(put(), DR_OK);
    expect(put(), DR_DENIED);
    expect_requests("*key=A *\n*key=A *\n*key=B *\n*key=B *\n*key=B *\n");
}

static void a_web_identity_is_traded_again_when_it_has_expired(void **state)
{
    forget_keys();
    set("AWS_ROLE_ARN", "arn:aws:iam::1:role/r");
    set("AWS_WEB_IDENTITY_TOKEN_FILE", "jwt");
    write_file("jwt", "one+\n");
    script(BAD_TOKEN BAD_TOKEN BAD_TOKEN);
    expect(put(), DR_DENIED);
    assert_names(err.msg, "InvalidIdentityToken");
    script("503|\n" BAD_TOKEN STS_KEYS("A") STORED FAILS(400, ExpiredToken) STS_KEYS("B") STORED);
    expect(put(), DR_OK);
    assert_true(s3->credentials.expires_at > 0);
    write_file("jwt", "two");
    expect(put(), DR_OK);
    expect_requests(
        "POST *\nPOST *\nPOST 127.0.0.1/ auth= new Action=AssumeRoleWithWebIdentity&RoleArn="
        "arn%3Aaws%3Aiam%3A%3A1%3Arole%2Fr&RoleSessionName=drover&*Token=one%2B\n"
        "*key=A token=tA *\n*key=A *\nPOST *Token=two\n*key=B token=tB *\n");
}

static void container_credentials_are_renewed_before_they_expire(void **state)
{
    forget_keys();
    set("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1:%u/keys", port);
    set("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "pod");
    write_file("pod", "one\n");
    script(JSON_KEYS("A") STORED "200|{secret-B\n" STORED JSON_KEYS("B") STORED);
    expect(put(), DR_OK);
    assert_int_equal(s3->valid_until - s3->renew_at, 15 * 60 * 1000);
    write_file("pod", "two\n");
    for (int i = 0; i < 2; i++) { /* the first renewal fails, and the old keys still serve */
        s3->renew_at = dr_mono_now();
        expect(put(), DR_OK);
    }
    expect_requests("GET */keys auth=one *\n*key=A *\nGET */keys auth=two *\n*key=A *\n"
                    "GET */keys auth=two *\n*key=B token=tB *\n");
}

static void the_metadata_service_is_asked_only_when_configured(void **state)
{
    forget_keys();
    set("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://127.0.0.1:%u/", port);
    set("AWS_EC2_METADATA_DISABLED", "true");
    script("200|session\n200|web\n" JSON_KEYS("I") STORED);
    expect(put(), DR_DENIED);
    set("AWS_EC2_METADATA_DISABLED", "");
    expect(put(), DR_OK);
    expect_requests("PUT 127.0.0.1/latest/api/token *\n"
                    "GET 127.0.0.1/latest/meta-data/iam/security-credentials/ auth=session *\n"
                    "GET */security-credentials/web auth=session *\nPUT *key=I token=tI *\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(wrong_urls_and_settings_are_refused),
        TEST(addresses_of_amazon_follow_region_and_bucket),
        TEST(a_profile_gives_endpoint_region_and_keys),
        TEST(missing_or_unusable_credentials_send_nothing),
        TEST(replaced_key_files_are_read_again),
        TEST(a_web_identity_is_traded_again_when_it_has_expired),
        TEST(container_credentials_are_renewed_before_they_expire),
        TEST(the_metadata_service_is_asked_only_when_configured),
    };
    return cmocka_run_group_tests(tests, start_mock, stop_mock);
}
