/* SPDX-License-Identifier: Apache-2.0 */
/* Compares peers with each other, and looks for those that still run. */
#include "jobs/qdrant/promote/promote_private.h"

#include <string.h>

#include "base/build.h"
#include "net/http/http.h"

constexpr int PEERS_SHOWN = 12;

static bool has_same_members(const json_t *a, const json_t *b)
{
    DR_JSON_MEMBERS (id, address, a) {
        if (json_object_get(b, id) == nullptr) {
            return false;
        }
    }
    return json_object_size(a) == json_object_size(b);
}

/* What two receipts disagree on, or NULL. Only those of a plan have replicas. */
static const char *find_difference(const json_t *a, const json_t *b)
{
    static const struct {
        const char *key, *what;
    } parts[] = {{"uuid", "the collection's UUID"},
                 {"shards", "the number of shards"},
                 {"replicas", "where the shards are"}};
    if (!has_same_members(json_object_get(a, "peers"), json_object_get(b, "peers"))) {
        return "the cluster's peers";
    }
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        const json_t *own = json_object_get(a, parts[i].key);
        const json_t *other = json_object_get(b, parts[i].key);
        if (own != nullptr && other != nullptr && !json_equal(own, other)) {
            return parts[i].what;
        }
    }
    return nullptr;
}

enum dr_code promote_check_agreement(const json_t *receipts, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(receipts); i++) {
        const json_t *own = json_array_get(receipts, i);
        const char *peer = dr_json_get_string(own, "peer");
        const char *what = find_difference(json_array_get(receipts, 0), own);
        if (json_object_get(json_object_get(own, "peers"), peer) == nullptr) {
            return dr_fail(err, DR_REFUSED, "peer %s (%s) is not a member of its cluster", peer,
                           dr_json_get_string(own, "storage"));
        }
        if (what != nullptr) {
            return dr_fail(err, DR_REFUSED,
                           "the peers %s (%s) and %s (%s) disagree on %s; they belong to different "
                           "clusters, or one of them has missed changes",
                           dr_json_get_string(json_array_get(receipts, 0), "peer"),
                           dr_json_get_string(json_array_get(receipts, 0), "storage"), peer,
                           dr_json_get_string(own, "storage"), what);
        }
        for (size_t k = 0; k < i; k++) {
            if (strcmp(peer, dr_json_get_string(json_array_get(receipts, k), "peer")) == 0) {
                return dr_fail(err, DR_REFUSED, "peer %s is given twice: %s and %s", peer,
                               dr_json_get_string(json_array_get(receipts, k), "storage"),
                               dr_json_get_string(own, "storage"));
            }
        }
    }
    return DR_OK;
}

json_t *promote_other_peers(const json_t *receipts)
{
    json_t *others = json_deep_copy(json_object_get(json_array_get(receipts, 0), "peers"));
    for (size_t i = 0; i < json_array_size(receipts); i++) {
        (void)json_object_del(others, dr_json_get_string(json_array_get(receipts, i), "peer"));
    }
    return others;
}

void promote_print_peers(const json_t *peers, struct dr_str *out)
{
    size_t shown = 0;
    DR_JSON_MEMBERS (id, address, peers) {
        if (shown == PEERS_SHOWN) {
            dr_str_addf(out, " and %zu more", json_object_size(peers) - shown);
            return;
        }
        dr_str_addf(out, "%s%s (%s)", shown++ > 0 ? ", " : "", id, dr_json_get_string(peers, id));
    }
}

#ifdef DROVER_HTTP

constexpr int64_t CONNECT_MS = 400;
constexpr int64_t PROBE_MS = 600;

/* The port speaks gRPC, perhaps with TLS. All that matters is whether it takes a connection. */
static enum dr_code start_probe(struct dr_http *http, const char *id, const char *address,
                                struct dr_err *err)
{
    const char *host = strstr(address, "://");
    DR_AUTO(free)
    char *url = dr_asprintf("http://%s", host != nullptr ? host + strlen("://") : address);
    const struct dr_http_request request = {
        .method = "GET", .url = url, .timeout_ms = PROBE_MS, .tag = (void *)id};
    return dr_http_start(http, &request, err);
}

static enum dr_code probe_all(struct dr_http *http, const json_t *peers, struct dr_err *err)
{
    const char *id;
    json_t *address;
    json_object_foreach((json_t *)peers, id, address)
    {
        DR_TRY(start_probe(http, id, dr_json_get_string(peers, id), err));
    }
    while (dr_http_open_count(http) > 0) {
        struct dr_http_answer answer;
        bool has_answer = false;
        DR_TRY(dr_http_wait(http, PROBE_MS, &answer, &has_answer, err));
        if (has_answer && answer.failure != DR_HTTP_CONNECT) {
            id = answer.tag;
            return dr_fail(err, DR_REFUSED,
                           "peer %s still listens at %s, and a cluster of mixed peers can destroy "
                           "the collection; stop all peers first",
                           id, dr_json_get_string(peers, id));
        }
    }
    return DR_OK;
}

enum dr_code promote_check_stopped(const json_t *peers, struct dr_err *err)
{
    const struct dr_http_config config = {.connections_max = PROMOTE_PEERS_MAX,
                                          .connect_timeout_ms = CONNECT_MS};
    struct dr_http *http = nullptr;
    if (json_object_size(peers) == 0) {
        return DR_OK;
    }
    DR_TRY(dr_http_create(&config, &http, err));
    const enum dr_code rc = probe_all(http, peers, err);
    dr_http_destroy(http);
    return rc;
}
#else
enum dr_code promote_check_stopped(const json_t *peers, struct dr_err *err)
{
    return json_object_size(peers) == 0
               ? DR_OK
               : dr_fail(err, DR_UNSUPPORTED,
                         "cannot check that the other peers are stopped: %s, or check that "
                         "yourself and pass --no-peer-check",
                         dr_build_advice("http"));
}
#endif
