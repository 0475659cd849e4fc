/* SPDX-License-Identifier: Apache-2.0 */
/* The daemon's thread for health checks, recovery, alerts and cleanup. A failed task is logged and
 * runs again at its next time. It never blocks the workers. Without a daemon, commands catch up on
 * the cleanup of records. */
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/bell.h"
#include "base/mem.h"
#include "base/password.h"
#include "engine/queue/daemons.h"
#include "engine/queue/documents.h"
#include "engine/queue/legal_holds.h"
#include "management/health_private.h"
#include "obs/metrics.h"
#include "tables/health/health.h"

constexpr int64_t SLICE_MS = 500;
constexpr int64_t QUORUM_MS = 2000;
constexpr int64_t MINUTE_MS = 60 * 1000;
constexpr int OFF = -1;
constexpr int64_t HOST_MS = 10000;
constexpr int HOST_REPEATS = 2;
constexpr int LOGIN_REPEATS = DR_PASSWORD_PATIENCE_MS / HOST_MS;

constexpr int CATCH_UP_OPS_MAX = 500;

static const char by_drover[] = "drover";
static const char catch_up_document[] = "maintenance.json";
/* Guards judge a job by its earlier runs, and a cron line may run only once a year. */
static const uint64_t age_without_daemon_ms = 400ULL * DR_DAY_MS;

/* A time of day, on one day of the week or on all. */
struct at_time {
    int hour; /* OFF: never */
    int minute;
    int week_day; /* 0 is Sunday; OFF: every day */
};

struct schedule {
    bool is_enabled, recovers, asks_nodes, expires_archives;
    uint64_t health_ms, clusters_ms, node_wait_ms; /* 0: never */
    struct at_time daily, weekly;
    struct dr_cleanup_ages ages;
    const json_t *given_ages; /* or NULL */
};

enum round { HEALTH, HOST, QUORUM, CLUSTERS, DAILY, WEEKLY, ROUNDS };

struct dr_scheduler {
    struct dr_scheduler_config config;
    struct schedule schedule;
    struct dr_health_rules rules;
    struct dr_alerter *alerter, *host_alerter;
    enum dr_code health_rc; /* of the last health check */
    uint64_t host_issues;   /* what the last look at the host found */
    uint64_t host_repeats;  /* how often it has been found again */
    pthread_t thread;
    struct dr_bell bell; /* closed to stop the thread */
    bool exports_alerts;
    int64_t holds_seen; /* the stamp of the legal holds, as this process knew them */
    dr_wall_ms finished_at;
    dr_mono_ms next_mono[ROUNDS]; /* HEALTH, HOST, QUORUM, CLUSTERS */
    dr_wall_ms next_wall[ROUNDS]; /* DAILY, WEEKLY */
};

static const struct dr_metric_family health_issues = {
    .name = "drover_health_issues",
    .help = "Issues found by the last health check.",
    .type = DR_METRIC_GAUGE,
};
static const struct dr_metric_family health_warnings = {
    .name = "drover_health_warnings",
    .help = "Warnings from the last health check.",
    .type = DR_METRIC_GAUGE,
};
static const struct dr_metric_family health_looked = {
    .name = "drover_health_look_time_seconds",
    .help = "Time of the last health check, in seconds since 1970.",
    .type = DR_METRIC_GAUGE,
};
static const struct dr_metric_family orphans = {
    .name = "drover_orphans",
    .help = "Leftover resources found by the last health check.",
    .type = DR_METRIC_GAUGE,
};

/* --- configuration -----------------------------------------------------------------------------
 */

static bool parse_clock(const char *text, struct at_time *out)
{
    int hour = 0;
    int minute = 0;
    int used = 0;
    // NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): two digits fit
    if (sscanf(text, "%2d:%2d%n", &hour, &minute, &used) != 2 || text[used] != '\0' || hour < 0 ||
        hour > 23 || minute < 0 || minute > 59) {
        return false;
    }
    out->hour = hour;
    out->minute = minute;
    return true;
}

/* "02:00", or with `has_day` "sun 03:00"; "off". */
static enum dr_code parse_time(const char *section, const char *key, const char *text, bool has_day,
                               struct at_time *out, struct dr_err *err)
{
    static const char *const days[] = {"sun", "mon", "tue", "wed", "thu", "fri", "sat"};
    *out = (struct at_time){.hour = OFF, .week_day = OFF};
    if (strcmp(text, "off") == 0) {
        return DR_OK;
    }
    for (int d = 0; has_day && d < 7; d++) {
        if (strncmp(text, days[d], 3) == 0 && text[3] == ' ') {
            out->week_day = d;
        }
    }
    bool is_fine =
        has_day ? out->week_day != OFF && parse_clock(text + 4, out) : parse_clock(text, out);
    return is_fine
               ? DR_OK
               : dr_fail(err, DR_INPUT, "%s.%s: \"%.40s\" is not a time; write \"%s\" or \"off\"",
                         section, key, text, has_day ? "sun 03:00" : "02:00");
}

static enum dr_code parse_ages(const json_t *j, const char *section, struct dr_cleanup_ages *out,
                               struct dr_err *err)
{
    struct dr_jr r;
    if (j == nullptr) {
        return DR_OK;
    }
    char path[sizeof "maintenance.ages"];
    (void)snprintf(path, sizeof path, "%s.ages", section);
    dr_jr_init(&r, j, path, err);
    (void)dr_jr_duration(&r, dr_jr_spelling(&r, "leftovers", "clusters"), false, &out->clusters);
    (void)dr_jr_duration(&r, dr_jr_spelling(&r, "failed", "groups"), false, &out->groups);
    (void)dr_jr_duration(&r, "queue", false, &out->queue);
    out->includes_audit = dr_jr_duration(&r, "state", false, &out->state);
    return dr_jr_finish(&r);
}

static enum dr_code parse_schedule(const json_t *config, struct schedule *out, struct dr_err *err)
{
    struct dr_jr r;
    const char *daily = "02:00";
    const char *weekly = "sun 03:00";
    const char *section = json_object_get(config, "tend") != nullptr ? "tend" : "maintenance";
    const json_t *j = json_object_get(config, section);
    *out = (struct schedule){.is_enabled = true,
                             .recovers = true,
                             .asks_nodes = true,
                             .expires_archives = true,
                             .health_ms = 5ULL * MINUTE_MS,
                             .clusters_ms = 60ULL * MINUTE_MS,
                             .node_wait_ms = 5000};
    dr_cleanup_ages_default(&out->ages);
    if (j != nullptr) {
        dr_jr_init(&r, j, section, err);
        (void)dr_jr_bool(&r, "enabled", false, &out->is_enabled);
        (void)dr_jr_bool(&r, "recover", false, &out->recovers);
        (void)dr_jr_bool(&r, "asks_nodes", false, &out->asks_nodes);
        (void)dr_jr_duration(&r, "node_wait", false, &out->node_wait_ms);
        (void)dr_jr_duration(&r, "health_every", false, &out->health_ms);
        (void)dr_jr_duration(&r, dr_jr_spelling(&r, "leftovers_every", "clusters_every"), false,
                             &out->clusters_ms);
        (void)dr_jr_string(&r, "daily_at", false, &daily);
        (void)dr_jr_string(&r, "weekly_at", false, &weekly);
        (void)dr_jr_object(&r, "ages", false, &out->given_ages);
        out->expires_archives = out->is_enabled && strcmp(weekly, "off") != 0;
        (void)dr_jr_bool(&r, "expire_archives", false, &out->expires_archives);
        DR_TRY(dr_jr_finish(&r));
    }
    if (out->node_wait_ms > MINUTE_MS) {
        return dr_fail(err, DR_INPUT, "%s.node_wait: must be at most a minute", section);
    }
    DR_TRY(parse_ages(out->given_ages, section, &out->ages, err));
    DR_TRY(parse_time(section, "daily_at", daily, false, &out->daily, err));
    return parse_time(section, "weekly_at", weekly, true, &out->weekly, err);
}

enum dr_code dr_health_rules_of(const json_t *config, struct dr_health_rules *out,
                                struct dr_err *err)
{
    struct schedule schedule;
    struct dr_alert_rules alerts;
    dr_health_rules_default(out);
    DR_TRY(parse_schedule(config, &schedule, err));
    DR_TRY(dr_alert_rules_parse(json_object_get(config, "alerts"), &alerts, err));
    out->stuck_ms = alerts.stuck_ms > 0 ? alerts.stuck_ms : out->stuck_ms;
    out->queue_depth = alerts.queue_depth;
    out->asks_nodes = schedule.asks_nodes;
    out->node_wait_ms = (uint32_t)schedule.node_wait_ms;
    return DR_OK;
}

enum dr_code dr_cleanup_ages_of(const json_t *config, struct dr_cleanup_ages *out,
                                struct dr_err *err)
{
    struct schedule schedule;
    enum dr_code rc = parse_schedule(config, &schedule, err);
    *out = schedule.ages;
    return rc;
}

bool dr_scheduler_expires_archives(const json_t *config)
{
    struct schedule schedule;
    struct dr_err ignored = {};
    return parse_schedule(config, &schedule, &ignored) == DR_OK && schedule.expires_archives;
}

enum dr_code dr_scheduler_check(const json_t *config, struct dr_err *err)
{
    struct dr_health_rules ignored;
    return dr_health_rules_of(config, &ignored, err);
}

/* --- times -------------------------------------------------------------------------------------
 */

/* The next occurrence after `now`, or 0 for never. Uses local time, so daylight saving changes a
 * day's length but never skips a day. */
static dr_wall_ms next_time(const struct at_time *at, dr_wall_ms now)
{
    struct tm t;
    time_t seconds = (time_t)(now / 1000);
    if (at->hour == OFF || localtime_r(&seconds, &t) == nullptr) {
        return 0;
    }
    for (int day = 0; day <= 8; day++) {
        struct tm then = t;
        then.tm_mday += day;
        then.tm_hour = at->hour;
        then.tm_min = at->minute;
        then.tm_sec = 0;
        then.tm_isdst = -1;
        time_t when = mktime(&then);
        if (when != (time_t)-1 && (dr_wall_ms)when * 1000 > now &&
            (at->week_day == OFF || then.tm_wday == at->week_day)) {
            return (dr_wall_ms)when * 1000;
        }
    }
    return 0;
}

static void plan_round(struct dr_scheduler *t, enum round round)
{
    dr_mono_ms mono = dr_mono_now();
    dr_wall_ms wall = dr_wall_now();
    const dr_mono_ms health_ms = (dr_mono_ms)t->schedule.health_ms;
    const dr_mono_ms host_ms = health_ms < HOST_MS ? health_ms : HOST_MS;
    switch (round) {
    case HEALTH:
        t->next_mono[HEALTH] = mono + (t->health_rc == DR_OK ? health_ms : host_ms);
        return;
    case HOST:
        t->next_mono[HOST] = mono + host_ms;
        return;
    case QUORUM:
        t->next_mono[QUORUM] = mono + QUORUM_MS;
        return;
    case CLUSTERS:
        t->next_mono[CLUSTERS] = mono + (dr_mono_ms)t->schedule.clusters_ms;
        return;
    case DAILY:
        t->next_wall[DAILY] = next_time(&t->schedule.daily, wall);
        return;
    case WEEKLY:
        t->next_wall[WEEKLY] = next_time(&t->schedule.weekly, wall);
        return;
    case ROUNDS:
        return;
    }
}

static bool is_due(const struct dr_scheduler *t, enum round round)
{
    switch (round) {
    case HEALTH:
    case HOST:
        return t->schedule.health_ms > 0 && dr_mono_now() >= t->next_mono[round];
    case QUORUM:
        return t->config.recovers && t->schedule.recovers && t->schedule.asks_nodes &&
               dr_mono_now() >= t->next_mono[QUORUM];
    case CLUSTERS:
        return t->schedule.clusters_ms > 0 && dr_mono_now() >= t->next_mono[CLUSTERS];
    case DAILY:
    case WEEKLY:
        return t->next_wall[round] != 0 && dr_wall_now() >= t->next_wall[round];
    case ROUNDS:
        break;
    }
    return false;
}

/* --- rounds ------------------------------------------------------------------------------------
 */

static void count(struct dr_scheduler *t, const struct dr_health_report *r)
{
    struct dr_metrics *m = t->config.metrics;
    uint32_t issues = 0;
    for (uint32_t i = 0; i < r->count; i++) {
        issues += r->finding[i].is_issue;
    }
    dr_metric_set(dr_metrics_get(m, &health_issues, nullptr), issues);
    dr_metric_set(dr_metrics_get(m, &health_warnings, nullptr), r->count - issues);
    dr_metric_set(dr_metrics_get(m, &health_looked, nullptr), (double)r->at / 1000);
    if (!r->lacks_tables) {
        dr_metric_set(dr_metrics_get(m, &orphans, nullptr), (double)r->orphans);
    }
}

static void log_report(struct dr_scheduler *t, const struct dr_health_report *r)
{
    for (uint32_t i = 0; i < r->count; i++) {
        const struct dr_finding *f = &r->finding[i];
        dr_log(t->config.log, f->is_issue ? DR_LOG_WARN : DR_LOG_INFO, "health",
               "found=%s count=%llu advice=%s", f->type, (unsigned long long)f->count, f->advice);
    }
}

static void recover(struct dr_scheduler *t, const struct dr_health_report *r)
{
    struct dr_err err = {};
    DR_AUTO(json) json_t *did = nullptr;
    if (dr_health_recover(t->config.queue, t->config.context, r, by_drover, "", &did, &err) !=
        DR_OK) {
        dr_log_err(t->config.log, DR_LOG_WARN, "recovery failed", &err);
        return;
    }
    size_t recovered = dr_json_get_length(did, "recovered");
    size_t failed = dr_json_get_length(did, "failed");
    if (recovered > 0 || failed > 0) {
        dr_log(t->config.log, DR_LOG_INFO, "recovery", "recovered=%zu failed=%zu", recovered,
               failed);
    }
}

static void look(struct dr_scheduler *t)
{
    struct dr_err err = {};
    struct dr_health_report r = {};
    t->health_rc = dr_health_look(t->config.queue, t->config.context, &t->rules, &r, &err);
    if (t->health_rc != DR_OK) {
        dr_log_err(t->config.log, DR_LOG_WARN, "the health check failed", &err);
        return;
    }
    log_report(t, &r);
    count(t, &r);
    if (t->config.recovers && t->schedule.recovers) {
        recover(t, &r);
    }
    if (dr_queue_is_leader(t->config.queue)) {
        dr_alerter_look(t->alerter, &r);
        dr_alerter_set_gauges(t->alerter, t->config.metrics, true);
    }
    dr_health_report_fini(&r);
}

/* Every daemon does this, because nobody leads without the state. A change counts only when it is
 * seen three times, so a short failover or a disk that hovers at its limit sends nothing. */
static void look_at_host(struct dr_scheduler *t)
{
    struct dr_queue *q = t->config.queue;
    DR_AUTO(health_report) struct dr_health_report r = {};
    const enum dr_code rc = dr_queue_is_shared(q) ? dr_queue_flush(q, &(struct dr_err){}) : DR_OK;
    dr_health_look_at_host(q, dr_queue_data_dir(q), rc != DR_OK ? rc : t->health_rc, &r);
    const uint64_t issues = dr_health_count(&r, "unreachable_state", false) << 1 |
                            dr_health_count(&r, "low_disk_space", false);
    t->host_repeats = issues == t->host_issues ? t->host_repeats + 1 : 0;
    t->host_issues = issues;
    const bool awaits_login = rc != DR_OK && dr_password_has_failed(dr_mono_now() - HOST_MS);
    if (t->host_repeats < (awaits_login ? LOGIN_REPEATS : HOST_REPEATS)) {
        return;
    }
    dr_alerter_look(t->host_alerter, &r);
    dr_alerter_set_gauges(t->host_alerter, t->config.metrics, true);
    if (rc == DR_OK && t->exports_alerts &&
        !dr_queue_is_leader(q)) { /* the new leader's gauges count */
        count(t, &(struct dr_health_report){.at = dr_wall_now()});
        dr_alerter_set_gauges(t->alerter, t->config.metrics, false);
        t->health_rc = DR_OK;
        t->exports_alerts = false;
    }
}

static void clean(const struct dr_scheduler_config *c, uint32_t what,
                  const struct dr_cleanup_ages *ages)
{
    struct dr_err err = {};
    DR_AUTO(json) json_t *did = nullptr;
    if (dr_cleanup_run(c->queue, c->context, what, ages, false, by_drover, &did, &err) != DR_OK) {
        dr_log_err(c->log, DR_LOG_WARN, "cleanup failed", &err);
        return;
    }
    json_int_t cleaned = dr_json_get_integer(did, "resources_cleaned");
    size_t failed = dr_json_get_length(did, "errors");
    if (cleaned > 0 || failed > 0) {
        dr_log(c->log, failed > 0 ? DR_LOG_WARN : DR_LOG_INFO, "cleanup", "cleaned=%lld failed=%zu",
               (long long)cleaned, failed);
    }
}

static void restore_quorums(struct dr_scheduler *t)
{
    size_t count = dr_table_watch_clusters(t->config.context);
    if (count > 0) {
        dr_log(t->config.log, DR_LOG_WARN, "quorum restored after a node stopped", "clusters=%zu",
               count);
    }
}

static void do_round(struct dr_scheduler *t, enum round round)
{
    switch (round) {
    case HEALTH:
        dr_finish_erasures(&t->config, &t->finished_at);
        look(t);
        return;
    case HOST:
        look_at_host(t);
        return;
    case QUORUM:
        restore_quorums(t);
        return;
    case CLUSTERS:
        clean(&t->config, DR_CLEAN_CLUSTERS, &t->schedule.ages);
        return;
    case DAILY:
        clean(&t->config, DR_CLEAN_GROUPS | DR_CLEAN_QUEUE, &t->schedule.ages);
        return;
    case WEEKLY:
        /* The pool expires archives. */
        clean(&t->config, DR_CLEAN_ALL & ~DR_CLEAN_ARCHIVES, &t->schedule.ages);
        return;
    case ROUNDS:
        return;
    }
}

/* Each daemon has its own host and clusters. The other rounds are the leader's. */
static void try_round(struct dr_scheduler *t, enum round round)
{
    const bool is_local = round == HOST || round == QUORUM || round == CLUSTERS;
    if (is_local) {
        do_round(t, round);
    } else if (dr_queue_begin_leading(t->config.queue) != 0) {
        do_round(t, round);
        dr_queue_end_leading(t->config.queue);
        t->exports_alerts = true;
    } else if (round == HEALTH && !t->exports_alerts) {
        return; /* it stays due, so that a new leader checks at once */
    }
    plan_round(t, round);
}

static uint64_t wait_ms_of(const struct dr_scheduler *t)
{
    const uint64_t every[] = {t->schedule.health_ms, t->schedule.clusters_ms};
    uint64_t ms = SLICE_MS;
    for (size_t i = 0; i < sizeof every / sizeof every[0]; i++) {
        ms = every[i] > 0 && every[i] < ms ? every[i] : ms;
    }
    return ms;
}

static void *scheduler_main(void *arg)
{
    struct dr_scheduler *t = arg;
    while (dr_bell_wait(&t->bell, wait_ms_of(t))) {
        const int64_t holds = dr_queue_legal_watch(t->config.queue)->compared;
        if (holds != t->holds_seen && dr_queue_is_leader(t->config.queue)) {
            t->holds_seen = holds;
            dr_finish_erasures(&t->config, &t->finished_at);
        }
        for (int r = 0; r < ROUNDS && dr_bell_wait(&t->bell, 0); r++) {
            if (is_due(t, (enum round)r)) {
                try_round(t, (enum round)r);
            }
        }
    }
    return nullptr;
}

static enum dr_code prepare(struct dr_scheduler *t, struct dr_err *err)
{
    struct dr_alert_rules alerts;
    const json_t *config = t->config.config;
    DR_TRY(parse_schedule(config, &t->schedule, err));
    DR_TRY(dr_health_rules_of(config, &t->rules, err));
    t->rules.is_scheduled = true;
    DR_TRY(dr_alert_rules_parse(json_object_get(config, "alerts"), &alerts, err));
    dr_alerter_create(t->config.queue, &alerts, t->config.log, &t->alerter);
    t->host_alerter =
        dr_alerter_create_for_host(dr_queue_data_dir(t->config.queue), &alerts, t->config.log);
    /* The gauges start from the record, so that a restart resolves nothing. */
    t->exports_alerts = t->schedule.is_enabled && t->schedule.health_ms > 0;
    dr_alerter_set_gauges(t->alerter, t->config.metrics, t->exports_alerts);
    dr_alerter_set_gauges(t->host_alerter, t->config.metrics, t->exports_alerts);
    for (int r = 0; r < ROUNDS; r++) {
        plan_round(t, (enum round)r);
    }
    return DR_OK;
}

enum dr_code dr_scheduler_start(const struct dr_scheduler_config *c, struct dr_scheduler **out,
                                struct dr_err *err)
{
    *out = nullptr;
    struct dr_scheduler *t = dr_calloc(1, sizeof *t);
    t->config = *c;
    dr_bell_init(&t->bell);
    enum dr_code rc = prepare(t, err);
    bool is_wanted = rc == DR_OK && t->schedule.is_enabled;
    if (is_wanted && pthread_create(&t->thread, nullptr, scheduler_main, t) != 0) {
        rc = dr_fail(
            err, DR_NOMEM,
            "cannot start a thread for health checks; raise the limit of processes (ulimit -u)");
    }
    if (rc != DR_OK || !is_wanted) { /* switched off: *out stays NULL */
        dr_alerter_destroy(t->alerter);
        dr_alerter_destroy(t->host_alerter);
        dr_bell_fini(&t->bell);
        dr_free(t);
        return rc;
    }
    *out = t;
    return DR_OK;
}

void dr_scheduler_stop(struct dr_scheduler *t)
{
    if (t != nullptr) {
        dr_bell_close(&t->bell);
        (void)pthread_join(t->thread, nullptr);
        dr_alerter_destroy(t->alerter);
        dr_alerter_destroy(t->host_alerter);
        dr_bell_fini(&t->bell);
        dr_free(t);
    }
}

/* --- without a daemon ------------------------------------------------------------------------- */

static bool has_passed(const struct at_time *at, dr_wall_ms from, dr_wall_ms now)
{
    const dr_wall_ms next = next_time(at, from);
    return next != 0 && next <= now;
}

/* Only records: a failed operation waits for a person, and the nodes of tables are not asked. */
static uint32_t find_missed_parts(const struct schedule *s, dr_wall_ms from, dr_wall_ms now)
{
    if (has_passed(&s->weekly, from, now)) {
        return DR_CLEAN_QUEUE | DR_CLEAN_STATE;
    }
    return has_passed(&s->daily, from, now) ? DR_CLEAN_QUEUE : 0;
}

static bool is_backlog(struct dr_queue *q, uint64_t age_ms)
{
    struct dr_retention old = {.before = dr_queue_now(q) - (dr_wall_ms)age_ms, .is_dry_run = true};
    return dr_queue_retain(q, &old, nullptr) == DR_OK && old.ops > CATCH_UP_OPS_MAX;
}

/* Ages count up to the previous cleanup, so a clock that is wrong for one night removes nothing
 * early. Returns false if a backlog is left for the next command. */
static bool remove_records(const struct dr_scheduler_config *c, const struct schedule *s,
                           uint32_t what, uint64_t since_cleanup_ms)
{
    struct dr_cleanup_ages ages = {.queue = age_without_daemon_ms, .state = age_without_daemon_ms};
    if (parse_ages(s->given_ages, "maintenance", &ages, &(struct dr_err){}) != DR_OK) {
        return true;
    }
    ages.queue += since_cleanup_ms;
    ages.state += since_cleanup_ms;
    const bool has_backlog = is_backlog(c->queue, ages.queue);
    if (has_backlog) {
        ages.queue_ops_max = CATCH_UP_OPS_MAX;
    }
    clean(c, what, &ages);
    return !has_backlog;
}

static void note_cleanup(struct dr_queue *q, dr_wall_ms at)
{
    DR_AUTO(free) char *text = dr_asprintf("{\"cleaned_ms\": %lld}\n", (long long)at);
    const enum dr_code ignored = dr_queue_save_document(q, catch_up_document, text, nullptr);
    (void)ignored; /* the next command tries again */
}

void dr_scheduler_catch_up(const struct dr_scheduler_config *c)
{
    struct schedule s;
    DR_AUTO(json) json_t *last = nullptr;
    if (parse_schedule(c->config, &s, &(struct dr_err){}) != DR_OK || !s.is_enabled) {
        return;
    }
    const enum dr_code rc = dr_queue_load_document(c->queue, catch_up_document, &last, nullptr);
    const dr_wall_ms cleaned_at = dr_json_get_integer(last, "cleaned_ms");
    const dr_wall_ms now = dr_queue_now(c->queue);
    if (rc != DR_OK || cleaned_at <= 0 || cleaned_at > now) {
        note_cleanup(c->queue, now);
        return;
    }
    const uint32_t what = find_missed_parts(&s, cleaned_at, now);
    if (what != 0 && remove_records(c, &s, what, (uint64_t)(now - cleaned_at))) {
        note_cleanup(c->queue, now);
    }
}
