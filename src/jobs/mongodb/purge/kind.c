/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "mongodb.purge" to the rest of drover. */
#include "jobs/mongodb/purge/kind.h"

#include <text/jobs/mongodb/purge/schema.yaml.h>

static const struct dr_kind_key selecting[] = {
    {.name = "database", .holds_names = true, .is_in_target = true},
    {.name = "collections", .holds_names = true},
    {.name = "older_than"},
    {.name = "keep_newest"},
    {.name = "field", .holds_names = true},
    {.name = "field_type"},
    {.name = "tenant_field", .holds_names = true},
    {.name = "tenant", .holds_names = true},
    {.name = "filter"},
    {0},
};

extern const struct dr_form dr_mongodb_purge_form; /* options.c */

const struct dr_kind dr_mongodb_purge_kind = {
    .name = "mongodb.purge",
    .schema = schema_yaml,
    .summary = "Erase MongoDB documents by age, by tenant or by filter",
    .say = {"erase", "erases", "erased", "documents"},
    .policy = {.engines = "mongodb", .table_key = "collections", .has_database_in_url = true},
    .form = &dr_mongodb_purge_form,
    .selecting = selecting,
    .needs_spec = true,
    .keeps_order = true,
    .details_bytes = sizeof(struct dr_mongodb_drop),
    .parse = dr_mongodb_purge_parse,
    .guard = dr_mongodb_purge_guard,
    .resolve = dr_mongodb_purge_resolve,
    .plan = dr_mongodb_purge_plan,
};
