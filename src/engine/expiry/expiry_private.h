/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. */
#pragma once

#include "engine/expiry/erasures.h"
#include "engine/privacy/erasure/trace.h"

/* The number of identities in `other` if `m` has them all, and otherwise -1. */
int64_t erasure_count_common(const struct tombstones *m, const struct tombstones *other);

/* ---- emptied.c ---- */

DR_MUST enum dr_code erasure_expire_emptied(struct dr_queue *q, struct tombstones *tombstones,
                                            const char *by, struct dr_err *err);
