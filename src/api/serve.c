/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the daemon: starts the HTTP server and the worker pool, and stops both. */
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/api_private.h"
#include "engine/worker/worker.h"
#include "management/access/access.h"
#include "management/health.h"
#include "management/mirror.h"
#include "management/notify.h"
#include "management/policy/runner.h"
#include "management/policy_start.h"

static enum dr_code run_pool(struct dr_api *api, struct dr_err *err)
{
    const struct dr_serve *s = api->serve;
    const struct dr_pool_config pool = {
        .queue = s->queue,
        .log = s->log,
        .metrics = api->metrics,
        .context = s->context,
        .timeline = api->timeline,
        .threads = s->threads,
        .expires_archives =
            dr_scheduler_expires_archives(s->config == NULL ? NULL : s->config->json),
        .is_forever = true,
        .ask_stop = s->ask_stop,
    };
    struct dr_mirror *mirror = NULL;
    struct dr_scheduler *scheduler = NULL;
    const struct dr_mirror_config mirrored = {.queue = s->queue, .log = s->log};
    const struct dr_scheduler_config schedule = {.queue = s->queue,
                                                 .context = s->context,
                                                 .log = s->log,
                                                 .metrics = api->metrics,
                                                 .config =
                                                     s->config == NULL ? NULL : s->config->json,
                                                 .recovers = true};
    if (dr_mirror_start(&mirrored, &mirror, err) != DR_OK) {
        dr_log_err(s->log, DR_LOG_WARN, "status records will not be written", err);
        dr_err_clear(err);
    }
    if (dr_scheduler_start(&schedule, &scheduler, err) != DR_OK) {
        dr_log_err(s->log, DR_LOG_WARN, "health checks, alerts and cleanup will not run", err);
        dr_err_clear(err);
    }
    *s->error_source = DR_AT_DATA;
    struct dr_notifier *notifier = dr_notifier_start(s->queue, schedule.config, s->log);
    struct dr_policy_runner *policies =
        dr_policy_daemon_start(s->queue, s->context, s->config, s->log, s->is_loading);
    if (policies == NULL) {
        atomic_store(s->is_loading, false);
    }
    enum dr_code rc = dr_pool_run(&pool, err);
    dr_policy_runner_stop(policies);
    dr_scheduler_stop(scheduler);
    dr_mirror_stop(mirror); /* by now the final states are in the queue */
    dr_notifier_stop(notifier);
    if (rc == DR_STOPPED) { /* a normal shutdown */
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* Lets commands on the same data folder find this daemon. s->listen has been checked. */
static void announce(const struct dr_serve *s, unsigned port)
{
    char url[DR_NAME_BYTES];
    const char *colon = strrchr(s->listen, ':');
    int host_bytes = colon != NULL ? (int)(colon - s->listen) : 0;
    (void)snprintf(url, sizeof url, "%s://%.*s:%u", s->tls_cert != NULL ? "https" : "http",
                   host_bytes, s->listen, port);
    dr_queue_announce_daemon(s->queue, url);
}

/* By default glibc has eight heaps for each core, and each keeps the most that it ever needed. */
static void limit_heaps(void)
{
#ifdef __GLIBC__
    if (getenv("MALLOC_ARENA_MAX") == NULL) {
        (void)mallopt(M_ARENA_MAX, 2);
    }
#endif
}

enum dr_code dr_api_serve(const struct dr_serve *given, struct dr_err *err)
{
    atomic_bool is_loading = true;
    struct dr_serve copy = *given;
    const struct dr_serve *s = &copy;
    copy.is_loading = &is_loading;
    limit_heaps();
    struct dr_metrics *own = NULL;
    struct dr_api *api = NULL;
    *s->error_source = DR_AT_NOTHING;
    if (s->metrics == NULL) {
        dr_metrics_create(&own);
    }
    struct dr_metrics *m = s->metrics != NULL ? s->metrics : own;
    enum dr_code rc = dr_api_start(s, m, &api, err);
    if (rc != DR_OK) {
        goto out;
    }
    if (s->tokens_path == NULL) {
        dr_log(s->log, DR_LOG_WARN, "no tokens: every program on this machine may do everything",
               "remedy=%s", "--tokens FILE");
    }
    if (dr_access_record_open(s, dr_tokens_have_senders(api->tokens), err) != DR_OK) {
        dr_log_err(s->log, DR_LOG_WARN, "health will not show what tokens can reach", err);
        dr_err_clear(err);
    }
    announce(s, dr_api_port(api));
    dr_log(s->log, DR_LOG_INFO, "serving", "listen=%s port=%u data=%s", s->listen,
           (unsigned)dr_api_port(api), dr_queue_data_dir(s->queue));
    if (dr_api_grpc_port(api) != 0) {
        dr_log(s->log, DR_LOG_INFO, "serving gRPC", "listen=%s port=%u", s->grpc_listen,
               (unsigned)dr_api_grpc_port(api));
    }
    rc = run_pool(api, err);
    dr_log_event(s->log, DR_LOG_INFO, "ending");
out:
    dr_api_stop(api);
    dr_metrics_destroy(own);
    return rc;
}
