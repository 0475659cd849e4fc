/* SPDX-License-Identifier: Apache-2.0 */
/* Compares an archived dump with a key by contents. Equal values can have different dumps: hash
 * tables have no order, and encodings change with version and settings. Only the server can read a
 * dump, so a script restores it under a temporary name, which no other client ever sees. */
#include "adapters/redis/redis_private.h"
#include "base/backoff.h"

constexpr size_t DUMP_BYTES_MAX = 256 * 1024; /* a bigger one would hold the server for too long */

static const char script[] =
    "local ways = {string = {'STRLEN', 'GET'}, list = {'LLEN', 'LRANGE', 0, -1},\n"
    " set = {'SCARD', 'SMEMBERS'}, hash = {'HLEN', 'HGETALL'},\n"
    " zset = {'ZCARD', 'ZRANGE', 0, -1, 'WITHSCORES'}}\n"
    "local kind = redis.call('TYPE', KEYS[1]).ok\n"
    "local way = ways[kind]\n"
    "local function read(key)\n"
    " local all = redis.call(way[2], key, unpack(way, 3))\n"
    " if kind == 'hash' then\n"
    "  for i = 2, #all, 2 do all[i] = #all[i - 1] .. ':' .. all[i - 1] .. all[i]; all[i - 1] = '' "
    "end\n"
    " end\n"
    " if kind == 'hash' or kind == 'set' then table.sort(all) end\n"
    " return cmsgpack.pack(all)\n"
    "end\n"
    "redis.call('RESTORE', KEYS[2], 60000, ARGV[1])\n"
    "local ok, same = pcall(function() return\n"
    /* HLEN also counts the expired fields that the server has not removed yet. */
    " math.abs(redis.call(way[1], KEYS[1]) - redis.call(way[1], KEYS[2]))\n"
    " <= (kind == 'hash' and #ARGV[1] or 0)\n"
    " and read(KEYS[1]) == read(KEYS[2])\n"
    "end)\n"
    "redis.call('UNLINK', KEYS[2])\n"
    "return not ok and -1 or same and 1 or 0";

enum dr_code redis_compare_contents(struct redis_store *s, const char *node,
                                    const struct dr_item *item, const struct redis_value *was,
                                    enum redis_comparison *out, struct dr_err *err)
{
    struct dr_item name;
    *out = REDIS_NOT_COMPARABLE;
    if (was->payload_bytes > DUMP_BYTES_MAX) {
        return DR_OK;
    }
    DR_TRY(redis_temporary_name(s, item, "trash", dr_random(), &name, err));
    const char *argv[] = {"EVAL", script, "2", item->key, name.key, was->payload};
    size_t bytes[] = {4, sizeof script - 1, 1, item->key_len, name.key_len, was->payload_bytes};
    struct redis_call call = {.argc = 6,
                              .argv = argv,
                              .bytes = bytes,
                              .slot = redis_slot_of(s, item->key, item->key_len)};
    enum dr_code rc = redis_exchange(s, node, &call, 1, nullptr, err);
    if (rc == DR_OK && call.reply->type == REDIS_REPLY_INTEGER && call.reply->integer >= 0) {
        *out = call.reply->integer == 1 ? REDIS_ALIKE : REDIS_UNLIKE;
    }
    redis_calls_free(&call, 1);
    return rc;
}
