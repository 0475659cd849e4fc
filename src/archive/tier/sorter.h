/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts archived rows into one pile for each table and period, and masks them. A record of a pile
 * is dr_values_encode of one value for each archived column. One thread. */
#pragma once

#include "archive/tier/layout.h"
#include "archive/tier/piles.h"

/* An archived table, and where its rows go. */
struct dr_tier_table {
    const struct dr_archived_table *archived;
    const char *folder;
    const json_t *layout;
    const int *index;            /* from dr_tier_layout_fit */
    int time_at;                 /* the archived column with the time, or -1 */
    const struct dr_mask **mask; /* for each archived column; NULL where it has none */
};

static inline uint64_t dr_tier_pile_key(uint32_t table, int32_t period)
{
    return (uint64_t)table << 32 | (uint32_t)period;
}

static inline uint32_t dr_tier_pile_table(const struct dr_tier_pile *pile)
{
    return (uint32_t)(pile->key >> 32);
}

static inline int32_t dr_tier_pile_period(const struct dr_tier_pile *pile)
{
    return (int32_t)(pile->key & UINT32_MAX);
}

struct dr_tier_sorter;
/* Borrows all arguments. Parents come before their children in `table`. */
struct dr_tier_sorter *dr_tier_sorter_create(const struct dr_tier_table *table, uint32_t count,
                                             const struct dr_mask_keys *keys,
                                             struct dr_tier_piles *piles);
void dr_tier_sorter_destroy(struct dr_tier_sorter *s); /* accepts NULL */

/* Takes rows in the archive's order. A row that `is_left_out` only gives its children their period.
 */
DR_MUST enum dr_code dr_tier_sorter_add(struct dr_tier_sorter *s, const struct dr_archived_row *row,
                                        bool is_left_out, struct dr_err *err);
/* Call it after each frame. *is_settled_out: no row waits for a parent in a later frame. */
DR_MUST enum dr_code dr_tier_sorter_end_frame(struct dr_tier_sorter *s, bool is_last,
                                              bool *is_settled_out, struct dr_err *err);
