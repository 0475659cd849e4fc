/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes the children that a trigger has just made for restored rows, because the archive has the
 * real ones. It happens in the parents' transaction, so nothing has to be remembered.
 *
 * No other session can refer to the parents yet. So a child is the trigger's own if none was there
 * before the INSERT, and the INSERT has not adopted or moved a row. The code of the triggers shows
 * that, or the server's count of changed rows. In doubt the children stay. */
#include <string.h>

#include "sql/rows/rows_private.h"

constexpr int BRANCHES_MAX = 100;

/* The rows of a table that meet a condition. */
struct branch {
    const struct dr_sql_table *table;
    const char *rows; /* "TABLE WHERE ..." */
};

struct tree {
    struct branch at[BRANCHES_MAX]; /* parents first */
    size_t count;
    bool is_doubtful;
};

static enum dr_code add_number(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    int64_t *sum = arg;
    int64_t number = 0;
    *sum = sql_rows_read_integer(&v[count - 1], &number) ? (*sum < 0 ? 0 : *sum) + number : -1;
    return DR_OK;
}

/* The sum of a query's last column; -1 if that is not known. */
static int64_t read_sum(struct sql_run *r, const char *sql, const char *rest)
{
    int64_t sum = -1;
    dr_str_addf(&r->x.text, "%s%s", sql, rest);
    return sql_rows_attempt(r, add_number, &sum) == DR_OK ? sum : -1;
}

static void add_names(const struct dr_sql_foreign_key *k, const char **name, struct dr_str *sql)
{
    for (uint32_t i = 0; i < k->columns.count; i++) {
        dr_str_add(sql, i > 0 ? ", " : "");
        dr_sql_quote_name(sql, name[i]);
    }
}

/* Appends "(a,b),(c,d)": the items' values in one side of a key, to find children or parents.
 * A new column gets NULL, which matches nothing. */
static void add_values(const struct dr_sql_foreign_key *k, const char **name, struct sql_list items,
                       struct dr_str *sql)
{
    const struct sql_target *t = items.at[0]->target;
    for (size_t n = 0; n < items.count; n++) {
        for (uint32_t i = 0; i < k->columns.count; i++) {
            const int at = sql_rows_pair_of(t, dr_sql_table_column(t->table, name[i]));
            dr_str_add(sql, i > 0 ? "," : n > 0 ? "),(" : "(");
            if (at < 0) {
                dr_str_add(sql, "NULL");
            } else {
                sql_rows_add_literal(t->table, t->pair[at].to, t->pair[at].charset,
                                     &items.at[n]->value[at], sql);
            }
        }
    }
    dr_str_addc(sql, ')');
}

const char *sql_rows_join(struct sql_run *r, const struct dr_sql_foreign_key *k, bool is_up,
                          const char *rows, struct sql_list items)
{
    const char **given = is_up ? k->child_column : k->parent_column;
    struct dr_str sql = {};
    dr_str_addc(&sql, '(');
    add_names(k, is_up ? k->parent_column : k->child_column, &sql);
    dr_str_add(&sql, rows == nullptr ? ") IN (" : ") IN (SELECT ");
    if (rows == nullptr) {
        add_values(k, given, items, &sql);
    } else {
        add_names(k, given, &sql);
        dr_str_addf(&sql, " FROM %s", rows);
    }
    dr_str_addc(&sql, ')');
    return dr_sql_keep(&r->x, &sql);
}

/* A relation, or a key of MariaDB, may refer to values that several rows share. */
bool sql_rows_names_one_row(const struct dr_sql_foreign_key *k, const struct dr_sql_table *parent)
{
    bool is_unique = false;
    for (uint32_t n = 0; !is_unique && n < parent->unique_count; n++) {
        const struct dr_sql_columns *u = &parent->unique[n].columns;
        is_unique = u->count <= k->columns.count;
        for (uint32_t i = 0;
             is_unique && (parent->dialect == DR_SQL_MARIADB || k->name == nullptr) && i < u->count;
             i++) {
            is_unique =
                dr_sql_table_column(parent, k->parent_column[i]) == &parent->column[u->at[i]];
        }
    }
    return is_unique && strcmp(k->parent_table, parent->listed_name) == 0 &&
           strcmp(k->parent_schema, parent->schema) == 0;
}

/* Without a foreign key, other sessions can add children. So a relation counts only if the parent
 * has room for one child, and its triggers insert that one. */
static bool is_made_by(struct sql_run *r, const struct sql_target *parent,
                       const struct dr_sql_foreign_key *k, const struct dr_sql_table *t)
{
    const struct dr_sql_foreign_key reversed = {.parent_schema = k->child_schema,
                                                .parent_table = k->child_table,
                                                .parent_column = k->child_column,
                                                .columns = k->columns};
    return sql_rows_names_one_row(&reversed, t) &&
           sql_rows_does(&sql_rows_read_triggers(r, parent->known)->insert, SQL_INSERTS, t->name);
}

/* Adds the children in purged tables: of the rows of `parent`, or without those of the items. */
static void find_children(struct sql_run *r, struct branch parent, struct sql_list items,
                          struct tree *tree)
{
    const char *schema = items.at[0]->target->part->shape->schema;
    DR_JSON_MEMBERS (name, count, r->load->purged) {
        const struct dr_sql_table *t =
            json_integer_value(count) > 0 ? sql_rows_find_table(r, schema, name) : nullptr;
        for (size_t i = 0; t != nullptr && t != parent.table &&
                           i < r->load->relation_count + t->foreign_key_count;
             i++) {
            const bool is_declared = i < t->foreign_key_count;
            const struct dr_sql_foreign_key *k =
                is_declared ? &t->foreign_key[i] : &r->load->relation[i - t->foreign_key_count];
            if (!(is_declared || is_made_by(r, items.at[0]->target, k, t)) ||
                !sql_rows_names_one_row(k, parent.table)) {
                continue;
            }
            const char *rows =
                dr_sql_format(&r->x, "%s%s WHERE %s", dr_sql_table_only(t), t->quoted,
                              sql_rows_join(r, k, false, parent.rows, items));
            const int64_t found = read_sum(r, "SELECT count(*) FROM ", rows);
            const bool may_be_orphans =
                parent.rows != nullptr && (!is_declared || r->x.dialect == DR_SQL_SQLITE);
            tree->is_doubtful |= found < 0 || tree->count == BRANCHES_MAX ||
                                 (found > 0 && (t == items.at[0]->target->table || may_be_orphans));
            if (found > 0 && !tree->is_doubtful) {
                tree->at[tree->count++] = (struct branch){t, rows};
            }
        }
    }
}

static int64_t read_changes(struct sql_run *r)
{
    return sql_rows_catalog(r->x.dialect)->changes == nullptr
               ? -1
               : read_sum(r, sql_rows_catalog(r->x.dialect)->changes, "");
}

bool sql_rows_watch_side_effects(struct sql_run *r, struct sql_list items, int64_t *changes_out)
{
    struct tree tree = {};
    find_children(r, (struct branch){items.at[0]->target->table, nullptr}, items, &tree);
    *changes_out = read_changes(r);
    return tree.count == 0 && !tree.is_doubtful;
}

/* Deletes the branch's rows. False if that failed, or if a DELETE trigger may have reached other
 * rows. */
static bool delete_branch(struct sql_run *r, const struct branch *b,
                          const struct dr_sql_table *parent)
{
    struct sql_known *k = sql_rows_know(r, b->table->schema, b->table->name, false);
    const int64_t changes = read_changes(r);
    const int64_t rows = read_sum(r, "SELECT count(*) FROM ", b->rows);
    dr_str_addf(&r->x.text, "DELETE FROM %s", b->rows);
    return sql_rows_attempt(r, nullptr, nullptr) == DR_OK && k != nullptr &&
           ((changes >= 0 && read_changes(r) == changes + rows) ||
            sql_rows_only_adds(&sql_rows_read_triggers(r, k)->delete, &k->triggers.insert, parent,
                               b->table->name));
}

void sql_rows_delete_side_effects(struct sql_run *r, struct sql_list items, int64_t changes)
{
    const struct sql_target *t = items.at[0]->target;
    struct tree tree = {};
    find_children(r, (struct branch){t->table, nullptr}, items, &tree);
    for (size_t i = 0; i < tree.count && !tree.is_doubtful; i++) {
        find_children(r, tree.at[i], items, &tree);
    }
    bool is_added = true;
    for (size_t i = 0; i < tree.count; i++) {
        const struct sql_effects *e = &sql_rows_read_triggers(r, t->known)->insert;
        const char *child = tree.at[i].table->name;
        is_added &= sql_rows_does(e, SQL_INSERTS, child) &&
                    sql_rows_only_adds(e, &t->known->triggers.delete, t->table, child);
    }
    if (tree.count == 0 || tree.is_doubtful ||
        !(is_added || (changes >= 0 && read_changes(r) == changes))) {
        return;
    }
    dr_sql_command(&r->x, "SAVEPOINT drover_offspring");
    for (size_t i = tree.count; i-- > 0;) {
        if (!delete_branch(r, &tree.at[i], t->table)) {
            dr_sql_command(&r->x, "ROLLBACK TO SAVEPOINT drover_offspring");
            break;
        }
    }
    dr_sql_command(&r->x, "RELEASE SAVEPOINT drover_offspring");
}
