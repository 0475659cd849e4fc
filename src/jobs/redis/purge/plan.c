/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the steps: a scan of each primary, or slices of the listed keys. In a cluster a slice goes
 * to the owner of its first key, and otherwise to every server. Pure. */
#include "jobs/redis/purge/kind.h"

#include <string.h>

#include "data/consent.h"
#include "engine/plan/walk.h"
#include "engine/plan/whole.h"
#include "jobs/redis/purge/servers.h"

constexpr int SLICE_KEYS = 5000;
constexpr size_t SLICE_BYTES = 512 * 1024;
constexpr int PRIORITY_LOW = -10;
constexpr int NEARLY_ALL_PERCENT = 95;

struct slice {
    size_t first, count;
    const struct dr_chunk *server;
    bool is_exact;
};

struct steps {
    const struct dr_request *request;
    struct dr_plan_part part;
    struct slice *slice; /* without keys for a scan */
    size_t count;
    const json_t *counted; /* the exact number of keys on each server, or NULL */
};

static void add_slice(struct dr_plan *p, struct steps *s, struct slice slice)
{
    s->slice = dr_plan_grow(p, s->slice, s->count, sizeof *s->slice);
    s->slice[s->count++] = slice;
}

static enum dr_code cut_list(struct dr_plan *p, struct steps *s, struct dr_err *err)
{
    const struct dr_redis_purge *d = p->request->details;
    const struct dr_collection *c = s->part.surveyed;
    const bool is_cluster = dr_json_get_flag(p->extra, "cluster");
    for (size_t first = 0, upto = 0; !p->has_failed && first < d->listed_count; first = upto) {
        uint32_t owner = 0;
        for (size_t bytes = 0;
             upto < d->listed_count && upto - first < SLICE_KEYS && bytes < SLICE_BYTES; upto++) {
            bytes += strlen(d->listed[upto].text);
        }
        DR_TRY(is_cluster ? dr_redis_find_owner(p, d->listed[first].slot, &owner, err) : DR_OK);
        for (uint64_t i = 0; i < (is_cluster ? 1 : c->chunk_count); i++) {
            add_slice(p, s, (struct slice){first, upto - first, &c->chunk[owner + i], false});
        }
    }
    return DR_OK;
}

static void make_step(const void *arg, uint64_t k, struct dr_plan_step *step,
                      struct dr_step_texts *texts)
{
    const struct steps *s = arg;
    const struct slice *slice = &s->slice[k];
    const bool is_erasing = step->kind == DR_STEP_ERASE;
    const bool is_listed = slice->count > 0;
    DR_AUTO(json)
    json_t *spec =
        is_listed ? dr_redis_purge_spec(s->request, slice->first, slice->count, 1) : nullptr;
    DR_AUTO(free) char *text = spec == nullptr ? nullptr : dr_json_text(spec);
    const struct dr_range range = {.node = slice->server->node,
                                   .collection = s->part.collection,
                                   .access = is_listed ? DR_BY_KEYS : DR_BY_SCAN,
                                   .spec = text,
                                   .is_spec_of_request = !is_listed,
                                   .length = slice->count,
                                   .is_live = true,
                                   .epoch = s->part.surveyed->epoch};
    dr_str_addf(&texts->title, "%s %s on %s", is_erasing ? s->request->kind->say.verb : "verify",
                is_listed ? "listed keys" : "keys by scan", range.node);
    step->node = range.node;
    step->priority = PRIORITY_LOW;
    if (is_erasing) {
        const json_t *counted = json_object_get(s->counted, range.node);
        step->is_estimate_known = slice->is_exact;
        step->estimated = slice->is_exact ? (uint64_t)json_integer_value(counted)
                          : is_listed     ? slice->count
                                          : slice->server->rows;
    }
    dr_walk_print_query(step, &range, texts);
    texts->has_failed |= is_listed && text == nullptr;
}

static enum dr_code choose_slices(struct dr_plan *p, struct steps *s, struct dr_err *err)
{
    const struct dr_redis_purge *d = p->request->details;
    const struct dr_collection *c = s->part.surveyed;
    if (d->is_listed) {
        s->part.strategy = DR_BY_KEY_LIST;
        s->part.why = dr_plan_text(p, "asks for %s keys", dr_plan_count_text(p, d->listed_count));
        return cut_list(p, s, err);
    }
    if (json_is_false(json_object_get(p->extra, "scan"))) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "the server does not allow SCAN; if it is a proxy, name the servers behind "
                       "it, and an ACL user needs +scan");
    }
    s->part.strategy = DR_BY_FULL_SCAN;
    s->part.why =
        dr_plan_text(p, "reads the names of %s keys", dr_plan_count_text(p, c->rows_total));
    for (uint64_t i = 0; i < c->chunk_count; i++) {
        add_slice(p, s, (struct slice){.server = &c->chunk[i], .is_exact = s->counted != nullptr});
    }
    return DR_OK;
}

/* The census of a large database reads only a part, and its estimate is some percent off. */
static enum dr_code guard_all(struct dr_plan *p, const json_t *census, bool is_exact,
                              struct dr_err *err)
{
    const struct dr_redis_purge *d = p->request->details;
    struct dr_collection c = *p->survey->collection;
    c.rows_matched = dr_json_get_count(census, "keys");
    if (!is_exact) {
        const bool may_be_all =
            c.rows_total > 0 && c.rows_matched * 100 >= c.rows_total * NEARLY_ALL_PERCENT;
        c.selected = may_be_all ? DR_EXTENT_UNKNOWN : DR_EXTENT_PART;
    }
    if (d->is_listed || dr_plan_accept_share(p, &c)) {
        return DR_OK;
    }
    return DR_REFUSE_WITHOUT(
        DR_CONSENT_ALL, err,
        "%s: %s %s keys are selected; set ‹whole_collection›: true if that is intended%s",
        p->target, is_exact ? "all" : "perhaps all", dr_plan_count_text(p, c.rows_total),
        dr_plan_earlier_shares_text(p, &c));
}

enum dr_code dr_redis_purge_plan(struct dr_plan *p, struct dr_err *err)
{
    const struct dr_redis_purge *d = p->request->details;
    const struct dr_collection *c = p->survey->collection;
    json_t *census = json_object_get(p->extra, "census");
    const uint64_t asked = dr_json_get_count(census, "asked");
    const bool is_exact =
        dr_json_get_flag(census, "exact") && (!d->is_listed || asked == d->listed_count);
    struct steps *s = dr_plan_alloc(p, sizeof *s);
    *s = (struct steps){.request = p->request,
                        .counted = is_exact ? json_object_get(census, "by_server") : nullptr};
    dr_plan_add_part(p, c, &s->part);
    DR_TRY(dr_plan_guard_collection(p, c, err));
    DR_TRY(choose_slices(p, s, err));
    DR_TRY(guard_all(p, census, is_exact, err));
    p->is_upper_bound = !is_exact;
    s->part.is_estimate_known = is_exact;
    s->part.estimated = is_exact       ? dr_json_get_count(census, "keys")
                        : d->is_listed ? d->listed_count
                                       : c->rows_total;
    dr_plan_hash_keys(p);
    dr_redis_purge_add_scope(p);
    dr_redis_warn_of_servers(p, &s->part);
    if (!is_exact || s->part.estimated > 0) {
        dr_walk_add_pairs(p, (struct dr_step_source){
                                 .count = s->count, .part = &s->part, .arg = s, .make = make_step});
    }
    return DR_OK;
}
