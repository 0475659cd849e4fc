/* SPDX-License-Identifier: Apache-2.0 */
/* "redis.purge-stats": keys that a description selects, by one of two strategies.
 *
 *   key-list  the keys are generated: slices of their sequence, none over two services. On several
 *             stand-alone servers each slice is asked for on each, for only a proxy knows which of
 *             them holds a key; in a cluster on the primary that owns the service's slot.
 *   scan      each node is read whole. In a cluster too: slots move while it runs.
 *
 * Both select the same keys: a description that leaves values open can only be scanned. Pure. */
#include "data/consent.h"
#include "jobs/redis/purge/servers.h"
#include "jobs/redis/stats/plan_private.h"

#include <inttypes.h>
#include <string.h>

constexpr int ASKED_FACTOR = 2;
constexpr int STEPS_MAX = 10 * 1000 * 1000;
constexpr int SLOTS = 16384;

/* Up to this many keys are generated where a scan would be cheaper but is not allowed. */
constexpr int ASKED_WITHOUT_SCAN_MAX = 10 * 1000 * 1000;

/* What the survey says in the adapter's own words. */
struct facts {
    bool is_cluster;
    bool has_scan;
    uint64_t generated; /* keys of the sequence */
    uint64_t asked;     /* keys to ask for on all servers */
};

/* --- a cluster's slots ----------------------------------------------------------------------- */

/* Do all keys of a service share a hash tag? Then the text that they begin with holds it whole. */
static bool has_tag(const struct dr_keyseq *seq)
{
    const char *begin = dr_keyseq_service_count(seq) == 0 ? "" : dr_keyseq_pattern(seq, 0);
    const char *open = strchr(begin, '{');
    const char *close = open == nullptr ? nullptr : strchr(open, '}');
    return close != nullptr && close > open + 1;
}

static enum dr_code find_owners(struct dr_plan *p, const struct dr_collection *c,
                                const struct dr_keyseq *seq, struct dr_stats *s, struct dr_err *err)
{
    const uint32_t count = s->want->service_count;
    uint32_t by_slot[SLOTS];
    memset(by_slot, 0xff, sizeof by_slot);
    uint32_t *owner = dr_arena_array(p->arena, count, sizeof *owner);
    for (uint32_t i = 0; i < count; i++) {
        struct dr_keyseq_at at;
        const char *key = nullptr;
        size_t bytes = 0;
        dr_keyseq_seek(&at, seq, i * s->per_service);
        if (!dr_keyseq_next(&at, &key, &bytes)) {
            return dr_fail(err, DR_INTERNAL, "%s: a key sequence ends before its services do",
                           c->name);
        }
        uint32_t slot = dr_redis_slot(key, bytes);
        if (by_slot[slot] == UINT32_MAX) {
            DR_TRY(dr_redis_find_owner(p, slot, &by_slot[slot], err));
        }
        owner[i] = by_slot[slot];
    }
    s->owner = owner;
    return DR_OK;
}

/* --- which strategy -------------------------------------------------------------------------- */

static bool can_scan(const struct dr_plan *p, const struct facts *f)
{
    return f->has_scan && (p->can & DR_CAN_SCAN) != 0;
}

static bool is_scan_allowed(const struct dr_plan *p)
{
    const struct dr_redis_stats *want = p->request->details;
    return p->request->allow_scan || want->marked || want->zero_values ||
           want->strategy == DR_REDIS_SCAN;
}

/* The choice of "auto" where all keys can be generated. A job must not start to fail only because
 * the server has shrunk and a scan has become the cheaper way. */
static bool prefers_keys(const struct dr_plan *p, const struct dr_collection *c,
                         const struct facts *f)
{
    const bool is_cheaper =
        f->asked / ASKED_FACTOR + (f->asked % ASKED_FACTOR != 0) <= c->rows_total;
    if (can_scan(p, f) && is_scan_allowed(p)) {
        return is_cheaper && f->asked / dr_redis_stats_of(p->request)->partition_keys < STEPS_MAX;
    }
    return is_cheaper || f->asked <= ASKED_WITHOUT_SCAN_MAX;
}

/* Why the keys cannot all be generated, or NULL. */
static const char *say_not_generated(const struct dr_plan *p, const struct facts *f,
                                     const struct dr_keyseq *seq)
{
    if (f->generated == 0) {
        return "there is nothing to generate keys from (no period, or no values)";
    }
    if (!dr_keyseq_is_complete(seq)) {
        return "applications or metrics are not listed: their keys cannot be generated";
    }
    if (f->generated >= INT64_MAX) {
        return "the description means more keys than can be counted";
    }
    if (f->is_cluster && !has_tag(seq)) {
        return "keys of one service lie in many slots: the layout has no hash tag around $service";
    }
    if ((p->can & DR_CAN_KEY_LIST) == 0) {
        return "this store does not delete generated keys";
    }
    return nullptr;
}

static enum dr_code choose_strategy(struct dr_plan *p, const struct dr_collection *c,
                                    const struct facts *f, const struct dr_keyseq *seq,
                                    struct dr_stats *s, struct dr_err *err)
{
    const enum dr_redis_strategy requested = dr_redis_stats_of(p->request)->strategy;
    const char *obstacle = say_not_generated(p, f, seq);
    const char *asked = dr_plan_count_text(p, f->asked);
    const char *total = dr_plan_count_text(p, c->rows_total);
    if (requested == DR_REDIS_KEYS && obstacle != nullptr) {
        return dr_fail(err, DR_REFUSED, "%s: strategy \"keys\" is not possible: %s", p->target,
                       obstacle);
    }
    if (requested == DR_REDIS_SCAN || obstacle != nullptr) {
        s->part.why = requested == DR_REDIS_SCAN
                          ? dr_plan_text(p, "asked for: reads %s keys", total)
                          : dr_plan_text(p, "%s: reads %s keys", obstacle, total);
    } else {
        s->is_by_keys = requested == DR_REDIS_KEYS || prefers_keys(p, c, f);
        s->part.why =
            dr_plan_text(p,
                         s->is_by_keys ? "asks for %s generated keys; a scan would read %s"
                                       : "to ask for %s generated keys is more than to read all %s",
                         asked, total);
    }
    return DR_OK;
}

static enum dr_code guard_scan(const struct dr_plan *p, const struct dr_collection *c,
                               const struct facts *f, const char *why, struct dr_err *err)
{
    if (!can_scan(p, f)) {
        return dr_fail(
            err, DR_UNSUPPORTED,
            "the server (a proxy?) does not know SCAN: refused, nothing deleted. Name the servers "
            "behind it, or what keys can be generated from; an ACL user needs +scan");
    }
    if (is_scan_allowed(p)) {
        return DR_OK;
    }
    return DR_REFUSE_WITHOUT(DR_CONSENT_SCAN, err,
                             "%s: %s on %" PRIu64
                             " node%s. Set ‹allow_scan›: true to accept that, or "
                             "list applications and metrics and a period that is short enough",
                             p->target, why, c->chunk_count, c->chunk_count == 1 ? "" : "s");
}

/* --- the plan -------------------------------------------------------------------------------- */

static enum dr_code cut_slices(struct dr_plan *p, const struct dr_collection *c,
                               const struct facts *f, const struct dr_keyseq *seq,
                               struct dr_stats *s, struct dr_err *err)
{
    const uint32_t services = s->want->service_count;
    s->per_service = f->generated / services;
    s->per_step = s->want->partition_keys;
    s->slices = s->per_service / s->per_step + (s->per_service % s->per_step != 0);
    s->servers = f->is_cluster ? 1 : c->chunk_count;
    uint64_t most = STEPS_MAX / services / s->servers;
    if (s->slices > most) {
        return dr_fail(err, DR_REFUSED,
                       "%s: more than %d steps of %" PRIu64 " keys; raise ‹partition_keys›, "
                       "shorten the period, or use strategy \"scan\"",
                       p->target, STEPS_MAX, s->per_step);
    }
    s->part.strategy = DR_BY_KEY_LIST;
    s->count = s->slices * services * s->servers;
    s->part.estimated = f->asked;
    return f->is_cluster ? find_owners(p, c, seq, s, err) : DR_OK;
}

/* No more can go than is there, where that is known of all nodes. */
static void bound_estimate(const struct dr_collection *c, struct dr_stats *s)
{
    bool is_total_known = true;
    for (uint64_t i = 0; i < c->chunk_count; i++) {
        is_total_known = is_total_known && c->chunk[i].is_rows_known;
    }
    if (is_total_known && s->part.estimated > c->rows_total) {
        s->part.estimated = c->rows_total;
    } else if (!is_total_known && !s->is_by_keys) {
        s->part.estimated = 0; /* shown as unknown */
    }
    s->part.is_estimate_known = is_total_known && s->part.estimated == 0;
}

/* Where the marked set can be: in a cluster on its slot's owner, else on any of the servers. */
static enum dr_code plan_unmarking(struct dr_plan *p, const struct dr_collection *c,
                                   const struct facts *f, const struct dr_keyseq *seq,
                                   struct dr_stats *s, struct dr_err *err)
{
    const char *set = dr_keyseq_marked_set(seq);
    if ((p->can & DR_CAN_COMMAND) == 0) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "%s: this store cannot take services off the marked "
                       "set; leave out ‹marked›",
                       p->target);
    }
    s->marked_set = dr_plan_text(p, "%s", set);
    s->marked_nodes = f->is_cluster ? 1 : (uint32_t)c->chunk_count;
    return f->is_cluster
               ? dr_redis_find_owner(p, dr_redis_slot(set, strlen(set)), &s->marked_first, err)
               : DR_OK;
}

static struct facts read_facts(const struct dr_plan *p, const struct dr_collection *c,
                               const struct dr_keyseq *seq)
{
    struct facts f = {.is_cluster = dr_json_get_flag(p->extra, "cluster"),
                      .has_scan = !json_is_false(json_object_get(p->extra, "scan")),
                      .generated = dr_keyseq_count(seq)};
    uint64_t servers = f.is_cluster ? 1 : c->chunk_count;
    f.asked = f.generated > INT64_MAX / servers ? INT64_MAX : f.generated * servers;
    return f;
}

static enum dr_code plan_keys(struct dr_plan *p, const struct dr_collection *c,
                              const struct dr_keyseq *seq, struct dr_err *err)
{
    const struct facts f = read_facts(p, c, seq);
    struct dr_stats *s = dr_plan_alloc(p, sizeof *s);
    *s = (struct dr_stats){
        .request = p->request, .want = p->request->details, .count = c->chunk_count};
    dr_plan_add_part(p, c, &s->part);
    s->part.strategy = DR_BY_FULL_SCAN;
    s->part.estimated = c->rows_total;
    DR_TRY(choose_strategy(p, c, &f, seq, s, err));
    DR_TRY(s->is_by_keys ? cut_slices(p, c, &f, seq, s, err)
                         : guard_scan(p, c, &f, s->part.why, err));
    if (dr_redis_stats_unmarks(p->request)) {
        DR_TRY(plan_unmarking(p, c, &f, seq, s, err));
    }
    s->is_live = s->marked_nodes == 0; /* a mark may only go when no key is left */
    bound_estimate(c, s);
    dr_redis_warn_of_servers(p, &s->part);
    dr_stats_add_steps(p, s);
    return DR_OK;
}

enum dr_code dr_redis_stats_plan(struct dr_plan *p, struct dr_err *err)
{
    DR_AUTO(keyseq) struct dr_keyseq *seq = nullptr;
    if (p->survey->collection_count != 1 || p->survey->collection[0].chunk_count == 0) {
        return dr_fail(err, DR_CORRUPT, "%s: the survey names no server", p->target);
    }
    const struct dr_collection *c = &p->survey->collection[0];
    if (dr_redis_stats_of(p->request)->marked &&
        dr_redis_stats_of(p->request)->service_count == 0) {
        dr_plan_add_scope(p, "services", "no service is marked for deletion");
        return DR_OK;
    }
    DR_TRY(dr_plan_guard_collection(p, c, err));
    DR_TRY(dr_keyseq_create(p->request->json, "job", &seq, err));
    if (!dr_keyseq_has_buckets(seq)) {
        return dr_fail(err, DR_REFUSED,
                       "%s: the period does not contain a whole bucket (an hour is 10:00:00 to "
                       "10:59:59 UTC); make it longer, or set ‹overlapping›: true",
                       p->target);
    }
    p->is_upper_bound = true;
    dr_stats_add_scope(p, seq);
    dr_plan_hash_keys(p);
    return plan_keys(p, c, seq, err);
}
