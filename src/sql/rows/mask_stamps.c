/* SPDX-License-Identifier: Apache-2.0 */
/* Takes back what UPDATE triggers do to a row when it is masked and unmasked, such as setting its
 * updated_at. A column counts as the triggers' if the unmasking has just changed it. If no other
 * column differs from the archive, these get their archived values. Otherwise the application has
 * changed the row, and its times are kept. */
#include "sql/rows/mask_private.h"

static bool differs(struct masking *m, uint32_t i, const struct dr_value *a,
                    const struct dr_value *b)
{
    return sql_mask_is_other(m, i) && !sql_rows_is_equal(&m->run, &m->target.pair[i], &a[i], &b[i]);
}

static enum sql_setting setting_of(const struct masking *m, uint32_t i)
{
    const struct sql_target *t = &m->target;
    return sql_rows_sets(&t->known->triggers.update, t->table->name, t->pair[i].to->name);
}

/* The code of some triggers, such as moddatetime, does not show what they set. */
static bool is_time(const struct masking *m, uint32_t i)
{
    const enum dr_logical_type type = m->target.pair[i].to->logical;
    return setting_of(m, i) == SQL_STAMPS ||
           (setting_of(m, i) == SQL_LEAVES &&
            (type == DR_LOGICAL_TIMESTAMP || type == DR_LOGICAL_TIMESTAMPTZ));
}

bool sql_mask_may_be_stamped(struct masking *m, uint32_t pair, bool is_certain)
{
    return m->is_update && m->is_undo && m->target.fires &&
           sql_rows_read_triggers(&m->run, m->target.known) != nullptr &&
           (is_certain ? setting_of(m, pair) == SQL_STAMPS : is_time(m, pair));
}

/* The row of an update counts as back if only a trigger's times differ. The rollback has named
 * those before it began. */
static bool has_only_times_wrong(struct masking *m, const struct sql_item *item)
{
    bool is_back = m->is_update && item->differs != nullptr;
    for (uint32_t i = 0; is_back && i < m->target.pair_count; i++) {
        is_back = !item->differs[i] || is_time(m, i);
    }
    return is_back;
}

/* By an UPDATE of the trigger's own, as in SQLite. Within a second, that gives the same value. */
static bool is_always_stamped(struct masking *m, uint32_t i)
{
    const struct sql_effects *e = &m->target.known->triggers.update;
    return sql_mask_is_other(m, i) && sql_mask_may_be_stamped(m, i, true) && !e->is_conditional &&
           sql_rows_does(e, SQL_UPDATES, m->target.table->name);
}

/* Whether the column has missed the undo, because the trigger that sets it was off. */
static bool is_stale(struct masking *m, const struct masked_row *row, uint32_t i)
{
    return m->skips_triggers && row->item.state == SQL_WRITTEN &&
           !m->target.known->triggers.update.is_unclear &&
           differs(m, i, row->item.value, row->now) && setting_of(m, i) != SQL_LEAVES;
}

/* Rejects the item as TRIGGERED if a trigger that was off may have derived a column that keeps
 * another value. */
static void list_if_underived(struct masking *m, struct masked_row *row,
                              const struct dr_value *value)
{
    const struct sql_target *t = &m->target;
    for (uint32_t i = 0; m->skips_triggers && row->item.state == SQL_WRITTEN && i < t->pair_count;
         i++) {
        const bool has_stayed = row->before != nullptr && !differs(m, i, row->before, value);
        if (has_stayed && differs(m, i, row->item.value, value) && !is_time(m, i) &&
            sql_rows_fills(&t->known->triggers.update, t->table->name, t->pair[i].to->name)) {
            sql_rows_reject(&row->item, DR_REJECT_TRIGGERED,
                            dr_sql_format(&m->run.x,
                                          "its values are back, but %s is not as it was, "
                                          "and a trigger that was off may set that column",
                                          t->pair[i].to->name));
        }
    }
}

/* The values that the row should have; NULL if it has them. A time that has not moved may be the
 * trigger's or the application's, so it stays, and the item is rejected as TRIGGERED. */
static const struct dr_value *choose_values(struct masking *m, struct masked_row *row)
{
    const struct dr_value *archived = row->item.value;
    const struct dr_value *before = row->before != nullptr ? row->before : row->now;
    const char *doubtful = nullptr;
    bool is_edited =
        row->overwritten != nullptr || m->target.has_added; /* it may be, in a new column */
    bool has_work = false;
    for (uint32_t i = 0; i < m->target.pair_count; i++) {
        is_edited |= m->target.pair[i].is_retyped;
        const bool is_archived =
            !sql_mask_is_other(m, i) ||
            sql_rows_has_value(&m->run, &row->item, i, &archived[i], &before[i]);
        if (!is_archived && !differs(m, i, before, row->now) && !is_stale(m, row, i)) {
            is_edited |= setting_of(m, i) != SQL_STAMPS;
            doubtful = m->target.pair[i].to->name;
        }
    }
    if (doubtful != nullptr && !is_edited && !m->is_update) {
        sql_rows_reject(
            &row->item, DR_REJECT_TRIGGERED,
            dr_sql_format(
                &m->run.x,
                "its values are back, but %s is not as it was; a trigger sets that column",
                doubtful));
    }
    struct dr_value *value = sql_rows_alloc(&m->run, m->target.pair_count, sizeof *value);
    for (uint32_t i = 0; value != nullptr && i < m->target.pair_count; i++) {
        const bool has_moved = differs(m, i, before, row->now) || is_stale(m, row, i) ||
                               (row->before != nullptr && is_always_stamped(m, i));
        value[i] = has_moved && !is_edited      ? archived[i]
                   : has_moved && is_time(m, i) ? before[i]
                                                : row->now[i];
        has_work |= differs(m, i, value, row->now);
    }
    for (uint32_t i = 0; value != nullptr && i < m->count; i++) {
        const struct masked_cell *c = &row->cell[i];
        const uint32_t pair = m->column[i].pair;
        const bool is_stamped =
            row->item.state == SQL_WRITTEN && sql_mask_may_be_stamped(m, pair, false);
        value[pair] = is_stamped ? c->wanted : c->now;
        has_work |= !sql_rows_is_equal(&m->run, &m->target.pair[pair], &value[pair], &c->now);
    }
    if (value != nullptr) {
        list_if_underived(m, row, value);
    }
    return has_work ? value : nullptr;
}

/* Updates the rows to the values of t->item, and rejects the items that still differ. Where
 * triggers cannot be off, one row shows whether more UPDATEs are of any use. If not, it clears
 * `is_written` in all pairs. */
static void mend(struct sql_run *r, struct sql_target *t)
{
    const size_t count = t->item_count;
    sql_rows_mute(r, r->x.is_pg && sql_rows_can_mute(r));
    t->item_count = 1;
    sql_rows_mend(r, t, true);
    t->item_count = count;
    for (uint32_t i = 0; t->item->state == SQL_REJECTED && i < t->pair_count; i++) {
        t->pair[i].is_written = false;
    }
    sql_rows_mend(r, t, true);
    sql_rows_mute(r, false);
}

void sql_mask_restore_stamps(struct masking *m, struct sql_list written)
{
    struct sql_run *r = &m->run;
    struct sql_target t = m->target;
    const size_t count = m->row == nullptr ? 0 : m->batch->batch->count;
    const struct sql_effects *e = &sql_rows_read_triggers(r, t.known)->update;
    sql_rows_report_effects(r, &t, e, e, "");
    sql_mask_read(m, written, true);
    t.item = sql_rows_alloc(r, count, sizeof *t.item);
    t.compared = (struct dr_sql_columns){.at = sql_rows_alloc(r, t.pair_count, sizeof(uint32_t))};
    for (uint32_t i = 0; sql_rows_ok(r) && i < t.pair_count; i++) {
        t.compared.at[t.compared.count] = i;
        t.compared.count += sql_mask_is_other(m, i) ||
                            (t.pair[i].is_written && sql_mask_may_be_stamped(m, i, false));
    }
    for (size_t n = 0; sql_rows_ok(r) && n < count; n++) {
        struct masked_row *row = &m->row[n];
        const struct dr_value *value = row->now == nullptr || row->item.state == SQL_REJECTED
                                           ? nullptr
                                           : choose_values(m, row);
        t.item[t.item_count] =
            (struct sql_item){.row = row->item.row, .target = &t, .value = value};
        t.item_count += value != nullptr;
    }
    if (sql_rows_ok(r) && t.item_count > 0) {
        mend(r, &t);
    }
    for (const struct sql_item *item = t.item; sql_rows_ok(r) && item < t.item + t.item_count;
         item++) {
        if (item->state == SQL_REJECTED && !has_only_times_wrong(m, item) &&
            m->row[item->row - m->batch->row].overwritten == nullptr) {
            sql_rows_reject(&m->row[item->row - m->batch->row].item, item->cause, item->reason);
        }
    }
}
