/* SPDX-License-Identifier: Apache-2.0 */
/* Undoes SET NULL and SET DEFAULT, and reads the result back. Only a column that still has the
 * value from the purge is changed.
 *
 * A row may have been reset first and deleted later. Once it is back with its reference, it differs
 * from its archived copy, and must not be taken for another row. */
#include "jobs/sql/family/restore_private.h"

constexpr int ROWS_PER_STATEMENT = 200;

struct undoing {
    struct family_restorer *restorer;
    struct family_db *db;
    const struct family_section *section;
    struct dr_sql_location location;
    const json_t *reset;
    struct dr_sql_held held;
};

/* A table that inherits may have rows with the same keys. */
static const char *own_rows(const struct undoing *u)
{
    return dr_sql_format(&u->db->x, "%s%s", dr_sql_table_only(u->location.table),
                         u->location.table->quoted);
}

static bool is_reset(const struct undoing *u, uint32_t k)
{
    return json_object_get(u->reset, u->section->shape.column[k].name) != nullptr;
}

static void add_equal(const struct undoing *u, uint32_t k, const struct dr_sql_row *row,
                      const char *operator, struct dr_str *sql)
{
    dr_str_addf(sql, "%s %s ", u->location.column[k]->quoted, operator);
    dr_sql_table_add_literal(u->location.table, u->location.column[k], &row->value[k], sql);
}

/* Only SQLite has changed rows without a key. VACUUM renumbers them, so the rowid is not enough. */
static void add_keyless(const struct undoing *u, const struct dr_sql_row *row, bool has_rowid,
                        struct dr_str *sql)
{
    dr_str_add(sql, "1 = 1");
    for (uint32_t k = 0; k < u->section->shape.column_count; k++) {
        if (u->location.column[k] != nullptr && !is_reset(u, k) &&
            (has_rowid || !u->section->shape.column[k].is_rowid)) {
            dr_str_add(sql, " AND ");
            add_equal(u, k, row, "IS", sql);
        }
    }
}

static bool is_only_one(const struct undoing *u, const struct dr_str *condition)
{
    return dr_sql_count(&u->db->x, "SELECT count(*) FROM %s WHERE %s", own_rows(u),
                        dr_str_text(condition)) == 1;
}

static void locate_keyless(const struct undoing *u, const struct dr_sql_row *row,
                           struct dr_str *sql)
{
    add_keyless(u, row, true, sql);
    if (is_only_one(u, sql)) {
        return;
    }
    dr_str_clear(sql);
    add_keyless(u, row, false, sql);
    if (u->section->shape.column[0].type == nullptr || !is_only_one(u, sql)) {
        dr_str_add(sql, " AND 1 = 0");
    }
}

/* The condition that finds the rows. Without a key there is only one. */
static const char *locate(const struct undoing *u, struct dr_sql_row *const *row, size_t count)
{
    const struct dr_sql_columns *key = &u->section->identity.columns;
    struct dr_str sql = {};
    if (key->count == 0) {
        locate_keyless(u, row[0], &sql);
    }
    for (size_t i = 0; i < count; i++) {
        for (uint32_t k = 0; k < key->count; k++) {
            dr_str_add(&sql, k > 0 ? " AND " : i > 0 ? " OR " : "");
            add_equal(u, key->at[k], row[i], "=", &sql);
        }
    }
    return dr_sql_keep(&u->db->x, &sql);
}

struct texts {
    struct dr_str set, is_unchanged, is_back;
};

static void texts_fini(struct texts *t)
{
    dr_str_fini(&t->set);
    dr_str_fini(&t->is_unchanged);
    dr_str_fini(&t->is_back);
}

static bool has_same_parent(const struct undoing *u, const struct dr_sql_row *a,
                            const struct dr_sql_row *b)
{
    for (uint32_t k = 0; k < u->section->shape.column_count; k++) {
        if (is_reset(u, k) && dr_value_compare(&a->value[k], &b->value[k]) != 0) {
            return false;
        }
    }
    return true;
}

/* Adds the old value of column k, which differs from row to row in a chain. */
static void add_old_value(const struct undoing *u, uint32_t k, struct dr_sql_row *const *row,
                          size_t count, struct dr_str *sql)
{
    const struct dr_sql_column *c = u->location.column[k];
    size_t same = 1;
    while (same < count && has_same_parent(u, row[0], row[same])) {
        same++;
    }
    if (same == count) {
        dr_sql_table_add_literal(u->location.table, c, &row[0]->value[k], sql);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        dr_str_addf(sql, "%s WHEN %s THEN ", i == 0 ? "CASE" : "", locate(u, &row[i], 1));
        dr_sql_table_add_literal(u->location.table, c, &row[i]->value[k], sql);
    }
    dr_str_addf(sql, " ELSE %s END", c->quoted);
}

static void write_texts(const struct undoing *u, struct dr_sql_row *const *row, size_t count,
                        struct texts *t)
{
    const struct dr_sql_table *table = u->location.table;
    for (uint32_t k = 0; k < u->section->shape.column_count; k++) {
        if (!is_reset(u, k) || u->location.column[k] == nullptr) {
            continue;
        }
        const char *column = u->location.column[k]->quoted;
        dr_str_addf(&t->set, "%s%s = ", t->set.len > 0 ? ", " : "", column);
        add_old_value(u, k, row, count, &t->set);
        dr_str_addf(&t->is_back, " AND %s %s ", column, u->db->x.syntax->same);
        add_old_value(u, k, row, count, &t->is_back);
        dr_str_addf(&t->is_unchanged, " AND %s %s (%s)", column, u->db->x.syntax->same,
                    dr_json_get_text(u->reset, u->section->shape.column[k].name));
    }
    for (uint32_t k = 0; k < table->column_count; k++) {
        if (table->column[k].is_stamped) {
            dr_str_addf(&t->set, ", %s = %s", table->column[k].quoted, table->column[k].quoted);
        }
    }
}

static uint64_t count_where(const struct undoing *u, const char *rows, const char *condition)
{
    return dr_sql_count(&u->db->x, "SELECT count(*) FROM %s WHERE (%s)%s", own_rows(u), rows,
                        condition);
}

/* Says why a single row did not get its reference back. */
static struct dr_reject explain(const struct undoing *u, uint64_t updated)
{
    if (!family_is_refusal(u->db)) {
        return updated > 0
                   ? (struct dr_reject){DR_REJECT_ALTERED,
                                        .reason = "its reference would not be read back equal"}
                   : (struct dr_reject){DR_REJECT_KEY_TAKEN,
                                        .reason =
                                            "it has changed or gone since its reference was reset"};
    }
    enum dr_refusal_kind kind = dr_sqldb_refusal(u->db->server).kind;
    (void)family_result(u->db, nullptr);
    if (kind == DR_REFUSAL_UNIQUE) {
        return (struct dr_reject){DR_REJECT_UNIQUE_TAKEN,
                                  .reason = "another row has its reference"};
    }
    return kind == DR_REFUSAL_PARENT
               ? (struct dr_reject){DR_REJECT_PARENT_MISFIT, .reason = "its parent is missing"}
               : (struct dr_reject){DR_REJECT_REFUSED, .reason = "the table refuses its reference"};
}

/* Whether the UPDATE was refused only for a parent that the dry run has left out, because it waits
 * for another part. If so, forgets the failure. */
static bool excuse_orphan(const struct undoing *u)
{
    if (!family_is_refusal(u->db)) {
        return false;
    }
    const struct dr_sqldb_refusal refusal = dr_sqldb_refusal(u->db->server);
    if (refusal.kind != DR_REFUSAL_PARENT ||
        !dr_sql_awaits_parent(&u->restorer->restore, u->location.table, refusal.name)) {
        return false;
    }
    (void)family_result(u->db, nullptr);
    dr_sql_exec(&u->db->x, "ROLLBACK TO SAVEPOINT reset");
    return true;
}

/* Whether one of the rows would be changed, and is under a legal hold. If so, sets the first one's
 * reject. A row that this run has inserted is still on its way back. */
static bool is_any_held(const struct undoing *u, struct dr_sql_row *const *row, size_t count)
{
    const uint64_t identity = family_row_identity(u->section, row[0]);
    if (u->held.name == nullptr ||
        (count == 1 && family_counts_get(&u->restorer->inserted, identity) > 0)) {
        return false;
    }
    struct texts t = {};
    write_texts(u, row, count, &t);
    const char *rows = dr_sql_format(&u->db->x, "%s WHERE (%s) AND (1 = 1%s) IS NOT TRUE",
                                     own_rows(u), locate(u, row, count), dr_str_text(&t.is_back));
    texts_fini(&t);
    return dr_sql_is_any_held(&u->db->x, &u->held, rows, &row[0]->reject);
}

/* Gives all rows their old values, or changes none and sets the first one's reject. A
 * dry run cannot write a reference to a parent that it has not kept. */
static bool update(const struct undoing *u, struct dr_sql_row *const *row, size_t count)
{
    struct family_db *db = u->db;
    struct texts t = {};
    uint64_t updated = 0;
    uint64_t back = 0;
    if (is_any_held(u, row, count) || !family_ok(db)) {
        return false;
    }
    dr_sql_exec(&db->x, "SAVEPOINT reset");
    const char *rows = locate(u, row, count);
    write_texts(u, row, count, &t);
    bool is_assumed = family_has_assumed_parent(u->restorer, u->section, row[0], nullptr);
    if (!is_assumed) {
        updated =
            family_change(db, u->location.table, DR_SQL_ON_UPDATE,
                          dr_sql_format(&db->x, "%s %s SET %s", db->x.syntax->update, own_rows(u),
                                        dr_str_text(&t.set)),
                          dr_sql_format(&db->x, "(%s)%s", rows, dr_str_text(&t.is_unchanged)));
        is_assumed = count == 1 && excuse_orphan(u); /* a server stops at the first refused row */
    }
    if (is_assumed) {
        back = count_where(u, rows, dr_str_text(&t.is_unchanged));
    }
    back += count_where(u, rows, dr_str_text(&t.is_back));
    bool is_done = family_ok(db) && back == count;
    if (!is_done) {
        row[0]->reject = explain(u, updated);
        dr_sql_exec(&db->x, "ROLLBACK TO SAVEPOINT reset");
    }
    for (size_t i = 0; is_done && i < count; i++) {
        row[i]->outcome = updated == count ? DR_ROW_RESTORED : DR_ROW_SAME;
    }
    dr_sql_exec(&db->x, "RELEASE SAVEPOINT reset");
    texts_fini(&t);
    return is_done;
}

static bool is_back(const struct undoing *u, struct dr_sql_row *row)
{
    struct texts t = {};
    write_texts(u, &row, 1, &t);
    bool is_equal = count_where(u, locate(u, &row, 1), dr_str_text(&t.is_back)) == 1;
    texts_fini(&t);
    return is_equal;
}

/* In a dry run: whether the row is missing from a table to which another part would have returned
 * rows. Had that part lost it, it would not be due. */
static bool awaits_other_part(const struct undoing *u, struct dr_sql_row *row)
{
    const struct dr_sql_table *t = u->location.table;
    const char *name = dr_sql_format(&u->db->x, "%s.%s", t->schema, t->name);
    return dr_json_get_flag(u->restorer->restore.parents, name) &&
           count_where(u, locate(u, &row, 1), "") == 0;
}

static void update_all(const struct undoing *u, struct dr_sql_row *const *row, size_t count)
{
    if (count > 1 && update(u, row, count)) {
        return;
    }
    for (size_t i = 0; family_ok(u->db) && i < count; i++) {
        if (!update(u, &row[i], 1) && family_ok(u->db) && !awaits_other_part(u, row[i])) {
            family_restore_list(u->restorer, u->section, row[i]);
        }
    }
}

/* A dry run decides for each parent whether it can write. */
static bool can_join(const struct undoing *u, const struct dr_sql_row *a,
                     const struct dr_sql_row *b)
{
    return u->section->identity.columns.count > 0 &&
           (u->restorer->assumed.count == 0 || has_same_parent(u, a, b));
}

/* Whether a row needs its UPDATE. One that was deleted later and stayed out is listed already. */
static bool is_due(const struct undoing *u, struct dr_sql_row *row)
{
    struct family_restorer *x = u->restorer;
    uint64_t identity = family_row_identity(u->section, row);
    if (family_counts_get(&x->lost, identity) > 0 ||
        dr_sql_is_lost(&x->restore, &u->section->shape, row->value)) {
        return false;
    }
    bool is_assumed = family_counts_get(&x->assumed, identity) > 0;
    if (row->outcome == DR_ROW_PENDING && !family_is_orphan(x, u->section, row)) {
        return !is_assumed;
    }
    if (row->outcome == DR_ROW_REJECTED || is_assumed || !is_back(u, row)) {
        family_restore_list(x, u->section, row);
    }
    return false;
}

static void update_section(const struct undoing *u)
{
    struct dr_sql_row *due[ROWS_PER_STATEMENT];
    size_t count = 0;
    for (size_t i = 0; family_ok(u->db) && i < u->section->count; i++) {
        struct dr_sql_row *row = &u->section->row[i];
        if (!is_due(u, row)) {
            continue;
        }
        if (count == ROWS_PER_STATEMENT || (count > 0 && !can_join(u, due[0], row))) {
            update_all(u, due, count);
            count = 0;
        }
        due[count++] = row;
    }
    update_all(u, due, count);
}

static void differ(const struct undoing *u, struct dr_difference difference)
{
    const struct dr_sql_shape *shape = &u->section->shape;
    difference.table = dr_sql_format(&u->db->x, "%s.%s", shape->schema, shape->table);
    if (family_ok(u->db)) {
        u->db->x.rc = dr_restore_differ(&u->restorer->restore, &difference, &u->db->err);
    }
}

/* Reports the differences that matter for an UPDATE. Returns why none is possible, or a reject
 * without a reason. Sets *has_work_out unless the options drop every reset column. */
static struct dr_reject compare(const struct undoing *u, bool *has_work_out)
{
    const struct family_section *s = u->section;
    const struct dr_fit_location fit = {u->restorer->restore.fit, s->shape.schema, s->shape.table,
                                        nullptr};
    struct dr_reject reject = {};
    bool has_key = s->identity.columns.count > 0;
    if (u->location.table == nullptr) {
        differ(u, (struct dr_difference){.kind = DR_TABLE_MISSING});
        return (struct dr_reject){DR_REJECT_TABLE_MISSING, .reason = "its table is missing"};
    }
    for (uint32_t k = 0; k < s->shape.column_count; k++) {
        const struct dr_sql_column *c = &s->shape.column[k];
        bool is_key = false;
        for (uint32_t i = 0; i < s->identity.columns.count; i++) {
            is_key |= s->identity.columns.at[i] == k;
        }
        has_key |= c->is_rowid && u->location.column[k] != nullptr;
        *has_work_out |= is_reset(u, k) && u->location.column[k] != nullptr;
        if (u->location.column[k] == nullptr && (is_key || is_reset(u, k))) {
            bool is_settled = !is_key && dr_fit_drops(&fit, c->name);
            differ(u, (struct dr_difference){DR_COLUMN_DROPPED, nullptr, c->name, c->type, nullptr,
                                             is_settled});
            reject.reason = is_settled ? reject.reason : "its key or reference has been dropped";
        }
    }
    reject.cause = DR_REJECT_COLUMNS_CHANGED;
    reject.reason = has_key ? reject.reason : "its table has lost its key";
    return reject;
}

static struct undoing undoing_of(struct family_restorer *x, const struct family_section *s,
                                 const json_t *reset)
{
    return (struct undoing){x, x->db, s, family_location(x, &s->shape), .reset = reset};
}

void family_resets_compare(struct family_restorer *x, const struct family_section *s)
{
    bool has_work = false;
    const struct undoing u = undoing_of(x, s, s->reset);
    (void)compare(&u, &has_work);
}

static void mute_triggers(struct family_restorer *x, bool is_muted)
{
    if (family_is_connected(x->db)) {
        x->db->x.rc = dr_sql_loader_mute(x->loader, is_muted, &x->db->err);
    }
}

static void undo_section(struct family_restorer *x, struct family_section *s)
{
    bool has_work = false;
    family_find_parents(x, s, x->follows_damage); /* without triggers, PostgreSQL does not check */
    struct undoing u = undoing_of(x, s, s->reset);
    const struct dr_reject reject = compare(&u, &has_work);
    for (size_t i = 0; family_ok(x->db) && reject.reason != nullptr && i < s->count; i++) {
        s->row[i].reject = reject;
        if (family_counts_get(&x->lost, family_row_identity(s, &s->row[i])) == 0) {
            family_restore_list(x, s, &s->row[i]);
        }
    }
    if (reject.reason == nullptr && has_work && family_is_connected(x->db)) {
        x->db->x.rc = dr_sql_loader_read_held(x->loader, u.location.table, x->db->x.arena, &u.held,
                                              &x->db->err);
        update_section(&u);
    }
}

void family_resets_undo(struct family_restorer *x, const struct family_sections *all)
{
    mute_triggers(x, true);
    for (size_t i = all->count; family_ok(x->db) && i-- > 0;) {
        if (all->at[i].reset != nullptr) {
            undo_section(x, &all->at[i]);
        }
    }
    mute_triggers(x, false);
}

/* ---- rows that were reset first and deleted later ---- */

void family_resets_note(struct family_restorer *x, const struct family_section *s)
{
    json_t *columns = json_object_get(x->reset_columns, s->shown);
    family_have(x->db, columns == nullptr ? json_object_set_new(x->reset_columns, s->shown,
                                                                json_deep_copy(s->reset)) == 0
                                          : json_object_update(columns, (json_t *)s->reset) == 0);
    for (size_t i = 0; i < s->count; i++) {
        family_counts_set(x->db, &x->reset_rows, family_row_identity(s, &s->row[i]), 1);
    }
}

static void look_without_references(const struct undoing *u, struct dr_sql_row **row, size_t count)
{
    const struct dr_sql_shape *whole = &u->section->shape;
    struct dr_sql_columns kept = {.at = family_alloc(u->db, whole->column_count, sizeof *kept.at)};
    struct dr_sql_row *narrow = family_alloc(u->db, count, sizeof *narrow);
    if (kept.at == nullptr) {
        return;
    }
    for (uint32_t k = 0; k < whole->column_count; k++) {
        if (!is_reset(u, k) && !whole->column[k].is_generated) {
            kept.at[kept.count++] = k;
        }
    }
    const struct dr_sql_shape shape = family_shape_narrow(u->db, whole, &kept);
    for (size_t i = 0; i < count; i++) {
        narrow[i].value = family_row_narrow(u->db, row[i]->value, &kept);
    }
    family_look(u->restorer, &(struct dr_sql_part){&shape, narrow, count});
    for (size_t i = 0; i < count; i++) {
        row[i]->outcome = narrow[i].outcome == DR_ROW_SAME ? DR_ROW_SAME : row[i]->outcome;
    }
}

void family_resets_find_restored(struct family_restorer *x, struct family_section *s)
{
    const json_t *reset = json_object_get(x->reset_columns, s->shown);
    struct dr_sql_row **row =
        reset == nullptr ? nullptr : family_alloc(x->db, s->count, sizeof(void *));
    size_t count = 0;
    for (size_t i = 0; row != nullptr && i < s->count; i++) {
        if (family_counts_get(&x->reset_rows, family_row_identity(s, &s->row[i])) > 0) {
            row[count++] = &s->row[i];
        }
    }
    if (count == 0) {
        return;
    }
    const struct undoing u = undoing_of(x, s, reset);
    if (s->identity.columns.count > 0) {
        look_without_references(&u, row, count);
        return;
    }
    for (size_t i = 0; u.location.table != nullptr && i < count; i++) {
        DR_AUTO(str) struct dr_str sql = {};
        add_keyless(&u, row[i], true, &sql);
        row[i]->outcome = is_only_one(&u, &sql) ? DR_ROW_SAME : row[i]->outcome;
    }
}
