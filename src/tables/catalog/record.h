/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the JSON records of tables, as the catalog and surveys give them, and the URLs of their
 * nodes. Results are borrowed. A record may be NULL. */
#pragma once

#include "base/json.h"
#include "base/mem.h"

/* The first object of the list whose `key` is `value`, or NULL. */
const json_t *dr_record_find(const json_t *list, const char *key, const char *value);
/* True when the array under `key` holds the name, in upper or lower case. */
bool dr_record_lists(const json_t *object, const char *key, const char *name);
const char *dr_record_node_url(const json_t *table, const char *node); /* NULL: no such node */
/* The shard with this name ("users_s0"), or NULL. */
const json_t *dr_record_shard(const json_t *table, const char *shard);
bool dr_record_is_holder(const json_t *table, const char *shard, const char *node);

const char *dr_table_without_schema(const char *name); /* of "SCHEMA.TABLE" or "TABLE" */

bool dr_record_is_down(const json_t *table, const char *node);

/* A layout lists tables and the nodes that have them. It is either
 *     {"stem": "users_g1", "holders": [["a"], ["b"]]}   for users_g1_s0, users_g1_s1 and so on, or
 *     {"table": "users", "holders": [["a"]]}            for one table of this name. */
constexpr size_t DR_LAYOUT_NAME_BYTES = 80;
uint32_t dr_layout_count(const json_t *layout);
const json_t *dr_layout_holders(const json_t *layout, uint32_t shard);
void dr_layout_name(const json_t *layout, uint32_t shard, char out[DR_LAYOUT_NAME_BYTES]);

enum { DR_HOLD_NONE = -1, DR_HOLD_OVER = 0 };
/* The end of this operation's grace period, in ms since 1970, from a record's "options". */
int64_t dr_record_grace_end(const json_t *options, const char *operation);

/* "sqlite", "mysql", "postgres" or "manticore"; NULL when the URL cannot be that of a node. */
const char *dr_table_engine_of(const char *url);
/* The default name of a node, without secrets: "db1:3306/shop" for
 * "mysql://ann:secret@db1:3306/shop?ssl-mode=required", or the path of an SQLite file. The URL must
 * have an engine. */
const char *dr_table_name_of_url(struct dr_arena *a, const char *url);
