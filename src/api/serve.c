/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the daemon: starts the HTTP server and the worker pool, and stops both. A thread of its own
 * reloads the tokens and the configuration. */
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/api_private.h"
#include "base/bell.h"
#include "engine/worker/worker.h"
#include "management/access/access.h"
#include "management/health.h"
#include "management/mirror.h"
#include "management/notify.h"
#include "management/policy/runner.h"
#include "management/policy_start.h"
#include "management/reloads.h"

constexpr int64_t RELOAD_POLL_MS = 200;

struct daemon {
    struct dr_api *api;
    struct dr_serve *serve;
    const struct dr_config *first;
    struct dr_scheduler *scheduler;
    struct dr_notifier *notifier;
    struct dr_reload_record record;
    struct dr_bell ending;
};

static const json_t *json_of(const struct dr_config *c)
{
    return c == nullptr ? nullptr : c->json;
}

static void start_scheduler(struct daemon *d)
{
    const struct dr_serve *s = d->serve;
    struct dr_err err = {};
    const struct dr_scheduler_config schedule = {.queue = s->queue,
                                                 .context = s->context,
                                                 .log = s->log,
                                                 .metrics = d->api->metrics,
                                                 .config = json_of(s->config),
                                                 .recovers = true};
    if (dr_scheduler_start(&schedule, &d->scheduler, &err) != DR_OK) {
        dr_log_err(s->log, DR_LOG_WARN, "health checks, alerts and cleanup will not run", &err);
    }
}

static void record_access(const struct dr_api *api)
{
    struct dr_err err = {};
    if (dr_access_record_open(api->serve, dr_tokens_have_senders(api->tokens), &err) != DR_OK) {
        dr_log_err(api->serve->log, DR_LOG_WARN, "health will not show what tokens can reach",
                   &err);
    }
}

static bool differs(const json_t *before, const json_t *now, const char *key)
{
    const json_t *a = json_object_get(before, key), *b = json_object_get(now, key);
    return a != b && !json_equal(a, b);
}

static void name_fixed_keys(struct dr_log *log, const json_t *first, const json_t *now)
{
    static const char event[] = "this change needs a restart";
    static const char *const fixed[] = {"state",       "state_login", "archive",  "encryption",
                                        "threads",     "log_level",   "log_file", "policies",
                                        "subject_map", "allow_rows",  nullptr};
    for (const char *const *key = fixed; *key != nullptr; key++) {
        if (differs(first, now, *key)) {
            dr_log(log, DR_LOG_WARN, event, "key=%s", *key);
        }
    }
    if (dr_scheduler_expires_archives(first) != dr_scheduler_expires_archives(now)) {
        dr_log(log, DR_LOG_WARN, event, "key=%s", "maintenance.expire_archives");
    }
}

/* A mistake in one file does not hold back the other. */
static void reload(struct daemon *d)
{
    struct dr_serve *s = d->serve;
    struct dr_err err = {};
    const json_t *before = s->config->json;
    const struct dr_config *now = nullptr;
    DR_AUTO(json) json_t *failures = json_array();
    if (s->tokens_path != nullptr &&
        dr_tokens_reload(d->api->tokens, s->tokens_path, &err) != DR_OK) {
        dr_log_err(s->log, DR_LOG_ERROR, "the tokens file is wrong; the old tokens stay", &err);
        /* The message is about tokens, and every reader can see health. */
        dr_reload_add_failure(failures, s->tokens_path, "see the daemon's log");
    }
    if (dr_config_reload(d->first, dr_queue_data_dir(s->queue), &now, &err) != DR_OK) {
        dr_log_err(s->log, DR_LOG_ERROR, "the configuration is wrong; the old one stays", &err);
        const char *path = d->first->path != nullptr ? d->first->path : "the configuration";
        dr_reload_add_failure(failures, path, err.msg);
    }
    dr_reload_record_set(&d->record, failures);
    s->config = now;
    name_fixed_keys(s->log, d->first->json, now->json);
    if (differs(before, now->json, "alerts") || differs(before, now->json, "notify") ||
        differs(before, now->json, "maintenance") || differs(before, now->json, "tend")) {
        dr_scheduler_stop(d->scheduler);
        dr_notifier_stop(d->notifier);
        start_scheduler(d);
        d->notifier = dr_notifier_start(s->queue, now->json, s->log);
    }
    record_access(d->api);
    dr_log(s->log, DR_LOG_INFO, "reloaded", "failed_files=%zu", json_array_size(failures));
}

static void *reloader_main(void *arg)
{
    struct daemon *d = arg;
    while (d->serve->ask_reload != nullptr && dr_bell_wait(&d->ending, RELOAD_POLL_MS)) {
        if (atomic_exchange(d->serve->ask_reload, false)) {
            reload(d);
        }
        dr_reload_record_retry(&d->record);
    }
    return nullptr;
}

static enum dr_code run_with_reloader(struct daemon *d, const struct dr_pool_config *pool,
                                      struct dr_err *err)
{
    pthread_t thread;
    dr_bell_init(&d->ending);
    if (pthread_create(&thread, nullptr, reloader_main, d) != 0) {
        dr_bell_fini(&d->ending);
        return dr_fail(err, DR_NOMEM, "cannot start a thread for reloading");
    }
    const enum dr_code rc = dr_pool_run(pool, err);
    dr_bell_close(&d->ending);
    (void)pthread_join(thread, nullptr);
    dr_bell_fini(&d->ending);
    return rc;
}

static enum dr_code run_pool(struct dr_api *api, struct dr_serve *s, struct dr_err *err)
{
    struct daemon d = {.api = api, .serve = s, .first = s->config};
    const struct dr_pool_config pool = {
        .queue = s->queue,
        .log = s->log,
        .metrics = api->metrics,
        .context = s->context,
        .timeline = api->timeline,
        .threads = s->threads,
        .expires_archives = dr_scheduler_expires_archives(json_of(d.first)),
        .is_forever = true,
        .ask_stop = s->ask_stop,
    };
    struct dr_mirror *mirror = nullptr;
    const struct dr_mirror_config mirrored = {.queue = s->queue, .log = s->log};
    if (dr_mirror_start(&mirrored, &mirror, err) != DR_OK) {
        dr_log_err(s->log, DR_LOG_WARN, "status records will not be written", err);
        dr_err_clear(err);
    }
    dr_reload_record_init(&d.record, s->queue, api->metrics, s->log);
    start_scheduler(&d);
    *s->error_source = DR_AT_DATA;
    d.notifier = dr_notifier_start(s->queue, json_of(d.first), s->log);
    struct dr_policy_runner *policies =
        dr_policy_daemon_start(s->queue, s->context, s->config, s->log, s->is_loading);
    if (policies == nullptr) {
        atomic_store(s->is_loading, false);
    }
    enum dr_code rc = run_with_reloader(&d, &pool, err);
    dr_reload_record_fini(&d.record);
    dr_policy_runner_stop(policies);
    dr_scheduler_stop(d.scheduler);
    dr_mirror_stop(mirror); /* by now the final states are in the queue */
    dr_notifier_stop(d.notifier);
    if (rc == DR_STOPPED) { /* a normal shutdown */
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* Lets its owner, and commands on the same data folder, find this daemon. s->listen has been
 * checked. */
static void announce(const struct dr_serve *s, unsigned port)
{
    char url[DR_NAME_BYTES];
    const char *colon = strrchr(s->listen, ':');
    int host_bytes = colon != nullptr ? (int)(colon - s->listen) : 0;
    (void)snprintf(url, sizeof url, "%s://%.*s:%u", s->tls_cert != nullptr ? "https" : "http",
                   host_bytes, s->listen, port);
    dr_queue_announce_daemon(s->queue, url);
    if (s->shows_link) { /* a browser sends the part after # to nobody */
        (void)fprintf(stderr, "To sign in to the web page, open %s/#token=%s\n", url,
                      s->owner_token);
    }
}

/* By default glibc has eight heaps for each core, and each keeps the most that it ever needed. */
static void limit_heaps(void)
{
#ifdef __GLIBC__
    if (getenv("MALLOC_ARENA_MAX") == nullptr) {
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
    struct dr_metrics *own = nullptr;
    struct dr_api *api = nullptr;
    *s->error_source = DR_AT_NOTHING;
    if (s->metrics == nullptr) {
        dr_metrics_create(&own);
    }
    struct dr_metrics *m = s->metrics != nullptr ? s->metrics : own;
    enum dr_code rc = dr_api_start(s, m, &api, err);
    if (rc != DR_OK) {
        goto out;
    }
    if (api->tokens == nullptr) {
        dr_log(s->log, DR_LOG_WARN, "no tokens: every program on this machine may do everything",
               "remedy=%s", "leave out --allow-anonymous");
    }
    record_access(api);
    announce(s, dr_api_port(api));
    dr_log(s->log, DR_LOG_INFO, "serving", "listen=%s port=%u data=%s", s->listen,
           (unsigned)dr_api_port(api), dr_queue_data_dir(s->queue));
    if (dr_api_grpc_port(api) != 0) {
        dr_log(s->log, DR_LOG_INFO, "serving gRPC", "listen=%s port=%u", s->grpc_listen,
               (unsigned)dr_api_grpc_port(api));
    }
    rc = run_pool(api, &copy, err);
    dr_log_event(s->log, DR_LOG_INFO, "ending");
out:
    dr_api_stop(api);
    dr_metrics_destroy(own);
    return rc;
}
