/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "mongodb.drop" to the rest of drover. */
#include "jobs/mongodb/drop/kind.h"

#include <text/jobs/mongodb/drop/schema.yaml.h>

#include "engine/option.h"

static const struct dr_option keys[] = {
    {.key = "chunk_sizes", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_ANY},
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
    .keys = keys,
    .needs_spec = true,
    .keeps_order = true,
    .details_bytes = sizeof(struct dr_mongodb_drop),
    .parse = dr_mongodb_drop_parse,
    .guard = dr_mongodb_drop_guard,
    .resolve = dr_mongodb_drop_resolve,
    .plan = dr_mongodb_drop_plan,
};
