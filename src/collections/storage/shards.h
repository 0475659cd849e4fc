/* SPDX-License-Identifier: Apache-2.0 */
/* The points of the shards on this peer, in SQLite files or in a database. For collections/ only.
 */
#pragma once

#include <pthread.h>

#include "base/clock.h"
#include "base/sqlite.h"
#include "collections/catalog/catalog.h"
#include "obs/log.h"
#include "sql/db/sqldb.h"

/* The points of one shard: a table in the peer's store. A version is a hybrid clock: of two writes
 * of an id the one with the higher version stays, whatever order they come in; deletions are kept
 * for a while so that they win too. Every accepted write gets a higher `seq` than all that can be
 * seen, which is what a copy follows. */
struct shard_rows {
    const struct shard_ops *ops;
    struct shard_set *set;
    char uuid[DR_UUID_TEXT_BYTES];
    uint32_t shard_id;
    pthread_mutex_t lock; /* guards the next two; a write holds it from its guard to its end */
    bool is_open;
    void *own; /* the implementation's */
    /* Closed to readers, because a move is about to finish. Whoever sets it holds the shard. */
    atomic_bool is_closing;
    uint32_t refs; /* the next three: shards.lock */
    uint64_t used_at;
    struct shard_rows *next;
};
constexpr int SHARD_BUCKETS = 1024;
struct sql_pool;
struct journal;
struct shard_set {
    pthread_mutex_t lock;
    const struct shard_ops *ops;
    char *dir;               /* DIR/shards */
    char *store;             /* as others are told: no user, no password */
    struct sql_pool *pool;   /* NULL: files */
    struct journal *journal; /* NULL: every shard is synced by itself */
    struct dr_log *log;
    struct shard_rows *bucket[SHARD_BUCKETS];
    uint32_t count, open_max;
    uint64_t uses;
    dr_mono_ms complained_at;
};

constexpr int IDKEY_BYTES_MAX = 1 + DR_POINT_TEXT_BYTES_MAX;
/* An id as bytes in its order: numbers, UUIDs, texts. */
struct point_key {
    size_t len;
    uint8_t data[IDKEY_BYTES_MAX];
};
void dr_point_key_make(const struct dr_point_id *id, struct point_key *out);
json_t *dr_point_key_to_json(const uint8_t *data, size_t len); /* NULL if a text is not UTF-8 */

int dr_point_key_compare(const struct point_key *a, const struct point_key *b);

/* One write. */
struct point_op {
    struct dr_point_id id;
    const char *doc; /* {"payload"?, "vector"?} as text; NULL: delete */
    uint64_t version;
    json_t *owned_id; /* keeps id.text alive */
    char *owned_doc;
};
/* Ops as [[id, version, document], ...]. NULL if a text is not UTF-8. */
json_t *dr_point_ops_to_json(const struct point_op *op, size_t count);
/* The ops borrow from `list`. Free *out with dr_free, also after a failure. */
DR_MUST enum dr_code dr_point_ops_from_json(const json_t *list, struct point_op **out,
                                            struct dr_err *err);

struct point_row {
    const uint8_t *key; /* borrowed until the callback returns */
    size_t key_len;
    uint64_t hash, version;
    int64_t seq;
    const char *doc; /* NULL: deleted */
};
/* False ends the walk. */
typedef bool point_row_fn(void *arg, const struct point_row *row);

/* Where this peer's points are to be. */
struct shard_location {
    const char *dir;   /* DIR/cluster */
    const char *store; /* NULL or "sqlite:": files; else the URL of a database */
    uint64_t peer_id;
    struct dr_log *log;
};
/* DR_CONFLICT if this peer's points are elsewhere, or another peer's are there. An unreachable
 * database is not an error here; its shards fail until it answers. */
DR_MUST enum dr_code dr_shards_init(struct shard_set *s, const struct shard_location *location,
                                    struct dr_err *err);
void dr_shards_fini(struct shard_set *s);
/* The shard, its table made when `is_create`; else *out NULL when there is none. */
DR_MUST enum dr_code dr_shards_take(struct shard_set *s, const char *uuid, uint32_t shard_id,
                                    bool is_create, struct shard_rows **out, struct dr_err *err);
void dr_shards_give(struct shard_set *s, struct shard_rows *r); /* accepts NULL */
/* Remove the table for good; nobody may need it any more. False: it is in use right now, or the
 * store does not answer. */
bool dr_shards_remove(struct shard_set *s, const char *uuid, uint32_t shard_id);
/* Where a shard is in the store that a peer has announced: what an application opens, and the table
 * in it. Both dr_free. */
void dr_shards_locate(const char *store, const char *uuid, uint32_t shard_id, char **store_out,
                      char **table_out);
/* Checks that the write is still valid. It runs under the shard's lock, so nothing changes before
 * the write. Anything but DR_OK is the outcome. */
typedef enum dr_code shard_guard_fn(void *arg, struct dr_err *err);
struct staged_write {
    struct shard_rows *rows; /* held until the commit, so that it cannot be removed */
    const struct point_op *op;
    size_t count;
    uint64_t winner; /* set by the write: the highest stored version that beat an op, or 0 */
};
/* Writes the ops. They are durable only after dr_shards_commit. */
DR_MUST enum dr_code dr_shard_stage(struct staged_write *w, shard_guard_fn *guard, void *arg,
                                    struct dr_err *err);
/* For the stores: `op` has met a row with this version. */
void dr_shard_note_stored(struct staged_write *w, const struct point_op *op, uint64_t version);
DR_MUST enum dr_code dr_shards_commit(struct shard_set *s, const struct staged_write *write,
                                      uint32_t count, struct dr_err *err);
/* Live points from `from` (NULL: the first) in the order of ids. */
DR_MUST enum dr_code dr_shard_walk(struct shard_rows *r, const struct point_key *from,
                                   point_row_fn *fn, void *arg, struct dr_err *err);
/* Rows written after `seq`, deletions too, in that order. */
DR_MUST enum dr_code dr_shard_walk_after(struct shard_rows *r, int64_t seq, point_row_fn *fn,
                                         void *arg, struct dr_err *err);
DR_MUST enum dr_code dr_shard_get(struct shard_rows *r, const struct point_key *key,
                                  point_row_fn *fn, void *arg, struct dr_err *err);
/* At most `limit` rows after `after` in the order of ids, deletions too, without documents. */
DR_MUST enum dr_code dr_shard_versions(struct shard_rows *r, const struct point_key *after,
                                       uint32_t limit, point_row_fn *fn, void *arg,
                                       struct dr_err *err);
/* Counts the live points that this ring assigns to the shard. */
DR_MUST enum dr_code dr_shard_count(struct shard_rows *r, const struct dr_ring *ring, uint64_t *out,
                                    struct dr_err *err);
/* Drop rows that this ring gives to another shard, and expired tombstones. A no-op
 * when the table is clean for the ring already. */
DR_MUST enum dr_code dr_shard_clean(struct shard_rows *r, const struct dr_key_ring *ring,
                                    struct dr_err *err);

/* --- what a kind of store does for a shard; shards.c does the rest --- */
enum shard_ask {
    SHARD_ONE,      /* the row with this key */
    SHARD_LIVE,     /* live rows from this key on, by key */
    SHARD_AFTER,    /* rows written after `seq`, by seq */
    SHARD_HASHES,   /* live rows after this key, by key, at most `limit`; their doc may be NULL */
    SHARD_VERSIONS, /* the same, with deletions */
};
struct shard_query {
    enum shard_ask ask;
    struct point_key key;
    int64_t seq;
    uint32_t limit;
};
struct shard_ops {
    /* With the shard's lock. open sets is_open when there is a table or may be one made; remove
     * leaves it closed. */
    enum dr_code (*open)(struct shard_rows *r, bool is_create, struct dr_err *err);
    void (*close)(struct shard_rows *r);
    enum dr_code (*remove)(struct shard_rows *r, struct dr_err *err);
    /* All or nothing. DR_UNKNOWN: it may have happened. */
    enum dr_code (*write)(struct staged_write *w, struct dr_err *err);
    /* Without the lock. `sync` makes earlier writes durable; NULL if `write` does that itself. */
    enum dr_code (*sync)(struct shard_rows *r, struct dr_err *err);
    enum dr_code (*read)(struct shard_rows *r, const struct shard_query *q, point_row_fn *fn,
                         void *arg, struct dr_err *err);
    enum dr_code (*forget)(struct shard_rows *r, const struct point_key *key, uint32_t count,
                           struct dr_err *err);
    /* The ring it was last cleaned for, -1: none; set_ring drops deletions before that version. */
    enum dr_code (*get_ring)(struct shard_rows *r, int64_t *out, struct dr_err *err);
    enum dr_code (*set_ring)(struct shard_rows *r, int64_t ring, int64_t before,
                             struct dr_err *err);
};
const struct shard_ops *dr_shard_file_ops(void);
const struct shard_ops *dr_shard_sql_ops(void);

/* journal.c. The functions that take a journal accept NULL. */
/* Replays what a crash left in `dir`. The caller must hold the folder's lock. */
DR_MUST enum dr_code dr_journal_open(struct shard_set *s, const char *dir, struct dr_err *err);
void dr_journal_close(struct journal *j);
/* True: the writes are durable. False: the caller has to sync their shards. */
bool dr_journal_append(struct journal *j, const struct staged_write *write, uint32_t count);
/* Call before rows of the shard are dropped, or a replay would bring them back. */
DR_MUST enum dr_code dr_journal_release(struct journal *j, const struct shard_rows *r,
                                        struct dr_err *err);
void dr_journal_trim(struct journal *j); /* empties it when it is large or old; blocks */

/* shard_sql_pool.c: connections to the peer's database, lent for one call each. */
enum dr_code dr_sql_pool_create(const struct shard_location *location, struct sql_pool **out,
                                struct dr_err *err);
void dr_sql_pool_destroy(struct sql_pool *p); /* accepts NULL */
enum dr_code dr_sql_pool_lend(struct sql_pool *p, struct dr_sqldb **out, struct dr_err *err);
void dr_sql_pool_take_back(struct sql_pool *p, struct dr_sqldb *db); /* accepts NULL */
enum dr_dialect dr_sql_pool_dialect(const struct sql_pool *p);
/* The URL without credentials (dr_free). */
char *dr_sql_pool_show(const struct sql_pool *p);
bool dr_sql_pool_is_used(const char *dir); /* have this peer's points been put into a database? */
/* The name of a shard's table. */
constexpr size_t SHARD_TABLE_BYTES = 64;
void dr_shard_table_name(const char *uuid, uint32_t shard_id, char buf[SHARD_TABLE_BYTES]);
