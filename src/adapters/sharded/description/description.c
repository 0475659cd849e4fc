/* SPDX-License-Identifier: Apache-2.0 */
/* Describes a sharded table without a front. Pure. */
#include "store/description.h"

#include "adapters/sharded/sharded_store.h"
#include "store/legal_hold.h"

static const struct dr_store_exemption exemptions[] = {
    {"filters indexes", "an SQL expression selects the rows"},
    {"chunks epochs", "every call follows the current map"},
    {"commands drops", "only table jobs change the shards"},
    {"checked-cursors", "an unknown cursor means a reshard, and the walk starts again"},
    {"collections", "without a map there is no shard to ask, so a restore fails as a whole"},
    {}};

const struct dr_store_description dr_sharded_description = {
    .name = "catalog",
    .title = "Sharded tables",
    .exemptions = exemptions,
    .url = {.schemes = DR_SHARDED_SCHEME},
    .nouns = {"table", "TABLE", "rows"},
    .holds = &(const struct dr_store_holds){"table where", .spans_sql_stores = true},
    .ops = dr_store_sharded_ops,
    .is_internal = true,
};
