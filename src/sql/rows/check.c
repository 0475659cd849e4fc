/* SPDX-License-Identifier: Apache-2.0 */
/* Compares items with the table: before they are written, and afterwards. */
#include "sql/rows/rows_private.h"
#include "sql/text/sqltext.h"

static const char key_taken[] = "another row has its key";

/* Whether other rows may have the key of an item. */
static bool shares_keys(const struct sql_run *r, const struct sql_target *t)
{
    return r->load->is_history && !t->is_key_enforced;
}

/* ---- before ---- */

static int find_rowid(const struct sql_target *t)
{
    const struct dr_sql_column *last = &t->table->column[t->table->column_count - 1];
    return last->is_rowid ? sql_rows_pair_of(t, last) : -1;
}

/* Once columns are left out, an equal row may be another row that differed only in those. */
static void note_present(struct sql_item *item)
{
    if (item->target->has_dropped) {
        sql_rows_reject(item, DR_REJECT_KEY_TAKEN,
                        "the table has no key, and has a row that equals this one in the columns "
                        "that are left; it may be this row or another one");
    } else {
        item->state = SQL_SAME;
    }
}

/* Sets the rows' `copies`, and settles as many of the identical items as the table already has.
 * `first` leads their list. */
static void count_twins(struct sql_run *r, struct sql_item *first)
{
    int rowid = find_rowid(first->target);
    int64_t copies = first->found;
    int64_t present = copies;
    int64_t twins = 0;
    for (struct sql_item *item = first; item != nullptr; item = item->next) {
        item->row->copies = copies;
        twins = item->row->twins > twins ? item->row->twins : twins;
        if (item->row->twins == DR_TWINS_UNKNOWN && rowid >= 0 && present > 0) {
            sql_rows_scan_rowid(r, item, (uint32_t)rowid);
            item->state = item->found > 0 ? SQL_SAME : item->state;
            present -= item->found;
        }
    }
    present = present > twins ? present - twins : 0;
    for (struct sql_item *item = first; item != nullptr && present > 0; item = item->next) {
        bool is_rowid_free =
            item->row->twins == DR_TWINS_UNKNOWN && rowid >= 0 && item->differs == nullptr;
        if (item->state == SQL_TODO && !is_rowid_free) {
            note_present(item);
            present--;
        }
    }
}

/* A row with a key can stand for only one of several archived rows that are equal now. The first
 * item of a key remembers that the row has been counted. */
static bool claim_row(struct sql_item *item)
{
    int64_t twins = item->row->twins;
    bool is_claimed = item->first->is_claimed || (twins > 0 && twins != DR_TWINS_ABSENT);
    item->first->is_claimed = true;
    return !item->target->may_collide || !is_claimed;
}

/* Whether the row with the item's key differs only by what the server has done to it in the undo of
 * an earlier update. */
static bool is_further_back(struct sql_run *r, struct sql_item *item)
{
    const struct sql_target *t = item->target;
    if (item->differs == nullptr || !sql_rows_may_be_further_back(r, item)) {
        return false;
    }
    for (uint32_t i = 0; i < t->pair_count; i++) {
        const struct dr_sql_column *c = t->pair[i].to;
        if (item->differs[i] && !c->is_generated && !c->is_stamped &&
            !sql_rows_is_moved_by_update(r, t, c)) {
            return false;
        }
    }
    return true;
}

static bool is_there(struct sql_run *r, struct sql_item *item)
{
    return item->found > 0 || sql_rows_is_only_touched(r, item) || is_further_back(r, item);
}

void sql_rows_look(struct sql_run *r, struct sql_target *t)
{
    struct sql_list items = sql_rows_select(r, t, SQL_TODO);
    bool checks_itself = r->checks_itself;
    r->checks_itself = false;
    r->accepts_earlier = true;
    sql_rows_scan(r, t, items);
    r->accepts_earlier = false;
    r->checks_itself = checks_itself;
    t->is_looked_at = true;
    t->known->has_rows_there = false;
    for (size_t i = 0; sql_rows_ok(r) && i < items.count; i++) {
        struct sql_item *item = items.at[i];
        if (item->is_keyless) {
            if (item->first == item) {
                count_twins(r, item);
            }
        } else if (is_there(r, item) && claim_row(item)) {
            item->state = SQL_SAME;
        } else if (item->found > 0 || (item->differs != nullptr && !shares_keys(r, t))) {
            sql_rows_reject(item, DR_REJECT_KEY_TAKEN, key_taken);
        }
    }
    for (size_t i = 0; i < items.count; i++) {
        struct sql_item *item = items.at[i];
        t->known->has_rows_there = t->known->has_rows_there || item->state != SQL_TODO;
        item->state = item->state == SQL_TODO && item->row->is_held ? SQL_HELD : item->state;
    }
}

/* After a refusal for a duplicate that is not the key: whether it can only have arisen in a table
 * into which a trigger inserts. Only some servers name the index as the catalog does. */
static bool is_duplicate_elsewhere(struct sql_run *r, const struct sql_target *t, const char *name)
{
    const struct dr_sql_table *table = t->table;
    const bool is_named =
        name[0] != '\0' && !table->is_partitioned && table->dialect != DR_SQL_SQLITE;
    for (const struct dr_sql_index *x = table->index; x < table->index + table->index_count; x++) {
        if (x->is_unique && !x->is_primary && (!is_named || dr_sql_has_name(name, x->name))) {
            return false;
        }
    }
    return t->fires &&
           sql_rows_does(&sql_rows_read_triggers(r, t->known)->insert, SQL_INSERTS, nullptr);
}

/* The row may have come a moment ago, or its key may be equal only by the collation. */
void sql_rows_explain_duplicate(struct sql_run *r, struct sql_item *item)
{
    if (item->is_keyless) {
        return;
    }
    const struct dr_sqldb_refusal refusal = r->x.refusal;
    sql_rows_scan(r, item->target, (struct sql_list){&item, 1});
    if (item->found > 0 && !item->target->may_collide) {
        item->state = SQL_SAME;
    } else if (r->rows_seen > 0 && !shares_keys(r, item->target)) {
        sql_rows_reject(item, DR_REJECT_KEY_TAKEN, key_taken);
    } else if (r->rows_seen == 0 && is_duplicate_elsewhere(r, item->target, refusal.name)) {
        sql_rows_reject(item, DR_REJECT_REFUSED,
                        dr_sql_format(&r->x,
                                      "a trigger inserts a duplicate into another table (%s)",
                                      refusal.name));
        item->blames_trigger = true;
    }
}

/* ---- afterwards ---- */

/* The first pair that differs. One that no UPDATE could put right is preferred. */
static const struct sql_pair *find_culprit(const struct sql_item *item, bool *can_repair_out)
{
    const struct sql_target *t = item->target;
    const struct sql_pair *culprit = nullptr;
    for (uint32_t i = 0; i < t->pair_count; i++) {
        const struct sql_pair *p = &t->pair[i];
        if (item->differs[i] && p->is_written) {
            /* MariaDB hides triggers from a login without the privilege for them. */
            bool may_fire = t->fires || (t->table->dialect == DR_SQL_MARIADB && !p->is_retyped);
            if (!may_fire || p->feeds != nullptr) {
                *can_repair_out = false;
                return p;
            }
            *can_repair_out = true;
            culprit = culprit == nullptr || !culprit->is_written ? p : culprit;
        } else if (item->differs[i] && culprit == nullptr) {
            *can_repair_out = false;
            culprit = p;
        }
    }
    return culprit;
}

/* Updates the row to the item's values, and then sets r->has_repaired. Without the privilege, or if
 * the server refuses the UPDATE, the row just stays different. */
static void repair(struct sql_run *r, struct sql_item *item, const char *zone)
{
    const struct sql_target *t = item->target;
    const char *comma = "";
    sql_rows_try(r);
    (void)sql_rows_enter_zone(r, zone, (struct sql_list){&item, 1}, &t->key);
    dr_str_addf(&r->x.text, "UPDATE %s%s SET ", r->x.dialect == DR_SQL_SQLITE ? "OR ABORT " : "",
                t->from);
    for (uint32_t i = 0; i < t->pair_count; i++) {
        const struct sql_pair *p = &t->pair[i];
        if (p->is_written && (item->differs[i] || p->to->is_stamped)) {
            dr_str_addf(&r->x.text, "%s%s = ", comma, p->to->quoted);
            sql_rows_add_cell(r, item, i);
            comma = ", ";
        }
    }
    dr_str_add(&r->x.text, " WHERE ");
    sql_rows_add_key_match(r, item);
    dr_sql_send(&r->x, nullptr, nullptr);
    uint64_t changed = r->x.count;
    sql_rows_use_zone(r, false);
    bool is_denied = r->x.rc == DR_DENIED || r->x.rc == DR_INPUT; /* or an identity column */
    r->x.rc = is_denied ? DR_OK : r->x.rc;
    if (sql_rows_end_try(r, !is_denied && changed == 1) && !is_denied) {
        r->has_repaired = true;
    }
}

/* True if it tried to repair any. On SQLite it may leave triggers off. */
static bool repair_all(struct sql_run *r, struct sql_list items, const char *zone)
{
    bool has_tried = false;
    for (size_t i = 0; sql_rows_ok(r) && i < items.count; i++) {
        struct sql_item *item = items.at[i];
        bool can_repair = false;
        if (item->found == 0 && item->differs != nullptr &&
            find_culprit(item, &can_repair) != nullptr && can_repair) {
            if (r->x.dialect == DR_SQL_SQLITE) {
                sql_rows_mute(r, item->target->table->firm_triggers == nullptr);
            }
            repair(r, item, zone);
            has_tried = true;
        }
    }
    return has_tried;
}

/* MariaDB can be given a time in the hour that occurs twice only in UTC. */
void sql_rows_scan_and_repair(struct sql_run *r, const struct sql_target *t, struct sql_list items)
{
    sql_rows_scan(r, t, items);
    const char *zone = sql_rows_zone_of(r, t);
    if (zone != nullptr && repair_all(r, items, zone)) {
        sql_rows_scan(r, t, items);
    }
    if (!shares_keys(r, t) && repair_all(r, items, nullptr)) {
        sql_rows_scan(r, t, items);
    }
}

void sql_rows_mend(struct sql_run *r, const struct sql_target *t, bool is_last_try)
{
    const struct sql_list items = sql_rows_select(r, t, SQL_TODO);
    sql_rows_scan_and_repair(r, t, items);
    for (size_t i = 0; is_last_try && sql_rows_ok(r) && i < items.count; i++) {
        struct sql_item *item = items.at[i];
        bool can_repair = false;
        const struct sql_pair *p = item->found == 0 && item->differs != nullptr
                                       ? find_culprit(item, &can_repair)
                                       : nullptr;
        if (p != nullptr) {
            sql_rows_reject(item, DR_REJECT_TRIGGERED,
                            dr_sql_format(&r->x,
                                          "it is in the table, but a trigger has changed %s, and "
                                          "the old value cannot be set again",
                                          p->to->name));
        }
    }
}

/* The row was not found, so something has changed its identity, or has dropped or hidden it. */
static void reject_unseen(struct sql_run *r, struct sql_item *item)
{
    const struct sql_target *t = item->target;
    const struct dr_sql_columns *identity = item->is_keyless ? &t->compared : &t->key;
    const struct sql_pair *untyped = nullptr;
    for (uint32_t k = 0; k < identity->count; k++) {
        const struct sql_pair *p = &t->pair[identity->at[k]];
        if (p->is_loose && p->is_retyped) {
            sql_rows_reject_altered(r, item, p);
            return;
        }
        untyped = p->is_loose ? p : untyped;
    }
    sql_rows_reject(item, DR_REJECT_ALTERED,
                    t->table->has_row_security && !t->fires
                        ? "row security hides it from this login, so it cannot be checked"
                    : untyped != nullptr && !t->fires
                        ? "the server would store other values; if a column was retyped, accept "
                          "that with --convert-column COLUMN"
                        : "a trigger or rule changes it, drops it, or sends it elsewhere");
    item->blames_trigger = t->fires;
}

static void reject_violation(struct sql_run *r, struct sql_item *item)
{
    const struct dr_sql_table *t = item->target->table;
    bool is_unique = item->violation < 0;
    r->x.refusal.kind = is_unique ? DR_REFUSAL_UNIQUE : DR_REFUSAL_PARENT;
    dr_copy_text(r->x.refusal.name, sizeof r->x.refusal.name,
                 is_unique ? t->unique[-item->violation - 1].name
                           : t->foreign_key[item->violation - 1].name);
    sql_rows_reject_refused(r, item);
}

/* Identical items share what the scan found beyond the copies from before. Each call uses one
 * up. */
static bool is_back(struct sql_item *item)
{
    return item->is_keyless ? item->first->found-- > item->row->copies : item->found > 0;
}

size_t sql_rows_verify(struct sql_run *r, struct sql_target *t)
{
    if (!t->needs_reading) {
        return 0;
    }
    struct sql_list items = sql_rows_select(r, t, SQL_WRITTEN);
    size_t rejected = 0;
    sql_rows_scan_and_repair(r, t, items);
    for (size_t i = 0; sql_rows_ok(r) && i < items.count; i++) {
        struct sql_item *item = items.at[i];
        bool can_repair = false;
        if (is_back(item)) {
            if (item->violation != 0) {
                reject_violation(r, item);
            }
        } else if (item->differs == nullptr) {
            reject_unseen(r, item);
        } else {
            sql_rows_reject_altered(r, item, find_culprit(item, &can_repair));
            if (!t->table->is_transactional && t->is_key_enforced) {
                dr_str_addf(&r->x.text, "DELETE FROM %s WHERE ", t->from);
                sql_rows_add_key_match(r, item);
                dr_sql_send(&r->x, nullptr, nullptr);
            }
        }
    }
    for (uint32_t i = 0; items.count > 0 && i < t->table->foreign_key_count; i++) {
        sql_rows_reject_orphans(r, t, &t->table->foreign_key[i], items);
    }
    for (size_t i = 0; i < items.count; i++) {
        rejected += items.at[i]->state != SQL_WRITTEN;
    }
    return rejected;
}
