/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "tenant.drop" to the rest of drover. */
#include "jobs/tenant_drop/kind.h"

#include <text/jobs/tenant_drop/schema.yaml.h>

#include "jobs/sql/family/kind.h"

extern const struct dr_form dr_tenant_drop_form; /* options.c */

static enum dr_code survey(const struct dr_request *r, struct dr_store *store,
                           struct dr_survey **out, struct dr_err *err)
{
    DR_TRY(dr_store_survey(store, r->database, NULL, out, err));
    const enum dr_code rc = dr_sql_family_survey_linked(r, store, *out, err);
    if (rc != DR_OK) {
        dr_survey_destroy(*out);
        *out = NULL;
    }
    return rc;
}

const struct dr_kind dr_tenant_drop_kind = {
    .name = "tenant.drop",
    .schema = schema_yaml,
    .summary = "Erase everything in a database, or the collections named",
    .say = {"erase", "erases", "erased", "items"},
    .policy = {.engines = "sqlite mysql postgres mongodb", .keys = "", .table_key = "collections"},
    .form = &dr_tenant_drop_form,
    .details_bytes = sizeof(struct dr_tenant_drop),
    .parse = dr_tenant_drop_parse,
    .survey = survey,
    .resolve = dr_sql_family_resolve_linked,
    .plan = dr_tenant_drop_plan,
};
