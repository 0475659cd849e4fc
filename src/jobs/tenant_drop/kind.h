/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "tenant.drop". Its job keys are listed in jobs/README.md. */
#pragma once

#include "engine/request/request.h"

struct dr_tenant_drop {
    bool drop_when_empty;
};

static inline struct dr_tenant_drop *dr_tenant_drop_of(const struct dr_request *r)
{
    return r->details;
}

enum dr_code dr_tenant_drop_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
enum dr_code dr_tenant_drop_plan(struct dr_plan *p, struct dr_err *err);
