/* SPDX-License-Identifier: Apache-2.0 */
/* Purges a token server's obsolete user records and their data on the storage nodes, by the rules
 * of purge_old_records.py. A record is deleted only after its node has confirmed, so a crash just
 * repeats a DELETE. Nodes are called concurrently, each with its own circuit breaker. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "obs/log.h"
#include "obs/statsd.h"

/* The default with last-seen tables: a day for tokens to expire, and time for the last upload. */
constexpr int64_t DR_TOKENSERVER_LAST_SEEN_GRACE_S = 86700;

struct dr_tokenserver_options {
    const char *database_url;
    const char *secret;         /* borrowed; the caller wipes it */
    uint64_t purge_interval_s;  /* 3600 */
    int64_t grace_period_s;     /* 86400; negative: one week */
    uint64_t max_per_loop;      /* 10; more than 100 count as 100 */
    uint64_t max_offset;        /* 0 */
    uint64_t max_records;       /* of one run; 0: no limit */
    uint64_t request_timeout_s; /* 60 */
    bool is_oneshot;
    bool is_dry_run;
    bool is_forced;
    const char *override_node; /* NULL: none */
    bool has_range_start, has_range_end;
    int64_t range_start, range_end; /* exclusive: uid > start, uid < end */
    bool has_spanner_node;          /* then no slots are freed */
    int64_t spanner_node_id;        /* keys its data by account and key id */
    /* Two tables of BigQuery, as PROJECT.DATASET.TABLE. Both or neither may be NULL. */
    const char *last_seen_staging_table, *last_seen_table;
    const char *ca_file; /* NULL: the system's authorities */
    bool uses_proxy_variables;
    uint32_t requests_max;          /* at once, over all nodes; 16 */
    uint32_t requests_per_node_max; /* 4 */
    uint32_t breaker_failures;      /* failures in a row that open a node's breaker; 5 */
    uint64_t breaker_s;             /* how long it stays open; 60, doubled up to 10 min */
};
void dr_tokenserver_options_default(struct dr_tokenserver_options *o);

struct dr_tokenserver_result {
    uint64_t fetched, purged, nodeless, skipped_downed, deferred, failed;
    uint64_t kept;           /* last records of data in use */
    uint64_t nodes_left_out; /* for the rest of the run */
    uint64_t backlog;        /* eligible at the start */
    bool is_limit_reached;
    uint64_t ms;
};

struct dr_tokenserver;
DR_MUST enum dr_code dr_tokenserver_create(const struct dr_tokenserver_options *o,
                                           struct dr_log *log, struct dr_statsd *statsd,
                                           struct dr_tokenserver **out, struct dr_err *err);
void dr_tokenserver_destroy(struct dr_tokenserver *t); /* accepts NULL */
/* One run over what is eligible now. `should_stop` is asked between requests: the open ones are
 * awaited, then DR_STOPPED. */
DR_MUST enum dr_code dr_tokenserver_run_once(struct dr_tokenserver *t,
                                             bool (*should_stop)(void *arg), void *arg,
                                             struct dr_tokenserver_result *out, struct dr_err *err);
/* Runs, and sleeps the interval +-30 % in between, until oneshot or should_stop. */
DR_MUST enum dr_code dr_tokenserver_run(struct dr_tokenserver *t, bool (*should_stop)(void *arg),
                                        void *arg, struct dr_tokenserver_result *out,
                                        struct dr_err *err);
