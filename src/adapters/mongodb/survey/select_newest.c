/* SPDX-License-Identifier: Apache-2.0 */
/* Checks "keep_newest" against a collection, and selects the documents that each batch will rank
 * (filter/newest.c). Reads only, on the handle's thread. */
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/survey/select_private.h"
#include "data/consent.h"
#include "data/warning.h"

static enum dr_code warn_of_order(struct mongodb_scope *c, const struct mongodb_sample *by,
                                  struct dr_err *err)
{
    const char *field = c->age->newest.by;
    const uint32_t texts = by->count[MONGODB_IS_TEXT], dates = by->count[MONGODB_IS_DATE];
    DR_AUTO(bson) bson_t *collation = nullptr;
    DR_TRY(texts > 0 ? mongodb_read_collation(c->s, &collation, err) : DR_OK);
    const char *why = (texts > 0 && texts < by->total) || (dates > 0 && dates < by->total)
                          ? "has several types, and only the one that sorts last is ranked"
                      : collation != nullptr
                          ? "is text, and a document stays if either its bytes or the "
                            "collation put it among the newest"
                          : nullptr;
    return why == nullptr ? DR_OK
                          : mongodb_scope_warn(
                                c,
                                dr_warning_json(DR_WARN_READ_AS, json_sprintf("%s of %s %s", field,
                                                                              c->s->coll.ns, why)),
                                err);
}

static enum dr_code guard(struct mongodb_scope *c, struct dr_err *err)
{
    const struct dr_newest *rule = &c->age->newest;
    const struct mongodb_coll *coll = &c->s->coll;
    char unused[MONGODB_NS_BYTES];
    bool is_indexed = dr_json_get_flag(c->job, "allow_scan");
    if (coll->kind == MONGODB_TIMESERIES ||
        mongodb_gridfs_sibling(coll->name, ".files", "", unused)) {
        return dr_fail(err, DR_REFUSED, "%s: ‹keep_newest› does not apply to time series or GridFS",
                       coll->ns);
    }
    for (uint32_t i = 0; i <= rule->per_count; i++) {
        const char *field = i < rule->per_count ? rule->per[i] : rule->by;
        struct mongodb_sample sample;
        DR_TRY(mongodb_sample_field(c->s, field, c->now_s, &sample, err));
        if (sample.total == 0 && !sample.is_empty && !sample.is_partial) {
            DR_TRY(mongodb_scope_lacks(c, field, err));
        }
        DR_TRY(i == rule->per_count ? warn_of_order(c, &sample, err) : DR_OK);
        is_indexed = is_indexed || sample.is_empty;
        if (!is_indexed && (i < rule->per_count || i == 0)) {
            DR_TRY(mongodb_is_indexed(c->s, field, &is_indexed, err));
        }
    }
    return is_indexed
               ? DR_OK
               : DR_REFUSE_WITHOUT(
                     DR_CONSENT_REPEATED_SCAN, err,
                     "%s: no index begins with %s, so the collection would be read again for "
                     "every parent; create an index, or set ‹allow_scan›: true",
                     coll->ns, rule->per_count > 0 ? rule->per[0] : rule->by);
}

/* Takes `condition`. The field may have other conditions already. */
static enum dr_code require_plain(struct mongodb_scope *c, const char *field, json_t *condition,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *query = json_object();
    struct mongodb_scope part = {.query = query};
    DR_TRY(mongodb_scope_compare(&part, field, condition, err));
    return mongodb_scope_require(c, json_incref(query), err);
}

/* {"$lte": the greatest value}. It also leaves out values of other types, which have no order. */
static json_t *upper_end(const bson_t *top, const char *by)
{
    bson_iter_t it;
    if (top == nullptr || !mongodb_find_path(top, by, &it)) {
        return json_pack("{s:[]}", "$in");
    }
    DR_AUTO(bson) bson_t *end = BCON_NEW("$lte", BCON_ITER(&it));
    char *text = bson_as_canonical_extended_json(end, nullptr);
    json_t *j = text == nullptr ? nullptr : json_loads(text, JSON_ALLOW_NUL, nullptr);
    bson_free(text);
    return j;
}

enum dr_code mongodb_scope_newest(struct mongodb_scope *c, struct dr_err *err)
{
    const struct dr_newest *rule = &c->age->newest;
    DR_AUTO(bson) bson_t *query = nullptr;
    DR_AUTO(bson) bson_t *top = nullptr;
    DR_TRY(guard(c, err));
    for (uint32_t i = 0; i <= rule->per_count; i++) {
        DR_TRY(require_plain(c, i < rule->per_count ? rule->per[i] : rule->by,
                             json_pack("{s:n}", "$ne"), err));
    }
    DR_TRY(mongodb_filter_from_json(c->query, &query, err));
    DR_TRY(mongodb_newest_find_nth(c->s, query, rule->by, 0, &top, err));
    DR_TRY(mongodb_scope_require(c, json_pack("{s:o}", rule->by, upper_end(top, rule->by)), err));
    return dr_json_set(c->facts, "among", json_deep_copy(c->query), err);
}
