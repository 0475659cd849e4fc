/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by mask_lookup.c and the two files that write its statements. */
#pragma once

#include <inttypes.h>

#include "sql/rows/mask_private.h"

/* What a list in the statement has for each row. */
enum lookup_source { FROM_KEY, FROM_WANTED, FROM_NOW };

static inline const struct sql_pair *key_pair(const struct masking *m, uint32_t k)
{
    return &m->target.pair[m->target.key.at[k]];
}

static inline const struct sql_pair *column_pair(const struct masking *m, uint32_t column)
{
    return &m->target.pair[m->column[column].pair];
}

static inline const struct dr_value *first_key(const struct sql_item *item)
{
    return &item->value[item->target->key.at[0]];
}

static inline const struct dr_value *value_of(struct sql_item *item, enum lookup_source source,
                                              uint32_t i)
{
    switch (source) {
    case FROM_WANTED:
        return &sql_mask_row(item)->cell[i].wanted;
    case FROM_NOW:
        return &sql_mask_row(item)->cell[i].now;
    case FROM_KEY:
        break;
    }
    return &item->value[item->target->key.at[i]];
}

/* The numbers from the first key to the last, less one. */
static inline uint64_t span_of(struct sql_list rising)
{
    return (uint64_t)first_key(rising.at[rising.count - 1])->i -
           (uint64_t)first_key(rising.at[0])->i;
}

/* Whether a number between the first key and the last is not a key. */
static inline bool has_gaps(struct sql_list rising)
{
    return span_of(rising) >= rising.count;
}

/* Whether a scan from the first integer key to the last meets few other rows. */
static inline bool lie_close(struct sql_list rising)
{
    constexpr int NUMBERS_PER_ROW_MAX = 3;
    return span_of(rising) / NUMBERS_PER_ROW_MAX < rising.count;
}

static inline const char *format_range(struct masking *m, struct sql_list rising)
{
    return dr_sql_format(&m->run.x, "%s BETWEEN %" PRId64 " AND %" PRId64,
                         key_pair(m, 0)->to->quoted, first_key(rising.at[0])->i,
                         first_key(rising.at[rising.count - 1])->i);
}

/* ---- mask_join.c: PostgreSQL ---- */

bool sql_mask_can_join(const struct masking *m);
/* The rows are written in the order of the items. */
void sql_mask_add_join(struct masking *m, struct sql_list items);
/* These two are for items whose integer keys rise. */
bool sql_mask_can_scan_range(const struct masking *m, struct sql_list rising);
void sql_mask_add_range_scan(struct masking *m, struct sql_list rising);

/* ---- mask_picks.c: MariaDB and MySQL ---- */

bool sql_mask_can_pick(const struct masking *m);
/* These two are for items whose integer keys rise. */
bool sql_mask_can_pick_in_range(const struct masking *m, struct sql_list rising);
void sql_mask_add_picks(struct masking *m, struct sql_list rising);
