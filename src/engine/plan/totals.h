/* SPDX-License-Identifier: Apache-2.0 */
/* What a plan's summary counts in each table. Pure. */
#pragma once

#include "base/json.h"

/* {TABLE: items} of a summary's "parts", or of the "tree" or "tables" of its layout, in their
 * order. Tables without items are left out. Release it with json_decref. */
json_t *dr_plan_sum_by_table(const json_t *lines);
