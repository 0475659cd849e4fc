/* SPDX-License-Identifier: Apache-2.0 */
/* Gives thousands of rows a value each, in one UPDATE.
 *
 * A CASE over the keys takes quadratic time. Here the server looks each row's value up instead.
 * This file chooses the rows of a statement, and mask_join.c or mask_picks.c writes it. Tables that
 * allow neither keep the CASE of mask_rows.c.
 *
 * Servers check a unique index after each row. If an update has passed unique values from row to
 * row, its undo succeeds only in the opposite order, so that order is part of the statement. */
#include <stdlib.h>

#include "sql/rows/mask_lookup_private.h"

constexpr int ROWS_MAX = 5000;
constexpr size_t BYTES_MAX = 1024 * 1024;
/* a number, and its position */
constexpr int BYTES_AROUND_KEY = 24;
constexpr int BYTES_AROUND_VALUE = 48;

/* ---- which tables ---- */

static bool is_key_part(const struct masking *m, const struct dr_sql_index_part *part)
{
    bool is_found = false;
    for (uint32_t k = 0; part->column >= 0 && k < m->target.key.count; k++) {
        is_found |= key_pair(m, k)->to == &m->target.table->column[part->column];
    }
    return is_found && part->collation == nullptr && !part->has_own_order;
}

/* The archived key need not be the table's any more. */
static bool has_key_index(const struct masking *m)
{
    const struct dr_sql_table *t = m->target.table;
    for (const struct dr_sql_index *x = t->index; x < t->index + t->index_count; x++) {
        bool is_key = x->is_unique && x->is_valid && !x->is_deferrable && x->predicate == nullptr &&
                      x->part_count == m->target.key.count;
        for (uint32_t i = 0; is_key && i < x->part_count; i++) {
            is_key = is_key_part(m, &x->part[i]);
        }
        if (is_key) {
            return true;
        }
    }
    return false;
}

bool sql_mask_can_look_up(const struct masking *m)
{
    if (m->run.x.dialect == DR_SQL_SQLITE || !m->target.table->is_transactional ||
        !has_key_index(m)) {
        return false;
    }
    return m->run.x.is_pg ? sql_mask_can_join(m) : sql_mask_can_pick(m);
}

bool sql_mask_must_go_backwards(const struct masking *m)
{
    bool is_unique = false;
    for (uint32_t i = 0; i < m->count; i++) {
        is_unique |= sql_rows_is_unique(&m->target, m->column[i].pair);
    }
    return is_unique && m->is_update && m->is_undo;
}

/* ---- the order of integer keys: they rise, but fall in the undo of an update ---- */

static bool has_integer_key(const struct masking *m, const struct sql_item *item)
{
    return m->target.key.count == 1 && key_pair(m, 0)->to->logical == DR_LOGICAL_INTEGER &&
           first_key(item)->type == DR_V_INT;
}

static bool is_before(const struct masking *m, const struct sql_item *a, const struct sql_item *b)
{
    if (m->is_update) {
        return first_key(a)->i > first_key(b)->i;
    }
    return first_key(a)->i < first_key(b)->i;
}

/* How many of the first items have integer keys in that order. */
static size_t count_sorted(const struct masking *m, struct sql_list items)
{
    size_t count = 0;
    while (count < items.count && has_integer_key(m, items.at[count]) &&
           (count == 0 || is_before(m, items.at[count - 1], items.at[count]))) {
        count++;
    }
    return count;
}

static int compare_items(const void *a, const void *b, void *masking)
{
    struct sql_item *const *x = a, *const *y = b;
    return is_before(masking, *y, *x) - is_before(masking, *x, *y);
}

struct sql_list sql_mask_sort_to_look_up(struct masking *m, struct sql_list items)
{
    bool may_sort = !sql_mask_must_go_backwards(m) && count_sorted(m, items) < items.count;
    for (size_t n = 0; may_sort && n < items.count; n++) {
        may_sort = has_integer_key(m, items.at[n]);
    }
    if (may_sort) {
        items.at =
            dr_arena_memdup(m->run.x.arena, items.at, items.count * sizeof(struct sql_item *));
        qsort_r(items.at, items.count, sizeof(struct sql_item *), compare_items, m);
    }
    return items;
}

bool sql_mask_can_look_up_all(const struct masking *m, struct sql_list items)
{
    return m->run.x.is_pg || count_sorted(m, items) == items.count;
}

static struct sql_list as_rising(struct masking *m, struct sql_list items)
{
    if (!m->is_update) {
        return items;
    }
    struct sql_item **at = dr_arena_array(m->run.x.arena, items.count, sizeof(struct sql_item *));
    for (size_t n = 0; n < items.count; n++) {
        at[n] = items.at[items.count - 1 - n];
    }
    return (struct sql_list){at, items.count};
}

/* ---- one statement ---- */

/* At most, in a statement. A cell's present value is sent only by a checked write. */
static size_t count_bytes(const struct masking *m, struct sql_item *item)
{
    size_t bytes = 0;
    for (uint32_t k = 0; k < m->target.key.count; k++) {
        bytes += 2 * item->value[m->target.key.at[k]].len + BYTES_AROUND_KEY;
    }
    for (uint32_t i = 0; i < m->count; i++) {
        const struct masked_cell *cell = &sql_mask_row(item)->cell[i];
        bytes += 2 * cell->wanted.len + BYTES_AROUND_VALUE;
        if (m->is_unread) {
            bytes += 2 * cell->now.len + BYTES_AROUND_VALUE;
        }
    }
    return bytes;
}

static struct sql_list first_that_fit(const struct masking *m, struct sql_list items)
{
    const uint64_t share = m->run.x.info->packet_bytes / 2;
    const size_t bytes_max = share > 0 && share < BYTES_MAX ? share : BYTES_MAX;
    size_t count = 0;
    for (size_t bytes = 0; count < items.count && count < ROWS_MAX && bytes < bytes_max; count++) {
        bytes += count_bytes(m, items.at[count]);
    }
    return (struct sql_list){items.at, count};
}

struct sql_list sql_mask_first_to_look_up(struct masking *m, struct sql_list items)
{
    items = first_that_fit(m, items);
    if (m->run.x.is_pg) {
        return items;
    }
    items.count = count_sorted(m, items);
    if (items.count == 0 || sql_mask_can_pick_in_range(m, as_rising(m, items))) {
        return items;
    }
    return sql_rows_first_keys_or_run(items, m->is_update);
}

void sql_mask_add_lookup(struct masking *m, struct sql_list items)
{
    const struct sql_list rising = as_rising(m, items);
    if (!m->run.x.is_pg) {
        sql_mask_add_picks(m, rising);
    } else if (sql_mask_must_go_backwards(m)) {
        sql_mask_add_join(m, items);
    } else if (count_sorted(m, items) == items.count && sql_mask_can_scan_range(m, rising)) {
        sql_mask_add_range_scan(m, rising);
    } else {
        sql_mask_add_join(m, rising);
    }
}
