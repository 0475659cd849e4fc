/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP API of `drover serve`. Requests become calls of the engine and management/, results
 * become JSON. Each connection has a thread of libmicrohttpd; the pool runs in the caller's.
 * docs/openapi.json describes the routes, and a test compares it with the table here. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "management/command_call.h"
#include "obs/metrics.h"

constexpr size_t DR_API_BODY_BYTES_MAX = 1024 * 1024;
constexpr size_t DR_API_HEADER_BYTES_MAX = 16 * 1024;
constexpr int DR_API_CONNECTIONS_MAX = 400;
/* Above this, a client's connection ends with its answer. Idle pools must leave room for other
 * peers, which take a refused connection for a failed replica. */
constexpr int DR_API_KEEP_ALIVE_MAX = 200;
/* for an idle connection, and for receiving a whole body */
constexpr int64_t DR_API_TIMEOUT_S = 30;
constexpr int DR_API_PLANS_MAX = 8; /* concurrent surveys; further requests get 503 */
/* the same for requests that read archives, apart from exports */
constexpr int DR_API_READS_MAX = 8;
/* and for exports, which last as long as their clients take */
constexpr int DR_API_EXPORTS_MAX = 4;
constexpr int DR_API_LISTINGS_MAX = 4; /* and for lists of a store's tables */
constexpr int DR_API_KEY_BYTES_MAX = 200;
constexpr size_t DR_API_JOB_BYTES_MAX = 64 * 1024 * 1024;    /* a job with a list of keys */
constexpr size_t DR_API_POINTS_BYTES_MAX = 32 * 1024 * 1024; /* a body with points */
/* the same from another peer, with its frame */
constexpr size_t DR_API_PEER_BYTES_MAX = 48 * 1024 * 1024;
/* Total for all large bodies in progress; further requests get 503. */
constexpr size_t DR_API_LARGE_BYTES_MAX = 256 * 1024 * 1024;

/* Everything `drover serve` does: HTTP in threads, the pool in this one, until asked to stop. */
enum dr_code dr_api_serve(const struct dr_serve *s, struct dr_err *err);

/* --- the parts, for tests ------------------------------------------------------------------------
 */
struct dr_api;

/* Starts the HTTP threads. DR_REFUSED for a non-loopback address without tokens, DR_INPUT for a bad
 * address or tokens file, DR_IO if the address cannot be bound. Borrows *s; `m` may be NULL. */
DR_MUST enum dr_code dr_api_start(const struct dr_serve *s, struct dr_metrics *m,
                                  struct dr_api **out, struct dr_err *err);
uint16_t dr_api_port(const struct dr_api *api);
uint16_t dr_api_grpc_port(const struct dr_api *api); /* 0: no gRPC */
/* Waits for the requests in progress. Accepts NULL. */
void dr_api_stop(struct dr_api *api);

struct dr_api_route_info {
    const char *method;
    const char *path; /* "/operations/{id}/pause" */
    const char *name; /* operationId */
    enum dr_api_role role;
    const char *const *query; /* parameters it knows; NULL-terminated */
};
/* The n-th route; false after the last one. */
int dr_api_route_at(uint32_t n, struct dr_api_route_info *out);
