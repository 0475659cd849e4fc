/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps an erasure open until the items are gone that legal holds kept from it. Its certificate
 * names the last attempt in "finished_by". That counts only while it is done, so its rollback opens
 * the erasure again. Any thread. */
#include "engine/archive_registry/certificate.h"
#include "engine/expiry/expiry_private.h"
#include "engine/queue/legal_holds.h"

enum dr_code dr_erasure_read_rest(struct dr_queue *q, const struct dr_erasure *e, json_t **out,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *own = nullptr, *last = nullptr;
    struct dr_erasure attempt = {};
    uint64_t held = 0;
    *out = nullptr;
    DR_TRY(erasure_is_done(e) && e->op_id != 0 ? dr_queue_held(q, e->op_id, &held, err) : DR_OK);
    DR_TRY(held > 0 ? dr_certificate_read(q, e->op_id, &own, err) : DR_OK);
    const int64_t by = dr_json_get_integer(own, "finished_by");
    if (by != 0 && dr_queue_erasure(q, by, &attempt, nullptr) == DR_OK &&
        erasure_is_done(&attempt)) {
        DR_TRY(dr_certificate_read(q, attempt.op_id, &last, err));
    }
    json_t *rest = last != nullptr ? last : own;
    if (json_object_get(own, "finishes") == nullptr &&
        (dr_json_get_integer(rest, "held") > 0 ||
         (!e->is_closing && dr_json_get_integer(rest, "doubted") > 0))) {
        *out = json_incref(rest);
    }
    return DR_OK;
}

enum dr_code dr_erasure_check_work(struct dr_queue *q, const struct dr_erasure *e,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *rest = nullptr;
    DR_TRY(e->is_closing ? DR_OK : dr_erasure_read_rest(q, e, &rest, err));
    const long long op_id = e->op_id;
    if (dr_json_get_integer(rest, "held") > 0) {
        return dr_fail(err, DR_REFUSED,
                       "erasure %lld has left items under legal holds; after their release, "
                       "drover subject replay --finish %lld erases them",
                       op_id, op_id);
    }
    if (rest != nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "erasure %lld could not find all held items again, or they may belong to "
                       "somebody else now; check them, then run drover subject finalize %lld",
                       op_id, op_id);
    }
    return DR_OK;
}

json_int_t dr_erasure_count_at(const json_t *facts, const char *place, const char *count)
{
    json_int_t sum = 0;
    DR_JSON_EACH (row, json_object_get(facts, "places")) {
        sum += dr_json_has_text(row, "place", place) ? dr_json_get_integer(row, count) : 0;
    }
    return sum;
}

struct attempt {
    struct dr_queue *queue;
    const struct dr_erasure *record;
    const json_t *facts;
};

static bool set_finished_by(void *op_id, json_t *facts)
{
    return json_object_set_new(facts, "finished_by", json_integer(*(int64_t *)op_id)) == 0;
}

static enum dr_code point_to(const struct attempt *a, int64_t op_id, struct dr_err *err)
{
    int64_t attempt = a->record->op_id;
    return dr_certificate_edit(a->queue, op_id, set_finished_by, &attempt, err);
}

bool erasure_has_accounts_of(const struct tombstones *m, const struct tombstones *other)
{
    bool has_all = true;
    DR_EACH_PLACE (place, other->places) {
        const char *name = place->is_person && place->key != nullptr
                               ? erasure_text(place->gives, place->key)
                               : nullptr;
        const struct erasure_set *keys =
            name != nullptr ? erasure_sets_find(&other->sets, name) : nullptr;
        DR_EACH_MEMBER (hash, keys) {
            has_all &= erasure_sets_have(&m->sets, name, hash.text);
        }
    }
    return has_all;
}

/* A new erasure of the same people counts if it has erased as much in each place as was held. */
static enum dr_code note_repeat(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    const struct attempt *a = arg;
    DR_AUTO(json) json_t *rest = nullptr;
    DR_AUTO(tombstones) struct tombstones *own = nullptr, *earlier = nullptr;
    DR_TRY(dr_erasure_read_rest(a->queue, e, &rest, err));
    bool has_all = dr_json_get_integer(rest, "held") > 0;
    for (size_t i = 0; has_all && i < dr_json_get_length(rest, "places"); i++) {
        const char *place =
            dr_json_get_string(json_array_get(json_object_get(rest, "places"), i), "place");
        has_all = dr_erasure_count_at(a->facts, place, "deleted") +
                      dr_erasure_count_at(a->facts, place, "masked") >=
                  dr_erasure_count_at(rest, place, "held");
    }
    if (!has_all) {
        return DR_OK;
    }
    DR_TRY(tombstones_add(a->queue, a->record, false, &own, err));
    DR_TRY(tombstones_add(a->queue, e, false, &earlier, err));
    /* The items of somebody who has signed up again are not those that were held. */
    const bool is_same =
        erasure_count_common(own, earlier) >= 0 && tombstones_cover(own, earlier) &&
        (erasure_has_accounts_of(own, earlier) || erasure_has_accounts_of(earlier, own));
    return is_same ? point_to(a, e->op_id, err) : DR_OK;
}

enum dr_code dr_erasure_note_attempt(struct dr_queue *q, const struct dr_erasure *e,
                                     const json_t *facts, struct dr_err *err)
{
    struct attempt a = {q, e, facts};
    const int64_t first = dr_json_get_integer(facts, "finishes");
    DR_TRY(first != 0 ? point_to(&a, first, err) : DR_OK);
    return dr_json_get_integer(facts, "held") > 0
               ? DR_OK
               : dr_queue_each_erasure(q, INT64_MAX, note_repeat, &a, err);
}
