/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a step go on after its collection was resharded or unsharded, or its key was refined.
 *
 * The step's bounds mean nothing under the new key. Together the steps of a plan cover the whole
 * selection, so each now walks all of it by _id, and the later ones find nothing left. A collection
 * that was dropped and made again is not followed. Runs on the handle's thread. */
#include <pthread.h>
#include <string.h>

#include "adapters/mongodb/change/change.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/health/health.h"
#include "adapters/mongodb/series/series.h"
#include "adapters/mongodb/walk/walk.h"
#include "base/words.h"

constexpr int64_t TURN_MS = 30000;

/* Two lanes would archive the same documents, so one at a time has the turn. */
static struct {
    pthread_mutex_t lock;
    char node[MONGODB_NAME_BYTES];
    dr_mono_ms until;
} turn = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* Takes, renews or, with 0 ms, gives up the turn. False if another node has it. */
static bool claim_turn(const char *node, dr_mono_ms ms)
{
    pthread_mutex_lock(&turn.lock);
    const bool is_free = dr_mono_now() >= turn.until || strcmp(turn.node, node) == 0;
    if (is_free) {
        dr_copy_text(turn.node, sizeof turn.node, node);
        turn.until = dr_mono_now() + ms;
    }
    pthread_mutex_unlock(&turn.lock);
    return is_free;
}

/* Was the last change of s->coll one of its key, and not a drop? */
static enum dr_code ask_changelog(struct mongodb_store *s, bool *is_rekeyed_out, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *last = nullptr;
    *is_rekeyed_out = s->rekeyed_epoch == s->coll.epoch;
    if (*is_rekeyed_out) {
        return DR_OK;
    }
    DR_AUTO(bson)
    bson_t *query = BCON_NEW("ns", "{", "$in", "[", BCON_UTF8(s->coll.ns),
                             BCON_UTF8(s->coll.database), "]", "}", "$or", "[", "{", "what",
                             BCON_REGEX("^(drop|shardCollection|refineCollectionShardKey)", ""),
                             "}", "{", "what", "resharding.coordinator.transition",
                             "details.newState", "committing", "}", "]");
    DR_AUTO(bson) bson_t *opts = BCON_NEW("sort", "{", "time", BCON_INT32(-1), "}");
    enum dr_code rc = mongodb_find_one(s, "config", "changelog", query, opts, &last, err);
    *is_rekeyed_out = last != nullptr && dr_starts_with(mongodb_text(last, "what"), "re");
    s->rekeyed_epoch = *is_rekeyed_out ? s->coll.epoch : 0;
    return rc;
}

static bool has_its_key(const struct mongodb_store *s, const struct dr_range *r)
{
    struct dr_err unused;
    return mongodb_check_key(&s->coll, r, &unused) == DR_OK;
}

static void widen(struct dr_range *r)
{
    r->access = DR_BY_INDEX;
    r->index = "_id_";
    r->key_count = 0;
    r->from = r->upto = (struct dr_bound){};
}

static enum dr_code mongodb_follow(struct mongodb_store *s, const struct dr_range *planned,
                                   struct dr_range *out, struct dr_err *err)
{
    const struct mongodb_coll *c = &s->coll;
    *out = *planned;
    if (!s->is_router || s->is_config_hidden || planned->access == DR_BY_INDEX) {
        return DR_OK;
    }
    /* The engine has just asked for the epoch, so s->coll is usually current. */
    enum dr_code rc = strcmp(c->ns, planned->collection) == 0
                          ? DR_OK
                          : mongodb_coll_use(s, planned->collection, err);
    bool is_whole = c->kind == MONGODB_SHARDED &&
                    strcmp(planned->node, MONGODB_WHOLE_CLUSTER) == 0 &&
                    mongodb_shard_find(s, planned->node) == nullptr;
    if (rc == DR_OK && c->is_there && !has_its_key(s, planned)) {
        rc = ask_changelog(s, &is_whole, err);
    }
    if (is_whole) {
        widen(out);
    }
    return rc;
}

static enum dr_code scan_whole(struct mongodb_store *s, const struct dr_range *whole,
                               const struct dr_budget *budget, const struct dr_cursor *from,
                               struct dr_batch *batch, struct dr_err *err)
{
    static const struct dr_cursor start = {};
    if (!claim_turn(whole->node, TURN_MS)) {
        return dr_fail(err, DR_BUSY, "%s has a new shard key, so its steps run one after another",
                       whole->collection);
    }
    enum dr_code rc = mongodb_scan(s, whole, budget, from, batch, err);
    if (rc == DR_CONFLICT) { /* the position is one in the old key */
        dr_err_clear(err);
        rc = mongodb_scan(s, whole, budget, &start, batch, err);
    }
    if (rc != DR_OK || batch->count == 0) {
        (void)claim_turn(whole->node, rc == DR_OK && !batch->is_end ? TURN_MS : 0);
    }
    return rc;
}

enum dr_code mongodb_follow_scan(void *impl, const struct dr_range *range,
                                 const struct dr_budget *budget, const struct dr_cursor *from,
                                 struct dr_batch *batch, struct dr_err *err)
{
    struct mongodb_store *s = impl;
    struct dr_range now;
    DR_TRY(mongodb_follow(s, range, &now, err));
    if (s->watch.is_erasing) { /* the engine may have found a new epoch since */
        s->watch.is_erasing = false;
        DR_TRY(mongodb_watch(s, &now, err));
    }
    if (now.access != range->access) {
        return scan_whole(s, &now, budget, from, batch, err);
    }
    enum dr_code rc = mongodb_scan(s, range, budget, from, batch, err);
    /* The key may have changed just now. The scan of one shard names no key, so there only the
     * position shows it. */
    if (rc != DR_CONFLICT || !s->is_router || s->is_config_hidden ||
        (range->access != DR_BY_SCAN && has_its_key(s, range))) {
        return rc;
    }
    bool is_rekeyed = false;
    DR_TRY(ask_changelog(s, &is_rekeyed, err));
    if (!is_rekeyed) {
        return DR_CONFLICT;
    }
    dr_err_clear(err);
    widen(&now);
    return scan_whole(s, &now, budget, from, batch, err);
}

enum dr_code mongodb_follow_erase(void *impl, const struct dr_range *range,
                                  const struct dr_batch *batch, struct dr_tally *tally,
                                  struct dr_err *err)
{
    struct dr_range now;
    enum dr_code rc = mongodb_follow(impl, range, &now, err);
    if (rc == DR_OK) {
        rc = mongodb_is_measurement(&batch->item[0]) && range->mask == nullptr
                 ? mongodb_series_erase(impl, &now, batch, tally, err)
                 : mongodb_erase(impl, &now, batch, tally, err);
    }
    if (batch->is_end) {
        (void)claim_turn(range->node, 0);
    }
    return rc;
}

enum dr_code mongodb_follow_count(void *impl, const struct dr_range *range, uint64_t *rows_out,
                                  struct dr_err *err)
{
    struct mongodb_store *s = impl;
    struct dr_range now;
    bool has_any = true;
    DR_TRY(mongodb_follow(s, range, &now, err));
    if (s->holds != nullptr && s->holds->is_inverted) {
        DR_TRY(mongodb_legal_concerns(s, range->collection, &has_any, err));
    }
    return has_any ? mongodb_count(s, &now, rows_out, err) : DR_OK;
}

static enum dr_code follow_and_take(struct mongodb_store *s, const struct dr_range *range,
                                    struct dr_take *take, struct dr_err *err)
{
    struct dr_range now;
    DR_TRY(mongodb_follow(s, range, &now, err));
    DR_TRY(mongodb_watch(s, &now, err));
    return mongodb_take(s, &now, take, err);
}

/* Every batch of an erase begins here, before anything is read. */
enum dr_code mongodb_follow_take(void *impl, const struct dr_range *range, struct dr_take *take,
                                 struct dr_err *err)
{
    struct mongodb_store *s = impl;
    enum dr_code rc = follow_and_take(s, range, take, err);
    if (rc == DR_CONFLICT && take->count == 0) { /* the scan that follows looks into it */
        dr_err_clear(err);
        rc = DR_OK;
    }
    s->watch.is_erasing = rc == DR_OK && take->count == 0;
    return rc;
}
