/* SPDX-License-Identifier: Apache-2.0 */
/* Inserts archived rows into today's tables.
 *
 * A successful INSERT does not prove that a row is back: triggers, changed types and lax modes can
 * alter it. So rows are read back before the commit. If one differs and cannot be repaired, the
 * attempt is rolled back and repeated without it.
 *
 *   fit -> convert -> look for existing rows -> order -> write -> read back -> results
 *
 * Both reads cost time. The first is skipped while a unique key would reject existing rows, and the
 * second where the server can only store what it was sent.
 *
 * A call is a `struct sql_run`, with a target for each table and an item for each row. The steps
 * change the items' states, and give_results copies those to the caller's rows at the end. A step
 * returns no code: the first failure stays in r->x, later statements do nothing, and the loops over
 * targets end. All of it runs in the caller's transaction, on the thread of the connection. */
#include <string.h>

#include "base/json_build.h"
#include "sql/rows/load_private.h"

enum purpose { TO_WRITE, TO_LOOK, TO_REMOVE, TO_MEND };

/* ---- preparing ---- */

/* Reads the code of the table's triggers, and reports what they write. Sets t->relative, and
 * perhaps t->needs_triggers. Returns whether the INSERT triggers should fire, to make up for those
 * of the purge. */
static bool study_triggers(struct sql_run *r, struct sql_target *t)
{
    const struct sql_triggers *all = sql_rows_read_triggers(r, t->known);
    sql_rows_find_relatives(r, t);
    sql_rows_report_effects(r, t, &all->delete, &all->insert, t->table->name);
    return !r->load->skips_counterparts && sql_rows_has_counterpart(all, t);
}

/* Of all targets together. */
struct trigger_facts {
    bool has_triggers;
    bool can_check_itself; /* the loader can check every constraint in place of the server */
    bool needs_triggers;   /* to fill a column */
    bool has_counterpart;  /* an INSERT trigger makes up for a DELETE trigger */
};

/* Before a write, this calls study_triggers for each table that has any. */
static struct trigger_facts gather_trigger_facts(struct sql_run *r)
{
    struct trigger_facts facts = {.can_check_itself = true};
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        const bool gets_rows = r->is_writing && !r->load->is_history && t->obstacle == nullptr;
        if (gets_rows && t->table->trigger_count > 0) {
            facts.has_counterpart |= study_triggers(r, t);
        }
        if (t->table != nullptr) {
            facts.has_triggers |= t->table->triggers != nullptr;
            facts.can_check_itself &= t->table->can_check_itself;
            facts.needs_triggers |= t->needs_triggers;
        }
    }
    return facts;
}

/* Whether the rows return to the application's own table, for good or in a dry run. */
static bool is_returning(const struct sql_run *r, const struct sql_target *t)
{
    const struct dr_sql_load *load = r->load;
    return r->is_writing && load->restore != nullptr && !load->is_history && !load->is_rehearsal &&
           t->table != nullptr && !t->part->shape->is_elsewhere;
}

/* Sets t->fires, and adds the triggers that will fire to the restore's differences. They may become
 * an obstacle. */
static void report_firing(struct sql_run *r, struct sql_target *t, bool mutes)
{
    const char *firing = t->table->triggers;
    if (mutes || t->switches.count > 0) {
        firing = sql_rows_name_firing(r, t);
    }
    t->fires = firing != nullptr;
    if (t->fires && sql_rows_ok(r)) {
        const struct dr_difference d = {
            .kind = DR_TABLE_TRIGGERS, .table = t->shown, .to = firing, .is_settled = true};
        r->x.rc = dr_restore_differ(r->load->restore, &d, &r->err);
    }
    if (t->fires && is_returning(r, t)) {
        sql_rows_judge_triggers(r, t, firing);
    }
}

/* Decides which triggers fire, and switches none off yet. They are muted for the whole session if
 * that is possible, or else disabled table by table if the load allows it. Those that make up for
 * the purge's stay on, which sets r->fires_by_choice. Sets the targets' `fires`, `switches` and
 * `disabled`. May ask the server.
 *
 * Returns whether PostgreSQL's switch is to be used, which also turns off its own checks. */
static bool decide_triggers(struct sql_run *r)
{
    const struct trigger_facts facts = gather_trigger_facts(r);
    const bool may_be_off = !facts.needs_triggers && !r->load->is_history;
    bool can_mute = false;
    if (facts.has_triggers && may_be_off && facts.can_check_itself) {
        can_mute = sql_rows_can_mute(r);
    }
    const bool mutes = can_mute && !facts.has_counterpart;
    const bool may_disable = !mutes && may_be_off && r->is_writing;
    r->fires_by_choice = can_mute && facts.has_counterpart;

    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (t->table == nullptr) {
            continue;
        }
        if (may_disable) {
            const bool has_switches = sql_rows_may_disable(r, t, DR_SQL_ON_INSERT);
            if (has_switches && facts.has_counterpart) {
                t->disabled = SQL_DISABLE_NON_WRITERS;
                r->fires_by_choice = true;
            }
        }
        report_firing(r, t, mutes);
    }
    return mutes && r->x.is_pg;
}

/* Maps each part to today's table, and reports the differences. Clears the mentions of erased
 * people in the caller's rows. `must_lock` is as in sql_rows_know. */
static void fit_targets(struct sql_run *r, bool must_lock)
{
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        t->part = &r->load->part[t - r->target];
        dr_sql_clear_mentions(t->part, r->load->restore);
        sql_rows_fit(r, t, must_lock);
        if (t->obstacle == nullptr && is_returning(r, t)) {
            sql_rows_judge_sequences(r, t);
        }
        if (!r->is_writing && t->compared.count > 0) { /* the columns that are left will do */
            t->obstacle = nullptr;
            t->has_dropped = false;
        }
    }
}

static enum dr_reject_cause cause_of_obstacle(const struct sql_target *t)
{
    if (t->table == nullptr) {
        return DR_REJECT_TABLE_MISSING;
    }
    return t->is_refused ? DR_REJECT_REFUSED : DR_REJECT_COLUMNS_CHANGED;
}

/* Sets t->item. A row that has an outcome keeps it, and an obstacle rejects all others. */
static void make_items(struct sql_run *r, struct sql_target *t)
{
    t->item = sql_rows_alloc(r, t->part->row_count, sizeof *t->item);
    t->item_count = t->item == nullptr ? 0 : t->part->row_count;
    for (size_t i = 0; i < t->item_count; i++) {
        struct dr_sql_row *row = &t->part->row[i];
        struct sql_item *item = &t->item[i];
        *item = (struct sql_item){.row = row, .target = t, .value = row->value};
        if (row->outcome != DR_ROW_PENDING) {
            item->state = row->outcome == DR_ROW_REJECTED ? SQL_REJECTED : SQL_SAME;
            item->cause = row->reject.cause;
        } else if (t->obstacle != nullptr) {
            sql_rows_reject(item, cause_of_obstacle(t), t->obstacle);
        }
    }
}

static bool has_null_in_key(const struct sql_target *t, const struct sql_item *item)
{
    for (uint32_t k = 0; k < t->key.count; k++) {
        if (item->value[t->key.at[k]].type == DR_V_NULL) {
            return true;
        }
    }
    return false;
}

/* Sets `is_keyless` of each item. */
static void mark_keyless(struct sql_target *t)
{
    for (size_t i = 0; i < t->item_count; i++) {
        struct sql_item *item = &t->item[i];
        item->is_keyless =
            t->key.count == 0 || (item->state == SQL_TODO && has_null_in_key(t, item));
    }
}

/* Whether the server would reject each row that is there already, and that would leave no trace.
 * Call it after mark_keyless. */
static bool can_write_unseen(const struct sql_target *t)
{
    if (!t->is_key_enforced || t->fires || !t->table->is_transactional) {
        return false;
    }
    for (size_t i = 0; i < t->item_count; i++) {
        if (t->item[i].is_keyless || t->item[i].row->is_held) {
            return false;
        }
    }
    return true;
}

/* Makes the items and converts their values, which may reject some. Sets r->packet_bytes. */
static void prepare_items(struct sql_run *r)
{
    r->packet_bytes = dr_sqldb_info(r->x.db)->packet_bytes;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        make_items(r, t);
        if (t->obstacle == nullptr) {
            sql_rows_convert(r, t);
        }
    }
}

/* Links the items to their parents. Then finds those that are there already, or whose key is taken.
 * Without `must_look`, a table is skipped if the INSERT would find that out. */
static void look_all(struct sql_run *r, bool must_look)
{
    if (sql_rows_ok(r)) {
        sql_rows_link(r);
    }
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (t->obstacle != nullptr) {
            continue;
        }
        if (r->load->waits_for_writers) {
            sql_rows_await_writers(r, t);
        }
        mark_keyless(t);
        if (must_look || r->has_links || t->known->has_rows_there || !can_write_unseen(t)) {
            sql_rows_look(r, t);
        }
    }
}

/* ---- removing and mending ---- */

/* Deletes an equal row for each item that has one. */
static void remove_all(struct sql_run *r)
{
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (t->obstacle == nullptr) {
            mark_keyless(t);
            sql_rows_remove(r, t);
        }
    }
}

/* A dry run could not take back an UPDATE of a table without transactions. */
static bool can_mend(const struct sql_run *r, const struct sql_target *t)
{
    if (t->obstacle != nullptr || t->key.count == 0) {
        return false;
    }
    return t->table->is_transactional || mode_of(r) == DR_RESTORE_WRITE;
}

/* Locks the rows that mending would change, and rejects those that are under a legal hold. */
static void spare_held(struct sql_run *r, const struct sql_target *t)
{
    struct sql_list items = sql_rows_select(r, t, SQL_TODO);
    struct sql_list due = {.at = items.at}; /* filtered in place */
    sql_rows_scan(r, t, items);
    for (size_t i = 0; i < items.count; i++) {
        if (items.at[i]->differs != nullptr && !items.at[i]->row->is_new) {
            due.at[due.count++] = items.at[i];
        }
    }
    sql_rows_reject_held(r, due);
}

/* Updates the rows that differ from their items, with PostgreSQL's triggers off if possible. An
 * UPDATE may fire a trigger that changes a row which was mended before it, so there are two passes.
 * The second rejects the items that still differ. */
static void mend_all(struct sql_run *r)
{
    constexpr int PASSES = 2;
    bool mutes = false;
    if (r->x.is_pg) {
        mutes = sql_rows_can_mute(r);
    }
    sql_rows_mute(r, mutes);
    for (int pass = 1; pass <= PASSES; pass++) {
        for (struct sql_target *t = r->target; is_target(r, t); t++) {
            t->fires = true;
            if (!can_mend(r, t)) {
                continue;
            }
            if (r->loader->gate.holds != nullptr) {
                spare_held(r, t);
            }
            sql_rows_mend(r, t, pass == PASSES);
        }
    }
    sql_rows_mute(r, false);
}

/* ---- results ---- */

/* For dr_reject.key. Format 1 names no key, so today's stands in for it. */
static const char *show_key(struct sql_run *r, const struct sql_item *item)
{
    struct dr_sql_shape shape = *item->target->part->shape;
    if (shape.key.count == 0) {
        shape.key = item->target->key;
    }
    return dr_sql_row_key(&shape, item->row->value, r->load->arena);
}

/* For dr_reject.differs, in the load's arena. NULL unless the key was seen with other values. */
static const char *show_differences(const struct sql_run *r, const struct sql_item *item)
{
    const struct sql_target *t = item->target;
    if (item->cause != DR_REJECT_KEY_TAKEN || item->differs == nullptr) {
        return nullptr;
    }
    DR_AUTO(json) json_t *names = json_array();
    for (uint32_t i = 0; i < t->pair_count; i++) {
        const bool may_differ = !t->pair[i].is_compared || item->differs[i];
        if (may_differ && !t->pair[i].from->is_rowid) {
            dr_json_push(&names, json_string(t->pair[i].from->name));
        }
    }
    if (names == nullptr) {
        return nullptr;
    }
    DR_AUTO(free) char *text = dr_json_text(names);
    return text == nullptr ? nullptr : dr_arena_strdup(r->load->arena, text);
}

/* Triggers that could be off must not keep a row out. */
static bool deserves_muted_try(const struct sql_run *r, const struct sql_item *item)
{
    return r->fires_by_choice && item->target->obstacle == nullptr &&
           item->row->outcome == DR_ROW_PENDING && item->state == SQL_REJECTED &&
           item->cause != DR_REJECT_KEY_TAKEN;
}

static bool needs_muted_try(const struct sql_run *r, const struct sql_target *t)
{
    for (size_t i = 0; i < t->item_count; i++) {
        if (deserves_muted_try(r, &t->item[i])) {
            return true;
        }
    }
    return false;
}

/* Sets the reject of the item's row. `reason` and the other texts are in the load's arena. Fails
 * the run if the key cannot be written as JSON. */
static void give_reject(struct sql_run *r, const struct sql_item *item, const char *reason)
{
    struct dr_reject *reject = &item->row->reject;
    *reject = (struct dr_reject){.cause = item->cause,
                                 .key = show_key(r, item),
                                 .reason = reason,
                                 .differs = show_differences(r, item)};
    if (item->hold != nullptr) {
        reject->hold = dr_arena_strdup(r->load->arena, item->hold);
    }
    (void)sql_rows_have(r, reject->key != nullptr);
}

/* Sets the outcomes of the caller's pending rows. With `tries_again`, those that get another try
 * stay pending. So do all rows without a key, because identical ones are counted together. */
static void give_results(struct sql_run *r, const struct sql_target *t, bool tries_again)
{
    static const enum dr_sql_outcome outcomes[] = {
        [SQL_TODO] = DR_ROW_PENDING,     [SQL_HELD] = DR_ROW_PENDING,
        [SQL_WRITTEN] = DR_ROW_RESTORED, [SQL_ASSUMED] = DR_ROW_RESTORED,
        [SQL_SAME] = DR_ROW_SAME,        [SQL_REJECTED] = DR_ROW_REJECTED};
    const char *reason = nullptr; /* one copy serves neighbours with the same text */
    for (size_t i = 0; sql_rows_ok(r) && i < t->item_count; i++) {
        const struct sql_item *item = &t->item[i];
        const bool awaits_try = tries_again && (item->is_keyless || deserves_muted_try(r, item));
        if (item->row->outcome != DR_ROW_PENDING || awaits_try) {
            continue;
        }
        item->row->outcome = outcomes[item->state];
        if (item->state != SQL_REJECTED) {
            continue;
        }
        if (reason == nullptr || strcmp(reason, item->reason) != 0) {
            reason = dr_arena_strdup(r->load->arena, item->reason);
        }
        give_reject(r, item, reason);
    }
}

/* Gives the results of all targets, and notes in the restore what later loads must know of them.
 * Returns whether rows are left for a try without triggers, and then adds a warning. */
static bool finish_targets(struct sql_run *r)
{
    bool tries_again = false;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (needs_muted_try(r, t)) {
            sql_rows_warn_of_retry(r, t);
            tries_again = true;
        }
    }
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        sql_rows_add_remedies(r, sql_rows_select(r, t, SQL_REJECTED), DR_SQL_ON_INSERT);
        give_results(r, t, tries_again);
        sql_rows_note_parents(r, t);
        sql_rows_note_inserted(r, t);
    }
    return tries_again;
}

/* ---- one call ---- */

/* Does with the items what the caller has asked for. `mutes` is from decide_triggers. */
static void process_items(struct sql_run *r, enum purpose purpose, bool mutes)
{
    switch (purpose) {
    case TO_WRITE:
        look_all(r, mutes);
        if (sql_rows_ok(r)) {
            sql_rows_write_all(r, mutes);
        }
        break;
    case TO_LOOK:
        look_all(r, true);
        break;
    case TO_REMOVE:
        remove_all(r);
        break;
    case TO_MEND:
        mend_all(r);
        break;
    }
}

/* One run. Sets *tries_again_out if it has left rows pending for a try without triggers. */
static enum dr_code load_once(struct dr_sql_loader *loader, const struct dr_sql_load *load,
                              enum purpose purpose, bool *tries_again_out, struct dr_err *err)
{
    struct sql_run run;
    struct sql_run *r = &run;
    sql_rows_run_init(r, loader, load);
    sql_rows_begin_call(loader);
    r->is_writing = purpose == TO_WRITE;
    r->target = sql_rows_alloc(r, load->part_count, sizeof *r->target);

    const bool has_rows = mode_of(r) != DR_RESTORE_COMPARE;
    if (has_rows && r->is_writing) {
        sql_rows_await_other_workers(r);
    }
    const bool must_lock = has_rows && purpose != TO_LOOK;
    fit_targets(r, must_lock);
    const bool mutes = decide_triggers(r);
    *tries_again_out = false;
    if (has_rows) {
        prepare_items(r);
        process_items(r, purpose, mutes);
        *tries_again_out = finish_targets(r);
    }
    return sql_rows_run_fini(r, err);
}

/* If triggers that fired by choice have kept rows out, those get a second run without them. In that
 * run no trigger fires by choice, so there is no third. */
static enum dr_code run_load(struct dr_sql_loader *loader, const struct dr_sql_load *load,
                             enum purpose purpose, struct dr_err *err)
{
    bool tries_again = false;
    DR_TRY(load_once(loader, load, purpose, &tries_again, err));
    if (!tries_again) {
        return DR_OK;
    }
    struct dr_sql_load muted = *load;
    muted.skips_counterparts = true;
    return load_once(loader, &muted, purpose, &tries_again, err);
}

enum dr_code dr_sql_load(struct dr_sql_loader *loader, const struct dr_sql_load *load,
                         struct dr_err *err)
{
    struct dr_sql_load own = *load;
    const bool is_dry_run = load->restore != nullptr && load->restore->mode == DR_RESTORE_DRY_RUN;
    if (is_dry_run && loader->has_untried_rows) { /* they may be the parents of these */
        own.expects_parents = true;
    }
    return run_load(loader, &own, TO_WRITE, err);
}

enum dr_code dr_sql_look(struct dr_sql_loader *loader, const struct dr_sql_load *load,
                         struct dr_err *err)
{
    return run_load(loader, load, TO_LOOK, err);
}

enum dr_code dr_sql_mend(struct dr_sql_loader *loader, const struct dr_sql_load *load,
                         struct dr_err *err)
{
    return run_load(loader, load, TO_MEND, err);
}

enum dr_code dr_sql_unload(struct dr_sql_loader *loader, const struct dr_sql_load *load,
                           struct dr_err *err)
{
    return run_load(loader, load, TO_REMOVE, err);
}
