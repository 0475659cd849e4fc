/* SPDX-License-Identifier: Apache-2.0 */
/* Restores a batch. Its items are worked on in groups, each for one server:
 *
 *   leave out what has expired -> take what there is room for -> write -> read back
 *
 * until every item is counted. */
#include <assert.h>
#include <stdlib.h>

#include "adapters/redis/restore_private.h"

/* below REDIS_SAFE_BYTES, so that a longer value is alone */
constexpr size_t GROUP_BYTES = 768 * 1024;
constexpr size_t LOOK_BYTES_MIN = 32 * 1024;
constexpr size_t KEY_OVERHEAD_BYTES = 64;
constexpr size_t EXPIRY_OVERHEAD_BYTES = 40;
constexpr int SPARE_DIVISOR = 4; /* others write too: a group uses only this share of the room */

/* ---- counting ---- */

enum dr_code redis_reject(struct redis_restoring *run, struct redis_entry *e,
                          enum dr_reject_cause cause, const char *reason, struct dr_err *err)
{
    const struct dr_value key = {.type = DR_V_TEXT, .data = e->item->key, .len = e->item->key_len};
    const bool is_conflict = dr_reject_disposition(cause) == DR_DISPOSITION_CONFLICT;
    redis_settle(e, is_conflict ? &run->tally->conflicts : &run->tally->misfits);
    return dr_batch_reject(run->batch, (uint64_t)(e->item - run->batch->item), cause,
                           json_pack("{s:o}", "key", dr_value_to_json(&key)), reason, err);
}

enum dr_code redis_reject_taken(struct redis_restoring *run, struct redis_entry *e,
                                struct dr_err *err)
{
    return redis_reject(run, e, DR_REJECT_KEY_TAKEN,
                        e->state == REDIS_WRITTEN
                            ? "the key was put back, and another client has changed it at once"
                            : "the key exists, with another value or expiry",
                        err);
}

enum dr_code redis_reject_for_room(struct redis_restoring *run, struct redis_entry *e,
                                   uint64_t need_bytes, struct dr_err *err)
{
    char reason[REDIS_REASON_BYTES];
    redis_room_explain(e->node, need_bytes, reason);
    return redis_reject(run, e, DR_REJECT_NO_ROOM, reason, err);
}

enum dr_code redis_reject_beyond_limits(struct redis_restoring *run, struct redis_entry *e,
                                        struct redis_limits wanted, struct dr_err *err)
{
    struct dr_err why;
    enum dr_code rc = redis_check_limits(run->s, run->node, e->item, wanted, &why);
    if (rc == DR_REFUSED) {
        return redis_reject(run, e, DR_REJECT_REFUSED, why.msg, err);
    }
    return rc == DR_OK ? DR_OK : dr_fail_as(err, rc, &why);
}

enum dr_code redis_judge_refusal(struct redis_restoring *run, struct redis_entry *e,
                                 struct redis_node *n, const redisReply *r, const char *command,
                                 struct dr_err *err)
{
    struct dr_err why;
    if (redis_is_unknown_command(r)) { /* the reply would quote the value */
        return dr_fail(err, DR_UNSUPPORTED,
                       "redis %s: the rollback needs %s, which is renamed or unknown there",
                       n->name, command);
    }
    enum dr_code rc = redis_fail_reply(n, r, command, &why);
    if (rc == DR_FULL) {
        return redis_reject(run, e, DR_REJECT_NO_ROOM, why.msg, err);
    }
    if (rc != DR_UNSUPPORTED || r->type != REDIS_REPLY_ERROR) {
        return dr_fail_as(err, rc, &why);
    }
    if (redis_is_error(r, "ERR DUMP payload") || redis_is_error(r, "ERR Bad data format")) {
        (void)dr_fail(&why, rc,
                      "redis %s (version %s) cannot read the archived value: %.120s; it needs a "
                      "server of the version and with the modules that it came from",
                      n->name, n->version, r->str);
    }
    return redis_reject(run, e, DR_REJECT_REFUSED, why.msg, err);
}

/* ---- expiry ---- */

enum dr_code redis_read_clock(const struct redis_store *s, struct redis_node *n,
                              int64_t *now_ms_out, struct dr_err *err)
{
    DR_AUTO(reply) redisReply *reply = nullptr;
    if (s->lacks_pexpiretime) { /* expiries are then computed from drover's clock, and back */
        *now_ms_out = dr_wall_now();
        return DR_OK;
    }
    *now_ms_out = REDIS_CLOCK_UNKNOWN;
    DR_TRY(n->lacks_info ? redis_ask(n, &reply, err, 1, (const char *[]){"TIME"})
                         : redis_ask(n, &reply, err, 2, (const char *[]){"INFO", "server"}));
    if (reply->type == REDIS_REPLY_STRING) {
        const uint64_t us = redis_info_number(reply->str, "server_time_usec");
        *now_ms_out = us > 0 ? (int64_t)(us / 1000) : REDIS_CLOCK_UNKNOWN;
    } else if (reply->type == REDIS_REPLY_ARRAY && reply->elements == 2 &&
               reply->element[0]->type == REDIS_REPLY_STRING &&
               reply->element[1]->type == REDIS_REPLY_STRING) {
        *now_ms_out = strtoll(reply->element[0]->str, nullptr, 10) * 1000 +
                      strtoll(reply->element[1]->str, nullptr, 10) / 1000;
    }
    return DR_OK;
}

/* Had such a key never been erased, it would be gone by now: the server is as it should be. If the
 * server does not tell its time, the key is written and the server decides. */
static enum dr_code drop_expired(struct redis_restoring *run, struct redis_group *g,
                                 struct dr_err *err)
{
    int64_t now_ms = REDIS_CLOCK_UNKNOWN;
    bool has_expiries = false;
    size_t kept = 0;
    for (size_t i = 0; i < g->count; i++) {
        has_expiries = has_expiries || g->entry[i]->value.expires_ms >= 0;
    }
    enum dr_code rc =
        has_expiries ? redis_read_clock(run->s, g->entry[0]->node, &now_ms, err) : DR_OK;
    if (now_ms == REDIS_CLOCK_UNKNOWN && run->overwrite) {
        now_ms = dr_wall_now(); /* writing an expired key would delete the one that is there */
    }
    for (size_t i = 0; i < g->count; i++) {
        struct redis_entry *e = g->entry[i];
        if (e->value.expires_ms >= 0 && e->value.expires_ms <= now_ms) {
            redis_settle(e, &run->tally->same);
            run->tally->expired++;
        } else {
            g->entry[kept++] = e;
        }
    }
    g->count = kept;
    return rc;
}

/* ---- room ---- */

/* The command and the reply that reads the key back take memory too, for a moment. */
static uint64_t peak_bytes(const struct redis_entry *e)
{
    return e->memory_bytes + 2 * ((uint64_t)e->item->key_len + e->item->value_len);
}

/* Selects the entries that may be written now. */
static void select_fitting(const struct redis_group *g, struct redis_group *out)
{
    const struct redis_node *n = g->entry[0]->node;
    const uint64_t spare = redis_room_spare(n);
    const size_t most = redis_room_keys_max(n);
    uint64_t bytes = 0;
    uint64_t expiring = 0;
    out->count = 0;
    for (size_t i = 0; i < g->count && out->count < most; i++) {
        struct redis_entry *e = g->entry[i];
        const bool expires = e->value.expires_ms >= 0;
        const uint64_t with = bytes + peak_bytes(e);
        if ((out->count == 0 || with <= spare / SPARE_DIVISOR) &&
            with + redis_room_growth(n, out->count + 1, expiring + expires) <= spare) {
            out->entry[out->count++] = e;
            bytes = with;
            expiring += expires;
        }
    }
}

static uint64_t bytes_needed(const struct redis_restoring *run, const struct redis_group *g)
{
    assert(g->count > 0);
    const struct redis_entry *last = g->entry[g->count - 1];
    const uint64_t later = run->batch->count - (uint64_t)(last->item - run->batch->item) - 1;
    uint64_t bytes = 0;
    for (size_t i = 0; i < g->count; i++) {
        bytes += g->entry[i]->memory_bytes;
    }
    return bytes + bytes / g->count * later + (peak_bytes(last) - last->memory_bytes) +
           redis_room_growth(last->node, g->count, 0);
}

/* Nothing of the group fits: waits a moment, and then gives up on it. */
static enum dr_code handle_shortage(struct redis_restoring *run, const struct redis_group *g,
                                    struct dr_err *err)
{
    struct redis_entry *first = g->entry[0];
    const uint64_t need =
        peak_bytes(first) + redis_room_growth(first->node, 1, first->value.expires_ms >= 0);
    enum dr_code rc = run->is_dry_run ? DR_OK : redis_room_await(run->s, first->node, need, err);
    select_fitting(g, &run->part);
    const uint64_t shown = bytes_needed(run, g);
    for (size_t i = 0; rc == DR_OK && run->part.count == 0 && i < g->count; i++) {
        DR_TRY(redis_reject_for_room(run, g->entry[i], shown, err));
    }
    return rc;
}

/* ---- groups ---- */

/* Selects entries whose key may exist. Replies take memory too, so few where that is short. */
static void select_unseen(const struct redis_group *g, struct redis_group *out)
{
    const uint64_t most = LOOK_BYTES_MIN + redis_room_spare(g->entry[0]->node) / SPARE_DIVISOR;
    uint64_t bytes = 0;
    out->count = 0;
    for (size_t i = 0; i < g->count; i++) {
        struct redis_entry *e = g->entry[i];
        if (!e->needs_write && (out->count == 0 || bytes + e->memory_bytes <= most)) {
            out->entry[out->count++] = e;
            bytes += e->memory_bytes;
        }
    }
}

/* Settles some entries, or learns something about them. */
static enum dr_code advance_group(struct redis_restoring *run, struct redis_group *g,
                                  struct dr_err *err)
{
    struct redis_node *n = g->entry[0]->node;
    DR_TRY(redis_node_use(run->s, n, err));
    DR_TRY(drop_expired(run, g, err));
    if (g->count == 0) {
        return DR_OK;
    }
    if (g->entry[0]->value.is_big) {
        return redis_restore_big(run, g->entry[0], err);
    }
    DR_TRY(redis_room_read(run->s, n, err));
    select_fitting(g, &run->part);
    /* A key that is there already needs no room, and no limit refuses it. */
    const bool is_doubtful =
        run->part.count == 0 || g->entry[0]->item->value_len > REDIS_SAFE_BYTES;
    if (is_doubtful || run->is_dry_run) {
        select_unseen(g, &run->part);
        if (run->part.count > 0) {
            return redis_find_taken(run, &run->part, err);
        }
        select_fitting(g, &run->part);
    }
    if (run->part.count == 0) {
        DR_TRY(handle_shortage(run, g, err));
    }
    if (run->part.count == 0) {
        return DR_OK;
    }
    if (run->is_dry_run) {
        return redis_rehearse_group(run, &run->part, err);
    }
    DR_TRY(redis_write_group(run, &run->part, err));
    return redis_check_group(run, &run->part, err);
}

/* The first pending entry, and those that can go with it. */
static void gather_group(struct redis_entry *entry, size_t count, struct redis_group *out)
{
    const struct redis_entry *first = nullptr;
    uint64_t bytes = 0;
    out->count = 0;
    for (struct redis_entry *e = entry; e < entry + count; e++) {
        first = first == nullptr && e->state == REDIS_PENDING ? e : first;
        if (e->state != REDIS_PENDING || e->node != first->node ||
            e->is_redirected != first->is_redirected ||
            e->value.is_plain != first->value.is_plain) {
            continue;
        }
        bytes += e->value.is_big ? GROUP_BYTES + 1 : e->memory_bytes;
        if (e != first && bytes > GROUP_BYTES) {
            return;
        }
        out->entry[out->count++] = e;
    }
}

static uint64_t estimate_memory(const struct redis_entry *e)
{
    const struct redis_value *v = &e->value;
    const uint64_t bytes = e->item->key_len + (v->is_plain ? v->payload_bytes : 0);
    return bytes + bytes / 4 + KEY_OVERHEAD_BYTES +
           (v->expires_ms >= 0 ? EXPIRY_OVERHEAD_BYTES : 0U) +
           (v->is_plain ? 0
            : v->is_big ? redis_big_memory(v)
                        : redis_dump_memory(v));
}

static enum dr_code prepare_entry(struct redis_restoring *run, const struct dr_item *item,
                                  struct redis_entry *e, struct dr_err *err)
{
    struct dr_err why;
    *e = (struct redis_entry){.item = item};
    if (redis_value_decode(item, &e->value, &why) != DR_OK) {
        return redis_reject(run, e, DR_REJECT_DAMAGED, why.msg, err);
    }
    e->memory_bytes = estimate_memory(e);
    return redis_route(run->s, run->node, redis_slot_of(run->s, item->key, item->key_len), &e->node,
                       err);
}

static enum dr_code restore_items(struct redis_restoring *run, const struct dr_item *item,
                                  size_t count, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    size_t wanted = 0;
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        if (run->is_wanted == nullptr || run->is_wanted[&item[i] - run->batch->item]) {
            rc = prepare_entry(run, &item[i], &run->entry[wanted++], err);
        }
    }
    while (rc == DR_OK) {
        gather_group(run->entry, wanted, &run->group);
        if (run->group.count == 0) {
            break;
        }
        dr_arena_reset(run->s->scratch);
        rc = advance_group(run, &run->group, err);
    }
    if (rc == DR_UNREACHABLE || rc == DR_REFUSED) {
        run->s->is_table_fresh = false;
    }
    return rc == DR_REFUSED && run->s->is_cluster
               ? dr_fail(err, DR_BUSY, "redis: a node of the cluster is failing over")
               : rc;
}

static enum dr_code restore_batch(struct redis_restoring *run, struct dr_err *err)
{
    const struct dr_batch *batch = run->batch;
    DR_TRY(redis_prepare(run->s, run->node, err));
    DR_TRY(redis_pace_listen(run->s, false, err));
    for (uint32_t i = 0; !run->is_dry_run && i < run->s->node_count; i++) {
        run->s->node[i]->room.promised_bytes = 0;
    }
    for (uint64_t i = 0; i < batch->count; i += REDIS_GROUP_KEYS) {
        const uint64_t left = batch->count - i;
        DR_TRY(restore_items(run, &batch->item[i],
                             left < REDIS_GROUP_KEYS ? left : REDIS_GROUP_KEYS, err));
    }
    return redis_sentinel_confirm(run->s, err);
}

/* Only keys that have expired since are written again. */
static enum dr_code undo_expiries(struct redis_restoring *run, const struct dr_range *range,
                                  struct dr_err *err)
{
    run->is_wanted = dr_calloc(run->batch->count + 1, sizeof *run->is_wanted);
    DR_TRY(redis_prepare(run->s, run->node, err));
    return redis_undo_expiries(run->s, range, run->batch, run->tally, run->is_wanted, err);
}

static enum dr_code restore_wanted(struct redis_restoring *run, const struct dr_range *range,
                                   const struct redis_spec *p, struct dr_err *err)
{
    if (p != nullptr && p->expiry_from_ms > 0) {
        DR_TRY(undo_expiries(run, range, err));
    }
    return restore_batch(run, err);
}

enum dr_code redis_restore(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                           struct dr_tally *tally, struct dr_err *err)
{
    struct redis_store *s = impl;
    struct redis_spec *p = nullptr;
    const enum dr_restore_mode mode =
        range->restore != nullptr ? range->restore->mode : DR_RESTORE_WRITE;
    if (mode == DR_RESTORE_COMPARE) {
        return DR_OK; /* keys have no columns that could differ */
    }
    DR_TRY(range->spec == nullptr ? DR_OK : redis_spec_use(s, range->spec, &p, err));
    DR_AUTO(free) struct redis_restoring *run = dr_malloc(sizeof *run);
    run->s = s;
    run->node = range->node;
    run->parts = range->parts;
    run->batch = batch;
    run->tally = tally;
    run->overwrite = p != nullptr && p->overwrite && !dr_legal_has_holds(s->holds);
    run->is_dry_run = mode == DR_RESTORE_DRY_RUN;
    run->is_wanted = nullptr;
    enum dr_code rc = restore_wanted(run, range, p, err);
    dr_free(run->is_wanted);
    return rc;
}
