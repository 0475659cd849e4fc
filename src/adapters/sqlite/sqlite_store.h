/* SPDX-License-Identifier: Apache-2.0 */
/* SQLite as a store: a plain file, or a layout file that names shard files.
 *
 * `sqlite:PATH`. A file with a table drover_shards that has paths is a layout file; README.md
 * ("Sharded SQLite") shows its tables. Any other file is one node "main" with the database "main",
 * and may hold shards (shard_admin/shard.h), whose records are in a drover_shards without paths. */
#pragma once

#include "store/store.h"

const struct dr_store_ops *dr_store_sqlite_ops(void);
