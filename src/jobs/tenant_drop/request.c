/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "tenant.drop": all rows of a database, or of the collections named. No state. */
#include "engine/request/parse.h"
#include "jobs/sql/family/kind.h"
#include "jobs/tenant_drop/kind.h"

enum dr_code dr_tenant_drop_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_tenant_drop *d = r->details;
    dr_request_read_sql_consent(jr, r);
    const json_t *ignored = nullptr;
    (void)dr_jr_any(jr, DR_LINKED_TABLES, false, &ignored); /* every survey replaces it */
    (void)dr_jr_bool(jr, "drop_when_empty", false, &d->drop_when_empty);
    return dr_request_read_collections(jr, r->arena, nullptr, &r->collections.name,
                                       &r->collections.count, err);
}
