/* SPDX-License-Identifier: Apache-2.0 */
/* Compares two copies of a range row by row, by key and hash, to find out whether every difference
 * is still waiting in the change log. Adapters supply the rows; any encoding of keys will do if all
 * sides use the same. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "base/mem.h"
#include "base/str.h"
#include "shard_admin/shard.h"

constexpr int DR_SHARD_ROWS_MAX = 1000; /* of a range that is looked at row by row */

struct dr_shard_row {
    const char *key;
    uint32_t key_bytes;
    uint64_t hash; /* of the whole row; 0 for entries of a log */
};

struct dr_shard_rows {
    struct dr_arena *arena; /* the caller's; keys are copied into it */
    struct dr_shard_row *row;
    size_t count, room;
    bool is_truncated; /* the log records a TRUNCATE */
};

void dr_shard_rows_add(struct dr_shard_rows *r, const void *key, size_t key_bytes, uint64_t hash);

/* Adds the rows of one side: 0 is the source, then come the targets, and the source's log last. */
typedef enum dr_code dr_shard_rows_reader(void *arg, uint32_t side, struct dr_shard_rows *out,
                                          struct dr_err *err);
/* Finds out whether the targets are only late: the key of every row that differs is in the log.
 * False as well when a copy has more than `rows_max` rows in the range. */
DR_MUST enum dr_code dr_shard_rows_are_late(dr_shard_rows_reader *read_side, void *arg,
                                            uint32_t target_count, uint64_t rows_max,
                                            struct dr_arena *a, bool *out, struct dr_err *err);

/* Writes out->range from the printed keys of its ends, and releases them. Empty: an open end. */
void dr_shard_name_range(struct dr_str *after, struct dr_str *upto, struct dr_shard_compared *out);
