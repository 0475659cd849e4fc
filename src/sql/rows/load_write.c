/* SPDX-License-Identifier: Apache-2.0 */
/* The writing of a load (load.c). It runs in the caller's transaction, on the thread of the
 * connection. A failure stays in r->x, and ends the loops over targets.
 *
 * No altered copy of a row may stay, but only reading a row back shows that it was altered. So the
 * rows are written under a savepoint. If one turns out wrong, it is rejected, all are taken back,
 * and the others are written again. Tables without transactions cannot do that, and come last. */
#include "sql/rows/load_private.h"

constexpr int RETRIES_MAX = 8;

/* ---- preparing ---- */

/* Whether the server stores the pair's value of each item that is to do as it was sent. */
static bool is_certain_pair(const struct sql_run *r, const struct sql_target *t, uint32_t pair)
{
    if (!sql_rows_is_plain_pair(r, &t->pair[pair])) {
        return false;
    }
    for (size_t i = 0; i < t->item_count; i++) {
        const struct sql_item *item = &t->item[i];
        if (item->state == SQL_TODO &&
            sql_rows_may_replace(r, &t->pair[pair], &item->value[pair])) {
            return false;
        }
    }
    return true;
}

/* Whether the target's rows need not be read back: the server reads its own output back exactly,
 * and nothing else can touch them. May ask the server. */
static bool is_certain(struct sql_run *r, const struct sql_target *t)
{
    if (r->checks_itself) {
        return false;
    }
    if (!r->x.is_pg && sql_rows_zone_of(r, t) != nullptr) {
        return false;
    }
    for (const struct sql_target *other = r->target; is_target(r, other); other++) {
        if (other->fires || other->switches.count > 0) {
            return false;
        }
    }
    for (uint32_t k = 0; k < t->compared.count; k++) {
        if (!is_certain_pair(r, t, t->compared.at[k])) {
            return false;
        }
    }
    return sql_rows_is_plain_table(r, t, DR_SQL_ON_INSERT, t->item_count);
}

/* Whether the loader checks the foreign keys in place of the server. */
static bool must_check_itself(const struct sql_run *r, bool mutes)
{
    if (mutes) {
        return true;
    }
    if (r->x.dialect != DR_SQL_MARIADB) {
        return false;
    }
    for (const struct sql_target *t = r->target; is_target(r, t); t++) {
        if (dr_sql_lacks_parents(r->load->restore, t->table)) {
            return true;
        }
    }
    return r->has_rings || r->load->expects_parents;
}

static bool has_deferrable_unique(const struct dr_sql_table *table)
{
    for (uint32_t i = 0; i < table->unique_count; i++) {
        if (table->unique[i].is_deferrable) {
            return true;
        }
    }
    return false;
}

/* Makes deferrable constraints immediate for the rest of the transaction, so that a refusal names
 * its row. With `mutes`, it turns the server's triggers and checks off. Only a lock then keeps
 * others from writing the same unique values, so a table with a deferrable one is locked. */
static void prepare_constraints(struct sql_run *r, bool mutes)
{
    bool has_deferrable = false;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (t->obstacle != nullptr) {
            continue;
        }
        if (mutes && has_deferrable_unique(t->table)) {
            dr_str_addf(&r->x.text, "LOCK TABLE %s IN SHARE ROW EXCLUSIVE MODE", t->from);
            dr_sql_send(&r->x, nullptr, nullptr);
        }
        const bool has_due_trigger = t->table->has_deferrable_trigger && !r->load->follows_parents;
        if (t->table->has_deferrable || has_due_trigger) {
            has_deferrable = true;
        }
    }
    if (has_deferrable) {
        dr_sql_command(&r->x, "SET CONSTRAINTS ALL IMMEDIATE");
    }
    if (mutes) {
        sql_rows_mute(r, true);
    }
}

/* For a dry run. If the triggers of any table could do something for good, no row is tried. All
 * then count as restored, the user gets a warning, and the loader remembers it. */
static void assume_untried(struct sql_run *r)
{
    bool may_try = true;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (t->obstacle == nullptr) {
            may_try &= sql_rows_may_try(r, t, DR_SQL_ON_INSERT);
        }
    }
    if (may_try) {
        return;
    }
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        const struct sql_list items = sql_rows_select(r, t, SQL_TODO);
        for (size_t i = 0; i < items.count; i++) {
            items.at[i]->state = SQL_ASSUMED;
            r->loader->has_untried_rows = true;
        }
    }
}

/* ---- tables with transactions ---- */

/* Makes the provisional rejects SQL_TODO again. Returns how many they are. */
static size_t reopen_provisional(struct sql_list items)
{
    size_t count = 0;
    for (size_t i = 0; i < items.count; i++) {
        if (items.at[i]->is_provisional) {
            items.at[i]->is_provisional = false;
            items.at[i]->state = SQL_TODO;
            count++;
        }
    }
    return count;
}

/* Rolls back to the savepoint, and makes the written items SQL_TODO again. */
static void take_back(struct sql_run *r, struct sql_list items)
{
    dr_sql_command(&r->x, "ROLLBACK TO SAVEPOINT drover_load");
    for (size_t i = 0; i < items.count; i++) {
        if (items.at[i]->state == SQL_WRITTEN) {
            items.at[i]->state = SQL_TODO;
        }
    }
}

/* sql_rows_verify for the tables of one sort. Returns how many items it has rejected, and leaves in
 * r->has_repaired whether it has repaired any. */
static size_t verify_all(struct sql_run *r, bool is_transactional)
{
    size_t rejected = 0;
    r->has_repaired = false;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (t->obstacle == nullptr && t->table->is_transactional == is_transactional) {
            rejected += sql_rows_verify(r, t);
        }
    }
    return rejected;
}

/* Whether nothing can be wrong with a row that the server takes. */
static bool is_insert_enough(const struct sql_run *r)
{
    if (r->load->part_count != 1 || r->has_links || r->has_text_links) {
        return false;
    }
    return !r->target[0].needs_reading && !r->target[0].table->is_partitioned;
}

/* Writes and reads back until each item is written and equal, or stays out. Every turn but a
 * limited number of retries rejects a row for good, so this ends. It may also find items SAME and
 * set the loader's `has_rows_there` (sql_rows_look), and a repair on SQLite may leave triggers off
 * (sql_rows_scan_and_repair). */
static void write_checked(struct sql_run *r, struct sql_list items)
{
    if (is_insert_enough(r)) {
        (void)sql_rows_sweep(r, items);
        return;
    }
    dr_sql_command(&r->x, "SAVEPOINT drover_load");
    unsigned retries = 0;
    while (sql_rows_ok(r)) {
        const size_t written = sql_rows_sweep(r, items);
        const bool has_written_orphan = sql_rows_inherit(r, items);
        if (has_written_orphan) {
            take_back(r, items);
            continue;
        }
        const size_t rejected = verify_all(r, true);
        if (rejected > 0) {
            take_back(r, items);
            (void)reopen_provisional(items);
            continue;
        }
        /* A refusal may have been due to a row that was repaired since, or to a parent that came
         * later because only the server's collation knows it as the parent. */
        const bool may_retry_help = written > 0 && (r->has_repaired || r->has_text_links);
        if (!may_retry_help || retries == RETRIES_MAX) {
            break;
        }
        retries++;
        const size_t reopened = reopen_provisional(items);
        if (reopened == 0) {
            break;
        }
    }
    if (r->x.dialect != DR_SQL_MARIADB) {
        dr_sql_command(&r->x, "RELEASE SAVEPOINT drover_load");
    }
}

static void switch_all_triggers(struct sql_run *r, bool is_on)
{
    for (const struct sql_target *t = r->target; is_target(r, t); t++) {
        sql_rows_switch_triggers(r, t, is_on);
    }
}

/* write_checked, with the triggers off that decide_triggers has chosen. Repairs what the others do
 * to related rows. Sets r->checks_itself and the targets' `needs_reading`. */
static void write_with_transactions(struct sql_run *r, bool mutes)
{
    const struct sql_list items = sql_rows_order(r, true);
    if (items.count == 0) {
        return;
    }
    struct sql_watch *relatives = sql_rows_watch_relatives(r);
    r->checks_itself = must_check_itself(r, mutes);
    prepare_constraints(r, mutes);
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        t->needs_reading = t->obstacle == nullptr && !is_certain(r, t);
    }

    switch_all_triggers(r, false);
    write_checked(r, items);
    switch_all_triggers(r, true);
    sql_rows_repair_relatives(r, relatives);
    sql_rows_mute(r, false);

    if (mode_of(r) == DR_RESTORE_DRY_RUN) {
        for (struct sql_target *t = r->target; is_target(r, t); t++) {
            sql_rows_tell_used_numbers(r, t);
        }
    }
}

/* ---- tables without ---- */

/* What is written here stays, even if the caller rolls back. So a dry run writes nothing, and only
 * assumes that the rows would come back. */
static void write_without_transactions(struct sql_run *r)
{
    bool has_such_table = false;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (t->obstacle == nullptr && !t->table->is_transactional) {
            has_such_table = true;
            t->needs_reading = true;
        }
    }
    if (!has_such_table) {
        return;
    }
    const struct sql_list items = sql_rows_order(r, false);
    for (size_t i = 0; i < items.count; i++) {
        struct sql_item *item = items.at[i];
        if (item->target->fires && !item->target->is_key_enforced) {
            sql_rows_reject(item, DR_REJECT_ALTERED,
                            "the table has triggers, but neither a key nor transactions, so a row "
                            "that they change could not be taken back");
        } else if (mode_of(r) == DR_RESTORE_DRY_RUN) {
            item->state = SQL_ASSUMED;
        }
    }
    (void)sql_rows_sweep(r, items);
    (void)verify_all(r, false);
}

void sql_rows_write_all(struct sql_run *r, bool mutes)
{
    if (mode_of(r) == DR_RESTORE_DRY_RUN) {
        assume_untried(r);
    }
    write_with_transactions(r, mutes);
    write_without_transactions(r);

    const bool is_real_restore = r->load->restore != nullptr && mode_of(r) == DR_RESTORE_WRITE;
    if (is_real_restore && !r->load->is_rehearsal && !r->load->is_history) {
        for (struct sql_target *t = r->target; is_target(r, t); t++) {
            sql_rows_advance_sequences(r, t);
        }
    }
}
