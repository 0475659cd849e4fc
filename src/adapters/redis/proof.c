/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an erased range must be read again.
 *
 * Every selected key was found (SCAN promises that, and generated keys are all asked for), and the
 * server has acknowledged its deletion. Only a restart, a failover or a moved slot can void that
 * proof, so the plan records the servers' identity and verification compares it. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/hash.h"

void redis_slots_hash(const struct redis_store *s, char out[REDIS_HASH_BYTES])
{
    (void)snprintf(out, REDIS_HASH_BYTES, "%016" PRIx64, s->table_hash);
}

/* A slot that moved away and back leaves the slot table as it was, but raises the configuration
 * epoch, which is the fourth field after the flags in CLUSTER NODES. */
static bool add_epoch(struct redis_node *n, uint64_t *hash)
{
    static const char *words[] = {"CLUSTER", "NODES"};
    char epoch[24] = "";
    DR_AUTO(reply) redisReply *reply = nullptr;
    struct dr_err ignored;
    const bool has_text =
        redis_ask(n, &reply, &ignored, 2, words) == DR_OK && reply->type == REDIS_REPLY_STRING;
    const char *flags = has_text ? strstr(reply->str, " myself,") : nullptr;
    const bool is_known = flags != nullptr && sscanf(flags, "%*s %*s %*s %*s %23s", epoch) == 1;
    *hash = dr_fnv1a(*hash, epoch, strlen(epoch));
    return is_known;
}

/* The replication id also changes when a server was a replica for a while. */
static bool add_server(struct redis_store *s, struct redis_node *n, uint64_t *hash)
{
    static const char *words[] = {"INFO", "replication"};
    char id[REDIS_RUN_ID_BYTES] = "";
    DR_AUTO(reply) redisReply *reply = nullptr;
    struct dr_err ignored; /* the full read that follows reports it */
    if (redis_node_use(s, n, &ignored) == DR_OK && !n->lacks_info &&
        redis_ask(n, &reply, &ignored, 2, words) == DR_OK && reply->type == REDIS_REPLY_STRING) {
        (void)redis_info_field(reply->str, "master_replid", id, sizeof id);
    }
    *hash = dr_fnv1a(dr_fnv1a(*hash, n->run_id, strlen(n->run_id)), id, strlen(id));
    return id[0] != '\0' && (!s->is_cluster || add_epoch(n, hash));
}

void redis_servers_hash(struct redis_store *s, char out[REDIS_HASH_BYTES])
{
    uint16_t primary[REDIS_NODES_MAX];
    const uint32_t count = redis_primaries(s, primary);
    uint64_t hash = DR_FNV_START ^ s->table_hash;
    out[0] = '\0';
    for (uint32_t i = 0; i < count; i++) {
        if (!add_server(s, s->node[primary[i]], &hash)) {
            return;
        }
    }
    (void)snprintf(out, REDIS_HASH_BYTES, "%016" PRIx64, hash);
}

bool redis_expects_proof(const struct dr_range *range, const struct redis_spec *p)
{
    return range->is_live && p->planned_servers[0] != '\0';
}

bool redis_is_proven(struct redis_store *s, const struct dr_range *range,
                     const struct redis_spec *p)
{
    char now[REDIS_HASH_BYTES];
    struct dr_err ignored;
    if (redis_sentinel_confirm(s, &ignored) != DR_OK || !redis_expects_proof(range, p) ||
        (s->is_cluster && redis_refresh(s, &ignored) != DR_OK)) {
        return false;
    }
    redis_servers_hash(s, now);
    return strcmp(now, p->planned_servers) == 0;
}
