/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "sql.purge-family" to the rest of drover. */
#include "jobs/sql/family/kind.h"

#include <text/jobs/sql/family/schema.yaml.h>

#include "jobs/sql/family_options.h"
#include "jobs/sql/purge/kind.h"

static const struct dr_kind_key selecting[] = {
    {.name = "database", .holds_names = true, .is_in_target = true},
    {.name = "table", .holds_names = true, .is_in_target = true},
    {.name = "where"},
    {.name = "where_timezone"},
    {.name = "older_than"},
    {.name = "keep_newest"},
    {.name = "listed_keys"},
    {.name = "keys_columns"},
    {.name = "tenant", .holds_names = true},
    {.name = "with_children"},
    {.name = "keep", .holds_names = true},
    {.name = "relations"},
    {.name = "skip_referenced"},
    {.name = "cut_chain", .holds_names = true},
    {0},
};

const struct dr_kind dr_sql_family_kind = {
    .name = DR_SQL_FAMILY_NAME,
    .schema = schema_yaml,
    .summary = "Erase chosen rows of an SQL database with everything that belongs to them",
    .say = {"erase", "erases", "erased", "rows"},
    .policy = {.engines = "sqlite mysql postgres",
               .keys = "with_children skip_referenced cut_chain keep relations tenant",
               .table_key = "table"},
    .runner = &dr_sql_family_runner,
    .selecting = selecting,
    .has_own_database = true,
    .details_bytes = sizeof(struct dr_sql_purge),
    .parse = dr_sql_family_parse,
    .survey = dr_sql_family_survey,
    .resolve = dr_sql_family_resolve,
    .plan = dr_sql_family_plan,
    .sample = dr_sql_family_sample,
};
