/* SPDX-License-Identifier: Apache-2.0 */
/* Erasing a batch.
 *
 * With values an item goes only if it still is what was read. Strings are compared by a script
 * (erase_script.c). For other types, or without scripts: WATCH, compare, MULTI, UNLINK..., EXEC.
 * The first WATCH was sent when the batch was read, so mostly one EXEC settles a batch; when
 * anything of it was touched the rest is tried in halves, down to single keys, and what changed is
 * left alone. Big keys are compared in pieces (erase_big.c). Keys without values are erased by name
 * (unlink.c). */
#include <assert.h>

#include "adapters/redis/erase_private.h"
#include "base/fault.h"

constexpr int TRIES_MAX = 3;

/* ---- MULTI ... EXEC ---- */

/* What became of a transaction. */
enum outcome { OUT_DONE, OUT_ABORTED, OUT_ELSEWHERE };

static enum dr_code append_words(struct redis_node *n, struct dr_err *err, int argc,
                                 const char **argv, size_t *sent)
{
    (*sent)++;
    return redis_append(n, argc, argv, nullptr, err);
}

static enum dr_code append_call(struct redis_node *n, const struct redis_call *c, size_t *sent,
                                struct dr_err *err)
{
    (*sent)++;
    return redis_append(n, c->argc, c->argv, c->bytes, err);
}

/* The key leaves its name at once and is emptied behind it; if we die before that, the expiry
 * clears it away. */
static enum dr_code append_rename(struct redis_erase_run *run, struct redis_node *n,
                                  const struct dr_item *item, const struct dr_item *trash,
                                  size_t *sent, struct dr_err *err)
{
    static const char keep_ms[] = "3600000";
    struct redis_call call;
    redis_call_make(run->s, &call, "RENAME", item, 1);
    redis_call_add(run->s, &call, trash->key, trash->key_len);
    DR_TRY(append_call(n, &call, sent, err));
    redis_call_make(run->s, &call, "PEXPIRE", trash, 1);
    redis_call_add(run->s, &call, keep_ms, sizeof keep_ms - 1);
    return append_call(n, &call, sent, err);
}

/* Big values first and apart, the others many to a command. */
static enum dr_code append_group(struct redis_erase_run *run, struct redis_node *n,
                                 const struct redis_erase_group *g, size_t *sent,
                                 struct dr_err *err)
{
    struct redis_call call;
    for (size_t i = 0; i < g->count;) {
        if (g->more[i].trash.key != nullptr) {
            DR_TRY(append_rename(run, n, &g->item[i], &g->more[i].trash, sent, err));
            i++;
            continue;
        }
        size_t some = 1;
        while (some < run->keys_per_command && i + some < g->count &&
               g->more[i + some].trash.key == nullptr) {
            some++;
        }
        redis_call_make(run->s, &call, redis_erase_command(run->s), &g->item[i], some);
        DR_TRY(append_call(n, &call, sent, err));
        i += some;
    }
    return DR_OK;
}

/* Count what EXEC says, in the order of append_group. */
static enum dr_code count_exec(struct redis_erase_run *run, struct redis_node *n,
                               const struct redis_erase_group *g, const redisReply *r,
                               struct dr_err *err)
{
    size_t at = 0;
    for (size_t i = 0; i < g->count; at++) {
        size_t some = 1;
        const redisReply *one = at < r->elements ? r->element[at] : nullptr;
        bool is_big = g->more[i].trash.key != nullptr;
        while (!is_big && some < run->keys_per_command && i + some < g->count &&
               g->more[i + some].trash.key == nullptr) {
            some++;
        }
        if (is_big ? one == nullptr : one == nullptr || one->type != REDIS_REPLY_INTEGER) {
            return redis_fail_reply(n, one, "EXEC", err);
        }
        uint64_t gone = is_big ? one->type == REDIS_REPLY_STATUS : (uint64_t)one->integer;
        redis_erase_count_unlinked(run, &g->more[i], some, gone);
        at += is_big; /* PEXPIRE's reply */
        i += some;
    }
    return DR_OK;
}

static void empty_trash(struct redis_erase_run *run, struct redis_node *n,
                        const struct redis_erase_group *g)
{
    for (size_t i = 0; i < g->count && n->c != nullptr; i++) {
        struct dr_err ignored; /* the key is gone from its name; what is left of it expires */
        redisReply *reply = nullptr;
        struct redis_call call;
        if (g->more[i].trash.key == nullptr) {
            continue;
        }
        size_t sent = 0;
        if (redis_shrink(n, g->more[i].trash.key, g->more[i].trash.key_len, g->more[i].type,
                         &ignored) == DR_OK) {
            redis_call_make(run->s, &call, redis_erase_command(run->s), &g->more[i].trash, 1);
            if (append_call(n, &call, &sent, &ignored) == DR_OK &&
                redis_receive(n, false, &reply, &ignored) == DR_OK) {
                freeReplyObject(reply);
            }
        }
    }
}

static enum dr_code judge_exec(struct redis_erase_run *run, struct redis_node *n,
                               const struct redis_erase_group *g, const redisReply *refusal,
                               const redisReply *exec, enum outcome *out, struct dr_err *err)
{
    assert(exec != nullptr);
    if (exec->type == REDIS_REPLY_ARRAY) {
        *out = OUT_DONE;
        return count_exec(run, n, g, exec, err);
    }
    if (exec->type == REDIS_REPLY_NIL) {
        *out = OUT_ABORTED;
        return DR_OK;
    }
    if (refusal == nullptr) {
        refusal = exec;
    }
    *out = OUT_ELSEWHERE;
    if (redis_is_error(refusal, "MOVED ") || redis_is_error(refusal, "ASK ") ||
        redis_is_error(refusal, "TRYAGAIN")) {
        run->s->is_table_fresh = false;
        return DR_OK;
    }
    if (redis_is_unknown_command(refusal) && !run->s->lacks_unlink) {
        run->s->lacks_unlink = true; /* before 4.0: the same again with DEL */
        *out = OUT_ABORTED;
        return DR_OK;
    }
    return redis_fail_reply(n, refusal, "EXEC", err);
}

/* A full server refuses every transaction, but runs a script that only deletes. */
static enum dr_code erase_when_full(struct redis_erase_run *run, const struct redis_node *n,
                                    struct redis_erase_group g, struct dr_err *err)
{
    if (g.more->is_big) {
        return redis_erase_big_when_full(run, &g, err);
    }
    DR_TRY(redis_erase_by_script(run, &g, err));
    if (g.count > 0) {
        return dr_fail(err, DR_FULL,
                       "redis %s: is out of memory (OOM) and refuses both transactions and "
                       "scripts; grant the user +eval, or raise maxmemory",
                       n->name);
    }
    return DR_OK;
}

static enum dr_code append_transaction(struct redis_erase_run *run, const struct redis_target *to,
                                       const struct redis_erase_group *g, struct redis_node *n,
                                       size_t *sent, struct dr_err *err)
{
    static const char *asking[] = {"ASKING"};
    static const char *multi[] = {"MULTI"};
    static const char *exec_word[] = {"EXEC"};
    DR_TRY(to->is_asking ? append_words(n, err, 1, asking, sent) : DR_OK);
    DR_TRY(append_words(n, err, 1, multi, sent));
    DR_TRY(append_group(run, n, g, sent, err));
    return append_words(n, err, 1, exec_word, sent);
}

static enum dr_code receive_and_judge(struct redis_erase_run *run, struct redis_node *n,
                                      const struct redis_erase_group *g, size_t sent,
                                      enum outcome *out, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *refusal = nullptr;
    DR_AUTO(reply) redisReply *exec = nullptr;
    DR_TRY(redis_receive_transaction(n, sent, &refusal, &exec, err));
    DR_TRY(judge_exec(run, n, g, refusal, exec, out, err));
    if (*out == OUT_DONE) {
        empty_trash(run, n, g);
    }
    return DR_OK;
}

static enum dr_code run_transaction(struct redis_erase_run *run, const struct redis_target *to,
                                    const struct redis_erase_group *g, enum outcome *out,
                                    struct dr_err *err)
{
    struct redis_node *n = to->node;
    size_t sent = 0;
    *out = OUT_DONE;
    enum dr_code rc = append_transaction(run, to, g, n, &sent, err);
    if (rc != DR_OK) {
        redis_node_drop(n); /* what is buffered must not travel with the next command */
        return rc;
    }
    redis_flush(n);
    if (dr_fault_pass(REDIS_ERASE_POINT_SENT, err) != DR_OK) {
        redis_node_drop(n);
        return dr_fail(err, DR_UNKNOWN, "redis %s: a change was sent, but its reply was not read",
                       n->name);
    }
    n->watch_token = 0; /* EXEC forgets all that is watched, whatever it answers */
    rc = receive_and_judge(run, n, g, sent, out, err);
    if (rc == DR_FULL) {
        *out = OUT_DONE;
        return erase_when_full(run, n, *g, err);
    }
    return rc;
}

/* ---- one key, followed wherever its slot is ---- */

static enum dr_code append_reads(struct redis_erase_run *run, const struct redis_target *to,
                                 const struct dr_item *item, size_t *sent, struct dr_err *err)
{
    static const char *asking[] = {"ASKING"};
    const char *names[3] = {"WATCH", redis_item_is_plain(item) ? "GET" : "DUMP",
                            run->s->lacks_pexpiretime ? "PTTL" : "PEXPIRETIME"};
    size_t count = 3;
    if (item->value == nullptr) {
        names[1] = "GETRANGE";
        count = 2;
    }
    for (size_t i = 0; i < count; i++) {
        struct redis_call call;
        redis_call_make(run->s, &call, names[i], item, 1);
        if (i == 1 && item->value == nullptr) {
            redis_call_add(run->s, &call, "0", 1);
            redis_call_add(run->s, &call, "1", 1);
        }
        if (to->is_asking) {
            DR_TRY(append_words(to->node, err, 1, asking, sent));
        }
        DR_TRY(append_call(to->node, &call, sent, err));
    }
    return DR_OK;
}

static enum dr_code append_look(struct redis_erase_run *run, const struct redis_target *to,
                                const struct dr_item *item, size_t *sent, struct dr_err *err)
{
    enum dr_code rc = append_reads(run, to, item, sent, err);
    if (rc != DR_OK) {
        redis_node_drop(to->node);
    }
    return rc;
}

static enum dr_code compare_one(struct redis_erase_run *run, const struct redis_target *to,
                                const struct dr_item *item, redisReply **reply, size_t count,
                                enum redis_verdict *out, struct dr_err *err)
{
    struct redis_value was;
    const redisReply *data = reply[1];
    if (redis_is_error(data, "WRONGTYPE")) {
        *out = REDIS_CHANGED;
        return DR_OK;
    }
    for (size_t i = 0; i < count; i++) {
        if (reply[i]->type == REDIS_REPLY_ERROR) {
            return redis_fail_reply(to->node, reply[i], "look at a key", err);
        }
    }
    if (item->value == nullptr) {
        *out = data->len == 1 && data->str[0] == '0' ? REDIS_UNCHANGED
               : data->len == 0                      ? REDIS_ABSENT
                                                     : REDIS_CHANGED;
        return DR_OK;
    }
    long long expiry = reply[2]->integer;
    if (data->type == REDIS_REPLY_NIL || expiry == -2) {
        *out = REDIS_ABSENT;
        return DR_OK;
    }
    struct redis_value is = {.payload = data->str, .payload_bytes = data->len, .expires_ms = -1};
    if (expiry >= 0) {
        is.expires_ms = expiry + (run->s->lacks_pexpiretime ? dr_wall_now() : 0);
    }
    enum dr_code rc = redis_value_decode(item, &was, err);
    *out = rc == DR_OK && redis_value_same(run->s, &was, &is) ? REDIS_UNCHANGED : REDIS_CHANGED;
    return rc;
}

/* WATCH and compare on `to`; a redirection changes `to`. */
static enum dr_code look_at_one(struct redis_erase_run *run, struct redis_target *to,
                                const struct dr_item *item, enum redis_verdict *out,
                                struct dr_err *err)
{
    redisReply *reply[6] = {};
    redisReply *kept[3] = {};
    size_t sent = 0;
    size_t count = 0;
    bool is_out = false;
    struct redis_target next = *to;
    enum dr_code rc = append_look(run, to, item, &sent, err);
    for (size_t i = 0; rc == DR_OK && i < sent; i++) {
        rc = redis_receive(to->node, false, &reply[i], err);
        if (rc == DR_OK && (!to->is_asking || i % 2 == 1)) {
            kept[count++] = reply[i];
        }
    }
    for (size_t i = 0; rc == DR_OK && !is_out && i < count; i++) {
        rc = redis_redirect(run->s, kept[i], &next, &is_out, err);
    }
    if (rc == DR_OK && is_out) {
        *to = next;
        *out = REDIS_ELSEWHERE;
    } else if (rc == DR_OK) {
        rc = compare_one(run, to, item, kept, count, out, err);
    }
    for (size_t i = 0; i < 6; i++) {
        freeReplyObject(reply[i]);
    }
    return rc;
}

static enum dr_code erase_one(struct redis_erase_run *run, const struct redis_erase_group *g,
                              struct dr_err *err)
{
    struct redis_target to = {};
    int tries = 0;
    uint32_t slot = redis_slot_of(run->s, g->item[0].key, g->item[0].key_len);
    DR_TRY(redis_route(run->s, run->range->node, slot, &to.node, err));
    for (int hop = 0; hop < REDIS_HOPS_MAX; hop++) {
        enum redis_verdict verdict = REDIS_ELSEWHERE;
        enum outcome outcome = OUT_ELSEWHERE;
        DR_TRY(g->more->is_big ? redis_erase_look_at_big(run, &to, g->item, &verdict, err)
                               : look_at_one(run, &to, g->item, &verdict, err));
        if (verdict == REDIS_ELSEWHERE) {
            continue;
        }
        if (verdict != REDIS_UNCHANGED || tries == TRIES_MAX) {
            run->tally->absent += verdict == REDIS_ABSENT;
            run->tally->changed += verdict != REDIS_ABSENT;
            to.node->watch_token = REDIS_WATCH_STRAY;
            return DR_OK;
        }
        DR_TRY(run_transaction(run, &to, g, &outcome, err));
        if (outcome == OUT_DONE) {
            return DR_OK;
        }
        tries += outcome == OUT_ABORTED;
        if (outcome == OUT_ELSEWHERE) {
            to.is_asking = false;
            DR_TRY(redis_route(run->s, run->range->node, slot, &to.node, err));
        }
    }
    return dr_fail(err, DR_BUSY, "redis: a key was redirected too often");
}

/* ---- groups ---- */

static struct redis_erase_group part_of(const struct redis_erase_group *g, size_t from,
                                        size_t count)
{
    return (struct redis_erase_group){
        .item = g->item + from, .more = g->more + from, .count = count};
}

/* Compare all, keep those that are unchanged in g (moved to the front). */
static enum dr_code compare_group(struct redis_erase_run *run, struct redis_erase_group *g,
                                  struct redis_node **node_out, bool *is_split, struct dr_err *err)
{
    struct redis_look look = {};
    uint64_t redirects = run->s->redirects;
    size_t kept = 0;
    DR_TRY(redis_look(run->s, run->range->node, g->item, g->count, true, &look, err));
    *node_out = look.call[0].to;
    (*node_out)->watch_token = REDIS_WATCH_STRAY;
    *is_split = redirects != run->s->redirects;
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && !*is_split && i < g->count; i++) {
        struct redis_value was;
        rc = redis_value_decode(&g->item[i], &was, err);
        if (look.value[i].payload == nullptr) {
            run->tally->absent++;
        } else if (rc == DR_OK && !redis_value_same(run->s, &was, &look.value[i])) {
            run->tally->changed++;
        } else {
            g->item[kept] = g->item[i];
            g->more[kept++] = g->more[i];
        }
    }
    if (!*is_split) {
        g->count = kept;
    }
    redis_look_free(&look);
    return rc;
}

/* Depth is the logarithm of a group's size. */
static enum dr_code erase_compared(struct redis_erase_run *run, struct redis_erase_group g,
                                   struct dr_err *err)
{
    struct redis_target to = {};
    enum outcome outcome = OUT_ELSEWHERE;
    bool is_split = false;
    if (g.count == 1 || g.item[0].value == nullptr) {
        for (size_t i = 0; i < g.count; i++) {
            struct redis_erase_group one = part_of(&g, i, 1);
            DR_TRY(erase_one(run, &one, err));
        }
        return DR_OK;
    }
    DR_TRY(compare_group(run, &g, &to.node, &is_split, err));
    if (g.count == 0) {
        return DR_OK;
    }
    if (!is_split) {
        DR_TRY(run_transaction(run, &to, &g, &outcome, err));
    }
    if (outcome == OUT_DONE) {
        return DR_OK;
    }
    size_t half = g.count / 2;
    struct redis_erase_group first = part_of(&g, 0, half);
    struct redis_erase_group second = part_of(&g, half, g.count - half);
    DR_TRY(half > 0 ? erase_compared(run, first, err) : DR_OK);
    return erase_compared(run, second, err);
}

/* The WATCHes of the read are still in force: nothing need be read again. */
static enum dr_code erase_watched(struct redis_erase_run *run, struct redis_erase_group g,
                                  struct dr_err *err)
{
    struct redis_target to = {};
    enum outcome outcome = OUT_ELSEWHERE;
    DR_TRY(redis_route(run->s, run->range->node,
                       redis_slot_of(run->s, g.item[0].key, g.item[0].key_len), &to.node, err));
    if (to.node->watch_token == run->s->token) {
        DR_TRY(run_transaction(run, &to, &g, &outcome, err));
        if (outcome == OUT_DONE) {
            return DR_OK;
        }
    }
    for (size_t i = 0; i < g.count; i += REDIS_KEYS_PER_COMMAND) {
        size_t left = g.count - i;
        DR_TRY(erase_compared(
            run, part_of(&g, i, left < REDIS_KEYS_PER_COMMAND ? left : REDIS_KEYS_PER_COMMAND),
            err));
    }
    return DR_OK;
}

/* The comparison that follows covers all conditions but the idle time. */
static enum dr_code erase_big_key(struct redis_erase_run *run, const struct redis_erase_group *one,
                                  struct dr_err *err)
{
    bool fits = true;
    enum dr_code rc =
        run->checks_conditions
            ? redis_check_conditions(run->s, run->range->node, redis_idle_at_erase(run->s, true),
                                     one->item, 1, &fits, err)
            : DR_OK;
    run->tally->changed += !fits;
    return rc == DR_OK && fits ? erase_one(run, one, err) : rc;
}

/* Erases the items that are in pieces, one by one, and leaves the others in run->all. */
static enum dr_code erase_big_keys(struct redis_erase_run *run, struct dr_err *err)
{
    struct redis_erase_group *all = &run->all;
    size_t kept = 0;
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < all->count; i++) {
        if (all->more[i].is_big) {
            const struct redis_erase_group one = part_of(all, i, 1);
            rc = erase_big_key(run, &one, err);
        } else {
            all->item[kept] = all->item[i];
            all->more[kept++] = all->more[i];
        }
    }
    all->count = kept;
    return rc;
}

static enum dr_code erase_values(struct redis_erase_run *run, struct dr_err *err)
{
    const struct redis_erase_group *all = &run->all;
    bool is_read_here = run->batch->read_token != 0 && run->batch->read_token == run->s->token;
    uint64_t watched = is_read_here ? run->s->watched : 0;
    bool are_strings = all->item[0].value == nullptr || all->more[0].is_plain;
    if (are_strings && !run->s->lacks_eval) {
        DR_TRY(redis_erase_by_script(run, &run->all, err));
    }
    for (size_t i = 0; i < all->count;) {
        size_t upto = i < watched ? (size_t)watched : all->count;
        upto = upto > all->count ? all->count : upto;
        size_t most = i < watched ? REDIS_WATCHED_MAX : REDIS_KEYS_PER_COMMAND;
        size_t some = redis_run_length(run->s, all->item, i, upto, most);
        struct redis_erase_group g = part_of(all, i, some);
        DR_TRY(i < watched ? erase_watched(run, g, err) : erase_compared(run, g, err));
        i += some;
    }
    return DR_OK;
}

/* A job on any keys has strings and dumps in one batch, and watches nothing while it reads. */
static enum dr_code erase_mixed(struct redis_erase_run *run, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (size_t i = 0, some = 0; rc == DR_OK && i < run->all.count; i += some) {
        const bool is_plain = run->all.more[i].is_plain;
        for (some = 1; i + some < run->all.count && run->all.more[i + some].is_plain == is_plain;) {
            some++;
        }
        struct redis_erase_group left = part_of(&run->all, i, some);
        if (run->checks_conditions || !run->s->lacks_eval) {
            rc = redis_erase_by_script(run, &left, err);
        }
        run->tally->changed += run->checks_conditions ? left.count : 0; /* their slot is moving */
        for (size_t k = 0, n = 0; rc == DR_OK && !run->checks_conditions && k < left.count;
             k += n) {
            n = redis_run_length(run->s, left.item, k, left.count, REDIS_KEYS_PER_COMMAND);
            DR_TRY(erase_compared(run, part_of(&left, k, n), err));
        }
    }
    return rc;
}

/* ---- the whole ---- */

static enum dr_code erase_all(struct redis_erase_run *run, struct dr_err *err)
{
    const struct redis_spec *p = run->spec;
    const bool has_values = run->batch->item[0].value != nullptr;
    run->checks_conditions =
        redis_has_conditions(p) || (p->keys.is_general && p->are_types_given && !has_values);
    if (p->expiry_from_ms > 0) {
        return redis_erase_expire(run, err);
    }
    if (!has_values && !p->zero_values && !run->checks_conditions) {
        return redis_erase_unlink(run, err);
    }
    DR_TRY(erase_big_keys(run, err));
    if (run->all.count == 0) {
        return DR_OK;
    }
    return p->keys.is_general ? erase_mixed(run, err) : erase_values(run, err);
}

static enum dr_code erase_batch(struct redis_store *s, struct redis_erase_run *run,
                                const struct dr_range *range, struct dr_err *err)
{
    DR_TRY(redis_spec_use(s, range->spec, &run->spec, err));
    DR_TRY(redis_prepare(s, range->node, err));
    run->keys_per_command = run->spec->log_path != nullptr ? 1 : REDIS_KEYS_PER_COMMAND;
    DR_TRY(redis_erase_prepare(run, err));
    DR_TRY(erase_all(run, err));
    DR_TRY(redis_sentinel_confirm(s, err));
    if (dr_fault_pass("store.redis.erase.acked", err) != DR_OK) {
        return dr_fail(err, DR_UNKNOWN, "redis: a change was made, but its reply was lost");
    }
    return DR_OK;
}

enum dr_code redis_erase(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                         struct dr_tally *tally, struct dr_err *err)
{
    struct redis_store *s = impl;
    struct redis_erase_run run = {.s = s, .range = range, .batch = batch, .tally = tally};
    dr_arena_reset(s->scratch);
    enum dr_code rc = erase_batch(s, &run, range, err);
    enum dr_code logged = redis_erase_finish(&run, rc == DR_OK ? err : nullptr);
    return rc == DR_OK ? logged : rc;
}
