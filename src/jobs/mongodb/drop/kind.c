/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "mongodb.drop" to the rest of drover. */
#include "jobs/mongodb/drop/kind.h"

#include <text/jobs/mongodb/drop/schema.yaml.h>

static const struct dr_kind_key selecting[] = {
    {.name = "database", .holds_names = true, .is_in_target = true},
    {.name = "collections", .holds_names = true},
    {.name = "filter"},
    {0},
};

extern const struct dr_form dr_mongodb_drop_form; /* options.c */

const struct dr_kind dr_mongodb_drop_kind = {
    .name = "mongodb.drop",
    .schema = schema_yaml,
    .summary = "Erase a tenant's data from a MongoDB cluster, chunk by chunk",
    .say = {"erase", "erases", "erased", "documents"},
    .policy = {.engines = "mongodb",
               .keys = "",
               .table_key = "collections",
               .has_database_in_url = true},
    .form = &dr_mongodb_drop_form,
    .selecting = selecting,
    .needs_spec = true,
    .keeps_order = true,
    .details_bytes = sizeof(struct dr_mongodb_drop),
    .parse = dr_mongodb_drop_parse,
    .guard = dr_mongodb_drop_guard,
    .resolve = dr_mongodb_drop_resolve,
    .plan = dr_mongodb_drop_plan,
};
