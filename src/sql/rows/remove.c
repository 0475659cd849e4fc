/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes rows that equal items. Where no unique key names such a row, a "locator" does: its place
 * in PostgreSQL, its rowid or key in SQLite, and a hash of all its columns in MariaDB, where rows
 * with the same locator cannot be told apart. */
#include <inttypes.h>
#include <string.h>

#include "data/value.h"
#include "sql/rows/rows_private.h"

static void add_mariadb_locator(const struct dr_sql_table *t, struct dr_str *sql)
{
    dr_str_add(sql, "SHA2(CONCAT(''");
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct dr_sql_column *c = &t->column[i];
        if (c->is_archived) { /* the text of a FLOAT has only six digits */
            dr_str_addf(sql, ", IFNULL(SHA2(%s%s, 224), '-')", c->quoted,
                        c->logical == DR_LOGICAL_FLOAT ? " + 0e0" : "");
        }
    }
    dr_str_add(sql, "), 224)");
}

static void add_sqlite_locator(const struct dr_sql_table *t, struct dr_str *sql)
{
    const struct dr_sql_column *last = &t->column[t->column_count - 1];
    if (last->is_rowid) {
        dr_str_add(sql, last->quoted);
    }
    for (uint32_t k = 0; !last->is_rowid && k < t->key.count; k++) {
        dr_str_addf(sql, "%squote(%s)", k > 0 ? " || ',' || " : "", t->column[t->key.at[k]].quoted);
    }
}

void sql_rows_choose_locator(struct sql_run *r, const struct dr_sql_table *t)
{
    struct dr_str sql = {};
    switch (r->x.dialect) {
    case DR_SQL_MARIADB:
        add_mariadb_locator(t, &sql);
        break;
    case DR_SQL_POSTGRES:
        dr_str_add(&sql, "tableoid::text || ctid::text");
        r->scan_end = " ORDER BY age(xmin) DESC, ctid";
        break;
    case DR_SQL_SQLITE:
        add_sqlite_locator(t, &sql);
        break;
    }
    r->locator = dr_sql_keep(&r->x, &sql);
}

void sql_rows_add_locators(struct sql_run *r, struct sql_list items, bool is_ctid)
{
    static const struct dr_sql_column plain = {.type = "", .base_type = ""};
    for (size_t i = 0; i < items.count; i++) {
        struct dr_value v = items.at[i]->copy->locator;
        const char *ctid = is_ctid ? memchr(v.data, '(', v.len) : nullptr;
        if (ctid != nullptr) {
            v.len -= (size_t)(ctid - (const char *)v.data);
            v.data = ctid;
        }
        dr_str_add(&r->x.text, i == 0 ? " IN (" : ",");
        sql_rows_add_literal(items.at[i]->target->table, &plain, nullptr, &v, &r->x.text);
    }
    dr_str_addc(&r->x.text, ')');
}

static void add_condition(struct sql_run *r, struct sql_list items)
{
    bool has_keys = true;
    for (size_t i = 0; i < items.count; i++) {
        has_keys = has_keys && !items.at[i]->is_keyless;
    }
    if (r->locator == nullptr || (r->x.dialect == DR_SQL_MARIADB && has_keys)) {
        sql_rows_add_keys(r, items);
        dr_str_add(&r->x.text, r->locator == nullptr ? "" : " AND ");
    } else if (r->x.is_pg) {
        dr_str_add(&r->x.text, "ctid");
        sql_rows_add_locators(r, items, true);
        dr_str_add(&r->x.text, " AND ");
    }
    if (r->locator != nullptr) {
        dr_str_add(&r->x.text, r->locator);
        sql_rows_add_locators(r, items, false);
    }
}

static enum dr_code count_row(void *run, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    ((struct sql_run *)run)->rows_seen++;
    return DR_OK;
}

/* Fails the run with DR_REFUSED if a cascade could change other rows, which no archive would have.
 * Overwrites r->rows_seen. */
static void check_referrers(struct sql_run *r, struct sql_list items)
{
    const struct dr_sql_table *now = r->referred;
    for (uint32_t i = 0; now != nullptr && sql_rows_ok(r) && i < now->child_count; i++) {
        const struct dr_sql_foreign_key *k = &now->child[i];
        if (k->is_self || k->on_delete == DR_SQL_RESTRICT) {
            continue;
        }
        r->rows_seen = k->columns.count == 0 || (!k->is_readable && r->x.dialect != DR_SQL_SQLITE);
        if (r->rows_seen == 0) {
            dr_str_addf(&r->x.text, "%s WHERE ", items.at[0]->target->from);
            add_condition(r, items);
            const char *join = sql_rows_join(r, k, false, dr_sql_keep(&r->x, &r->x.text), items);
            dr_str_add(&r->x.text, "SELECT 1 FROM ");
            dr_sql_quote_table(&r->x.text, k->child_schema, k->child_table);
            dr_str_addf(&r->x.text, " WHERE %s LIMIT 1", join);
            dr_sql_send(&r->x, count_row, r);
        }
        if (sql_rows_ok(r) && r->rows_seen > 0) {
            r->x.rc =
                dr_fail(&r->err, DR_REFUSED,
                        "a cascade could change rows of %s; remove those that refer to moved "
                        "rows, and let this login read the whole table, past any row security; "
                        "or roll back with --keep-dest",
                        k->child_table);
        }
    }
}

static void delete_items(struct sql_run *r, const struct sql_target *t, struct sql_list items)
{
    check_referrers(r, items);
    dr_str_addf(&r->x.text, "DELETE FROM %s WHERE ", t->from);
    add_condition(r, items);
    if (r->x.dialect == DR_SQL_MARIADB) {
        dr_str_addf(&r->x.text, " LIMIT %zu", items.count);
    }
    dr_sql_send(&r->x, nullptr, nullptr);
    uint64_t deleted = r->x.count;
    if (sql_rows_ok(r) && deleted != items.count) {
        r->x.rc = dr_fail(&r->err, DR_CONFLICT,
                          "%s: %" PRIu64 " rows were deleted where %zu were found; they have just "
                          "changed, or a trigger or policy keeps them",
                          t->shown, deleted, items.count);
    }
}

static void delete_all(struct sql_run *r, const struct sql_target *t, struct sql_list items)
{
    while (sql_rows_ok(r) && items.count > 0) {
        struct sql_list some = sql_rows_first_keys(items);
        delete_items(r, t, some);
        items = (struct sql_list){items.at + some.count, items.count - some.count};
    }
}

static bool is_same_locator(const struct sql_copy *a, const struct sql_copy *b)
{
    return a->locator.len == b->locator.len && dr_value_has_bytes(&a->locator) &&
           memcmp(a->locator.data, b->locator.data, a->locator.len) == 0;
}

static bool has_locator(const struct sql_copy *list, const struct sql_copy *wanted)
{
    while (list != nullptr && !is_same_locator(list, wanted)) {
        list = list->next;
    }
    return list != nullptr;
}

/* Gives each of the identical items that `first` leads a row of its own, and adds them to `bulk`.
 * Those whose locator also names rows that must stay are deleted at once, with an exact limit. */
static void share_copies(struct sql_run *r, struct sql_item *first, struct sql_list *bulk)
{
    struct sql_copy *left = first->copy;
    size_t from = bulk->count;
    for (struct sql_item *item = first; item != nullptr && left != nullptr;
         item = first->is_keyless ? item->next : nullptr) {
        item->copy = left;
        item->state = SQL_SAME;
        left = left->next;
        bulk->at[bulk->count++] = item;
    }
    size_t upto = bulk->count;
    bulk->count = from;
    while (from < upto) {
        struct sql_list run = {bulk->at + from, 1};
        while (from + run.count < upto &&
               is_same_locator(run.at[0]->copy, run.at[run.count]->copy)) {
            run.count++;
        }
        from += run.count;
        if (r->x.dialect == DR_SQL_MARIADB && has_locator(left, run.at[0]->copy)) {
            delete_all(r, first->target, run);
        } else {
            memmove(bulk->at + bulk->count, run.at, run.count * sizeof(struct sql_item *));
            bulk->count += run.count;
        }
    }
}

void sql_rows_remove(struct sql_run *r, struct sql_target *t)
{
    struct sql_list items = sql_rows_select(r, t, SQL_TODO);
    struct sql_list bulk = {sql_rows_alloc(r, items.count, sizeof(struct sql_item *)), 0};
    bool is_by_key = t->is_key_enforced;
    for (size_t i = 0; i < items.count; i++) {
        is_by_key = is_by_key && !items.at[i]->is_keyless;
    }
    if (!is_by_key) {
        sql_rows_choose_locator(r, t->table);
    }
    sql_rows_scan(r, t, items);
    if (sql_rows_ok(r) && r->rows_seen > 0) {
        r->x.rc = dr_sql_table_read(r->x.db, t->table->schema, t->table->name, DR_SQL_CHILDREN,
                                    &r->referred, &r->err);
    }
    for (size_t i = 0; sql_rows_ok(r) && i < items.count; i++) {
        struct sql_item *item = items.at[i];
        if (is_by_key && item->found > 0) {
            item->state = SQL_SAME;
            bulk.at[bulk.count++] = item;
        } else if (!is_by_key && (item->first == item || !item->is_keyless)) {
            share_copies(r, item, &bulk);
        }
    }
    delete_all(r, t, bulk);
    dr_sql_table_destroy(r->referred);
    r->referred = nullptr;
    r->locator = nullptr;
    r->scan_end = nullptr;
}
