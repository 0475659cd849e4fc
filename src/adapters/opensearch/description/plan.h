/* SPDX-License-Identifier: Apache-2.0 */
/* The functions of struct dr_store_purge that make the steps. Pure. */
#pragma once

#include "engine/plan/walk.h"

DR_MUST enum dr_code search_plan_part(struct dr_plan *p, struct dr_plan_part *part,
                                      struct dr_err *err);
void search_finish_part(struct dr_plan *p, struct dr_plan_part *part);
void search_narrow(const struct dr_request *r, const struct dr_collection *c, uint64_t k,
                   struct dr_range *range, struct dr_str *title);
