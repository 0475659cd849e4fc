/* SPDX-License-Identifier: Apache-2.0 */
/* Plans one erase and one verify step for each shard key that has matches. Pure. */
#include <string.h>

#include "base/words.h"
#include "data/consent.h"
#include "data/warning.h"
#include "engine/plan/nightly.h"
#include "engine/plan/walk.h"
#include "engine/request/age.h"
#include "jobs/qdrant/purge/kind.h"

enum { SCANNED_POINTS_MAX = 100000 }; /* without a payload index and without allow_scan */

static struct dr_range range_of(const struct dr_collection *c, uint64_t k)
{
    const struct dr_chunk *chunk = &c->chunk[k];
    return (struct dr_range){.node = chunk->node,
                             .collection = c->name,
                             .access = chunk->from.parts > 0 ? DR_BY_SHARD_RANGE : DR_BY_SCAN,
                             .key_count = chunk->from.parts,
                             .key = {"shard_key"},
                             .from = chunk->from,
                             .is_spec_of_request = true,
                             .is_live = true};
}

static void make_step(const void *arg, uint64_t k, struct dr_plan_step *step,
                      struct dr_step_texts *texts)
{
    const struct dr_collection *c = arg;
    const struct dr_range range = range_of(c, k);
    dr_str_addf(&texts->title, "%s points of %s", dr_step_kind_word(step->kind), range.node);
    if (range.key_count > 0) {
        dr_str_add(&texts->title, " under the shard key ");
        dr_str_addn(&texts->title, range.from.part[0].data, range.from.part[0].len);
    }
    step->node = range.node;
    if (step->kind == DR_STEP_ERASE) {
        step->is_estimate_known = true;
        step->estimated = c->chunk[k].rows;
    }
    dr_walk_print_query(step, &range, texts);
}

static enum dr_code choose_strategy(struct dr_plan *p, struct dr_plan_part *part,
                                    struct dr_err *err)
{
    const struct dr_collection *c = part->surveyed;
    const char *field =
        json_string_value(json_array_get(json_object_get(p->extra, "unindexed"), 0));
    part->strategy = field == NULL ? DR_BY_INDEXED : DR_BY_FULL_SCAN;
    part->why = field == NULL ? "every field of the filter has a payload index"
                              : dr_plan_text(p, "%s has no payload index", field);
    if (field == NULL) {
        return DR_OK;
    }
    const struct dr_qdrant_purge *d = p->request->details;
    const bool is_age = p->request->age != NULL && dr_is_same_text(field, p->request->age->column);
    const char *request = dr_plan_text(
        p, "PUT /collections/%s/index %s", d->resolved,
        dr_plan_json_text(p, json_pack("{s:s, s:s}", "field_name", field, "field_schema",
                                       is_age ? d->index_type : "TYPE")));
    if (c->rows_total > SCANNED_POINTS_MAX && !p->request->allow_scan && !dr_plan_is_nightly(p)) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_SCAN, err,
            "%s: %s, so all %s points would be read; set \"allow_scan\": true, or "
            "create the index: %s",
            p->target, part->why, dr_plan_count_text(p, c->rows_total), request);
    }
    dr_plan_advise_index(p, request);
    return DR_OK;
}

enum dr_code dr_qdrant_purge_plan(struct dr_plan *p, struct dr_err *err)
{
    const struct dr_qdrant_purge *d = p->request->details;
    const struct dr_collection *c = p->survey->collection;
    struct dr_plan_part *part = dr_plan_alloc(p, sizeof *part);
    dr_plan_add_part(p, c, part);
    DR_TRY(dr_plan_guard_collection(p, c, err));
    DR_TRY(dr_plan_guard_filter(p, c, "point", err));
    DR_TRY(choose_strategy(p, part, err));
    const char *lossy = dr_json_get_text(p->extra, "lossy");
    if (lossy != NULL && !p->request->irreversible && c->rows_matched > 0) {
        return dr_fail(err, DR_REFUSED,
                       "%s: a rollback would change vectors of the datatype %s; set "
                       "\"irreversible\": true to purge without an archive",
                       p->target, lossy);
    }
    if (lossy != NULL && !p->request->irreversible) {
        dr_warn(p->warnings, DR_WARN_NOT_CHECKED,
                "vectors of the datatype %s cannot be restored, so a run with points to "
                "delete needs --irreversible",
                lossy);
    }
    if (dr_json_get_flag(p->extra, "full_filter")) {
        dr_warn(
            p->warnings, DR_WARN_NOT_CHECKED_AGAIN,
            "strict mode leaves no room to repeat the filter in a delete, so a point that stops "
            "matching at that moment goes too; raise filter_max_conditions by one to prevent that");
    }
    if (p->request->is_dry_run) {
        dr_warn(p->warnings, DR_WARN_REMARK,
                "rights were not checked: the real run needs a key that may write");
    }
    part->is_estimate_known = true;
    part->estimated = c->rows_matched;
    dr_plan_hash_keys(p);
    if (strcmp(d->collection, d->resolved) != 0) {
        dr_plan_add_scope(p, "alias of", "%s", d->resolved);
    }
    if (d->lacks_field) {
        dr_warn(p->warnings, dr_warning_of_missing_field(p->request),
                "no point has a value in %s; check the name%s", p->request->age->column,
                d->other_fields);
    }
    json_t *filter = json_object_get(p->request->json, "filter");
    if (filter != NULL) {
        dr_plan_add_scope(p, "where", "%s", dr_plan_json_text(p, json_incref(filter)));
    }
    dr_walk_add_pairs(p, (struct dr_step_source){
                             .count = c->chunk_count, .part = part, .arg = c, .make = make_step});
    return DR_OK;
}
