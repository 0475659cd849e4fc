/* SPDX-License-Identifier: Apache-2.0 */
/* Purges the documents that a query or an age selects, with a step for each shard that has some,
 * and one for each index that is dropped. The job stores what the survey found. Only reads. */
#include <text/adapters/opensearch/description/purge.yaml.h>

#include "adapters/opensearch/description/pasted.h"
#include "adapters/opensearch/opensearch.h"
#include "data/consent.h"
#include "data/warning.h"
#include "engine/option_shared.h"
#include "engine/plan/walk.h"
#include "engine/request/age.h"
#include "engine/request/parse.h"
#include "engine/store_purge.h"

/* Sets r->json to the job, with its query as one clause under "filter". */
static enum dr_code store_job(const struct dr_jr *jr, const json_t *given, struct dr_request *r,
                              struct dr_err *err)
{
    json_t *query = NULL;
    r->json = json_deep_copy(jr->object);
    (void)json_object_del(r->json, "query");
    if (given == NULL) {
        return DR_OK;
    }
    const char *where = dr_arena_printf(r->arena, "%s.query", jr->path);
    DR_TRY(dr_opensearch_read_query(where, given, r->target, r->warnings, &query, err));
    return dr_json_set(r->json, "filter", query, err);
}

static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const json_t *query = NULL;
    bool drops = false;
    dr_request_read_name(jr, "index", r->arena, &r->target);
    (void)dr_jr_object(jr, "planned", false, &(const json_t *){NULL}); /* surveys replace it */
    (void)dr_jr_bool(jr, "drop_indices", false, &drops);
    (void)dr_jr_bool(jr, "allow_misfits", false, &r->allow_misfits);
    jr->rc = jr->rc != DR_OK ? jr->rc : dr_age_read(jr, r, DR_AGE_COLUMN | DR_AGE_PLAIN_TYPES, err);
    (void)dr_jr_spelling(jr, "query", "filter"); /* refuses a job with both */
    const bool has_filter = dr_jr_any(jr, "filter", false, &query);
    (void)dr_jr_any(jr, "query", !has_filter && r->age == NULL, &query);
    DR_TRY(jr->rc);
    r->database = dr_or_empty(dr_url_engine(r->store_url));
    if (strchr("_-,", r->target[0]) != NULL || strpbrk(r->target, " <>:\\/\"?#|") != NULL ||
        strstr(r->target, ",,") != NULL || dr_is_listed(r->target, ". ..")) {
        return dr_fail(err, DR_INPUT,
                       "%s.index: expected indices, aliases, data streams or patterns with *, "
                       "separated by commas",
                       jr->path);
    }
    if (drops && r->age == NULL) {
        return dr_fail(err, DR_INPUT, "%s.drop_indices: needs \"older_than\"", jr->path);
    }
    r->guarded = (struct dr_names){.count = 1, .name = &r->target};
    return store_job(jr, query, r, err);
}

static enum dr_code survey(const struct dr_request *r, struct dr_store *store,
                           struct dr_survey **out, struct dr_err *err)
{
    DR_TRY(dr_json_set(r->json, "planned", dr_json_form("{'now_ms': %d}", r->planned_at), err));
    return dr_request_survey_by_spec(r, store, out, err);
}

/* A protected index is refused whether or not it has documents that are due tonight. */
static enum dr_code resolve(struct dr_request *r, const struct dr_survey *s, struct dr_err *err)
{
    DR_AUTO(json) json_t *extra = NULL;
    DR_TRY(dr_json_parse("survey", s->extra, strlen(s->extra), &extra, err));
    const json_t *names = json_object_get(extra, "names");
    r->guarded = (struct dr_names){
        .name = dr_arena_alloc(r->arena, (json_object_size(names) + 1) * sizeof(char *))};
    DR_JSON_MEMBERS (name, ignored, names) {
        r->guarded.name[r->guarded.count++] = dr_arena_strdup(r->arena, name);
    }
    dr_warnings_add_json(r->warnings, json_object_get(extra, "warnings"));
    json_t *planned = json_object_get(extra, "planned");
    if (r->age != NULL) {
        const enum dr_time_type type = (enum dr_time_type)dr_json_get_integer(extra, "time_type");
        dr_age_fix(r->age, dr_json_get_integer(planned, "now_ms"), 0);
        dr_age_note_oldest(r->age, dr_json_get_integer(extra, "oldest_ms"), r->age->span);
        r->age->reading = type > DR_TIME_DATE ? dr_time_type_words(type) : NULL;
    }
    return dr_json_set(r->json, "planned", json_incref(planned), err);
}

static void narrow(const struct dr_request *r, const struct dr_collection *c, uint64_t k,
                   struct dr_range *range, struct dr_str *title)
{
    range->from = c->chunk[k].from;
    if (range->from.parts > 0) {
        dr_str_addf(title, " in shard %lld", (long long)range->from.part[0].i);
    }
}

/* An age covers old indices whole, so the guard looks at all of them together. */
static enum dr_code guard_job(struct dr_plan *p, struct dr_err *err)
{
    struct dr_collection all = {p->target, .rows_total = dr_json_get_count(p->extra, "total"),
                                .is_counted = true};
    json_t *query = json_object_get(p->request->json, "filter");
    for (const struct dr_collection *c = p->survey->collection;
         c < p->survey->collection + p->survey->collection_count; c++) {
        all.rows_matched += c->rows_matched;
        all.rows_held += c->rows_held;
        p->total -= c->chunk_count > 0 ? c->rows_total : 0; /* its part adds that */
    }
    p->total += all.rows_total;
    if (query != NULL) {
        dr_plan_add_scope(p, "where", "%s", dr_plan_json_text(p, json_incref(query)));
    }
    return dr_plan_guard_filter(p, &all, "document", err);
}

static enum dr_code tell_undo(struct dr_plan *p, const char *index, const json_t *planned,
                              struct dr_err *err)
{
    const char *loss = dr_json_get_text(planned, "loss"),
               *stream = dr_json_get_text(planned, "data_stream");
    if (dr_is_same_text(loss, DR_OPENSEARCH_NO_SOURCE)) {
        return dr_fail(
            err, DR_REFUSED,
            "%s has no _source to archive; set \"irreversible\": true to delete without an undo",
            index);
    }
    if (loss != NULL && !p->request->allow_misfits) {
        return DR_REFUSE_WITHOUT(DR_CONSENT_MISFITS, err,
                                 "a rollback could not restore %s exactly, because %s; set "
                                 "\"allow_misfits\": true to accept that",
                                 index, loss);
    }
    dr_warn(loss != NULL ? p->warnings : NULL, DR_WARN_INCOMPLETE_UNDO,
            "documents of %s will not come back exactly, because %s", p->target, loss);
    dr_warn(stream != NULL ? p->warnings : NULL, DR_WARN_REMARK,
            "a rollback writes to the newest index of %s, where retention starts again", stream);
    dr_warn(dr_json_get_flag(planned, "external_versions") ? p->warnings : NULL, DR_WARN_REMARK,
            "a rollback keeps the external versions, and may wait for index.gc_deletes");
    return DR_OK;
}

static void add_drop(struct dr_plan *p, struct dr_plan_part *part, struct dr_range range)
{
    struct dr_plan_step step = dr_walk_step(p, DR_STEP_ERASE, DR_STAGE_PREPARE);
    struct dr_step_texts texts = {0};
    step.title = dr_plan_text(p, "drop index %s", range.node);
    step.node = range.node = dr_plan_text(p, DR_OPENSEARCH_WHOLE "%s", range.node);
    step.estimated = part->estimated;
    range.partition = part->surveyed->create_text;
    dr_walk_print_query(&step, &range, &texts);
    p->has_failed |= texts.has_failed;
    step.query = dr_plan_take_text(p, &texts.query);
    (void)dr_plan_add_steps(p, &(struct dr_step_source){.count = 1, .step = step, .part = part});
    dr_plan_add_scope(p, "drops", "%s (%s documents)", dr_plan_short_name(p, part->surveyed),
                      dr_plan_count_text(p, part->estimated));
    part->is_dropped = true;
}

static enum dr_code plan_part(struct dr_plan *p, struct dr_plan_part *part, struct dr_err *err)
{
    const struct dr_collection *c = part->surveyed;
    const char *index = dr_plan_short_name(p, c);
    const json_t *planned = json_object_get(dr_json_at(p->extra, "planned/indices"), index);
    const char *block = c->create_text == NULL ? dr_json_get_text(planned, "block") : NULL;
    struct dr_range *range = dr_plan_alloc(p, sizeof *range);
    *range = (struct dr_range){index, c->name, DR_BY_SCAN, .is_spec_of_request = true};
    DR_TRY(c == p->survey->collection ? guard_job(p, err) : DR_OK);
    part->strategy = DR_BY_INDEXED;
    part->why = "walks each shard by sequence number";
    if (c->create_text != NULL) {
        add_drop(p, part, *range);
    } else if (c->drop_refusal != NULL && c->rows_matched > 0) {
        dr_warn(p->warnings, DR_WARN_REMARK, "%s is not dropped, because %s", index,
                c->drop_refusal);
    }
    if (c->rows_matched > 0 && block != NULL) {
        const bool can_drop =
            p->request->age != NULL && c->rows_matched == c->rows_total && c->drop_refusal == NULL;
        return dr_fail(err, DR_REFUSED, "%s has %s, so nothing can be deleted; lift that%s", index,
                       block, can_drop ? ", or set \"drop_indices\": true" : "");
    }
    part->first_range = c->rows_matched == 0 || p->request->irreversible ? NULL : range;
    return part->first_range == NULL ? DR_OK : tell_undo(p, index, planned, err);
}

static const struct dr_option options[] = {
    {"url", "URL", "any node of the cluster; the scheme ends in +https for TLS", DR_OPT_TEXT,
     .key = "store", .is_required = true, .is_url = true},
    {"index", "NAME", "indices, aliases, data streams or patterns, separated by commas",
     DR_OPT_TEXT, .key = "index", .is_required = true, .shown = 1, .traits = DR_KEY_TARGET},
    {"table", "NAME", "the same as --index", .type = DR_OPT_ALIAS},
    {"filter", "QUERY", "the documents to delete, as query DSL, a request, Lucene's syntax or KQL",
     DR_OPT_QUERY, .key = "filter", .shown = 2, .traits = DR_KEY_SELECTS, .shown_as = "query",
     .safe_edit = DR_EDIT_MORE_MEMBERS},
    DR_OPTIONS_OLDER_THAN,
    {"drop-indices", NULL, "archive and drop the indices that the age covers whole", DR_OPT_FLAG,
     .key = "drop_indices", .traits = DR_KEY_SELECTS, .safe_edit = DR_EDIT_TURN_OFF},
    {"allow-misfits", NULL, "also take rows that a rollback could not put back", DR_OPT_FLAG,
     .key = "allow_misfits", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_TURN_OFF},
    {"whole-collection", NULL, "allow a selection of every document", DR_OPT_FLAG,
     .key = "whole_collection", .shown_as = "allow-all"},
    DR_OPTIONS_ERASE,
    {0},
};

static const struct dr_option keys[] = {{.key = "query", .traits = DR_KEY_SELECTS}, {0}};

#define EXAMPLES(name)                                                                             \
    "Count old logs:\ndrover " name " purge --url " name                                           \
    "://search:9200 --index 'logs-*' --older-than 90d --field @timestamp --dry-run\nCount a "      \
    "tenant's documents:\ndrover " name " purge --url " name                                       \
    "://search:9200 --index users --query '{\"term\": {\"tenant\": 42}}' --dry-run\n"

const struct dr_store_purge dr_opensearch_purge = {
    {.schema = purge_yaml,
     .summary = "Delete an index's documents by query or age",
     .policy.table_key = "index",
     .keys = keys,
     .per_node = 2,
     .parse = parse,
     .survey = survey,
     .resolve = resolve},
    {.summary = "delete an index's documents by query or age",
     .help = "Builds a purge job and runs it. Needs --query, or --older-than with --field. Every "
             "field is checked against the mapping (docs/guides/opensearch.md).",
     .options = options,
     .finish = dr_age_need_filter},
    .examples = EXAMPLES("opensearch") EXAMPLES("elasticsearch"),
    .expected_url = "the command's name as the scheme, as in opensearch[+https]://HOST:9200",
    .rehearsal = "the server accepts a sample, and its deletion; nothing was written",
    .guards_whole_collection = true,
    .plan_part = plan_part,
    .narrow = narrow};
