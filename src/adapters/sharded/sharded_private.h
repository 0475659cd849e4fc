/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the files of the adapter. A handle belongs to one thread. */
#pragma once

#include "adapters/sharded/sharded_store.h"
#include "sql/db/sqldb.h"
#include "store/legal_hold.h"

struct sharded_node {
    struct sharded_node *next;
    char *url;
    struct dr_store *store;
    struct dr_sqldb *db; /* for deleting by key */
};

struct sharded_store {
    struct sharded_node *nodes;
    const struct sharded_node *last_node; /* the one that was opened last; only to compare */
    struct dr_arena *arena;               /* of the present call */
    const char *table;                    /* in the arena */
    json_t *map;                          /* as of the present or the last call */
    struct dr_legal_holds *holds;         /* NULL until there are any */
    const struct dr_sqldb_guards *guards; /* for each node; or NULL */
    uint32_t shard;                       /* the one that was scanned last */
};

/* One copy of a shard. Valid during a call. */
struct sharded_copy {
    struct sharded_node *node;
    const char *schema, *table;
    struct dr_range range; /* for the node's own adapter */
};

/* ---- nodes.c ---- */
DR_MUST enum dr_code sharded_guard(void *impl, const struct dr_sqldb_guards *guards,
                                   struct dr_err *err);
/* Reads the map of "main.TABLE". Every call begins with this, and ends with sharded_end. */
DR_MUST enum dr_code sharded_begin(struct sharded_store *s, const char *collection,
                                   struct dr_err *err);
/* Turns a failure into DR_BUSY if a move may have caused it. */
DR_MUST enum dr_code sharded_end(struct sharded_store *s, enum dr_code rc, struct dr_err *err);
/* DR_BUSY if the map is no longer that of sharded_begin. */
DR_MUST enum dr_code sharded_check_map(const struct sharded_store *s, struct dr_err *err);
uint32_t sharded_count(const struct sharded_store *s);
uint32_t sharded_copies(const struct sharded_store *s, uint32_t shard);
const char *sharded_name(const struct sharded_store *s, uint32_t shard);
uint32_t sharded_route(const struct sharded_store *s, const struct dr_value *key);
/* Connects, and gives `range` (may be NULL) as it applies to that copy. */
DR_MUST enum dr_code sharded_open(struct sharded_store *s, uint32_t shard, uint32_t copy,
                                  const struct dr_range *range, struct sharded_copy *out,
                                  struct dr_err *err);
/* A job's text with the copy's table in place of the sharded one, in the arena. */
DR_MUST enum dr_code sharded_spec(struct sharded_store *s, const struct sharded_copy *c,
                                  const char *spec, const char **out, struct dr_err *err);
void sharded_disconnect(struct sharded_store *s);

/* ---- legal.c ---- */
extern const struct dr_legal_ops sharded_legal_ops;

/* ---- survey.c ---- */
DR_MUST enum dr_code sharded_survey(void *impl, const char *spec, struct dr_survey *survey,
                                    struct dr_err *err);
DR_MUST enum dr_code sharded_check_undo(void *impl, const struct dr_range *range,
                                        struct dr_undo_check *check, struct dr_err *err);

/* ---- walk.c ---- */
DR_MUST enum dr_code sharded_scan(void *impl, const struct dr_range *range,
                                  const struct dr_budget *budget, const struct dr_cursor *from,
                                  struct dr_batch *batch, struct dr_err *err);
DR_MUST enum dr_code sharded_count_rows(void *impl, const struct dr_range *range,
                                        uint64_t *rows_out, struct dr_err *err);
/* The shard that a batch was read from. False if the table has other shards now. */
bool sharded_origin(const struct sharded_store *s, const struct dr_batch *batch,
                    uint32_t *shard_out);

/* ---- change.c ---- */
DR_MUST enum dr_code sharded_erase(void *impl, const struct dr_range *range,
                                   const struct dr_batch *batch, struct dr_tally *tally,
                                   struct dr_err *err);
DR_MUST enum dr_code sharded_probe(void *impl, const struct dr_range *range,
                                   const struct dr_batch *batch, struct dr_tally *tally,
                                   struct dr_err *err);
DR_MUST enum dr_code sharded_restore(void *impl, const struct dr_range *range,
                                     const struct dr_batch *batch, struct dr_tally *tally,
                                     struct dr_err *err);
