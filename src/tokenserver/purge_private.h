/* SPDX-License-Identifier: Apache-2.0 */
/* The internals of a purge: rows, scans over the table, nodes with their queues, the run. For this
 * folder and its tests. One thread. */
#pragma once

#include <stdint.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/err.h"
#include "net/http/http.h"
#include "sql/db/sqldb.h"
#include "tokenserver/breaker.h"
#include "tokenserver/purge.h"

#define DR_PURGE_SERVICE "sync-1.5"
constexpr int64_t DR_PURGE_RETIRED = INT64_MAX; /* the generation of a deleted account */

constexpr int DR_PURGE_NO_NODE = -1;
constexpr int DR_PURGE_BATCH_ROWS_MAX = 100;
constexpr int DR_PURGE_ERASE_ROWS_MAX = 64;
/* PostgreSQL's lock table is shared, and about 6400 by default */
constexpr int DR_PURGE_CLAIMS_MAX = 1000;

/* Numbers that no option sets; tests make them small. */
struct dr_purge_tuning {
    struct dr_backoff retry; /* between tries of one row */
    uint32_t tries_max;      /* of one row in one run */
    uint64_t breaker_ms;     /* 0: the option's seconds */
    uint64_t pause_ms_max;   /* a longer Retry-After ends the node's part in this run */
    uint32_t erase_rows_max; /* records that one DELETE takes */
    uint64_t erase_wait_ms;  /* how long a confirmed record may wait for a fuller batch */
};

enum dr_purge_reason {
    DR_PURGE_HTTP_5XX,
    DR_PURGE_HTTP_4XX,
    DR_PURGE_HTTP_OTHER,
    DR_PURGE_TIMEOUT,
    DR_PURGE_CONNECT,
    DR_PURGE_BIGQUERY,
    DR_PURGE_UNKNOWN,
};

/* Why a record may be deleted. */
enum dr_purge_kind { DR_PURGE_NODELESS, DR_PURGE_NOT_DOWN, DR_PURGE_FORCED, DR_PURGE_KINDS };

struct dr_purge_node;

struct dr_purge_row {
    int64_t uid, generation, replaced_at, keys_changed_at;
    bool has_keys_changed_at;
    bool is_forced;  /* its node is down */
    bool is_probe;   /* the request in flight is its node's probe */
    bool is_delayed; /* waits after a 409, which concerns only this user */
    uint32_t tries;
    enum dr_purge_reason reason; /* of the last failure */
    enum dr_purge_kind kind;     /* once it is confirmed */
    dr_mono_ms not_before;       /* of the next try */
    const char *email, *client_state;
    struct dr_purge_node *node;       /* the node to call */
    struct dr_purge_row *next, *prev; /* prev only while its request is open */
    char text[];                      /* email, client_state */
};

struct dr_purge_list {
    struct dr_purge_row *head, *tail;
    uint32_t count;
};
void dr_purge_list_push(struct dr_purge_list *l, struct dr_purge_row *row);
struct dr_purge_row *dr_purge_list_pop(struct dr_purge_list *l); /* NULL when empty */

/* A place in the order of the walk. */
struct dr_purge_key {
    int64_t replaced_at, uid;
    int64_t node_id; /* the record's node when the key was listed */
    bool is_downed;
};

/* Keys that a walk has listed ahead. */
struct dr_purge_page {
    struct dr_purge_key *key;
    size_t next, count, room;
    uint64_t limit; /* how many were asked for */
};

struct dr_purge_batch {
    int64_t uid[DR_PURGE_BATCH_ROWS_MAX];
    size_t count;
};

struct dr_purge_claims {
    int64_t claimed[DR_PURGE_CLAIMS_MAX];
    int64_t dropped[DR_PURGE_CLAIMS_MAX]; /* still locked, no longer needed */
    size_t claimed_count, dropped_count;
    bool is_contended; /* this pass skipped a record that another purger holds */
    bool is_off;
    uint64_t waited_ms; /* for other purgers */
};

/* A walk forward over the eligible rows, in the order of the index (service, replaced_at) and uid:
 * no row is fetched twice. With an offset it begins there and ends with what it left out. */
struct dr_purge_scan {
    bool has_from, has_upto, is_done;
    struct dr_purge_key from; /* the last key fetched */
    struct dr_purge_key upto; /* exclusive */
    uint64_t offset;          /* of the next fetch */
    bool is_turning;          /* after the end: from the start up to `first` */
    bool has_first;
    struct dr_purge_key first;
    struct dr_purge_page page;
    struct dr_purge_batch previous;
};

/* Whose fault the result of a request is. */
enum dr_purge_blame {
    DR_BLAME_NOBODY,
    DR_BLAME_EITHER,      /* the node's, or that of this user's data */
    DR_BLAME_NODE_RATHER, /* the node says that it is unavailable */
    DR_BLAME_NODE,
};

/* While a node's trial is open, only witnesses are sent to it. They are first in its queue. */
struct dr_purge_trial {
    bool is_open;
    uint32_t wanted, unsent; /* witnesses that are still to be fetched, and to be sent */
    uint32_t passed_trials;  /* since its last suspension */
};

struct dr_purge_node {
    int64_t id;       /* users.nodeid; unused for the override node */
    bool is_override; /* stands for all nodes that are down */
    char *url;
    struct dr_breaker breaker; /* kept between runs */
    dr_mono_ms pause_until;    /* kept between runs */

    /* The remaining fields are reset for each run. */
    struct dr_purge_list fresh, retries;
    uint32_t in_flight;
    uint32_t delayed; /* retries that wait after a 409 */
    uint32_t openings;
    struct dr_purge_trial trial;
    bool is_dead;  /* no more requests in this run */
    bool has_scan; /* walks its rows by itself; the main walk leaves them out */
    struct dr_purge_scan scan;
    uint32_t answers, not_found;
};

/* A record whose data is gone, waiting for its DELETE. */
struct dr_purge_gone {
    int64_t uid, replaced_at;
};

struct dr_tokenserver {
    struct dr_tokenserver_options o;
    char *database_url, *secret, *override_node, *ca_file;
    char *last_seen_project, *last_seen_sql; /* NULL without last-seen tables */
    struct dr_purge_tuning tuning;
    struct dr_breaker_rule breaker_rule;
    struct dr_log *log;
    struct dr_statsd *statsd;
    struct dr_sqldb *db; /* NULL between runs */
    struct dr_http *http;
    int64_t service_id;
    struct dr_purge_node **node; /* pointers, because rows refer to the nodes */
    size_t node_count, node_room;
    size_t turn; /* whose turn it is to start a request */

    /* The remaining fields are reset for each run. */
    dr_wall_ms cutoff; /* eligible: replaced before */
    bool (*should_stop)(void *arg);
    void *stop_arg;
    bool is_stopping;
    bool skips_retired;  /* deleted accounts' last records wait for a later pass */
    bool is_slot_denied; /* the database user may not update nodes */
    bool is_insert_denied;
    uint32_t deletes_uncounted; /* confirmed requests not yet sent to statsd */
    struct dr_purge_claims claims;
    bool is_denied;                 /* a node refused our signature */
    struct dr_purge_row *in_flight; /* rows whose requests are open */
    struct dr_purge_scan scan;
    struct dr_purge_gone *gone[DR_PURGE_KINDS];
    uint32_t gone_count[DR_PURGE_KINDS];
    size_t gone_room[DR_PURGE_KINDS];
    dr_mono_ms gone_since;
    struct dr_purge_list retired; /* confirmed, and waiting for last_seen.c */
    uint64_t begun;               /* counted rows that are done or under way */
    uint64_t confirmed;           /* counted rows that are done */
    int64_t *passed;              /* sorted uids of eligible rows that no walk fetches again */
    size_t passed_count, passed_room;
    struct dr_tokenserver_result result;
};

/* ---- purge.c ---- */
void dr_purge_tune(struct dr_tokenserver *t, const struct dr_purge_tuning *tuning);

/* ---- rows.c: reading the table ---- */
/* DR_CORRUPT, naming the column `what`, if the value is not an integer. */
DR_MUST enum dr_code dr_purge_read_int(const struct dr_value *v, const char *what, int64_t *out,
                                       struct dr_err *err);
char *dr_purge_copy_text(const struct dr_value *v);                           /* dr_free */
void dr_purge_add_uids(struct dr_str *sql, const int64_t *uid, size_t count); /* "(1, 2)" */
/* Fills service_id, result.backlog and result.skipped_downed. */
DR_MUST enum dr_code dr_purge_survey(struct dr_tokenserver *t, struct dr_err *err);
/* One batch of `scan`; `node` NULL: the main walk, which leaves out nodes with walks of their own.
 * Rows go to their nodes' queues, nodeless ones to `gone`. */
DR_MUST enum dr_code dr_purge_fetch(struct dr_tokenserver *t, struct dr_purge_node *node,
                                    struct dr_purge_scan *scan, struct dr_err *err);
/* Queues up to `count` of the node's rows that its walk has not reached, evenly spread. */
DR_MUST enum dr_code dr_purge_fetch_spread(struct dr_tokenserver *t, struct dr_purge_node *node,
                                           uint32_t count, struct dr_err *err);
/* Keeps the walks of this run from fetching a row. */
void dr_purge_pass_over(struct dr_tokenserver *t, int64_t uid);
/* Is a batch the same as the one before? Pure. */
bool dr_purge_is_same_batch(const int64_t *before, size_t before_count, const int64_t *now,
                            size_t now_count);
void dr_purge_scan_fini(struct dr_purge_scan *scan);

/* ---- claims.c ---- */
/* Claims the batch, and removes from it what is gone or held by another purger. */
DR_MUST enum dr_code dr_purge_claim(struct dr_tokenserver *t, struct dr_purge_batch *batch,
                                    struct dr_err *err);
/* Marks the claim on `uid`, if there is one, for the next dr_purge_release_claims(). */
void dr_purge_drop_claim(struct dr_tokenserver *t, int64_t uid);
void dr_purge_release_claims(struct dr_tokenserver *t);

/* ---- active.c ---- */
enum dr_purge_use {
    DR_USE_NONE,    /* the row's request may delete the data */
    DR_USE_SHARED,  /* another record has the same data */
    DR_USE_SOLE,    /* the data is in use, and this is its last record */
    DR_USE_UNKNOWN, /* shared if the node keeps data by key id; the record stays until that ends */
};
DR_MUST enum dr_code dr_purge_find_use(struct dr_tokenserver *t, const struct dr_purge_row *row,
                                       enum dr_purge_use *use_out, struct dr_err *err);
/* For DR_USE_SOLE: gives the account a live record on the Spanner node, if that is possible. */
DR_MUST enum dr_code dr_purge_add_successor(struct dr_tokenserver *t,
                                            const struct dr_purge_row *row, bool *is_added_out,
                                            struct dr_err *err);

/* ---- trial.c ---- */
/* Gives a result to the node's breaker. May open a trial, suspend the node, or give it up. */
void dr_purge_note_result(struct dr_tokenserver *t, struct dr_purge_node *n, bool is_probe,
                          enum dr_purge_blame blame);
DR_MUST enum dr_code dr_purge_call_witnesses(struct dr_tokenserver *t, struct dr_purge_node *n,
                                             struct dr_err *err);
void dr_purge_convict(struct dr_tokenserver *t, struct dr_purge_node *n); /* no witness succeeded */

/* ---- erase.c ---- */
/* Delete the records in `gone` and free their slots; counts and metrics. */
DR_MUST enum dr_code dr_purge_erase_gone(struct dr_tokenserver *t, struct dr_err *err);
/* Push a failing row's replaced_at to now. Its own failure is only counted and logged. */
void dr_purge_defer(struct dr_tokenserver *t, const struct dr_purge_row *row);

/* ---- last_seen.c ---- */
/* Sets t->last_seen_project and t->last_seen_sql. Fails unless `bq` can be started. */
DR_MUST enum dr_code dr_purge_last_seen_init(struct dr_tokenserver *t,
                                             const struct dr_tokenserver_options *o,
                                             struct dr_err *err);
/* Whether t->retired should get no more rows. */
bool dr_purge_last_seen_is_full(const struct dr_tokenserver *t);
/* Empties t->retired: its records go on to `gone`, or are deferred. Blocks for up to a request's
 * timeout, so call it while no request is open. */
void dr_purge_delete_last_seen(struct dr_tokenserver *t);

/* ---- nodes.c ---- */
void dr_purge_find_node(struct dr_tokenserver *t, int64_t id, const char *url, bool is_override,
                        struct dr_purge_node **out);
bool dr_purge_node_is_blocked(const struct dr_purge_node *n, dr_mono_ms now);
/* The length of its queue. A limited number of rows delayed by a 409 do not count. */
uint32_t dr_purge_node_waiting(const struct dr_purge_node *n);
/* Is there anything left to do for it in this run? */
bool dr_purge_node_is_pending(const struct dr_purge_node *n);
/* Skips this node for the rest of this run: rows that failed before are deferred, the others stay
 * as they are for the next run. */
void dr_purge_give_up(struct dr_tokenserver *t, struct dr_purge_node *n, const char *why);
/* Gives the node its own walk, starting at the main walk's position. */
void dr_purge_split_off(const struct dr_tokenserver *t, struct dr_purge_node *n);
/* Begin another pass over the table. Nodes that were given up stay out. */
void dr_purge_restart_walks(struct dr_tokenserver *t);
void dr_purge_reset_nodes(struct dr_tokenserver *t);
void dr_purge_destroy_nodes(struct dr_tokenserver *t);

/* ---- request.c: one row's request ---- */
/* Starts the request, or ends the row at once where none is needed or possible. */
DR_MUST enum dr_code dr_purge_start_row(struct dr_tokenserver *t, struct dr_purge_row *row,
                                        struct dr_err *err);
void dr_purge_take_answer(struct dr_tokenserver *t, const struct dr_http_answer *a);
/* Adds the row's record to `gone`; frees the row. */
void dr_purge_keep_gone(struct dr_tokenserver *t, struct dr_purge_row *row);
/* The row's data is gone; takes the row. */
void dr_purge_confirm(struct dr_tokenserver *t, struct dr_purge_row *row, enum dr_purge_kind kind);
/* The row failed for good in this run: counted, deferred, freed. */
void dr_purge_fail_row(struct dr_tokenserver *t, struct dr_purge_row *row);

/* ---- work.c: the loop ---- */
DR_MUST enum dr_code dr_purge_work(struct dr_tokenserver *t, struct dr_err *err);
