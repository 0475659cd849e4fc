/* SPDX-License-Identifier: Apache-2.0 */
/* The table of the catalog's routes. Fixed paths come before those with parameters. A build without
 * the catalog has the same table: there every call says that it is missing. */
#include "api/rest_private.h"
#include "management/catalog.h"

#ifdef DROVER_RAFT
#define RUN(name) dr_rest_##name
#define VERB(verb) verb
#else
#define RUN(name) fail_absent
#define VERB(verb) nullptr
static enum dr_code fail_absent(struct dr_call *c, struct dr_err *err)
{
    dr_rest_fail_absent(c);
    return DR_OK;
}
#endif

static const char *const no_query[] = {nullptr};
static const char *const timeout_query[] = {"timeout", nullptr};
static const char *const force_query[] = {"force", "timeout", nullptr};
static const char *const recover_query[] = {"force", nullptr};
static const char *const write_query[] = {"wait", "ordering", "timeout", nullptr};
static const char *const read_query[] = {"consistency", "timeout", nullptr};

#define C "/collections/{collection}"
#define ROUTE(method, path, id, role, query, body, run, verb, check)                               \
    {{{method, path, id, role, query}, RUN(run), 0, body, true, false}, VERB(verb), check}
#define POINTS(method, path, id, role, query, run, verb, check)                                    \
    {{{method, path, id, role, query}, RUN(run), DR_API_POINTS_BYTES_MAX, BODY_MUST, true, false}, \
     VERB(verb),                                                                                   \
     check}
#define PEER(path, id)                                                                             \
    {{{"POST", path, id, DR_ROLE_NONE, no_query},                                                  \
      RUN(internal),                                                                               \
      DR_API_PEER_BYTES_MAX,                                                                       \
      BODY_MAY,                                                                                    \
      true,                                                                                        \
      true},                                                                                       \
     nullptr,                                                                                      \
     nullptr}

static const struct dr_rest_route routes[] = {
    ROUTE("GET", "/", "getVersion", DR_ROLE_NONE, no_query, BODY_NONE, root, nullptr, nullptr),
    ROUTE("GET", "/collections", "listCollections", DR_ROLE_READ, no_query, BODY_NONE, collection,
          dr_cluster_list_collections, nullptr),
    ROUTE("POST", "/collections/aliases", "changeAliases", DR_ROLE_ADMIN, timeout_query, BODY_MUST,
          collection, dr_cluster_aliases, dr_check_aliases),
    ROUTE("GET", "/aliases", "listAliases", DR_ROLE_READ, no_query, BODY_NONE, collection,
          dr_cluster_list_aliases, nullptr),
    ROUTE("GET", C, "getCollection", DR_ROLE_READ, no_query, BODY_NONE, collection,
          dr_cluster_get_collection, nullptr),
    ROUTE("PUT", C, "createCollection", DR_ROLE_ADMIN, timeout_query, BODY_MAY, create,
          dr_cluster_create_collection, dr_check_create),
    ROUTE("PATCH", C, "updateCollection", DR_ROLE_ADMIN, timeout_query, BODY_MUST, collection,
          dr_cluster_update_collection, dr_check_update),
    ROUTE("DELETE", C, "deleteCollection", DR_ROLE_ADMIN, timeout_query, BODY_MAY, collection,
          dr_cluster_delete_collection, nullptr),
    ROUTE("GET", C "/exists", "collectionExists", DR_ROLE_READ, no_query, BODY_NONE, collection,
          dr_cluster_collection_exists, nullptr),
    ROUTE("GET", C "/aliases", "listCollectionAliases", DR_ROLE_READ, no_query, BODY_NONE,
          collection, dr_cluster_list_aliases, nullptr),
    ROUTE("GET", C "/cluster", "getCollectionCluster", DR_ROLE_READ, no_query, BODY_NONE,
          collection, dr_cluster_collection_cluster, nullptr),
    ROUTE("POST", C "/cluster", "updateCollectionCluster", DR_ROLE_ADMIN, timeout_query, BODY_MUST,
          collection, dr_api_cluster_op, dr_check_cluster_op),
    ROUTE("GET", C "/shards", "listShardKeys", DR_ROLE_READ, no_query, BODY_NONE, collection,
          dr_cluster_list_keys, nullptr),
    ROUTE("PUT", C "/shards", "createShardKey", DR_ROLE_ADMIN, timeout_query, BODY_MUST, collection,
          dr_cluster_create_key, dr_check_create_key),
    ROUTE("POST", C "/shards/delete", "deleteShardKey", DR_ROLE_ADMIN, timeout_query, BODY_MUST,
          collection, dr_cluster_drop_key, dr_check_drop_key),
    ROUTE("POST", C "/sharding/promote_to_custom", "promoteToCustomSharding", DR_ROLE_ADMIN,
          timeout_query, BODY_MAY, collection, dr_cluster_promote, dr_check_promote),
    ROUTE("GET", C "/sharding/promotions", "listPromotions", DR_ROLE_READ, no_query, BODY_NONE,
          collection, dr_cluster_promotions, nullptr),
    ROUTE("POST", C "/route", "routePoints", DR_ROLE_READ, no_query, BODY_MUST, collection,
          dr_cluster_route, dr_check_points_get),
    POINTS("PUT", C "/points", "upsertPoints", DR_ROLE_OPERATE, write_query, points,
           dr_points_upsert, dr_check_upsert),
    POINTS("POST", C "/points", "getPoints", DR_ROLE_READ, read_query, points, dr_points_get,
           dr_check_points_get),
    POINTS("POST", C "/points/delete", "deletePoints", DR_ROLE_OPERATE, write_query, points,
           dr_points_delete, dr_check_points_delete),
    POINTS("POST", C "/points/payload", "setPayload", DR_ROLE_OPERATE, write_query, points,
           dr_points_set_payload, nullptr),
    POINTS("PUT", C "/points/payload", "overwritePayload", DR_ROLE_OPERATE, write_query, points,
           dr_points_overwrite_payload, nullptr),
    POINTS("POST", C "/points/payload/delete", "deletePayload", DR_ROLE_OPERATE, write_query,
           points, dr_points_delete_payload, nullptr),
    POINTS("POST", C "/points/payload/clear", "clearPayload", DR_ROLE_OPERATE, write_query, points,
           dr_points_clear_payload, nullptr),
    POINTS("PUT", C "/points/vectors", "updateVectors", DR_ROLE_OPERATE, write_query, points,
           dr_points_update_vectors, nullptr),
    POINTS("POST", C "/points/vectors/delete", "deleteVectors", DR_ROLE_OPERATE, write_query,
           points, dr_points_delete_vectors, nullptr),
    POINTS("POST", C "/points/batch", "batchUpdate", DR_ROLE_OPERATE, write_query, points,
           dr_points_batch, nullptr),
    ROUTE("PUT", C "/index", "createFieldIndex", DR_ROLE_OPERATE, write_query, BODY_MUST, points,
          dr_cluster_create_index, nullptr),
    ROUTE("DELETE", C "/index/{field}", "deleteFieldIndex", DR_ROLE_OPERATE, write_query, BODY_MAY,
          index, dr_cluster_delete_index, nullptr),
    ROUTE("POST", C "/points/count", "countPoints", DR_ROLE_READ, read_query, BODY_MAY, points,
          dr_points_count, dr_check_count),
    ROUTE("POST", C "/points/scroll", "scrollPoints", DR_ROLE_READ, read_query, BODY_MAY, points,
          dr_points_scroll, dr_check_scroll),
    ROUTE("GET", C "/points/{id}", "getPoint", DR_ROLE_READ, read_query, BODY_NONE, point,
          dr_points_get, dr_check_points_get),
    ROUTE("GET", "/tables", "listTables", DR_ROLE_READ, no_query, BODY_NONE, table,
          dr_cluster_list_tables, nullptr),
    ROUTE("GET", "/tables/{table}", "getTable", DR_ROLE_READ, no_query, BODY_NONE, table,
          dr_cluster_get_table, nullptr),
    ROUTE("POST", "/tables/{table}/route", "routeRows", DR_ROLE_READ, no_query, BODY_MUST, table,
          dr_cluster_route_table, dr_check_points_get),
    ROUTE("GET", "/cluster", "getCluster", DR_ROLE_READ, no_query, BODY_NONE, info, nullptr,
          nullptr),
    ROUTE("DELETE", "/cluster/peer/{id}", "removePeer", DR_ROLE_ADMIN, force_query, BODY_MAY,
          remove_peer, nullptr, nullptr),
    ROUTE("POST", "/cluster/recover", "recoverCluster", DR_ROLE_ADMIN, recover_query, BODY_MAY,
          recover, nullptr, nullptr),
    ROUTE("POST", "/cluster/leader/{id}", "transferLeader", DR_ROLE_ADMIN, no_query, BODY_MAY,
          transfer_leader, nullptr, nullptr),
    PEER("/internal/{name}", "askPeer"),
    PEER("/internal/{name}/{part}", "askPeerPart"),
};

constexpr int ROUTE_COUNT = sizeof routes / sizeof routes[0];

const struct dr_route *dr_rest_route_at(uint32_t n)
{
    return n < ROUTE_COUNT ? &routes[n].route : nullptr;
}
