/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share: the shape of a state, drafts of collections, the frame of an
 * operation. Frozen things are never written again and may be read from any thread. */
#pragma once

#include <stdatomic.h>

#include "collections/catalog/catalog.h"

constexpr int DR_PROMOTE_FORMAT = 1;   /* the first entry format that knows the promotion */
constexpr int DR_TRANSFERS_MAX = 4096; /* of one collection at a time */
constexpr int DR_ALIASES_MAX = 10000;
constexpr int DR_ALIAS_ACTIONS_MAX = 1000;       /* of one entry */
constexpr int DR_FACTOR_MAX = DR_REPLICAS_MAX;   /* replication and write consistency */
constexpr int DR_PLACED_REPLICAS_MAX = 2000000;  /* of one entry */
constexpr int DR_CATALOG_FIRST_CUSTOM_SHARD = 1; /* auto ones count from 0 */

/* --- hashing ---------------------------------------------------------------------------------- */
/* dr_siphash of `count` u64 words in little-endian order. */
uint64_t dr_catalog_hash_words(const uint64_t *word, size_t count);

/* --- states --- */
/* A ring with the ids it is made of; shared by all states in which they are the same. */
struct dr_ring_box {
    _Atomic uint32_t refs;
    struct dr_ring *ring;
    uint32_t count;
    uint32_t shard_id[]; /* ascending */
};

struct dr_catalog_collection {
    _Atomic uint32_t refs;
    struct dr_arena *arena; /* holds all that info points to, but rings and JSON */
    struct dr_collection_info info;
    uint32_t next_shard_id;   /* of the next key: ids of custom shards are never used again */
    struct dr_ring_box **box; /* two for each key ring: now, and next or NULL */
};

struct dr_alias_table {
    _Atomic uint32_t refs;
    struct dr_arena *arena;
    uint32_t count;
    struct dr_alias *alias; /* by name */
};

struct dr_peer_table {
    _Atomic uint32_t refs;
    uint32_t count;
    struct dr_peer peer[]; /* by id */
};

struct dr_catalog {
    _Atomic uint32_t refs;
    uint64_t index;
    uint32_t count;
    uint32_t room;
    struct dr_catalog_collection **collection; /* by name */
    struct dr_alias_table *aliases;
    struct dr_peer_table *peers;
    const struct dr_section *section; /* may be NULL */
    void *section_state;
};

/* The index of this name (not an alias), or where it would be inserted. */
bool dr_catalog_position(const struct dr_catalog *c, const char *name, uint32_t *at_out);
/* Adds a collection or replaces the one of the same name. Takes the reference; needs room. */
void dr_catalog_put(struct dr_catalog *c, struct dr_catalog_collection *collection);
void dr_catalog_take_out(struct dr_catalog *c, uint32_t at);
const struct dr_catalog_collection *dr_catalog_collection(const struct dr_catalog *c, uint32_t i);

/* A table of these aliases (copied, sorted); DR_INPUT when a name is repeated. */
DR_MUST enum dr_code dr_alias_table_create(const struct dr_alias *alias, uint32_t count,
                                           struct dr_alias_table **out, struct dr_err *err);
void dr_alias_table_unref(struct dr_alias_table *t);
const struct dr_alias *dr_alias_table_find(const struct dr_alias_table *t, const char *name);
DR_MUST enum dr_code dr_peer_table_create(const struct dr_peer *peer, uint32_t count,
                                          struct dr_peer_table **out, struct dr_err *err);
void dr_peer_table_unref(struct dr_peer_table *t);

/* --- drafts: a collection being changed --- */
/* The arrays live in the arena of the operation and may be written; freezing copies them. */
struct dr_catalog_draft {
    struct dr_arena *arena;
    struct dr_collection_info info; /* its array pointers are not used: the fields below are */
    struct dr_shard *shard;         /* by id */
    uint32_t shard_count;
    uint32_t shard_room;
    struct dr_transfer *transfer;
    uint32_t transfer_count;
    bool is_resharding;
    struct dr_resharding resharding;
    uint32_t next_shard_id;
};
/* Copy of `old`, or an empty one when NULL, with room for so many more shards and one transfer. */
void dr_draft_begin(struct dr_catalog_draft *d, struct dr_arena *arena,
                    const struct dr_catalog_collection *old, uint32_t extra_shards);
struct dr_shard *dr_draft_shard(struct dr_catalog_draft *d, uint32_t id); /* NULL: no such shard */
/* Insert by id; the draft must have room and no such shard. */
void dr_draft_add_shard(struct dr_catalog_draft *d, const struct dr_shard *shard);
void dr_draft_drop_shard(struct dr_catalog_draft *d, uint32_t id); /* with its transfers */
/* Set, or add, the replica on this peer. */
void dr_draft_set_replica(struct dr_catalog_draft *d, struct dr_shard *s, uint64_t peer_id,
                          enum dr_replica_state state);
void dr_draft_drop_replica(struct dr_catalog_draft *d, struct dr_shard *s, uint64_t peer_id);
/* Make the collection; rings whose ids did not change are those of `old`. */
DR_MUST enum dr_code dr_draft_freeze(const struct dr_catalog_draft *d,
                                     const struct dr_catalog_collection *old,
                                     struct dr_catalog_collection **out, struct dr_err *err);
void dr_collection_unref(struct dr_catalog_collection *c);
struct dr_catalog_collection *dr_collection_ref(const struct dr_catalog_collection *c);

/* --- facts about collections --- */
const struct dr_replica *dr_shard_replica(const struct dr_shard *s, uint64_t peer_id);
/* A promotion does not wait for a settled replica. Dead counts as settled, or a lost machine would
 * block it forever. */
bool dr_replica_is_stable(enum dr_replica_state s);
const char *dr_reshard_stage_name(enum dr_reshard_stage s);
bool dr_reshard_stage_parse(const char *name, enum dr_reshard_stage *out);
const char *dr_sharding_method_name(enum dr_sharding_method m);
bool dr_sharding_method_parse(const char *name, enum dr_sharding_method *out);
bool dr_transfer_method_is_known(const char *name);
/* 1 to 255 bytes, none of <>:"/\|?* or control characters, not "." or "..": it names a folder. */
DR_MUST enum dr_code dr_collection_name_check(const char *name, struct dr_err *err);
/* {"default", 7}: the keys of a custom collection for messages, cut where buf ends. */
char *dr_collection_keys_print(const struct dr_collection_info *c, char *buf, size_t buf_bytes);
/* Checks a change of the sharding method. Auto may become custom, by a promotion or a snapshot that
 * contains one. The reverse is DR_REFUSED. */
DR_MUST enum dr_code dr_catalog_check_method(const char *name, enum dr_sharding_method from,
                                             enum dr_sharding_method to, struct dr_err *err);
/* Checks the rules that every collection must follow. DR_INPUT names the broken one. */
DR_MUST enum dr_code dr_draft_check(const struct dr_catalog_draft *d, struct dr_err *err);

/* --- operations --- */
static inline const struct dr_catalog *dr_apply_before(const struct dr_apply *a)
{
    return a->before;
}
static inline struct dr_catalog *dr_apply_after(struct dr_apply *a)
{
    return a->after;
}
/* Makes a->after, unless it exists: a state that shares all parts of a->before, with room for one
 * more collection. The operation may change it. */
void dr_apply_clone(struct dr_apply *a);
/* Finds the collection with the entry's name and uuid. NULL if the entry is refused. */
const struct dr_catalog_collection *dr_apply_collection(struct dr_apply *a);
/* A shard key of the entry; false: absent (when not required) or wrong. */
bool dr_apply_key(struct dr_apply *a, const char *field, bool is_required,
                  struct dr_shard_key *out);
/* Check and freeze the draft into a->after. Refuses with DR_INPUT what dr_draft_check refuses. */
DR_MUST enum dr_code dr_apply_finish(struct dr_apply *a, struct dr_catalog_draft *d,
                                     const struct dr_catalog_collection *old);
/* The same for a change to the replicas of one shard, which leaves writes to the others valid. */
DR_MUST enum dr_code dr_apply_finish_shard(struct dr_apply *a, struct dr_catalog_draft *d,
                                           const struct dr_catalog_collection *old,
                                           uint32_t shard_id);
/* Peers and placement of the entry -> replicas in `state` for `count` shards. *out NULL: refused.
 */
void dr_apply_placement(struct dr_apply *a, const json_t *peers, const json_t *placement,
                        enum dr_replica_state state, struct dr_shard **out, uint32_t *count_out);

dr_apply_op dr_apply_create_collection, dr_apply_delete_collection, dr_apply_update_collection,
    dr_apply_aliases, dr_apply_create_key, dr_apply_drop_key, dr_apply_promote,
    dr_apply_start_transfer, dr_apply_restart_transfer, dr_apply_finish_transfer,
    dr_apply_abort_transfer, dr_apply_drop_replica, dr_apply_replica_state, dr_apply_replicas_dead,
    dr_apply_peer, dr_apply_remove_peer, dr_apply_start_resharding, dr_apply_commit_read,
    dr_apply_commit_write, dr_apply_folder, dr_apply_finish_resharding, dr_apply_abort_resharding;

/* --- making entries --- */
/* A new entry with v, op, and the name and uuid of the collection with this name or alias. */
DR_MUST enum dr_code dr_entry_begin_collection(const struct dr_catalog *c, const char *op,
                                               const char *name,
                                               const struct dr_collection_info **info_out,
                                               json_t **out, struct dr_err *err);
/* Text of the entry, if applying it to `c` now would not be refused. */
DR_MUST enum dr_code dr_entry_end(const struct dr_catalog *c, const json_t *entry, char **out,
                                  struct dr_err *err);
/* Choose peers for `shards` new shards and set entry.peers and entry.placement. `pool` limits the
 * peers when it is not NULL. */
DR_MUST enum dr_code dr_entry_place(const struct dr_catalog *c, json_t *entry, uint32_t shards,
                                    uint32_t replicas, const uint64_t *pool, uint32_t pool_count,
                                    uint64_t seed, struct dr_err *err);
/* One peer as dr_entry_place would choose it. */
DR_MUST enum dr_code dr_entry_pick_peer(const struct dr_catalog *c, uint64_t seed,
                                        uint64_t *peer_out, struct dr_err *err);
/* A whole number of a request from min to max; *out stays when it is absent. */
DR_MUST enum dr_code dr_entry_number(const json_t *body, const char *field, uint64_t min,
                                     uint64_t max, uint64_t *out, struct dr_err *err);
/* A request's body: an object; absent or null is an empty one. */
DR_MUST enum dr_code dr_entry_check_body(const json_t *body, struct dr_err *err);
