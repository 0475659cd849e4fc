/* SPDX-License-Identifier: Apache-2.0 */
/* Describes a sharded table without a front. Pure. */
#include "store/description.h"

#include "adapters/sharded/sharded_store.h"
#include "store/legal_hold.h"

const struct dr_store_description dr_sharded_description = {
    .name = "catalog",
    .title = "Sharded tables",
    .url = {.schemes = DR_SHARDED_SCHEME},
    .nouns = {"table", "TABLE", "rows"},
    .holds = &(const struct dr_store_holds){"table where", .spans_sql_stores = true},
    .ops = dr_store_sharded_ops,
    .is_internal = true,
};
