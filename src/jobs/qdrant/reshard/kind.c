/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "qdrant.reshard" to the rest of drover. */
#include <text/jobs/qdrant/reshard/schema.yaml.h>

#include "jobs/qdrant/reshard/reshard_private.h"

const struct dr_kind dr_qdrant_reshard_kind = {
    .name = "qdrant.reshard",
    .schema = schema_yaml,
    .summary = "Copy a collection of Qdrant into new shards, and switch its aliases",
    .say = {"copy", "copies", "copied", "points"},
    .form = &reshard_form,
    .runner = &reshard_runner,
    .has_own_database = true,
    .details_bytes = sizeof(struct reshard_job),
    .parse = reshard_parse,
    .survey = reshard_survey,
    .resolve = reshard_resolve,
    .plan = reshard_plan,
};
