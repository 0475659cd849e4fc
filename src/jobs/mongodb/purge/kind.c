/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "mongodb.purge" to the rest of drover. */
#include "jobs/mongodb/purge/kind.h"

#include <text/jobs/mongodb/purge/schema.yaml.h>

#include "jobs/mongodb/purge/options.h"

const struct dr_option dr_mongodb_purge_keys[] = {
    {.key = "field", .shown = 4, .traits = DR_KEY_SELECTS | DR_KEY_NAMES},
    {.key = "field_type", .shown = 4, .traits = DR_KEY_SELECTS},
    {.key = "tenant_field", .shown = 4, .traits = DR_KEY_SELECTS | DR_KEY_NAMES},
    {.key = "tenant", .shown = 4, .traits = DR_KEY_SELECTS | DR_KEY_NAMES},
    {.key = "exact_types", .traits = DR_KEY_PLAIN},
    {.key = "mask",
     .shown = 6,
     .traits = DR_KEY_SELECTS | DR_KEY_IN_TARGET,
     .safe_edit = DR_EDIT_FEWER_MEMBERS},
    {0},
};

const struct dr_kind dr_mongodb_purge_kind = {
    .name = "mongodb.purge",
    .schema = schema_yaml,
    .summary = "Erase MongoDB documents by age, by tenant or by filter",
    .say = {"erase", "erases", "erased", "documents"},
    .policy = {.engines = "mongodb", .table_key = "collections", .has_database_in_url = true},
    .form = &dr_mongodb_purge_form,
    .keys = dr_mongodb_purge_keys,
    .needs_spec = true,
    .keeps_order = true,
    .details_bytes = sizeof(struct dr_mongodb_drop),
    .parse = dr_mongodb_purge_parse,
    .guard = dr_mongodb_purge_guard,
    .resolve = dr_mongodb_purge_resolve,
    .plan = dr_mongodb_purge_plan,
};
