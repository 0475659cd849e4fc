/* SPDX-License-Identifier: Apache-2.0 */
/* What is different about erasing a key that was archived in pieces. */
#include "base/backoff.h"
#include "base/fault.h"
#include "store/redis/big_private.h"
#include "store/redis/erase_private.h"

enum dr_code er_look_at_big(struct er_run *run, struct rd_target *to, const struct dr_item *item,
                            enum rd_verdict *out, struct dr_err *err)
{
    struct rd_store *s = run->s;
    struct rd_call *watch = NULL;
    struct rd_value was;
    enum dr_code rc = rd_value_decode(item, &was, err);
    if (rc == DR_OK) {
        rc = rd_ask_each(s, run->range->node, RD_WORDS("WATCH", RD_THE_KEY), item, 1, &watch, err);
    }
    if (rc != DR_OK) {
        return rc;
    }
    to->node = watch->to;
    to->is_asking = s->is_cluster && rd_owner(s, watch->slot) != to->node;
    to->node->watch_mark = RD_WATCH_STRAY;
    if (watch->reply->type != REDIS_REPLY_STATUS) {
        rc = rd_fail_reply(to->node, watch->reply, "WATCH", err);
    }
    rd_calls_free(watch, 1);
    if (rc == DR_OK) {
        rc = rd_big_compare(s, run->range->node, item, &was, 0, out, err);
    }
    if (rc == DR_OK && to->node->watch_mark != RD_WATCH_STRAY) {
        *out = RD_ELSEWHERE; /* the WATCH has ended with its connection */
    }
    return rc == DR_OK ? dr_fault_pass("store.redis.erase.compared", err) : rc;
}

/* Sends `command` with `key`, and with `other` if that is given. *is_done_out: the reply is OK
 * or 1. */
static enum dr_code change_key(struct er_run *run, const char *command, const struct dr_item *key,
                               const struct dr_item *other, bool *is_done_out, struct dr_err *err)
{
    struct rd_call call;
    enum dr_code rc = rd_call_make(run->s, &call, command, key, 1, err);
    if (rc == DR_OK && other != NULL) {
        rc = rd_call_add(run->s, &call, other->key, other->key_len, err);
    }
    if (rc == DR_OK) {
        rc = rd_exchange(run->s, run->range->node, &call, 1, ER_POINT_SENT, err);
    }
    if (rc == DR_OK && rd_is_error(call.reply, "") && !rd_is_error(call.reply, "ERR no such key")) {
        rc = rd_fail_reply(call.to, call.reply, command, err);
    }
    *is_done_out =
        rc == DR_OK && (call.reply->type == REDIS_REPLY_STATUS || call.reply->integer > 0);
    rd_calls_free(&call, 1);
    return rc;
}

enum dr_code er_erase_big_when_full(struct er_run *run, const struct er_group *g,
                                    struct dr_err *err)
{
    struct dr_item aside = {0};
    struct rd_value was;
    enum rd_verdict verdict = RD_ABSENT;
    bool is_done = false;
    enum dr_code rc = rd_value_decode(g->item, &was, err);
    if (rc == DR_OK) {
        rc = rd_temporary_name(run->s, g->item, "aside", dr_random(), &aside, err);
    }
    if (rc == DR_OK) {
        rc = change_key(run, "RENAME", g->item, &aside, &is_done, err);
    }
    if (rc != DR_OK) {
        return rc;
    }
    if (is_done) {
        rc = rd_big_compare(run->s, run->range->node, &aside, &was, 0, &verdict, err);
    }
    if (rc == DR_OK && verdict == RD_CHANGED) {
        rc = change_key(run, "RENAMENX", &aside, g->item, &is_done, err);
        run->tally->changed++;
    } else if (rc == DR_OK) {
        rc = change_key(run, er_command(run->s), &aside, NULL, &is_done, err);
        er_count_unlinked(run, g->more, 1, is_done);
    }
    if (rc != DR_OK || (verdict == RD_CHANGED && !is_done)) {
        return dr_fail(err, rc == DR_OK ? DR_CONFLICT : DR_UNKNOWN,
                       "redis: a big key was moved aside to be compared, and may still be there as "
                       "%.*s; check it and delete it",
                       (int)aside.key_len, (const char *)aside.key);
    }
    return DR_OK;
}
