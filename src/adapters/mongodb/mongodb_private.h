/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this adapter share. A handle belongs to one thread at a time.
 *
 * Facts it rests on (measured on a real 4.0 cluster): a chunk's bounds are index bounds and never
 * field values, so a range is walked by find with min, max and hint; config.chunks names its
 * collection by ns up to 4.x and by uuid from 5.0 on. */
#pragma once

#include <mongoc/mongoc.h>

#include "adapters/mongodb/mongodb_store.h"
#include "base/clock.h"
#include "store/legal_hold.h"

enum {
    MONGODB_SHARDS_MAX = 1000,
    MONGODB_NS_BYTES = 384,
    MONGODB_NAME_BYTES = 128,
    MONGODB_VERSION_BYTES = 32,
    MONGODB_UUID_TEXT_BYTES = 33,
    MONGODB_REBALANCE_S = 2,
    MONGODB_STATEMENT_BYTES = 8 * 1024 * 1024, /* of one delete statement: servers take 16 MiB */
    MONGODB_STATEMENT_ITEMS = 1000,
};

/* The only node of a cluster whose config database the login may not read. */
#define MONGODB_WHOLE_CLUSTER "cluster"

struct mongodb_shard {
    char name[MONGODB_NAME_BYTES];
    char *host;              /* "rs/host:port,host:port" as in config.shards */
    mongoc_client_t *direct; /* for health and orphans; NULL: not tried, or not reachable */
    bool is_direct_tried;
    bool is_written;                   /* by the range in s->watch */
    dr_mono_ms denied_until;           /* the login may not read its health: ask again then */
    bool has_history, is_out_of_reach; /* see identity.c */
    char why_unreadable[256];          /* why its health cannot be read, "" when it can */
};

enum mongodb_kind {
    MONGODB_PLAIN,
    MONGODB_SHARDED,
    MONGODB_VIEW,
    MONGODB_TIMESERIES,
    MONGODB_SYSTEM,
    MONGODB_CAPPED
};

/* One collection as it is laid out at `epoch`. */
struct mongodb_coll {
    char ns[MONGODB_NS_BYTES]; /* "database.name" */
    char database[MONGODB_NAME_BYTES];
    const char *name; /* points into ns, behind the dot */
    enum mongodb_kind kind;
    bool is_there;
    bool is_no_balance;
    bool is_resharding; /* also by moveCollection and unshardCollection */
    bool has_uuid;      /* chunks are found by uuid (5.0+), otherwise by ns */
    bson_value_t uuid;  /* type 0: none */
    uint32_t key_count;
    char *key[DR_KEY_PARTS_MAX]; /* shard key fields, dotted paths as they are */
    bool is_hashed_part[DR_KEY_PARTS_MAX];
    bson_t *pattern;           /* shard key pattern {k: 1} or {k: "hashed"}; NULL: not sharded */
    enum dr_sharding sharding; /* HASHED when the first part is hashed */
    char primary[MONGODB_NAME_BYTES]; /* shard of an unsharded collection */
    uint64_t epoch;                   /* fits int64; changes with every move, split, merge, drop */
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
    uint64_t rekeyed_epoch; /* see follow.c */
    struct dr_arena *scratch;
    char confirmed_ns[MONGODB_NS_BYTES]; /* see mongodb_confirm_writes */
    uint64_t confirmed_failures;
    uint64_t emptied_epoch; /* of the collection in which the last restore found nothing in place */
    uint64_t scattered_epoch; /* see restore_look.c */
    struct mongodb_unwritten unwritten;
};

/* ---- versions.c ---- */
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

/* ---- concern.c ---- */
/* Appends the URI's write concern to a command; majority when the URI names none. */
void mongodb_append_write_concern(const struct mongodb_store *s, bson_t *command);
/* DR_REFUSED if the shard can never meet the concern; DR_OK also if it cannot be asked. */
DR_MUST enum dr_code mongodb_check_concern(struct mongodb_store *s, struct mongodb_shard *shard,
                                           struct dr_err *err);
/* Notes, for all handles, that a write may have been applied without meeting the concern. */
void mongodb_doubt_writes(void);
/* Waits until earlier writes to s->coll have met the concern, unless that is known. DR_BUSY if they
 * have not yet, DR_REFUSED if they never can. */
DR_MUST enum dr_code mongodb_confirm_writes(struct mongodb_store *s, struct dr_err *err);

/* ---- url.c ---- */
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

/* ---- error.c ---- */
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

/* ---- conn.c ---- */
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

/* ---- login.c ---- */
bool mongodb_is_login_rejected(const struct mongodb_store *s, const struct mongodb_shard *shard);
void mongodb_note_login_error(const struct mongodb_store *s, const struct mongodb_shard *shard,
                              const bson_error_t *e);

/* ---- follow.c: the range as it applies under the present shard key, and operations on it ---- */
DR_MUST enum dr_code mongodb_follow_scan(void *impl, const struct dr_range *range,
                                         const struct dr_budget *budget,
                                         const struct dr_cursor *from, struct dr_batch *batch,
                                         struct dr_err *err);
DR_MUST enum dr_code mongodb_follow_erase(void *impl, const struct dr_range *range,
                                          const struct dr_batch *batch, struct dr_tally *tally,
                                          struct dr_err *err);
DR_MUST enum dr_code mongodb_follow_count(void *impl, const struct dr_range *range,
                                          uint64_t *rows_out, struct dr_err *err);
DR_MUST enum dr_code mongodb_follow_take(void *impl, const struct dr_range *range,
                                         struct dr_take *take, struct dr_err *err);

/* ---- bson.c: BSON and drover's values ---- */
bool mongodb_value_append(bson_t *to, const char *field, const struct dr_value *v);
/* Converts a chunk's min or max to a bound. */
DR_MUST enum dr_code mongodb_bound_from(const bson_t *doc, const struct mongodb_coll *c,
                                        struct dr_arena *a, struct dr_bound *out,
                                        struct dr_err *err);
/* Converts a bound to BSON. Missing parts become MinKey. */
bool mongodb_bound_to(const struct dr_bound *b, const struct mongodb_coll *c, bson_t *out);
/* The value at a dotted path; false when there is none (a missing shard key field is null). */
bool mongodb_find_path(const bson_t *doc, const char *path, bson_iter_t *out);
/* Builds the query for a neutral filter. As in SQL, NULL matches only is_null. */
DR_MUST enum dr_code mongodb_query_from_filter(const struct dr_filter *f, bson_t **out,
                                               struct dr_err *err);
/* The query of a range: its neutral filter, or "filter" of its spec; NULL: everything. Borrowed,
 * valid until the next call. */
DR_MUST enum dr_code mongodb_filter_use(struct mongodb_store *s, const struct dr_range *r,
                                        const bson_t **query_out, struct dr_err *err);
/* Order of two values as the server sorts them (simple collation). <0, 0, >0. */
int mongodb_compare(const bson_iter_t *a, const bson_iter_t *b);

/* ---- legal.c ---- */
extern const struct dr_legal_ops mongodb_legal_ops;
/* Replaces *query, which may be NULL, by one that leaves out what is held in the collection. */
DR_MUST enum dr_code mongodb_legal_narrow(struct mongodb_store *s, const char *ns, bson_t **query,
                                          struct dr_err *err);
DR_MUST enum dr_code mongodb_legal_concerns(struct mongodb_store *s, const char *ns, bool *out,
                                            struct dr_err *err);
/* The query for what one hold has in s->coll; NULL if it has nothing there. DR_REFUSED if that
 * cannot be told. */
DR_MUST enum dr_code mongodb_legal_query(struct mongodb_store *s, const struct dr_legal_hold *hold,
                                         bson_t **out, struct dr_err *err);
/* Sets c->rows_held for a query (NULL: everything) on s->coll. */
DR_MUST enum dr_code mongodb_legal_survey(struct mongodb_store *s, const bson_t *query,
                                          struct dr_collection *c, struct dr_err *err);

/* ---- bson_json.c: extended JSON that may use $type and $regex. DR_INPUT if it is not valid ----
 */
DR_MUST enum dr_code mongodb_filter_from_json(const json_t *filter, bson_t **out,
                                              struct dr_err *err);
DR_MUST enum dr_code mongodb_command_from_text(const char *text, bson_t **out, struct dr_err *err);
/* Appends one value, without operators. */
DR_MUST enum dr_code mongodb_append_json(bson_t *to, const char *name, const json_t *j,
                                         struct dr_err *err);

/* ---- hash.c ---- */
/* The hash of a hashed index over this value; NULL: the field is missing. */
int64_t mongodb_hash(const bson_iter_t *it);

/* ---- layout.c: metadata ---- */
/* Loads the collection's current metadata and epoch into s->coll. A missing collection has is_there
 * false. */
DR_MUST enum dr_code mongodb_coll_use(struct mongodb_store *s, const char *ns, struct dr_err *err);
void mongodb_coll_fini(struct mongodb_coll *c);
DR_MUST enum dr_code mongodb_epoch(void *impl, const char *collection, uint64_t *epoch_out,
                                   struct dr_err *err);
/* Chunks of the collection in s->coll that touch [from, upto), sorted by min; parts 0: open. Walks
 * with a callback that gets config.chunks documents. */
DR_MUST enum dr_code
mongodb_chunks(struct mongodb_store *s, const struct dr_bound *from, const struct dr_bound *upto,
               enum dr_code (*take)(void *arg, const bson_t *chunk, struct dr_err *err), void *arg,
               struct dr_err *err);
/* On how many shards does the range lie now? */
DR_MUST enum dr_code mongodb_shards_of_range(struct mongodb_store *s, const struct dr_range *r,
                                             uint32_t *count_out, struct dr_err *err);
/* Is the shard key still what the range was planned for? DR_CONFLICT with the remedy otherwise. */
DR_MUST enum dr_code mongodb_check_key(const struct mongodb_coll *c, const struct dr_range *r,
                                       struct dr_err *err);
/* The primary shard of s->coll's database; "" when the cluster does not know the database. */
DR_MUST enum dr_code mongodb_read_primary(struct mongodb_store *s, char *to, size_t to_bytes,
                                          struct dr_err *err);
/* Is a chunk of this collection (NULL: of any) moving? A missing right is DR_DENIED, never "no".
 * `what` describes the move. */
DR_MUST enum dr_code mongodb_is_moving(struct mongodb_store *s, const char *ns, bool *is_moving_out,
                                       char *what, size_t what_bytes, struct dr_err *err);

/* ---- indexes.c ---- */
/* Appends the definitions of s->coll's indexes to `out`, as an array. */
DR_MUST enum dr_code mongodb_read_indexes(struct mongodb_store *s, bson_t *out, struct dr_err *err);
/* Copies s->coll's entry of listCollections and, unless `indexes_out` is NULL, its indexes. The
 * caller destroys both in any case. DR_STALE if the collection has just gone. */
DR_MUST enum dr_code mongodb_read_definition(struct mongodb_store *s, bson_t **listed_out,
                                             bson_t **indexes_out, struct dr_err *err);
/* The name and pattern of the shortest complete index that begins with the shard key, borrowed from
 * `indexes`; or NULL. */
const char *mongodb_find_key_index(const struct mongodb_coll *c, const bson_t *indexes,
                                   bson_t *key_out);
/* Prepares mongodb_append_key_hint for s->coll. Asks the server once per epoch. */
DR_MUST enum dr_code mongodb_key_hint_use(struct mongodb_store *s, struct dr_err *err);
/* Appends a hint for the index on the shard key, or on _id if s->coll is not sharded. */
void mongodb_append_key_hint(const struct mongodb_store *s, bson_t *to);

/* ---- restore_target.c ---- */
/* Sets batch->schema. */
DR_MUST enum dr_code mongodb_describe_batch(const struct mongodb_coll *c, struct dr_batch *batch,
                                            struct dr_err *err);
/* Like mongodb_coll_use, for the collection that takes the place of `ns` after --rename-table. */
DR_MUST enum dr_code mongodb_coll_use_renamed(struct mongodb_store *s, const char *ns,
                                              const json_t *fit, struct dr_err *err);

/* The document that has `skip` newer ones, with only `by` and _id. */
DR_MUST enum dr_code mongodb_newest_find_nth(struct mongodb_store *s, const bson_t *query,
                                             const char *by, uint64_t skip, bson_t **out,
                                             struct dr_err *err);

enum { MONGODB_FILES_MAX = 40000 }; /* their ids must fit into a stored job twice */
/* Appends up to MONGODB_FILES_MAX + 1 ids of files to the array `ids`. `ns` has files or chunks. */
DR_MUST enum dr_code mongodb_gridfs_read_ids(struct mongodb_store *s, const char *ns,
                                             const bson_t *query, bson_t *ids, struct dr_err *err);
bool mongodb_gridfs_find_file_id(const struct dr_item *item, bool is_chunk, bson_iter_t *out);
/* {field: {$in: [the ids of the items' files]}} */
bson_t *mongodb_gridfs_list_files(const char *field, const struct dr_item *item, uint64_t count,
                                  bool is_chunk);

/* What listCollections says of one name. */
struct mongodb_legal_entry {
    bool is_missing; /* false also if the login may not ask */
    bool is_view;
    bool has_collation;
    bool is_capped;
    bool has_expiry; /* a time series or a clustered collection */
    char uuid[MONGODB_UUID_TEXT_BYTES];
};
struct mongodb_legal_entry mongodb_legal_entry_of(const bson_t *listed);
DR_MUST enum dr_code mongodb_legal_look_up(struct mongodb_store *s, const char *database,
                                           const char *name, struct mongodb_legal_entry *out,
                                           struct dr_err *err);
/* Adds the number of documents that the command's pipeline gives as "n". Takes the command. */
DR_MUST enum dr_code mongodb_legal_add_result(struct mongodb_store *s, const char *database,
                                              bson_t *command, uint64_t *sum, struct dr_err *err);
/* Adds the number of matches. `collation` may be NULL. */
DR_MUST enum dr_code mongodb_legal_count(struct mongodb_store *s, const char *database,
                                         const char *name, const bson_t *query,
                                         const char *collation, uint64_t *sum, struct dr_err *err);
/* Sharded collections and time series are walked without their collation. Fails with `code` if that
 * changes what the query matches in s->coll. */
DR_MUST enum dr_code mongodb_legal_check_collation(struct mongodb_store *s,
                                                   const struct mongodb_legal_entry *e,
                                                   const bson_t *query, enum dr_code code,
                                                   struct dr_err *err);
DR_MUST enum dr_code mongodb_legal_query_of(const struct dr_legal_hold *hold, bson_t **out,
                                            struct dr_err *err);

/* `database` NULL: on the cluster. */
bool mongodb_login_may(const bson_t *login, const char *action, const char *database,
                       const char *collection);
bool mongodb_login_may_here(const struct mongodb_store *s, const bson_t *login, const char *action);
/* A server without access control accepts logins and lists their privileges, but allows all. */
bool mongodb_login_is_enforced(struct mongodb_store *s, const bson_t *login);
/* The reply of connectionStatus, which the caller destroys; NULL without a login. */
DR_MUST enum dr_code mongodb_read_login(struct mongodb_store *s, bson_t **out, struct dr_err *err);

/* ---- the operations ---- */
DR_MUST enum dr_code mongodb_survey(void *impl, const char *database,
                                    const struct dr_filter *filter, struct dr_survey *survey,
                                    struct dr_err *err);
DR_MUST enum dr_code mongodb_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                         struct dr_err *err);
DR_MUST enum dr_code mongodb_outline(void *impl, const char *database, json_t *tables,
                                     struct dr_err *err);
DR_MUST enum dr_code mongodb_health(void *impl, const char *node, struct dr_health *out,
                                    struct dr_err *err);
DR_MUST enum dr_code mongodb_count(void *impl, const struct dr_range *range, uint64_t *rows_out,
                                   struct dr_err *err);
DR_MUST enum dr_code mongodb_scan(void *impl, const struct dr_range *range,
                                  const struct dr_budget *budget, const struct dr_cursor *from,
                                  struct dr_batch *batch, struct dr_err *err);
void mongodb_live_close(struct mongodb_store *s);
bool mongodb_live_is_at(const struct mongodb_store *s, const struct dr_cursor *position);
DR_MUST enum dr_code mongodb_take(void *impl, const struct dr_range *range, struct dr_take *take,
                                  struct dr_err *err);
DR_MUST enum dr_code mongodb_erase(void *impl, const struct dr_range *range,
                                   const struct dr_batch *batch, struct dr_tally *tally,
                                   struct dr_err *err);
DR_MUST enum dr_code mongodb_probe(void *impl, const struct dr_range *range,
                                   const struct dr_batch *batch, struct dr_tally *tally,
                                   struct dr_err *err);
DR_MUST enum dr_code mongodb_restore(void *impl, const struct dr_range *range,
                                     const struct dr_batch *batch, struct dr_tally *tally,
                                     struct dr_err *err);
/* Runs a list of commands. Each is safe to repeat, and only empty collections and databases are
 * dropped. */
DR_MUST enum dr_code mongodb_command(void *impl, const char *node,
                                     const struct dr_store_command *first, struct dr_err *err);
DR_MUST enum dr_code mongodb_recreate(void *impl, const struct dr_store_command *first,
                                      const struct dr_recreate *how, struct dr_err *err);
DR_MUST enum dr_code mongodb_check_undo(void *impl, const struct dr_range *range,
                                        struct dr_undo_check *check, struct dr_err *err);
DR_MUST enum dr_code mongodb_identify(void *impl, const char *node, struct dr_store_identity *out,
                                      struct dr_err *err);
DR_MUST enum dr_code mongodb_publish(void *impl, const char *spec, const char *state,
                                     struct dr_err *err);

DR_DEFINE_AUTO(bson, bson_t *, bson_destroy)

/* For a document on the stack, which starts as BSON_INITIALIZER. */
#define dr_auto_document bson_destroy
