/* SPDX-License-Identifier: Apache-2.0 */
/* Builds commands and exchanges them for replies.
 *
 * Commands travel in packets whose size the pace decides. On a server that nobody else uses, two
 * are in flight, so that it works on one while drover reads the replies to the other. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/fault.h"

/* ---- calls ---- */

void redis_call_push(struct redis_call *call, const void *word, size_t bytes)
{
    call->argv[call->argc] = word;
    call->bytes[call->argc++] = bytes;
}

void redis_call_text(struct redis_call *call, const char *text)
{
    redis_call_push(call, text, strlen(text));
}

void redis_call_add(struct redis_store *s, struct redis_call *call, const void *word, size_t bytes)
{
    redis_call_push(call, dr_arena_memdup(s->scratch, word, bytes), bytes);
}

void redis_call_make(struct redis_store *s, struct redis_call *call, const char *name,
                     const struct dr_item *item, size_t key_count)
{
    constexpr int SPARE = 6;
    *call = (struct redis_call){.keys = key_count};
    call->argv = dr_arena_array(s->scratch, key_count + SPARE, sizeof *call->argv);
    call->bytes = dr_arena_array(s->scratch, key_count + SPARE, sizeof *call->bytes);
    call->argv[0] = name;
    call->bytes[0] = strlen(name);
    for (size_t i = 0; i < key_count; i++) {
        call->argv[i + 1] = item[i].key;
        call->bytes[i + 1] = item[i].key_len;
    }
    call->argc = (int)key_count + 1;
    call->slot = key_count == 0 ? 0 : redis_slot_of(s, item[0].key, item[0].key_len);
}

void redis_call_words(struct redis_store *s, struct redis_call *call, const struct dr_item *item,
                      const char *const *words)
{
    size_t count = 0;
    while (words[count] != nullptr) {
        count++;
    }
    *call = (struct redis_call){.argc = (int)count,
                                .keys = 1,
                                .slot = redis_slot_of(s, item->key, item->key_len),
                                .argv = dr_arena_array(s->scratch, count, sizeof *call->argv),
                                .bytes = dr_arena_array(s->scratch, count, sizeof *call->bytes)};
    for (size_t i = 0; i < count; i++) {
        const bool is_key = strcmp(words[i], REDIS_THE_KEY) == 0;
        call->argv[i] = is_key ? item->key : words[i];
        call->bytes[i] = is_key ? item->key_len : strlen(words[i]);
    }
}

void redis_calls_free(struct redis_call *call, size_t count)
{
    for (size_t i = 0; call != nullptr && i < count; i++) {
        freeReplyObject(call[i].reply);
        call[i].reply = nullptr;
    }
}

size_t redis_run_length(const struct redis_store *s, const struct dr_item *item, size_t i,
                        size_t count, size_t most)
{
    size_t n = 1;
    if (s->has_proxy) {
        return 1; /* only the proxy knows which keys share a server */
    }
    if (!s->is_cluster) {
        return count - i < most ? count - i : most;
    }
    uint32_t slot = redis_slot_of(s, item[i].key, item[i].key_len);
    while (n < most && i + n < count &&
           redis_slot_of(s, item[i + n].key, item[i + n].key_len) == slot) {
        n++;
    }
    return n;
}

/* ---- exchange ---- */

static enum dr_code send_again(struct redis_call *call, const struct redis_target *to,
                               bool is_write, struct dr_err *err)
{
    static const char *asking[] = {"ASKING"};
    redisReply *ignored = nullptr;
    enum dr_code rc = to->is_asking ? redis_append(to->node, 1, asking, nullptr, err) : DR_OK;
    if (rc == DR_OK) {
        rc = redis_append(to->node, call->argc, call->argv, call->bytes, err);
    }
    if (rc == DR_OK && to->is_asking) {
        rc = redis_receive(to->node, is_write, &ignored, err);
        freeReplyObject(ignored);
    }
    freeReplyObject(call->reply);
    call->reply = nullptr;
    call->to = to->node;
    return rc == DR_OK ? redis_receive(to->node, is_write, &call->reply, err) : rc;
}

static enum dr_code follow(struct redis_store *s, struct redis_call *call, bool is_write,
                           struct dr_err *err)
{
    bool is_out = !call->is_pinned;
    for (int hop = 0; is_out && hop < REDIS_HOPS_MAX; hop++) {
        struct redis_target to = {.node = call->to};
        DR_TRY(redis_redirect(s, call->reply, &to, &is_out, err));
        if (is_out) {
            DR_TRY(send_again(call, &to, is_write, err));
        }
    }
    if (is_out) {
        return dr_fail(err, DR_BUSY, "redis: slot %" PRIu32 " was redirected too often",
                       call->slot);
    }
    return DR_OK;
}

/* Commands that were buffered or sent without their replies being read: the connections on which
 * they travel are of no more use. */
static void drop_all(struct redis_call *call, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (call[i].to != nullptr) {
            redis_node_drop(call[i].to);
        }
    }
}

/* Routing may ask a server, so it must be over before any reply is outstanding. */
static enum dr_code route_all(struct redis_store *s, const char *node, struct redis_call *call,
                              size_t count, struct dr_err *err)
{
    for (size_t i = 0; i < count; i++) {
        if (i > 0 && call[i].slot == call[i - 1].slot) {
            call[i].to = call[i - 1].to;
        } else {
            DR_TRY(redis_route(s, node, call[i].slot, &call[i].to, err));
        }
    }
    return DR_OK;
}

struct packet {
    struct redis_call *call;
    size_t count;
    size_t keys;
    int64_t sent_us;
};

static struct packet cut_packet(const struct redis_pace *pace, struct redis_call *call,
                                size_t count)
{
    struct packet p = {.call = call};
    while (p.count < count && p.count < REDIS_PIPE_CALLS &&
           (p.count == 0 || p.keys + call[p.count].keys <= pace->keys)) {
        p.keys += call[p.count++].keys;
    }
    return p;
}

static enum dr_code send_packet(struct packet *p, const char *write_point, struct dr_err *err)
{
    for (const struct redis_call *c = p->call; c < p->call + p->count; c++) {
        assert(c->to != nullptr);
        DR_TRY(redis_append(c->to, c->argc, c->argv, c->bytes, err));
    }
    p->sent_us = dr_mono_us();
    for (size_t i = 0; i < p->count; i++) {
        if (i == 0 || p->call[i].to != p->call[i - 1].to) {
            redis_flush(p->call[i].to);
        }
    }
    if (write_point != nullptr && p->count > 0 && dr_fault_pass(write_point, err) != DR_OK) {
        return dr_fail(err, DR_UNKNOWN, "redis: a change was sent, but its reply was not read");
    }
    return DR_OK;
}

static enum dr_code receive_packet(const struct redis_store *s, struct redis_pace *pace,
                                   const struct packet *p, bool is_write, struct dr_err *err)
{
    for (struct redis_call *c = p->call; c < p->call + p->count; c++) {
        DR_TRY(redis_receive(c->to, is_write, &c->reply, err));
    }
    redis_pace_note(s, pace, p->call->to, p->keys, dr_mono_us() - p->sent_us);
    return DR_OK;
}

enum dr_code redis_exchange(struct redis_store *s, const char *node, struct redis_call *call,
                            size_t count, const char *write_point, struct dr_err *err)
{
    const bool is_write = write_point != nullptr;
    DR_TRY(route_all(s, node, call, count, err));
    if (count == 0) {
        return DR_OK;
    }
    struct redis_pace *pace = redis_pace_of(s, call->argv[0]);
    struct packet oldest = cut_packet(pace, call, count);
    enum dr_code rc = send_packet(&oldest, write_point, err);
    const bool has_written = is_write && rc == DR_OK;
    for (size_t sent = oldest.count; rc == DR_OK && oldest.count > 0; sent += oldest.count) {
        struct packet next = cut_packet(pace, call + sent, count - sent);
        const bool overlaps = redis_pace_overlaps(s, oldest.call->to);
        rc = overlaps ? send_packet(&next, write_point, err) : DR_OK;
        if (rc == DR_OK) {
            rc = receive_packet(s, pace, &oldest, is_write, err);
        }
        if (rc == DR_OK && !overlaps) {
            rc = send_packet(&next, write_point, err);
        }
        oldest = next;
    }
    if (rc != DR_OK) {
        drop_all(call, count);
        s->is_table_fresh = false;
    }
    for (size_t i = 0; rc == DR_OK && s->is_cluster && i < count; i++) {
        rc = follow(s, &call[i], is_write, err);
    }
    if (rc != DR_OK && rc != DR_UNKNOWN && has_written && count > 1) {
        return dr_fail(err, DR_UNKNOWN, "redis: only some of several changes may have been made");
    }
    return rc;
}

enum dr_code redis_ask_each(struct redis_store *s, const char *node, const char *const *words,
                            const struct dr_item *item, size_t count, struct redis_call **call_out,
                            struct dr_err *err)
{
    struct redis_call *call = dr_arena_array(s->scratch, count, sizeof *call);
    size_t made = 0;
    *call_out = nullptr;
    for (; made < count; made++) {
        redis_call_words(s, &call[made], &item[made], words);
    }
    enum dr_code rc = redis_exchange(s, node, call, count, nullptr, err);
    if (rc != DR_OK) {
        redis_calls_free(call, made);
        return rc;
    }
    *call_out = call;
    return DR_OK;
}
