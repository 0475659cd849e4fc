/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "tenant.drop" to the rest of drover. */
#include "jobs/tenant_drop/kind.h"

static const struct dr_kind_key selecting[] = {
    {.name = "database", .holds_names = true, .is_in_target = true},
    {.name = "collections", .holds_names = true},
    {0},
};

extern const struct dr_form dr_tenant_drop_form; /* options.c */

const struct dr_kind dr_tenant_drop_kind = {
    .name = "tenant.drop",
    .summary = "Erase everything in a database, or the collections named",
    .say = {"erase", "erases", "erased", "items"},
    .form = &dr_tenant_drop_form,
    .selecting = selecting,
    .details_bytes = sizeof(struct dr_tenant_drop),
    .parse = dr_tenant_drop_parse,
    .plan = dr_tenant_drop_plan,
};
