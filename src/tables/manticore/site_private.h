/* SPDX-License-Identifier: Apache-2.0 */
/* A site is one table's record together with what its nodes have now. It lives for one command, in
 * one thread. */
#pragma once

#include "shard_admin/manticore_command.h"
#include "tables/catalog/record.h"
#include "tables/manticore/copies.h"

constexpr size_t SITE_NAME_BYTES = 112;
constexpr int SITE_SET_MAX = DR_SHARD_TARGETS_MAX + 1;

struct site_name {
    char text[SITE_NAME_BYTES];
};

struct site_node {
    const char *name, *url;
    bool is_down;
    struct dr_store *store;
    json_t *facts; /* NULL: it was not asked, or did not answer */
};

struct site_set {
    uint32_t count;
    struct site_node *node[SITE_SET_MAX];
};

/* What a recovery knows about the copy that it keeps. */
struct site_verdict {
    bool has_all_writes;
    bool merges;               /* it gets the rows that only other copies have */
    bool has_differing_member; /* copies that replicate have different counts */
};

struct manticore_site {
    const struct dr_catalog_port *catalog;
    struct dr_identity identity;
    json_t *record;
    struct site_name table; /* in lower case, as the nodes have it */
    size_t node_count, shard_count;
    struct site_node *node;
    struct site_node *
        *only; /* per shard: the one copy that wrappers use during a repair, or NULL */
    struct site_verdict *verdict; /* per shard */
    bool is_adopting;
};

/* --- site.c --- */

/* Takes the reference of `record`. Call site_fini also after a failure. */
DR_MUST enum dr_code site_init(struct manticore_site *s, const struct dr_catalog_port *catalog,
                               json_t *record, struct dr_err *err);
void site_fini(struct manticore_site *s);
void site_node_fini(struct site_node *n);
/* Lets one command of this data folder at a time change clusters. DR_BRAKED when it has to wait. */
DR_MUST enum dr_code site_lock(const struct dr_catalog_port *catalog, int *fd_out,
                               struct dr_err *err);
/* Reads a node's facts anew, which frees what was borrowed from the old ones. */
DR_MUST enum dr_code site_look(struct manticore_site *s, struct site_node *n, struct dr_err *err);
/* The same for all nodes that are not down, once they have no cluster statement running. */
DR_MUST enum dr_code site_look_all(struct manticore_site *s, struct dr_err *err);
DR_MUST enum dr_code site_refresh(struct manticore_site *s,
                                  struct dr_err *err); /* those that have facts */
DR_MUST enum dr_code site_ask(struct site_node *n, const char *key, const char *table, json_t **out,
                              struct dr_err *err);
DR_MUST enum dr_code site_send_command(struct site_node *n, const struct dr_manticore_command *c,
                                       struct dr_err *err);
#define site_send(n, err, ...)                                                                     \
    site_send_command(n, &(struct dr_manticore_command){__VA_ARGS__}, err)

struct site_name site_shard(const struct manticore_site *s, size_t shard); /* "system.users_s0" */
struct site_name site_notes_table(const char *table);
const char *site_noted(const struct manticore_site *s, const struct site_node *n,
                       const char *key); /* or "" */
DR_MUST enum dr_code site_note(const struct manticore_site *s, struct site_node *n, const char *key,
                               const char *value, struct dr_err *err);
bool site_is_in_state(const struct manticore_site *s, const char *state);
bool site_is_stored_by(const struct manticore_site *s, const struct dr_copies_command *c);
bool site_has_down(const struct manticore_site *s);
bool site_is_serving(const struct site_node *n); /* it answered and is not down */
bool site_has_copy(const struct manticore_site *s, const struct site_node *n, size_t shard);
const char *site_binary(const struct site_node *n);
struct site_node *site_find(const struct manticore_site *s, const char *name); /* or NULL */
struct site_set site_set_of(const struct manticore_site *s, const json_t *names);
struct site_set site_holders(const struct manticore_site *s, size_t shard);
bool site_set_has(const struct site_set *set, const struct site_node *n);
static inline size_t site_number_at(const json_t *shards, size_t i)
{
    return (size_t)json_integer_value(json_array_get(shards, i));
}

/* --- cluster.c --- */

struct site_name site_cluster_of(const struct manticore_site *s, const struct site_node *n,
                                 size_t shard);                          /* or "" */
const json_t *site_cluster(const struct site_node *n, const char *name); /* its state, or NULL */
struct site_name site_cluster_prefix(const struct manticore_site *s); /* of this catalog's names */
bool site_has_status(const json_t *cluster, const char *status);
/* Whether two nodes' states of a cluster are both primary, with the same members. */
bool site_is_one_component(const json_t *a, const json_t *b);
/* Whether the copies are in sync, or will be once one of them has caught up. */
bool site_in_one_cluster(const struct manticore_site *s, const struct site_node *a,
                         const struct site_node *b, size_t shard);
/* DR_BUSY while a node that has restarted may still lack writes to the shard. */
DR_MUST enum dr_code site_need_caught_up(const struct manticore_site *s, const struct site_node *n,
                                         size_t shard, struct dr_err *err);
/* Whether a write to either copy reaches the other. */
bool site_in_sync(const struct manticore_site *s, const struct site_node *a,
                  const struct site_node *b, size_t shard);
/* DR_CONFLICT if two of these copies are in sync, but have different numbers of rows. Manticore's
 * own transfer to a node that rejoins can leave them so. */
DR_MUST enum dr_code site_compare_counts(const struct manticore_site *s, const struct site_set *set,
                                         size_t shard, struct dr_err *err);
/* False for a member that has failed to start or is in the minority. */
bool site_has_all_writes(const json_t *cluster);
/* Whether the cluster's view has a member that did not answer. */
bool site_misses_member(const struct manticore_site *s, const struct site_node *n,
                        const char *cluster);
/* Makes the cluster primary on this node if that is safe, else DR_BUSY. */
DR_MUST enum dr_code site_need_quorum(struct manticore_site *s, struct site_node *n,
                                      const char *cluster, struct dr_err *err);
/* Takes a shard out of its cluster. Only this node's copy may be in use. */
DR_MUST enum dr_code site_detach(struct manticore_site *s, struct site_node *n, size_t shard,
                                 struct dr_err *err);
/* DELETE CLUSTER or EXIT CLUSTER, with the files. */
DR_MUST enum dr_code site_end_cluster(struct manticore_site *s, struct site_node *n,
                                      enum dr_manticore_verb verb, const char *cluster,
                                      struct dr_err *err);
/* Deletes the empty clusters that this catalog made, or that `names` lists. */
DR_MUST enum dr_code site_prune(struct manticore_site *s, const json_t *names, struct dr_err *err);

/* --- transfer.c --- */

/* Puts the shards into a cluster of exactly `members`, whose copies are replaced by the source's.
 */
DR_MUST enum dr_code site_replicate(struct manticore_site *s, const json_t *shards,
                                    struct site_node *source, const struct site_set *members,
                                    uint64_t fence_ms, struct dr_err *err);

/* --- route.c --- */

const json_t *site_wrapper(const struct manticore_site *s,
                           const struct site_node *n); /* its parts, or NULL */
/* The nodes to which the wrapper on `n` sends a shard. *others_out counts further addresses. */
struct site_set site_routed(const struct manticore_site *s, const struct site_node *n, size_t shard,
                            uint32_t *others_out);
const char *site_altered_columns(const struct manticore_site *s); /* "" before any `table exec` */
/* Waits for the statements on the table that are running now. */
DR_MUST enum dr_code site_wait_unused(struct manticore_site *s, struct dr_err *err);
/* Makes the table read-only, and waits for the writes that are running. */
DR_MUST enum dr_code site_refuse_writes(struct manticore_site *s, struct dr_err *err);
/* Ends that on every node that answers. It leaves inner wrappers, which site_route drops. */
DR_MUST enum dr_code site_accept_writes(struct manticore_site *s, struct dr_err *err);
bool site_has_inner_wrapper(const struct manticore_site *s, const struct site_node *n);
DR_MUST enum dr_code site_withdraw(const struct manticore_site *s, struct site_node *n,
                                   struct dr_err *err);
/* Points the wrappers at the holders, and waits for statements that use the old ones. */
DR_MUST enum dr_code site_route(struct manticore_site *s, bool adds_missing, struct dr_err *err);

/* --- diagnose.c --- */

#define SITE_ASIDE "_aside_" /* in the name of a table of rows that differed between copies */

struct site_name site_aside(const struct manticore_site *s, size_t shard); /* a new such name */
void site_list_aside(const struct manticore_site *s, const struct site_node *n, json_t *aside);
/* A site with the facts in `nodes`. DR_UNSUPPORTED for a table of another engine. */
DR_MUST enum dr_code site_init_seen(struct manticore_site *s, const struct dr_catalog_port *catalog,
                                    const json_t *record, const json_t *nodes);
/* Both return a few words, or NULL when nothing is wrong. */
const char *site_flaw(const struct manticore_site *s, const struct site_node *n, size_t shard);
const char *site_wrapper_flaw(const struct manticore_site *s, const struct site_node *n);
void site_add_failure(json_t *failed, const struct manticore_site *s, const struct dr_err *why);
typedef enum dr_code (*site_mend_fn)(struct manticore_site *s, struct site_node *n, json_t *done,
                                     struct dr_err *err);
/* Calls `mend` for each node of each table. A failure goes into `failed` and stops nothing. */
void site_mend_nodes(const struct dr_catalog_port *catalog, const json_t *records,
                     const json_t *nodes, site_mend_fn mend, json_t *done, json_t *failed);

/* --- fence.c --- */

/* The key of a node's note that its copy may have writes that reached no other holder. */
struct site_name site_stray_key(size_t shard);
/* Writes these notes on a node that has returned, withdraws its wrapper, and reads its facts. */
DR_MUST enum dr_code site_fence(struct manticore_site *s, struct site_node *n, struct dr_err *err);
/* The same without a site. `name` is NULL if the node at `url` has left the record. */
DR_MUST enum dr_code site_fence_table(const struct dr_catalog_port *catalog, const json_t *record,
                                      const char *name, const char *url, struct dr_err *err);

/* --- choose.c --- */

/* The key of the note on the chosen copy that lets the next recovery finish a merge. */
struct site_name site_merge_key(size_t shard);
/* Sets s->only[shard]. `keep` is as in dr_health_recover. DR_CONFLICT if a person has to choose. */
DR_MUST enum dr_code site_choose_copy(struct manticore_site *s, size_t shard, const char *keep,
                                      struct site_verdict *out, struct dr_err *err);

/* --- tidy.c and alter.c: commands --- */

typedef enum dr_code site_command_fn(struct manticore_site *s, const struct dr_copies_command *c,
                                     struct dr_err *err);
site_command_fn site_claim, site_drop, site_tidy, site_notice, site_down, site_up, site_evict,
    site_alter;
/* Saves on `keeper` the rows that differ on `n`. */
DR_MUST enum dr_code site_set_aside(const struct manticore_site *s, struct site_node *keeper,
                                    const struct site_node *n, size_t shard, struct dr_err *err);
/* Drops the copy on `n`, which has left its cluster and is not in use. */
DR_MUST enum dr_code site_drop_old(struct manticore_site *s, const struct site_node *keeper,
                                   struct site_node *n, size_t shard, struct dr_err *err);
/* Drops the node's copy, unless it is a holder's or no holder answers with one. */
DR_MUST enum dr_code site_drop_spare(struct manticore_site *s, struct site_node *n, size_t shard,
                                     struct dr_err *err);
/* The record that lists a shard ("system.users_s0") and the shard's entry in it, or NULL. */
const json_t *site_record_of(const json_t *records, const char *shard, const json_t **entry_out);
