/* SPDX-License-Identifier: Apache-2.0 */
/* A consistent-hash ring with 100 virtual nodes per shard. It depends only on the set of shard ids.
 * Immutable, so any thread may use it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

constexpr int DR_RING_NODES_PER_SHARD = 100;

struct dr_ring;
/* ids need no order and hold no duplicates; count 0 gives a ring without owners. */
DR_MUST enum dr_code dr_ring_create(const uint32_t *shard_id, uint32_t count, struct dr_ring **out,
                                    struct dr_err *err);
void dr_ring_destroy(struct dr_ring *r); /* accepts NULL */
uint32_t dr_ring_shard_count(const struct dr_ring *r);
/* Owner of a point hash (dr_point_hash). The ring must not be empty. That is the first node with
 * key >= hash, wrapping around at the end. */
uint32_t dr_ring_owner(const struct dr_ring *r, uint64_t hash);
/* Owners of many: owner[i] is dr_ring_owner of hash[i], but the waits for memory overlap. */
void dr_ring_owners(const struct dr_ring *r, const uint64_t *hash, size_t count, uint32_t *owner);
