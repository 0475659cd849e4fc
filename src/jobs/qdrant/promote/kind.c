/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "qdrant.promote" to the rest of drover. */
#include <text/jobs/qdrant/promote/schema.yaml.h>

#include "engine/option.h"
#include "jobs/qdrant/promote/promote_private.h"

static const struct dr_option keys[] = {
    {.key = "peer_check", .traits = DR_KEY_PLAIN},
    {0},
};

const struct dr_kind dr_qdrant_promote_kind = {
    .name = "qdrant.promote",
    .schema = schema_yaml,
    .summary = "Change a Qdrant collection to custom sharding, in the folders of stopped peers",
    .say = {"promote", "promotes", "promoted", "shards"},
    .form = &promote_form,
    .runner = &promote_runner,
    .keys = keys,
    .file_key = "storage",
    .has_own_database = true,
    .parse = promote_parse,
    .locate = promote_locate,
    .plan = promote_plan,
    .guard_rollback = promote_guard_rollback,
    .rollback_warning =
        "a cluster in which only some peers are rolled back can destroy the collection. Roll back "
        "every peer before you start any, and check that with drover qdrant promote "
        "--confirm-rollback",
};
