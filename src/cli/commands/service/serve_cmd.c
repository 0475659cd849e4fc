/* SPDX-License-Identifier: Apache-2.0 */
/* The command serve. Checks its options, and runs the catalog's peer from before the first request
 * until after the last. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/build.h"
#include "base/file.h"
#include "base/host.h"
#include "base/sealed_url.h"
#include "base/text.h"
#include "base/words.h"
#include "cli/commands/service/service.h"
#include "cli/remote/remote.h"
#include "cli/state/state.h"
#include "management/catalog.h"
#include "management/owner_token.h"
#include "sql/db/sqldb_url.h"
#include "tables/identity.h"
#ifdef DROVER_RAFT
#include "collections/cluster/cluster.h"
#endif

constexpr int SERVE_THREADS_MAX = 256;
constexpr size_t PEM_BYTES_MAX = 1 << 20;

/* Options that need the catalog. */
static const char *const catalog_options[] = {
    "raft-listen", "raft-secret-file", "raft-open",   "raft-id", "bootstrap",   "peers",
    "join",        "peer-token-file",  "grpc-listen", "api-url", "points-store"};

static const char *given_of(const struct dr_args *a, const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (dr_args_has(a, names[i])) {
            return names[i];
        }
    }
    return nullptr;
}

#ifdef DROVER_RAFT

constexpr size_t PATH_BYTES = 4096;
constexpr size_t URI_BYTES = 512;

static const uint64_t raft_id_max = UINT64_C(1) << 53; /* exact in every client's number type */

static bool ends_with_port_0(const char *listen)
{
    const char *colon = strrchr(listen, ':');
    return colon != nullptr && strcmp(colon, ":0") == 0;
}

static bool is_any_address(const char *listen)
{
    return dr_starts_with(listen, "0.0.0.0:") || dr_starts_with(listen, "[::]:");
}

static enum dr_code check_peer_options(const struct dr_args *a, struct dr_err *err)
{
    static const char *const of_peers[] = {"raft-secret-file", "raft-open", "raft-id",
                                           "bootstrap",        "join",      "peer-token-file"};
    const char *raft = dr_args_text(a, "raft-listen", nullptr);
    const char *lonely = given_of(a, of_peers, sizeof of_peers / sizeof of_peers[0]);
    const char *listen = dr_args_text(a, "listen", DR_SERVE_LISTEN);
    uint64_t id = dr_args_u64(a, "raft-id", 1);
    if (raft == nullptr && lonely != nullptr) {
        return dr_fail(err, DR_USAGE, "--%s is for a peer of a cluster: give --raft-listen too",
                       lonely);
    }
    if (dr_args_has(a, "bootstrap") && dr_args_has(a, "join")) {
        return dr_fail(err, DR_USAGE,
                       "--bootstrap starts a cluster and --join joins one: give only one of them");
    }
    if (dr_args_has(a, "peers") && !dr_args_has(a, "bootstrap")) {
        return dr_fail(err, DR_USAGE, "--peers is only used together with --bootstrap");
    }
    if (dr_args_has(a, "raft-open") && dr_args_has(a, "raft-secret-file")) {
        return dr_fail(err, DR_USAGE,
                       "--raft-open is for a peer without a secret: leave it or "
                       "--raft-secret-file out");
    }
    if (id == 0 || id > raft_id_max) {
        return dr_fail(err, DR_USAGE, "--raft-id must be a number from 1 to %llu",
                       (unsigned long long)raft_id_max);
    }
    if (raft != nullptr && dr_args_has(a, "tokens") && !dr_args_has(a, "peer-token-file")) {
        return dr_fail(err, DR_USAGE,
                       "--tokens with --raft-listen needs --peer-token-file: other peers "
                       "authenticate with it");
    }
    if (raft != nullptr && !dr_args_has(a, "api-url") &&
        (ends_with_port_0(listen) || is_any_address(listen))) {
        return dr_fail(err, DR_USAGE,
                       "--listen %s does not say how other peers reach this API: give --api-url "
                       "http://HOST:PORT",
                       listen);
    }
    return DR_OK;
}

/* Reads the Raft secret from the file or the environment, if there is a Raft listener. */
static enum dr_code read_raft_secret(const struct dr_args *a, char **out, struct dr_err *err)
{
    const char *file = dr_args_text(a, "raft-secret-file", nullptr);
    const char *text = getenv("DROVER_RAFT_SECRET");
    *out = nullptr;
    if (!dr_args_has(a, "raft-listen")) {
        return DR_OK;
    }
    if (file != nullptr) {
        return dr_cli_read_token("raft-secret-file", file, out, err);
    }
    if (text == nullptr || text[0] == '\0') {
        return dr_args_has(a, "tls-cert")
                   ? dr_fail(err, DR_USAGE,
                             "--tls-cert with --raft-listen needs --raft-secret-file: the key for "
                             "Raft's TLS is derived from it")
                   : DR_OK;
    }
    size_t length = strlen(text);
    if (length < DR_RAFT_SECRET_BYTES_MIN || length > DR_RAFT_SECRET_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "DROVER_RAFT_SECRET has %zu characters; make one of %d to %d with: openssl "
                       "rand -hex 24",
                       length, DR_RAFT_SECRET_BYTES_MIN, DR_RAFT_SECRET_BYTES_MAX);
    }
    if (dr_args_has(a, "raft-open")) {
        return dr_fail(err, DR_USAGE,
                       "--raft-open is for a peer without a secret, but DROVER_RAFT_SECRET is set");
    }
    *out = dr_strdup(text);
    return DR_OK;
}

/* Without a secret, any user of the machine could join as a peer. Peers on loopback share a
 * machine, and so their owner's key. */
static bool needs_owners_secret(const struct dr_args *a)
{
    const char *raft = dr_args_text(a, "raft-listen", nullptr);
    struct dr_host host;
    return raft != nullptr && !dr_args_has(a, "raft-open") && !dr_args_has(a, "allow-anonymous") &&
           dr_host_parse(raft, strlen(raft), &host) && host.is_loopback;
}

/* The URL of the points' store, which leaves the process list at once. NULL: not given. */
static void take_points_store(const struct dr_args *a, char **out)
{
    const char *given = dr_args_text(a, "points-store", nullptr);
    *out = nullptr;
    if (given == nullptr) {
        return;
    }
    *out = dr_strdup(given);
    dr_cli_hide_urls(a);
}

static enum dr_code start_cluster(struct dr_cli *c, const char *peer_token, struct dr_metrics *m,
                                  struct dr_cluster **out, struct dr_err *err)
{
    char dir[PATH_BYTES];
    char uri[URI_BYTES];
    const struct dr_args *a = c->args;
    const char *raft = dr_args_text(a, "raft-listen", nullptr);
    DR_AUTO(secret) char *secret = nullptr;
    DR_AUTO(secret) char *points_store = nullptr;
    int length = snprintf(dir, sizeof dir, "%s/cluster", c->data_dir);
    if (length < 0 || (size_t)length >= sizeof dir) {
        return dr_fail(err, DR_INPUT, "--data: the path is too long");
    }
    DR_TRY(read_raft_secret(a, &secret, err));
    if (secret == nullptr && needs_owners_secret(a)) {
        secret = dr_sealed_url_derive_secret("raft");
    }
    take_points_store(a, &points_store);
    (void)snprintf(uri, sizeof uri, "%s://%s", dr_args_has(a, "tls-cert") ? "https" : "http",
                   dr_args_text(a, "listen", DR_SERVE_LISTEN));
    const struct dr_cluster_config config = {
        .section = dr_tables_section(),
        .dir = dir,
        .raft_id = dr_args_u64(a, "raft-id", 0),
        .raft_listen = raft,
        .raft_secret = secret,
        .is_raft_open = dr_args_has(a, "raft-open"),
        .is_raft_tls = dr_args_has(a, "tls-cert"),
        .ca_file = dr_args_text(a, "tls-ca", nullptr),
        .api_uri = dr_args_text(a, "api-url", uri),
        .is_bootstrap =
            raft == nullptr || dr_args_has(a, "bootstrap"), /* alone: a cluster of one */
        .peer_uris = dr_args_text(a, "peers", nullptr),
        .data_dir = c->data_dir,
        .join_uri = dr_args_text(a, "join", nullptr),
        .peer_token = peer_token,
        .points_store = points_store,
        .log = c->log,
        .metrics = m,
    };
    c->error_source = DR_AT_DATA;
    return dr_cluster_start(&config, out, err);
}

static void stop_cluster(struct dr_cluster *c)
{
    dr_cluster_stop(c);
}
#else
static enum dr_code check_peer_options(const struct dr_args *a, struct dr_err *err)
{
    size_t count = sizeof catalog_options / sizeof catalog_options[0];
    const char *given = given_of(a, catalog_options, count);
    if (given != nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "--%s: %s", given,
                       dr_build_advice(strcmp(given, "grpc-listen") == 0 ? "grpc" : "raft"));
    }
    return DR_OK;
}

static enum dr_code start_cluster(struct dr_cli *c, const char *peer_token, struct dr_metrics *m,
                                  struct dr_cluster **out, struct dr_err *err)
{
    *out = nullptr;
    return DR_OK;
}

static void stop_cluster(struct dr_cluster *c)
{
}
#endif

static enum dr_code check_options(const struct dr_cli *c, uint64_t threads, struct dr_err *err)
{
    size_t count = sizeof catalog_options / sizeof catalog_options[0];
    const char *given = given_of(c->args, catalog_options, count);
    if (c->serve == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "%s (drover work --forever needs no API)",
                       dr_build_advice("api"));
    }
    if (threads > SERVE_THREADS_MAX) {
        return dr_fail(err, DR_USAGE, "--threads must be at most %d", SERVE_THREADS_MAX);
    }
    if (dr_args_has(c->args, "allow-anonymous") && dr_args_has(c->args, "tokens")) {
        return dr_fail(err, DR_USAGE, "--allow-anonymous cannot be used with --tokens");
    }
    if (dr_args_has(c->args, "allow-rows") && dr_args_has(c->args, "tokens")) {
        return dr_fail(err, DR_USAGE,
                       "--allow-rows is for a daemon without --tokens; give a token the role rows "
                       "instead, as in read+rows:NAME:TOKEN");
    }
    if (dr_args_has(c->args, "no-catalog") && given != nullptr) {
        return dr_fail(err, DR_USAGE, "--%s cannot be used with --no-catalog", given);
    }
    return check_peer_options(c->args, err);
}

/* *names_out is the caller's, also on failure. */
static enum dr_code read_allowed_hosts(const struct dr_args *a, json_t **names_out,
                                       struct dr_err *err)
{
    const char *name;
    *names_out = json_array();
    for (uint32_t n = 0; (name = dr_args_nth(a, "allow-host", n)) != nullptr; n++) {
        if (dr_config_check_host("--allow-host", name, err) != DR_OK) {
            return DR_USAGE;
        }
        DR_TRY(dr_json_add(*names_out, json_string(name), err));
    }
    return DR_OK;
}

/* On shared state a daemon needs the folder only for a catalog. It goes without one if the folder
 * is taken or read-only, unless an option asks for it. */
static enum dr_code own_folder(struct dr_cli *c, bool *has_catalog_out, struct dr_err *err)
{
    const size_t count = sizeof catalog_options / sizeof catalog_options[0];
    struct dr_err lack = {};
    *has_catalog_out = !dr_args_has(c->args, "no-catalog");
    const enum dr_code rc = dr_cli_queue(c, false, err);
    if (rc == DR_UNREACHABLE || rc == DR_DENIED) { /* a supervisor would restart it unheard */
        dr_cli_alert_lost_state(c, rc);
    }
    DR_TRY(rc);
    if (!dr_queue_is_shared(c->queue) || given_of(c->args, catalog_options, count) != nullptr) {
        DR_TRY(dr_cli_own_folder(c, err));
    } else if (*has_catalog_out) {
        *has_catalog_out = dr_cli_own_folder(c, &lack) == DR_OK;
    }
    c->error_source = DR_AT_NOTHING;
    DR_TRY(dr_cli_log(c, DR_LOG_INFO, err));
    if (lack.code != DR_OK) {
        dr_log_err(c->log, DR_LOG_WARN, "this daemon has no catalog of sharded tables", &lack);
    }
    return DR_OK;
}

static enum dr_code read_tls(const struct dr_args *a, char **cert_out, char **key_out,
                             struct dr_err *err)
{
    const char *cert = dr_args_text(a, "tls-cert", nullptr);
    const char *key = dr_args_text(a, "tls-key", nullptr);
    const char *ca = dr_args_text(a, "tls-ca", nullptr);
    size_t bytes = 0;
    if ((cert == nullptr) != (key == nullptr)) {
        return dr_fail(err, DR_USAGE, "--tls-cert and --tls-key must be given together");
    }
    if (ca != nullptr && access(ca, R_OK) != 0) {
        return dr_fail(err, DR_INPUT, "--tls-ca %s cannot be read", ca);
    }
    if (cert == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_file_load(cert, PEM_BYTES_MAX, cert_out, &bytes, err));
    return dr_file_load(key, PEM_BYTES_MAX, key_out, &bytes, err);
}

/* All but the owner's tokens are read before the data folder is touched. */
struct access {
    char *owner_token, *peer_token, *tls_cert, *tls_key;
    json_t *allowed_hosts;
};

/* *out is the caller's, also on failure. */
static enum dr_code read_access(const struct dr_args *a, struct access *out, struct dr_err *err)
{
    const char *token_file = dr_args_text(a, "peer-token-file", nullptr);
    DR_TRY(read_allowed_hosts(a, &out->allowed_hosts, err));
    if (token_file != nullptr) {
        DR_TRY(dr_cli_read_token("peer-token-file", token_file, &out->peer_token, err));
    }
    return read_tls(a, &out->tls_cert, &out->tls_key, err);
}

/* Closes a daemon that was given no tokens to all but its owner. */
static void make_owners_tokens(struct dr_cli *c, struct access *given)
{
    struct dr_err unwritten = {};
    if (dr_args_has(c->args, "tokens") || dr_args_has(c->args, "allow-anonymous")) {
        return;
    }
    if (dr_owner_token_make(c->data_dir, &given->owner_token, &unwritten) == DR_OK) {
        dr_log(c->log, DR_LOG_INFO, "requests need the owner's token", "folder=%s file=%s",
               c->data_dir, DR_OWNER_TOKEN_FILE);
    } else {
        dr_log_err(c->log, DR_LOG_WARN, "the owner's token cannot be saved; give --tokens FILE",
                   &unwritten);
    }
    if (given->peer_token == nullptr && dr_args_has(c->args, "raft-listen")) {
        given->peer_token = dr_sealed_url_derive_secret("peer");
    }
}

/* True for a terminal or a pipe, but not for the journal or a log file that others can read. */
static bool is_stderr_private(void)
{
    struct stat status;
    return fstat(STDERR_FILENO, &status) == 0 && (status.st_mode & (S_IRGRP | S_IROTH)) == 0;
}

static bool should_show_link(const struct dr_cli *c, const struct access *given)
{
    const bool is_for_people = strcmp(dr_args_text(c->args, "log-format", "human"), "human") == 0;
    return given->owner_token != nullptr && is_for_people && !c->is_quiet && is_stderr_private();
}

static void dr_auto_access(struct access *given)
{
    dr_text_wipe(given->owner_token);
    dr_text_wipe(given->peer_token);
    dr_text_wipe(given->tls_key);
    dr_free(given->tls_cert);
    json_decref(given->allowed_hosts);
}

static atomic_bool is_reload_asked;

static void on_hangup(int number)
{
    atomic_store(&is_reload_asked, true);
}

enum dr_code dr_cli_serve(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(access) struct access given = {};
    struct dr_metrics *metrics = nullptr;
    struct dr_cluster *cluster = nullptr;
    struct dr_catalog_port port = {};
    bool has_catalog = false;
    uint64_t threads = dr_args_u64(c->args, "threads", c->config.threads);
    (void)sigaction(SIGHUP, &(struct sigaction){.sa_handler = on_hangup, .sa_flags = SA_RESTART},
                    nullptr);
    dr_sqldb_skip_default_files();
    DR_AUTO(secret)
    char *points_url = dr_strdup(dr_args_text(c->args, "points-store", "")); /* argv gets wiped */
    DR_TRY(check_options(c, threads, err));
    DR_TRY(read_access(c->args, &given, err));
    DR_TRY(own_folder(c, &has_catalog, err));
    make_owners_tokens(c, &given);
    dr_metrics_create(&metrics);
    dr_cli_become_graceful(c);
    enum dr_code rc =
        has_catalog ? start_cluster(c, given.peer_token, metrics, &cluster, err) : DR_OK;
    if (rc != DR_OK) {
        goto out;
    }
    c->error_source = DR_AT_NOTHING;
    if (cluster != nullptr) {
        dr_cluster_port(cluster, &port);
        port.data_dir = c->data_dir;
        (void)dr_identity_of(&port); /* marks a peer's folder before anyone can copy it */
        c->context.catalog = &port;
    }
    c->context.is_daemon = true;
    const struct dr_serve serve = {
        .queue = c->queue,
        .log = c->log,
        .config = &c->config,
        .listen = dr_args_text(c->args, "listen", DR_SERVE_LISTEN),
        .tokens_path = dr_args_text(c->args, "tokens", nullptr),
        .owner_token = given.owner_token,
        .shows_link = should_show_link(c, &given),
        .allows_plain_http = dr_cli_allows_plain_http(c),
        .allowed_hosts = given.allowed_hosts,
        .allows_rows = dr_args_has(c->args, "allow-rows"),
        .api_uri = dr_args_text(c->args, "api-url", nullptr),
        .threads = (uint32_t)threads,
        .context = &c->context,
        .ask_stop = &c->stop->is_asked,
        .ask_reload = &is_reload_asked,
        .error_source = &c->error_source,
        .state_url = c->state_url,
        .points_url = points_url,
        .cluster = cluster,
        .peer_token = given.peer_token,
        .grpc_listen = dr_args_text(c->args, "grpc-listen", nullptr),
        .metrics = metrics,
        .tls_cert = given.tls_cert,
        .tls_key = given.tls_key,
        .run_command = dr_cli_serve_command,
    };
    rc = c->serve(&serve, err);
out:
    c->context.catalog = nullptr;
    stop_cluster(cluster);
    dr_metrics_destroy(metrics);
    return rc;
}
