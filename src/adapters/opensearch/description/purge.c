/* SPDX-License-Identifier: Apache-2.0 */
/* The job that purges the documents that a query or an age selects. It stores what the survey
 * found, and plan.c makes its steps. Only reads. */
#include <text/adapters/opensearch/description/purge.yaml.h>

#include "adapters/opensearch/description/pasted.h"
#include "adapters/opensearch/description/plan.h"
#include "adapters/opensearch/opensearch.h"
#include "data/warning.h"
#include "engine/option_shared.h"
#include "engine/request/age.h"
#include "engine/request/parse.h"
#include "engine/store_purge.h"

/* Sets r->json to the job, with its query as one clause under "filter". */
static enum dr_code store_job(const struct dr_jr *jr, const json_t *given, struct dr_request *r,
                              struct dr_err *err)
{
    json_t *query = nullptr;
    r->json = json_deep_copy(jr->object);
    (void)json_object_del(r->json, "query");
    if (given == nullptr) {
        return DR_OK;
    }
    const char *where = dr_arena_printf(r->arena, "%s.query", jr->path);
    DR_TRY(dr_opensearch_read_query(where, given, r->target, r->warnings, &query, err));
    return dr_json_set(r->json, "filter", query, err);
}

static enum dr_code parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const json_t *query = nullptr;
    bool drops = false;
    dr_request_read_name(jr, "index", r->arena, &r->target);
    (void)dr_jr_object(jr, "planned", false, &(const json_t *){nullptr}); /* surveys replace it */
    (void)dr_jr_bool(jr, "drop_indices", false, &drops);
    (void)dr_jr_bool(jr, "lift_blocks", false, &(bool){false});
    (void)dr_jr_bool(jr, "open_closed", false, &(bool){false});
    (void)dr_jr_bool(jr, "allow_misfits", false, &r->allow_misfits);
    jr->rc = jr->rc != DR_OK ? jr->rc : dr_age_read(jr, r, DR_AGE_COLUMN | DR_AGE_PLAIN_TYPES, err);
    (void)dr_jr_spelling(jr, "query", "filter"); /* refuses a job with both */
    const bool has_filter = dr_jr_any(jr, "filter", false, &query);
    (void)dr_jr_any(jr, "query", !has_filter && r->age == nullptr, &query);
    DR_TRY(jr->rc);
    r->database = dr_or_empty(dr_url_engine(r->store_url));
    if (strchr("_-,", r->target[0]) != nullptr || strpbrk(r->target, " <>:\\/\"?#|") != nullptr ||
        strstr(r->target, ",,") != nullptr || dr_is_listed(r->target, ". ..")) {
        return dr_fail(err, DR_INPUT,
                       "%s.index: expected indices, aliases, data streams or patterns with *, "
                       "separated by commas",
                       jr->path);
    }
    if (drops && r->age == nullptr) {
        return dr_fail(err, DR_INPUT, "%s.drop_indices: needs ‹older_than›", jr->path);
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
    DR_AUTO(json) json_t *extra = nullptr;
    DR_TRY(dr_json_parse("survey", s->extra, strlen(s->extra), &extra, err));
    const json_t *names = json_object_get(extra, "names");
    r->guarded = (struct dr_names){
        .name = dr_arena_array(r->arena, json_object_size(names) + 1, sizeof(char *))};
    DR_JSON_MEMBERS (name, ignored, names) {
        r->guarded.name[r->guarded.count++] = dr_arena_strdup(r->arena, name);
    }
    /* An erasure goes on with its other places, and is then not verified. */
    if (dr_json_get_text(extra, "obstacle") != nullptr && !r->is_erasing) {
        return dr_fail(err, DR_REFUSED, "%s", dr_json_get_text(extra, "obstacle"));
    }
    dr_warnings_add_json(r->warnings, json_object_get(extra, "warnings"));
    json_t *planned = json_object_get(extra, "planned");
    if (r->age != nullptr) {
        const enum dr_time_type type = (enum dr_time_type)dr_json_get_integer(extra, "time_type");
        dr_age_fix(r->age, dr_json_get_integer(planned, "now_ms"), 0);
        dr_age_note_oldest(r->age, dr_json_get_integer(extra, "oldest_ms"), r->age->span);
        r->age->reading = type > DR_TIME_DATE ? dr_time_type_words(type) : nullptr;
    }
    return dr_json_set(r->json, "planned", json_incref(planned), err);
}

static const struct dr_option options[] = {
    {"url", "URL", "any node of the cluster; the scheme ends in +https for TLS", DR_OPT_TEXT,
     .key = "store", .is_required = true, .is_url = true},
    {"index", "NAME", "indices, aliases, data streams or patterns, separated by commas",
     DR_OPT_TEXT, .key = "index", .is_required = true, .shown = 1, .traits = DR_KEY_TARGET},
    {"query", "QUERY", "the documents to delete, as query DSL, a request, Lucene's syntax or KQL",
     DR_OPT_QUERY, .key = "filter", .shown = 2, .traits = DR_KEY_SELECTS,
     .safe_edit = DR_EDIT_MORE_MEMBERS},
    DR_OPTIONS_OLDER_THAN,
    {"drop-indices", nullptr, "archive and drop the indices that the age covers whole", DR_OPT_FLAG,
     .key = "drop_indices", .traits = DR_KEY_SELECTS, .safe_edit = DR_EDIT_TURN_OFF},
    {"lift-blocks", nullptr, "lift an index's write block for the purge, and set it again",
     DR_OPT_FLAG, .key = "lift_blocks", .traits = DR_KEY_SELECTS, .safe_edit = DR_EDIT_TURN_OFF},
    {"open-closed", nullptr,
     "open a closed index for the purge, and close it again unless it is dropped", DR_OPT_FLAG,
     .key = "open_closed", .traits = DR_KEY_SELECTS, .safe_edit = DR_EDIT_TURN_OFF},
    {"allow-rejected", nullptr, "also take rows that a rollback could not put back", DR_OPT_FLAG,
     .key = "allow_misfits", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_TURN_OFF},
    {"allow-all", nullptr, "allow a selection of every document", DR_OPT_FLAG,
     .key = "whole_collection"},
    DR_OPTIONS_ERASE,
    {},
};

static const struct dr_option keys[] = {{.key = "query", .traits = DR_KEY_SELECTS}, {}};

#define EXAMPLES(name)                                                                             \
    "Count old logs:\ndrover " name " purge --url " name                                           \
    "://search:9200 --index 'logs-*' --older-than 90d --column @timestamp --dry-run\nCount a "     \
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
     .help = "Builds a purge job and runs it. Needs --query, or --older-than with --column. Every "
             "field is checked against the mapping (docs/guides/opensearch.md).",
     .options = options,
     .finish = dr_age_need_filter},
    .examples = EXAMPLES("opensearch") EXAMPLES("elasticsearch"),
    .expected_url = "the command's name as the scheme, as in opensearch[+https]://HOST:9200",
    .rehearsal = "the server accepts a sample, and its deletion; nothing was written",
    .guards_whole_collection = true,
    .plan_part = search_plan_part,
    .finish_part = search_finish_part,
    .narrow = search_narrow};
