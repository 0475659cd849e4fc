/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a connection, logs in, and finds out what kind of server answers. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/backoff.h"
#include "base/password.h"
#include "base/text.h"

constexpr int INFO_TRIES = 2;
constexpr size_t LONG_VALUE_BYTES = 512;
constexpr int64_t FAILOVER_MS_MAX = 120 * 1000;

static enum dr_code log_in(struct redis_node *n, const char *user, const char *given,
                           struct dr_err *err)
{
    DR_AUTO(login) struct dr_login login = {};
    DR_TRY(dr_login_read(user, given, &login, err));
    const char *words[] = {"AUTH", user != nullptr ? login.user : login.password, login.password};
    DR_AUTO(reply) redisReply *reply = nullptr;
    enum dr_code rc = redis_ask(n, &reply, err, user != nullptr ? 3 : 2, words);
    if (redis_is_error(reply, "")) {
        rc = redis_fail_reply(n, reply, "AUTH", err);
        if (rc == DR_UNSUPPORTED) {
            return dr_fail(err, DR_DENIED, "redis %s: AUTH: %.200s", n->name, reply->str);
        }
    }
    return rc;
}

enum dr_code redis_node_open(struct redis_store *s, struct redis_node *n, const char *user,
                             const char *password, struct dr_err *err)
{
    static const struct timeval connect_limit = {.tv_sec = REDIS_CONNECT_MS / 1000};
    static const struct timeval command_limit = {.tv_sec = REDIS_COMMAND_MS / 1000};
    const bool is_socket = n->port == 0;
    enum dr_code rc = DR_OK;
    n->has_hung_up = false;
    n->idle_us = INT64_MAX;
    n->c = is_socket ? redisConnectUnixWithTimeout(n->name, connect_limit)
                     : redisConnectWithTimeout(n->host, n->port, connect_limit);
    if (n->c == nullptr) {
        return dr_fail_nomem(err);
    }
    if (n->c->err != 0 || redisSetTimeout(n->c, command_limit) != REDIS_OK ||
        (!is_socket && redisEnableKeepAlive(n->c) != REDIS_OK)) {
        rc = dr_fail(err, DR_UNREACHABLE, "redis %s: cannot connect: %s", n->name, n->c->errstr);
    } else if (s->tls != nullptr) {
        rc = redis_tls_connect(s, n, err);
    }
    if (rc == DR_OK && password != nullptr) {
        rc = dr_password_note_login(log_in(n, user, password, err));
    }
    if (rc != DR_OK) {
        redis_node_drop(n);
    }
    return rc;
}

static void note_info(struct redis_node *n, const char *info)
{
    char text[32];
    n->lacks_info = false;
    (void)redis_info_field(info, "run_id", n->run_id, sizeof n->run_id);
    /* Valkey keeps redis_version at 7.2.4, whatever its own version is. */
    n->is_valkey =
        redis_info_field(info, "valkey_version", n->version, sizeof n->version)[0] != '\0';
    if (!n->is_valkey) {
        (void)redis_info_field(info, "redis_version", n->version, sizeof n->version);
    }
    n->is_replica = strcmp(redis_info_field(info, "role", text, sizeof text), "slave") == 0;
    n->is_cluster = strcmp(redis_info_field(info, "cluster_enabled", text, sizeof text), "1") == 0;
    n->is_loading = strcmp(redis_info_field(info, "loading", text, sizeof text), "1") == 0;
    uint64_t keys = 0;
    for (const char *at = strstr(info, ":keys="); at != nullptr; at = strstr(at + 1, ":keys=")) {
        keys += strtoull(at + strlen(":keys="), nullptr, 10);
    }
    n->has_long_values =
        redis_info_number(info, "used_memory_dataset") / (keys + 1) > LONG_VALUE_BYTES;
}

/* Every user may send HELLO. It does not reveal restarts, so each connection counts as one. */
static enum dr_code ask_hello(struct redis_node *n, struct dr_err *err)
{
    static const char *words[] = {"HELLO", "2"};
    DR_AUTO(reply) redisReply *reply = nullptr;
    enum dr_code rc = redis_ask(n, &reply, err, 2, words);
    (void)snprintf(n->run_id, sizeof n->run_id, "%016" PRIx64, dr_random());
    dr_copy_text(n->version, sizeof n->version, redis_reply_field(reply, "version"));
    n->is_valkey = strcmp(redis_reply_field(reply, "server"), "valkey") == 0;
    n->is_replica = strcmp(redis_reply_field(reply, "role"), "replica") == 0;
    n->is_cluster = strcmp(redis_reply_field(reply, "mode"), "cluster") == 0;
    return rc;
}

static enum dr_code ask_info(struct redis_node *n, struct dr_err *err)
{
    static const char *words[] = {"INFO"};
    DR_AUTO(reply) redisReply *reply = nullptr;
    DR_TRY(redis_ask(n, &reply, err, 1, words));
    if (reply->type != REDIS_REPLY_STRING) {
        return redis_is_unavailable(reply) ? ask_hello(n, err)
                                           : redis_fail_reply(n, reply, "INFO", err);
    }
    if (strstr(reply->str, "_mode:sentinel") != nullptr) {
        return dr_fail(err, DR_INPUT, "redis %s: is a sentinel; add ?sentinel=NAME to the URL",
                       n->name);
    }
    note_info(n, reply->str);
    return DR_OK;
}

enum dr_code redis_node_ping(struct redis_node *n, int64_t *spent_us_out, struct dr_err *err)
{
    static const char *words[] = {"PING"};
    DR_AUTO(reply) redisReply *reply = nullptr;
    const int64_t start = dr_mono_us();
    enum dr_code rc = redis_ask(n, &reply, err, 1, words);
    *spent_us_out = dr_mono_us() - start;
    if (n->is_proxy && redis_is_error(reply, "")) {
        rc = redis_fail_reply(n, reply, "PING", err);
    }
    return rc;
}

/* A server that hangs up on every INFO but answers PING is twemproxy. */
static enum dr_code identify(struct redis_store *s, struct redis_node *n, struct dr_err *err)
{
    n->is_replica = n->is_cluster = n->is_loading = false;
    n->lacks_info = true;
    for (int i = 0;; i++) {
        n->is_proxy = i == INFO_TRIES;
        DR_TRY(redis_node_open(s, n, s->user, s->password, err));
        enum dr_code rc = DR_OK;
        if (!n->is_proxy) {
            rc = ask_info(n, err);
            if (n->has_hung_up) {
                continue;
            }
        }
        return rc == DR_OK ? redis_node_ping(n, &n->idle_us, err) : rc;
    }
}

static enum dr_code select_database(const struct redis_store *s, struct redis_node *n,
                                    struct dr_err *err)
{
    char db[16];
    const char *words[] = {"SELECT", db};
    DR_AUTO(reply) redisReply *reply = nullptr;
    if (n->is_proxy) {
        return dr_fail(err, DR_INPUT, "redis %s: a proxy has only database 0", n->name);
    }
    (void)snprintf(db, sizeof db, "%u", s->db);
    enum dr_code rc = redis_ask(n, &reply, err, 2, words);
    if (redis_is_error(reply, "")) {
        return dr_fail(err, DR_INPUT, "redis %s: database %u: %.200s", n->name, s->db, reply->str);
    }
    return rc;
}

static enum dr_code shake_hands(struct redis_store *s, struct redis_node *n, struct dr_err *err)
{
    DR_TRY(s->sentinel_count > 0 ? redis_sentinel_locate(s, err) : DR_OK);
    DR_TRY(identify(s, n, err));
    if (s->sentinel_count > 0 && n->is_replica) {
        return dr_fail(err, DR_BUSY, "redis %s: is failing over", n->name);
    }
    return s->db > 0 && !n->is_loading ? select_database(s, n, err) : DR_OK;
}

enum dr_code redis_node_connect(struct redis_store *s, struct redis_node *n, struct dr_err *err)
{
    if (n->c != nullptr) {
        return DR_OK;
    }
    enum dr_code rc = shake_hands(s, n, err);
    if (rc != DR_OK) {
        redis_node_drop(n);
        return rc;
    }
    const long major = n->is_proxy ? 0 : strtol(n->version, nullptr, 10);
    s->has_slot_cursors = s->has_slot_cursors || strverscmp(n->version, "7.4") >= 0;
    s->has_proxy = s->has_proxy || n->is_proxy;
    s->lacks_unlink = s->lacks_unlink || major < 4;
    s->lacks_pexpiretime = s->lacks_pexpiretime || major < 7;
    return DR_OK;
}

/* From 7.2 on, a connection can read values without resetting their idle time. */
static enum dr_code ask_no_touch(struct redis_store *s, struct redis_node *n, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *reply = nullptr;
    enum dr_code rc =
        !n->is_proxy && strverscmp(n->version, "7.2") >= 0
            ? redis_ask(n, &reply, err, 3, (const char *[]){"CLIENT", "NO-TOUCH", "ON"})
            : DR_OK;
    n->has_asked_no_touch = rc == DR_OK;
    s->reading_touches =
        s->reading_touches || reply == nullptr || reply->type != REDIS_REPLY_STATUS;
    return rc;
}

/* The one address of a managed server leads to a replica for some seconds during a failover. */
static enum dr_code fail_replica(const struct redis_store *s, struct redis_node *n,
                                 struct dr_err *err)
{
    const dr_mono_ms now = dr_mono_now();
    n->replica_since = n->replica_since == 0 ? now : n->replica_since;
    if (!s->is_planning && !s->is_cluster && now - n->replica_since < FAILOVER_MS_MAX) {
        return dr_fail(err, DR_BUSY, "redis %s: is a replica now; waiting for a failover to end",
                       n->name);
    }
    return dr_fail(
        err, DR_REFUSED,
        "redis %s: is a replica; what is deleted there comes back; name its primary in the URL",
        n->name);
}

enum dr_code redis_node_use(struct redis_store *s, struct redis_node *n, struct dr_err *err)
{
    DR_TRY(redis_node_connect(s, n, err));
    if (n->is_replica && !n->is_loading && s->is_dry_run && !s->is_cluster) {
        dr_copy_text(
            s->run_needs, sizeof s->run_needs,
            "this server is a replica, whose keys may lag; the real run needs the primary");
    } else if (n->is_loading || n->is_replica) { /* look again the next time */
        redis_node_drop(n);
        return n->is_loading ? dr_fail(err, DR_BUSY, "redis %s: is loading its data set", n->name)
                             : fail_replica(s, n, err);
    }
    n->replica_since = 0;
    return s->spec != nullptr && s->spec->keys.is_general && !n->has_asked_no_touch
               ? ask_no_touch(s, n, err)
               : DR_OK;
}
