/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a filter in Qdrant's own form before it selects points for deletion. Pure. */
#pragma once

#include "base/json.h"
#include "base/set.h"

/* DR_INPUT for what Qdrant would pass over in silence, and so select more: a misspelt member, and
 * an empty list or range. Adds the path of each payload field to `fields`, unless that
 * is NULL. `path` names the filter in messages. */
DR_MUST enum dr_code dr_qdrant_filter_check(const json_t *filter, const char *path,
                                            struct dr_set *fields, struct dr_err *err);
