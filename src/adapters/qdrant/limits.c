/* SPDX-License-Identifier: Apache-2.0 */
/* Fits calls on points to strict mode and to the server's request size. A rate limit is a bucket
 * that holds one minute's points. All threads together take a third of what flows in, and start
 * with a tenth of the bucket. */
#include <pthread.h>
#include <string.h>
#include <xxhash.h>

#include "adapters/qdrant/limits_private.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/words.h"

constexpr int RATE_SHARE = 3;
constexpr int BURST_SHARE = 10;
constexpr int64_t MINUTE_MS = 60000;
constexpr int64_t TURN_MS = 2000;
constexpr int BUSY_TRIES_MAX = 15;
constexpr int COLLECTIONS_MAX = 256;
constexpr int64_t FRESH_MS = 10000;
constexpr size_t SAFE_BYTES = 1024 * 1024; /* any server takes it */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct entry {
    uint64_t hash;
    struct qdrant_limits limits;
    dr_mono_ms fresh_until;
    double paid_at_ms[2]; /* when the reads, and the writes, so far will have flowed in again */
} entries[COLLECTIONS_MAX];

/* Takes the lock. A new collection replaces the stalest one. */
static struct entry *lock_entry(const struct dr_qdrant *q, const char *name)
{
    const char *address = qdrant_address(q);
    const uint64_t hash = XXH64(name, strlen(name), XXH64(address, strlen(address), 0));
    struct entry *stalest = entries;
    (void)pthread_mutex_lock(&lock);
    for (struct entry *e = entries; e < entries + COLLECTIONS_MAX; e++) {
        if (e->hash == hash) {
            return e;
        }
        stalest = e->fresh_until < stalest->fresh_until ? e : stalest;
    }
    *stalest = (struct entry){.hash = hash};
    return stalest;
}

static void lower(uint64_t *limit, uint64_t to)
{
    *limit = to > 0 && (*limit == 0 || to < *limit) ? to : *limit;
}

static uint64_t setting(const json_t *info, const char *name)
{
    const json_t *strict = json_object_get(json_object_get(info, "config"), "strict_mode_config");
    return dr_json_get_flag(strict, "enabled") ? dr_json_get_count(strict, name) : 0;
}

struct qdrant_limits qdrant_note_limits(const struct dr_qdrant *q, const char *name,
                                        const json_t *info)
{
    struct qdrant_limits l = {
        .per_minute = {setting(info, "read_rate_limit"), setting(info, "write_rate_limit")},
        .page_points = setting(info, "max_query_limit"),
        .conditions = setting(info, "filter_max_conditions")};
    uint64_t rate = l.per_minute[0];
    lower(&rate, l.per_minute[1]);
    lower(&l.points, l.page_points);
    lower(&l.points, setting(info, "upsert_max_batchsize"));
    lower(&l.points, setting(info, "condition_max_size"));
    lower(&l.points, (rate + BURST_SHARE - 1) / BURST_SHARE);
    l.paced_points = rate == 0 ? 0 : rate / RATE_SHARE / (MINUTE_MS / TURN_MS) + 1;
    struct entry *e = lock_entry(q, name);
    l.bytes = e->limits.bytes;
    e->limits = l;
    e->fresh_until = dr_mono_now() + FRESH_MS;
    (void)pthread_mutex_unlock(&lock);
    return l;
}

struct qdrant_limits qdrant_limits_of(struct dr_qdrant *q, const char *name)
{
    const struct dr_qdrant_call call = {.method = "GET", .collection = name};
    const struct entry known = *lock_entry(q, name);
    (void)pthread_mutex_unlock(&lock);
    struct dr_err ignored = {}; /* the call that follows reports it */
    DR_AUTO(json) json_t *info = nullptr;
    if (dr_mono_now() < known.fresh_until || dr_qdrant_ask(q, &call, &info, &ignored) != DR_OK) {
        return known.limits;
    }
    return qdrant_note_limits(q, name, info);
}

static void await_turn(struct dr_qdrant *q, const char *name, bool is_write, uint64_t points)
{
    struct entry *e = lock_entry(q, name);
    const double now = (double)dr_mono_now(), rate = (double)e->limits.per_minute[is_write];
    const double owed =
        rate > 0 && e->paid_at_ms[is_write] > now ? e->paid_at_ms[is_write] - now : 0;
    e->paid_at_ms[is_write] =
        now + owed + (rate > 0 ? (double)points * RATE_SHARE * MINUTE_MS / rate : 0);
    (void)pthread_mutex_unlock(&lock);
    const uint64_t burst_ms = RATE_SHARE * MINUTE_MS / BURST_SHARE;
    if ((uint64_t)owed > burst_ms) {
        (void)dr_wait_ms((uint64_t)owed - burst_ms, nullptr, nullptr);
    }
}

void dr_qdrant_await_write(struct dr_qdrant *q, const char *name)
{
    await_turn(q, name, true, 0);
}

/* ---- sending ---- */

static bool is_on_points(const struct dr_qdrant_call *c)
{
    return c->collection != nullptr && c->body != nullptr && c->path != nullptr &&
           dr_starts_with(c->path, "/points");
}

static size_t size_of(const struct dr_qdrant_call *c)
{
    return c->body_bytes > 0 ? c->body_bytes : strlen(c->body);
}

/* Lowers the size of later requests if this one may have been too large. True if it surely was: a
 * server may also just close the connection. */
static bool learn_size(struct dr_qdrant *q, const struct dr_qdrant_call *c,
                       const struct dr_qdrant_answer *a)
{
    const bool is_too_large =
        a->status == 413 || (a->status == 400 && a->text != nullptr &&
                             strstr(a->text, "larger than allowed") != nullptr);
    if (is_too_large || (a->status == 0 && size_of(c) > SAFE_BYTES)) {
        lower(&lock_entry(q, c->collection)->limits.bytes, size_of(c) / 2);
        (void)pthread_mutex_unlock(&lock);
    }
    return is_too_large;
}

/* The points or ids that the call is about. A write may name them first in its filter. */
static struct dr_json_span find_list(const struct dr_qdrant_call *c, bool *is_write_out)
{
    const struct dr_json_span body = {c->body, size_of(c)};
    struct dr_json_span list = dr_json_scan_member(body, "points"), first;
    *is_write_out = c->is_write || list.at != nullptr;
    if (list.at != nullptr || !c->is_write) {
        return list.at != nullptr ? list : dr_json_scan_member(body, "ids");
    }
    struct dr_json_span must = dr_json_scan_member(dr_json_scan_member(body, "filter"), "must");
    return dr_json_scan_next(&must, nullptr, &first) ? dr_json_scan_member(first, "has_id") : list;
}

/* Copies the body with as many elements from *rest as fit, at least one, and returns how many. */
static uint64_t take_part(const struct dr_qdrant_call *c, struct dr_json_span list,
                          struct dr_json_span *rest, struct qdrant_limits l, struct dr_str *out)
{
    const size_t before = (size_t)(list.at - c->body) + 1,
                 after = size_of(c) - before - list.len + 2;
    uint64_t count = 0;
    dr_str_clear(out);
    dr_str_addn(out, c->body, before);
    for (struct dr_json_span next = *rest, one; dr_json_scan_next(&next, nullptr, &one);
         *rest = next) {
        if (count > 0 &&
            (count == l.points || (l.bytes > 0 && out->len + one.len + after >= l.bytes))) {
            break;
        }
        dr_str_add(out, count++ > 0 ? "," : "");
        dr_str_addn(out, one.at, one.len);
    }
    dr_str_addn(out, list.at + list.len - 1, after);
    return count;
}

/* A refused write is left to the caller, whose last reading gets older meanwhile. */
static enum dr_code send_in_turn(struct dr_qdrant *q, const struct dr_qdrant_call *c, bool is_write,
                                 uint64_t points, struct dr_qdrant_answer *out, struct dr_err *err)
{
    await_turn(q, c->collection, is_write, points);
    for (int tries = 1;; tries++) {
        dr_qdrant_answer_fini(out);
        const enum dr_code rc = qdrant_send_plainly(q, c, 1, out, err);
        if (rc != DR_BUSY || c->is_write || tries == BUSY_TRIES_MAX) {
            return rc;
        }
        (void)dr_wait_ms(TURN_MS, nullptr, nullptr);
    }
}

/* Joins the lists that the parts of a read return. A write gets the answer to its last part. */
static enum dr_code send_in_parts(struct dr_qdrant *q, const struct dr_qdrant_call *c,
                                  struct dr_qdrant_answer *out, struct dr_err *err)
{
    bool is_write = false;
    const struct dr_json_span list = find_list(c, &is_write);
    struct dr_json_span rest = list, next = list, one;
    DR_AUTO(str) struct dr_str body = {};
    DR_AUTO(str) struct dr_str found = {};
    enum dr_code rc = DR_OK;
    if (!dr_json_scan_next(&next, nullptr, &one)) {
        return send_in_turn(q, c, is_write, 1, out, err);
    }
    for (next = rest; rc == DR_OK && dr_json_scan_next(&next, nullptr, &one); next = rest) {
        const struct dr_json_span from = rest;
        const uint64_t count = take_part(c, list, &rest, qdrant_limits_of(q, c->collection), &body);
        const struct dr_qdrant_call part = {c->method,          c->collection, c->path,
                                            dr_str_text(&body), body.len,      c->is_write};
        rc = send_in_turn(q, &part, is_write, count, out, err);
        if (rc != DR_OK && learn_size(q, &part, out) && count > 1) {
            rest = from;
            rc = DR_OK;
        }
        for (struct dr_json_span got = out->result;
             !is_write && dr_json_scan_next(&got, nullptr, &one);) {
            dr_str_addc(&found, found.len == 0 ? '[' : ',');
            dr_str_addn(&found, one.at, one.len);
        }
    }
    DR_TRY(rc);
    if (found.len > 0) {
        dr_str_addc(&found, ']');
        dr_free(out->text);
        out->result.len = found.len;
        out->result.at = out->text = dr_str_take(&found);
    }
    return DR_OK;
}

static bool is_limited(struct dr_qdrant *q, const struct dr_qdrant_call *c)
{
    const struct qdrant_limits l = qdrant_limits_of(q, c->collection);
    return l.points > 0 || (l.bytes > 0 && size_of(c) > l.bytes);
}

enum dr_code dr_qdrant_send_all(struct dr_qdrant *q, const struct dr_qdrant_call *calls,
                                size_t count, struct dr_qdrant_answer *out, struct dr_err *err)
{
    struct dr_qdrant_answer answer[DR_QDRANT_CALLS_MAX] = {};
    bool has_points = true, needs_parts = false;
    for (size_t i = 0; i < count; i++) {
        has_points = has_points && is_on_points(&calls[i]);
        needs_parts = has_points && (needs_parts || is_limited(q, &calls[i]));
    }
    enum dr_code rc = needs_parts ? DR_OK : qdrant_send_plainly(q, calls, count, answer, err);
    for (size_t i = 0; rc != DR_OK && has_points && i < count; i++) {
        needs_parts |= learn_size(q, &calls[i], &answer[i]) && rc == DR_INPUT;
    }
    rc = needs_parts ? DR_OK : rc;
    for (size_t i = 0; i < count; i++) {
        if (needs_parts && rc == DR_OK && answer[i].result.at == nullptr) {
            rc = send_in_parts(q, &calls[i], &answer[i], err);
        }
        if (out != nullptr) {
            out[i] = answer[i];
        } else {
            dr_qdrant_answer_fini(&answer[i]);
        }
    }
    return rc;
}
