/* SPDX-License-Identifier: Apache-2.0 */
/* Walks rows that an index finds, but not in the order of the walk: a descending, partial, prefix,
 * BRIN or expression index. One query lists the positions of the selected rows, and each batch
 * reads its rows by key. The cursor is an ordinary position, so a lost list is just made again. */
#pragma once

#include "base/str.h"
#include "store/store.h"

/* A longer walk takes several lists. */
constexpr int DR_KEY_LIST_KEYS_MAX = 4000000;
constexpr size_t DR_KEY_LIST_BYTES_MAX = 60 * 1024 * 1024;

/* Belongs to a store's handle. Zero is an empty list. */
struct dr_key_list {
    struct dr_str entries; /* each is a length of four bytes and an encoded position */
    size_t at;
    uint64_t count;
    uint64_t token; /* of the scan that may go on with this list */
    bool is_cut;
};

struct dr_key_walk {
    /* Gives dr_key_list_add the selected positions after the cursor, in order. */
    enum dr_code (*fill)(void *arg, struct dr_key_list *list, struct dr_err *err);
    /* Adds those rows at `count` positions that are still selected to the batch, in order. Sets
     * *is_full_out if it stopped early. */
    enum dr_code (*read)(void *arg, const struct dr_value *position, uint32_t count,
                         bool *is_full_out, struct dr_err *err);
    void *arg;
    uint32_t parts;                /* of a position */
    const struct dr_str *position; /* of the row that was added last, encoded */
};

/* A dr_sqldb_row_fn. DR_STOPPED when the list is full, which `fill` may return. DR_UNSUPPORTED if
 * the position is too long for a cursor. */
enum dr_code dr_key_list_add(void *list, const struct dr_value *position, uint32_t parts,
                             struct dr_err *err);
/* Fills the batch, with its cursor and is_end. Goes on in the list, or replaces it with walk->fill
 * unless the cursor continues the last scan. Frees the list at its end, and after a failure. */
DR_MUST enum dr_code dr_key_list_scan(struct dr_key_list *list, const struct dr_key_walk *walk,
                                      const struct dr_range *range, const struct dr_budget *budget,
                                      const struct dr_cursor *from, struct dr_batch *batch,
                                      struct dr_err *err);
/* Equal for scans of the same selection from the same cursor; 0 at the start of a pass. */
uint64_t dr_key_list_token(const struct dr_range *range, const struct dr_cursor *from);
void dr_key_list_fini(struct dr_key_list *list);
