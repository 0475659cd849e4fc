/* SPDX-License-Identifier: Apache-2.0 */
/* Purges the points of one collection that a filter selects, with a step for each shard key that
 * has matches. The job stores the collection that its alias stands for. Pure. */
#include <string.h>
#include <text/adapters/qdrant/description/purge.yaml.h>

#include "adapters/qdrant/collection.h"
#include "adapters/qdrant/description/purge_private.h"
#include "adapters/qdrant/filter.h"
#include "base/words.h"
#include "data/consent.h"
#include "data/warning.h"
#include "engine/option_shared.h"
#include "engine/plan/nightly.h"
#include "engine/request/age.h"
#include "engine/request/parse.h"
#include "engine/store_purge.h"

enum { SCANNED_POINTS_MAX = 100000 }; /* without a payload index and without allow_scan */

static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_qdrant_purge *d = r->details;
    const json_t *filter = NULL;
    const char *ignored = NULL;
    dr_request_read_name(jr, "collection", r->arena, &d->collection);
    (void)dr_jr_string(jr, "resolved", false, &ignored); /* every survey replaces it */
    (void)dr_jr_object(jr, "planned_filter", false, &(const json_t *){NULL});
    (void)dr_jr_bool(jr, "ids_repeat", false, &(bool){false});
    jr->rc = dr_age_read(jr, r, DR_AGE_COLUMN | DR_AGE_PLAIN_TYPES, err);
    (void)dr_jr_object(jr, "filter", r->age == NULL, &filter);
    DR_TRY(jr->rc);
    const char *path = dr_arena_printf(r->arena, "%s.filter", jr->path);
    r->database = DR_QDRANT_DATABASE;
    r->target = d->collection;
    r->collections = (struct dr_names){.count = 1, .name = &d->collection};
    return filter == NULL ? DR_OK : dr_qdrant_filter_check(filter, path, NULL, err);
}

static enum dr_code resolve(struct dr_request *r, const struct dr_survey *s, struct dr_err *err)
{
    struct dr_qdrant_purge *d = r->details;
    DR_AUTO(json) json_t *extra = NULL;
    DR_TRY(dr_json_parse("survey", s->extra, strlen(s->extra), &extra, err));
    d->resolved = dr_arena_strdup(r->arena, dr_json_get_text(extra, "resolved"));
    r->guarded = (struct dr_names){.count = 1, .name = &d->resolved};
    DR_TRY(dr_json_set(r->json, "resolved", json_string(d->resolved), err));
    DR_TRY(dr_request_check_name("collection", d->resolved, err));
    (void)json_object_del(r->json, "ids_repeat");
    return dr_json_get_flag(extra, "ids_repeat")
               ? dr_json_set(r->json, "ids_repeat", json_true(), err)
               : DR_OK;
}

static void narrow(const struct dr_request *r, const struct dr_collection *c, uint64_t k,
                   struct dr_range *range, struct dr_str *title)
{
    range->from = c->chunk[k].from;
    range->key_count = range->from.parts;
    range->key[0] = "shard_key";
    if (range->key_count > 0) {
        range->access = DR_BY_SHARD_RANGE;
        dr_str_add(title, " under the shard key ");
        dr_str_addn(title, range->from.part[0].data, range->from.part[0].len);
    }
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

static enum dr_code plan_part(struct dr_plan *p, struct dr_plan_part *part, struct dr_err *err)
{
    const struct dr_qdrant_purge *d = p->request->details;
    const struct dr_collection *c = part->surveyed;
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
    return DR_OK;
}

static const struct dr_option options[] = {
    {"url", "URL", "any peer of the cluster: http://host:6333", DR_OPT_TEXT, .key = "store",
     .is_required = true, .is_url = true},
    {"collection", "NAME", "the collection, or an alias of it", DR_OPT_TEXT, .key = "collection",
     .is_required = true, .shown = 1, .traits = DR_KEY_TARGET},
    {"filter", "JSON", "the points to delete, as a filter of Qdrant", DR_OPT_JSON, .key = "filter",
     .shown = 2, .traits = DR_KEY_SELECTS, .safe_edit = DR_EDIT_MORE_MEMBERS},
    DR_OPTIONS_OLDER_THAN,
    {"whole-collection", NULL, "allow a filter that matches every point", DR_OPT_FLAG,
     .key = "whole_collection", .shown_as = "allow-all"},
    DR_OPTIONS_ERASE,
    {0},
};

static const struct dr_option keys[] = {
    {.key = "resolved", .traits = DR_KEY_HASHED},
    {0},
};

const struct dr_store_purge dr_qdrant_purge = {
    .kind = {.schema = purge_yaml,
             .summary = "Delete the points of a Qdrant collection that match a filter",
             .policy.table_key = "collection",
             .keys = keys,
             .details_bytes = sizeof(struct dr_qdrant_purge),
             .parse = parse,
             .survey = dr_qdrant_purge_survey,
             .resolve = resolve},
    .form =
        {.summary = "delete Qdrant points that match a filter",
         .help =
             "Builds a qdrant.purge job and runs it. Needs --filter, or --older-than with --field. "
             "The filter has Qdrant's own form, such as "
             "{\"must\": [{\"key\": \"tenant\", \"match\": {\"value\": \"acme\"}}]}. The API key "
             "is "
             "taken from QDRANT_API_KEY (docs/guides/qdrant-and-s3.md).",
         .options = options,
         .finish = dr_age_need_filter},
    .examples = "Count old points without deleting them:\n"
                "drover qdrant purge --url http://qdrant:6333 --collection articles --filter "
                "'{\"must\": [{\"key\": \"year\", \"range\": {\"lt\": 2021}}]}' --dry-run\n",
    .expected_url = "Qdrant's URL, such as http://host:6333",
    .plan_part = plan_part,
    .narrow = narrow,
};
