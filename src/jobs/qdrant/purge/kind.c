/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "qdrant.purge" and its command to the rest of drover. */
#include "jobs/qdrant/purge/kind.h"

#include <text/jobs/qdrant/purge/schema.yaml.h>

#include "engine/option_shared.h"
#include "engine/request/age.h"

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

static const struct dr_form form = {
    .command = "qdrant purge",
    .summary = "delete Qdrant points that match a filter",
    .help = "Builds a qdrant.purge job and runs it. Needs --filter, or --older-than with --field. "
            "The filter has Qdrant's own form, such as "
            "{\"must\": [{\"key\": \"tenant\", \"match\": {\"value\": \"acme\"}}]}. The API key is "
            "taken from QDRANT_API_KEY (docs/guides/qdrant-and-s3.md).",
    .options = options,
    .finish = dr_age_need_filter,
};

static const struct dr_option keys[] = {
    {.key = "resolved", .traits = DR_KEY_HASHED},
    {0},
};

const struct dr_kind dr_qdrant_purge_kind = {
    .name = "qdrant.purge",
    .schema = schema_yaml,
    .summary = "Delete the points of a Qdrant collection that match a filter",
    .say = {"delete", "deletes", "deleted", "points"},
    .policy = {.engines = "qdrant", .table_key = "collection"},
    .form = &form,
    .keys = keys,
    .has_own_database = true,
    .needs_spec = true,
    .details_bytes = sizeof(struct dr_qdrant_purge),
    .parse = dr_qdrant_purge_parse,
    .survey = dr_qdrant_purge_survey,
    .resolve = dr_qdrant_purge_resolve,
    .plan = dr_qdrant_purge_plan,
};
