/* SPDX-License-Identifier: Apache-2.0 */
/* Lets one request at a time plan under an Idempotency-Key. A client that has timed out sends its
 * request again, perhaps to another daemon. That repeat waits here, and then finds the operation of
 * the first. Runs in the connection's thread. */
#include <poll.h>
#include <string.h>

#include "api/api_private.h"
#include "base/backoff.h"
#include "engine/queue/planning.h"

constexpr int64_t RETRY_MS = 200;

enum dr_code dr_api_read_key(const struct dr_call *c, const char **key_out, struct dr_err *err)
{
    const char *key = dr_call_header(c, "Idempotency-Key");
    *key_out = key;
    if (key == nullptr) {
        return DR_OK;
    }
    for (const char *at = key; *at != '\0'; at++) {
        if (*at < 0x21 || *at > 0x7e) {
            return dr_fail(err, DR_INPUT,
                           "Idempotency-Key: must be printable ASCII without spaces");
        }
    }
    size_t length = strlen(key);
    if (length == 0 || length > DR_API_KEY_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "Idempotency-Key: must have 1 to %d characters",
                       DR_API_KEY_BYTES_MAX);
    }
    return DR_OK;
}

/* Sets c->held_key, unless another request to this daemon has the key. */
static bool hold_here(struct dr_call *c, const char *key)
{
    struct dr_api *api = c->api;
    (void)pthread_mutex_lock(&api->keys);
    const struct dr_call *other = api->key_holders;
    while (other != nullptr && strcmp(other->held_key, key) != 0) {
        other = other->next_key_holder;
    }
    if (other == nullptr) {
        c->held_key = key;
        c->next_key_holder = api->key_holders;
        api->key_holders = c;
    }
    (void)pthread_mutex_unlock(&api->keys);
    return other == nullptr;
}

static bool try_to_hold(struct dr_call *c, const char *key)
{
    struct dr_err err = {};
    bool is_claimed = false;
    if (c->held_key == nullptr && !hold_here(c, key)) {
        return false;
    }
    if (dr_queue_claim_key(c->api->serve->queue, key, &is_claimed, &err) != DR_OK) {
        dr_log_err(c->api->serve->log, DR_LOG_WARN, "cannot claim an idempotency key", &err);
        return true; /* at worst the job is planned twice */
    }
    return is_claimed;
}

/* Otherwise each time-out of a client would leave one more connection waiting. */
static bool is_wait_useless(void *arg)
{
    const struct dr_call *c = arg;
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(c->connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    struct pollfd hangup = {.fd = info->connect_fd, .events = POLLRDHUP};
    return atomic_load(&c->api->is_stopping) || poll(&hangup, 1, 0) > 0;
}

enum dr_code dr_api_hold_key(struct dr_call *c, struct dr_err *err)
{
    const char *key = nullptr;
    DR_TRY(dr_api_read_key(c, &key, err));
    if (key == nullptr || try_to_hold(c, key)) {
        return DR_OK;
    }
    dr_log(c->api->serve->log, DR_LOG_INFO, "repeat", "path=%s who=%s waits=true", c->path, c->who);
    do {
        if (dr_wait_ms(RETRY_MS, is_wait_useless, c)) {
            return dr_fail(err, DR_BUSY,
                           "the first request with this Idempotency-Key is still being planned; "
                           "try again later");
        }
    } while (!try_to_hold(c, key));
    if (dr_call_is_revoked(c)) {
        return dr_fail(err, DR_DENIED, "the token was revoked while the request waited");
    }
    return DR_OK;
}

void dr_api_release_key(struct dr_call *c)
{
    struct dr_api *api = c->api;
    struct dr_err err = {};
    if (c->held_key == nullptr) {
        return;
    }
    if (dr_queue_release_key(api->serve->queue, c->held_key, &err) != DR_OK) {
        dr_log_err(api->serve->log, DR_LOG_WARN, "cannot release an idempotency key", &err);
    }
    (void)pthread_mutex_lock(&api->keys);
    struct dr_call **link = &api->key_holders;
    while (*link != c) {
        link = &(*link)->next_key_holder;
    }
    *link = c->next_key_holder;
    c->held_key = nullptr;
    (void)pthread_mutex_unlock(&api->keys);
}
