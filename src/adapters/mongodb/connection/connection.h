/* SPDX-License-Identifier: Apache-2.0 */
/* The handle and its connections. A handle belongs to one thread at a time. It also holds what the
 * higher folders keep between calls. */
#pragma once

#include "adapters/mongodb/documents/documents.h"
#include "store/legal_hold.h"

constexpr int MONGODB_SHARDS_MAX = 1000;
constexpr size_t MONGODB_VERSION_BYTES = 32;
constexpr int64_t MONGODB_REBALANCE_S = 2;
/* of one delete statement: servers take 16 MiB */
constexpr size_t MONGODB_STATEMENT_BYTES = 8 * 1024 * 1024;
constexpr int MONGODB_STATEMENT_ITEMS = 1000;

/* The only node of a cluster whose config database the login may not read. */
#define MONGODB_WHOLE_CLUSTER "cluster"

struct mongodb_shard {
    char name[MONGODB_NAME_BYTES];
    char *host;              /* "rs/host:port,host:port" as in config.shards */
    mongoc_client_t *direct; /* for health and orphans; NULL: not tried, or not reachable */
    bool is_direct_tried;
    bool is_written;                   /* by the range in s->watch */
    dr_mono_ms denied_until;           /* the login may not read its health: ask again then */
    bool has_history, is_out_of_reach; /* see health/identity.c */
    char why_unreadable[256];          /* why its health cannot be read, "" when it can */
};

/* A range's filter, parsed once for all calls that carry the same text. */
struct mongodb_filter {
    char *text;    /* the spec's or the neutral filter's text; NULL: none */
    bson_t *query; /* NULL: everything */
};

/* A server cursor that stays open between batches, so that the walk can read ahead and does not
 * read equal keys twice. It is optional: without it the walk resumes from its dr_cursor. */
struct mongodb_live {
    struct mongodb_reader *reader;
    struct mongodb_sieve *sieve;
    char *range_text; /* identifies the walk */
    uint64_t epoch;
    struct dr_cursor after;      /* the only position at which the reader is valid */
    bson_t *leg_from, *leg_upto; /* as in mongodb_walk */
    bool is_window;
};

/* What a dry run of a restore would have added to the capped collection of this epoch so far. */
struct mongodb_unwritten {
    uint64_t epoch, documents, bytes;
};

/* The range that was erased last, whose shards are watched together with its node. */
struct mongodb_watch {
    char node[MONGODB_NAME_BYTES];
    uint64_t range_hash; /* 0 until these shards have been found healthy */
    bool is_erasing;     /* the next scan is for an erase */
};

struct mongodb_store {
    mongoc_client_t *client; /* router or replica set: data */
    mongoc_client_t *config; /* metadata; equals client when no own URI is given */
    mongoc_client_t *walker; /* a second connection, which reads while `client` deletes */
    char *config_db;
    uint64_t rebalance_ms;
    bool is_router;
    bool is_config_hidden; /* one node, MONGODB_WHOLE_CLUSTER; all collections look unsharded */
    bool is_standalone;
    bool is_planning; /* it has made a survey */
    int wire;         /* maxWireVersion: 7 is 4.0, 9 is 4.4, 13 is 5.0, 21 is 7.0 */
    char version[MONGODB_VERSION_BYTES];
    uint32_t shard_count;
    struct mongodb_shard *shard; /* of a replica set: one, named by its set */
    struct mongodb_coll coll;    /* the collection used last */
    bson_t *key_hint;            /* {hint: ...}, see mongodb_key_hint_use */
    bson_t *key_padding;         /* completes a shard key to a bound in that index */
    uint64_t key_hint_epoch;
    struct mongodb_filter
        filter[2];                /* the second is for chunks, which alternate with their files */
    struct dr_legal_holds *holds; /* NULL until there are any */
    struct mongodb_live live;
    struct mongodb_watch watch;
    uint64_t rekeyed_epoch; /* see change/follow.c */
    struct dr_arena *scratch;
    char confirmed_ns[MONGODB_NS_BYTES]; /* see mongodb_confirm_writes */
    uint64_t confirmed_failures;
    uint64_t emptied_epoch; /* of the collection in which the last restore found nothing in place */
    uint64_t scattered_epoch; /* see restore/restore_look.c */
    struct mongodb_unwritten unwritten;
};

/* --- versions.c ------------------------------------------------------------------------------- */
struct mongodb_dialect {
    const char *since; /* the first release, if it is not the first with this `wire` */
    int wire;
    bool has_migration_locks; /* config.locks shows moves */
    bool cleanup_deletes;     /* cleanupOrphaned deletes; otherwise it only waits */
    bool has_delete_hint;
    bool has_primary_shard;   /* an option of enableSharding */
    bool has_collection_uuid; /* an option of insert */
    bool deletes_from_capped;
    bool deletes_from_time_series;
    const char *member_delay;  /* a field of replSetGetConfig */
    const char *write_tickets; /* a path in serverStatus; NULL: their number adapts */
    const char *write_queue;   /* the path of the queue's length in that case */
};

const struct mongodb_dialect *mongodb_dialect(const struct mongodb_store *s);

/* --- url.c ------------------------------------------------------------------------------------ */
/* Take drover's options out of the URL. Free uri, config_uri and config_db with dr_free. */
struct mongodb_url {
    char *uri;
    char *config_uri; /* NULL: the same connection */
    char *config_db;
    uint64_t rebalance_ms;
};

DR_MUST enum dr_code mongodb_url_parse(const char *url, struct mongodb_url *out,
                                       struct dr_err *err);
void mongodb_url_fini(struct mongodb_url *u);
/* A copy of the URI (dr_free) with the password from the variable that password_env names. */
DR_MUST enum dr_code mongodb_url_add_password(const char *uri, char **out, struct dr_err *err);

/* --- error.c ---------------------------------------------------------------------------------- */
/* The code that follows from a driver's error and the server's reply (either may be NULL), by error
 * labels first and codes then. `is_write`: a lost answer is DR_UNKNOWN, not DR_UNREACHABLE. A write
 * concern that timed out is DR_UNKNOWN. Authentication, permission, a bad name: never retried. */
enum dr_code mongodb_fail(const struct mongodb_store *s, const bson_error_t *e, const bson_t *reply,
                          bool is_write, const char *what, struct dr_err *err);
/* Turns an error into DR_UNKNOWN if documents were erased before it, so that they get counted. */
enum dr_code mongodb_fail_partly(enum dr_code rc, uint64_t erased, struct dr_err *err);
/* Whether mongodb_fail has a meaning for this number. */
bool mongodb_is_known_error(int32_t number);
/* The number in "code" of a reply or of its first writeErrors element; 0: none. */
int32_t mongodb_reply_code(const bson_t *reply);

/* --- login.c ---------------------------------------------------------------------------------- */
bool mongodb_is_login_rejected(const struct mongodb_store *s, const struct mongodb_shard *shard);
void mongodb_note_login_error(const struct mongodb_store *s, const struct mongodb_shard *shard,
                              const bson_error_t *e);

/* --- conn.c ----------------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_open(const char *url, void **impl_out, struct dr_err *err);
/* s->live must be closed before. Accepts NULL. */
void mongodb_close(void *impl);
/* Run a database command and give the reply, which the caller destroys with bson_destroy in any
 * case. database "config" (or the configured one) goes to the metadata connection. A reply with
 * ok: 0, writeErrors or a writeConcernError is an error here, unless `accepts_errors`. */
DR_MUST enum dr_code mongodb_run(struct mongodb_store *s, const char *database,
                                 const bson_t *command, bool is_write, bool accepts_errors,
                                 bson_t *reply, const char *what, struct dr_err *err);
/* Starts a find with the URL's read preference, or on the primary. `opts` may be NULL. */
mongoc_cursor_t *mongodb_find(mongoc_client_t *client, const char *database, const char *collection,
                              const bson_t *query, const bson_t *opts);
mongoc_cursor_t *mongodb_find_on_primary(mongoc_client_t *client, const char *database,
                                         const char *collection, const bson_t *query,
                                         const bson_t *opts);
/* The cursor's failure, if it has one. `what` names the read in the message. */
DR_MUST enum dr_code mongodb_cursor_status(const struct mongodb_store *s, mongoc_cursor_t *cursor,
                                           const char *what, struct dr_err *err);
/* Destroys the cursor. Returns `rc` if that is a failure, and otherwise the cursor's status. */
DR_MUST enum dr_code mongodb_cursor_end(const struct mongodb_store *s, mongoc_cursor_t *cursor,
                                        enum dr_code rc, const char *what, struct dr_err *err);
/* Runs {name: 1} on the database admin. */
DR_MUST enum dr_code mongodb_ask(struct mongodb_store *s, const char *name, bson_t *reply,
                                 struct dr_err *err);
/* First document of a find, copied; *out NULL when there is none. database as for mongodb_run. */
DR_MUST enum dr_code mongodb_find_one(struct mongodb_store *s, const char *database,
                                      const char *collection, const bson_t *query,
                                      const bson_t *opts, bson_t **out, struct dr_err *err);
/* Like mongodb_run, but on the shard's own primary. */
DR_MUST enum dr_code mongodb_run_on_shard(struct mongodb_store *s, struct mongodb_shard *shard,
                                          const char *database, const bson_t *command,
                                          bson_t *reply, struct dr_err *err);
/* Reloads the list of shards. */
DR_MUST enum dr_code mongodb_learn_shards(struct mongodb_store *s, struct dr_err *err);
struct mongodb_shard *mongodb_shard_find(struct mongodb_store *s,
                                         const char *name); /* NULL: unknown */
/* A connection to the shard itself, for health; NULL with why_unreadable set. */
mongoc_client_t *mongodb_shard_direct(struct mongodb_store *s, struct mongodb_shard *shard);
DR_MUST enum dr_code mongodb_connect(const char *uri, const char *what, mongoc_client_t **out,
                                     struct dr_err *err);
