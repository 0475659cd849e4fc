/* SPDX-License-Identifier: Apache-2.0 */
/* Sets the stage on a sharded cluster: chunks, moves, damaged indexes and older versions. */
#pragma once

#include <pthread.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/connection/connection.h"
#include "adapters/mongodb/documents/documents.h"
#include "adapters/mongodb/health/health.h"
#include "adapters/mongodb/mongodb_store.h"
#include "adapters/mongodb/server_help.h"

/* ---- chunks ---- */

/* The reply's first batch holds the chunks in order. */
static DR_UNUSED bson_t *find_chunks(const char *ns)
{
    bson_t *entry = ask("config", "{'find': 'collections', 'filter': {'_id': '%s'}}", ns);
    bson_iter_t uuid = field_at(entry, "cursor.firstBatch.0.uuid");
    bson_t *command = BCON_NEW("find", "chunks", "filter", "{", "uuid", BCON_ITER(&uuid), "}",
                               "sort", "{", "min", BCON_INT32(1), "}");
    bson_destroy(entry);
    return run_on(server.client, "config", command);
}

/* Returns how many were open. */
static DR_UNUSED int close_cursors(const char *ns)
{
    bson_t op;
    int count = 0;
    bson_t *reply = ask("admin",
                        "{'aggregate': 1, 'cursor': {}, 'pipeline': [{'$currentOp': {'localOps': "
                        "true, 'idleCursors': true}}, {'$match': {'type': 'idleCursor', 'ns': "
                        "'%s'}}]}",
                        ns);
    for (bson_iter_t it = first_batch(reply); next_document(&it, &op); count++) {
        tell(database_of(ns), "{'killCursors': '%s', 'cursors': [{'$numberLong': '%" PRId64 "'}]}",
             collection_of(ns), take_number(bson_copy(&op), "cursor.cursorId"));
    }
    bson_destroy(reply);
    return count;
}

/* `which` is the field "find" or "bounds". The move leaves no orphans. */
static DR_UNUSED void move_chunk(const char *ns, const char *which, const char *to)
{
    (void)close_cursors(ns); /* the donor keeps its copy until older cursors have closed */
    tell("admin", "{'moveChunk': '%s', %s, 'to': '%s', '_waitForDelete': true}", ns, which, to);
}

/* A new hashed collection has a chunk on each shard. This one has one chunk, on the primary. */
static DR_UNUSED void shard_by_hash_in_one_chunk(const char *ns, const char *key)
{
    tell(database_of(ns),
         "{'createIndexes': '%s', 'indexes': [{'key': {'%s': 'hashed'}, 'name': '%s_hashed'}]}",
         collection_of(ns), key, key);
    fill(ns, 0, 1, "{}");
    tell("admin", "{'shardCollection': '%s', 'key': {'%s': 'hashed'}}", ns, key);
    tell(database_of(ns), "{'delete': '%s', 'deletes': [{'q': {}, 'limit': 0}]}",
         collection_of(ns));
}

/* The shard applies deletes and inserts, but reports that its secondaries lack them. */
static DR_UNUSED void miss_write_concern(const char *shard, const char *ns)
{
    tell_on(shard_client(shard), "admin",
            "{'configureFailPoint': 'failCommand', 'mode': 'alwaysOn', 'data': {'failCommands': "
            "['delete', 'insert'], 'namespace': '%s', 'failInternalCommands': "
            "true, " WRITE_CONCERN_ERROR "}}",
            ns);
}

/* ---- a move that hangs ---- */

#define MOVE_FAIL_POINT "moveChunkHangAtStep3"

static struct {
    bson_t *command; /* NULL: no move is running */
    mongoc_client_t *client;
    pthread_t thread;
    bool is_ok;
    bson_error_t error;
} hanging_move;

static DR_UNUSED void *run_move(void *arg)
{
    hanging_move.is_ok = mongoc_client_command_simple(
        hanging_move.client, "admin", hanging_move.command, nullptr, nullptr, &hanging_move.error);
    return arg;
}

/* Starts to move a chunk from the first shard to the second, and returns when the move hangs. */
static DR_UNUSED void begin_move(const char *ns, const char *find)
{
    int64_t entered = fail_point(server.shard[0], MOVE_FAIL_POINT, ALWAYS);
    hanging_move.client = connect_to(server.uri);
    hanging_move.command =
        parse(quote("{'moveChunk': '%s', 'find': %s, 'to': '%s', '_waitForDelete': true}", ns, find,
                    server.shard_name[1]));
    assert_int_equal(pthread_create(&hanging_move.thread, nullptr, run_move, nullptr), 0);
    tell_on(server.shard[0], "admin",
            "{'waitForFailPoint': '" MOVE_FAIL_POINT "', 'timesEntered': %" PRId64
            ", 'maxTimeMS': 240000}",
            entered + 1);
}

static DR_UNUSED void finish_move(void)
{
    (void)fail_point(server.shard[0], MOVE_FAIL_POINT, "'off'");
    assert_int_equal(pthread_join(hanging_move.thread, nullptr), 0);
    mongoc_client_destroy(hanging_move.client);
    bson_destroy(hanging_move.command);
    hanging_move.command = nullptr;
    if (!hanging_move.is_ok) {
        fail_msg("the move failed: %s", hanging_move.error.message);
    }
}

/* ---- a hashed index that is wrong ---- */

/* Of the first 20,000 integers, the one with the lowest hash from `hash` on. */
static DR_UNUSED int32_t value_hashed_from(int64_t hash)
{
    int32_t best = 0;
    int64_t best_hash = INT64_MAX;
    for (int32_t value = 0; value < 20000; value++) {
        bson_t *doc = BCON_NEW("v", BCON_INT32(value));
        bson_iter_t it = field_at(doc, "v");
        int64_t own = mongodb_hash(&it);
        if (own >= hash && own < best_hash) {
            best = value;
            best_hash = own;
        }
        bson_destroy(doc);
    }
    return best;
}

static DR_UNUSED void set_on_shard(const char *shard, const char *ns, int64_t id, const char *key,
                                   const bson_iter_t *value, bool is_indexed)
{
    static const char name[] = "skipUpdatingIndexDocument";
    bson_t *command = BCON_NEW("update", BCON_UTF8(collection_of(ns)), "updates", "[", "{", "q",
                               "{", "_id", BCON_INT64(id), "}", "u", "{", "$set", "{", key,
                               BCON_ITER(value), "}", "}", "}", "]");
    tell_on(shard_client(shard), "admin",
            "{'configureFailPoint': '%s', 'mode': '%s', 'data': {'indexName': '%s_hashed'}}", name,
            is_indexed ? "off" : "alwaysOn", key);
    assert_int_equal(take_number(run_on(shard_client(shard), database_of(ns), command), "n"), 1);
    (void)fail_point(shard_client(shard), name, "'off'");
}

/* Moves the document's entry in the hashed index to just after `hash`. The document stays as it
 * was. Returns the value that the entry now stands for. */
static DR_UNUSED int32_t damage_index(const char *shard, const char *ns, int64_t id,
                                      const char *key, int64_t hash)
{
    char path[64];
    int32_t wrong = value_hashed_from(hash);
    bson_t *holder = BCON_NEW("v", BCON_INT32(wrong));
    bson_t *found = ask_on(shard_client(shard), database_of(ns),
                           "{'find': '%s', 'filter': {'_id': %" PRId64 "}}", collection_of(ns), id);
    (void)snprintf(path, sizeof path, "cursor.firstBatch.0.%s", key);
    bson_iter_t wrong_value = field_at(holder, "v"), true_value = field_at(found, path);
    set_on_shard(shard, ns, id, key, &wrong_value, true);
    set_on_shard(shard, ns, id, key, &true_value, false);
    bson_destroy(found);
    bson_destroy(holder);
    return wrong;
}

/* Changes the document to match its entry, so that a delete removes both. */
static DR_UNUSED void repair_index(const char *shard, const char *ns, int64_t id, const char *key,
                                   int32_t wrong)
{
    bson_t *holder = BCON_NEW("v", BCON_INT32(wrong));
    bson_iter_t value = field_at(holder, "v");
    set_on_shard(shard, ns, id, key, &value, false);
    bson_destroy(holder);
}

/* ---- older versions ---- */

/* Stores that are opened through the proxy from now on see this version. */
static DR_UNUSED void pretend_version(const char *version, int wire)
{
    proxy("{'command': 'isMaster', 'set': {'maxWireVersion': %d}}", wire);
    proxy("{'command': 'buildInfo', 'set': {'version': '%s'}}", version);
}

#define OLD_CONFIG "old_config"

static DR_UNUSED void replace_old(const char *name, bson_t *reply, const char *chunks_ns)
{
    bson_t doc;
    tell(OLD_CONFIG, "{'delete': '%s', 'deletes': [{'q': {}, 'limit': 0}]}", name);
    for (bson_iter_t it = first_batch(reply); next_document(&it, &doc);) {
        bson_t old = BSON_INITIALIZER;
        bson_copy_to_excluding_noinit(&doc, &old, "timestamp", chunks_ns != nullptr ? "uuid" : "",
                                      nullptr);
        assert_true(chunks_ns == nullptr || BSON_APPEND_UTF8(&old, "ns", chunks_ns));
        bson_destroy(run_on(
            server.client, OLD_CONFIG,
            BCON_NEW("insert", BCON_UTF8(name), "documents", "[", BCON_DOCUMENT(&old), "]")));
        bson_destroy(&old);
    }
    bson_destroy(reply);
}

/* Copies the metadata of a sharded collection to the database OLD_CONFIG, in the form of 4.x: its
 * entry has no timestamp, and its chunks name it by ns. Stores read it with drover.configDb. */
static DR_UNUSED void copy_as_old_metadata(const char *ns)
{
    replace_old("shards", ask("config", "{'find': 'shards'}"), nullptr);
    replace_old("databases", ask("config", "{'find': 'databases'}"), nullptr);
    replace_old("collections",
                ask("config", "{'find': 'collections', 'filter': {'_id': '%s'}}", ns), nullptr);
    replace_old("chunks", find_chunks(ns), ns);
}

/* ---- between tests ---- */

static DR_UNUSED void drop_databases(void)
{
    bson_t doc;
    bson_t *reply = ask("config", "{'find': 'databases'}");
    for (bson_iter_t it = first_batch(reply); next_document(&it, &doc);) {
        tell(text_at(&doc, "_id"), "{'dropDatabase': 1}");
    }
    bson_destroy(reply);
}

/* Undoes what the last test left, even if it failed. Then creates `database` on the first shard. */
static DR_UNUSED void reset_cluster(const char *database)
{
    clear_proxy();
    (void)stop_failing(server.client);
    for (int i = 0; i < SHARDS; i++) {
        (void)stop_failing(server.shard[i]);
        (void)fail_point(server.shard[i], "suspendRangeDeletion", "'off'");
    }
    if (hanging_move.command != nullptr) {
        finish_move();
    }
    drop_databases();
    tell("admin", "{'enableSharding': '%s', 'primaryShard': '%s'}", database, server.shard_name[0]);
}
