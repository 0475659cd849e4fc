/* SPDX-License-Identifier: Apache-2.0 */
/* Erases keys by name, many to a command.
 *
 * Generated keys may only go if they are strings, which MGET tells. Each UNLINK follows its MGET
 * closely, while the keys are in the server's CPU cache: the second lookup then costs a third. */
#include <string.h>

#include "adapters/redis/erase_private.h"
#include "base/fault.h"

static enum dr_code unlink_some(struct redis_erase_run *run, const struct dr_item *item,
                                size_t count, size_t keys_per_command, struct dr_err *err);

static enum dr_code count_unlink(struct redis_erase_run *run, const struct redis_call *c,
                                 const struct dr_item *item, struct dr_err *err)
{
    size_t keys = (size_t)c->argc - 1;
    const redisReply *r = c->reply;
    if (r->type == REDIS_REPLY_INTEGER) {
        run->tally->erased += (uint64_t)r->integer;
        run->tally->absent += keys - (uint64_t)r->integer;
        if (keys == 1 && r->integer == 1) {
            redis_erase_note_erased(run, &run->all.more[item - run->all.item]);
        }
        return DR_OK;
    }
    if (redis_is_error(r, "TRYAGAIN") && keys > 1) { /* some have moved already: one by one */
        return unlink_some(run, item, keys, 1, err);
    }
    if (redis_is_unknown_command(r) && strcmp(c->argv[0], "UNLINK") == 0) {
        run->s->lacks_unlink = true;
        return unlink_some(run, item, keys, run->keys_per_command, err);
    }
    return redis_fail_reply(c->to, r, c->argv[0], err);
}

static enum dr_code unlink_some(struct redis_erase_run *run, const struct dr_item *item,
                                size_t count, size_t keys_per_command, struct dr_err *err)
{
    struct redis_call *call = dr_arena_array(run->s->scratch, count, sizeof *call);
    size_t calls = 0;
    size_t at = 0;
    for (size_t i = 0; i < count;) {
        size_t some = redis_run_length(run->s, item, i, count, keys_per_command);
        redis_call_make(run->s, &call[calls++], redis_erase_command(run->s), &item[i], some);
        i += some;
    }
    enum dr_code rc =
        redis_exchange(run->s, run->range->node, call, calls, REDIS_ERASE_POINT_SENT, err);
    const bool is_answered = rc == DR_OK;
    for (size_t c = 0; is_answered && c < calls; c++) {
        if (rc == DR_OK) {
            rc = count_unlink(run, &call[c], &item[at], err);
        } else if (call[c].reply->type == REDIS_REPLY_INTEGER) { /* it ran despite the failure */
            (void)count_unlink(run, &call[c], &item[at], err);
        }
        at += (size_t)call[c].argc - 1;
    }
    redis_calls_free(call, calls);
    return rc;
}

/* ---- only strings ---- */

bool redis_unlink_checks_types(const struct redis_store *s, const struct dr_range *range)
{
    const struct redis_spec *p = s->spec;
    return range->access == DR_BY_KEYS && !s->has_proxy && !p->keys.takes_any_type &&
           !p->are_types_given && !p->zero_values && p->log_path == nullptr;
}

struct stream {
    struct redis_erase_run *run;
    struct redis_node *node;
    struct redis_pace *pace;
    size_t asked;    /* items that were sent in an MGET */
    bool is_refused; /* by a redirection or an error */
};

/* An UNLINK of the strings that the last MGET found, and the next MGET. Either may be empty. */
struct round {
    struct redis_call unlink, mget;
    int64_t sent_us;
};

static enum dr_code send_round(struct stream *st, struct round *r, struct dr_err *err)
{
    const struct redis_erase_group *all = &st->run->all;
    const size_t left = st->is_refused ? 0 : all->count - st->asked;
    redis_call_make(st->run->s, &r->mget, "MGET", all->item + st->asked,
                    left < st->pace->keys ? left : st->pace->keys);
    enum dr_code rc = DR_OK;
    st->asked += r->mget.keys;
    if (r->unlink.keys > 0) {
        rc = redis_append(st->node, (int)r->unlink.keys + 1, r->unlink.argv, r->unlink.bytes, err);
    }
    if (rc == DR_OK && r->mget.keys > 0) {
        rc = redis_append(st->node, r->mget.argc, r->mget.argv, r->mget.bytes, err);
    }
    r->sent_us = dr_mono_us();
    redis_flush(st->node);
    return rc == DR_OK && r->unlink.keys > 0 ? dr_fault_pass(REDIS_ERASE_POINT_SENT, err) : rc;
}

static enum dr_code receive_unlink(struct stream *st, struct round *r, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *reply = nullptr;
    enum dr_code rc = redis_receive(st->node, true, &reply, err);
    if (rc == DR_OK && reply->type == REDIS_REPLY_INTEGER &&
        (uint64_t)reply->integer <= r->unlink.keys) {
        st->run->tally->erased += (uint64_t)reply->integer;
    } else {
        st->is_refused = true;
    }
    r->unlink.keys = 0;
    return rc;
}

/* Turns the MGET's arguments into those of the next UNLINK. */
static enum dr_code receive_mget(struct stream *st, struct round *r, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *reply = nullptr;
    DR_TRY(redis_receive(st->node, false, &reply, err));
    redis_pace_note(st->run->s, st->pace, st->node, r->mget.keys, dr_mono_us() - r->sent_us);
    st->is_refused =
        st->is_refused || reply->type != REDIS_REPLY_ARRAY || reply->elements != r->mget.keys;
    struct redis_call *u = &r->unlink;
    *u = (struct redis_call){.argv = r->mget.argv, .bytes = r->mget.bytes};
    u->argv[0] = redis_erase_command(st->run->s);
    u->bytes[0] = strlen(u->argv[0]);
    for (size_t i = 0; !st->is_refused && i < r->mget.keys; i++) {
        if (reply->element[i]->type == REDIS_REPLY_STRING) {
            u->keys++;
            u->argv[u->keys] = u->argv[i + 1];
            u->bytes[u->keys] = u->bytes[i + 1];
        }
    }
    return DR_OK;
}

static enum dr_code run_rounds(struct stream *st, struct dr_err *err)
{
    struct round round[2] = {};
    const size_t rounds = redis_pace_overlaps(st->run->s, st->node) ? 2 : 1;
    for (size_t turn = 0, idle = 0; idle < rounds; turn++) {
        struct round *r = &round[turn % rounds];
        if (r->unlink.keys > 0) {
            DR_TRY(receive_unlink(st, r, err));
        }
        if (r->mget.keys > 0) {
            DR_TRY(receive_mget(st, r, err));
        }
        DR_TRY(send_round(st, r, err));
        idle = r->unlink.keys + r->mget.keys == 0 ? idle + 1 : 0;
    }
    return DR_OK;
}

/* Where the pace allows it, two rounds take turns, so that the server always has one to work on. */
static enum dr_code run_stream(struct stream *st, struct dr_err *err)
{
    enum dr_code rc = run_rounds(st, err);
    if (rc != DR_OK) {
        redis_node_drop(st->node);
        st->run->s->is_table_fresh = false;
        return dr_fail(err, DR_UNKNOWN,
                       "redis %s: changes were sent, but not all replies were read",
                       st->node->name);
    }
    return DR_OK;
}

/* The slow way, which follows redirections and explains errors. */
static enum dr_code unlink_by_type(struct redis_erase_run *run, struct dr_err *err)
{
    struct redis_erase_group *all = &run->all;
    const char **type = dr_arena_array(run->s->scratch, all->count, sizeof *type);
    size_t kept = 0;
    enum dr_code rc =
        redis_types(run->s, run->range->node, run->spec, all->item, all->count, type, err);
    for (size_t i = 0; rc == DR_OK && i < all->count; i++) {
        if (redis_spec_has_type(run->spec, type[i])) {
            all->item[kept++] = all->item[i];
        }
    }
    return kept > 0 ? unlink_some(run, all->item, kept, REDIS_KEYS_PER_COMMAND, err) : rc;
}

static enum dr_code unlink_checked(struct redis_store *s, struct redis_erase_run *run,
                                   const struct dr_item *first, struct dr_err *err)
{
    struct stream st = {.run = run, .pace = redis_pace_of(s, "MGET and UNLINK")};
    DR_TRY(redis_route(s, run->range->node, redis_slot_of(s, first->key, first->key_len), &st.node,
                       err));
    DR_TRY(run_stream(&st, err));
    if (st.is_refused) {
        DR_TRY(unlink_by_type(run, err));
    }
    return DR_OK;
}

enum dr_code redis_erase_unlink(struct redis_erase_run *run, struct dr_err *err)
{
    struct redis_store *s = run->s;
    const struct dr_item *first = run->all.item;
    if (!redis_unlink_checks_types(s, run->range)) {
        const size_t most = run->has_log ? 1 : redis_pace_of(s, redis_erase_command(s))->keys;
        return unlink_some(run, first, run->all.count, most, err);
    }
    enum dr_code rc = unlink_checked(s, run, first, err);
    run->tally->absent = run->all.count - run->tally->erased;
    return rc;
}
