/* SPDX-License-Identifier: Apache-2.0 */
/* Tells which database a URL leads to, and whether it may have lost writes.
 *
 * Redis has no permanent id, so a database is known by several words, each a hash that includes the
 * number of the database:
 *
 *     replication ids                   outlast a new address and one failover
 *     run id                            outlasts a new address
 *     address, folder and config file   outlast a restart
 *     ids of cluster nodes, sentinels   outlast all of these
 *
 * Several stand-alone servers are one database together: their words cover all of them. */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/hash.h"

constexpr size_t WORD_BYTES = 320;

struct server_facts {
    char run_id[REDIS_RUN_ID_BYTES];
    char replication_id[REDIS_RUN_ID_BYTES];
    char earlier_replication_id[REDIS_RUN_ID_BYTES];
    uint64_t location;
};

/* A word that does not fit is left out. */
static void add_word(char list[DR_STORE_IDENTITY_BYTES], const char *word)
{
    const size_t used = strlen(list);
    if (used + strlen(word) + 2 <= DR_STORE_IDENTITY_BYTES) {
        (void)snprintf(list + used, DR_STORE_IDENTITY_BYTES - used, "%s%s", used > 0 ? " " : "",
                       word);
    }
}

static void add_hash(const struct redis_store *s, char list[DR_STORE_IDENTITY_BYTES], uint64_t hash)
{
    char word[WORD_BYTES];
    (void)snprintf(word, sizeof word, "redis:%016" PRIx64 "/%" PRIu32, hash, s->db);
    add_word(list, word);
}

static void add_id(const struct redis_store *s, struct dr_store_identity *out, uint64_t seed,
                   const char *id)
{
    if (id[strspn(id, "0")] != '\0') { /* all zeros stand for none */
        add_hash(s, out->database, dr_fnv1a_text(seed, id));
    }
}

static void add_host(struct dr_store_identity *out, const char *host, const char *port)
{
    char word[WORD_BYTES];
    if (host[0] != '\0' && strcmp(port, "0") != 0) {
        (void)snprintf(word, sizeof word, strchr(host, ':') != nullptr ? "[%s]:%s" : "%s:%s", host,
                       port);
        add_word(out->hosts, word);
    }
}

/* A connection that a restart has closed is noticed only when it is used, hence the second try. */
static enum dr_code ask_anew(struct redis_store *s, struct redis_node *n, int argc,
                             const char **words, redisReply **out, struct dr_err *err)
{
    enum dr_code rc = DR_UNREACHABLE;
    *out = nullptr;
    for (int tries = n->c != nullptr ? 2 : 1; rc == DR_UNREACHABLE && tries > 0; tries--) {
        rc = redis_node_connect(s, n, err);
        if (rc == DR_OK && !n->is_proxy) {
            rc = redis_ask(n, out, err, argc, words);
        }
    }
    return rc;
}

static enum dr_code read_facts(struct redis_store *s, struct redis_node *n,
                               struct server_facts *out, struct dr_err *err)
{
    char path[PATH_MAX];
    DR_AUTO(reply) redisReply *reply = nullptr;
    enum dr_code rc = ask_anew(s, n, 1, (const char *[]){"INFO"}, &reply, err);
    const char *info = reply != nullptr && reply->type == REDIS_REPLY_STRING ? reply->str : "";
    (void)redis_info_field(info, "run_id", out->run_id, REDIS_RUN_ID_BYTES);
    (void)redis_info_field(info, "master_replid", out->replication_id, REDIS_RUN_ID_BYTES);
    (void)redis_info_field(info, "master_replid2", out->earlier_replication_id, REDIS_RUN_ID_BYTES);
    out->location = dr_fnv1a_text(dr_fnv1a_text(DR_FNV_START, n->name), n->host);
    out->location = dr_fnv1a(out->location, &n->port, sizeof n->port);
    out->location =
        dr_fnv1a_text(out->location, redis_info_field(info, "config_file", path, sizeof path));
    return rc;
}

/* ---- the database ---- */

static enum dr_code add_servers(struct redis_store *s, struct dr_store_identity *out,
                                struct dr_err *err)
{
    char folder[PATH_MAX];
    struct server_facts f = {};
    uint64_t places = 0;
    uint64_t runs = 0;
    for (uint32_t i = 0; i < s->seed_count; i++) {
        enum dr_code rc = read_facts(s, s->node[i], &f, err);
        if (rc == DR_OK) {
            rc = redis_read_setting(s->node[i], "dir", folder, sizeof folder, err);
        }
        if (rc != DR_OK) { /* one of several may be down; the database is then unknown */
            return rc == DR_UNREACHABLE && s->seed_count > 1 ? DR_OK : rc;
        }
        places += dr_fnv1a_text(f.location, folder);
        runs += f.run_id[0] != '\0' ? dr_fnv1a_text(DR_FNV_START, f.run_id) : f.location;
    }
    add_hash(s, out->database, places);
    add_hash(s, out->database, runs);
    if (s->seed_count == 1) {
        add_id(s, out, DR_FNV_START, f.replication_id);
        add_id(s, out, DR_FNV_START, f.earlier_replication_id);
    }
    return DR_OK;
}

/* A sentinel may watch many sets, so its id counts only together with the set's name. */
static void add_sentinels(const struct redis_store *s, struct dr_store_identity *out)
{
    const char *name = s->option[REDIS_SENTINEL];
    const uint64_t seed = dr_fnv1a_text(DR_FNV_START, name);
    struct dr_err ignored; /* the login may lack these commands */
    struct redis_node *n = nullptr;
    DR_AUTO(reply) redisReply *reply = nullptr;
    for (uint32_t i = 0; n == nullptr && i < s->sentinel_count; i++) {
        n = s->sentinel[i]->c != nullptr ? s->sentinel[i] : nullptr;
    }
    if (n == nullptr) {
        return;
    }
    add_word(out->hosts, n->name);
    if (redis_ask(n, &reply, &ignored, 2, (const char *[]){"SENTINEL", "MYID"}) == DR_OK &&
        reply->type == REDIS_REPLY_STRING) {
        add_id(s, out, seed, reply->str);
    }
    freeReplyObject(reply);
    if (redis_ask(n, &reply, &ignored, 3, (const char *[]){"SENTINEL", "SENTINELS", name}) ==
            DR_OK &&
        reply->type == REDIS_REPLY_ARRAY) {
        for (size_t i = 0; i < reply->elements; i++) {
            const redisReply *other = reply->element[i];
            add_id(s, out, seed, redis_reply_field(other, "runid"));
            add_host(out, redis_reply_field(other, "ip"), redis_reply_field(other, "port"));
        }
    }
}

/* A line of CLUSTER NODES begins with "ID IP:PORT@BUS". */
static void add_cluster_node(const struct redis_store *s, const char *line,
                             struct dr_store_identity *out)
{
    char id[REDIS_RUN_ID_BYTES];
    char address[256];
    char *colon =
        sscanf(line, "%40s %255[^@ ]", id, address) == 2 ? strrchr(address, ':') : nullptr;
    if (colon != nullptr) {
        *colon = '\0';
        add_id(s, out, DR_FNV_START, id);
        add_host(out, address, colon + 1);
    }
}

static enum dr_code add_cluster(struct redis_store *s, struct dr_store_identity *out,
                                struct dr_err *err)
{
    DR_AUTO(reply) redisReply *reply = nullptr;
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; reply == nullptr && i < s->node_count; i++) {
        if (s->node[i]->c != nullptr) {
            rc = ask_anew(s, s->node[i], 2, (const char *[]){"CLUSTER", "NODES"}, &reply, err);
        }
    }
    const char *line = reply != nullptr && reply->type == REDIS_REPLY_STRING ? reply->str : "";
    while (*line != '\0') {
        add_cluster_node(s, line, out);
        line = strchrnul(line, '\n');
        line += *line == '\n';
    }
    return rc;
}

/* ---- its history ---- */

static enum dr_code add_history(struct redis_store *s, struct redis_node *n, uint64_t *sum,
                                struct dr_err *err)
{
    struct server_facts f;
    enum dr_code rc = read_facts(s, n, &f, err);
    *sum += dr_fnv1a_text(dr_fnv1a_text(f.location, f.run_id), f.replication_id);
    return rc;
}

/* The keys of a lane may have moved anywhere, so all primaries count. One that is down gives
 * another history than the same one running, and does not stop the work on the others. */
static enum dr_code read_history(struct redis_store *s, const char *node,
                                 struct dr_store_identity *out, struct dr_err *err)
{
    uint16_t primary[REDIS_NODES_MAX];
    const uint32_t count = s->is_cluster ? redis_primaries(s, primary) : 0;
    struct redis_node *n = nullptr;
    uint64_t sum = 0;
    enum dr_code rc = s->is_cluster ? DR_OK : redis_node_find(s, node, false, &n, err);
    if (n != nullptr) {
        rc = add_history(s, n, &sum, err);
    }
    for (uint32_t i = 0; rc == DR_OK && i < count; i++) {
        rc = add_history(s, s->node[primary[i]], &sum, err);
        rc = rc == DR_UNREACHABLE ? DR_OK : rc;
    }
    add_hash(s, out->history, sum);
    return rc;
}

enum dr_code redis_identify(void *impl, const char *node, struct dr_store_identity *out,
                            struct dr_err *err)
{
    struct redis_store *s = impl;
    struct dr_err ignored;
    /* Drops the connection to a primary that the sentinels have replaced. */
    if (s->node[0]->c != nullptr && redis_sentinel_confirm(s, &ignored) != DR_OK) {
        s->is_kind_known = false;
    }
    s->is_table_fresh = false;
    DR_TRY(redis_learn(s, err));
    dr_copy_text(out->product, sizeof out->product, s->node[0]->is_valkey ? "Valkey" : "Redis");
    dr_copy_text(out->version, sizeof out->version, s->node[0]->version);
    /* A question about one of several servers does not wait for the others. */
    if (node == nullptr || s->is_cluster || s->seed_count == 1) {
        DR_TRY(s->is_cluster ? add_cluster(s, out, err) : add_servers(s, out, err));
    }
    if (s->sentinel_count > 0) {
        add_sentinels(s, out);
    }
    return node == nullptr ? DR_OK : read_history(s, node, out, err);
}
