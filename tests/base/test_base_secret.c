/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Passwords are hidden in URLs and messages, however malformed, and other text stays as it is. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/json.h"
#include "base/mem.h"
#include "base/redact.h"
#include "base/secret.h"
#include "base/url.h"

#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

/* Only passwords have the letters Q and Z. */
static void assert_hidden(const char *given, const char *shown)
{
    if (strpbrk(shown, "QZ") != nullptr) {
        fail_msg("%s is shown as %s", given, shown);
    }
}

static void check_everywhere(const char *url)
{
    char shown[256];
    char again[256];
    struct dr_err err = {};
    assert_hidden(url, dr_secret_hide_url(url, shown, sizeof shown));
    assert_hidden(url, dr_secret_hide(url, strlen(url), shown, sizeof shown));
    assert_string_equal(dr_secret_hide(shown, strlen(shown), again, sizeof again), shown);
    assert_true(dr_secret_is_in(url));
    (void)dr_fail(&err, DR_INPUT, "\"%.22s\" is not %d of %s", url, 7, url);
    dr_wrap(&err, "%s", url);
    assert_hidden(url, err.msg);
    assert_non_null(strstr(err.msg, "is not 7 of"));
}

static void no_part_of_a_password_is_shown(void **state)
{
    static const char *const passwords[] = {
        "QZ",   "Q@Z", "Q/Z",  "Q:Z", "Q?Z",     "Q#Z",     "Q%Z",       "Q Z",  "Q'Z", "Q\"Z",
        "Q&Z",  "Q;Z", "Q,Z",  "Q=Z", "Q\\Z",    "@QZ",     "/QZ",       "?QZ",  "QZ@", "[QZ",
        "12/Z", "1?Z", "***Z", "Q)",  "Q@Z Q/Z", "Q@Z?Q=Z", "Q@Z:1/Q#Z", "Q%40Z"};
    static const char *const forms[] = {"postgres://app:%s@db/shop",
                                        "mysql://app:%s@db:3306/shop?ssl-mode=required",
                                        "redis://:%s@a:1,b:2/0?sentinel=main",
                                        "MONGODB+SRV://app:%s@db",
                                        "nonsense://app:%s@[::1]:1",
                                        "https://ann@example.com:%s@hooks/path",
                                        "app:%s@db/shop",
                                        "postgres:%s@db/shop",
                                        "postgres:/app:%s@db",
                                        "postgres//app:%s@db",
                                        "://app:%s@db",
                                        "//app:%s@db",
                                        "jdbc:mysql://app:%s@db",
                                        "node1=postgres://app:%s@db",
                                        " redis://:%s@db",
                                        "sqlite:/here/postgres://app:%s@db",
                                        "postgres://db:5432/shop?password=%s",
                                        "redis://a:1?sentinel=main&sentinel_password=%s&hold_us=1",
                                        "host=db password=%s dbname=shop",
                                        "PASSWORD = %s",
                                        "Server=db;Pwd=%s;Database=shop"};
    char url[256];
    (void)state;
    for (size_t f = 0; f < COUNT(forms); f++) {
        for (size_t p = 0; p < COUNT(passwords); p++) {
            (void)snprintf(url, sizeof url, forms[f], passwords[p]);
            check_everywhere(url);
        }
    }
}

static void a_password_without_user_or_host_is_not_shown(void **state)
{
    static const char *const urls[] = {"redis://QZ@db",
                                       "redis://QZ@db?sentinel_password_env=A",
                                       "redis://u:QZ@db?password_env=A",
                                       "mysql://app:1 Z@db/shop",
                                       "redis://: QZ@db",
                                       "postgres://app: QZ@db/shop",
                                       "REDISS://Q/Z@db:1",
                                       "redis://Q Z@db",
                                       "reddis://Q@Z@db",
                                       "QZ@db:6379",
                                       "redis://Q@a:1,Z@b:2",
                                       "https://QZ@hooks/path",
                                       "redis://:QZ",
                                       "redis://:Q Z/0",
                                       "postgres://app:QZ",
                                       "postgres://app:Q/Z",
                                       "postgres://app:Q Z/shop",
                                       "postgres://app:/QZ",
                                       "postgres://app:QZdb:5432/shop",
                                       "postgres://app:Q@Z:Q/shop",
                                       "mongodb://a:1,app:QZ",
                                       "postgres:app:QZ",
                                       "postgres:/app:QZ/shop",
                                       "host=db password='Q Z=Q' dbname=shop",
                                       "postgres://app%3AQZ%40db/shop",
                                       "mysql://db/shop?drover.replica=mysql%3A%2F%2Fapp%3AQZ%40b",
                                       "mysql://app:Q@db/shop?drover.replica=mysql://app:Z@b/shop"};
    (void)state;
    for (size_t i = 0; i < COUNT(urls); i++) {
        check_everywhere(urls[i]);
    }
}

static void a_library_message_keeps_its_other_words(void **state)
{
    static const char *const rows[][2] = {
        {"cannot parse \"pg://u:Q Z@h/db\" here", "cannot parse \"pg://u:***@h/db\" here"},
        {"from mysql://a:Q@h/d to mysql://b:Z@i/d", "from mysql://a:***@h/d to mysql://b:***@i/d"},
        {"bad URL redis://:QZ given", "bad URL redis://:*** given"},
    };
    char shown[256];
    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        assert_string_equal(dr_secret_hide(rows[i][0], strlen(rows[i][0]), shown, sizeof shown),
                            rows[i][1]);
    }
}

static void text_without_a_password_stays_as_it_is(void **state)
{
    static const char *const texts[] = {
        "postgres://app@db:5432/shop?password_env=SHOP",
        "mongodb://a:1,[::1]:2/db?w=1",
        "http://127.0.0.1:8350/operations: refused by root@box",
        "http://[::1]:8350: asked by a@b",
        "db1:3306/shop: Access denied for user 'app'@'10.0.0.1' (using password: YES)",
        "survey of redis://stats:6379: paused by root@box",
        "sqlite:/data/a@b.db",
        "sqlite:///a/b.db",
        "api:ann@example.com",
        "root@box: a reason",
        "front@db1:5432/shop",
        "mysql:3306/shop",
        "job.json:3:7: any text",
        "stats/{service:1}/uinstance:a@b.c/metric:1/eternity",
        "write redis://[user:password@]host:port[,host:port...][/db]",
        "give http://HOST:PORT",
        "write mysql://user:password@host:port/database or postgres://user@host/db",
        "must be a URL, http:// or https://",
        "a sqlite:, mysql://, postgres:// or manticore:// URL",
        "write redis:///0?socket=/path",
        "redis://purger@db/0?hold_us=1&password_env=CACHE",
        "bypass=1 and token = 5",
        "12:30 at 50%",
        "redis: no",
        ""};
    char shown[256];
    (void)state;
    for (size_t i = 0; i < COUNT(texts); i++) {
        assert_string_equal(dr_secret_hide(texts[i], strlen(texts[i]), shown, sizeof shown),
                            texts[i]);
        assert_false(dr_secret_is_in(texts[i]));
    }
}

/* Every text of up to five pieces, in a buffer of its exact size, so that ASan sees any overrun. */
static void any_text_is_read_within_its_bounds(void **state)
{
    static const char *const pieces[] = {"", "a", ":", "://", "@", " ", "/", "[", "pwd=", "'"};
    char text[32];
    char shown[8];
    (void)state;
    for (unsigned n = 0; n < 100000; n++) {
        const int bytes =
            snprintf(text, sizeof text, "%s%s%s%s%s", pieces[n % 10], pieces[n / 10 % 10],
                     pieces[n / 100 % 10], pieces[n / 1000 % 10], pieces[n / 10000]);
        char *exact = dr_memdup(text, (size_t)bytes);
        assert_true(strlen(dr_secret_hide(exact, (size_t)bytes, shown, sizeof shown)) <
                    sizeof shown);
        assert_true(strlen(dr_secret_hide_url(text, shown, sizeof shown)) < sizeof shown);
        dr_free(exact);
    }
}

#define FORMAT "%%%c %5d %-4u| %lld %zu %02x %.2f %*d %.*f %-6s|%6s %.2s %.*s %*s %s"
#define ARGUMENTS                                                                                  \
    'c', -1, 2U, 1LL << 40, (size_t)3, 10U, 0.5, 3, 4, 1, 2.25, "a", "b", "cde", 1, "fg", 2, "h",  \
        "end"

static void messages_are_formatted_as_printf_does(void **state)
{
    char expected[DR_ERR_BYTES];
    char long_text[2 * DR_ERR_BYTES] = "";
    struct dr_err err = {};
    (void)state;
    (void)snprintf(expected, sizeof expected, FORMAT, ARGUMENTS);
    (void)dr_fail(&err, DR_INPUT, FORMAT, ARGUMENTS);
    assert_string_equal(err.msg, expected);
    memset(long_text, 'x', sizeof long_text - 1);
    (void)dr_fail(&err, DR_INPUT, "%s %d", long_text, 1);
    assert_int_equal(strlen(err.msg), DR_ERR_BYTES - 1);
}

static void a_json_mistake_does_not_quote_a_password(void **state)
{
    static const char *const texts[] = {
        "{\"store\": \"redis://:a\"QZ@db\"}", "{\"store\": \"redis://:Q\\Z@db\"}",
        "{\"store\": \"redis://:QZ@db",       "{\"store\" \"redis://:QZ@db\"}",
        "{\"store\": \"redis://:Q\tZ@db\"}",  "{\"store\": \"redis://:a\"\"QZ@db\"}"};
    (void)state;
    for (size_t i = 0; i < COUNT(texts); i++) {
        struct dr_err err = {};
        json_t *j = nullptr;
        assert_int_equal(dr_json_parse("job", texts[i], strlen(texts[i]), &j, &err), DR_INPUT);
        assert_hidden(texts[i], err.msg);
        assert_non_null(strstr(err.msg, "job:1:"));
    }
}

static void a_password_is_not_taken_for_a_host(void **state)
{
    (void)state;
    assert_true(
        dr_url_part_is(dr_url_split("redis://a:1/0?sentinel_password=Q@Z", false).hosts, "a:1"));
    assert_true(dr_url_part_is(dr_url_split("redis://:Q?Z@a:1", false).hosts, "a:1"));
    assert_true(dr_url_has_stray_password("postgres://app:QZ/shop"));
    assert_true(dr_url_has_stray_password("postgres://app:Q@Z/Q?Z@db/shop"));
    assert_false(dr_url_has_stray_password("postgres://app:Q@Z@a,b:1/shop?application_name=a@b"));
}

static void *fail_with_row(void *arg)
{
    static const char key[] = "zoe@example.org";
    struct dr_err *err = arg;
    (void)dr_withhold(err, key, dr_fail(err, DR_REFUSED, "row %s stays", dr_redact(key)));
    return nullptr;
}

static void a_withheld_text_travels_with_its_own_error(void **state)
{
    (void)state;
    struct dr_err cause = {}, other = {}, err = {};
    dr_redact_begin();
    (void)fail_with_row(&cause);
    (void)dr_withhold(&other, "bob", dr_fail(&other, DR_REFUSED, "%s", dr_redact("bob")));
    (void)dr_fail_as(&err, DR_REFUSED, &cause);
    dr_wrap(&err, "people");
    assert_null(strstr(err.msg, "zoe"));

    assert_true(dr_redact_reveal(&err));
    assert_string_equal(err.msg, "people: row zoe@example.org stays");

    (void)dr_fail(&other, DR_REFUSED, "%s", cause.msg);
    assert_false(dr_redact_reveal(&other));
}

static void another_threads_text_is_not_revealed(void **state)
{
    (void)state;
    struct dr_err err = {};
    pthread_t thread;
    dr_redact_begin();
    assert_int_equal(pthread_create(&thread, nullptr, fail_with_row, &err), 0);
    assert_int_equal(pthread_join(thread, nullptr), 0);

    assert_false(dr_redact_reveal(&err));
    assert_null(strstr(err.msg, "zoe"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_part_of_a_password_is_shown),
        cmocka_unit_test(a_password_without_user_or_host_is_not_shown),
        cmocka_unit_test(a_library_message_keeps_its_other_words),
        cmocka_unit_test(text_without_a_password_stays_as_it_is),
        cmocka_unit_test(any_text_is_read_within_its_bounds),
        cmocka_unit_test(messages_are_formatted_as_printf_does),
        cmocka_unit_test(a_json_mistake_does_not_quote_a_password),
        cmocka_unit_test(a_password_is_not_taken_for_a_host),
        cmocka_unit_test(a_withheld_text_travels_with_its_own_error),
        cmocka_unit_test(another_threads_text_is_not_revealed),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
