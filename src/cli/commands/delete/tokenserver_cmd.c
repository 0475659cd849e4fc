/* SPDX-License-Identifier: Apache-2.0 */
/* The command `drover tokenserver purge`: its options, secret and log format. The purge itself
 * lives in tokenserver/. The database is its queue; a data folder is only asked for legal holds. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/build.h"
#include "base/text.h"
#include "cli/commands/delete/delete.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/draft.h"
#ifdef DROVER_TOKENSERVER
#include "engine/legal/legal_hold.h"
#include "obs/statsd.h"
#include "tokenserver/purge.h"
#endif

#ifndef DROVER_TOKENSERVER
static enum dr_code purge_records(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    return dr_fail(err, DR_UNSUPPORTED, "%s", dr_build_advice("tokenserver"));
}
#else

constexpr size_t SECRET_BYTES_MAX = 4096;
constexpr int STATSD_PORT = 8125;
constexpr int PORT_MAX = 65535;

struct given {
    struct dr_tokenserver_options options;
    char *secret;       /* owned, wiped */
    char *database_url; /* owned, wiped */
};

/* NULL if it is unset or empty: a chart's template leaves unused variables empty. */
static const char *read_variable(const char *name)
{
    const char *value = getenv(name);
    return value != nullptr && value[0] != '\0' ? value : nullptr;
}

static enum dr_code read_secret_file(const char *path, char **out, struct dr_err *err)
{
    enum dr_code rc = dr_text_load(path, SECRET_BYTES_MAX, out, err);
    if (rc != DR_OK) {
        dr_wrap(err, "--secret-file");
        return rc == DR_REFUSED ? DR_INPUT : rc;
    }
    dr_text_keep_first_line(*out);
    if (**out == '\0') {
        return dr_fail(err, DR_INPUT,
                       "--secret-file: %s is empty; its first line must be the master secret",
                       path);
    }
    return DR_OK;
}

static enum dr_code take_secret(const struct dr_cli *c, struct given *g, struct dr_err *err)
{
    const char *file = dr_args_text(c->args, "secret-file", nullptr);
    const char *variable = getenv("DROVER_SECRET");
    const char *word = c->word_count > 0 ? c->word[0] : nullptr;
    if (word != nullptr && file != nullptr) {
        return dr_fail(err, DR_USAGE, "give the secret once: as SECRET or by --secret-file");
    }
    if (file != nullptr) {
        return read_secret_file(file, &g->secret, err);
    }
    const char *text = word != nullptr ? word : variable;
    if (text == nullptr || text[0] == '\0') {
        return dr_fail(err, DR_USAGE,
                       "the master secret is missing: name a file with --secret-file, set "
                       "$DROVER_SECRET, or give it as SECRET");
    }
    g->secret = dr_strdup(text);
    if (word != nullptr) {
        dr_cli_hide_word(word);
    }
    return DR_OK;
}

static enum dr_code take_database(const struct dr_cli *c, struct given *g, struct dr_err *err)
{
    const char *option = dr_args_text(c->args, "url", nullptr);
    const char *text = option != nullptr ? option : getenv("SYNC_TOKENSERVER__DATABASE_URL");
    if (text == nullptr || text[0] == '\0') {
        return dr_fail(err, DR_USAGE,
                       "no database: give --url or set $SYNC_TOKENSERVER__DATABASE_URL, "
                       "such as mysql://user:password@host/tokenserver");
    }
    g->database_url = dr_strdup(text);
    /* A stored secret often ends with a newline. */
    for (size_t n = strlen(text); n > 0 && strchr(" \t\r\n", text[n - 1]) != nullptr; n--) {
        g->database_url[n - 1] = '\0';
    }
    dr_cli_hide_urls(c->args);
    return DR_OK;
}

static uint32_t take_u32(const struct dr_args *a, const char *name, uint32_t absent)
{
    uint64_t value = dr_args_u64(a, name, absent);
    return value > UINT32_MAX ? UINT32_MAX : (uint32_t)value;
}

static bool is_dry_run(const struct dr_args *a)
{
    return dr_args_has(a, "dry-run") || dr_args_has(a, "dryrun");
}

static enum dr_code take_options(const struct dr_args *a, struct dr_tokenserver_options *o,
                                 struct dr_err *err)
{
    o->purge_interval_s = dr_args_u64(a, "purge-interval", o->purge_interval_s);
    o->last_seen_staging_table = dr_args_text(a, "last-seen-staging-table", nullptr);
    o->last_seen_table = dr_args_text(a, "last-seen-table", nullptr);
    if (o->last_seen_table != nullptr) {
        o->grace_period_s = DR_TOKENSERVER_LAST_SEEN_GRACE_S;
    }
    o->grace_period_s = dr_args_i64(a, "grace-period", o->grace_period_s);
    o->max_per_loop = dr_args_u64(a, "max-per-loop", o->max_per_loop);
    o->max_offset = dr_args_u64(a, "max-offset", o->max_offset);
    o->max_records = dr_args_u64(a, "max-records", o->max_records);
    o->request_timeout_s = dr_args_u64(a, "request-timeout", o->request_timeout_s);
    o->is_oneshot = dr_args_has(a, "oneshot");
    o->is_dry_run = is_dry_run(a);
    o->is_forced = dr_args_has(a, "force");
    o->override_node = dr_args_text(a, "override_node", nullptr);
    o->has_range_start = dr_args_has(a, "range_start");
    o->range_start = dr_args_i64(a, "range_start", 0);
    o->has_range_end = dr_args_has(a, "range_end");
    o->range_end = dr_args_i64(a, "range_end", 0);
    o->requests_max = take_u32(a, "concurrency", o->requests_max);
    o->requests_per_node_max = take_u32(a, "per-node", o->requests_per_node_max);
    o->breaker_failures = take_u32(a, "breaker-failures", o->breaker_failures);
    o->breaker_s = dr_args_u64(a, "breaker-rest", o->breaker_s);
    o->uses_proxy_variables = true;
    const char *spanner = read_variable("SYNC_TOKENSERVER__SPANNER_NODE_ID");
    o->has_spanner_node = spanner != nullptr;
    if (spanner != nullptr && !dr_parse_i64(spanner, &o->spanner_node_id)) {
        return dr_fail(err, DR_INPUT, "$SYNC_TOKENSERVER__SPANNER_NODE_ID is not a number");
    }
    if (o->max_per_loop == 0 || o->request_timeout_s == 0 || o->requests_max == 0 ||
        o->requests_per_node_max == 0 || o->breaker_failures == 0) {
        return dr_fail(err, DR_USAGE,
                       "--max-per-loop, --request-timeout, --concurrency, --per-node and "
                       "--breaker-failures must be at least 1");
    }
    uint64_t port = dr_args_u64(a, "metric_port", STATSD_PORT);
    if (port == 0 || port > PORT_MAX) {
        return dr_fail(err, DR_USAGE, "--metric_port must be a number from 1 to %d", PORT_MAX);
    }
    if (o->has_range_start && o->has_range_end && o->range_end <= o->range_start) {
        return dr_fail(err, DR_USAGE, "--range_end is below --range_start: nothing is selected");
    }
    return DR_OK;
}

static enum dr_log_level choose_level(const struct dr_cli *c)
{
    static const struct {
        const char *name;
        enum dr_log_level level;
    } levels[] = {
        {"CRITICAL", DR_LOG_ERROR}, {"FATAL", DR_LOG_ERROR},  {"ERROR", DR_LOG_ERROR},
        {"WARNING", DR_LOG_WARN},   {"WARN", DR_LOG_WARN},    {"INFO", DR_LOG_INFO},
        {"DEBUG", DR_LOG_DEBUG},    {"NOTSET", DR_LOG_DEBUG},
    };
    if (c->is_log_level_given) {
        return c->log_level;
    }
    const char *name = read_variable("PYTHON_LOG");
    for (size_t i = 0; name != nullptr && i < sizeof levels / sizeof levels[0]; i++) {
        if (strcasecmp(name, levels[i].name) == 0) {
            return levels[i].level;
        }
    }
    return dr_args_has(c->args, "verbose") ? DR_LOG_DEBUG : DR_LOG_INFO;
}

static enum dr_code make_log(struct dr_cli *c, struct dr_log **out, struct dr_err *err)
{
    bool is_human = dr_args_has(c->args, "human_logs");
    const struct dr_log_config config = {
        .level = choose_level(c),
        .is_json = !is_human,
        .is_cloud = !is_human,
    };
    return dr_log_create(&config, out, err);
}

static void make_statsd(const struct dr_cli *c, struct dr_log *log, struct dr_statsd **out)
{
    const char *host = dr_args_text(c->args, "metric_host", read_variable("SYNC_STATSD_HOST"));
    const char *text = read_variable("SYNC_STATSD_PORT");
    uint64_t port = dr_args_u64(c->args, "metric_port", STATSD_PORT);
    if (text != nullptr && !dr_args_has(c->args, "metric_port") &&
        (!dr_parse_u64(text, &port) || port == 0 || port > PORT_MAX)) {
        dr_log(log, DR_LOG_WARN, "$SYNC_STATSD_PORT is not a port; no metrics are sent", "value=%s",
               text);
        host = nullptr;
    }
    dr_statsd_create(host, (uint16_t)port, "tokenserver", out);
}

/* A variable may be inherited from an image and meant for another program, so an unreadable file is
 * only a warning. */
static const char *choose_authorities(const struct dr_args *a, struct dr_log *log)
{
    static const char *const names[] = {"REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "SSL_CERT_FILE"};
    const char *path = dr_args_text(a, "ca-file", nullptr);
    for (size_t i = 0; path == nullptr && i < sizeof names / sizeof names[0]; i++) {
        path = read_variable(names[i]);
        if (path != nullptr && access(path, R_OK) != 0) {
            dr_log(log, DR_LOG_WARN, "cannot read certificate authorities", "variable=%s file=%s",
                   names[i], path);
            path = nullptr;
        }
    }
    return path;
}

/* The purge cannot leave single records out, so it ends when a legal hold concerns their table. */
struct hold_watch {
    struct dr_cli *cli;
    const char *url;
    int64_t version; /* of the holds that allowed it */
    dr_mono_ms next_look, next_look_for_marks;
    struct dr_err why;
};

constexpr int64_t MARKS_EVERY_MS = 60000;
constexpr int64_t MARKS_RETRY_MS = 1000;

/* The purge itself reports a database that is down, and waits for it. */
static enum dr_code look_at_marks(struct hold_watch *w, struct dr_err *err)
{
    if (dr_mono_now() < w->next_look_for_marks) {
        return DR_OK;
    }
    const enum dr_code rc = dr_legal_hold_guard_marks_on(w->cli->queue, w->url, "users", err);
    w->next_look_for_marks = dr_mono_now() + (rc == DR_OK ? MARKS_EVERY_MS : MARKS_RETRY_MS);
    return rc == DR_REFUSED ? rc : DR_OK;
}

static enum dr_code look_at_holds(struct hold_watch *w)
{
    constexpr int64_t LOOK_EVERY_MS = 100;
    struct dr_cli *c = w->cli;
    struct dr_err err = {};
    int64_t version = 0;
    if (w->why.code != DR_OK || dr_mono_now() < w->next_look) {
        return w->why.code;
    }
    enum dr_code rc = dr_cli_queue_if_any(c, &err);
    if (rc == DR_OK) {
        rc = dr_legal_hold_version(c->queue, &version, &err);
    }
    if (rc == DR_OK && version != w->version) {
        rc = dr_legal_hold_guard_sql_table(c->queue, w->url, nullptr, nullptr, "users", &err);
    }
    if (rc == DR_OK) {
        rc = look_at_marks(w, &err);
    }
    c->error_source = DR_AT_STORE;
    w->version = version;
    w->next_look = dr_mono_now() + LOOK_EVERY_MS;
    return rc == DR_OK ? rc : dr_fail_as(&w->why, rc, &err);
}

static bool is_asked_to_stop(void *arg)
{
    struct hold_watch *w = arg;
    return atomic_load(&w->cli->stop->is_asked) || look_at_holds(w) != DR_OK;
}

/* With --json the result goes to standard output. A plain-text log gets a summary; a JSON log
 * already has one in "purge run ended". */
static enum dr_code put_result(struct dr_cli *c, const struct dr_tokenserver_result *r,
                               struct dr_err *err)
{
    char shown[32];
    if (c->is_json) {
        return dr_cli_put_json(
            json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:b, s:I}", "backlog",
                      (json_int_t)r->backlog, "fetched", (json_int_t)r->fetched, "purged",
                      (json_int_t)r->purged, "nodeless", (json_int_t)r->nodeless, "skipped_downed",
                      (json_int_t)r->skipped_downed, "deferred", (json_int_t)r->deferred, "failed",
                      (json_int_t)r->failed, "kept", (json_int_t)r->kept, "nodes_left_out",
                      (json_int_t)r->nodes_left_out, "is_limit_reached", r->is_limit_reached, "ms",
                      (json_int_t)r->ms),
            err);
    }
    if (!dr_args_has(c->args, "human_logs")) {
        return DR_OK;
    }
    dr_cli_say(c,
               "%s%llu records purged with their data, %llu without a node, %llu of downed nodes "
               "left, %llu deferred, %llu nodes left out, in %s",
               is_dry_run(c->args) ? "dry run, nothing done: " : "", (unsigned long long)r->purged,
               (unsigned long long)r->nodeless, (unsigned long long)r->skipped_downed,
               (unsigned long long)r->deferred, (unsigned long long)r->nodes_left_out,
               dr_human_ms(r->ms, shown, sizeof shown));
    return DR_OK;
}

/* Logs the failure. In a JSON log it is not repeated as plain text. */
static enum dr_code log_ending(struct dr_cli *c, struct dr_log *log, enum dr_code rc, int *exit_out,
                               const struct dr_err *err)
{
    if (rc == DR_OK || dr_args_has(c->args, "human_logs")) {
        return rc;
    }
    *exit_out = (int)dr_exit_of(rc, c->error_source);
    dr_log(log, rc == DR_STOPPED ? DR_LOG_INFO : DR_LOG_ERROR,
           rc == DR_STOPPED ? "stopped" : "purge failed", "code=%s msg=%s exit=%d",
           dr_code_name(rc), err->msg, *exit_out);
    return DR_OK;
}

static void log_unit_warnings(const struct dr_args *a, struct dr_log *log)
{
    char text[DR_UNIT_WARNING_BYTES];
    for (uint32_t i = 0; i < a->given_count; i++) {
        if (dr_cli_unit_warning(&a->given[i], text, sizeof text)) {
            dr_log(log, DR_LOG_WARN, "time span without a unit", "msg=%s", text);
        }
    }
}

static enum dr_code purge_watching(struct dr_cli *c, const struct given *g,
                                   struct dr_tokenserver *purge, int *exit_out, struct dr_err *err)
{
    struct dr_tokenserver_result result = {};
    struct hold_watch watch = {.cli = c, .url = g->database_url};
    enum dr_code rc = DR_OK;
    dr_cli_become_graceful(c);
    if (look_at_holds(&watch) == DR_OK) {
        rc = dr_tokenserver_run(purge, is_asked_to_stop, &watch, &result, err);
    }
    if (watch.why.code != DR_OK) {
        return dr_fail_as(err, watch.why.code, &watch.why);
    }
    DR_TRY(rc);
    c->error_source = DR_AT_NOTHING;
    *exit_out = g->options.is_oneshot && result.failed > 0 ? DR_EXIT_BLOCKED : DR_EXIT_DONE;
    return put_result(c, &result, err);
}

static enum dr_code run_purge(struct dr_cli *c, struct given *g, int *exit_out, struct dr_err *err)
{
    struct dr_log *log = nullptr;
    struct dr_statsd *statsd = nullptr;
    struct dr_tokenserver *purge = nullptr;
    DR_TRY(make_log(c, &log, err));
    log_unit_warnings(c->args, log);
    g->options.ca_file = choose_authorities(c->args, log);
    make_statsd(c, log, &statsd);
    if (g->options.override_node != nullptr && !g->options.is_forced) {
        dr_log_event(log, DR_LOG_WARN, "--override_node does nothing without --force");
    }
    c->error_source = DR_AT_STORE;
    enum dr_code rc = dr_tokenserver_create(&g->options, log, statsd, &purge, err);
    if (rc == DR_OK) {
        rc = purge_watching(c, g, purge, exit_out, err);
    }
    rc = log_ending(c, log, rc, exit_out, err);
    dr_tokenserver_destroy(purge);
    dr_statsd_destroy(statsd);
    dr_log_destroy(log);
    return rc;
}

static void dr_auto_given(struct given *g)
{
    dr_text_wipe(g->secret);
    dr_text_wipe(g->database_url);
}

static enum dr_code purge_records(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(given) struct given g = {};
    dr_tokenserver_options_default(&g.options);
    DR_TRY(take_options(c->args, &g.options, err));
    DR_TRY(take_secret(c, &g, err));
    DR_TRY(take_database(c, &g, err));
    g.options.secret = g.secret;
    g.options.database_url = g.database_url;
    return run_purge(c, &g, exit_out, err);
}
#endif

static const struct dr_option purge_options[] = {
    {"url", "URL", "mysql:// or postgres:// (default $SYNC_TOKENSERVER__DATABASE_URL)", DR_OPT_TEXT,
     .is_url = true},
    {"secret-file", "FILE", "read the master secret from the first line of this file",
     .type = DR_OPT_TEXT},
    {"ca-file", "FILE", "authorities of the nodes' certificates (default $REQUESTS_CA_BUNDLE)",
     .type = DR_OPT_TEXT},
    {"purge-interval", "DURATION", "sleep between runs (default 3600s)", .type = DR_OPT_DURATION,
     .is_optparse = true},
    {"grace-period", "DURATION",
     "keep replaced records this long (default 86400s, or 86700s with --last-seen-table); "
     "negative: a week",
     .type = DR_OPT_SIGNED_DURATION, .is_optparse = true},
    {"max-per-loop", "N", "records fetched at a time (default 10)", .type = DR_OPT_U64,
     .is_optparse = true},
    {"max-offset", "N", "begin the run at a random offset up to N (default 0)", .type = DR_OPT_U64,
     .is_optparse = true},
    {"max-records", "N", "end a run after N records, 0 for no limit", .type = DR_OPT_U64,
     .is_optparse = true},
    {"request-timeout", "DURATION", "time limit for one request to a node (default 60s)",
     .type = DR_OPT_DURATION, .is_optparse = true},
    {"oneshot", nullptr, "exit after one run", .type = DR_OPT_FLAG, .is_optparse = true},
    {"dry-run", nullptr, "only log what would be done", .type = DR_OPT_FLAG},
    {"dryrun", nullptr, "--dry-run, as the original script spells it", .type = DR_OPT_FLAG,
     .is_optparse = true},
    {"force", nullptr, "also purge records whose node is down", .type = DR_OPT_FLAG,
     .is_optparse = true},
    {"override_node", "URL", "with --force: the node that has the copied data", .type = DR_OPT_TEXT,
     .is_optparse = true},
    {"range_start", "UID", "only records above this uid", .type = DR_OPT_I64, .is_optparse = true},
    {"range_end", "UID", "only records below this uid", .type = DR_OPT_I64, .is_optparse = true},
    {"last-seen-staging-table", "TABLE", "BigQuery's staging table, as PROJECT.DATASET.TABLE",
     .type = DR_OPT_TEXT, .is_optparse = true},
    {"last-seen-table", "TABLE", "its final table; retired accounts are deleted from both, by bq",
     .type = DR_OPT_TEXT, .is_optparse = true},
    {"human_logs", nullptr, "log plain text instead of JSON", .type = DR_OPT_FLAG,
     .is_optparse = true},
    {"metric_host", "HOST", "statsd server (default $SYNC_STATSD_HOST)", .type = DR_OPT_TEXT,
     .is_optparse = true},
    {"metric_port", "PORT", "its UDP port (default $SYNC_STATSD_PORT, else 8125)",
     .type = DR_OPT_U64, .is_optparse = true},
    {"verbose", nullptr, "log every record; also -v, -vv", DR_OPT_FLAG, .is_many = true,
     .is_optparse = true},
    {"concurrency", "N", "concurrent requests in total (default 16)", .type = DR_OPT_U64},
    {"per-node", "N", "concurrent requests to one node (default 4)", .type = DR_OPT_U64},
    {"breaker-failures", "N", "suspend a node after N failures in a row (default 5)",
     .type = DR_OPT_U64},
    {"breaker-rest", "DURATION", "length of the first suspension (default 60s)",
     .type = DR_OPT_DURATION},
    {},
};

const struct dr_command dr_cli_tokenserver_command = {
    .name = "tokenserver purge",
    .args = "[SECRET]",
    .words_max = 1,
    .summary = "purge obsolete records of a token server, and their data on its nodes",
    .help = "Runs until it is interrupted, or once with --oneshot. A record is deleted only after "
            "its node has confirmed that the data is gone. The master secret comes from "
            "--secret-file, $DROVER_SECRET or the argument SECRET, which other users can briefly "
            "see in the process list.",
    .options = purge_options,
    .action = purge_records,
    .reach.why_local = "it works on the token server's database, without drover's state",
    .logs_warnings = true,
};
