/* SPDX-License-Identifier: Apache-2.0 */
/* Writes masked columns in a table without a key. A row is found by all its values, and updated by
 * its locator (remove.c), which no longer names it if it has changed meanwhile. Identical rows can
 * stand for each other. */
#include <string.h>

#include "sql/rows/mask_private.h"

/* Makes the items stand for the rows that have `now`, or else `wanted`, in their masked columns.
 * Replaces their `value`, and scans the table. */
static void find_rows(struct masking *m, struct sql_list items, bool is_wanted)
{
    struct sql_run *r = &m->run;
    const struct sql_target *t = &m->target;
    for (size_t n = 0; sql_rows_ok(r) && n < items.count; n++) {
        struct sql_item *item = items.at[n];
        const struct masked_cell *cell = sql_mask_row(item)->cell;
        struct dr_value *value = sql_rows_alloc(r, t->pair_count, sizeof *value);
        if (value == nullptr) {
            return;
        }
        memcpy(value, item->row->value, t->pair_count * sizeof *value);
        for (uint32_t i = 0; i < m->count; i++) {
            value[m->column[i].pair] = is_wanted ? cell[i].wanted : cell[i].now;
        }
        item->value = value;
        item->is_keyless = true;
    }
    sql_rows_scan(r, t, items);
}

/* Gives each of the identical items a row of its own, while there are some. */
static void share_copies(struct sql_list items)
{
    for (size_t n = 0; n < items.count; n++) {
        struct sql_item *item = items.at[n];
        for (struct sql_copy *left = item->first == item ? item->copy : nullptr;
             item != nullptr && left != nullptr; item = item->next, left = left->next) {
            item->copy = left;
        }
    }
}

/* MariaDB's locator is a hash, so the whole numbers of the row are named for an index to use. */
static void add_match(struct masking *m, struct sql_item *item)
{
    struct sql_run *r = &m->run;
    const struct sql_target *t = &m->target;
    const struct sql_list one = {&item, 1};
    dr_str_add(&r->x.text, " WHERE ");
    for (uint32_t i = 0; r->x.dialect == DR_SQL_MARIADB && i < t->pair_count; i++) {
        const struct sql_pair *p = &t->pair[i];
        if (p->is_compared && !p->is_retyped && item->value[i].type == DR_V_INT) {
            dr_str_addf(&r->x.text, "%s = ", p->to->quoted);
            sql_rows_add_cell(r, item, i);
            dr_str_add(&r->x.text, " AND ");
        }
    }
    if (r->x.is_pg) {
        dr_str_add(&r->x.text, "ctid");
        sql_rows_add_locators(r, one, true);
        dr_str_add(&r->x.text, " AND ");
    }
    dr_str_add(&r->x.text, r->locator);
    sql_rows_add_locators(r, one, false);
    dr_str_add(&r->x.text, r->x.dialect == DR_SQL_MARIADB ? " LIMIT 1" : "");
}

static void update_one(struct masking *m, const struct dr_sql_held *held, struct sql_item *item)
{
    struct sql_run *r = &m->run;
    if (held->name != nullptr) {
        dr_str_addf(&r->x.text, "SELECT %s FROM %s", held->name, m->target.from);
        add_match(m, item);
        sql_rows_reject_if_held(r, held, item);
    }
    if (item->state == SQL_REJECTED) {
        return;
    }
    sql_rows_try(r);
    sql_mask_add_update(m, (struct sql_list){&item, 1});
    add_match(m, item);
    dr_sql_send(&r->x, nullptr, nullptr);
    const uint64_t affected = r->x.count;
    const struct dr_sqldb_refusal refusal = r->x.refusal;
    if (!sql_rows_end_try(r, true)) {
        r->x.refusal = refusal;
        sql_rows_reject_refused(r, item);
    } else if (affected == 1) {
        item->state = SQL_WRITTEN;
    }
}

void sql_mask_write_keyless(struct masking *m, struct sql_list items)
{
    struct sql_run *r = &m->run;
    struct sql_target *t = &m->target;
    for (uint32_t i = 0; i < m->count; i++) { /* a fixed text may stand for a number or a date */
        struct sql_pair *p = &t->pair[m->column[i].pair];
        p->is_loose = p->is_loose || m->column[i].mask->kind != DR_MASK_NULL;
        p->ignores_zeros = p->is_loose && p->to->logical != DR_LOGICAL_TEXT;
    }
    struct dr_sql_held held = {}; /* when masking, the selection has left those out */
    if (m->is_undo) {
        held = sql_rows_read_held(r, t->table);
    }
    sql_rows_choose_locator(r, t->table);
    find_rows(m, items, false);
    if (sql_rows_ok(r)) {
        share_copies(items);
    }
    for (size_t n = 0; sql_rows_ok(r) && n < items.count; n++) {
        if (items.at[n]->copy != nullptr) {
            update_one(m, &held, items.at[n]);
        }
    }
    r->locator = r->scan_end = nullptr;
    find_rows(m, items, true);
    for (size_t n = 0; sql_rows_ok(r) && n < items.count; n++) {
        if (items.at[n]->state == SQL_WRITTEN && items.at[n]->found == 0) {
            r->x.rc = dr_fail(&r->err, DR_REFUSED,
                              "%s has no key, and the server changes what is written to it, so its "
                              "rows could not be found again; add a key, or mask with null",
                              t->shown);
        }
    }
}
