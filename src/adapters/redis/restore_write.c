/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a group of small keys: strings by MSETNX or SET, anything else by RESTORE. */
#include <inttypes.h>

#include "adapters/redis/restore_private.h"
#include "base/backoff.h"

constexpr int SIZE_CALLS = 2;
constexpr int64_t LASTING_MS = 24 * 3600 * 1000;

/* The calls for a group. Call `i` writes the entries from first[i] up to first[i + 1]. */
struct writing {
    struct redis_call *call;
    size_t *first;
    size_t count;
};

/* `expires_ms` is absolute, or negative for none. Servers before 7.0 get the remaining time. */
static void make_single(struct redis_store *s, const struct redis_entry *e, int64_t expires_ms,
                        bool overwrite, struct redis_call *c)
{
    const struct redis_value *v = &e->value;
    const bool is_relative = s->lacks_pexpiretime;
    const int64_t ms = expires_ms - (is_relative ? dr_wall_now() : 0);
    const char *time =
        expires_ms < 0 ? "0" : dr_arena_printf(s->scratch, "%" PRId64, ms > 0 ? ms : 1);
    redis_call_make(s, c, v->is_plain ? "SET" : "RESTORE", e->item, 1);
    if (!v->is_plain) {
        redis_call_text(c, time);
    }
    redis_call_push(c, v->payload, v->payload_bytes);
    if (v->is_plain && expires_ms >= 0) {
        redis_call_text(c, is_relative ? "PX" : "PXAT");
        redis_call_text(c, time);
    } else if (expires_ms >= 0 && !is_relative) {
        redis_call_text(c, "ABSTTL");
    }
    if (v->is_plain != overwrite) {
        redis_call_text(c, v->is_plain ? "NX" : "REPLACE");
    }
}

static void make_many(struct redis_store *s, struct redis_entry *const *entry, size_t count,
                      struct redis_call *c)
{
    const size_t words = 1 + 2 * count;
    *c = (struct redis_call){.keys = count,
                             .slot = redis_slot_of(s, entry[0]->item->key, entry[0]->item->key_len),
                             .argv = dr_arena_array(s->scratch, words, sizeof *c->argv),
                             .bytes = dr_arena_array(s->scratch, words, sizeof *c->bytes)};
    redis_call_text(c, "MSETNX");
    for (size_t i = 0; i < count; i++) {
        redis_call_push(c, entry[i]->item->key, entry[i]->item->key_len);
        redis_call_push(c, entry[i]->value.payload, entry[i]->value.payload_bytes);
    }
}

/* How many entries from `from` on can share one MSETNX, which costs the server half of the SETs. */
static size_t count_sharing(const struct redis_restoring *run, const struct redis_group *g,
                            size_t from)
{
    struct redis_store *s = run->s;
    const struct dr_item *first = g->entry[from]->item;
    const uint32_t slot = redis_slot_of(s, first->key, first->key_len);
    const bool may_share = !run->overwrite && !s->has_proxy && !s->lacks_msetnx;
    const size_t most = may_share ? redis_pace_of(s, "MSETNX")->keys : 0;
    size_t count = 0;
    for (; count < most && from + count < g->count; count++) {
        const struct redis_entry *e = g->entry[from + count];
        if (!e->value.is_plain || e->value.expires_ms >= 0 || e->tries > 0 ||
            redis_slot_of(s, e->item->key, e->item->key_len) != slot) {
            break;
        }
    }
    return count;
}

static void make_calls(struct redis_restoring *run, const struct redis_group *g, struct writing *w)
{
    for (size_t i = 0; i < g->count;) {
        const struct redis_entry *e = g->entry[i];
        struct redis_call *c = &w->call[w->count];
        const size_t sharing = count_sharing(run, g, i);
        w->first[w->count++] = i;
        if (sharing > 1) {
            make_many(run->s, &g->entry[i], sharing, c);
        } else {
            make_single(run->s, e, e->value.expires_ms, run->overwrite, c);
        }
        c->is_pinned = !e->is_redirected; /* the other server's room is unknown so far */
        i += sharing > 1 ? sharing : 1;
    }
    w->first[w->count] = g->count;
}

/* ---- replies ---- */

static enum dr_code note_reply(struct redis_restoring *run, const struct redis_call *c,
                               struct redis_entry *const *entry, size_t count, struct dr_err *err)
{
    const redisReply *r = c->reply;
    struct redis_target to = {.node = c->to};
    bool is_redirected = false;
    enum dr_code rc = redis_redirect(run->s, r, &to, &is_redirected, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        struct redis_entry *e = entry[i];
        if (is_redirected) {
            e->node = to.node;
            e->is_redirected = true;
        } else if (r->type == REDIS_REPLY_STATUS ||
                   (r->type == REDIS_REPLY_INTEGER && r->integer == 1)) {
            e->state = REDIS_WRITTEN;
        } else if (count > 1) { /* MSETNX writes all or nothing: each gets its own SET next */
            run->s->lacks_msetnx = run->s->lacks_msetnx || redis_is_unavailable(r);
            e->tries++;
        } else if (r->type == REDIS_REPLY_NIL || redis_is_error(r, "BUSYKEY")) {
            e->state = REDIS_TAKEN;
        } else {
            rc = redis_judge_refusal(run, e, c->to, r, c->argv[0], err);
        }
    }
    if (redis_is_error(r, "ERR Protocol error")) {
        redis_node_drop(c->to); /* the server closes the connection after that */
    }
    return rc;
}

/* ---- servers whose memory is unknown ---- */

/* Puts DBSIZE before and after the calls, all in one packet so that no other client comes between.
 */
static void add_size_calls(const struct writing *w)
{
    static const char *words[] = {"DBSIZE"};
    const struct redis_call size = {.argc = 1, .argv = words, .slot = w->call->slot};
    w->call[-1] = w->call[w->count] = size;
    for (size_t i = 0; i < w->count; i++) {
        w->call[i].keys = 0;
    }
}

static uint64_t count_added(const struct redis_restoring *run, const struct redis_group *g)
{
    const int64_t later_ms = dr_wall_now() + LASTING_MS;
    uint64_t added = 0;
    for (size_t i = 0; !run->overwrite && i < g->count; i++) {
        const struct redis_entry *e = g->entry[i];
        added += e->state == REDIS_WRITTEN &&
                 (e->value.expires_ms < 0 || e->value.expires_ms > later_ms);
    }
    return added;
}

/* ---- long values ---- */

static enum dr_code check_length(struct redis_restoring *run, struct redis_entry *e,
                                 struct dr_err *err)
{
    const struct redis_limits wanted = {.argument_bytes = e->value.payload_bytes};
    return redis_reject_beyond_limits(run, e, wanted, err);
}

/* A server whose limits cannot be read closes the connection on a command that is too long. */
static enum dr_code note_hang_up(struct redis_restoring *run, struct redis_entry *e,
                                 struct dr_err *err)
{
    struct dr_err ignored;
    if (!e->node->has_hung_up || redis_node_use(run->s, e->node, &ignored) != DR_OK) {
        return DR_UNKNOWN;
    }
    e->needs_write = false; /* look first: it may have been written */
    return ++e->tries < REDIS_WRITE_TRIES_MAX
               ? DR_OK
               : redis_reject(run, e, DR_REJECT_REFUSED,
                              "the server closes the connection when this value is sent; raise "
                              "proto-max-bulk-len and client-query-buffer-limit",
                              err);
}

enum dr_code redis_write_group(struct redis_restoring *run, const struct redis_group *g,
                               struct dr_err *err)
{
    struct redis_store *s = run->s;
    struct redis_entry *first = g->entry[0];
    struct redis_node *n = first->node;
    const bool is_blind =
        n->room.kind == REDIS_ROOM_UNKNOWN && !n->is_proxy && !first->is_redirected;
    struct redis_call *all = dr_arena_array(s->scratch, g->count + SIZE_CALLS, sizeof *all);
    struct writing w = {.first = dr_arena_array(s->scratch, g->count + 1, sizeof *w.first)};
    DR_TRY(check_length(run, first, err));
    if (first->state == REDIS_SETTLED) {
        return DR_OK;
    }
    w.call = all + 1;
    make_calls(run, g, &w);
    struct redis_call *sent = is_blind ? all : w.call;
    const size_t sent_count = w.count + (is_blind ? SIZE_CALLS : 0);
    if (is_blind) {
        add_size_calls(&w);
    }
    enum dr_code rc = redis_exchange(s, run->node, sent, sent_count, REDIS_POINT_RESTORE_SENT, err);
    const bool is_lost = rc == DR_UNKNOWN;
    for (size_t i = 0; rc == DR_OK && i < w.count; i++) {
        rc = note_reply(run, &w.call[i], &g->entry[w.first[i]], w.first[i + 1] - w.first[i], err);
    }
    if (rc == DR_OK && is_blind) {
        redis_room_note_sizes(n, all->reply, w.call[w.count].reply, count_added(run, g));
    }
    redis_calls_free(sent, sent_count);
    return is_lost && first->item->value_len > REDIS_SAFE_BYTES ? note_hang_up(run, first, err)
                                                                : rc;
}

/* ---- dry runs ---- */

/* Neither command leaves anything: the name is unused, SET needs an existing key, and RESTORE reads
 * the payload and then finds that it has expired. */
static enum dr_code make_trial(struct redis_store *s, const struct redis_entry *e,
                               struct redis_call *c, struct dr_err *err)
{
    struct dr_item name;
    DR_TRY(redis_temporary_name(s, e->item, "trial", dr_random(), &name, err));
    if (e->value.is_plain) {
        redis_call_words(s, c, &name, REDIS_WORDS("SET", REDIS_THE_KEY, "", "XX"));
        return DR_OK;
    }
    redis_call_make(s, c, "RESTORE", &name, 1);
    redis_call_text(c, "1");
    redis_call_push(c, e->value.payload, e->value.payload_bytes);
    redis_call_text(c, "ABSTTL");
    return DR_OK;
}

enum dr_code redis_rehearse_group(struct redis_restoring *run, const struct redis_group *g,
                                  struct dr_err *err)
{
    struct redis_entry *first = g->entry[0];
    const size_t count = first->value.is_plain ? 1 : g->count; /* strings are all alike */
    struct redis_call *call = dr_arena_array(run->s->scratch, count, sizeof *call);
    DR_TRY(check_length(run, first, err));
    if (first->state == REDIS_SETTLED) {
        return DR_OK;
    }
    for (size_t i = 0; i < count; i++) {
        DR_TRY(make_trial(run->s, g->entry[i], &call[i], err));
    }
    enum dr_code rc = redis_exchange(run->s, run->node, call, count, nullptr, err);
    for (size_t i = 0; rc == DR_OK && i < g->count; i++) {
        const struct redis_call *c = &call[i < count ? i : 0];
        struct redis_entry *e = g->entry[i];
        if (c->reply->type == REDIS_REPLY_ERROR) {
            rc = redis_judge_refusal(run, e, c->to, c->reply, c->argv[0], err);
        } else {
            e->node->room.promised_bytes += e->memory_bytes;
            redis_settle(e, &run->tally->restored);
        }
    }
    redis_calls_free(call, count);
    return rc;
}
