/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the rows of an update with its archive, and decides which ones its undo writes. The
 * other statements of a file have a say in that (versions.h). */
#include <string.h>

#include "sql/rows/mask_private.h"

static bool is_there(struct masking *m, struct sql_item *item)
{
    return item->found == 1 || (item->found == 0 && sql_rows_history(&m->run, item)->is_inserted);
}

static bool is_trigger_time(struct masking *m, uint32_t pair)
{
    return sql_mask_may_be_stamped(m, pair, false) &&
           sql_rows_is_moved_by_update(&m->run, &m->target, m->target.pair[pair].to);
}

/* Whether a row may count as back although the column lacks its old time. */
static bool may_stay_moved(struct masking *m, uint32_t pair)
{
    const struct dr_restore *restore = m->batch->range->restore;
    return restore != nullptr && restore->is_repeat ? is_trigger_time(m, pair)
                                                    : sql_mask_may_be_stamped(m, pair, true);
}

/* A stamp says nothing about the other columns, and stays if the application has moved it. Nor does
 * a time that the statement sets and a trigger too, if a later statement or its undo has run that
 * trigger, and nothing else in the row has changed. */
enum sql_update_state sql_mask_judge_update(struct masking *m, struct sql_item *item)
{
    struct masked_row *row = sql_mask_row(item);
    bool is_new = is_there(m, item);
    bool is_old = is_new;
    bool was_equal = true;
    bool has_moved_time = false;
    for (uint32_t i = 0; i < m->count; i++) {
        const struct masked_column *c = &m->column[i];
        const struct dr_value *old = &item->value[c->pair], *after = &item->value[c->after];
        struct masked_cell *cell = &row->cell[i];
        cell->is_replaced = sql_rows_has_value(&m->run, item, c->pair, after, &cell->now);
        cell->wanted = cell->is_replaced ? *old : cell->now;
        if (c->is_stamp) {
            continue;
        }
        const bool is_moved = !cell->is_replaced && is_trigger_time(m, c->pair);
        has_moved_time |= is_moved;
        is_new = is_new && (cell->is_replaced || is_moved);
        is_old = is_old && (sql_rows_has_value(&m->run, item, c->pair, old, &cell->now) ||
                            (m->count > 1 && may_stay_moved(m, c->pair)));
        was_equal = was_equal && sql_rows_is_equal(&m->run, &m->target.pair[c->pair], old, after);
    }
    if (was_equal) {
        return SQL_WAS_EQUAL;
    }
    if (is_new && has_moved_time) {
        is_new = !is_old && !row->is_edited && sql_rows_is_updated_later(&m->run, item);
    }
    if (is_new) {
        return SQL_HAS_NEW;
    }
    return is_old ? SQL_HAS_OLD : SQL_HAS_NEITHER;
}

/* Whether an earlier round has undone this statement, and an earlier one too. */
static bool is_further_back(struct masking *m, struct sql_item *item)
{
    const struct masked_row *row = sql_mask_row(item);
    bool is_back = item->found == 1 && !row->has_foreign_witness &&
                   sql_rows_may_be_further_back(&m->run, item);
    for (uint32_t i = 0; is_back && i < m->count; i++) {
        const uint32_t pair = m->column[i].pair;
        const struct dr_value *now = &row->cell[i].now;
        is_back = m->column[i].is_stamp || is_trigger_time(m, pair) ||
                  sql_rows_has_value(&m->run, item, pair, &item->value[pair], now) ||
                  sql_rows_is_earlier_value(&m->run, item, pair, now);
    }
    return is_back;
}

/* A trigger may have changed a row whose values stayed the same, and writing it again shows where.
 */
bool sql_mask_plan_update_undo(struct masking *m, struct sql_item *item)
{
    const struct masked_row *row = sql_mask_row(item);
    enum sql_update_state state = sql_mask_judge_update(m, item);
    if (state == SQL_HAS_NEW && row->has_changed_witness) {
        state = SQL_HAS_NEITHER;
    }
    item->state = SQL_SAME;
    if (state == SQL_HAS_NEITHER && !is_there(m, item)) {
        sql_rows_reject(item, DR_REJECT_GONE, "the row has been deleted since the update");
    } else if (state == SQL_HAS_NEITHER && !is_further_back(m, item)) {
        sql_rows_reject(item, DR_REJECT_MASK_CHANGED,
                        "the row no longer has the values that the update wrote");
    }
    return state == SQL_HAS_NEW ||
           (state == SQL_WAS_EQUAL && m->target.fires && m->count > 0 && row->has_other_changes);
}

/* ---- without reading ---- */

/* Whether only the updated columns decide about a row, and the server can compare those exactly.
 * MariaDB compares times as texts, which are ambiguous in a local zone. */
static bool may_skip_reading(struct masking *m)
{
    const struct sql_target *t = &m->target;
    const struct dr_restore *restore = m->batch->range->restore;
    const bool is_utc = dr_sql_table_zone(m->run.x.db, t->table, DR_SQL_ON_UPDATE) == nullptr;
    bool may = (m->run.x.is_pg || is_utc) && dr_sql_batch_mode(m->batch) == DR_RESTORE_WRITE &&
               restore != nullptr && json_object_size(restore->lost) == 0 && !t->fires &&
               !t->known->has_other_rows && sql_mask_can_look_up(m) &&
               !(restore->is_repeat && json_object_get(m->batch->schema, "witnesses") != nullptr);
    for (uint32_t i = 0; may && i < m->count; i++) {
        const struct sql_pair *p = &t->pair[m->column[i].pair];
        const bool is_enum = m->run.x.is_pg && p->to->labels != nullptr && !p->to->is_domain;
        may = is_enum || sql_rows_is_plain_pair(&m->run, p);
    }
    return may && sql_rows_read_held(&m->run, t->table).name == nullptr;
}

static void assume_updated(struct masking *m, struct sql_item *item)
{
    item->found = 1;
    for (uint32_t i = 0; i < m->count; i++) {
        sql_mask_row(item)->cell[i].now = item->value[m->column[i].after];
    }
}

bool sql_mask_undo_unread(struct masking *m, struct sql_list items)
{
    if (!m->is_update || items.count == 0 || !may_skip_reading(m)) {
        return false;
    }
    struct sql_list due = {sql_rows_alloc(&m->run, items.count, sizeof(struct sql_item *)), 0};
    for (size_t n = items.count; sql_rows_ok(&m->run) && n-- > 0;) {
        assume_updated(m, items.at[n]);
        if (sql_mask_plan_update_undo(m, items.at[n])) {
            due.at[due.count++] = items.at[n];
        }
    }
    if (due.count == 0 || sql_mask_write_unread(m, due)) {
        return true;
    }
    for (size_t n = 0; sql_rows_ok(&m->run) && n < items.count; n++) {
        items.at[n]->state = SQL_TODO;
        memset(sql_mask_row(items.at[n])->cell, 0, m->count * sizeof(struct masked_cell));
    }
    return false;
}

void sql_mask_note_other_rows(struct masking *m, struct sql_list items)
{
    if (!m->is_update || items.count == 0 || m->target.fires || !sql_rows_ok(&m->run)) {
        return;
    }
    bool has_any = false;
    for (size_t n = 0; !has_any && n < items.count; n++) {
        struct sql_item *item = items.at[n];
        has_any = item->state != SQL_WRITTEN && sql_mask_judge_update(m, item) != SQL_WAS_EQUAL;
    }
    m->target.known->has_other_rows = has_any;
}

/* ---- a dry run ---- */

/* For a row that cannot be tried in the form that the undo of the later statements gives it. */
static void assume_accepted(struct masking *m, struct sql_item *item)
{
    struct sql_run *r = &m->run;
    const char *text = dr_sql_format(
        &r->x,
        "%s: the dry run assumes that rows which a later statement has changed or deleted "
        "will accept their old values",
        m->target.shown);
    item->state = SQL_ASSUMED;
    if (sql_rows_ok(r)) {
        r->x.rc = dr_restore_warn(r->load->restore, m->target.shown, nullptr, text, &r->err);
    }
}

struct sql_list sql_mask_assume_inserted(struct masking *m, struct sql_list due)
{
    struct sql_list left = {due.at, 0};
    for (size_t n = 0; n < due.count; n++) {
        struct sql_item *item = due.at[n];
        const struct sql_history *history = sql_rows_history(&m->run, item);
        if (item->found > 0 || !history->is_inserted) {
            left.at[left.count++] = item;
        } else if (history->hold == nullptr) {
            assume_accepted(m, item);
        } else {
            const struct dr_reject held = dr_reject_held(history->hold, nullptr, m->run.x.arena);
            sql_rows_reject(item, held.cause, held.reason);
            item->hold = held.hold;
        }
    }
    return left;
}

static bool is_rejected_as(const struct sql_item *item, enum dr_reject_cause cause)
{
    return item->state == SQL_REJECTED && item->cause == cause;
}

void sql_mask_note_tried(struct masking *m, struct sql_list items)
{
    const struct dr_value **replaced =
        sql_rows_alloc(&m->run, m->target.pair_count, sizeof(struct dr_value *));
    for (size_t n = 0; sql_rows_ok(&m->run) && n < items.count; n++) {
        struct sql_item *item = items.at[n];
        for (uint32_t i = 0; i < m->count; i++) {
            const struct masked_column *c = &m->column[i];
            const bool is_replaced = sql_mask_row(item)->cell[i].is_replaced;
            replaced[c->pair] = is_replaced ? &item->value[c->after] : nullptr;
        }
        /* A constraint on several columns has seen today's values beside the old ones. */
        if (is_rejected_as(item, DR_REJECT_REFUSED) &&
            sql_rows_awaits_other_columns(&m->run, item, replaced)) {
            assume_accepted(m, item);
        }
        if (item->state == SQL_WRITTEN || item->state == SQL_ASSUMED ||
            is_rejected_as(item, DR_REJECT_TRIGGERED)) {
            sql_rows_note_updated(&m->run, item, replaced);
        }
    }
}
