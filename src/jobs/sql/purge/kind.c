/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "sql.purge" to the rest of drover. */
#include "jobs/sql/purge/kind.h"

#include <text/jobs/sql/purge/schema.yaml.h>

static const struct dr_kind_key selecting[] = {
    {.name = "database", .holds_names = true, .is_in_target = true},
    {.name = "table", .holds_names = true, .is_in_target = true},
    {.name = "key", .holds_names = true, .is_in_target = true},
    {.name = "where"},
    {.name = "where_timezone"},
    {.name = "older_than"},
    {.name = "keep_newest"},
    {.name = "listed_keys"},
    {.name = "keys_columns"},
    {.name = "mode"},
    {.name = "hold_days"},
    {.name = "drop_partitions"},
    {.name = "dest", .is_in_target = true}, /* the plan says where the rows go */
    {.name = "dest_database", .holds_names = true, .is_in_target = true},
    {.name = "dest_table", .holds_names = true, .is_in_target = true},
    {0},
};

extern const struct dr_form dr_sql_purge_form; /* options.c */

const struct dr_kind dr_sql_purge_kind = {
    .name = "sql.purge",
    .schema = schema_yaml,
    .summary = "Erase the rows of an SQL table that an expression selects",
    .say = {"erase", "erases", "erased", "rows"},
    .policy = {.engines = "sqlite mysql postgres catalog", .table_key = "table"},
    .form = &dr_sql_purge_form,
    .selecting = selecting,
    .has_own_database = true,
    .needs_spec = true,
    .details_bytes = sizeof(struct dr_sql_purge),
    .parse = dr_sql_purge_parse,
    .guard = dr_sql_purge_guard,
    .survey = dr_sql_purge_survey,
    .resolve = dr_sql_purge_resolve,
    .plan = dr_sql_purge_plan,
    .reveals_rows = dr_sql_purge_is_move,
};
