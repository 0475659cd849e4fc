/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "sql.purge-family" to the rest of drover. */
#include "jobs/sql/family/kind.h"

#include <text/jobs/sql/family/schema.yaml.h>

#include "engine/request/tier.h"
#include "jobs/sql/family_options.h"
#include "jobs/sql/purge/options.h"

static const struct dr_option keys[] = {
    DR_OPTION_SQL_DATABASE,
    {.key = "table", .shown = 1, .traits = DR_KEY_TARGET},
    DR_OPTIONS_SQL_SELECTION,
    DR_KEYS_SQL_LIST,
    DR_OPTIONS_FAMILY,
    DR_OPTIONS_TIER,
    {.key = "kept", .traits = DR_KEY_HASHED},
    {.key = "tenant", .shown = 6, .traits = DR_KEY_SELECTS | DR_KEY_NAMES},
    {.key = "with_children", .shown = 6, .traits = DR_KEY_PLAIN},
    {.key = "relations", .shown = 8, .traits = DR_KEY_SELECTS},
    {.key = "cut_chain", .shown = 10, .traits = DR_KEY_PLAIN | DR_KEY_NAMES},
    {.key = "allow_no_key", .traits = DR_KEY_PLAIN},
    {},
};

const struct dr_kind dr_sql_family_kind = {
    .name = DR_SQL_FAMILY_NAME,
    .shown_as = "sql.purge with children",
    .schema = schema_yaml,
    .summary = "Delete selected rows of an SQL database with everything that belongs to them",
    .say = {"delete", "deletes", "deleted", "rows"},
    .policy = {.engines = "sqlite mysql postgres",
               .keys = "with_children skip_referenced cut_chain set_null keep relations tenant",
               .table_key = "table"},
    .runner = &dr_sql_family_runner,
    .keys = keys,
    .can_tier = true,
    .has_own_database = true,
    .details_bytes = sizeof(struct dr_sql_purge),
    .parse = dr_sql_family_parse,
    .survey = dr_sql_family_survey,
    .resolve = dr_sql_family_resolve,
    .plan = dr_sql_family_plan,
    .sample = dr_sql_family_sample,
};
