/* SPDX-License-Identifier: Apache-2.0 */
/* What survey, health and the status documents share. */
#pragma once

#include "adapters/mongodb/mongodb_private.h"

/* ---- small readers (bson_read.c) ---- */
const char *mongodb_text(const bson_t *doc, const char *path); /* "" when it is not there */
bool mongodb_is_true(const bson_t *doc, const char *path);     /* dotted path, true or not 0 */
bool mongodb_number(const bson_t *doc, const char *path, double *out); /* dotted path */
bool mongodb_document(const bson_t *doc, const char *path,
                      bson_t *out); /* borrowed, arrays as well */
/* Starts iterating over the array or document at `path`; false when there is none. */
bool mongodb_list(const bson_t *doc, const char *path, bson_iter_t *out);
bool mongodb_next_document(bson_iter_t *it, bson_t *out); /* borrowed; skips other values */
/* The length of the first part of a dotted path that holds an array; 0 if none does. */
size_t mongodb_array_prefix(const bson_t *doc, const char *path);
/* Prints a UUID in hexadecimal and returns `to`; NULL for any other value. */
const char *mongodb_uuid_text(const bson_value_t *value, char to[MONGODB_UUID_TEXT_BYTES]);

/* ---- command.c ---- */
const char *mongodb_command_name(const bson_t *command);
/* Runs a command of the server. An error that says the work is already done counts as success. */
DR_MUST enum dr_code mongodb_run_command(struct mongodb_store *s, const char *database,
                                         const bson_t *given, struct dr_err *err);
/* The same, also for the commands that drover carries out itself. */
DR_MUST enum dr_code mongodb_dispatch(struct mongodb_store *s, const char *database,
                                      const bson_t *command, struct dr_err *err);
/* Asks the router about s->coll, so orphans do not count. */
DR_MUST enum dr_code mongodb_is_empty(struct mongodb_store *s, bool *is_empty_out,
                                      struct dr_err *err);

/* ---- privileges.c: about s->coll, unless a database is named ---- */
DR_MUST enum dr_code mongodb_may_bypass_validation(struct mongodb_store *s, bool *may_out,
                                                   struct dr_err *err);
DR_MUST enum dr_code mongodb_may_drop_database(struct mongodb_store *s, const char *database,
                                               bool *may_out, struct dr_err *err);
DR_MUST enum dr_code mongodb_check_may_insert(struct mongodb_store *s, struct dr_err *err);
/* The validator of an entry of listCollections, if it refuses inserts. */
bool mongodb_active_validator(const bson_t *listed, bson_t *out);

/* ---- orphans.c ---- */
/* Counts the orphans of s->coll, which is sharded, on all shards. */
DR_MUST enum dr_code mongodb_count_orphans(struct mongodb_store *s, uint64_t *count_out,
                                           struct dr_err *err);
/* DR_OK when no shard has any; DR_BRAKED while a shard has yet to delete them. */
DR_MUST enum dr_code mongodb_remove_orphans(struct mongodb_store *s, const char *ns,
                                            struct dr_err *err);

/* ---- placement.c ---- */
/* Does the command's "min" have exactly the fields of the collection's shard key? */
bool mongodb_is_bound_of(const struct mongodb_coll *c, const bson_t *command);
/* Carries out {moveRange, min, max, toShard} on s->coll. */
DR_MUST enum dr_code mongodb_place_range(struct mongodb_store *s, const bson_t *command,
                                         struct dr_err *err);

/* ---- moving.c ---- */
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

/* ---- health.c ---- */
/* Has mongodb_health also watch the other shards that hold the range. DR_BRAKED if one is in
 * trouble. */
DR_MUST enum dr_code mongodb_watch(struct mongodb_store *s, const struct dr_range *r,
                                   struct dr_err *err);
/* Reads the shard's health into *out, or the error into why_unreadable. Never fails. */
void mongodb_shard_health(struct mongodb_store *s, struct mongodb_shard *shard,
                          struct dr_health *out);

/* ---- survey_filter.c ---- */
struct mongodb_use {
    enum { MONGODB_USE_RANGE, MONGODB_USE_HASHED, MONGODB_USE_INDEXED, MONGODB_USE_SCAN } use;
    char why[256];
    char index[MONGODB_NAME_BYTES]; /* "": none */
    bool has_index;
    bool depends_on_collation; /* a walk, which compares bytes, would select other documents */
    uint64_t matched;
    uint64_t sampled, hits; /* what `matched` is estimated from; 0 and 0 if it was counted */
    uint64_t at_least;      /* the low end of that estimate */
};
struct mongodb_count_request {
    const bson_t *query;
    const bson_t *indexes; /* as listIndexes gives them, in one document */
    bool has_collation;
    bool may_scan; /* the job is known to accept that all documents are read */
    uint64_t total;
};
const char *mongodb_use_name(const struct mongodb_use *u);
/* Chooses how to find the matching documents of s->coll, and counts them. */
DR_MUST enum dr_code mongodb_use_choose(struct mongodb_store *s,
                                        const struct mongodb_count_request *request,
                                        struct mongodb_use *out, struct dr_err *err);
/* Whether the chunk may contain matching documents. True if unknown. */
bool mongodb_chunk_can_match(const struct mongodb_coll *c, const bson_t *query, bool has_collation,
                             const bson_t *chunk);

/* ---- survey_count.c ---- */
/* Adds the numbers to a strategy that is chosen. */
DR_MUST enum dr_code mongodb_count_matches(struct mongodb_store *s,
                                           const struct mongodb_count_request *request,
                                           struct mongodb_use *out, struct dr_err *err);
/* The server's total includes orphans, and is wrong after a crash. Sets *total to `matched` if the
 * collection has no more documents than that, and above it otherwise. */
DR_MUST enum dr_code mongodb_check_total(struct mongodb_store *s, uint64_t matched, uint64_t *total,
                                         struct dr_err *err);
/* Copies a document of s->coll that matches, or gives NULL. Unless `is_thorough`, a large
 * collection is searched only at both ends, in a sample, and briefly by an index. */
DR_MUST enum dr_code mongodb_find_match(struct mongodb_store *s, const bson_t *query,
                                        bool is_thorough, bson_t **out, struct dr_err *err);

/* ---- survey_fit.c ---- */
/* Fit a filter to s->coll. They set c->filter or c->filter_text, perhaps c->filter_error, and give
 * the query to count with, which the caller destroys. */
DR_MUST enum dr_code mongodb_fit_neutral(struct mongodb_store *s, const struct dr_filter *f,
                                         struct dr_arena *a, struct dr_collection *c,
                                         bson_t **query_out, struct dr_err *err);
DR_MUST enum dr_code mongodb_fit_native(struct mongodb_store *s, const json_t *filter,
                                        struct dr_arena *a, struct dr_collection *c,
                                        bson_t **query_out, struct dr_err *err);

/* ---- survey_text.c ---- */
enum { MONGODB_PLACED_CHUNKS_MAX = 50000 };
/* Commands that create s->coll again, a line each: options, indexes, shard key, and `with_layout`
 * also primary shard, chunks and zones. `listed` as listCollections gives it. Arena-owned. */
DR_MUST enum dr_code mongodb_create_text(struct mongodb_store *s, const bson_t *listed,
                                         const bson_t *indexes, bool with_layout,
                                         struct dr_arena *a, const char **out, struct dr_err *err);
bson_t *mongodb_no_balance_command(const char *ns);
/* Appends one word each for s->coll's options, its shard key and each of its indexes. */
void mongodb_print_fingerprints(const struct mongodb_coll *c, const bson_t *listed,
                                const bson_t *indexes, struct dr_str *out);

/* ---- survey_chunks.c ---- */
/* Which facts about a collection's chunks a survey needs. */
struct mongodb_chunk_request {
    const bson_t *query; /* only chunks that can match, when `is_pruned` */
    bool is_pruned;
    bool has_collation;
    bool wants_sizes; /* ask for each chunk's documents and bytes */
    bool is_patient;  /* however long that takes */
};
/* Fills chunk[] for s->coll, which is sharded. Unknown sizes are reported in `warnings`. */
DR_MUST enum dr_code mongodb_survey_chunks(struct mongodb_store *s,
                                           const struct mongodb_chunk_request *request,
                                           struct dr_arena *a, struct dr_collection *to,
                                           struct dr_warnings *warnings, struct dr_err *err);

/* ---- publish.c ---- */
/* Add to `out`, by collection, what the status documents call completed: {SHARD: time}. Nothing
 * when the request names no status database. */
DR_MUST enum dr_code mongodb_completed(struct mongodb_store *s, const char *spec, json_t *out,
                                       struct dr_err *err);

/* ---- conn.c ---- */
DR_MUST enum dr_code mongodb_connect(const char *uri, const char *what, mongoc_client_t **out,
                                     struct dr_err *err);
