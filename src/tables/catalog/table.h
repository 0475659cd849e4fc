/* SPDX-License-Identifier: Apache-2.0 */
/* Sharded tables in the catalog: which shards a table has, which nodes hold each, and which
 * operation may change that now. They are a section of the replicated state (raft/entry.h).
 *
 * A record's life:
 *
 *     table_reserve -> making -- table_ready --> ready -- table_begin -> changing
 *     making:   table_release -> (gone)
 *     ready:    table_drop -> dropping; table_release by its maker, unchanged since -> (gone)
 *     changing: table_switch, one shard at a time; table_end -> ready;
 *               table_cancel -> ready (all switched back)
 *     dropping: table_undrop -> ready; table_remove -> (gone)
 *
 * In making, changing and dropping the record names its operation ("owner"): entries of another one
 * are refused (DR_CONFLICT, naming the holder). Every entry can be repeated, and then gives DR_OK
 * with changed == false. A switch is a compare-and-set of one shard's holders.
 *
 * Entries ({"v":1,"op":..., all with "name","uuid","operation"}):
 *  table_reserve {"engine","columns","extra","shards","rf","routing","nodes":[{"name","url"}],
 *                 "placement":[[node numbers] per shard], "options":{}}   uuid: of the new table
 *  table_release, table_ready
 *  table_begin   {"what":"rebalance","add":[{"name","url"}],"remove":[names]}
 *  table_switch  {"shard","from":[names],"to":[names]}      from: the holders now, in order
 *  table_end     removed nodes leave the record (refused while one still holds a shard)
 *  table_cancel  added nodes leave it (refused while one holds a shard)
 *  table_drop, table_undrop, table_remove
 *  table_down    {"node"}, in any state and by any operation; table_up {"node"}, when ready
 *  table_failover {"node","url"}, in any state and by any operation
 *  table_seal    {"node","url"}: the same for a URL that differs only in its sealed password
 *  table_hold    {"from","until"}: compare-and-set of the end of the operation's hold (record.h)
 *  table_layout  {"from","to","rf","holders":[[names] per shard]}: compare-and-set of all shards;
 *                "from" and "to" are stems (below), and equal ones change nothing
 * A node may have "front":true, and "what" may be "exec" or "reshard".
 *
 * Any thread. */
#pragma once

#include "raft/entry.h"

constexpr int DR_TABLES_MAX = 10000;
constexpr int DR_TABLE_SHARDS_MAX = 3000;
constexpr int DR_TABLE_NODES_MAX = 256;
constexpr int DR_TABLE_NAME_BYTES_MAX = 64;
constexpr int DR_TABLE_GENERATION_MAX = 9;
constexpr size_t DR_TABLE_STEM_BYTES = DR_TABLE_NAME_BYTES_MAX + sizeof "_g9";
constexpr int DR_TABLE_NODE_BYTES_MAX = 120; /* of a node's name */
constexpr int DR_TABLE_COLUMNS_BYTES_MAX = 64 * 1024;

enum dr_table_state { DR_TABLE_MAKING, DR_TABLE_READY, DR_TABLE_CHANGING, DR_TABLE_DROPPING };
const char *dr_table_state_name(enum dr_table_state s); /* "making" ... */

/* Why drover cannot route the rows of a table that has a front. */
#define DR_TABLE_FRONT_ROUTES "its router decides where a row lives; send plain SQL there"

struct dr_table_node {
    const char *name; /* "db1:3306/shop"; unique in the table; ascending */
    const char *url;  /* may hold a secret: never shown */
    bool is_leaving;  /* removed by the rebalance that runs */
    bool is_coming;   /* added by it */
    bool is_down;     /* declared dead: it keeps only shards that have no other copy */
    bool is_front;    /* holds no shards, and presents them as one table */
};
struct dr_table_shard {
    uint32_t holder_count;
    const uint32_t *holder; /* numbers of nodes; the first takes writes first */
};
struct dr_table_info {
    const char *name;
    char uuid[DR_UUID_TEXT_BYTES];
    const char *engine;  /* "sqlite" "mysql" "postgres" "manticore" */
    const char *columns; /* between the parentheses of CREATE TABLE, in the engine's words */
    const char *extra;   /* table options after them, or "" */
    uint32_t rf;
    enum dr_table_state state;
    const char *operation; /* UUID of the operation that holds it; "" when ready */
    const char *what;      /* "create" "rebalance" "drop"; "" when ready */
    uint64_t version;      /* goes up with every switch: the router map's version */
    uint32_t node_count;
    const struct dr_table_node *node;
    uint32_t shard_count;
    const struct dr_table_shard *shard;
    uint64_t changed_at_index;
    uint32_t generation; /* of the shards' names: 0, and 1 to 9 in turn after each reshard */
};

/* What comes before "_s0" in the shards' names: "users", or "users_g1" in generation 1. */
void dr_table_stem(const char *table, uint32_t generation, char out[DR_TABLE_STEM_BYTES]);

bool dr_table_has_front(const struct dr_table_info *t);

const struct dr_section *dr_tables_section(void);
struct dr_table_set; /* the section's state: tables by name; NULL is the empty set */
uint32_t dr_table_set_count(const struct dr_table_set *set);
/* Both return NULL when there is no such table. */
const struct dr_table_info *dr_table_set_at(const struct dr_table_set *set, uint32_t i);
const struct dr_table_info *dr_table_set_find(const struct dr_table_set *set, const char *name);
/* {"name","uuid","engine","columns","extra","rf","state","operation","what","version","routing",
 * "nodes":[{"name","url","leaving","coming"}],"shards":[{"shard":0,"table":"users_s0",
 * "holders":[names]}]}. URLs without secrets unless `with_secrets`. NULL if a text is not UTF-8. */
json_t *dr_table_to_json(const struct dr_table_info *t, bool with_secrets);
/* Seals the passwords in an entry that is about to be proposed (base/sealed_url.h). May block. */
DR_MUST enum dr_code dr_table_seal_entry(const struct dr_table_set *set, json_t *entry,
                                         struct dr_err *err);
/* Answers of the API, without secrets: {"tables": [one line each]}, NULL if a text is not UTF-8. */
json_t *dr_table_set_summary(const struct dr_table_set *set);
/* Where the rows with these ids are: [{"id","shard","table","holders":[{"node","url"}],"version"}].
 * DR_UNREACHABLE while the table is being made or dropped. */
DR_MUST enum dr_code dr_table_locate(const struct dr_table_info *t, const json_t *ids, json_t **out,
                                     struct dr_err *err);
/* Reads the records in DIR/cluster/tables without a peer and without a lock, as of the last change
 * applied there. An array without secrets; empty when there are no tables. */
DR_MUST enum dr_code dr_port_read_files(const char *data_dir, json_t **out, struct dr_err *err);
/* The same with the nodes' full URLs, for connecting to them. */
DR_MUST enum dr_code dr_port_read_files_with_secrets(const char *data_dir, json_t **out,
                                                     struct dr_err *err);
/* One record in the same way, or DR_NOT_FOUND. */
DR_MUST enum dr_code dr_port_read_file_with_secrets(const char *data_dir, const char *table,
                                                    json_t **out, struct dr_err *err);
/* The shard of a row: CRC-32 (zlib's) of the id's text, jump consistent hash over the shards (the
 * rule of Manticore's sharded tables, so that all engines agree; ids that are numbers in decimal).
 * Golden: 3 shards, ids 1..9: shard 0 gets 6 and 9, 1 gets 5 and 8, 2 the rest. */
uint32_t dr_table_route(uint32_t shard_count, const char *id, size_t id_bytes);

/* --- placement: pure, deterministic ------------------------------------------------------------
 */
struct dr_layout_plan { /* holders of each shard: numbers of nodes (index into the sorted names) */
    uint32_t shard_count;
    uint32_t *count; /* per shard */
    uint32_t **holder;
};
/* A new table: the algorithm of README.md, with golden vectors in test_placement.c (least loaded
 * node first, turned by shard + copy). DR_REFUSED when rf > nodes. Into the arena. */
DR_MUST enum dr_code dr_placement_new(uint32_t nodes, uint32_t shards, uint32_t rf,
                                      struct dr_arena *a, struct dr_layout_plan *out,
                                      struct dr_err *err);
/* Changes the nodes with as few moves as possible: copies stay where they are unless their node is
 * `is_gone` (dead or leaving) or the new nodes would be left more than one copy below the average;
 * every shard keeps at least one holder in common with before whose node is alive (rf 1: the
 * source), else DR_REFUSED naming the shard. `may_contain[n]`: node n takes copies. A shard never
 * gets fewer copies than min(rf, nodes that may hold) . Loads of may_contain nodes differ by at
 * most one where that needs no more moves than the least. The first holder stays first where it
 * stays. */
DR_MUST enum dr_code dr_placement_change(const struct dr_layout_plan *now, uint32_t nodes,
                                         const bool *may_contain, const bool *is_alive, uint32_t rf,
                                         struct dr_arena *a, struct dr_layout_plan *out,
                                         struct dr_err *err);
/* Counts the copies that `to` has and `from` lacks. */
uint64_t dr_placement_moves(const struct dr_layout_plan *from, const struct dr_layout_plan *to);
