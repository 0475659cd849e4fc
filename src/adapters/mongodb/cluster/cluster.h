/* SPDX-License-Identifier: Apache-2.0 */
/* What the cluster says about itself and about s->coll: layout, indexes, query plans, moves, write
 * concern and privileges. An `index` is an entry of listIndexes, and `indexes` is an array of
 * them.
 *
 * Facts it rests on (measured on a real 4.0 cluster): a chunk's bounds are index bounds and never
 * field values, so a range is walked by find with min, max and hint; config.chunks names its
 * collection by ns up to 4.x and by uuid from 5.0 on. */
#pragma once

#include "adapters/mongodb/connection/connection.h"

/* --- layout.c --------------------------------------------------------------------------------- */
/* Loads the collection's current metadata and epoch into s->coll. A missing collection has is_there
 * false. */
DR_MUST enum dr_code mongodb_coll_use(struct mongodb_store *s, const char *ns, struct dr_err *err);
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
/* Sets batch->schema. */
DR_MUST enum dr_code mongodb_describe_batch(const struct mongodb_coll *c, struct dr_batch *batch,
                                            struct dr_err *err);
/* Is the node a shard of this cluster? DR_NOT_FOUND otherwise. */
DR_MUST enum dr_code mongodb_node_use(struct mongodb_store *s, const char *node,
                                      struct dr_err *err);
/* May this kind of collection be changed document by document? DR_REFUSED, DR_UNSUPPORTED. */
DR_MUST enum dr_code mongodb_check_kind(const struct mongodb_store *s, const struct mongodb_coll *c,
                                        struct dr_err *err);

/* --- indexes.c -------------------------------------------------------------------------------- */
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
/* That of s->coll, or NULL. A sharded collection is always compared exactly, and so has none. */
DR_MUST enum dr_code mongodb_read_collation(struct mongodb_store *s, bson_t **out,
                                            struct dr_err *err);

/* --- explain.c -------------------------------------------------------------------------------- */
/* What the winning plans of all shards have in common. */
struct mongodb_explained {
    char index[MONGODB_NAME_BYTES];
    unsigned indexes; /* different names seen */
    bool has_scan;
    bool has_sort;        /* in memory */
    bool has_open_bounds; /* on the index's first field */
};

/* `hint` and `sort` may be NULL. If the server takes long to choose, no plan is reported. */
DR_MUST enum dr_code mongodb_explain(struct mongodb_store *s, const bson_t *query, const char *hint,
                                     const bson_t *sort, struct mongodb_explained *out,
                                     struct dr_err *err);
/* Whether the plan reads only a part of one index. */
bool mongodb_is_narrowed(const struct mongodb_explained *f);
/* Not hidden, and without a text, geo, hashed or wildcard part. */
bool mongodb_index_is_ordered(const bson_t *index);
/* Sparse or partial. */
bool mongodb_index_has_holes(const bson_t *index);
/* "_id_" also finds a clustered index, whatever its name. *out is borrowed. */
bool mongodb_index_by_name(const bson_t *indexes, const char *name, bson_t *out);
/* Whether a part of the index holds all matches. */
DR_MUST enum dr_code mongodb_index_narrows(struct mongodb_store *s, const bson_t *query,
                                           const bson_t *index, bool *does_out, struct dr_err *err);
/* Whether an index with holes holds all matches. */
DR_MUST enum dr_code mongodb_index_covers(struct mongodb_store *s, const bson_t *query,
                                          const bson_t *index, bool *does_out, struct dr_err *err);

struct mongodb_choice {
    const char *index; /* borrowed from `indexes`; NULL: none serves */
    char why[160];
};

DR_MUST enum dr_code mongodb_index_choose(struct mongodb_store *s, const bson_t *query,
                                          const bson_t *indexes, struct mongodb_choice *out,
                                          struct dr_err *err);

/* --- moving.c --------------------------------------------------------------------------------- */
/* Is a chunk of this collection (NULL: of any) moving? A missing right is DR_DENIED, never "no".
 * `what` describes the move. */
DR_MUST enum dr_code mongodb_is_moving(struct mongodb_store *s, const char *ns, bool *is_moving_out,
                                       char *what, size_t what_bytes, struct dr_err *err);

struct mongodb_move {
    const char *ns;   /* "": unknown */
    const char *from; /* shard, "": unknown */
    const char *to;
    const char *by; /* where it was seen: "config.migrations" ... */
};

/* Calls `take` for each running migration. `note` says so if currentOp was not permitted. */
DR_MUST enum dr_code mongodb_each_move(
    struct mongodb_store *s,
    enum dr_code (*take)(void *arg, const struct mongodb_move *move, struct dr_err *err), void *arg,
    char *note, size_t note_bytes, struct dr_err *err);
void mongodb_move_print(const struct mongodb_move *move, char *to, size_t to_bytes);

/* --- concern.c -------------------------------------------------------------------------------- */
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

/* --- privileges.c ----------------------------------------------------------------------------- */
/* These are about s->coll, unless a database is named. */

/* `database` NULL: on the cluster. */
bool mongodb_login_may(const bson_t *login, const char *action, const char *database,
                       const char *collection);
bool mongodb_login_may_here(const struct mongodb_store *s, const bson_t *login, const char *action);
/* A server without access control accepts logins and lists their privileges, but allows all. */
bool mongodb_login_is_enforced(struct mongodb_store *s, const bson_t *login);
/* The reply of connectionStatus, which the caller destroys; NULL without a login. */
DR_MUST enum dr_code mongodb_read_login(struct mongodb_store *s, bson_t **out, struct dr_err *err);
DR_MUST enum dr_code mongodb_may_bypass_validation(struct mongodb_store *s, bool *may_out,
                                                   struct dr_err *err);
DR_MUST enum dr_code mongodb_may_drop_database(struct mongodb_store *s, const char *database,
                                               bool *may_out, struct dr_err *err);
DR_MUST enum dr_code mongodb_check_may_insert(struct mongodb_store *s, struct dr_err *err);
/* The validator of an entry of listCollections, if it refuses inserts. */
bool mongodb_active_validator(const bson_t *listed, bson_t *out);
/* Whether an insert should bypass validation. A document may be older than the validator, and
 * Queryable Encryption takes its own field __safeContent__ only that way. */
bool mongodb_may_validate(const bson_t *listed);
/* A query for the documents that need the bypass, which the caller destroys; or NULL. */
bson_t *mongodb_match_invalid(const bson_t *listed);
