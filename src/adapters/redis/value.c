/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, encodes and compares the value and expiry of keys. The codec is dr_values_encode of
 *
 *     [1, type, DUMP payload, expiry]               any type
 *     [2, the string, expiry]                       where a job takes only strings
 *     [3, type, elements, expiry, six numbers]      big keys
 *
 * An expiry is absolute, or null. docs/reference/archive-format.md has the details. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/redis_private.h"

enum { DUMP_FORM = 1, PLAIN_FORM = 2, BIG_FORM = 3 };
enum { DUMP_PARTS = 4, PLAIN_PARTS = 3, BIG_PARTS = 10 };
constexpr int CALLS_PER_KEY = 3;
constexpr size_t FOOTER_BYTES = 10;

#define SCHEMA(table)                                                                              \
    "{\"engine\":\"redis\",\"encoding\":\"redis-key\",\"tables\":[{\"schema\":\"\","               \
    "\"table\":\"" table "\",\"key\":[\"key\"],\"columns\":["                                      \
    "{\"name\":\"key\",\"type\":\"key\",\"logical\":\"binary\"},"                                  \
    "{\"name\":\"type\",\"type\":\"type\",\"logical\":\"text\"},"                                  \
    "{\"name\":\"value\",\"type\":\"value\",\"logical\":\"other\"},"                               \
    "{\"name\":\"expiry\",\"type\":\"unix-ms\",\"logical\":\"timestamptz\"}]}]}"

const char *redis_schema(const struct redis_spec *p)
{
    return p->keys.is_general ? SCHEMA("keys") : SCHEMA("stats");
}

void redis_value_encode(const struct redis_value *v, struct dr_str *out)
{
    const struct dr_value payload = {
        .type = DR_V_BLOB, .data = v->payload, .len = v->payload_bytes};
    const struct dr_value expiry = {.type = v->expires_ms < 0 ? DR_V_NULL : DR_V_INT,
                                    .i = v->expires_ms};
    dr_str_clear(out);
    if (v->is_plain) {
        const struct dr_value form = {.type = DR_V_INT, .i = PLAIN_FORM};
        dr_values_encode((struct dr_value[]){form, payload, expiry}, PLAIN_PARTS, out);
        return;
    }
    const struct dr_value part[BIG_PARTS] = {
        {.type = DR_V_INT, .i = v->is_big ? BIG_FORM : DUMP_FORM},
        {.type = DR_V_TEXT, .data = v->type, .len = v->type_bytes},
        payload,
        expiry,
        {.type = DR_V_INT, .i = (int64_t)v->big.first_part},
        {.type = DR_V_INT, .i = (int64_t)v->big.part_count},
        {.type = DR_V_INT, .i = (int64_t)v->big.bytes},
        {.type = DR_V_INT, .i = (int64_t)v->big.digest.elements},
        {.type = DR_V_INT, .i = (int64_t)v->big.digest.low},
        {.type = DR_V_INT, .i = (int64_t)v->big.digest.high},
    };
    dr_values_encode(part, v->is_big ? BIG_PARTS : DUMP_PARTS, out);
}

enum dr_code redis_value_decode(const struct dr_item *item, struct redis_value *out,
                                struct dr_err *err)
{
    struct dr_value part[BIG_PARTS];
    uint32_t count = 0;
    *out = (struct redis_value){};
    DR_TRY(dr_values_decode(item->value, item->value_len, part, BIG_PARTS, &count, err));
    if (count == PLAIN_PARTS && part[0].type == DR_V_INT && part[0].i == PLAIN_FORM &&
        part[1].type == DR_V_BLOB && (part[2].type == DR_V_INT || part[2].type == DR_V_NULL)) {
        out->is_plain = true;
        out->payload = part[1].len > 0 ? part[1].data : "";
        out->payload_bytes = part[1].len;
        out->expires_ms = part[2].type == DR_V_NULL ? -1 : part[2].i;
        return DR_OK;
    }
    bool is_big = count == BIG_PARTS;
    for (uint32_t i = DUMP_PARTS; i < count; i++) {
        is_big = is_big && part[i].type == DR_V_INT;
    }
    if ((count != DUMP_PARTS && !is_big) || part[0].type != DR_V_INT ||
        part[0].i != (is_big ? BIG_FORM : DUMP_FORM) || part[1].type != DR_V_TEXT ||
        part[2].type != DR_V_BLOB || part[2].len == 0 ||
        (part[3].type != DR_V_INT && part[3].type != DR_V_NULL)) {
        return dr_fail(err, DR_CORRUPT, "redis: an archived value is malformed");
    }
    *out = (struct redis_value){
        .is_big = is_big,
        .type = part[1].data,
        .type_bytes = part[1].len,
        .payload = part[2].data,
        .payload_bytes = part[2].len,
        .expires_ms = part[3].type == DR_V_NULL ? -1 : part[3].i,
    };
    if (is_big) {
        out->big = (struct redis_big){
            .first_part = (uint64_t)part[4].i,
            .part_count = (uint64_t)part[5].i,
            .bytes = (uint64_t)part[6].i,
            .digest = {(uint64_t)part[7].i, (uint64_t)part[8].i, (uint64_t)part[9].i}};
    }
    return DR_OK;
}

bool redis_item_is_plain(const struct dr_item *item)
{
    struct redis_value v;
    return item->value != nullptr && redis_value_decode(item, &v, nullptr) == DR_OK && v.is_plain;
}

bool redis_item_is_big(const struct dr_item *item)
{
    struct redis_value v;
    return item->value != nullptr && redis_value_decode(item, &v, nullptr) == DR_OK && v.is_big;
}

/* Servers before 7.0 tell only the remaining time, so the computed expiry differs a little. */
bool redis_expiry_same(const struct redis_store *s, const struct redis_value *a,
                       const struct redis_value *b)
{
    int64_t slack = s->lacks_pexpiretime ? REDIS_EXPIRY_SLACK_MS : 0;
    bool is_forever = a->expires_ms < 0 || b->expires_ms < 0;
    return is_forever ? a->expires_ms == b->expires_ms
                      : llabs(a->expires_ms - b->expires_ms) <= slack;
}

/* A dump ends in the server's format version and a checksum, which an upgrade changes. */
bool redis_value_same(const struct redis_store *s, const struct redis_value *a,
                      const struct redis_value *b)
{
    size_t footer = a->is_plain || a->payload_bytes < FOOTER_BYTES ? 0 : FOOTER_BYTES;
    return !a->is_other_type && !b->is_other_type && a->payload_bytes == b->payload_bytes &&
           memcmp(a->payload, b->payload, a->payload_bytes - footer) == 0 &&
           redis_expiry_same(s, a, b);
}

bool redis_value_equivalent(const struct redis_store *s, const struct redis_value *was,
                            const struct redis_value *is)
{
    return redis_value_same(s, was, is) ||
           (redis_expiry_same(s, was, is) && redis_dump_same_elements(was, is));
}

/* ---- types ---- */

static const char *type_of(const struct redis_spec *p, const redisReply *r)
{
    for (uint32_t i = 0; i < p->type_count; i++) {
        if (strcmp(p->type[i], r->str) == 0) {
            return p->type[i];
        }
    }
    return strcmp(r->str, "none") == 0 ? "none" : "other";
}

enum dr_code redis_types(struct redis_store *s, const char *node, const struct redis_spec *p,
                         const struct dr_item *item, size_t count, const char **type_out,
                         struct dr_err *err)
{
    struct redis_call *call = nullptr;
    enum dr_code rc =
        redis_ask_each(s, node, REDIS_WORDS("TYPE", REDIS_THE_KEY), item, count, &call, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        if (call[i].reply->type == REDIS_REPLY_STATUS) {
            type_out[i] = type_of(p, call[i].reply);
        } else {
            rc = redis_fail_reply(call[i].to, call[i].reply, "TYPE", err);
        }
    }
    redis_calls_free(call, call == nullptr ? 0 : count);
    return rc;
}

/* GETRANGE of two bytes: enough to tell "0" from "00", and no big value travels. */
enum dr_code redis_zeroes(struct redis_store *s, const char *node, const struct dr_item *item,
                          size_t count, bool *out, struct dr_err *err)
{
    struct redis_call *call = nullptr;
    enum dr_code rc = redis_ask_each(s, node, REDIS_WORDS("GETRANGE", REDIS_THE_KEY, "0", "1"),
                                     item, count, &call, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const redisReply *r = call[i].reply;
        out[i] = r->type == REDIS_REPLY_STRING && r->len == 1 && r->str[0] == '0';
        if (r->type == REDIS_REPLY_ERROR && !redis_is_error(r, "WRONGTYPE")) {
            rc = redis_fail_reply(call[i].to, r, "GETRANGE", err);
        }
    }
    redis_calls_free(call, call == nullptr ? 0 : count);
    return rc;
}

/* ---- looking ---- */

void redis_look_free(struct redis_look *l)
{
    redis_calls_free(l->call, l->call_count);
    *l = (struct redis_look){};
}

static void make_look(struct redis_store *s, const struct dr_item *item, size_t count, bool watch,
                      struct redis_look *out)
{
    const char *expiry = s->lacks_pexpiretime ? "PTTL" : "PEXPIRETIME";
    size_t run_end = 0;
    for (size_t i = 0; i < count; i++) {
        if (watch && i == run_end) {
            size_t run = redis_run_length(s, item, i, count, REDIS_KEYS_PER_COMMAND);
            redis_call_make(s, &out->call[out->call_count++], "WATCH", &item[i], run);
            run_end = i + run;
        }
        redis_call_make(s, &out->call[out->call_count++],
                        redis_item_is_plain(&item[i]) ? "GET" : "DUMP", &item[i], 1);
        redis_call_make(s, &out->call[out->call_count++], expiry, &item[i], 1);
    }
}

static enum dr_code read_one(struct redis_store *s, const struct redis_call *dump,
                             const struct redis_call *expiry, int64_t now, struct redis_value *out,
                             struct dr_err *err)
{
    const redisReply *r = dump->reply;
    const redisReply *e = expiry->reply;
    *out = (struct redis_value){.type = "string", .type_bytes = 6, .expires_ms = -1};
    if (r->type == REDIS_REPLY_NIL) {
        return DR_OK;
    }
    if (redis_is_error(r, "WRONGTYPE")) {
        *out = (struct redis_value){.payload = "", .is_other_type = true};
        return DR_OK;
    }
    if (r->type != REDIS_REPLY_STRING) {
        return redis_fail_reply(dump->to, r, dump->argv[0], err);
    }
    if (e->type != REDIS_REPLY_INTEGER) {
        return redis_fail_reply(expiry->to, e, expiry->argv[0], err);
    }
    if (e->integer == -2) {
        return DR_OK; /* expired in between: it is absent */
    }
    out->payload = r->str;
    out->payload_bytes = r->len;
    out->expires_ms = e->integer < 0 ? -1 : e->integer + (s->lacks_pexpiretime ? now : 0);
    return DR_OK;
}

static enum dr_code read_look(struct redis_store *s, struct redis_look *l, bool *again,
                              struct dr_err *err)
{
    size_t key = 0;
    int64_t now = dr_wall_now();
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < l->call_count; i++) {
        struct redis_call *c = &l->call[i];
        if (c->argv[0][0] == 'W') {
            if (redis_is_error(c->reply, "TRYAGAIN")) {
                s->redirects++; /* a slot on its way: these keys are simply not watched */
            } else if (c->reply->type != REDIS_REPLY_STATUS) {
                rc = redis_fail_reply(c->to, c->reply, "WATCH", err);
            }
            continue;
        }
        if (!s->lacks_pexpiretime && redis_is_unknown_command(c[1].reply)) {
            s->lacks_pexpiretime = true;
            *again = true;
            return DR_OK;
        }
        rc = read_one(s, c, c + 1, now, &l->value[key++], err);
        i++;
    }
    assert(rc != DR_OK || key == l->count);
    return rc;
}

static enum dr_code exchange_and_read(struct redis_store *s, const char *node,
                                      struct redis_look *out, bool *again, struct dr_err *err)
{
    DR_TRY(redis_exchange(s, node, out->call, out->call_count, nullptr, err));
    return read_look(s, out, again, err);
}

enum dr_code redis_look(struct redis_store *s, const char *node, const struct dr_item *item,
                        size_t count, bool watch, struct redis_look *out, struct dr_err *err)
{
    bool again = true;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && again) { /* twice where a server turns out to be old */
        again = false;
        *out = (struct redis_look){.count = count};
        out->call = dr_arena_array(s->scratch, count * CALLS_PER_KEY, sizeof *out->call);
        out->value = dr_arena_array(s->scratch, count, sizeof *out->value);
        memset(out->call, 0, count * CALLS_PER_KEY * sizeof *out->call);
        make_look(s, item, count, watch, out);
        rc = exchange_and_read(s, node, out, &again, err);
        if (rc != DR_OK || again) {
            redis_look_free(out);
        }
    }
    return rc;
}
