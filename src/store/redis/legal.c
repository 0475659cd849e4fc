/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (../legal_hold.h): scan.c never picks a key that they name. A hold's "database" is
 * db0, db1 and so on. Runs on the handle's thread. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "store/redis/redis_private.h"

enum { NAME_BYTES = 24 };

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

/* A key that a resize shows twice counts twice. */
static enum dr_code count_node(struct redis_node *n, const struct dr_legal_holds *one,
                               const char *pattern, uint64_t *sum, struct dr_err *err)
{
    char cursor[NAME_BYTES] = "0";
    enum dr_code rc = DR_OK;
    do {
        redisReply *r = NULL;
        rc = redis_ask(n, &r, err, 6,
                       (const char *[]){"SCAN", cursor, "MATCH", pattern, "COUNT", "1000"});
        if (rc == DR_OK && (r->type != REDIS_REPLY_ARRAY || r->elements != 2 ||
                            r->element[0]->type != REDIS_REPLY_STRING)) {
            rc = redis_fail_reply(n, r, "SCAN", err);
        } else if (rc == DR_OK) {
            dr_copy_text(cursor, sizeof cursor, r->element[0]->str);
            for (size_t i = 0; i < r->element[1]->elements; i++) {
                const redisReply *key = r->element[1]->element[i];
                *sum += dr_legal_has_key(one, NULL, key->str, key->len);
            }
        }
        freeReplyObject(r);
    } while (rc == DR_OK && strcmp(cursor, "0") != 0);
    return rc;
}

static enum dr_code examine(void *impl, json_t *selection, struct dr_legal_count *out,
                            struct dr_err *err)
{
    struct redis_store *s = impl;
    char name[NAME_BYTES];
    uint16_t primary[REDIS_NODES_MAX];
    const json_t *patterns = json_object_get(selection, "match");
    const bool is_one =
        json_array_size(patterns) == 1 && json_object_get(selection, "keys") == NULL;
    const struct dr_legal_holds one = {.list = json_pack("[O]", selection)};
    enum dr_code rc =
        one.list == NULL ||
                json_object_set_new(selection, "database", json_string(database_of(s, name))) != 0
            ? dr_fail_nomem(err)
            : redis_learn(s, err);
    const uint32_t count = rc == DR_OK ? redis_primaries(s, primary) : 0;
    for (uint32_t i = 0; rc == DR_OK && i < count; i++) {
        rc = redis_node_connect(s, s->node[primary[i]], err);
        if (rc == DR_OK) {
            rc = count_node(s->node[primary[i]], &one,
                            is_one ? json_string_value(json_array_get(patterns, 0)) : "*",
                            &out->items, err);
        }
    }
    json_decref(one.list);
    return rc;
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    ((struct redis_store *)impl)->holds = holds;
}

const struct dr_legal_ops redis_legal_ops = {
    .keys = "match keys", .restore_can_replace = true, .examine = examine, .use = use};
