/* SPDX-License-Identifier: Apache-2.0 */
/* A site is one table's record together with what its nodes have now. It lives for one command, in
 * one thread. */
#ifndef DR_TABLES_MANTICORE_SITE_PRIVATE_H
#define DR_TABLES_MANTICORE_SITE_PRIVATE_H

#include "store/manticore_command.h"
#include "tables/manticore/copies.h"
#include "tables/record.h"

enum { MS_NAME_BYTES = 112, MS_SET_MAX = DR_SHARD_TARGETS_MAX + 1 };

struct ms_name {
    char text[MS_NAME_BYTES];
};

struct ms_node {
    const char *name, *url;
    bool is_down;
    struct dr_store *store;
    json_t *facts; /* NULL: it was not asked, or did not answer */
};

struct ms_set {
    uint32_t count;
    struct ms_node *node[MS_SET_MAX];
};

struct ms_site {
    const struct dr_catalog_port *catalog;
    struct dr_identity identity;
    json_t *record;
    struct ms_name table; /* in lower case, as the nodes have it */
    size_t node_count, shard_count;
    struct ms_node *node;
    struct ms_node **only; /* per shard: the one copy that wrappers use during a repair, or NULL */
    bool is_adopting;
};

/* --- site.c --- */

/* Takes the reference of `record`. Call ms_fini also after a failure. */
DR_MUST enum dr_code ms_init(struct ms_site *s, const struct dr_catalog_port *catalog,
                             json_t *record, struct dr_err *err);
void ms_fini(struct ms_site *s);
void ms_node_fini(struct ms_node *n);
/* Lets one command of this data folder at a time change clusters. DR_BRAKED when it has to wait. */
DR_MUST enum dr_code ms_lock(const struct dr_catalog_port *catalog, int *fd_out,
                             struct dr_err *err);
/* Reads a node's facts anew, which frees what was borrowed from the old ones. */
DR_MUST enum dr_code ms_look(struct ms_site *s, struct ms_node *n, struct dr_err *err);
/* The same for all nodes that are not down, once they have no cluster statement running. */
DR_MUST enum dr_code ms_look_all(struct ms_site *s, struct dr_err *err);
DR_MUST enum dr_code ms_refresh(struct ms_site *s, struct dr_err *err); /* those that have facts */
DR_MUST enum dr_code ms_ask(struct ms_node *n, const char *key, const char *table, json_t **out,
                            struct dr_err *err);
DR_MUST enum dr_code ms_send_command(struct ms_node *n, const struct dr_manticore_command *c,
                                     struct dr_err *err);
#define ms_send(n, err, ...) ms_send_command(n, &(struct dr_manticore_command){__VA_ARGS__}, err)

struct ms_name ms_shard(const struct ms_site *s, size_t shard); /* "system.users_s0" */
struct ms_name ms_notes_table(const char *table);
const char *ms_noted(const struct ms_site *s, const struct ms_node *n, const char *key); /* or "" */
DR_MUST enum dr_code ms_note(const struct ms_site *s, struct ms_node *n, const char *key,
                             const char *value, struct dr_err *err);
bool ms_is_in_state(const struct ms_site *s, const char *state);
bool ms_is_serving(const struct ms_node *n); /* it answered and is not down */
bool ms_has_copy(const struct ms_site *s, const struct ms_node *n, size_t shard);
const char *ms_binary(const struct ms_node *n);
struct ms_node *ms_find(const struct ms_site *s, const char *name); /* or NULL */
struct ms_set ms_set_of(const struct ms_site *s, const json_t *names);
struct ms_set ms_holders(const struct ms_site *s, size_t shard);
bool ms_set_has(const struct ms_set *set, const struct ms_node *n);
static inline size_t ms_number_at(const json_t *shards, size_t i)
{
    return (size_t)json_integer_value(json_array_get(shards, i));
}

/* --- cluster.c --- */

struct ms_name ms_cluster_of(const struct ms_site *s, const struct ms_node *n,
                             size_t shard);                          /* or "" */
const json_t *ms_cluster(const struct ms_node *n, const char *name); /* its state, or NULL */
struct ms_name ms_cluster_prefix(const struct ms_site *s);           /* of this catalog's names */
bool ms_has_status(const json_t *cluster, const char *status);
size_t ms_count(const json_t *cluster, const char *list); /* "tables" or "nodes_view" */
/* Whether two nodes' states of a cluster are both primary, with the same members. */
bool ms_is_one_component(const json_t *a, const json_t *b);
/* Whether the copies are in sync, or will be once one of them has caught up. */
bool ms_in_one_cluster(const struct ms_site *s, const struct ms_node *a, const struct ms_node *b,
                       size_t shard);
/* Whether a write to either copy reaches the other. */
bool ms_in_sync(const struct ms_site *s, const struct ms_node *a, const struct ms_node *b,
                size_t shard);
/* Whether the cluster's view has a member that did not answer. */
bool ms_misses_member(const struct ms_site *s, const struct ms_node *n, const char *cluster);
/* Makes the cluster primary on this node if that is safe, else DR_BUSY. */
DR_MUST enum dr_code ms_need_quorum(struct ms_site *s, struct ms_node *n, const char *cluster,
                                    struct dr_err *err);
/* Takes a shard out of its cluster. Only this node's copy may be in use. */
DR_MUST enum dr_code ms_detach(struct ms_site *s, struct ms_node *n, size_t shard,
                               struct dr_err *err);
/* DELETE CLUSTER or EXIT CLUSTER, with the files. */
DR_MUST enum dr_code ms_end_cluster(struct ms_site *s, struct ms_node *n,
                                    enum dr_manticore_verb verb, const char *cluster,
                                    struct dr_err *err);
/* Deletes the empty clusters that this catalog made, or that `names` lists. */
DR_MUST enum dr_code ms_prune(struct ms_site *s, const json_t *names, struct dr_err *err);

/* --- transfer.c --- */

/* Puts the shards into a cluster of exactly `members`, whose copies are replaced by the source's.
 */
DR_MUST enum dr_code ms_replicate(struct ms_site *s, const json_t *shards, struct ms_node *source,
                                  const struct ms_set *members, uint64_t fence_ms,
                                  struct dr_err *err);

/* --- route.c --- */

const json_t *ms_wrapper(const struct ms_site *s, const struct ms_node *n); /* its parts, or NULL */
/* The nodes to which the wrapper on `n` sends a shard. *others_out counts further addresses. */
struct ms_set ms_routed(const struct ms_site *s, const struct ms_node *n, size_t shard,
                        uint32_t *others_out);
const char *ms_altered_columns(const struct ms_site *s); /* "" before any `table exec` */
/* Waits for the statements on the table that are running now. */
DR_MUST enum dr_code ms_wait_unused(struct ms_site *s, struct dr_err *err);
/* Makes the table read-only, and waits for the writes that are running. */
DR_MUST enum dr_code ms_refuse_writes(struct ms_site *s, struct dr_err *err);
/* Ends that on every node that answers. It leaves inner wrappers, which ms_route drops. */
DR_MUST enum dr_code ms_accept_writes(struct ms_site *s, struct dr_err *err);
bool ms_has_inner_wrapper(const struct ms_site *s, const struct ms_node *n);
DR_MUST enum dr_code ms_withdraw(const struct ms_site *s, struct ms_node *n, struct dr_err *err);
/* Points the wrappers at the holders, and waits for statements that use the old ones. */
DR_MUST enum dr_code ms_route(struct ms_site *s, bool adds_missing, struct dr_err *err);

/* --- diagnose.c --- */

#define MS_ASIDE "_aside_" /* in the name of a table of rows that differed between copies */

struct ms_name ms_aside(const struct ms_site *s, size_t shard); /* a new such name */
/* A site with the facts in `nodes`. DR_UNSUPPORTED for a table of another engine. */
DR_MUST enum dr_code ms_init_seen(struct ms_site *s, const struct dr_catalog_port *catalog,
                                  const json_t *record, const json_t *nodes);
/* Both return a few words, or NULL when nothing is wrong. */
const char *ms_flaw(const struct ms_site *s, const struct ms_node *n, size_t shard);
const char *ms_wrapper_flaw(const struct ms_site *s, const struct ms_node *n);
void ms_add_failure(json_t *failed, const struct ms_site *s, const struct dr_err *why);
typedef enum dr_code (*ms_mend_fn)(struct ms_site *s, struct ms_node *n, json_t *done,
                                   struct dr_err *err);
/* Calls `mend` for each node of each table. A failure goes into `failed` and stops nothing. */
void ms_mend_nodes(const struct dr_catalog_port *catalog, const json_t *records,
                   const json_t *nodes, ms_mend_fn mend, json_t *done, json_t *failed);

/* --- fence.c --- */

/* The key of a node's note that its copy may have writes that reached no holder. */
struct ms_name ms_stray_key(size_t shard);
/* Writes these notes on a node that has returned, withdraws its wrapper, and reads its facts. */
DR_MUST enum dr_code ms_fence(struct ms_site *s, struct ms_node *n, struct dr_err *err);
/* The same without a site. `name` is NULL if the node at `url` has left the record. */
DR_MUST enum dr_code ms_fence_table(const struct dr_catalog_port *catalog, const json_t *record,
                                    const char *name, const char *url, struct dr_err *err);

/* --- lead.c --- */

/* Notes on the node which holders its copies go on without, and which have caught up. */
DR_MUST enum dr_code ms_note_leads(struct ms_site *s, struct ms_node *n, struct dr_err *err);
/* Whether, by these notes, another holder has gone on without the node. */
bool ms_is_behind(const struct ms_site *s, const struct ms_node *n, size_t shard);

/* --- tidy.c and alter.c: commands --- */

typedef enum dr_code ms_command_fn(struct ms_site *s, const struct dr_copies_command *c,
                                   struct dr_err *err);
ms_command_fn ms_claim, ms_drop, ms_tidy, ms_notice, ms_down, ms_up, ms_evict, ms_alter;
/* Drops the node's copy, unless it is a holder's or no holder answers with one. */
DR_MUST enum dr_code ms_drop_spare(struct ms_site *s, struct ms_node *n, size_t shard,
                                   struct dr_err *err);
/* The record that lists a shard ("system.users_s0") and the shard's entry in it, or NULL. */
const json_t *ms_record_of(const json_t *records, const char *shard, const json_t **entry_out);

#endif
