/* SPDX-License-Identifier: Apache-2.0 */
/* Reads back the keys of a group, those just written and those that were there, and compares value
 * and expiry with the archive. */
#include "adapters/redis/restore_private.h"

constexpr int GROWN_FACTOR = 4;

/* Entries, and their items side by side as the reading functions want them. */
struct checked {
    size_t count;
    struct redis_entry **entry;
    struct dr_item *item;
};

static void select_open(struct redis_store *s, const struct redis_group *g, struct checked *out)
{
    *out = (struct checked){.entry = dr_arena_array(s->scratch, g->count, sizeof(void *)),
                            .item = dr_arena_array(s->scratch, g->count, sizeof *out->item)};
    for (size_t i = 0; i < g->count; i++) {
        if (g->entry[i]->state == REDIS_WRITTEN || g->entry[i]->state == REDIS_TAKEN) {
            out->entry[out->count] = g->entry[i];
            out->item[out->count++] = *g->entry[i]->item;
        }
    }
}

static void settle_equal(struct redis_restoring *run, struct redis_entry *e)
{
    redis_settle(e, e->state == REDIS_WRITTEN ? &run->tally->restored : &run->tally->same);
}

static enum dr_code settle_different(struct redis_restoring *run, struct redis_entry *e,
                                     struct dr_err *err)
{
    if (run->overwrite && e->state == REDIS_TAKEN) {
        e->state = REDIS_PENDING;
        e->needs_write = true;
        return DR_OK;
    }
    return redis_reject_taken(run, e, err);
}

static enum dr_code settle_absent(struct redis_restoring *run, struct redis_entry *e,
                                  struct dr_err *err)
{
    int64_t now_ms = 0;
    if (e->state == REDIS_TAKEN) {
        e->state = REDIS_PENDING;
        return ++e->tries <= REDIS_WRITE_TRIES_MAX
                   ? DR_OK
                   : redis_reject(run, e, DR_REJECT_KEY_TAKEN,
                                  "another client keeps creating and deleting the key", err);
    }
    if (!(e->value.expires_ms < 0)) {
        DR_TRY(redis_read_clock(run->s, e->node, &now_ms, err));
    }
    if (e->value.expires_ms >= 0 &&
        (now_ms == REDIS_CLOCK_UNKNOWN || e->value.expires_ms <= now_ms)) {
        redis_settle(e, &run->tally->same);
        run->tally->expired++;
        return DR_OK;
    }
    if (e->node->room.is_cache) { /* it may evict any key, also one that it has just accepted */
        settle_equal(run, e);
        return DR_OK;
    }
    if (redis_dump_has_expiring_fields(&e->value)) { /* a hash goes with its last field */
        redis_settle(e, &run->tally->same);
        run->tally->expired++;
        return DR_OK;
    }
    return redis_reject(run, e, DR_REJECT_ALTERED,
                        "the key was gone right after it was written: it was evicted, or another "
                        "client has deleted it",
                        err);
}

/* The usual case in a few commands. What does not compare equal is looked at again. */
static enum dr_code check_in_bulk(struct redis_restoring *run, const struct checked *c,
                                  struct dr_err *err)
{
    struct redis_look look = {};
    run->s->token++; /* the write may have added the first key that expires */
    enum dr_code rc = redis_look_in_bulk(run->s, run->node, c->item, c->count,
                                         c->entry[0]->value.is_plain, &look, err);
    for (size_t i = 0; rc == DR_OK && i < c->count; i++) {
        if (look.value[i].payload != nullptr &&
            redis_value_equivalent(run->s, &c->entry[i]->value, &look.value[i])) {
            settle_equal(run, c->entry[i]);
        }
    }
    redis_look_free(&look);
    return rc;
}

/* A key that is far bigger than the archived one differs from it, and must not be dumped. */
static enum dr_code check_sizes(struct redis_restoring *run, const struct checked *c,
                                struct dr_err *err)
{
    uint64_t *bytes = dr_arena_array(run->s->scratch, c->count, sizeof *bytes);
    const char **type = dr_arena_array(run->s->scratch, c->count, sizeof *type);
    bool has_taken = false;
    for (size_t i = 0; i < c->count; i++) {
        const struct redis_value *v = &c->entry[i]->value;
        const struct redis_big_type *known = redis_big_type_of(v->type, v->type_bytes);
        type[i] = known != nullptr ? known->name : "other";
        has_taken = has_taken || c->entry[i]->state == REDIS_TAKEN;
    }
    if (has_taken) {
        DR_TRY(redis_sizes(run->s, run->node, c->item, type, c->count, bytes, err));
    }
    for (size_t i = 0; has_taken && i < c->count; i++) {
        if (bytes[i] > REDIS_BIG_BYTES + GROWN_FACTOR * c->entry[i]->memory_bytes) {
            DR_TRY(settle_different(run, c->entry[i], err));
        }
    }
    return DR_OK;
}

/* A big key that was archived whole has just held the server once, and is not dumped again. RESTORE
 * has verified the payload's checksum. */
static enum dr_code check_expiry(struct redis_restoring *run, struct redis_entry *e,
                                 struct dr_err *err)
{
    struct redis_value is = {};
    DR_TRY(redis_read_expiry(run->s, run->node, e->item, &is.expires_ms, err));
    if (is.expires_ms == -2) {
        return settle_absent(run, e, err);
    }
    if (!redis_expiry_same(run->s, &e->value, &is)) {
        return settle_different(run, e, err);
    }
    settle_equal(run, e);
    return DR_OK;
}

static enum dr_code judge_value(struct redis_restoring *run, struct redis_entry *e,
                                const struct redis_value *is, struct dr_err *err)
{
    const struct redis_value *was = &e->value;
    enum redis_comparison likeness = REDIS_UNLIKE;
    enum dr_code rc = DR_OK;
    if (is->payload == nullptr) {
        return settle_absent(run, e, err);
    }
    if (redis_value_equivalent(run->s, was, is)) {
        likeness = REDIS_ALIKE;
    } else if (!was->is_plain && redis_expiry_same(run->s, was, is)) {
        likeness = REDIS_NOT_COMPARABLE;
    }
    if (likeness == REDIS_NOT_COMPARABLE && redis_room_spare(e->node) > 2 * e->memory_bytes) {
        rc = redis_compare_contents(run->s, run->node, e->item, was, &likeness, err);
    }
    /* Where nothing can compare two encodings, the server's acceptance of the payload has to do. */
    if (likeness == REDIS_ALIKE ||
        (likeness == REDIS_NOT_COMPARABLE && e->state == REDIS_WRITTEN)) {
        settle_equal(run, e);
        return rc;
    }
    return rc == DR_OK ? settle_different(run, e, err) : rc;
}

static enum dr_code check_each(struct redis_restoring *run, const struct checked *c,
                               struct dr_err *err)
{
    struct redis_look look = {};
    enum dr_code rc = redis_look(run->s, run->node, c->item, c->count, false, &look, err);
    for (size_t i = 0; rc == DR_OK && i < c->count; i++) {
        rc = judge_value(run, c->entry[i], &look.value[i], err);
    }
    redis_look_free(&look);
    return rc;
}

/* Settles the dumped keys that must not be dumped again. */
static enum dr_code check_big(struct redis_restoring *run, const struct checked *c,
                              struct dr_err *err)
{
    struct redis_entry *first = c->entry[0];
    if (first->value.is_plain) {
        return DR_OK;
    }
    return first->state == REDIS_WRITTEN && first->memory_bytes > REDIS_SAFE_BYTES
               ? check_expiry(run, first, err)
               : check_sizes(run, c, err);
}

enum dr_code redis_check_group(struct redis_restoring *run, const struct redis_group *g,
                               struct dr_err *err)
{
    static enum dr_code (*const checks[])(struct redis_restoring *, const struct checked *,
                                          struct dr_err *) = {check_big, check_in_bulk, check_each};
    for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++) {
        struct checked open;
        select_open(run->s, g, &open);
        if (open.count > 0) {
            DR_TRY(checks[i](run, &open, err));
        }
    }
    return DR_OK;
}

enum dr_code redis_find_taken(struct redis_restoring *run, const struct redis_group *g,
                              struct dr_err *err)
{
    struct dr_item *item = dr_arena_array(run->s->scratch, g->count, sizeof *item);
    struct redis_call *call = nullptr;
    for (size_t i = 0; i < g->count; i++) {
        item[i] = *g->entry[i]->item;
    }
    DR_TRY(redis_ask_each(run->s, run->node, REDIS_WORDS("EXISTS", REDIS_THE_KEY), item, g->count,
                          &call, err));
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < g->count; i++) {
        const redisReply *r = call[i].reply;
        if (r->type != REDIS_REPLY_INTEGER) {
            rc = redis_fail_reply(call[i].to, r, "EXISTS", err);
        }
        g->entry[i]->needs_write = r->integer == 0;
        g->entry[i]->state = r->integer == 0 ? REDIS_PENDING : REDIS_TAKEN;
    }
    redis_calls_free(call, g->count);
    return rc == DR_OK ? redis_check_group(run, g, err) : rc;
}
