/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes large piles on other threads while the archive is still being read.
 *
 * Without it, rows that do not fit into memory are encrypted into a temporary file and read back,
 * which takes as long as encoding them. A *pack* is a Parquet file in memory with the first rows of
 * a pile. It is several times smaller than they are, and dr_tier_write_pile copies its row groups.
 *
 * The cost is smaller row groups, and wasted work if a pile turns out to need no file. Call it from
 * one thread. */
#pragma once

#include "archive/tier/sorter.h"

struct dr_tier_packer;

/* Borrows all arguments. Packs become records of `packs`, under the key of their pile. */
struct dr_tier_packer *dr_tier_packer_create(const struct dr_tier_table *table,
                                             struct dr_tier_piles *piles,
                                             struct dr_tier_piles *packs);
void dr_tier_packer_destroy(struct dr_tier_packer *p); /* waits for its threads; accepts NULL */

/* Call it after each row. If memory is getting short, it takes the records out of the largest pile.
 * It may wait for an earlier pack, and returns that one's failure. */
DR_MUST enum dr_code dr_tier_packer_poll(struct dr_tier_packer *p, struct dr_err *err);
/* Waits until all records that it took are in `packs`. Adds the number of values that went to
 * DR_TIER_RAW_COLUMN since the last call to *raw_values. It can be polled again afterwards. */
DR_MUST enum dr_code dr_tier_packer_flush(struct dr_tier_packer *p, uint64_t *raw_values,
                                          struct dr_err *err);
