/* SPDX-License-Identifier: Apache-2.0 */
/* Purges the points of one collection that a filter selects, with a step for each shard key that
 * has matches. The job stores the collection that its alias stands for. Only reads. */
#include <string.h>
#include <text/adapters/qdrant/description/purge.yaml.h>

#include "adapters/qdrant/collection.h"
#include "adapters/qdrant/filter.h"
#include "base/json_build.h"
#include "base/suggest.h"
#include "base/words.h"
#include "data/consent.h"
#include "data/decision.h"
#include "data/warning.h"
#include "engine/option_shared.h"
#include "engine/plan/builder.h"
#include "engine/plan/nightly.h"
#include "engine/request/age.h"
#include "engine/request/parse.h"
#include "engine/store_purge.h"
#include "store/legal_hold.h"

constexpr int SCANNED_POINTS_MAX = 100000; /* without a payload index and without allow_scan */

struct dr_qdrant_purge {
    const char *collection;
    const char *resolved;   /* after the survey: the collection behind an alias, or else the same */
    const char *index_type; /* after the survey: of a payload index for the age */
    const char *other_fields; /* with lacks_field: the end of its warning */
    bool lacks_field;         /* after the survey: no point has a value to take the age from */
};

static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_qdrant_purge *d = r->details;
    const json_t *filter = nullptr;
    const char *ignored = nullptr;
    dr_request_read_name(jr, "collection", r->arena, &d->collection);
    (void)dr_jr_string(jr, "resolved", false, &ignored); /* every survey replaces it */
    (void)dr_jr_object(jr, "planned_filter", false, &(const json_t *){nullptr});
    (void)dr_jr_bool(jr, "ids_repeat", false, &(bool){false});
    jr->rc = dr_age_read(jr, r, DR_AGE_COLUMN | DR_AGE_PLAIN_TYPES, err);
    (void)dr_jr_object(jr, "filter", r->age == nullptr, &filter);
    DR_TRY(jr->rc);
    const char *path = dr_arena_printf(r->arena, "%s.filter", jr->path);
    r->database = DR_QDRANT_DATABASE;
    r->target = d->collection;
    r->collections = (struct dr_names){.count = 1, .name = &d->collection};
    return filter == nullptr ? DR_OK : dr_qdrant_filter_check(filter, path, nullptr, err);
}

/* ---- "older_than" becomes a part of the filter, stored as "planned_filter" ---- */

constexpr int64_t DAY_S = 86400;
constexpr size_t DAY_BYTES = 10;
constexpr int64_t MICROSECONDS_IN_A_MS = 1000;
constexpr int PAGE_POINTS = 100;

struct aging {
    struct dr_qdrant *client;
    const char *collection;
    struct dr_age *age;
    enum dr_time_type type;
    bool is_routine, lacks_field;
    struct dr_candidates names;
    bool has_days;                       /* texts without a time of day */
    bool has_last_day;                   /* the cutoff's own day is among them */
    bool refuses_texts, refuses_numbers; /* in a range, by strict mode and the field's index */
};

static json_t *time_json(enum dr_time_type type, int64_t seconds)
{
    char text[DR_AGE_TEXT_BYTES];
    return type == DR_TIME_TEXT ? json_sprintf("%sZ", dr_age_clock_text(seconds, 'T', text))
                                : json_integer(seconds * dr_time_per_second(type));
}

/* In an index of numbers, milliseconds would pass for texts of January 1970. */
static int64_t first_s(const struct dr_age *age, enum dr_time_type type)
{
    return dr_age_first_s(age, type == DR_TIME_TEXT ? DR_TIME_MICROSECONDS : type);
}

static json_t *range_json(const char *field, enum dr_time_type type, int64_t from_s, int64_t upto_s)
{
    return json_pack("{s:s, s:{s:o, s:o}}", "key", field, "range", "gte", time_json(type, from_s),
                     "lt", time_json(type, upto_s));
}

/* Takes `request`. *out is the first point, or NULL; release it. */
static enum dr_code find_point(const struct aging *a, json_t *request, json_t **out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *result = nullptr;
    dr_json_put(&request, "limit", json_integer(1));
    dr_json_put(&request, "with_payload", json_true());
    DR_AUTO(free) char *body = request == nullptr ? nullptr : dr_json_text(request);
    const struct dr_qdrant_call call = {
        .method = "POST", .collection = a->collection, .path = "/points/scroll", .body = body};
    enum dr_code rc =
        body == nullptr ? dr_fail_text(err) : dr_qdrant_ask(a->client, &call, &result, err);
    *out = json_incref(json_array_get(json_object_get(result, "points"), 0));
    json_decref(request);
    return rc;
}

static const json_t *value_at(const json_t *payload, const char *path)
{
    const size_t len = strcspn(path, ".");
    const json_t *value = json_object_getn(payload, path, len);
    return path[len] == '\0' ? value : value_at(value, path + len + 1);
}

/* Takes `condition`. Sets the type's bit if a point meets it. An index holds texts as microseconds,
 * so it may answer for the other type. */
static enum dr_code probe(struct aging *a, json_t *condition, enum dr_time_type type,
                          unsigned *seen, struct dr_err *err)
{
    DR_AUTO(json) json_t *point = nullptr;
    if (type == DR_TIME_TEXT ? a->refuses_texts : a->refuses_numbers) {
        json_decref(condition);
        return DR_OK;
    }
    enum dr_code rc =
        find_point(a, json_pack("{s:{s:[o]}}", "filter", "must", condition), &point, err);
    const json_t *value = value_at(json_object_get(point, "payload"), a->age->column);
    if (point != nullptr &&
        !(type == DR_TIME_TEXT ? json_is_number(value) : json_is_string(value))) {
        *seen |= 1U << type;
        a->has_days |= json_string_length(value) == DAY_BYTES;
    }
    return rc;
}

static enum dr_code read_index(struct aging *a, struct dr_err *err)
{
    DR_AUTO(qdrant_collection) struct dr_qdrant_collection c = {};
    const enum dr_code rc = dr_qdrant_describe(a->client, a->collection, &c, err);
    const json_t *index =
        json_object_get(json_object_get(c.info, "payload_schema"), a->age->column);
    const char *type = dr_json_get_text(index, "data_type");
    if (type != nullptr &&
        json_is_false(json_object_get(c.strict, "unindexed_filtering_retrieve"))) {
        a->refuses_numbers = strcmp(type, "datetime") == 0;
        a->refuses_texts = strcmp(type, "integer") == 0 || strcmp(type, "float") == 0;
    }
    return rc;
}

/* Qdrant's dates are texts. */
static enum dr_code choose_type(struct aging *a, struct dr_err *err)
{
    struct dr_age *age = a->age;
    const char *field = age->column;
    DR_AUTO(json) json_t *point = nullptr;
    unsigned seen = 0;
    age->type = age->type == DR_TIME_DATE ? DR_TIME_TEXT : age->type;
    DR_TRY(probe(
        a, range_json(field, DR_TIME_TEXT, first_s(age, DR_TIME_TEXT), DR_TIME_PLAUSIBLE_UPTO_S),
        DR_TIME_TEXT, &seen, err));
    for (enum dr_time_type t = DR_TIME_SECONDS; t < DR_TIME_TYPES; t++) {
        if (t != DR_TIME_NANOSECONDS || age->type == t) {
            DR_TRY(probe(a,
                         range_json(field, t, DR_TIME_PLAUSIBLE_FROM_S, DR_TIME_PLAUSIBLE_UPTO_S),
                         t, &seen, err));
        }
    }
    if (seen == 0 && age->type == DR_TIME_UNKNOWN) {
        DR_TRY(find_point(a, json_object(), &point, err));
    }
    json_t *payload = json_object_get(point, "payload");
    for (void *at = json_object_iter(payload); at != nullptr;
         at = json_object_iter_next(payload, at)) {
        dr_candidates_add(&a->names, json_object_iter_key(at));
    }
    /* The job may have deleted all points that had a value. */
    if (point != nullptr && (a->is_routine || !dr_candidates_show_typo(&a->names))) {
        json_decref(point);
        DR_TRY(
            find_point(a,
                       json_pack("{s:{s:[{s:{s:s}}, {s:s, s:{s:o}}]}}", "filter", "must_not",
                                 "is_empty", "key", field, "key", field, "range", "lte",
                                 time_json(a->refuses_numbers ? DR_TIME_TEXT : DR_TIME_SECONDS, 0)),
                       &point, err));
        a->lacks_field = point == nullptr && !a->names.has_wanted;
    }
    if (point != nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "no point has a plausible time in %s; check the name, or set "
                       "‹older_than.type› if it is right%s",
                       field, dr_candidates_text(&a->names));
    }
    DR_TRY(dr_age_choose_type(age, field, seen, &a->type, err));
    a->type = a->type == DR_TIME_UNKNOWN ? (a->refuses_numbers ? DR_TIME_TEXT : DR_TIME_SECONDS)
                                         : a->type;
    return DR_OK;
}

/* Qdrant reads a text without a zone as UTC, and does not say which texts have one. */
static int64_t find_cutoff_s(const struct aging *a)
{
    const struct dr_age *age = a->age;
    int64_t cutoff_s = age->cutoff / DR_SECOND_MS;
    if (a->type == DR_TIME_TEXT) {
        const int64_t local_s = dr_age_local_s(age, cutoff_s, 0);
        cutoff_s = local_s < cutoff_s ? local_s : cutoff_s;
        cutoff_s -= a->has_days ? cutoff_s % DAY_S : 0;
    }
    return cutoff_s;
}

/* To Qdrant, the date of the cutoff's day is its midnight, although that day has not ended. */
static json_t *midnight_json(const struct aging *a)
{
    const int64_t at_s = find_cutoff_s(a) / DAY_S * DAY_S;
    return json_pack("[{s:s, s:{s:o, s:o}}]", "key", a->age->column, "range", "gte",
                     time_json(DR_TIME_TEXT, at_s), "lte", time_json(DR_TIME_TEXT, at_s));
}

static bool see_midnight(void *arg, struct dr_json_span point)
{
    struct aging *a = arg;
    DR_AUTO(json) json_t *payload = nullptr;
    a->has_last_day =
        dr_qdrant_parse(dr_json_scan_member(point, "payload"), &payload, nullptr) != DR_OK ||
        json_string_length(value_at(payload, a->age->column)) <= DAY_BYTES;
    return !a->has_last_day;
}

static enum dr_code find_last_day(struct aging *a, struct dr_err *err)
{
    if (a->type != DR_TIME_TEXT || a->has_days) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *filter = json_pack("{s:o}", "must", midnight_json(a));
    DR_AUTO(free) char *text = filter == nullptr ? nullptr : dr_json_text(filter);
    const struct dr_qdrant_walk w = {a->collection,
                                     {text, text == nullptr ? 0 : strlen(text)},
                                     .page_points = PAGE_POINTS,
                                     .with_payload = true,
                                     .visit = see_midnight,
                                     .arg = a};
    return text == nullptr ? dr_fail_text(err) : dr_qdrant_walk(a->client, &w, err);
}

/* A list would match by any of its values. */
static json_t *make_filter(const struct aging *a, json_t *own)
{
    const struct dr_age *age = a->age;
    json_t *filter =
        json_pack("{s:[o, {s:s, s:{s:i}}, O*]}", "must",
                  range_json(age->column, a->type, first_s(age, a->type), find_cutoff_s(a)), "key",
                  age->column, "values_count", "lte", 1, own);
    if (a->has_last_day) {
        dr_json_put(&filter, "must_not", midnight_json(a));
    }
    return filter;
}

/* Without a payload index Qdrant cannot order the points, and it stays unknown. */
static void find_oldest(const struct aging *a, json_t *filter)
{
    struct dr_err ignored = {};
    DR_AUTO(json) json_t *point = nullptr;
    if (find_point(a, json_pack("{s:O, s:s}", "filter", filter, "order_by", a->age->column), &point,
                   &ignored) == DR_OK) {
        const double value = json_number_value(json_object_get(point, "order_value"));
        dr_age_note_oldest(
            a->age,
            (dr_wall_ms)(a->type == DR_TIME_TEXT
                             ? value / MICROSECONDS_IN_A_MS
                             : value * DR_SECOND_MS / (double)dr_time_per_second(a->type)),
            a->age->span);
    }
}

static enum dr_code examine(const struct dr_request *r, struct dr_store *store, struct aging *a,
                            struct dr_err *err)
{
    struct dr_qdrant_purge *d = r->details;
    DR_TRY(read_index(a, err));
    DR_TRY(choose_type(a, err));
    DR_TRY(find_last_day(a, err));
    json_t *filter = make_filter(a, json_object_get(r->json, "filter"));
    DR_TRY(dr_json_set(r->json, "planned_filter", filter, err));
    r->age->reading = dr_time_type_words(a->type);
    d->lacks_field = a->lacks_field;
    d->other_fields = dr_arena_strdup(r->arena, dr_candidates_text(&a->names));
    d->index_type = a->type == DR_TIME_TEXT ? "datetime" : "float";
    if (!dr_legal_has_holds(dr_store_legal_holds(store))) { /* it may be held */
        find_oldest(a, filter);
    }
    return DR_OK;
}

static enum dr_code settle_age(const struct dr_request *r, struct dr_store *store,
                               struct dr_err *err)
{
    struct dr_qdrant_purge *d = r->details;
    struct aging a = {.collection = d->collection,
                      .age = r->age,
                      .names.wanted = r->age->column,
                      .is_routine = dr_request_is_routine(r)};
    dr_age_fix(r->age, r->planned_at, 0);
    DR_TRY(dr_qdrant_open(r->store_url, &a.client, err));
    const enum dr_code rc = examine(r, store, &a, err);
    dr_qdrant_close(a.client);
    return rc;
}

static enum dr_code survey(const struct dr_request *r, struct dr_store *store,
                           struct dr_survey **out, struct dr_err *err)
{
    (void)json_object_del(r->json, "planned_filter");
    DR_TRY(r->age == nullptr ? DR_OK : settle_age(r, store, err));
    return dr_request_survey_by_spec(r, store, out, err);
}

/* ---- the plan ---- */

static enum dr_code resolve(struct dr_request *r, const struct dr_survey *s, struct dr_err *err)
{
    struct dr_qdrant_purge *d = r->details;
    DR_AUTO(json) json_t *extra = nullptr;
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
    part->strategy = field == nullptr ? DR_BY_INDEXED : DR_BY_FULL_SCAN;
    part->why = field == nullptr ? "every field of the filter has a payload index"
                                 : dr_plan_text(p, "%s has no payload index", field);
    if (field == nullptr) {
        return DR_OK;
    }
    const struct dr_qdrant_purge *d = p->request->details;
    const bool is_age =
        p->request->age != nullptr && dr_is_same_text(field, p->request->age->column);
    const char *request = dr_plan_text(
        p, "PUT /collections/%s/index %s", d->resolved,
        dr_plan_json_text(p, json_pack("{s:s, s:s}", "field_name", field, "field_schema",
                                       is_age ? d->index_type : "TYPE")));
    if (c->rows_total > SCANNED_POINTS_MAX && !p->request->allow_scan && !dr_plan_is_nightly(p)) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_SCAN, err,
            "%s: %s, so all %s points would be read; set ‹allow_scan›: true, or "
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
    if (lossy != nullptr && !p->request->irreversible && c->rows_matched > 0) {
        return dr_fail(err, DR_REFUSED,
                       "%s: a rollback would change vectors of the datatype %s; set "
                       "‹irreversible›: true to purge without an archive",
                       p->target, lossy);
    }
    if (lossy != nullptr && !p->request->irreversible) {
        dr_warn(p->warnings, DR_WARN_NOT_CHECKED,
                "vectors of the datatype %s cannot be restored, so a run with points to "
                "delete needs --irreversible",
                lossy);
    }
    if (dr_json_get_flag(p->extra, "full_filter")) {
        dr_require_decision(
            p->warnings, DR_LOSS_NOT_CHECKED_AGAIN, "not-checked-again", p->target,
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
    if (filter != nullptr) {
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
    {"allow-all", nullptr, "allow a filter that matches every point", DR_OPT_FLAG,
     .key = "whole_collection"},
    DR_OPTIONS_ERASE,
    {},
};

static const struct dr_option keys[] = {
    {.key = "resolved", .traits = DR_KEY_HASHED},
    {},
};

const struct dr_store_purge dr_qdrant_purge = {
    .kind = {.schema = purge_yaml,
             .summary = "Delete the points of a Qdrant collection that match a filter",
             .policy.table_key = "collection",
             .keys = keys,
             .details_bytes = sizeof(struct dr_qdrant_purge),
             .parse = parse,
             .survey = survey,
             .resolve = resolve},
    .form =
        {.summary = "delete Qdrant points that match a filter",
         .help =
             "Builds a qdrant.purge job and runs it. Needs --filter, or --older-than with "
             "--column. "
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
