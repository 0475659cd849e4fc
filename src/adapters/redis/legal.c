/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (store/legal_hold.h): scan.c never picks a key that they name. A hold's "database" is
 * db0, db1 and so on. Runs on the handle's thread. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/hash.h"

constexpr size_t NAME_BYTES = 24;
constexpr int PAGE_KEYS = 1000;
constexpr int NO_SUCH_KEY = -2;

static const char *database_of(const struct redis_store *s, char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, "db%" PRIu32, s->db);
    return name;
}

static const struct dr_item marks_key = {.key = DR_LEGAL_MARKS,
                                         .key_len = sizeof DR_LEGAL_MARKS - 1};

static bool is_marks_key(const struct dr_item *item)
{
    return item->key_len == marks_key.key_len &&
           memcmp(item->key, marks_key.key, marks_key.key_len) == 0;
}

bool redis_legal_admits(const struct redis_store *s, const struct dr_item *item)
{
    char name[NAME_BYTES];
    const bool is_held = dr_legal_has_key(s->holds, database_of(s, name), item->key, item->key_len);
    return is_held == s->holds->is_inverted && !is_marks_key(item);
}

/* SCAN can show a key twice, so the keys are collected as hashes. */
struct census {
    struct redis_store *s;
    const struct dr_legal_hold *hold;
    json_t *warnings; /* NULL: not wanted, or there is one */
    struct dr_set hashes;
};

static void warn(struct census *c, const char *text)
{
    (void)json_array_append_new(c->warnings, json_string(text));
    c->warnings = nullptr;
}

/* Keys that SCAN has not shown may be missing. */
static enum dr_code take_keys(struct census *c, const struct redis_node *n,
                              const struct dr_item *key, size_t count, bool is_scanned,
                              struct dr_err *err)
{
    struct redis_call *call = nullptr;
    enum dr_code rc =
        count == 0 || (is_scanned && c->warnings == nullptr)
            ? DR_OK
            : redis_ask_each(c->s, n->name, (const char *[]){"PTTL", REDIS_THE_KEY, nullptr}, key,
                             count, &call, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const redisReply *ttl = call == nullptr ? nullptr : call[i].reply;
        const bool is_known = ttl != nullptr && ttl->type == REDIS_REPLY_INTEGER;
        if (ttl != nullptr && (!is_known || ttl->integer >= 0)) {
            warn(c, is_known
                        ? "some held keys have an expiry, which a hold does not stop; remove it "
                          "with PERSIST"
                        : "this login may not run PTTL, so check that no held key has an expiry");
        }
        if (ttl != nullptr && !is_known && !is_scanned) {
            rc = redis_fail_reply(call[i].to, ttl, "PTTL", err);
        } else if (!is_known || ttl->integer != NO_SUCH_KEY) {
            const uint64_t hash = dr_fnv1a(DR_FNV_START, key[i].key, key[i].key_len);
            rc = dr_set_try_add(&c->hashes, &hash, sizeof hash, err);
        }
    }
    redis_calls_free(call, call == nullptr ? 0 : count);
    dr_arena_reset(c->s->scratch);
    return rc;
}

static enum dr_code take_listed(struct census *c, const struct redis_node *n, struct dr_err *err)
{
    struct dr_item key[PAGE_KEYS];
    const struct dr_legal_list keys = c->hold->keys;
    for (size_t i = 0; i < keys.count; i++) {
        key[i % PAGE_KEYS] =
            (struct dr_item){.key = keys.text[i], .key_len = (uint32_t)strlen(keys.text[i])};
        if ((i + 1) % PAGE_KEYS == 0 || i + 1 == keys.count) {
            DR_TRY(take_keys(c, n, key, i % PAGE_KEYS + 1, false, err));
        }
    }
    return DR_OK;
}

static enum dr_code take_page(struct census *c, const struct redis_node *n, const redisReply *page,
                              struct dr_err *err)
{
    struct dr_item *key = dr_arena_array(c->s->scratch, page->elements + 1, sizeof *key);
    size_t count = 0;
    for (size_t i = 0; i < page->elements; i++) {
        const redisReply *name = page->element[i];
        key[count] = (struct dr_item){.key = name->str, .key_len = (uint32_t)name->len};
        count += dr_legal_selects_key(c->hold, name->str, name->len) && !is_marks_key(&key[count]);
    }
    return take_keys(c, n, key, count, true, err);
}

static enum dr_code scan_node(struct census *c, struct redis_node *n, const char *pattern,
                              struct dr_err *err)
{
    char cursor[NAME_BYTES] = "0";
    do {
        DR_AUTO(reply) redisReply *r = nullptr;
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
    DR_AUTO(reply) redisReply *r = nullptr;
    const enum dr_code rc = c->warnings == nullptr || n->lacks_info
                                ? DR_OK
                                : redis_ask(n, &r, err, 2, (const char *[]){"INFO", "memory"});
    if (r != nullptr && r->str != nullptr && redis_info_number(r->str, "maxmemory") > 0 &&
        strstr(r->str, "maxmemory_policy:allkeys") != nullptr) {
        warn(c, "the server evicts any key when its memory is full, held or not; change "
                "maxmemory-policy");
    }
    return rc;
}

static enum dr_code count(void *impl, const struct dr_legal_hold *hold, struct dr_legal_count *out,
                          struct dr_err *err)
{
    struct redis_store *s = impl;
    char name[NAME_BYTES];
    uint16_t primary[REDIS_NODES_MAX];
    const bool has_keys = hold->keys.count > 0;
    const char *pattern = hold->match.count == 1 && !has_keys ? hold->match.text[0] : "*";
    if (!dr_legal_names(hold, database_of(s, name), nullptr)) {
        return dr_fail(err, DR_NOT_FOUND, "the hold is on another database than %s", name);
    }
    struct census c = {.s = s, .hold = hold, .warnings = out->warnings};
    s->is_table_fresh = false;
    enum dr_code rc = redis_learn(s, err);
    const uint32_t nodes = rc == DR_OK ? redis_primaries(s, primary) : 0;
    for (uint32_t i = 0; rc == DR_OK && i < nodes; i++) {
        struct redis_node *n = s->node[primary[i]];
        if ((rc = redis_node_connect(s, n, err)) == DR_OK &&
            (rc = check_eviction(&c, n, err)) == DR_OK) {
            rc = hold->match.count > 0 || !has_keys ? scan_node(&c, n, pattern, err)
                 : i == 0 || !s->is_cluster         ? take_listed(&c, n, err)
                                                    : DR_OK;
        }
    }
    out->items += c.hashes.count;
    dr_set_fini(&c.hashes);
    return rc;
}

static enum dr_code examine(void *impl, struct dr_legal_hold *hold, struct dr_legal_count *out,
                            struct dr_err *err)
{
    char name[NAME_BYTES];
    hold->database = dr_arena_strdup(hold->arena, database_of(impl, name));
    return count(impl, hold, out, err);
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    ((struct redis_store *)impl)->holds = holds;
}

/* The marks are the fields of one hash. Without a cluster, the first primary has it. */
static enum dr_code ask_about_marks(struct redis_store *s, const char *const *words,
                                    redisReply **out, struct dr_err *err)
{
    uint16_t primary[REDIS_NODES_MAX];
    struct redis_call *call = nullptr;
    DR_TRY(s->is_kind_known ? DR_OK : redis_learn(s, err));
    if (redis_primaries(s, primary) == 0) {
        return dr_fail(err, DR_UNREACHABLE, "redis: no primary is known");
    }
    DR_TRY(redis_ask_each(s, s->node[primary[0]]->name, words, &marks_key, 1, &call, err));
    *out = call->reply;
    return redis_is_error(*out, "") ? redis_fail_reply(call->to, *out, words[0], err) : DR_OK;
}

static enum dr_code read_marks(void *impl, const char *database, json_t *texts, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *r = nullptr;
    const enum dr_code rc =
        ask_about_marks(impl, (const char *[]){"HVALS", REDIS_THE_KEY, nullptr}, &r, err);
    if (r != nullptr && redis_is_unavailable(r)) {
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    for (size_t i = 0; r != nullptr && i < r->elements; i++) {
        DR_TRY(
            dr_json_add(texts, json_stringn_nocheck(r->element[i]->str, r->element[i]->len), err));
    }
    return DR_OK;
}

static enum dr_code write_mark(void *impl, const struct dr_legal_mark *mark, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *r = nullptr;
    const char *command = mark->text != nullptr ? "HSET" : "HDEL";
    return ask_about_marks(
        impl, (const char *[]){command, REDIS_THE_KEY, mark->id, mark->text, nullptr}, &r, err);
}

const struct dr_legal_ops redis_legal_ops = {.examine = examine,
                                             .count = count,
                                             .use = use,
                                             .read_marks = read_marks,
                                             .write_mark = write_mark};
