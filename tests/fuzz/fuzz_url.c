/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as a store's URL, and as the password in one. Nothing is connected. Each parser accepts
 * it or says why not. A password comes back as it was written, and is never shown. */
#include "adapters/mongodb/connection/connection.h"
#include "adapters/redis/redis_store.h"
#include "archive/remote/remote.h"
#include "base/host.h"
#include "base/secret.h"
#include "base/url.h"
#include "fuzz/harness.h"
#include "sql/db/sqldb_url.h"

#define MARK "Zq9x"
constexpr size_t SHOWN_BYTES = 4 * FUZZ_INPUT_BYTES_MAX;

static void check_split(const char *text, bool has_options)
{
    const struct dr_url u = dr_url_split(text, has_options);
    const struct dr_url_part parts[] = {u.scheme, u.user, u.password, u.hosts, u.path, u.options};
    const char *end = text;
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        must(parts[i].at == nullptr || (parts[i].at >= end && parts[i].at <= end + strlen("://")));
        end = parts[i].at == nullptr ? end : parts[i].at + parts[i].len;
    }
    must(end == text + strlen(text));
}

static void check_host(const char *text)
{
    struct dr_host host, again;
    char name[DR_HOST_BYTES + 2];
    if (dr_host_of_url(text, &host) || dr_host_parse(text, strlen(text), &host)) {
        (void)snprintf(name, sizeof name, strchr(host.name, ':') ? "[%s]" : "%s", host.name);
        must(dr_host_parse(name, strlen(name), &again) && again.is_loopback == host.is_loopback);
        must_equal(again.name, host.name);
    }
}

static bool read_sql(const char *text, struct dr_err *err)
{
    struct dr_sqldb_url u;
    const enum dr_code rc = dr_sqldb_url_read(text, &u, err);
    must(strstr(err->msg, MARK) == nullptr);
    must(rc != DR_OK || (u.port <= UINT16_MAX && u.connect_s > 0 && u.read_s > 0));
    dr_sqldb_url_fini(&u);
    return is_ok(rc, err);
}

/* With TLS, opening would read certificates. */
static bool read_redis(const char *text, struct dr_err *err)
{
    void *store = nullptr;
    if (strncmp(text, "redis:", strlen("redis:")) != 0) {
        return false;
    }
    const enum dr_code rc = dr_store_redis_ops()->open(text, &store, err);
    dr_store_redis_ops()->close(store);
    return is_ok(rc, err);
}

static bool read_mongodb(const char *text, struct dr_err *err)
{
    struct mongodb_url u, again;
    if (!is_ok(mongodb_url_parse(text, &u, err), err)) {
        return false;
    }
    must_succeed(mongodb_url_parse(u.uri, &again, err), err);
    must_equal(again.uri, u.uri);
    must(again.config_uri == nullptr);
    mongodb_url_fini(&u);
    mongodb_url_fini(&again);
    return true;
}

static bool read_bucket(const char *text, struct dr_err *err)
{
    char url[DR_REMOTE_URL_BYTES], again[DR_REMOTE_URL_BYTES];
    if (!is_ok(dr_remote_parse_url(text, url, err), err)) {
        return false;
    }
    must_succeed(dr_remote_parse_url(url, again, err), err);
    must_equal(again, url);
    return true;
}

static void check_password(const struct fuzz_input *in)
{
    static char shown[SHOWN_BYTES];
    struct dr_str url = {};
    struct dr_sqldb_url u;
    struct dr_err err = {};
    const char *password = dr_arena_printf(in->arena, MARK "%.200s" MARK, in->text);
    dr_str_add(&url, "postgres://app:");
    dr_str_add_percent(&url, password);
    dr_str_add(&url, "@db/shop");
    must_succeed(dr_sqldb_url_read(url.data, &u, &err), &err);
    must_equal(u.password, password);
    must_equal(u.host, "db");
    must_equal(dr_secret_hide_url(url.data, shown, sizeof shown), "postgres://app:***@db/shop");
    dr_sqldb_url_fini(&u);
    dr_str_fini(&url);

    /* People forget to encode it. */
    const char *plain = dr_arena_printf(in->arena, "mysql://app:%s@db/shop", password);
    (void)read_sql(plain, &err);
    must(strstr(dr_secret_hide_url(plain, shown, sizeof shown), "app:" MARK) == nullptr);
    must(strstr(shown, MARK "@db/shop") == nullptr || strcasestr(password, "=") != nullptr);
}

FUZZ_HARNESS(url, 3000)
{
    static char hidden[SHOWN_BYTES];
    struct dr_err err = {};
    if (strstr(in->text, MARK) != nullptr) {
        return false;
    }
    check_split(in->text, true);
    check_split(in->text, false);
    check_host(in->text);
    check_password(in);
    must(dr_url_is_same_location(in->text, in->text));
    (void)dr_secret_hide(in->text, strlen(in->text), hidden, sizeof hidden);
    must(dr_secret_is_in(in->text) || strcmp(hidden, in->text) == 0);
    return read_sql(in->text, &err) || read_redis(in->text, &err) || read_mongodb(in->text, &err) ||
           read_bucket(in->text, &err);
}
