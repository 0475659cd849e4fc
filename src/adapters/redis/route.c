/* SPDX-License-Identifier: Apache-2.0 */
/* Which server a key's command goes to, and following it when its slot moves. In a cluster the
 * table of slots is read again after every MOVED and every lost primary; ASK is followed for the
 * one command only, as the cluster specification wants it. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/hash.h"

constexpr size_t ADDRESS_BYTES = 300;

/* ---- the table of slots ---- */

/* The same for every handle and every order in which the servers list their slots. */
static void hash_table(struct redis_store *s)
{
    static const uint64_t start = DR_FNV_START;
    uint64_t h = start;
    for (uint32_t slot = 0; slot < REDIS_SLOTS; slot++) {
        const char *name = s->owner[slot] == 0 ? "" : s->node[s->owner[slot] - 1]->name;
        if (slot == 0 || s->owner[slot] != s->owner[slot - 1]) {
            h = dr_fnv1a(dr_fnv1a(h, &slot, sizeof slot), name, strlen(name));
        }
    }
    s->table_hash = h;
}

static uint16_t index_of(const struct redis_store *s, const struct redis_node *n)
{
    for (uint32_t i = 0; i < s->node_count; i++) {
        if (s->node[i] == n) {
            return (uint16_t)(i + 1);
        }
    }
    return 0;
}

/* A cluster that prefers host names says "?" for a node without one; its metadata has the address.
 */
static const char *host_of(const redisReply *endpoint, const struct redis_node *from)
{
    const redisReply *host = endpoint->element[0];
    const char *text = host->type == REDIS_REPLY_STRING ? host->str : "";
    if (strcmp(text, "?") == 0) {
        text = redis_reply_field(endpoint->elements > 3 ? endpoint->element[3] : nullptr, "ip");
    }
    return text[0] != '\0' ? text : from->host;
}

static enum dr_code note_slots(struct redis_store *s, const struct redis_node *from,
                               const redisReply *r, uint16_t *owner, struct dr_err *err)
{
    char name[ADDRESS_BYTES];
    struct redis_node *n = nullptr;
    if (r->type != REDIS_REPLY_ARRAY || r->elements < 3 ||
        r->element[0]->type != REDIS_REPLY_INTEGER || r->element[1]->type != REDIS_REPLY_INTEGER ||
        r->element[2]->type != REDIS_REPLY_ARRAY || r->element[2]->elements < 2 ||
        r->element[2]->element[1]->type != REDIS_REPLY_INTEGER) {
        return dr_fail(err, DR_UNSUPPORTED, "redis %s: CLUSTER SLOTS is malformed", from->name);
    }
    long long first = r->element[0]->integer;
    long long last = r->element[1]->integer;
    const char *text = host_of(r->element[2], from);
    (void)snprintf(name, sizeof name, strchr(text, ':') != nullptr ? "[%s]:%lld" : "%s:%lld", text,
                   r->element[2]->element[1]->integer);
    DR_TRY(redis_node_find(s, name, true, &n, err));
    for (long long slot = first; slot <= last && slot >= 0 && slot < REDIS_SLOTS; slot++) {
        owner[slot] = index_of(s, n);
    }
    return DR_OK;
}

static enum dr_code read_slots(struct redis_store *s, struct redis_node *n, struct dr_err *err)
{
    static const char *words[] = {"CLUSTER", "SLOTS"};
    DR_AUTO(free) uint16_t *owner = nullptr;
    DR_AUTO(reply) redisReply *reply = nullptr;
    DR_TRY(redis_node_connect(s, n, err));
    DR_TRY(redis_ask(n, &reply, err, 2, words));
    if (reply->type != REDIS_REPLY_ARRAY) {
        return redis_fail_reply(n, reply, "CLUSTER SLOTS", err);
    }
    owner = dr_calloc(REDIS_SLOTS, sizeof *owner);
    for (size_t i = 0; i < reply->elements; i++) {
        DR_TRY(note_slots(s, n, reply->element[i], owner, err));
    }
    memcpy(s->owner, owner, sizeof s->owner);
    hash_table(s);
    s->is_table_fresh = true;
    return DR_OK;
}

enum dr_code redis_refresh(struct redis_store *s, struct dr_err *err)
{
    enum dr_code rc = dr_fail(err, DR_UNREACHABLE, "redis: no server of the cluster answers");
    uint32_t count = s->node_count; /* reading may add nodes */
    struct dr_err denial = {};
    s->is_table_fresh = false;
    for (int connected = 1; connected >= 0; connected--) {
        for (uint32_t i = 0; rc != DR_OK && rc != DR_NOMEM && i < count; i++) {
            if ((s->node[i]->c != nullptr) == (connected == 1)) {
                rc = read_slots(s, s->node[i], err);
            }
            if (rc == DR_DENIED && err != nullptr) {
                denial = *err;
            }
        }
    }
    /* A wrong password must not look like an outage because the last node is down. */
    return rc == DR_UNREACHABLE && denial.code != DR_OK ? dr_fail_as(err, DR_DENIED, &denial) : rc;
}

enum dr_code redis_learn(struct redis_store *s, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; !s->is_kind_known && i < s->seed_count; i++) {
        rc = redis_node_connect(s, s->node[i], err);
        if (rc == DR_OK) {
            s->is_kind_known = true;
            s->is_cluster = s->node[i]->is_cluster;
        } else if (rc != DR_UNREACHABLE) {
            return rc; /* a wrong password must not look like an outage */
        }
    }
    if (s->is_kind_known) {
        return s->is_cluster && !s->is_table_fresh ? redis_refresh(s, err) : DR_OK;
    }
    return rc;
}

uint32_t redis_slot_of(const struct redis_store *s, const char *key, size_t bytes)
{
    return s->is_cluster ? dr_redis_slot(key, bytes) : 0;
}

struct redis_node *redis_owner(const struct redis_store *s, uint32_t slot)
{
    return s->owner[slot] == 0 ? nullptr : s->node[s->owner[slot] - 1];
}

uint32_t redis_primaries(const struct redis_store *s, uint16_t *out)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < (s->is_cluster ? s->node_count : s->seed_count); i++) {
        bool is_owner = !s->is_cluster;
        for (uint32_t slot = 0; !is_owner && slot < REDIS_SLOTS; slot++) {
            is_owner = s->owner[slot] == i + 1;
        }
        uint32_t at = count;
        if (!is_owner) {
            continue;
        }
        for (; at > 0 && strcmp(s->node[out[at - 1]]->name, s->node[i]->name) > 0; at--) {
            out[at] = out[at - 1];
        }
        out[at] = (uint16_t)i;
        count++;
    }
    return count;
}

bool redis_is_primary(const struct redis_store *s, const char *name)
{
    for (uint32_t slot = 0; slot < REDIS_SLOTS; slot++) {
        if (s->owner[slot] != 0 && strcmp(s->node[s->owner[slot] - 1]->name, name) == 0) {
            return true;
        }
    }
    return false;
}

static enum dr_code route_by_slot(struct redis_store *s, uint32_t slot, struct redis_node **out,
                                  struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (int attempt = 0; attempt < 2; attempt++) {
        DR_TRY(s->is_table_fresh ? DR_OK : redis_refresh(s, err));
        if (s->owner[slot] == 0) {
            s->is_table_fresh = false;
            return dr_fail(err, DR_BUSY, "redis: slot %" PRIu32 " has no server now", slot);
        }
        *out = s->node[s->owner[slot] - 1];
        rc = redis_node_use(s, *out, err);
        if (rc != DR_UNREACHABLE && rc != DR_REFUSED) {
            return rc;
        }
        s->is_table_fresh = false; /* a failover: somebody else owns the slot, or soon will */
    }
    if (rc == DR_REFUSED) {
        return dr_fail(err, DR_BUSY, "redis: slot %" PRIu32 " is failing over", slot);
    }
    return rc;
}

enum dr_code redis_route(struct redis_store *s, const char *node, uint32_t slot,
                         struct redis_node **out, struct dr_err *err)
{
    *out = nullptr;
    enum dr_code rc = redis_learn(s, err);
    if (!s->is_kind_known) {
        return rc;
    }
    if (s->is_cluster) {
        return rc == DR_OK ? route_by_slot(s, slot, out, err) : rc;
    }
    rc = redis_node_find(s, node, false, out, err);
    return rc == DR_OK ? redis_node_use(s, *out, err) : rc;
}

enum dr_code redis_prepare(struct redis_store *s, const char *node, struct dr_err *err)
{
    struct redis_node *n = nullptr;
    DR_TRY(redis_learn(s, err));
    return s->is_cluster ? DR_OK : redis_route(s, node, 0, &n, err);
}

enum dr_code redis_redirect(struct redis_store *s, const redisReply *r, struct redis_target *to,
                            bool *is_out, struct dr_err *err)
{
    char name[ADDRESS_BYTES];
    bool is_moved = redis_is_error(r, "MOVED ");
    *is_out = s->is_cluster && (is_moved || redis_is_error(r, "ASK "));
    if (!*is_out) {
        return DR_OK;
    }
    const char *address = strrchr(r->str, ' ') + 1;
    if (address[0] == '?') { /* only the slot table can tell where that is */
        s->is_table_fresh = false;
        return dr_fail(err, DR_BUSY, "redis: a slot is moving to a node without a host name");
    }
    /* The host is empty if it is that of the node that answered. IPv6 comes without brackets. */
    const char *port = strrchr(address, ':') != nullptr ? strrchr(address, ':') : "";
    const char *host = port != address ? address : to->node->host;
    const size_t bytes = strlen(host) - (host == address ? strlen(port) : 0);
    const bool needs_brackets = host[0] != '[' && memchr(host, ':', bytes) != nullptr;
    (void)snprintf(name, sizeof name, needs_brackets ? "[%.*s]%s" : "%.*s%s", (int)bytes, host,
                   port);
    s->redirects++;
    to->is_asking = !is_moved;
    s->is_table_fresh = s->is_table_fresh && !is_moved;
    DR_TRY(redis_node_find(s, name, true, &to->node, err));
    return redis_node_connect(s, to->node, err);
}
