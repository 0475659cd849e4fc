/* SPDX-License-Identifier: Apache-2.0 */
/* Erases keys that still hold what was read, by a script that compares and unlinks atomically.
 * Unlike WATCH and MULTI it takes one round trip, passes twemproxy, and runs on a full server. */
#include <inttypes.h>
#include <string.h>

#include "adapters/redis/erase_private.h"

/* ARGV: 1 the command that deletes; 2 MGET, DUMP or "" (any value); 3 the command that tells an
 * expiry ("": ignore expiries); 4 the time that its answer counts from; 5 the tolerance; 6 the
 * number of the database if probably none of its keys expires; 7 in MessagePack, the values and a
 * map of the expiries. The reply is the number of keys if all are unchanged, or else a letter for
 * each: erased, absent or changed. */
#define BODY                                                                                       \
    "local was, ends = cmsgpack.unpack(A[7])\n"                                                    \
    "local now, ttl, all = A[2] == 'MGET' and call('MGET', unpack(K)), A[3], true\n"               \
    "if A[6] ~= '' and not next(ends) and tostring(redis.pcall('INFO', 'keyspace'))\n"             \
    " :find('db' .. A[6] .. ':keys=%d+,expires=0,') then ttl = '' end\n"                           \
    "for i = 1, #K do\n"                                                                           \
    " local same\n"                                                                                \
    " if unfit and unfit[i] then same = false elseif now then same = now[i] == was[i]\n"           \
    " else same = A[2] == '' or call('DUMP', K[i]) == was[i] end\n"                                \
    " if same and ttl ~= '' then\n"                                                                \
    "  local t, e = call(ttl, K[i]), ends[i]\n"                                                    \
    "  if e then same = t >= 0 and math.abs(t + A[4] - e) <= A[5] + 0 else same = t < 0 end\n"     \
    " end\n"                                                                                       \
    " if not same then all, was[i] = false, call('EXISTS', K[i]) end\n"                            \
    "end\n"                                                                                        \
    "if all then return call(A[1], unpack(K)) end\n"                                               \
    "for i = 1, #K do\n"                                                                           \
    " was[i] = was[i] == 1 and 'c' or was[i] ~= 0 and call(A[1], K[i]) == 1 and 'e' or 'a'\n"      \
    "end\n"                                                                                        \
    "return table.concat(was)"
static const char script[] = "local call, K, A, unfit = redis.call, KEYS, ARGV\n" BODY;
/* With the job's conditions as ARGV 8. They come first, since comparing may reset idle times. */
static const char conditional_script[] =
    REDIS_LUA_FITS("8") "local unfit = {}\n"
                        "for i = 1, #K do unfit[i] = not fits(K[i]) end\n" BODY;

constexpr int FIXED_WORDS = 11;
constexpr int EXCHANGE_KEYS = 4096;
constexpr int INFO_WORTH_KEYS = 8;
enum {
    PACK_UINT32 = 0xce,
    PACK_UINT64 = 0xcf,
    PACK_STRING = 0xdb,
    PACK_ARRAY = 0xdd,
    PACK_MAP = 0xdf
};
constexpr size_t PACKED_BYTES_MAX = 24; /* of one key, without its value */

static void add_number(struct redis_store *s, struct redis_call *c, int64_t number)
{
    redis_call_text(c, number < 0 ? "" : dr_arena_printf(s->scratch, "%" PRId64, number));
}

static uint8_t *pack(uint8_t *at, uint8_t tag, uint64_t number)
{
    *at++ = tag;
    for (int shift = tag == PACK_UINT64 ? 56 : 24; shift >= 0; shift -= 8) {
        *at++ = (uint8_t)(number >> shift);
    }
    return at;
}

/* One argument costs the server much less than two for each key. Items without a value are those
 * of "zero_values". */
static enum dr_code add_values(struct redis_store *s, struct redis_call *c,
                               const struct dr_item *item, struct dr_err *err)
{
    size_t room = PACKED_BYTES_MAX;
    size_t expiring = 0;
    for (size_t i = 0; i < c->keys; i++) {
        room += (size_t)item[i].value_len + PACKED_BYTES_MAX;
    }
    uint8_t *start = dr_arena_alloc(s->scratch, room);
    int64_t *expires_ms = dr_arena_array(s->scratch, c->keys, sizeof *expires_ms);
    uint8_t *at = pack(start, PACK_ARRAY, c->keys);
    for (size_t i = 0; i < c->keys; i++) {
        struct redis_value was = {.payload = "0", .payload_bytes = 1, .expires_ms = -1};
        DR_TRY(item[i].value == nullptr ? DR_OK : redis_value_decode(&item[i], &was, err));
        at = mempcpy(pack(at, PACK_STRING, was.payload_bytes), was.payload, was.payload_bytes);
        expires_ms[i] = was.expires_ms;
        expiring += was.expires_ms >= 0;
    }
    at = pack(at, PACK_MAP, expiring);
    for (size_t i = 0; i < c->keys; i++) {
        if (expires_ms[i] >= 0) {
            at = pack(pack(at, PACK_UINT32, i + 1), PACK_UINT64, (uint64_t)expires_ms[i]);
        }
    }
    redis_call_push(c, start, (size_t)(at - start));
    return DR_OK;
}

static const char *comparing_command(const struct redis_erase_run *run, const struct dr_item *item)
{
    if (item->value == nullptr) {
        return run->checks_conditions ? "" : "MGET";
    }
    return redis_item_is_plain(item) ? "MGET" : "DUMP";
}

static enum dr_code make_call(const struct redis_erase_run *run, struct redis_call *c,
                              const struct dr_item *item, size_t count, struct dr_err *err)
{
    struct redis_store *s = run->s;
    const size_t words = FIXED_WORDS + count;
    const bool is_relative = s->lacks_pexpiretime;
    const char *expiry = is_relative ? "PTTL" : "PEXPIRETIME";
    *c = (struct redis_call){.keys = count,
                             .slot = redis_slot_of(s, item->key, item->key_len),
                             .argv = dr_arena_array(s->scratch, words, sizeof *c->argv),
                             .bytes = dr_arena_array(s->scratch, words, sizeof *c->bytes)};
    DR_TRY(redis_route(s, run->range->node, c->slot, &c->to, err));
    redis_call_text(c, "EVAL");
    redis_call_text(c, run->checks_conditions ? conditional_script : script);
    add_number(s, c, (int64_t)count);
    for (size_t i = 0; i < count; i++) {
        redis_call_push(c, item[i].key, item[i].key_len);
    }
    redis_call_text(c, redis_erase_command(s));
    redis_call_text(c, comparing_command(run, item));
    redis_call_text(c, item->value == nullptr ? "" : expiry);
    add_number(s, c, is_relative ? dr_wall_now() : 0);
    add_number(s, c, is_relative ? REDIS_EXPIRY_SLACK_MS : 0);
    add_number(s, c, c->to->has_no_expiries && count >= INFO_WORTH_KEYS ? (int64_t)s->db : -1);
    DR_TRY(add_values(s, c, item, err));
    if (run->checks_conditions) {
        redis_call_text(c, redis_conditions_text(s, item->value != nullptr));
    }
    return DR_OK;
}

/* Counts the reply for the items from `first` on, or moves them to the front, where `left` counts
 * them. */
static enum dr_code count_reply(struct redis_erase_run *run, const struct redis_call *c,
                                size_t first, struct redis_erase_group *left, struct dr_err *err)
{
    const redisReply *r = c->reply;
    if (r->type == REDIS_REPLY_INTEGER && (uint64_t)r->integer <= c->keys) {
        redis_erase_count_unlinked(run, &left->more[first], c->keys, (uint64_t)r->integer);
        return DR_OK;
    }
    const bool is_done = r->type == REDIS_REPLY_STRING && r->len == c->keys;
    /* Any refusal comes before the script's first write. Transactions cope with a moving slot, and
     * report other errors without the wrapping that old servers put around those of a script. */
    if (!is_done && (run->s->has_proxy || r->type != REDIS_REPLY_ERROR ||
                     (run->checks_conditions && !redis_is_error(r, "TRYAGAIN")))) {
        return redis_fail_reply(c->to, r, "EVAL", err);
    }
    run->s->lacks_eval = run->s->lacks_eval || redis_is_unavailable(r);
    for (size_t i = first; i < first + c->keys; i++) {
        if (!is_done) {
            left->item[left->count] = left->item[i];
            left->more[left->count++] = left->more[i];
        } else if (r->str[i - first] == 'e') {
            run->tally->erased++;
            redis_erase_note_erased(run, &left->more[i]);
        } else if (r->str[i - first] == 'a') {
            run->tally->absent++;
        } else {
            run->tally->changed++;
        }
    }
    return DR_OK;
}

/* The values of a call travel in one argument, which must stay within the server's limits. */
static size_t count_fitting(const struct dr_item *item, size_t count)
{
    size_t some = 1;
    for (size_t bytes = item->value_len; some < count; some++) {
        bytes += item[some].value_len;
        if (bytes > REDIS_BIG_BYTES) {
            break;
        }
    }
    return some;
}

enum dr_code redis_erase_by_script(struct redis_erase_run *run, struct redis_erase_group *g,
                                   struct dr_err *err)
{
    struct redis_store *s = run->s;
    struct redis_erase_group left = {.item = g->item, .more = g->more};
    struct redis_call call[REDIS_PIPE_CALLS];
    enum dr_code rc = DR_OK;
    /* A few calls at a time, so that the clock reading inside them stays fresh. */
    const size_t most = s->lacks_pexpiretime ? REDIS_PIPE_CALLS : EXCHANGE_KEYS;
    for (size_t first = 0; rc == DR_OK && first < g->count;) {
        size_t calls = 0;
        for (size_t i = first, some = 0;
             rc == DR_OK && i < g->count && i - first < most && calls < REDIS_PIPE_CALLS;
             i += some) {
            some = redis_run_length(s, g->item, i, g->count, redis_pace_of(s, "EVAL")->keys);
            some = count_fitting(&g->item[i], some);
            rc = make_call(run, &call[calls++], &g->item[i], some, err);
        }
        if (rc == DR_OK) {
            rc = redis_exchange(s, run->range->node, call, calls, REDIS_ERASE_POINT_SENT, err);
        }
        for (size_t c = 0; rc == DR_OK && c < calls; first += call[c++].keys) {
            rc = count_reply(run, &call[c], first, &left, err);
        }
        redis_calls_free(call, calls);
    }
    *g = left;
    return rc;
}
