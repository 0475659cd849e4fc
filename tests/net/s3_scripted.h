/* SPDX-License-Identifier: Apache-2.0 */
/* An S3 client in front of support/s3_mock.py. A test scripts the replies and checks the requests.
 * It runs in the mock's folder, which is also $HOME, and every endpoint is the mock. */
#pragma once

#include "base/backoff.h"
#include "base/file.h"
#include "base/mem.h"
#include "base/str.h"
#include "net/s3/s3.h"
#include "support/names.h"
#include "support/ports.h"
#include "support/s3_server.h"

#define STORED "200|ETag: \"e\"|\n"
#define FAILS(status, code) #status "|<Error><Code>" #code "</Code></Error>\n"

static char folder[] = "/tmp/drover-s3-XXXXXX";
static unsigned port, tls_port;
static FILE *mock;
static struct dr_s3 *s3;
static struct dr_err err;

static inline void write_file(const char *path, const char *text)
{
    assert_int_equal(dr_file_replace(path, text, strlen(text), nullptr), DR_OK);
}

static inline void set(const char *variable, const char *format, ...)
{
    char value[256];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(value, sizeof value, format, args);
    va_end(args);
    assert_int_equal(setenv(variable, value, 1), 0);
}

static inline void script(const char *replies)
{
    write_file("script", replies);
    write_file("log", "");
}

/* The pattern covers all requests since script(). */
static inline void expect_requests(const char *pattern)
{
    char *text = nullptr;
    size_t bytes = 0;
    assert_int_equal(dr_file_load("log", 1 << 20, &text, &bytes, nullptr), DR_OK);
    assert_null(strstr(text, "WRONG-SIGNATURE"));
    assert_matches(text, pattern);
    dr_free(text);
}

static inline void expect(enum dr_code got, enum dr_code wanted)
{
    if (got != wanted || (got != DR_OK && strstr(err.msg, "secret-") != nullptr)) {
        fail_msg("%s instead of %s: %s", dr_code_name(got), dr_code_name(wanted), err.msg);
    }
}

static inline void reopen(void)
{
    dr_s3_destroy(s3);
    expect(dr_s3_create("s3://b/p", &s3, &err), DR_OK);
}

static inline enum dr_code put(void)
{
    return dr_s3_put(s3, "a", "x", 1, 0, &err);
}

static inline bool is_ready(void *arg)
{
    return access("ready", F_OK) == 0;
}

static inline int start_mock(void **state)
{
    char command[1024];
    port = reserve_port();
    tls_port = reserve_port();
    if (mkdtemp(folder) == nullptr || chdir(folder) != 0 || setenv("HOME", folder, 1) != 0) {
        return -1;
    }
    (void)snprintf(command, sizeof command, "exec '%s/support/s3_mock.py' . %u %u",
                   DROVER_TESTS_DIR, port, tls_port);
    mock = popen(command, "we");
    return mock != nullptr && dr_wait_ms(60000, is_ready, nullptr) ? 0 : -1;
}

static inline int stop_mock(void **state)
{
    return pclose(mock) | system("rm -r \"$HOME\"");
}

static inline int open_client(void **state)
{
    s3_clear_settings();
    set("AWS_ENDPOINT_URL", "http://127.0.0.1:%u", port);
    set("AWS_ACCESS_KEY_ID", "K");
    set("AWS_SECRET_ACCESS_KEY", "secret-K");
    script("");
    reopen();
    return 0;
}

static inline int close_client(void **state)
{
    dr_s3_destroy(s3);
    s3 = nullptr;
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_client, close_client)
