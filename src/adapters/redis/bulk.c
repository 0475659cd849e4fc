/* SPDX-License-Identifier: Apache-2.0 */
/* Reads values in bulk. MGET says which keys are strings and what they hold, and only those are
 * asked for their expiry, if any key expires. A key may change in between; erasing compares both
 * again. */
#include <stdio.h>
#include <string.h>

#include "adapters/redis/redis_private.h"

static enum dr_code note_values(const struct redis_call *c, struct redis_value *value,
                                struct dr_err *err)
{
    if (c->reply->type != REDIS_REPLY_ARRAY || c->reply->elements != c->keys) {
        return redis_fail_reply(c->to, c->reply, "MGET", err);
    }
    for (size_t i = 0; i < c->keys; i++) {
        const redisReply *r = c->reply->element[i];
        value[i] = (struct redis_value){.is_plain = true,
                                        .expires_ms = -1,
                                        .payload = r->type == REDIS_REPLY_STRING ? r->str : nullptr,
                                        .payload_bytes = r->len};
    }
    return DR_OK;
}

static enum dr_code read_values(struct redis_store *s, const char *node, const struct dr_item *item,
                                size_t per_command, struct redis_look *l, struct dr_err *err)
{
    redis_calls_free(l->call, l->call_count);
    l->call_count = 0;
    for (size_t i = 0, run = 0; i < l->count; i += run) {
        run = redis_run_length(s, item, i, l->count, per_command);
        redis_call_make(s, &l->call[l->call_count++], "MGET", &item[i], run);
    }
    DR_TRY(redis_exchange(s, node, l->call, l->call_count, nullptr, err));
    for (size_t c = 0, i = 0; c < l->call_count; i += l->call[c++].keys) {
        DR_TRY(note_values(&l->call[c], &l->value[i], err));
    }
    return DR_OK;
}

static enum dr_code read_expiries(struct redis_store *s, const char *node,
                                  const struct dr_item *item, struct redis_look *l,
                                  struct dr_err *err)
{
    const bool is_relative = s->lacks_pexpiretime;
    const char *command = is_relative ? "PTTL" : "PEXPIRETIME";
    size_t at = l->call_count;
    for (size_t i = 0; i < l->count; i++) {
        if (l->value[i].payload != nullptr) {
            redis_call_make(s, &l->call[l->call_count++], command, &item[i], 1);
        }
    }
    enum dr_code rc = redis_exchange(s, node, l->call + at, l->call_count - at, nullptr, err);
    const int64_t origin = is_relative ? dr_wall_now() : 0;
    for (size_t i = 0; rc == DR_OK && i < l->count; i++) {
        if (l->value[i].payload == nullptr) {
            continue;
        }
        const struct redis_call *c = &l->call[at++];
        if (c->reply->type != REDIS_REPLY_INTEGER) {
            return redis_fail_reply(c->to, c->reply, command, err);
        }
        if (c->reply->integer == -2) {
            l->value[i].payload = nullptr; /* gone in between */
        } else {
            l->value[i].expires_ms = c->reply->integer < 0 ? -1 : origin + c->reply->integer;
        }
    }
    return rc;
}

/* Asks once per batch whether any key of the database expires. */
static enum dr_code note_expiries(const struct redis_store *s, struct redis_node *n,
                                  struct dr_err *err)
{
    static const char *words[] = {"INFO", "keyspace"};
    char db[16];
    char line[128];
    DR_AUTO(reply) redisReply *reply = nullptr;
    if (n->expiries_token == s->token) {
        return DR_OK;
    }
    n->expiries_token = s->token;
    enum dr_code rc = n->lacks_info ? DR_OK : redis_ask(n, &reply, err, 2, words);
    (void)snprintf(db, sizeof db, "db%u", s->db);
    n->has_no_expiries =
        reply != nullptr && reply->type == REDIS_REPLY_STRING &&
        strstr(redis_info_field(reply->str, db, line, sizeof line), ",expires=0,") != nullptr;
    return rc;
}

static enum dr_code read_dumps(struct redis_store *s, const char *node, const struct dr_item *item,
                               struct redis_look *l, struct dr_err *err)
{
    for (size_t i = 0; i < l->count; i++) {
        redis_call_make(s, &l->call[l->call_count++], "DUMP", &item[i], 1);
    }
    DR_TRY(redis_exchange(s, node, l->call, l->call_count, nullptr, err));
    for (size_t i = 0; i < l->count; i++) {
        const redisReply *r = l->call[i].reply;
        l->value[i] =
            (struct redis_value){.expires_ms = -1, .payload = r->str, .payload_bytes = r->len};
        if (r->type != REDIS_REPLY_STRING && r->type != REDIS_REPLY_NIL) {
            return redis_fail_reply(l->call[i].to, r, "DUMP", err);
        }
    }
    return DR_OK;
}

static enum dr_code read_strings(struct redis_store *s, const char *node,
                                 const struct dr_item *item, struct redis_look *l,
                                 struct dr_err *err)
{
    enum dr_code rc = read_values(s, node, item, redis_pace_of(s, "MGET")->keys, l, err);
    if (rc == DR_BUSY && s->is_cluster) { /* a moving slot serves only single keys */
        rc = read_values(s, node, item, 1, l, err);
    }
    return rc;
}

enum dr_code redis_look_in_bulk(struct redis_store *s, const char *node, const struct dr_item *item,
                                size_t count, bool are_strings, struct redis_look *out,
                                struct dr_err *err)
{
    *out = (struct redis_look){.count = count};
    out->call = dr_arena_array(s->scratch, 2 * count, sizeof *out->call);
    out->value = dr_arena_array(s->scratch, count, sizeof *out->value);
    enum dr_code rc =
        are_strings ? read_strings(s, node, item, out, err) : read_dumps(s, node, item, out, err);
    bool may_expire = false;
    for (size_t c = 0; rc == DR_OK && c < out->call_count; c++) {
        rc = note_expiries(s, out->call[c].to, err);
        may_expire = may_expire || !out->call[c].to->has_no_expiries;
    }
    if (rc == DR_OK && may_expire) {
        const size_t first = out->call_count;
        rc = read_expiries(s, node, item, out, err);
        if (rc == DR_UNSUPPORTED && !s->lacks_pexpiretime &&
            redis_is_unknown_command(out->call[first].reply)) {
            s->lacks_pexpiretime = true;
            redis_calls_free(out->call + first, out->call_count - first);
            out->call_count = first;
            rc = read_expiries(s, node, item, out, err);
        }
    }
    if (rc != DR_OK) {
        redis_look_free(out);
    }
    return rc;
}
