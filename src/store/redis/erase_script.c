/* SPDX-License-Identifier: Apache-2.0 */
/* Erases strings that still hold what was read, by a script that compares and unlinks atomically.
 * Unlike WATCH and MULTI it takes one round trip, passes twemproxy, and runs on a full server. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "store/redis/erase_private.h"

/* ARGV: the command that deletes, the one that tells an expiry ("": ignore it), the time that its
 * answer counts from, the tolerance, and for each key its value and expiry ("": never).
 * The reply has a letter per key: erased, absent or changed. */
static const char script[] =
    "local call, now, out, gone, n = redis.call, redis.call('MGET', unpack(KEYS)), {}, {}, 0\n"
    "local K, A = KEYS, ARGV\n"
    "for i = 1, #K do\n"
    " local same = now[i] == A[3 + 2 * i]\n"
    " if same and A[2] ~= '' then\n"
    "  local t, was = call(A[2], K[i]), A[4 + 2 * i]\n"
    "  if was == '' then same = t < 0\n"
    "  else same = t >= 0 and math.abs(t + A[3] - was) <= A[4] + 0 end\n"
    " end\n"
    " if same then n = n + 1; gone[n] = K[i]; out[i] = 'e'\n"
    " elseif now[i] or call('EXISTS', K[i]) == 1 then out[i] = 'c'\n"
    " else out[i] = 'a' end\n"
    "end\n"
    "if n > 0 then call(A[1], unpack(gone)) end\n"
    "return table.concat(out)";

enum { FIXED_WORDS = 7, WORDS_PER_KEY = 3 };

static void add_bytes(struct rd_call *c, const void *word, size_t bytes)
{
    c->argv[c->argc] = word;
    c->bytes[c->argc++] = bytes;
}

/* False if `text` is NULL because memory was short. */
static bool add_text(struct rd_call *c, const char *text)
{
    add_bytes(c, text, text == NULL ? 0 : strlen(text));
    return text != NULL;
}

static bool add_number(struct rd_store *s, struct rd_call *c, int64_t number)
{
    return add_text(c, number < 0 ? "" : dr_arena_printf(s->scratch, "%" PRId64, number));
}

/* Items without a value are those of "zero_values". */
static enum dr_code make_call(struct rd_store *s, struct rd_call *c, const struct dr_item *item,
                              size_t count, struct dr_err *err)
{
    const size_t words = FIXED_WORDS + WORDS_PER_KEY * count;
    const bool is_relative = s->lacks_pexpiretime;
    const char *expiry = is_relative ? "PTTL" : "PEXPIRETIME";
    *c = (struct rd_call){.keys = count,
                          .slot = rd_slot_of(s, item->key, item->key_len),
                          .argv = dr_arena_alloc(s->scratch, words * sizeof *c->argv),
                          .bytes = dr_arena_alloc(s->scratch, words * sizeof *c->bytes)};
    bool is_made = c->argv != NULL && c->bytes != NULL && add_text(c, "EVAL") &&
                   add_text(c, script) && add_number(s, c, (int64_t)count);
    for (size_t i = 0; is_made && i < count; i++) {
        add_bytes(c, item[i].key, item[i].key_len);
    }
    is_made = is_made && add_text(c, er_command(s)) &&
              add_text(c, item->value == NULL ? "" : expiry) &&
              add_number(s, c, is_relative ? dr_wall_now() : 0) &&
              add_number(s, c, is_relative ? RD_EXPIRY_SLACK_MS : 0);
    for (size_t i = 0; is_made && i < count; i++) {
        struct rd_value was = {.payload = "0", .payload_bytes = 1, .expires_ms = -1};
        enum dr_code rc = item[i].value == NULL ? DR_OK : rd_value_decode(&item[i], &was, err);
        if (rc != DR_OK) {
            return rc;
        }
        add_bytes(c, was.payload, was.payload_bytes);
        is_made = add_number(s, c, was.expires_ms);
    }
    return is_made ? DR_OK : dr_fail_nomem(err);
}

/* Counts the reply for the items from `first` on, or moves them to `left`. */
static enum dr_code count_reply(struct er_run *run, const struct rd_call *c, size_t first,
                                struct er_group *left, struct dr_err *err)
{
    const redisReply *r = c->reply;
    const bool is_done = r->type == REDIS_REPLY_STRING && r->len == c->keys;
    /* Any refusal comes before the script's only write. Transactions cope with a moving slot, and
     * report other errors without the wrapping that old servers put around those of a script. */
    if (!is_done && (run->s->has_proxy || r->type != REDIS_REPLY_ERROR)) {
        return rd_fail_reply(c->to, r, "EVAL", err);
    }
    run->s->lacks_eval = run->s->lacks_eval || rd_is_unavailable(r);
    for (size_t i = first; i < first + c->keys; i++) {
        if (!is_done) {
            left->item[left->count] = run->all.item[i];
            left->more[left->count++] = run->all.more[i];
        } else if (r->str[i - first] == 'e') {
            run->tally->erased++;
            er_log_line(run, &run->all.item[i], &run->all.more[i].logged);
        } else if (r->str[i - first] == 'a') {
            run->tally->absent++;
        } else {
            run->tally->changed++;
        }
    }
    return DR_OK;
}

enum dr_code er_erase_by_script(struct er_run *run, const char *point_sent, struct dr_err *err)
{
    struct rd_store *s = run->s;
    const struct er_group *all = &run->all;
    struct er_group left = {.item = all->item, .more = all->more};
    struct rd_call call[RD_PIPE_CALLS];
    enum dr_code rc = DR_OK;
    /* A few calls at a time, so that the clock reading inside them stays fresh. */
    for (size_t first = 0; rc == DR_OK && first < all->count;) {
        size_t calls = 0;
        for (size_t i = first, some = 0; rc == DR_OK && i < all->count && i - first < RD_PIPE_CALLS;
             i += some) {
            some = rd_run_length(s, all->item, i, all->count, RD_KEYS_PER_COMMAND);
            rc = make_call(s, &call[calls++], &all->item[i], some, err);
        }
        if (rc == DR_OK) {
            rc = rd_exchange(s, run->range->node, call, calls, point_sent, err);
        }
        for (size_t c = 0; rc == DR_OK && c < calls; first += call[c++].keys) {
            rc = count_reply(run, &call[c], first, &left, err);
        }
        rd_calls_free(call, calls);
    }
    run->all = left;
    return rc;
}
