/* SPDX-License-Identifier: Apache-2.0 */
/* What is different about erasing a key that was archived in pieces. */
#include "adapters/redis/big_private.h"
#include "adapters/redis/erase_private.h"
#include "base/backoff.h"
#include "base/fault.h"

enum dr_code redis_erase_look_at_big(struct redis_erase_run *run, struct redis_target *to,
                                     const struct dr_item *item, enum redis_verdict *out,
                                     struct dr_err *err)
{
    struct redis_store *s = run->s;
    struct redis_call *watch = nullptr;
    struct redis_value was;
    DR_TRY(redis_value_decode(item, &was, err));
    DR_TRY(redis_ask_each(s, run->range->node, REDIS_WORDS("WATCH", REDIS_THE_KEY), item, 1, &watch,
                          err));
    to->node = watch->to;
    to->is_asking = s->is_cluster && redis_owner(s, watch->slot) != to->node;
    to->node->watch_token = REDIS_WATCH_STRAY;
    enum dr_code rc = DR_OK;
    if (watch->reply->type != REDIS_REPLY_STATUS) {
        rc = redis_fail_reply(to->node, watch->reply, "WATCH", err);
    }
    redis_calls_free(watch, 1);
    DR_TRY(rc);
    DR_TRY(redis_big_compare(s, run->range->node, item, &was, 0, out, err));
    if (to->node->watch_token != REDIS_WATCH_STRAY) {
        *out = REDIS_ELSEWHERE; /* the WATCH has ended with its connection */
    }
    return dr_fault_pass("store.redis.erase.compared", err);
}

/* Sends `command` with `key`, and with `other` if that is given. *is_done_out: the reply is OK
 * or 1. */
static enum dr_code change_key(struct redis_erase_run *run, const char *command,
                               const struct dr_item *key, const struct dr_item *other,
                               bool *is_done_out, struct dr_err *err)
{
    struct redis_call call;
    redis_call_make(run->s, &call, command, key, 1);
    if (other != nullptr) {
        redis_call_add(run->s, &call, other->key, other->key_len);
    }
    enum dr_code rc =
        redis_exchange(run->s, run->range->node, &call, 1, REDIS_ERASE_POINT_SENT, err);
    if (rc == DR_OK && redis_is_error(call.reply, "") &&
        !redis_is_error(call.reply, "ERR no such key")) {
        rc = redis_fail_reply(call.to, call.reply, command, err);
    }
    *is_done_out =
        rc == DR_OK && (call.reply->type == REDIS_REPLY_STATUS || call.reply->integer > 0);
    redis_calls_free(&call, 1);
    return rc;
}

enum dr_code redis_erase_big_when_full(struct redis_erase_run *run,
                                       const struct redis_erase_group *g, struct dr_err *err)
{
    struct dr_item aside = {};
    struct redis_value was;
    enum redis_verdict verdict = REDIS_ABSENT;
    bool is_done = false;
    DR_TRY(redis_value_decode(g->item, &was, err));
    DR_TRY(redis_temporary_name(run->s, g->item, "aside", dr_random(), &aside, err));
    DR_TRY(change_key(run, "RENAME", g->item, &aside, &is_done, err));
    enum dr_code rc = DR_OK;
    if (is_done) {
        rc = redis_big_compare(run->s, run->range->node, &aside, &was, 0, &verdict, err);
    }
    if (rc == DR_OK && verdict == REDIS_CHANGED) {
        rc = change_key(run, "RENAMENX", &aside, g->item, &is_done, err);
        run->tally->changed++;
    } else if (rc == DR_OK) {
        rc = change_key(run, redis_erase_command(run->s), &aside, nullptr, &is_done, err);
        redis_erase_count_unlinked(run, g->more, 1, is_done);
    }
    if (rc != DR_OK || (verdict == REDIS_CHANGED && !is_done)) {
        return dr_fail(err, rc == DR_OK ? DR_CONFLICT : DR_UNKNOWN,
                       "redis: a big key was moved aside to be compared, and may still be there as "
                       "%.*s; check it and delete it",
                       (int)aside.key_len, (const char *)aside.key);
    }
    return DR_OK;
}
