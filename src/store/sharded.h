/* SPDX-License-Identifier: Apache-2.0 */
/* Sharded tables without a front, as a store whose collections are "main.TABLE". The catalog is in
 * a higher layer, so the program passes it in. */
#pragma once

#include "store/store.h"

#define DR_SHARDED_SCHEME "catalog"
#define DR_SHARDED_URL DR_SHARDED_SCHEME ":tables"

/* The comment of every table that drover creates on a server: this prefix, then the owner. */
#define DR_SHARD_STAMP "drover:"

struct dr_sharded_catalog {
    /* As dr_sharded_map. Any thread. */
    enum dr_code (*read)(const char *table, json_t **out, struct dr_err *err);
    uint32_t (*route)(uint32_t shard_count, const char *key, size_t key_bytes);
};
/* Keeps `catalog`. Call it before any thread starts. */
void dr_sharded_use(const struct dr_sharded_catalog *catalog);

/* Where a table is now; DR_NOT_FOUND if the catalog has none of that name.
 *   {"version", "is_changing", "front": URL or null, "shards": [{"table", "urls": [URL]}]}
 * The first of a shard's URLs is that of its first holder. */
DR_MUST enum dr_code dr_sharded_map(const char *table, json_t **out, struct dr_err *err);
/* The shard of a key. Call it only after dr_sharded_map has succeeded. */
uint32_t dr_sharded_route(uint32_t shard_count, const char *key, size_t key_bytes);
/* Whether the catalog has a table of this name with one copy of each shard. */
bool dr_sharded_has_single_copies(const char *table);
/* The length of "users" in a name such as "users_g1_s0"; of any other name, all of it. */
size_t dr_sharded_stem_bytes(const char *name);
