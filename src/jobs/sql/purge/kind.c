/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "sql.purge" to the rest of drover. */
#include "jobs/sql/purge/kind.h"

#include <text/jobs/sql/purge/schema.yaml.h>

#include "jobs/sql/purge/options.h"

const struct dr_option dr_sql_purge_keys[] = {
    DR_KEYS_SQL_LIST,
    {.key = "last_key", .traits = DR_KEY_HASHED},
    {.key = "hold_until", .traits = DR_KEY_PLAIN},
    {.key = "mask",
     .shown = 6,
     .traits = DR_KEY_SELECTS | DR_KEY_IN_TARGET,
     .safe_edit = DR_EDIT_FEWER_MEMBERS},
    {0},
};

const struct dr_kind dr_sql_purge_kind = {
    .name = "sql.purge",
    .schema = schema_yaml,
    .summary = "Erase the rows of an SQL table that an expression selects",
    .say = {"erase", "erases", "erased", "rows"},
    .policy = {.engines = "sqlite mysql postgres catalog", .table_key = "table"},
    .form = &dr_sql_purge_form,
    .keys = dr_sql_purge_keys,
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
