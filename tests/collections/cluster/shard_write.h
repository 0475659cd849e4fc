/* SPDX-License-Identifier: Apache-2.0 */
/* Writes to a shard and commits at once. */
#pragma once

#include "collections/storage/shards.h"

static inline enum dr_code shard_write(struct shard_rows *r, const struct point_op *op,
                                       size_t count, shard_guard_fn *guard, void *arg,
                                       struct dr_err *err)
{
    struct staged_write write = {.rows = r, .op = op, .count = count};
    DR_TRY(dr_shard_stage(&write, guard, arg, err));
    return dr_shards_commit(r->set, &write, 1, err);
}
