/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "purge" and the command `drover purge`. */
#include "jobs/purge/kind.h"

#include <text/jobs/purge/schema.yaml.h>

#include "data/mongosh.h"
#include "engine/option_shared.h"
#include "engine/request/age.h"

static const struct dr_option options[] = {
    DR_OPTION_STORE,
    {"database", "NAME", "the database (tenant) in it", DR_OPT_TEXT, .key = "database",
     .is_required = true, .shown = 1, .traits = DR_KEY_TARGET},
    {"collection", "NAME", "the collection to purge", DR_OPT_TEXT, .key = "collection",
     .is_required = true, .shown = 1, .traits = DR_KEY_TARGET},
    {"filter", "JSON", "which rows, {\"expires_at\": {\"lt\": 1700000000}}", DR_OPT_QUERY,
     .key = "filter", .shown = 2, .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_MORE_MEMBERS},
    DR_OPTIONS_OLDER_THAN,
    {"temp-index", nullptr, "create a temporary index for this run", DR_OPT_FLAG,
     .key = "temp_index", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_ANY},
    {"allow-all", nullptr, "allow a filter that matches every row", DR_OPT_FLAG,
     .key = "whole_collection"},
    DR_OPTIONS_SQL_CONSENT,
    DR_OPTIONS_ERASE,
    {},
};

/* Whether the filter is a query that only MongoDB can answer. */
static bool needs_mongodb(const json_t *filter)
{
    struct dr_err ignored = {}; /* the job's parser reports mistakes */
    DR_AUTO(json) json_t *query = nullptr;
    DR_AUTO(json) json_t *neutral = nullptr;
    return dr_mongosh_read("filter", filter, dr_wall_now(), &query, &ignored) == DR_OK &&
           dr_mongosh_to_neutral(query, &neutral, &ignored) == DR_UNSUPPORTED;
}

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    const json_t *filter = json_object_get(d->job, "filter");
    const bool has_age = json_object_get(d->job, "older_than") != nullptr;
    if (!dr_purge_is_on_mongodb(dr_json_get_text(d->job, "store")) ||
        !(has_age || (filter != nullptr && needs_mongodb(filter)))) {
        return dr_age_need_filter(d, err);
    }
    json_t *keys = json_pack("{s:s, s:[O]}", "kind", has_age ? "mongodb.purge" : "mongodb.drop",
                             "collections", json_object_get(d->job, "collection"));
    if (json_object_update_new(d->job, keys) != 0) {
        return dr_fail_text(err);
    }
    (void)json_object_del(d->job, "collection");
    return DR_OK;
}

static const struct dr_form form = {
    .command = "purge",
    .summary = "delete rows that a filter selects",
    .help = "Builds a purge job from its options and runs it. Needs --url, --database, "
            "--collection, and --filter or --older-than with --column. On MongoDB, --filter also "
            "takes a query as in mongosh; one "
            "that needs more than comparisons runs as a mongodb.drop job. Other stores have drover "
            "redis purge, opensearch purge, qdrant purge and s3 purge.",
    .options = options,
    .finish = finish,
};

const struct dr_kind dr_purge_kind = {
    .name = "purge",
    .schema = schema_yaml,
    .summary = "Delete what a filter selects in one collection",
    .say = {"delete", "deletes", "deleted", "items"},
    .policy = {.engines = "sqlite mysql postgres catalog mongodb manticore",
               .keys = "",
               .table_key = "collection"},
    .form = &form,
    .details_bytes = sizeof(struct dr_purge),
    .parse = dr_purge_parse,
    .guard = dr_purge_guard,
    .survey = dr_purge_survey_aged,
    .plan = dr_purge_plan,
};
