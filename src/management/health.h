/* SPDX-License-Identifier: Apache-2.0 */
/* Health checks, recovery, cleanup and alerts for a data folder. A check reads the queue and the
 * archives, and asks the nodes of sharded tables and the stores of legal holds. It only records how
 * far it has read, and the sizes of the holds. */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/json.h"
#include "base/str.h"
#include "engine/queue/queue.h"
#include "engine/runner.h"
#include "management/receivers.h"
#include "obs/log.h"
#include "obs/metrics.h"

struct dr_health_rules {
    uint64_t stuck_ms; /* no progress for this long though not paused, braked or held: 1,800,000 */
    uint64_t queue_depth;   /* steps waiting: 1000 */
    uint64_t dead_ms;       /* a worker silent for this long is dead: 30,000 */
    bool asks_nodes;        /* look at the nodes of sharded tables as well */
    bool counts_holds;      /* in their stores; otherwise their last counts are reported */
    uint32_t node_wait_ms;  /* for all nodes together; late ones are reported */
    uint64_t archive_bytes; /* of the archives to read at least: 16 MiB; 0 skips their checks */
    bool is_scheduled;      /* nobody waits for it, so it reads its whole share from a bucket */
};
void dr_health_rules_default(struct dr_health_rules *r);
/* The same with what the configuration file's object (may be NULL) says under "alerts" and
 * "maintenance"; DR_INPUT with the key. */
DR_MUST enum dr_code dr_health_rules_of(const json_t *config, struct dr_health_rules *out,
                                        struct dr_err *err);

/* One finding. */
struct dr_finding {
    char type[32]; /* from the table in alerts.c */
    bool is_issue; /* else a warning */
    uint64_t count;
    json_t *details;  /* an owned array of the affected things */
    char advice[512]; /* one line: what to do */
};
struct dr_health_report {
    bool is_healthy;   /* no issues, but possibly warnings */
    bool lacks_tables; /* the catalog could not be read, so no node was asked */
    dr_wall_ms at;
    struct dr_finding *finding;
    uint32_t count;
    size_t room;
    struct dr_queue_facts numbers;
    uint64_t interrupted_runs, interrupted_rollbacks; /* among those of `numbers` */
    uint64_t orphans;
    uint64_t archives_kept, archives_checked; /* many are checked in rotation */
};
/* Fills the zeroed *out; release with dr_health_report_fini. `context` may be NULL: then tables are
 * not looked at. Blocks for the nodes. */
DR_MUST enum dr_code dr_health_look(struct dr_queue *q, const struct dr_context *context,
                                    const struct dr_health_rules *rules,
                                    struct dr_health_report *out, struct dr_err *err);
void dr_health_report_fini(struct dr_health_report *r);
#define dr_auto_health_report dr_health_report_fini
/* Like dr_health_look, but only reports a full disk and `state_rc`, the result of using the state.
 * Neither reads the state nor writes anything. `q` may be NULL. */
void dr_health_look_at_host(struct dr_queue *q, const char *data_dir, enum dr_code state_rc,
                            struct dr_health_report *out);
uint64_t dr_health_count(const struct dr_health_report *r, const char *type, bool with_warnings);

/* {"overall_status": "healthy"|"unhealthy", "timestamp", "checks": {...}, "issues":
 * [{"type","count", "details"}], "warnings": [...], "recommendations": [...]} */
json_t *dr_health_json(const struct dr_health_report *r);
void dr_health_print(const struct dr_health_report *r, struct dr_str *out);

/* Repairs what a report found: releases dead leases, retries quarantined steps with temporary
 * errors (at most three times), failed rollbacks and failed cleanups, and removes recorded orphans.
 * Never touches a paused or planned operation. Returns {"timestamp", "actions_taken": [...],
 * "recovered": [...], "failed": [{"what","error"}], "needs_a_person": [...]} and writes to the
 * audit. The caller must own the data folder. `keep` decides between Manticore's copies where
 * nothing else does: node names in order of preference with commas, "all" to merge, or "". */
DR_MUST enum dr_code dr_health_recover(struct dr_queue *q, const struct dr_context *context,
                                       const struct dr_health_report *r, const char *by,
                                       const char *keep, json_t **out, struct dr_err *err);

/* --- cleanup -----------------------------------------------------------------------------------
 */

enum dr_cleanup_what {
    DR_CLEAN_CLUSTERS = 1, /* temporary clusters and half made shards whose operation is over */
    DR_CLEAN_GROUPS =
        2,              /* failed operations: rolled back first, then forgotten when that is done */
    DR_CLEAN_QUEUE = 4, /* ended operations with their steps */
    DR_CLEAN_STATE = 8, /* old audit lines, heartbeats, rollback history, records of tables that are
                           gone, status entries */
    DR_CLEAN_ARCHIVES = 16, /* expired archives */
    DR_CLEAN_ALL = 31
};
struct dr_cleanup_ages { /* ms; defaults: 1 h, 24 h, 7 d, 30 d */
    uint64_t clusters, groups, queue, state;
    bool includes_audit;    /* only if somebody has chosen the age of `state` */
    uint64_t queue_ops_max; /* that one cleanup removes, roughly; 0: all */
};
void dr_cleanup_ages_default(struct dr_cleanup_ages *a);
/* The same with what the configuration file's object (may be NULL) says under "maintenance". */
DR_MUST enum dr_code dr_cleanup_ages_of(const json_t *config, struct dr_cleanup_ages *out,
                                        struct dr_err *err);
/* {"timestamp", "dry_run", "actions_taken": [{"what": "clusters", "cleaned_count", "errors":
 * []}...], "resources_cleaned", "errors": []}. By ownership records, never by name patterns; what a
 * running or paused operation owns stays, whatever its age. Takes the ownership of the folder,
 * unless it is dry or removes only records. */
DR_MUST enum dr_code dr_cleanup_run(struct dr_queue *q, const struct dr_context *context,
                                    uint32_t what, const struct dr_cleanup_ages *ages,
                                    bool is_dry_run, const char *by, json_t **out,
                                    struct dr_err *err);

/* --- alerts ------------------------------------------------------------------------------------
 */

struct dr_alert_rules { /* thresholds; 0 switches one off */
    double
        rollback_failure_rate; /* 0.05, of the rollbacks of the last 24 hours, once there are two */
    uint64_t stuck_ms;         /* 1,800,000 */
    uint64_t orphans;          /* 50 */
    uint64_t queue_depth;      /* 1000 */
    uint64_t failed_last_hour; /* 10 */
    uint64_t dead_nodes;       /* 1; fires at this number, not above it */
    uint64_t lost_copies;      /* 1; shards that lack a copy, likewise */
    uint64_t lost_archives;    /* 1; operations whose archive is damaged, likewise */
    uint64_t policies;         /* 1; policies with the same trouble, likewise */
    uint64_t policy_files, ownerless; /* 1, unless `policies` or `stuck_ms` is 0 */
    struct dr_receivers hooks;        /* the webhook and the command that get the JSON below */
    uint64_t repeat_ms;               /* interval between repeats: 3,600,000 */
};
/* From the configuration's "alerts" object; DR_INPUT with the key. The strings are borrowed. */
DR_MUST enum dr_code dr_alert_rules_parse(const json_t *j, struct dr_alert_rules *out,
                                          struct dr_err *err);
void dr_alert_rules_default(struct dr_alert_rules *r);
constexpr int DR_ALERT_COUNT = 31;
struct dr_alert {
    const char *name; /* "rollback_failure_rate" ... */
    bool is_firing;
    bool is_unknown; /* the report cannot tell; the alert keeps its last state */
    bool is_of_host; /* each host sends it, without the state */
    double value, limit;
    char text[256];
};
/* Compares a report with the rules. Pure. */
void dr_alerts_judge(const struct dr_alert_rules *rules, const struct dr_health_report *r,
                     struct dr_alert alert[DR_ALERT_COUNT]);
/* Records what was sent (in memory and in the document alerts.json, so that a restart does not
 * repeat it) and sends new, resolved and repeated alerts:
 * {"alert","state":"firing"|"resolved","value","limit", "text","at","host","data"}. A hook that
 * fails or takes longer than 10 s is logged and tried again at the next check; it never holds up
 * the work. */
struct dr_alerter;
void dr_alerter_create(struct dr_queue *q, const struct dr_alert_rules *rules, struct dr_log *log,
                       struct dr_alerter **out);
/* The same for the alerts of a host, which the other alerter leaves out. Both borrow what `rules`
 * points to, and this one also `data_dir`. */
struct dr_alerter *dr_alerter_create_for_host(const char *data_dir,
                                              const struct dr_alert_rules *rules,
                                              struct dr_log *log);
/* Sets drover_alert_firing to what was last known, or to 0 if another daemon is in charge. */
void dr_alerter_set_gauges(const struct dr_alerter *a, struct dr_metrics *m, bool is_in_charge);
/* Whether the gauge of unreachable_state is set. Any thread; does not block. */
bool dr_alerter_is_state_lost(struct dr_metrics *m);
void dr_alerter_look(struct dr_alerter *a, const struct dr_health_report *r);
void dr_alerter_destroy(struct dr_alerter *a);
/* Sends a test alert to each receiver, and resolves it where it would stay open. Stores nothing.
 * *out is {"accepted", "messages": [{"receiver", "state", "accepted", "status", "answer"}]}.
 * DR_INPUT if there is no receiver. Blocks for up to forty seconds. */
DR_MUST enum dr_code dr_alerts_test(const struct dr_receivers *receivers, const char *data_dir,
                                    const char *by, json_t **out, struct dr_err *err);
/* Alert rules for Prometheus (YAML) with the same thresholds, over the daemon's metrics. */
void dr_alerts_prometheus(const struct dr_alert_rules *rules, struct dr_str *out);

/* --- the schedule of a daemon: health every 5 minutes, clusters hourly, groups and queue daily at
 * 02:00, all of these and the state weekly on Sunday at 03:00 (local time), all configurable under
 * "maintenance"
 * ---------- */
struct dr_scheduler_config {
    struct dr_queue *queue;
    const struct dr_context *context;
    struct dr_log *log;
    struct dr_metrics *metrics; /* drover_health_*, drover_alert_firing{alert}; may be NULL */
    const json_t
        *config;   /* the configuration file's object: "alerts", "maintenance"; may be NULL */
    bool recovers; /* act on what is found: "maintenance": {"recover": true}, the default */
};
struct dr_scheduler;
DR_MUST enum dr_code dr_scheduler_start(const struct dr_scheduler_config *c,
                                        struct dr_scheduler **out, struct dr_err *err);
void dr_scheduler_stop(struct dr_scheduler *t); /* waits for the running check; accepts NULL */
/* For a command without a daemon: removes old records if a daily or weekly time has passed since
 * the last call. Needs no ownership of the folder. Blocks briefly, and logs failures. */
void dr_scheduler_catch_up(const struct dr_scheduler_config *c);
/* Whether the owner of the data folder removes archives when they are due. `config` may be NULL. */
bool dr_scheduler_expires_archives(const json_t *config);
/* Validates the sections "maintenance" and "alerts". DR_INPUT names the key. */
DR_MUST enum dr_code dr_scheduler_check(const json_t *config, struct dr_err *err);

/* Runs the cleanup records that are due; appends to `items` and `errors`. */
DR_MUST enum dr_code dr_cleanup_records(struct dr_queue *q, const struct dr_context *context,
                                        bool is_dry_run, json_t *items, json_t *errors,
                                        struct dr_err *err);
