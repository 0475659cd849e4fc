/* SPDX-License-Identifier: Apache-2.0 */
/* The commonest prefixes of keys as an outline (sql/table/outline.h), from a sample of each server.
 * Neither SCAN nor PTTL resets an idle time. Runs in the handle's thread. */
#include "sql/table/outline.h"

#include <string.h>

#include "adapters/redis/redis_private.h"

constexpr int KEYS_MAX = 20000;
constexpr int PAGES_MAX = 200;
constexpr int ASKED_MAX = 20;
constexpr size_t PREFIX_BYTES = 64;
constexpr int SHARED_MIN = 10;

/* What the group of a prefix counts, in a JSON list. */
enum { SEEN, ASKED, LASTING };

static json_int_t add_to(json_t *group, size_t which, json_int_t more)
{
    json_t *count = json_array_get(group, which);
    (void)json_integer_set(count, json_integer_value(count) + more);
    return json_integer_value(count);
}

static enum dr_code note_key(struct redis_node *n, const redisReply *key, json_t *groups,
                             struct dr_err *err)
{
    if (key->type != REDIS_REPLY_STRING || strlen(key->str) != key->len) {
        return DR_OK;
    }
    const size_t bytes = strspn(key->str, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_-");
    if (bytes == 0 || bytes >= PREFIX_BYTES || (key->str[bytes] != ':' && key->str[bytes] != '/')) {
        return DR_OK;
    }
    if (json_object_getn(groups, key->str, bytes + 1) == nullptr &&
        json_object_setn_new(groups, key->str, bytes + 1, json_pack("[iii]", 0, 0, 0)) != 0) {
        return dr_fail_text(err);
    }
    json_t *group = json_object_getn(groups, key->str, bytes + 1);
    if (add_to(group, SEEN, 1) > ASKED_MAX) {
        return DR_OK;
    }
    DR_AUTO(reply) redisReply *r = nullptr;
    DR_TRY(redis_ask(n, &r, err, 2, (const char *[]){"PTTL", key->str}));
    if (r->type == REDIS_REPLY_INTEGER) {
        (void)add_to(group, ASKED, 1);
        (void)add_to(group, LASTING, r->integer == -1);
    }
    return DR_OK;
}

/* Moves `cursor` on, and adds the page's keys to *count. */
static enum dr_code read_page(struct redis_node *n, char cursor[PREFIX_BYTES], json_t *groups,
                              size_t *count, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *r = nullptr;
    DR_TRY(redis_ask(n, &r, err, 4, (const char *[]){"SCAN", cursor, "COUNT", "500"}));
    if (r->type != REDIS_REPLY_ARRAY || r->elements != 2 || r->element[0]->str == nullptr) {
        return redis_fail_reply(n, r, "SCAN", err);
    }
    dr_copy_text(cursor, PREFIX_BYTES, r->element[0]->str);
    *count += r->element[1]->elements;
    for (size_t i = 0; i < r->element[1]->elements; i++) {
        DR_TRY(note_key(n, r->element[1]->element[i], groups, err));
    }
    return DR_OK;
}

/* Adds the server's keys to *total, and those that it has looked at to *count. */
static enum dr_code sample_server(struct redis_store *s, struct redis_node *n, json_t *groups,
                                  size_t *count, double *total, struct dr_err *err)
{
    char cursor[PREFIX_BYTES] = "0";
    DR_AUTO(reply) redisReply *r = nullptr;
    size_t own = 0;
    DR_TRY(redis_node_use(s, n, err));
    for (unsigned page = 0;
         page < PAGES_MAX && own < KEYS_MAX && (page == 0 || strcmp(cursor, "0") != 0); page++) {
        DR_TRY(read_page(n, cursor, groups, &own, err));
    }
    DR_TRY(redis_ask(n, &r, err, 1, (const char *[]){"DBSIZE"}));
    *count += own;
    *total += r->type == REDIS_REPLY_INTEGER ? (double)r->integer : (double)own;
    return DR_OK;
}

enum dr_code redis_outline(void *impl, const char *database, json_t *tables, struct dr_err *err)
{
    struct redis_store *s = impl;
    uint16_t index[REDIS_NODES_MAX];
    DR_AUTO(json) json_t *groups = json_object();
    size_t count = 0;
    double total = 0;
    s->is_planning = true;
    DR_TRY(redis_learn(s, err));
    const uint32_t servers = redis_primaries(s, index);
    for (uint32_t i = 0; i < servers; i++) {
        DR_TRY(sample_server(s, s->node[index[i]], groups, &count, &total, err));
    }
    DR_JSON_MEMBERS (prefix, group, groups) {
        const json_int_t seen = add_to(group, SEEN, 0);
        if (seen >= SHARED_MIN) { /* a rare prefix could be somebody's name */
            DR_TRY(dr_outline_add_table(
                tables,
                json_pack("{s:s, s:s, s:I, s:I, s:I}", "database", "", "name", prefix, "rows",
                          (json_int_t)((double)seen * total / (double)count), "asked",
                          add_to(group, ASKED, 0), "lasting", add_to(group, LASTING, 0)),
                err));
        }
    }
    return DR_OK;
}
