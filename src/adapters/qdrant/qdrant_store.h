/* SPDX-License-Identifier: Apache-2.0 */
/* Qdrant as a store, for the schemes http and https (client.h). A node is a collection's name.
 *
 * A spec is {"collection": NAME, "resolved": NAME, "filter": FILTER}. `collection` may be an alias:
 * points are erased in `resolved`, for which it stood when planning, and put back wherever it leads
 * then. With custom sharding, a range's `from` holds the JSON text of one shard key. The survey's
 * `extra` is {"resolved": NAME, "unindexed": [FIELD], "full_filter": BOOL, "ids_repeat": BOOL,
 * "lossy": DATATYPE}. */
#pragma once

#include "store/store.h"

const struct dr_store_ops *dr_store_qdrant_ops(void);
