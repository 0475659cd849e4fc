/* SPDX-License-Identifier: Apache-2.0 */
/* A daemon without tokens answers only for its own host names. */
#include "api/api_help.h"

static int status_of(const struct bench *b, const char *request)
{
    struct answer a = send_raw(b, request, strlen(request));
    const int status = a.status;
    free_answer(&a);
    return status;
}

static void expect_hosts(const struct bench *b, const char *const *hosts, int status)
{
    char request[1024];
    for (; *hosts != nullptr; hosts++) {
        (void)snprintf(request, sizeof request,
                       "GET /operations HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n"
                       "Authorization: Bearer " READER "\r\nDrover-Page: 1\r\n\r\n",
                       *hosts);
        if (status_of(b, request) != status) {
            fail_msg("Host: %s is not answered with %d", *hosts, status);
        }
    }
}

static void loopback_names_are_answered_in_every_spelling(void **state)
{
    static const char *const hosts[] = {
        "localhost",    "localhost:8350",    "LocalHost.",         "localhost.:1",  "localhost:",
        "localhost \t", "127.0.0.1",         "127.8.9.10:80",      "127.0.0.1.",    "[::1]",
        "[::1]:8350",   "[0:0:0:0:0:0:0:1]", "[::FFFF:127.0.0.1]", "ip6-localhost", nullptr};
    struct bench *b = make_bench(nullptr);
    (void)state;
    start_api(b);
    expect_hosts(b, hosts, 200);
    assert_int_equal(status_of(b, "GET /readyz HTTP/1.0\r\n\r\n"), 200);
    drop_bench(b);
}

static void names_that_only_look_local_are_refused(void **state)
{
    static const char *const hosts[] = {"other.example",
                                        "localhost.other.example",
                                        "127.0.0.1.other.example",
                                        "other.localhost",
                                        "notlocalhost",
                                        "localhost..",
                                        "localhost@other.example",
                                        "other.example@localhost",
                                        "localhost:80@other.example",
                                        "localhost:80.other.example",
                                        "localhost/x",
                                        "localhost, other.example",
                                        "localhost other.example",
                                        "[::1].other.example",
                                        "[::1",
                                        "[localhost]",
                                        "[::2]",
                                        "[::ffff:192.0.2.1]",
                                        "::1",
                                        "192.0.2.1",
                                        "0.0.0.0",
                                        ".",
                                        ":80",
                                        nullptr};
    struct bench *b = make_bench(nullptr);
    (void)state;
    start_api(b);
    expect_hosts(b, hosts, 403);
    drop_bench(b);
}

static void a_second_header_or_the_target_cannot_bring_another_name(void **state)
{
    static const char *const requests[] = {
        "GET /operations HTTP/1.0\r\nHost: other.example\r\n\r\n",
        "GET /operations HTTP/1.0\r\nHost: localhost\r\nhOsT: other.example\r\n\r\n",
        "GET /operations HTTP/1.0\r\nHost: other.example\r\nHost: localhost\r\n\r\n",
        "GET /operations HTTP/1.0\r\nHost: other.example\r\nX-Forwarded-Host: localhost\r\n\r\n",
        "GET http://other.example/operations HTTP/1.0\r\nHost: localhost\r\n\r\n",
        "GET http://localhost@other.example/operations HTTP/1.0\r\n\r\n",
        "GET http://localhost/operations HTTP/1.0\r\nHost: other.example\r\n\r\n",
    };
    struct bench *b = make_bench(nullptr);
    (void)state;
    start_api(b);
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        assert_int_equal(status_of(b, requests[i]), 403);
    }
    drop_bench(b);
}

static void expect_refused(const struct bench *b, const char *method, const char *path)
{
    char request[1024];
    (void)snprintf(request, sizeof request,
                   "%s %s HTTP/1.1\r\nHost: other.example\r\nAccept: text/html\r\n"
                   "Connection: close\r\n" JSON_TYPE "Content-Length: %zu\r\n\r\n" DROP_ACME,
                   method, path, strlen(DROP_ACME));
    struct answer a = send_raw(b, request, strlen(request));
    if (a.status != 403 || strstr(a.body, "--allow-host") == nullptr ||
        strstr(a.body, "allowed_hosts") == nullptr) {
        fail_msg("%s %s: %s", method, path, a.text);
    }
    free_answer(&a);
}

static void every_route_refuses_a_foreign_name(void **state)
{
    struct dr_api_route_info route;
    struct bench *b = make_bench(nullptr);
    (void)state;
    start_api(b);
    for (uint32_t n = 0; dr_api_route_at(n, &route); n++) {
        char path[256] = "";
        size_t used = 0;
        for (const char *at = route.path; *at != '\0'; at++) {
            path[used++] = *at == '{' ? '1' : *at;
            at = *at == '{' ? strchr(at, '}') : at;
        }
        expect_refused(b, route.method, path);
    }
    expect_refused(b, "GET", "/");
    expect_refused(b, "GET", "/page/app.js");
    expect_refused(b, "GET", "/nowhere");
    expect_refused(b, "GET", "/telemetry");
    expect_refused(b, "OPTIONS", "/operations");
    assert_int_equal(count_ops(b), 0);
    drop_bench(b);
}

static void configured_and_advertised_names_are_answered(void **state)
{
    static const char *const own[] = {
        "proxy.example", "PROXY.example.:443", "[fd00:0::1]:80", "alias",
        "peer1:1",       "localhost",          nullptr};
    static const char *const foreign[] = {"a.proxy.example", "proxy.example.other", "proxy", "peer",
                                          nullptr};
    struct bench *b = make_bench("{\"allowed_hosts\": [\"Proxy.Example:8443\", \"[FD00::1]\"]}");
    json_t *given = json_pack("[s]", "alias.");
    (void)state;
    b->serve.allowed_hosts = given;
    b->serve.api_uri = "https://Peer1:8350/";
    start_api(b);
    expect_hosts(b, own, 200);
    expect_hosts(b, foreign, 403);
    drop_bench(b);
    json_decref(given);
}

static void a_daemon_with_tokens_answers_for_every_name(void **state)
{
    static const char *const hosts[] = {"drover:8350", "192.0.2.1", "not a name", nullptr};
    struct bench *b = make_bench(nullptr);
    (void)state;
    use_tokens(b);
    start_api(b);
    expect_hosts(b, hosts, 200);
    drop_bench(b);
}

static void a_configured_name_must_be_a_host(void **state)
{
    static const char *const lists[] = {
        "[\"*\"]", "[\"*.example\"]", "[\"http://a/\"]", "[\"\"]", "[\"a,b\"]", "[7]", "\"a\""};
    char path[96];
    char text[96];
    struct bench *b = make_bench(nullptr);
    (void)state;
    (void)snprintf(path, sizeof path, "%s/drover.json", b->folder);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        struct dr_config config = {};
        struct dr_err err = {};
        (void)snprintf(text, sizeof text, "{\"allowed_hosts\": %s}", lists[i]);
        write_text(path, text, 0600);
        assert_int_equal(dr_config_load(&config, path, &err), DR_INPUT);
        assert_non_null(strstr(err.msg, ":1: allowed_hosts"));
        dr_config_fini(&config);
    }
    drop_bench(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(loopback_names_are_answered_in_every_spelling),
        cmocka_unit_test(names_that_only_look_local_are_refused),
        cmocka_unit_test(a_second_header_or_the_target_cannot_bring_another_name),
        cmocka_unit_test(every_route_refuses_a_foreign_name),
        cmocka_unit_test(configured_and_advertised_names_are_answered),
        cmocka_unit_test(a_daemon_with_tokens_answers_for_every_name),
        cmocka_unit_test(a_configured_name_must_be_a_host),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
