/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "purge" to the rest of drover. */
#include "jobs/purge/kind.h"

#include <text/jobs/purge/schema.yaml.h>

extern const struct dr_form dr_purge_form; /* options.c */

const struct dr_kind dr_purge_kind = {
    .name = "purge",
    .schema = schema_yaml,
    .summary = "Erase what a filter selects in one collection",
    .say = {"erase", "erases", "erased", "items"},
    .policy = {.engines = "sqlite mysql postgres catalog mongodb manticore",
               .keys = "",
               .table_key = "collection"},
    .form = &dr_purge_form,
    .details_bytes = sizeof(struct dr_purge),
    .parse = dr_purge_parse,
    .guard = dr_purge_guard,
    .survey = dr_purge_survey_aged,
    .plan = dr_purge_plan,
};
