/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "archive.restore" to the rest of drover. */
#include <text/jobs/archive_restore/schema.yaml.h>

#include "engine/option.h"
#include "jobs/archive_restore/restore_private.h"

static const struct dr_option keys[] = {
    {.key = "operation", .shown = 1, .traits = DR_KEY_SELECTS},
    {.key = "options", .traits = DR_KEY_HASHED},
    {0},
};

const struct dr_kind dr_archive_restore_kind = {
    .name = "archive.restore",
    .schema = schema_yaml,
    .summary = "Restore chosen items from the archive of another operation",
    .say = {"restore", "restores", "restored", "items"},
    .form = &restore_form,
    .runner = &restore_runner,
    .keys = keys,
    .has_own_database = true,
    .keeps_order = true,
    .details_bytes = sizeof(struct restore_job),
    .parse = restore_parse,
    .locate = restore_locate,
    .survey = restore_survey,
    .resolve = restore_resolve,
    .plan = restore_plan,
    .sample = restore_sample,
    .reveals_rows = restore_reveals_rows,
};
