/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out which items of a batch are still there, and changes nothing. */
#include "adapters/redis/big_private.h"

constexpr int LOOK_KEYS = 64;

static void count_verdict(struct dr_item *item, enum redis_verdict verdict, struct dr_tally *tally)
{
    item->has_stayed = verdict != REDIS_ABSENT;
    tally->absent += verdict == REDIS_ABSENT;
    tally->same += verdict == REDIS_UNCHANGED;
    tally->changed += verdict == REDIS_CHANGED;
}

static enum dr_code probe_values(struct redis_store *s, const char *node, struct dr_item *item,
                                 size_t count, struct dr_tally *tally, struct dr_err *err)
{
    struct redis_look look = {};
    DR_TRY(redis_look(s, node, item, count, false, &look, err));
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const struct redis_value *is = &look.value[i];
        struct redis_value was;
        rc = redis_value_decode(&item[i], &was, err);
        if (rc == DR_OK && is->payload == nullptr) {
            count_verdict(&item[i], REDIS_ABSENT, tally);
        } else if (rc == DR_OK) {
            const bool is_same = redis_value_equivalent(s, &was, is);
            count_verdict(&item[i], is_same ? REDIS_UNCHANGED : REDIS_CHANGED, tally);
        }
    }
    redis_look_free(&look);
    return rc;
}

static enum dr_code probe_big(struct redis_store *s, const char *node, struct dr_item *item,
                              struct dr_tally *tally, struct dr_err *err)
{
    struct redis_value was;
    enum redis_verdict verdict = REDIS_CHANGED;
    enum dr_code rc = redis_value_decode(item, &was, err);
    if (rc == DR_OK) {
        rc = redis_big_compare(s, node, item, &was, 0, &verdict, err);
    }
    count_verdict(item, verdict, tally);
    return rc;
}

static enum dr_code probe_names(struct redis_store *s, const char *node, struct dr_item *item,
                                size_t count, struct dr_tally *tally, struct dr_err *err)
{
    struct redis_call *call = nullptr;
    enum dr_code rc =
        redis_ask_each(s, node, REDIS_WORDS("EXISTS", REDIS_THE_KEY), item, count, &call, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const redisReply *r = call[i].reply;
        if (r->type != REDIS_REPLY_INTEGER) {
            rc = redis_fail_reply(call[i].to, r, "EXISTS", err);
        } else {
            count_verdict(&item[i], r->integer > 0 ? REDIS_UNCHANGED : REDIS_ABSENT, tally);
        }
    }
    redis_calls_free(call, count);
    return rc;
}

enum dr_code redis_probe(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                         struct dr_tally *tally, struct dr_err *err)
{
    struct redis_store *s = impl;
    const bool has_values = batch->item[0].value != nullptr;
    const size_t most = has_values ? LOOK_KEYS : REDIS_PIPE_CALLS;
    struct redis_spec *p = nullptr;
    DR_TRY(range->spec == nullptr ? DR_OK : redis_spec_use(s, range->spec, &p, err));
    const bool sets_expiry = p != nullptr && p->expiry_from_ms > 0;
    DR_TRY(redis_prepare(s, range->node, err));
    for (uint64_t i = 0; i < batch->count;) {
        struct dr_item *item = &batch->item[i];
        size_t some = 0;
        while (some < most && i + some < batch->count && !redis_item_is_big(&item[some])) {
            some++;
        }
        dr_arena_reset(s->scratch);
        if (sets_expiry) {
            DR_TRY(redis_probe_expiries(s, range->node, item, some == 0 ? 1 : some, tally, err));
        } else {
            DR_TRY(some == 0    ? probe_big(s, range->node, item, tally, err)
                   : has_values ? probe_values(s, range->node, item, some, tally, err)
                                : probe_names(s, range->node, item, some, tally, err));
        }
        i += some == 0 ? 1 : some;
    }
    return DR_OK;
}
