/* SPDX-License-Identifier: Apache-2.0 */
/* How big keys are, and how much a server takes in one command. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "adapters/redis/big_private.h"

constexpr int ELEMENT_BYTES_GUESS = 128;
constexpr size_t FRAMING_BYTES = 1024;

/* Without MEMORY USAGE, the number of elements has to do. */
static enum dr_code guess_sizes(struct redis_store *s, const char *node, const struct dr_item *item,
                                const char *const *type, size_t count, uint64_t *bytes_out,
                                struct dr_err *err)
{
    struct redis_call *call = dr_arena_array(s->scratch, count, sizeof *call);
    size_t made = 0;
    for (; made < count; made++) {
        const struct redis_big_type *t = redis_big_type_of(type[made], strlen(type[made]));
        const char *command = t == nullptr ? "EXISTS" : t->length_command;
        bytes_out[made] = strcmp(type[made], "string") == 0 ? 1 : ELEMENT_BYTES_GUESS;
        redis_call_make(s, &call[made], command, &item[made], 1);
    }
    enum dr_code rc = redis_exchange(s, node, call, count, nullptr, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const redisReply *r = call[i].reply;
        bytes_out[i] *= r->type == REDIS_REPLY_INTEGER ? (uint64_t)r->integer : 0;
    }
    redis_calls_free(call, made);
    return rc;
}

enum dr_code redis_sizes(struct redis_store *s, const char *node, const struct dr_item *item,
                         const char *const *type, size_t count, uint64_t *bytes_out,
                         struct dr_err *err)
{
    const char *const *of_strings = REDIS_WORDS("STRLEN", REDIS_THE_KEY);
    const char *const *of_any = REDIS_WORDS("MEMORY", "USAGE", REDIS_THE_KEY, "SAMPLES", "64");
    struct redis_call *call = nullptr;
    bool is_refused = false;
    enum dr_code rc =
        redis_ask_each(s, node, type == nullptr ? of_strings : of_any, item, count, &call, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const redisReply *r = call[i].reply;
        bytes_out[i] = r->type == REDIS_REPLY_INTEGER && r->integer > 0 ? (uint64_t)r->integer : 0;
        is_refused = is_refused || redis_is_unavailable(r);
    }
    redis_calls_free(call, count);
    return is_refused && type != nullptr ? guess_sizes(s, node, item, type, count, bytes_out, err)
                                         : rc;
}

enum dr_code redis_read_setting(struct redis_node *n, const char *name, char *value_out,
                                size_t value_bytes, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *reply = nullptr;
    enum dr_code rc =
        n->is_proxy ? DR_OK : redis_ask(n, &reply, err, 3, (const char *[]){"CONFIG", "GET", name});
    dr_copy_text(value_out, value_bytes, redis_reply_field(reply, name));
    return rc;
}

static enum dr_code fail_limit(const struct redis_node *n, const char *setting, uint64_t bytes,
                               struct dr_err *err)
{
    return dr_fail(err, DR_REFUSED, "redis %s takes no value of %" PRIu64 " bytes; raise %s",
                   n->name, bytes, setting);
}

static enum dr_code check_setting(struct redis_node *n, const char *name, uint64_t bytes,
                                  bool *is_known_out, struct dr_err *err)
{
    char text[32];
    uint64_t limit = 0;
    enum dr_code rc = redis_read_setting(n, name, text, sizeof text, err);
    *is_known_out = dr_parse_u64(text, &limit);
    return *is_known_out && bytes > limit ? fail_limit(n, name, bytes, err) : rc;
}

/* GETBIT refuses an offset past proto-max-bulk-len before it looks at the key. */
static enum dr_code try_offset(struct redis_store *s, const char *node, const struct dr_item *item,
                               uint64_t bytes, struct dr_err *err)
{
    char offset[24];
    struct redis_call *call = nullptr;
    (void)snprintf(offset, sizeof offset, "%" PRIu64, bytes * 8 - 1);
    enum dr_code rc =
        redis_ask_each(s, node, REDIS_WORDS("GETBIT", REDIS_THE_KEY, offset), item, 1, &call, err);
    if (rc == DR_OK && redis_is_error(call->reply, "ERR bit offset")) {
        rc = fail_limit(call->to, "proto-max-bulk-len", bytes, err);
    }
    redis_calls_free(call, 1);
    return rc;
}

enum dr_code redis_check_limits(struct redis_store *s, const char *node, const struct dr_item *item,
                                struct redis_limits wanted, struct dr_err *err)
{
    const uint64_t longest =
        wanted.string_bytes > wanted.argument_bytes ? wanted.string_bytes : wanted.argument_bytes;
    struct redis_node *n = nullptr;
    bool is_known = false;
    if (longest <= REDIS_SAFE_BYTES) {
        return DR_OK;
    }
    DR_TRY(redis_route(s, node, redis_slot_of(s, item->key, item->key_len), &n, err));
    DR_TRY(check_setting(n, "proto-max-bulk-len", longest, &is_known, err));
    if (!is_known) {
        return try_offset(s, node, item, longest, err);
    }
    return check_setting(n, "client-query-buffer-limit",
                         wanted.argument_bytes + item->key_len + FRAMING_BYTES, &is_known, err);
}
