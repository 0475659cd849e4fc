/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (store/legal_hold.h): scan.c never picks a key that they name. A hold's "database" is
 * db0, db1 and so on. Runs on the handle's thread. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/array.h"
#include "base/hash.h"

enum { NAME_BYTES = 24, PAGE_KEYS = 1000, NO_SUCH_KEY = -2 };

static const char *database_of(const struct redis_store *s, char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, "db%" PRIu32, s->db);
    return name;
}

bool redis_legal_admits(const struct redis_store *s, const struct dr_item *item)
{
    char name[NAME_BYTES];
    return dr_legal_has_key(s->holds, database_of(s, name), item->key, item->key_len) ==
           s->holds->is_inverted;
}

/* SCAN can show a key twice, so the keys are collected as hashes. */
struct census {
    struct redis_store *s;
    struct dr_legal_holds hold;
    json_t *warnings; /* NULL: not wanted, or there is one */
    uint64_t *hash;
    size_t count, room;
};

static void warn(struct census *c, const char *text)
{
    (void)json_array_append_new(c->warnings, json_string(text));
    c->warnings = NULL;
}

/* Keys that SCAN has not shown may be missing. */
static enum dr_code take_keys(struct census *c, const struct redis_node *n,
                              const struct dr_item *key, size_t count, bool is_scanned,
                              struct dr_err *err)
{
    struct redis_call *call = NULL;
    enum dr_code rc =
        count == 0 || (is_scanned && c->warnings == NULL)
            ? DR_OK
            : redis_ask_each(c->s, n->name, (const char *[]){"PTTL", REDIS_THE_KEY, NULL}, key,
                             count, &call, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const redisReply *ttl = call == NULL ? NULL : call[i].reply;
        const bool is_known = ttl != NULL && ttl->type == REDIS_REPLY_INTEGER;
        if (ttl != NULL && (!is_known || ttl->integer >= 0)) {
            warn(c, is_known
                        ? "some held keys have an expiry, which a hold does not stop; remove it "
                          "with PERSIST"
                        : "this login may not run PTTL, so check that no held key has an expiry");
        }
        if (ttl != NULL && !is_known && !is_scanned) {
            rc = redis_fail_reply(call[i].to, ttl, "PTTL", err);
        } else {
            DR_ARRAY_GROW(c->hash, c->count, c->room);
            if (!is_known || ttl->integer != NO_SUCH_KEY) {
                c->hash[c->count++] = dr_fnv1a(DR_FNV_START, key[i].key, key[i].key_len);
            }
        }
    }
    redis_calls_free(call, call == NULL ? 0 : count);
    dr_arena_reset(c->s->scratch);
    return rc;
}

static enum dr_code take_listed(struct census *c, const struct redis_node *n, const json_t *keys,
                                struct dr_err *err)
{
    struct dr_item key[PAGE_KEYS];
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const json_t *name = json_array_get(keys, i);
        key[i % PAGE_KEYS] = (struct dr_item){.key = json_string_value(name),
                                              .key_len = (uint32_t)json_string_length(name)};
        if ((i + 1) % PAGE_KEYS == 0 || i + 1 == json_array_size(keys)) {
            DR_TRY(take_keys(c, n, key, i % PAGE_KEYS + 1, false, err));
        }
    }
    return DR_OK;
}

static enum dr_code take_page(struct census *c, const struct redis_node *n, const redisReply *page,
                              struct dr_err *err)
{
    struct dr_item *key = dr_arena_alloc(c->s->scratch, (page->elements + 1) * sizeof *key);
    size_t count = 0;
    for (size_t i = 0; i < page->elements; i++) {
        const redisReply *name = page->element[i];
        key[count] = (struct dr_item){.key = name->str, .key_len = (uint32_t)name->len};
        count += dr_legal_has_key(&c->hold, NULL, name->str, name->len);
    }
    return take_keys(c, n, key, count, true, err);
}

static enum dr_code scan_node(struct census *c, struct redis_node *n, const char *pattern,
                              struct dr_err *err)
{
    char cursor[NAME_BYTES] = "0";
    do {
        DR_AUTO(reply) redisReply *r = NULL;
        DR_TRY(redis_ask(n, &r, err, 6,
                         (const char *[]){"SCAN", cursor, "MATCH", pattern, "COUNT", "1000"}));
        if (r->type != REDIS_REPLY_ARRAY || r->elements != 2 ||
            r->element[0]->type != REDIS_REPLY_STRING) {
            return redis_fail_reply(n, r, "SCAN", err);
        }
        dr_copy_text(cursor, sizeof cursor, r->element[0]->str);
        DR_TRY(take_page(c, n, r->element[1], err));
    } while (strcmp(cursor, "0") != 0);
    return DR_OK;
}

/* The other policies evict only keys that have an expiry. */
static enum dr_code check_eviction(struct census *c, struct redis_node *n, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *r = NULL;
    const enum dr_code rc = c->warnings == NULL || n->lacks_info
                                ? DR_OK
                                : redis_ask(n, &r, err, 2, (const char *[]){"INFO", "memory"});
    if (r != NULL && r->str != NULL && redis_info_number(r->str, "maxmemory") > 0 &&
        strstr(r->str, "maxmemory_policy:allkeys") != NULL) {
        warn(c, "the server evicts any key when its memory is full, held or not; change "
                "maxmemory-policy");
    }
    return rc;
}

static int order_hashes(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

static enum dr_code count(void *impl, const json_t *hold, struct dr_legal_count *out,
                          struct dr_err *err)
{
    struct redis_store *s = impl;
    char name[NAME_BYTES];
    uint16_t primary[REDIS_NODES_MAX];
    const json_t *patterns = json_object_get(hold, "match"), *keys = json_object_get(hold, "keys");
    const char *pattern = json_array_size(patterns) == 1 && keys == NULL
                              ? json_string_value(json_array_get(patterns, 0))
                              : "*";
    if (!dr_legal_names(hold, database_of(s, name), NULL)) {
        return dr_fail(err, DR_NOT_FOUND, "the hold is on another database than %s", name);
    }
    struct census c = {.s = s, .hold.list = json_pack("[O]", hold), .warnings = out->warnings};
    s->is_table_fresh = false;
    enum dr_code rc = c.hold.list == NULL ? dr_fail_text(err) : redis_learn(s, err);
    const uint32_t nodes = rc == DR_OK ? redis_primaries(s, primary) : 0;
    for (uint32_t i = 0; rc == DR_OK && i < nodes; i++) {
        struct redis_node *n = s->node[primary[i]];
        if ((rc = redis_node_connect(s, n, err)) == DR_OK &&
            (rc = check_eviction(&c, n, err)) == DR_OK) {
            rc = patterns != NULL || keys == NULL
                     ? scan_node(&c, n, pattern, err)
                     : take_listed(&c, n, i == 0 || !s->is_cluster ? keys : NULL, err);
        }
    }
    if (c.count > 0) {
        qsort(c.hash, c.count, sizeof *c.hash, order_hashes);
    }
    for (size_t i = 0; i < c.count; i++) {
        out->items += i == 0 || c.hash[i] != c.hash[i - 1];
    }
    dr_free(c.hash);
    json_decref(c.hold.list);
    return rc;
}

static enum dr_code examine(void *impl, json_t *selection, struct dr_legal_count *out,
                            struct dr_err *err)
{
    char name[NAME_BYTES];
    return json_object_set_new(selection, "database", json_string(database_of(impl, name))) != 0
               ? dr_fail_text(err)
               : count(impl, selection, out, err);
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    ((struct redis_store *)impl)->holds = holds;
}

const struct dr_legal_ops redis_legal_ops = {
    .restore_can_replace = true, .examine = examine, .count = count, .use = use};
