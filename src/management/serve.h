/* SPDX-License-Identifier: Apache-2.0 */
/* The daemon's settings. The command line fills them in and main passes them to the API, so that
 * neither folder includes the other. */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "base/err.h"
#include "engine/operation/error_source.h"
#include "engine/queue/queue.h"
#include "engine/runner.h"
#include "management/config.h"
#include "obs/log.h"
#include "obs/metrics.h"

#define DR_SERVE_LISTEN "127.0.0.1:8350"
#define DR_ACCESS_DOCUMENT                                                                         \
    "open-access.json" /* management/access writes it, and health reads it                         \
                        */

struct dr_cluster;      /* collections/cluster/cluster.h */
struct dr_command_call; /* management/command_call.h */

struct dr_serve {
    struct dr_queue *queue; /* owned already */
    struct dr_log *log;
    const struct dr_config *_Atomic config; /* a reload replaces it */
    const char *listen;      /* "ADDR:PORT", "[ADDR]:PORT"; port 0 takes a free one */
    const char *tokens_path; /* or NULL */
    /* The only token, if there is no file of them. Without either, callers are anonymous, which
     * only loopback addresses allow. */
    const char *owner_token;
    bool shows_link;                  /* to sign in with owner_token, on standard error */
    bool allows_plain_http;           /* tokens may cross a network without TLS */
    const json_t *allowed_hosts;      /* strings, beside those of the configuration; may be NULL */
    bool allows_rows;                 /* to anonymous callers; the configuration can say so too */
    const char *api_uri;              /* how peers reach this daemon; NULL: at `listen` */
    const char *tls_cert, *tls_key;   /* PEM texts; NULL: no TLS */
    uint32_t threads;                 /* of the pool; 0: its default */
    const struct dr_context *context; /* for stores that need the catalog; may be NULL */
    const atomic_bool *ask_stop;
    atomic_bool *ask_reload;            /* set by SIGHUP; may be NULL */
    enum dr_error_source *error_source; /* what the current call is accessing */
    const char *state_url, *points_url; /* as they were given, or NULL */
    atomic_bool *is_loading;            /* the policies; set by the daemon itself; may be NULL */
    /* The catalog; NULL: none in this build, or none is wanted. */
    struct dr_cluster *cluster;
    const char *peer_token;     /* authenticates peers on /internal; NULL: none */
    const char *grpc_listen;    /* as listen; NULL: no gRPC */
    struct dr_metrics *metrics; /* NULL: the daemon creates its own */
    /* Runs a client's command. *out is its output or NULL, also on failure. May be NULL. */
    enum dr_code (*run_command)(const struct dr_command_call *call, json_t **out,
                                struct dr_err *err);
};

/* Serve and work until asked to stop (then DR_OK), or until something fails. Blocks. */
typedef enum dr_code dr_serve_fn(const struct dr_serve *s, struct dr_err *err);
