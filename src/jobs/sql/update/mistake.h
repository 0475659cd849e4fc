/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an update that selects every row must meet the whole-table guard. */
#pragma once

#include "engine/request/request.h"
#include "store/mask.h"

/* Whether all rows may be selected because the condition is always true (sql/select/always.h).
 * Only reads; blocks. True if the server cannot be asked. */
bool update_takes_all_by_mistake(const struct dr_request *r, const struct dr_survey *s,
                                 const struct dr_masks *set);
