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
 * second where the server can only store what it was sent. */
#include <string.h>

#include "base/json_build.h"
#include "sql/rows/rows_private.h"

enum { RETRIES_MAX = 8 };

enum purpose { TO_WRITE, TO_LOOK, TO_REMOVE, TO_MEND };

/* False at the end of the targets, and after a failure. */
static bool is_target(const struct sql_run *r, const struct sql_target *t)
{
    return sql_rows_ok(r) && t < r->target + r->load->part_count;
}

static enum dr_restore_mode mode_of(const struct sql_run *r)
{
    return r->load->restore == NULL ? DR_RESTORE_WRITE : r->load->restore->mode;
}

/* ---- preparing ---- */

/* Returns whether the INSERT triggers should fire, to make up for those of the purge. */
static bool study_triggers(struct sql_run *r, struct sql_target *t)
{
    const struct sql_triggers *all = sql_rows_read_triggers(r, t->known);
    sql_rows_find_relatives(r, t);
    sql_rows_report_effects(r, t, &all->delete, &all->insert, t->table->name);
    return !r->load->skips_counterparts && sql_rows_has_counterpart(all, t);
}

/* PostgreSQL has one switch for the triggers of all tables and for its own checks. Returns whether
 * that is used. Sets the targets' `fires` and `switches`. */
static bool decide_triggers(struct sql_run *r)
{
    bool has_triggers = false;
    bool can_check_itself = true;
    bool needs_triggers = false;
    bool has_counterpart = false;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (r->is_writing && !r->load->is_history && t->obstacle == NULL &&
            t->table->trigger_count > 0) {
            has_counterpart |= study_triggers(r, t);
        }
        has_triggers = has_triggers || (t->table != NULL && t->table->triggers != NULL);
        can_check_itself &= t->table == NULL || t->table->can_check_itself;
        needs_triggers |= t->table != NULL && t->needs_triggers;
    }
    const bool may_mute = can_check_itself && !needs_triggers && !r->load->is_history;
    bool mutes = has_triggers && may_mute && sql_rows_can_mute(r);
    const bool may_disable = !mutes && r->is_writing && !r->load->is_history && !needs_triggers;
    r->fires_by_choice = mutes && has_counterpart;
    mutes = mutes && !has_counterpart;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (t->table == NULL) {
            continue;
        }
        if (may_disable && sql_rows_may_disable(r, t, DR_SQL_ON_INSERT) && has_counterpart) {
            t->disabled = SQL_DISABLE_NON_WRITERS;
            r->fires_by_choice = true;
        }
        const bool is_any_off = mutes || t->switches.count > 0;
        const char *firing = is_any_off ? sql_rows_name_firing(r, t) : t->table->triggers;
        const struct dr_difference d = {
            .kind = DR_TABLE_TRIGGERS, .table = t->shown, .to = firing, .is_settled = true};
        t->fires = firing != NULL;
        if (t->fires && sql_rows_ok(r)) {
            r->x.rc = dr_restore_differ(r->load->restore, &d, &r->err);
        }
    }
    return mutes && r->x.is_pg;
}

static void make_items(struct sql_run *r, struct sql_target *t)
{
    t->item = sql_rows_alloc(r, t->part->row_count, sizeof *t->item);
    t->item_count = t->item == NULL ? 0 : t->part->row_count;
    for (size_t i = 0; i < t->item_count; i++) {
        struct dr_sql_row *row = &t->part->row[i];
        struct sql_item *item = &t->item[i];
        *item = (struct sql_item){.row = row, .target = t, .value = row->value};
        if (row->outcome != DR_ROW_PENDING) {
            item->state = row->outcome == DR_ROW_REJECTED ? SQL_REJECTED : SQL_SAME;
            item->cause = row->reject.cause;
        } else if (t->obstacle != NULL) {
            sql_rows_reject(item,
                            t->table == NULL ? DR_REJECT_TABLE_MISSING : DR_REJECT_COLUMNS_CHANGED,
                            t->obstacle);
        }
    }
}

/* Returns whether the rows can be written without looking first. */
static bool find_keyless(struct sql_target *t)
{
    bool is_plain = t->is_key_enforced && !t->fires && t->table->is_transactional;
    for (size_t i = 0; i < t->item_count; i++) {
        struct sql_item *item = &t->item[i];
        item->is_keyless = t->key.count == 0;
        for (uint32_t k = 0; item->state == SQL_TODO && k < t->key.count; k++) {
            item->is_keyless = item->is_keyless || item->value[t->key.at[k]].type == DR_V_NULL;
        }
        is_plain = is_plain && !item->is_keyless && !item->row->is_held;
    }
    return is_plain;
}

static bool is_certain_pair(const struct sql_run *r, const struct sql_target *t, uint32_t pair)
{
    bool is_sure = sql_rows_is_plain_pair(r, &t->pair[pair]);
    for (const struct sql_item *item = t->item; is_sure && item < t->item + t->item_count; item++) {
        is_sure =
            item->state != SQL_TODO || !sql_rows_may_replace(r, &t->pair[pair], &item->value[pair]);
    }
    return is_sure;
}

/* The server reads its own output back exactly, and nothing else can touch the row. */
static bool is_certain(struct sql_run *r, const struct sql_target *t)
{
    bool is_sure = !r->checks_itself && (r->x.is_pg || sql_rows_zone_of(r, t) == NULL);
    for (struct sql_target *other = r->target; is_target(r, other); other++) {
        is_sure = is_sure && !other->fires && other->switches.count == 0;
    }
    for (uint32_t k = 0; is_sure && k < t->compared.count; k++) {
        is_sure = is_certain_pair(r, t, t->compared.at[k]);
    }
    return is_sure && sql_rows_is_plain_table(r, t, DR_SQL_ON_INSERT, t->item_count);
}

static void prepare_items(struct sql_run *r)
{
    r->packet_bytes = dr_sqldb_info(r->x.db)->packet_bytes;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        make_items(r, t);
        if (t->obstacle == NULL) {
            sql_rows_convert(r, t);
        }
    }
}

static void look_all(struct sql_run *r, bool must_look)
{
    if (sql_rows_ok(r)) {
        sql_rows_link(r);
    }
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (t->obstacle == NULL && r->load->waits_for_writers) {
            sql_rows_await_writers(r, t);
        }
        if (t->obstacle == NULL &&
            (!find_keyless(t) || must_look || r->has_links || t->known->has_rows_there)) {
            sql_rows_look(r, t);
        }
    }
}

/* With the server's checks off, only a lock keeps others from writing the same unique values. */
static void prepare_constraints(struct sql_run *r, bool mutes)
{
    bool has_deferrable = false;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        bool must_lock = false;
        for (uint32_t i = 0; t->obstacle == NULL && mutes && i < t->table->unique_count; i++) {
            must_lock = must_lock || t->table->unique[i].is_deferrable;
        }
        if (must_lock) {
            dr_str_addf(&r->x.text, "LOCK TABLE %s IN SHARE ROW EXCLUSIVE MODE", t->from);
            dr_sql_send(&r->x, NULL, NULL);
        }
        has_deferrable =
            has_deferrable || (t->obstacle == NULL &&
                               (t->table->has_deferrable ||
                                (t->table->has_deferrable_trigger && !r->load->follows_parents)));
    }
    if (has_deferrable) {
        dr_sql_command(&r->x, "SET CONSTRAINTS ALL IMMEDIATE");
    }
    if (mutes) {
        sql_rows_mute(r, true);
    }
}

/* ---- writing ---- */

/* Gives the provisional rejects another try. Returns how many they are. */
static size_t reopen(struct sql_list items)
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

static void take_back(struct sql_run *r, struct sql_list items)
{
    dr_sql_command(&r->x, "ROLLBACK TO SAVEPOINT drover_load");
    for (size_t i = 0; i < items.count; i++) {
        items.at[i]->state = items.at[i]->state == SQL_WRITTEN ? SQL_TODO : items.at[i]->state;
    }
}

static size_t verify_all(struct sql_run *r, bool is_transactional)
{
    size_t rejected = 0;
    r->has_repaired = false;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (t->obstacle == NULL && t->table->is_transactional == is_transactional) {
            rejected += sql_rows_verify(r, t);
        }
    }
    return rejected;
}

/* Every turn but a limited number of retries rejects a row for good, so this ends. A refusal may
 * have been due to a row that was repaired since, or to a parent that came later because only the
 * server's collation knows it as the parent. */
static void write_checked(struct sql_run *r, struct sql_list items)
{
    const struct sql_target *t = r->target;
    if (r->load->part_count == 1 && !t->needs_reading && !t->table->is_partitioned &&
        !r->has_links && !r->has_text_links) {
        (void)sql_rows_sweep(r, items); /* nothing can be wrong with a row that the server takes */
        return;
    }
    dr_sql_command(&r->x, "SAVEPOINT drover_load");
    for (unsigned retries = 0; sql_rows_ok(r);) {
        size_t written = sql_rows_sweep(r, items);
        if (sql_rows_inherit(r, items)) {
            take_back(r, items);
        } else if (verify_all(r, true) > 0) {
            take_back(r, items);
            (void)reopen(items);
        } else if (written == 0 || !(r->has_repaired || r->has_text_links) ||
                   retries++ == RETRIES_MAX || reopen(items) == 0) {
            break;
        }
    }
    if (r->x.dialect != DR_SQL_MARIADB) {
        dr_sql_command(&r->x, "RELEASE SAVEPOINT drover_load");
    }
}

static void write_for_good(struct sql_run *r, struct sql_list items)
{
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

static void switch_all_triggers(struct sql_run *r, bool is_on)
{
    for (const struct sql_target *t = r->target; is_target(r, t); t++) {
        sql_rows_switch_triggers(r, t, is_on);
    }
}

/* In a dry run, the rows that must not be tried count as restored. */
static void assume_untried(struct sql_run *r)
{
    bool may_try = true;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        may_try &= t->obstacle != NULL || sql_rows_may_try(r, t, DR_SQL_ON_INSERT);
    }
    for (struct sql_target *t = r->target; !may_try && is_target(r, t); t++) {
        const struct sql_list items = sql_rows_select(r, t, SQL_TODO);
        for (size_t i = 0; i < items.count; i++) {
            items.at[i]->state = SQL_ASSUMED;
            r->loader->has_untried_rows = true;
        }
    }
}

static void write_all(struct sql_run *r, bool mutes)
{
    const bool is_dry_run = mode_of(r) == DR_RESTORE_DRY_RUN;
    if (is_dry_run) {
        assume_untried(r);
    }
    struct sql_list items = sql_rows_order(r, true);
    if (items.count > 0) {
        struct sql_watch *relatives = sql_rows_watch_relatives(r);
        bool expects_parents = r->load->expects_parents;
        for (const struct sql_target *t = r->target; is_target(r, t); t++) {
            expects_parents |= dr_sql_lacks_parents(r->load->restore, t->table);
        }
        r->checks_itself =
            mutes || (r->x.dialect == DR_SQL_MARIADB && (r->has_rings || expects_parents));
        prepare_constraints(r, mutes);
        for (struct sql_target *t = r->target; is_target(r, t); t++) {
            t->needs_reading = t->obstacle == NULL && !is_certain(r, t);
        }
        switch_all_triggers(r, false);
        write_checked(r, items);
        switch_all_triggers(r, true);
        sql_rows_repair_relatives(r, relatives);
        sql_rows_mute(r, false);
        for (struct sql_target *t = r->target; is_dry_run && is_target(r, t); t++) {
            sql_rows_tell_used_numbers(r, t);
        }
    }
    bool has_others = false;
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (t->obstacle == NULL && !t->table->is_transactional) {
            has_others = true;
            t->needs_reading = true;
        }
    }
    if (has_others) {
        write_for_good(r, sql_rows_order(r, false));
    }
    const bool is_lasting = r->load->restore != NULL && mode_of(r) == DR_RESTORE_WRITE &&
                            !r->load->is_rehearsal && !r->load->is_history;
    for (struct sql_target *t = r->target; is_lasting && is_target(r, t); t++) {
        sql_rows_advance_sequences(r, t);
    }
}

static void remove_all(struct sql_run *r)
{
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        if (t->obstacle == NULL) {
            (void)find_keyless(t);
            sql_rows_remove(r, t);
        }
    }
}

static bool can_mend(const struct sql_run *r, const struct sql_target *t)
{
    return t->obstacle == NULL && t->key.count > 0 &&
           (t->table->is_transactional || mode_of(r) == DR_RESTORE_WRITE);
}

/* Rejects the held rows that mending would change. */
static void spare_held(struct sql_run *r, const struct sql_target *t)
{
    struct sql_list items = sql_rows_select(r, t, SQL_TODO);
    struct sql_list due = {items.at, 0};
    sql_rows_scan(r, t, items);
    for (size_t i = 0; i < items.count; i++) {
        if (items.at[i]->differs != NULL && !items.at[i]->row->is_new) {
            due.at[due.count++] = items.at[i];
        }
    }
    sql_rows_reject_held(r, due);
}

/* An UPDATE may fire a trigger that changes a row which was mended before it. */
static void mend_all(struct sql_run *r)
{
    sql_rows_mute(r, r->x.is_pg && sql_rows_can_mute(r));
    for (int pass = 0; pass < 2; pass++) {
        for (struct sql_target *t = r->target; is_target(r, t); t++) {
            t->fires = true;
            if (can_mend(r, t) && r->loader->gate.holds != NULL) {
                spare_held(r, t);
            }
            if (can_mend(r, t)) {
                sql_rows_mend(r, t, pass > 0);
            }
        }
    }
    sql_rows_mute(r, false);
}

/* ---- results ---- */

/* Format 1 names no key, so today's stands in for it. */
static const char *show_key(struct sql_run *r, const struct sql_item *item)
{
    struct dr_sql_shape shape = *item->target->part->shape;
    shape.key = shape.key.count > 0 ? shape.key : item->target->key;
    return dr_sql_row_key(&shape, item->row->value, r->load->arena);
}

static const char *show_differences(const struct sql_run *r, const struct sql_item *item)
{
    const struct sql_target *t = item->target;
    if (item->cause != DR_REJECT_KEY_TAKEN || item->differs == NULL) {
        return NULL;
    }
    DR_AUTO(json) json_t *names = json_array();
    for (uint32_t i = 0; i < t->pair_count; i++) {
        if (!t->pair[i].from->is_rowid && (!t->pair[i].is_compared || item->differs[i])) {
            dr_json_push(&names, json_string(t->pair[i].from->name));
        }
    }
    DR_AUTO(free) char *text = names == NULL ? NULL : dr_json_text(names);
    return text == NULL ? NULL : dr_arena_strdup(r->load->arena, text);
}

/* Triggers that could be off must not keep a row out. */
static bool deserves_muted_try(const struct sql_run *r, const struct sql_item *item)
{
    return r->fires_by_choice && item->row->outcome == DR_ROW_PENDING &&
           item->state == SQL_REJECTED && item->cause != DR_REJECT_KEY_TAKEN;
}

static bool needs_muted_try(struct sql_run *r, const struct sql_target *t)
{
    bool needs = false;
    for (size_t i = 0; i < t->item_count; i++) {
        needs |= deserves_muted_try(r, &t->item[i]);
    }
    if (needs) {
        sql_rows_warn_of_retry(r, t);
    }
    return needs;
}

/* Identical rows without a key are counted together, so all of them stay pending for a try. */
static void give_results(struct sql_run *r, const struct sql_target *t, bool tries_again)
{
    static const enum dr_sql_outcome outcomes[] = {
        [SQL_TODO] = DR_ROW_PENDING,     [SQL_HELD] = DR_ROW_PENDING,
        [SQL_WRITTEN] = DR_ROW_RESTORED, [SQL_ASSUMED] = DR_ROW_RESTORED,
        [SQL_SAME] = DR_ROW_SAME,        [SQL_REJECTED] = DR_ROW_REJECTED};
    const char *reason = NULL;
    for (size_t i = 0; sql_rows_ok(r) && i < t->item_count; i++) {
        const struct sql_item *item = &t->item[i];
        struct dr_sql_row *row = item->row;
        if (row->outcome != DR_ROW_PENDING ||
            (tries_again && (item->is_keyless || deserves_muted_try(r, item)))) {
            continue;
        }
        row->outcome = outcomes[item->state];
        if (item->state == SQL_REJECTED) {
            if (reason == NULL || strcmp(reason, item->reason) != 0) {
                reason = dr_arena_strdup(r->load->arena, item->reason);
            }
            row->reject = (struct dr_reject){item->cause, show_key(r, item), reason,
                                             show_differences(r, item), NULL};
            if (item->hold != NULL) {
                row->reject.hold = dr_arena_strdup(r->load->arena, item->hold);
            }
            (void)sql_rows_have(r, row->reject.key != NULL);
        }
    }
}

/* The position of the column; shape->column_count if there is none. */
static uint32_t find_column(const struct dr_sql_shape *shape, const json_t *name)
{
    uint32_t i = 0;
    while (i < shape->column_count && strcmp(shape->column[i].name, json_string_value(name)) != 0) {
        i++;
    }
    return i;
}

static void clear_mention(const struct dr_sql_part *part, const json_t *mention)
{
    const json_t *columns = json_object_get(mention, "columns");
    const json_t *clears = json_object_get(mention, "clears");
    const uint32_t count = part->shape->column_count;
    DR_AUTO(str) struct dr_str id = {0};
    for (size_t n = 0; n < part->row_count; n++) {
        struct dr_value *value = (struct dr_value *)part->row[n].value;
        dr_str_clear(&id);
        for (size_t i = 0; value != NULL && i < json_array_size(columns); i++) {
            const uint32_t at = find_column(part->shape, json_array_get(columns, i));
            dr_values_encode(value + at, at < count, &id);
        }
        const bool is_named = value != NULL && json_object_getn(json_object_get(mention, "values"),
                                                                dr_str_text(&id), id.len) != NULL;
        for (size_t i = 0; is_named && i < json_array_size(clears); i++) {
            const uint32_t at = find_column(part->shape, json_array_get(clears, i));
            if (at < count) {
                value[at] = (struct dr_value){.type = DR_V_NULL};
            }
        }
    }
}

void dr_sql_clear_mentions(const struct dr_sql_part *part, const struct dr_restore *restore)
{
    json_t *mentions = restore != NULL ? restore->mentions : NULL;
    DR_JSON_MEMBERS (name, mention, mentions) {
        const char *name_there = dr_json_get_text(mention, "into");
        if (strcmp(dr_json_get_string(mention, "table"), part->shape->table) == 0 ||
            (name_there != NULL && strcmp(name_there, part->shape->table) == 0)) {
            clear_mention(part, mention);
        }
    }
}

static enum dr_code run_load(struct dr_sql_loader *loader, const struct dr_sql_load *load,
                             enum purpose purpose, struct dr_err *err)
{
    const bool is_writing = purpose == TO_WRITE;
    struct sql_run run;
    struct sql_run *r = &run;
    sql_rows_run_init(r, loader, load);
    sql_rows_begin_call(loader);
    r->is_writing = is_writing;
    bool has_rows = mode_of(r) != DR_RESTORE_COMPARE;
    r->target = sql_rows_alloc(r, load->part_count, sizeof *r->target);
    if (has_rows && is_writing) {
        sql_rows_await_other_workers(r);
    }
    for (struct sql_target *t = r->target; is_target(r, t); t++) {
        t->part = &load->part[t - r->target];
        dr_sql_clear_mentions(t->part, load->restore);
        sql_rows_fit(r, t, has_rows && purpose != TO_LOOK);
        if (!is_writing && t->compared.count > 0) {
            t->obstacle = NULL;
            t->has_dropped = false;
        }
    }
    bool mutes = decide_triggers(r);
    bool tries_again = false;
    if (has_rows) {
        prepare_items(r);
        if (purpose == TO_REMOVE) {
            remove_all(r);
        } else if (purpose == TO_MEND) {
            mend_all(r);
        } else {
            look_all(r, mutes || !is_writing);
        }
        if (is_writing && sql_rows_ok(r)) {
            write_all(r, mutes);
        }
        for (struct sql_target *t = r->target; is_target(r, t); t++) {
            tries_again |= needs_muted_try(r, t);
        }
        for (struct sql_target *t = r->target; is_target(r, t); t++) {
            sql_rows_add_remedies(r, sql_rows_select(r, t, SQL_REJECTED), DR_SQL_ON_INSERT);
            give_results(r, t, tries_again);
            sql_rows_note_parents(r, t);
            sql_rows_note_inserted(r, t);
        }
    }
    struct dr_sql_load muted = *load;
    muted.skips_counterparts = true;
    DR_TRY(sql_rows_run_fini(r, err));
    return tries_again ? run_load(loader, &muted, purpose, err) : DR_OK;
}

enum dr_code dr_sql_load(struct dr_sql_loader *loader, const struct dr_sql_load *load,
                         struct dr_err *err)
{
    struct dr_sql_load own = *load;
    if (loader->has_untried_rows && load->restore != NULL &&
        load->restore->mode == DR_RESTORE_DRY_RUN) {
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
