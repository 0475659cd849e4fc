/* SPDX-License-Identifier: Apache-2.0 */
/* Emptying a big collection in steps that hold the server for well under a millisecond each. A few
 * elements are left, so that the UNLINK behind it still finds a key to erase. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "adapters/redis/redis_private.h"

constexpr int STEP = 1000;
constexpr int ROUNDS_MAX = 10000000;
constexpr int TURNS_MAX = 3;
constexpr size_t SUFFIX_BYTES_MAX = 48;
constexpr int NAME_TRIES_MAX = 1 << 24;

/* LEN key, LTRIM key 0 -1001, ... by type. {k} stands for the key. */
struct way {
    const char *type;
    const char *length; /* command that tells the number of elements */
    int argc;
    const char *cut[4]; /* NULL stands for the key */
};

static const struct way ways[] = {
    {"list", "LLEN", 4, {"LTRIM", nullptr, "0", "-1001"}},
    {"set", "SCARD", 3, {"SPOP", nullptr, "1000"}},
    {"zset", "ZCARD", 4, {"ZREMRANGEBYRANK", nullptr, "0", "999"}},
    {"hash", "HLEN", 0, {nullptr}},
    {"stream", "XLEN", 0, {nullptr}},
};

static enum dr_code ask_key(struct redis_node *n, int argc, const char *const *words,
                            const void *key, size_t key_bytes, redisReply **out, struct dr_err *err)
{
    const char *argv[6];
    size_t bytes[6];
    *out = nullptr;
    for (int i = 0; i < argc; i++) {
        argv[i] = words[i] == nullptr ? key : words[i];
        bytes[i] = words[i] == nullptr ? key_bytes : strlen(words[i]);
    }
    DR_TRY(redis_append(n, argc, argv, bytes, err));
    DR_TRY(redis_receive(n, true, out, err));
    if ((*out)->type == REDIS_REPLY_ERROR) {
        return redis_fail_reply(n, *out, words[0], err);
    }
    return DR_OK;
}

/* HSCAN names some fields, HDEL removes them. The cursor is carried on: from the start HSCAN would
 * walk over ever more buckets that are empty already. */
static enum dr_code cut_hash(struct redis_node *n, const void *key, size_t key_bytes,
                             struct dr_arena *scratch, char *cursor, size_t cursor_bytes,
                             struct dr_err *err)
{
    const char *const words[] = {"HSCAN", nullptr, cursor, "COUNT", "1000"};
    DR_AUTO(reply) redisReply *page = nullptr;
    DR_AUTO(reply) redisReply *reply = nullptr;
    DR_TRY(ask_key(n, 5, words, key, key_bytes, &page, err));
    bool is_page = page->type == REDIS_REPLY_ARRAY && page->elements == 2;
    size_t fields = is_page ? page->element[1]->elements / 2 : 0;
    const char **argv = dr_arena_array(scratch, fields + 2, sizeof *argv);
    size_t *bytes = dr_arena_array(scratch, fields + 2, sizeof *bytes);
    if (fields > 0) {
        argv[0] = "HDEL";
        bytes[0] = 4;
        argv[1] = key;
        bytes[1] = key_bytes;
        for (size_t i = 0; i < fields; i++) {
            argv[i + 2] = page->element[1]->element[2 * i]->str;
            bytes[i + 2] = page->element[1]->element[2 * i]->len;
        }
        DR_TRY(redis_append(n, (int)fields + 2, argv, bytes, err));
        DR_TRY(redis_receive(n, true, &reply, err));
    }
    dr_copy_text(cursor, cursor_bytes, is_page ? page->element[0]->str : "0");
    return DR_OK;
}

static enum dr_code cut_stream(struct redis_node *n, const void *key, size_t key_bytes,
                               long long length, struct dr_err *err)
{
    char keep[24];
    const char *const words[] = {"XTRIM", nullptr, "MAXLEN", keep};
    DR_AUTO(reply) redisReply *reply = nullptr;
    (void)snprintf(keep, sizeof keep, "%lld", length - STEP);
    return ask_key(n, 4, words, key, key_bytes, &reply, err);
}

enum dr_code redis_shrink(struct redis_node *n, const void *key, size_t key_bytes, const char *type,
                          struct dr_err *err)
{
    const struct way *way = nullptr;
    char cursor[24] = "0";
    int turns = 0; /* of HSCAN, from zero to zero: new fields may be written all the time */
    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++) {
        way = strcmp(ways[i].type, type) == 0 ? &ways[i] : way;
    }
    if (way == nullptr) {
        return DR_OK;
    }
    DR_AUTO(arena) struct dr_arena *scratch = dr_arena_create(65536);
    for (int i = 0; i < ROUNDS_MAX && turns < TURNS_MAX; i++) {
        const char *const words[] = {way->length, nullptr};
        DR_AUTO(reply) redisReply *reply = nullptr;
        DR_TRY(ask_key(n, 2, words, key, key_bytes, &reply, err));
        long long length = reply->integer;
        if (length <= 2LL * STEP) {
            break;
        }
        dr_arena_reset(scratch);
        if (way->argc > 0) {
            DR_AUTO(reply) redisReply *cut = nullptr;
            DR_TRY(ask_key(n, way->argc, way->cut, key, key_bytes, &cut, err));
        } else if (strcmp(type, "hash") == 0) {
            DR_TRY(cut_hash(n, key, key_bytes, scratch, cursor, sizeof cursor, err));
            turns += strcmp(cursor, "0") == 0;
        } else {
            DR_TRY(cut_stream(n, key, key_bytes, length, err));
        }
    }
    return DR_OK;
}

enum dr_code redis_temporary_name(struct redis_store *s, const struct dr_item *item,
                                  const char *purpose, uint64_t number, struct dr_item *name_out,
                                  struct dr_err *err)
{
    char *name = dr_arena_alloc(s->scratch, (size_t)item->key_len + SUFFIX_BYTES_MAX);
    char *suffix = mempcpy(name, item->key, item->key_len);
    const uint32_t slot = redis_slot_of(s, item->key, item->key_len);
    /* With a hash tag, or outside a cluster, the first number will do. */
    for (uint64_t i = 0; i < NAME_TRIES_MAX; i++) {
        int n = snprintf(suffix, SUFFIX_BYTES_MAX, ":drover-%s-%016" PRIx64, purpose, number + i);
        *name_out = (struct dr_item){.key = name, .key_len = item->key_len + (uint32_t)n};
        if (redis_slot_of(s, name, name_out->key_len) == slot) {
            return DR_OK;
        }
    }
    return dr_fail(err, DR_INTERNAL, "redis: found no temporary name in slot %" PRIu32, slot);
}
