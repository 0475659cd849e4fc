/* SPDX-License-Identifier: Apache-2.0 */
/* Points as the JSON text that Qdrant sends: {"id", "payload", "vector", "shard_key"}. Pure. */
#pragma once

#include "base/json.h"
#include "base/json_scan.h"
#include "base/str.h"

/* Whether two readings have the same id, payload and vectors. The order of members does not count,
 * since Qdrant lists named vectors in any order. */
bool dr_qdrant_point_is_unchanged(struct dr_json_span a, struct dr_json_span b);
/* The same for a point and its copy in a collection with these config.params. It allows for the
 * rounding of a write: Qdrant normalises cosine vectors again, can miss the last bit of a payload's
 * fraction, and sends integers from 2^63 to other peers as fractions. */
bool dr_qdrant_point_is_copy(struct dr_json_span a, struct dr_json_span b, const json_t *params);
/* False if a vector holds NaN or infinity, which Qdrant prints as null and does not take back. */
bool dr_qdrant_point_is_finite(struct dr_json_span point);
/* A datatype in these config.params whose vectors may change when they are read and written again,
 * such as "turbo4"; or NULL. */
const char *dr_qdrant_lossy_datatype(const json_t *params);
/* Appends the point as an element of an upsert's "points". */
void dr_qdrant_point_add_written(struct dr_json_span point, struct dr_str *out);
