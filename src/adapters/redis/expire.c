/* SPDX-License-Identifier: Apache-2.0 */
/* Setting an expiry in place of erasing, and taking it back.
 *
 * Each key's new expiry follows from its name, so that alone tells whether a key has got it. The
 * value is archived too, for a rollback that comes after the key has gone. */
#include "adapters/redis/erase_private.h"

#include <inttypes.h>

#include "adapters/redis/restore_private.h"

/* ARGV: the new expiry, the last one of the plan, the archived one ("": any), the conditions.
 * The reply is 1: set, 0: the key no longer fits, -2: it is gone. */
static const char set_script[] =
    REDIS_LUA_FITS("4") "local t = call('PEXPIRETIME', K[1])\n"
                        "if t == -2 then return t end\n"
                        "if t >= 0 and t <= A[2] + 0 or A[3] ~= '' and t ~= A[3] + 0\n"
                        " or not fits(K[1]) then return 0 end\n"
                        "return call('PEXPIREAT', K[1], A[1])";

/* ARGV: the expiry that was set, the archived one, and "1" to write. The reply is an `undoing`. */
static const char undo_script[] =
    "local call, k, A = redis.call, KEYS[1], ARGV\n"
    "local t = call('PEXPIRETIME', k)\n"
    "if t == -2 then\n"
    " local now = call('TIME')\n"
    " return now[1] * 1000 + now[2] / 1000 >= A[1] + 0 and 3 or 4\n"
    "end\n"
    "if t == A[2] + 0 then return 0 elseif t ~= A[1] + 0 then return 2 end\n"
    "if A[3] == '1' and A[2] == '-1' then call('PERSIST', k)\n"
    "elseif A[3] == '1' then call('PEXPIREAT', k, A[2]) end\n"
    "return 1";
enum undoing { AS_BEFORE, TAKEN_BACK, OTHER_EXPIRY, EXPIRED, DELETED };

constexpr int CALLS_MAX = 4096;

static const char *number_text(struct redis_store *s, int64_t number)
{
    return dr_arena_printf(s->scratch, "%" PRId64, number);
}

/* "" for an item without a value. NULL if the item is malformed. */
static const char *archived_expiry(struct redis_store *s, const struct dr_item *item)
{
    struct redis_value was;
    return item->value == nullptr                             ? ""
           : redis_value_decode(item, &was, nullptr) == DR_OK ? number_text(s, was.expires_ms)
                                                              : nullptr;
}

static enum dr_code check_replies(const struct redis_call *call, size_t count, struct dr_err *err)
{
    for (size_t i = 0; i < count; i++) {
        if (call[i].reply->type != REDIS_REPLY_INTEGER) {
            return redis_fail_reply(call[i].to, call[i].reply, "EVAL", err);
        }
    }
    return DR_OK;
}

/* Sends the calls, and checks that each reply is a number. */
static enum dr_code run_scripts(struct redis_store *s, const char *node, struct redis_call *call,
                                size_t count, const char *point, struct dr_err *err)
{
    DR_TRY(redis_exchange(s, node, call, count, point, err));
    return check_replies(call, count, err);
}

enum dr_code redis_erase_expire(struct redis_erase_run *run, struct dr_err *err)
{
    struct redis_store *s = run->s;
    const struct redis_spec *p = run->spec;
    const struct redis_erase_group *all = &run->all;
    const char *last = number_text(s, p->expiry_from_ms + (int64_t)p->expiry_spread_ms);
    const char *conditions = redis_conditions_text(s, all->item->value != nullptr);
    struct redis_call *call = dr_arena_array(s->scratch, all->count, sizeof *call);
    size_t made = 0;
    for (; made < all->count; made++) {
        const char *at = number_text(s, redis_planned_expiry(p, &all->item[made]));
        const char *was = archived_expiry(s, &all->item[made]);
        if (was == nullptr) {
            return dr_fail(err, DR_CORRUPT, "an archived key is malformed");
        }
        redis_call_words(
            s, &call[made], &all->item[made],
            REDIS_WORDS("EVAL", set_script, "1", REDIS_THE_KEY, at, last, was, conditions));
    }
    enum dr_code rc = run_scripts(s, run->range->node, call, made, REDIS_ERASE_POINT_SENT, err);
    for (size_t i = 0; rc == DR_OK && i < made; i++) {
        run->tally->erased += call[i].reply->integer == 1;
        run->tally->changed += call[i].reply->integer == 0;
        run->tally->absent += call[i].reply->integer < 0;
        if (call[i].reply->integer == 1) {
            redis_erase_note_erased(run, &all->more[i]);
        }
    }
    redis_calls_free(call, made);
    return rc;
}

enum dr_code redis_probe_expiries(struct redis_store *s, const char *node, struct dr_item *item,
                                  size_t count, struct dr_tally *tally, struct dr_err *err)
{
    struct redis_call *call = nullptr;
    DR_TRY(redis_ask_each(s, node, REDIS_WORDS("PEXPIRETIME", REDIS_THE_KEY), item, count, &call,
                          err));
    enum dr_code rc = check_replies(call, count, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const int64_t is = call[i].reply->integer;
        item[i].has_stayed = is != -2 && is != redis_planned_expiry(s->spec, &item[i]);
        tally->same += item[i].has_stayed;
        tally->absent += !item[i].has_stayed;
    }
    redis_calls_free(call, count);
    return rc;
}

/* ---- the rollback ---- */

struct undo {
    struct redis_store *s;
    const struct dr_range *range;
    const struct dr_batch *batch;
    struct dr_tally *tally;
    bool *is_left;
};

static enum dr_code count_undoing(struct undo *u, uint64_t i, enum undoing what, struct dr_err *err)
{
    const struct dr_item *item = &u->batch->item[i];
    const struct dr_value key = {.type = DR_V_TEXT, .data = item->key, .len = item->key_len};
    u->tally->same += what == AS_BEFORE;
    u->tally->restored += what == TAKEN_BACK;
    u->is_left[i] = what == EXPIRED;
    if (what != OTHER_EXPIRY && what != DELETED) {
        return DR_OK;
    }
    u->tally->conflicts++;
    return dr_batch_reject(u->batch, i, DR_REJECT_KEY_TAKEN,
                           json_pack("{s:o}", "key", dr_value_to_json(&key)),
                           what == DELETED ? "another client has deleted the key before its expiry"
                                           : "another client has given the key another expiry",
                           err);
}

static enum dr_code undo_some(struct undo *u, uint64_t first, size_t count, struct dr_err *err)
{
    struct redis_store *s = u->s;
    const struct dr_restore *restore = u->range->restore;
    const bool is_writing = restore == nullptr || restore->mode == DR_RESTORE_WRITE;
    struct redis_call *call = dr_arena_array(s->scratch, count, sizeof *call);
    size_t made = 0;
    for (; made < count; made++) {
        const struct dr_item *item = &u->batch->item[first + made];
        const char *set = number_text(s, redis_planned_expiry(s->spec, item));
        const char *was = archived_expiry(s, item);
        if (was == nullptr) {
            return dr_fail(err, DR_CORRUPT, "an archived key is malformed");
        }
        redis_call_words(
            s, &call[made], item,
            REDIS_WORDS("EVAL", undo_script, "1", REDIS_THE_KEY, set, was, is_writing ? "1" : "0"));
    }
    enum dr_code rc = run_scripts(s, u->range->node, call, count, REDIS_POINT_RESTORE_SENT, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        rc = count_undoing(u, first + i, (enum undoing)call[i].reply->integer, err);
    }
    redis_calls_free(call, made);
    return rc;
}

enum dr_code redis_undo_expiries(struct redis_store *s, const struct dr_range *range,
                                 const struct dr_batch *batch, struct dr_tally *tally,
                                 bool *is_left_out, struct dr_err *err)
{
    struct undo u = {s, range, batch, tally, is_left_out};
    for (uint64_t i = 0; i < batch->count; i += CALLS_MAX) {
        dr_arena_reset(s->scratch);
        DR_TRY(undo_some(&u, i, batch->count - i < CALLS_MAX ? batch->count - i : CALLS_MAX, err));
    }
    return DR_OK;
}
