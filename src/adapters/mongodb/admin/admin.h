/* SPDX-License-Identifier: Apache-2.0 */
/* Commands on collections, chunks and databases, and the status documents. */
#pragma once

#include "adapters/mongodb/connection/connection.h"

/* --- command.c -------------------------------------------------------------------------------- */
/* Runs a list of commands. Each is safe to repeat, and only empty collections and databases are
 * dropped. */
DR_MUST enum dr_code mongodb_command(void *impl, const char *node,
                                     const struct dr_store_command *first, struct dr_err *err);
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

/* --- placement.c ------------------------------------------------------------------------------ */
/* Does the command's "min" have exactly the fields of the collection's shard key? */
bool mongodb_is_bound_of(const struct mongodb_coll *c, const bson_t *command);
/* Carries out {moveRange, min, max, toShard} on s->coll. */
DR_MUST enum dr_code mongodb_place_range(struct mongodb_store *s, const bson_t *command,
                                         struct dr_err *err);

/* --- orphans.c -------------------------------------------------------------------------------- */
/* Counts the orphans of s->coll, which is sharded, on all shards. */
DR_MUST enum dr_code mongodb_count_orphans(struct mongodb_store *s, uint64_t *count_out,
                                           struct dr_err *err);
/* DR_OK when no shard has any; DR_BRAKED while a shard has yet to delete them. */
DR_MUST enum dr_code mongodb_remove_orphans(struct mongodb_store *s, const char *ns,
                                            struct dr_err *err);

/* --- create_text.c ---------------------------------------------------------------------------- */
constexpr int MONGODB_PLACED_CHUNKS_MAX = 50000;

/* Commands that create s->coll again, a line each: options, indexes, shard key, and `with_layout`
 * also primary shard, chunks and zones. `listed` as listCollections gives it. Arena-owned. */
DR_MUST enum dr_code mongodb_create_text(struct mongodb_store *s, const bson_t *listed,
                                         const bson_t *indexes, bool with_layout,
                                         struct dr_arena *a, const char **out, struct dr_err *err);
bson_t *mongodb_no_balance_command(const char *ns);
/* Appends one word each for s->coll's options, its shard key and each of its indexes. */
void mongodb_print_fingerprints(const struct mongodb_coll *c, const bson_t *listed,
                                const bson_t *indexes, struct dr_str *out);

/* --- publish.c -------------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_publish(void *impl, const char *spec, const char *state,
                                     struct dr_err *err);
/* Add to `out`, by collection, what the status documents call completed: {SHARD: time}. Nothing
 * when the request names no status database. */
DR_MUST enum dr_code mongodb_completed(struct mongodb_store *s, const char *spec, json_t *out,
                                       struct dr_err *err);
