/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the tables whose rows refer to held rows, on any level, and writes a condition for each.
 * Runs on the connection's thread. */
#include <string.h>

#include "base/array.h"
#include "base/clock.h"
#include "sql/legal/legal_private.h"

enum { DEPTH_MAX = 1000, FORMS = 2, FRESH_MS = 2000 };

static const char *const forms[FORMS] = {"own", "held"};

struct descent {
    struct dr_sqldb *db;
    bool is_strict;              /* a child that this login cannot read is a failure */
    bool is_later;               /* the hold has its children already */
    json_t *found;               /* the rows to hold, by table */
    json_t *owned;               /* those of them whose own children are held too */
    struct dr_sql_table **table; /* of `owned`; children first, unless they form a cycle */
    size_t count, room, depth;
};

/* The rows of the child that refer to a row for which `condition` is true or NULL. */
static void add_referring(const struct dr_sql_table *parent, const struct dr_sql_foreign_key *k,
                          const char *condition, bool is_recursive, struct dr_str *out)
{
    dr_str_add(out, "((");
    hold_add_names(out, k->child_column, k->columns.count);
    dr_str_addf(out, ") IN (%sSELECT ", is_recursive ? "WITH RECURSIVE drover_tree AS (" : "");
    hold_add_names(out, k->parent_column, k->columns.count);
    dr_str_addf(out, " FROM %s WHERE (%s) IS NOT FALSE", parent->quoted, condition);
    for (uint32_t i = 0; i < k->columns.count; i++) {
        dr_str_add(out, " AND ");
        dr_sql_quote_name(out, k->parent_column[i]);
        dr_str_add(out, " IS NOT NULL");
    }
    for (uint32_t i = 0; is_recursive && i < k->columns.count; i++) {
        dr_str_add(out, i == 0 ? " UNION SELECT " : ", ");
        dr_sql_quote_table(out, "drover_row", k->parent_column[i]);
    }
    for (uint32_t i = 0; is_recursive && i < k->columns.count; i++) {
        dr_str_addf(out, i == 0 ? " FROM %s drover_row, drover_tree WHERE " : " AND ",
                    parent->quoted);
        dr_sql_quote_table(out, "drover_row", k->child_column[i]);
        dr_str_add(out, " = ");
        dr_sql_quote_table(out, "drover_tree", k->parent_column[i]);
    }
    dr_str_add(out, is_recursive ? ") SELECT * FROM drover_tree)" : ")");
    for (uint32_t i = 0; i < k->columns.count; i++) {
        dr_str_add(out, " AND ");
        dr_sql_quote_name(out, k->child_column[i]);
        dr_str_add(out, " IS NOT NULL");
    }
    dr_str_addc(out, ')');
}

/* Widens both forms of the conditions in `to`, by those in `from` or by the rows that refer to
 * theirs. `k` is NULL for the former. */
static enum dr_code widen(json_t *to, const json_t *from, const struct dr_sql_table *parent,
                          const struct dr_sql_foreign_key *k, struct dr_err *err)
{
    for (size_t i = 0; i < FORMS; i++) {
        const char *before = dr_json_get_text(to, forms[i]);
        const char *given = dr_json_get_text(from, forms[i]);
        DR_AUTO(str) struct dr_str text = {0};
        dr_str_addf(&text, before != NULL ? "(%s) OR " : "%.0s", before != NULL ? before : "");
        if (k == NULL) {
            dr_str_add(&text, given);
        } else {
            add_referring(parent, k, given != NULL ? given : "1 = 1", k->is_self, &text);
        }
        if (text.len > DR_SQL_EXPRESSION_BYTES_MAX) {
            return dr_fail(
                err, DR_INPUT,
                "too many foreign keys lead to %s; hold the tables that matter one by one",
                parent->name);
        }
        DR_TRY(dr_json_set(to, forms[i], json_string(text.data), err));
    }
    return DR_OK;
}

/* A table's member in one of the descent's lists, which is added if it is missing. NULL if a text
 * is not UTF-8. */
static json_t *rows_of(json_t *list, const char *schema, const char *name)
{
    DR_AUTO(free) char *key = dr_asprintf("%s.%s", schema, name);
    json_t *rows = json_object_get(list, key);
    if (rows == NULL) {
        rows = json_pack("{s:s, s:s}", "database", schema, "table", name);
        rows = json_object_set_new(list, key, rows) == 0 ? rows : NULL;
    }
    return rows;
}

static json_t *children_of(json_t *list, const struct dr_sql_foreign_key *k)
{
    return k->root_table != NULL ? rows_of(list, k->root_schema, k->root_table)
                                 : rows_of(list, k->child_schema, k->child_table);
}

static bool is_visible(const struct dr_sql_foreign_key *k)
{
    return k->is_readable && k->columns.count > 0;
}

/* A partition repeats the foreign keys of its table. */
static bool is_repeated(const struct dr_sql_table *t, const struct dr_sql_foreign_key *k)
{
    for (const struct dr_sql_foreign_key *o = t->child; k->root_table != NULL && o < k; o++) {
        if (strcmp(o->root_table != NULL ? o->root_table : o->child_table, k->root_table) == 0 &&
            strcmp(o->root_table != NULL ? o->root_schema : o->child_schema, k->root_schema) == 0 &&
            o->columns.count == k->columns.count && k->columns.count > 0 &&
            strcmp(o->child_column[0], k->child_column[0]) == 0) {
            return true;
        }
    }
    return false;
}

/* Once the hold stands, a table that the server cannot describe counts as gone. */
static enum dr_code read_table(const struct descent *d, const json_t *rows,
                               struct dr_sql_table **out, struct dr_err *err)
{
    const enum dr_code rc =
        dr_sql_table_read(d->db, dr_json_get_text(rows, "database"),
                          dr_json_get_text(rows, "table"), DR_SQL_CHILDREN, out, err);
    return rc == DR_INPUT && d->is_later ? DR_NOT_FOUND : rc;
}

/* Reads each table once. A reference that is only set to NULL does not make its row a part of the
 * held one, so it is held but its own children are not. */
static enum dr_code descend(struct descent *d, json_t *rows, struct dr_err *err)
{
    struct dr_sql_table *t = NULL;
    enum dr_code rc = rows == NULL || json_object_set_new(rows, "is_seen", json_true()) != 0
                          ? dr_fail_text(err)
                      : ++d->depth > DEPTH_MAX
                          ? dr_fail(err, DR_INPUT,
                                    "more than %d levels of tables depend on each other", DEPTH_MAX)
                          : read_table(d, rows, &t, err);
    for (uint32_t i = 0; rc == DR_OK && t != NULL && i < t->child_count; i++) {
        const struct dr_sql_foreign_key *k = &t->child[i];
        if (!k->is_self && children_of(d->found, k) == NULL) {
            rc = dr_fail_text(err);
        } else if (!is_visible(k) && d->is_strict) {
            rc = dr_fail(err, DR_DENIED, "%s.%s refers to %s, and this login cannot read it",
                         k->child_schema, k->child_table, t->name);
        } else if (is_visible(k) && k->on_delete != DR_SQL_SET_NULL &&
                   !dr_json_get_flag(children_of(d->owned, k), "is_seen")) {
            rc = descend(d, children_of(d->owned, k), err);
        }
    }
    d->depth--;
    if (rc != DR_OK) {
        dr_sql_table_destroy(t);
        return rc;
    }
    DR_ARRAY_GROW(d->table, d->count, d->room);
    d->table[d->count++] = t;
    return DR_OK;
}

/* The conditions of a table's parents are complete, so its own are too. Passes them on. */
static enum dr_code pass_on(struct descent *d, const struct dr_sql_table *t, json_t *rows,
                            struct dr_err *err)
{
    const struct dr_sql_foreign_key *const end = t->child + t->child_count;
    const bool needs_tree =
        json_object_get(rows, "own") != NULL && !dr_json_get_flag(rows, "is_tree");
    for (const struct dr_sql_foreign_key *k = t->child; needs_tree && k < end; k++) {
        if (k->is_self && is_visible(k)) {
            DR_AUTO(json) json_t *before = json_copy(rows);
            if (before == NULL || json_object_set_new(rows, "is_tree", json_true()) != 0) {
                return dr_fail_text(err);
            }
            DR_TRY(widen(rows, before, t, k, err));
        }
    }
    for (const struct dr_sql_foreign_key *k = t->child; k < end; k++) {
        if (!k->is_self && is_visible(k) && !is_repeated(t, k)) {
            const bool is_part = k->on_delete != DR_SQL_SET_NULL &&
                                 dr_json_get_flag(children_of(d->owned, k), "is_seen");
            DR_TRY(widen(children_of(is_part ? d->owned : d->found, k), rows, t, k, err));
        }
    }
    return DR_OK;
}

/* Parents come first. What reaches a table later, by a cycle, is held but not followed again. */
static enum dr_code write_conditions(struct descent *d, json_t *hold, struct dr_err *err)
{
    for (size_t i = d->count; i-- > 0;) {
        const struct dr_sql_table *t = d->table[i];
        json_t *owned = rows_of(d->owned, t->schema, t->name);
        const bool is_root = i + 1 == d->count;
        (void)json_object_del(owned, "is_seen");
        DR_TRY(pass_on(d, t, is_root ? hold : owned, err));
        if (!is_root) {
            DR_TRY(widen(rows_of(d->found, t->schema, t->name), owned, t, NULL, err));
        }
    }
    return DR_OK;
}

enum dr_code hold_find_children(struct dr_sqldb *db, json_t *hold, json_t **out, struct dr_err *err)
{
    const bool is_held = dr_json_get_flag(hold, "with_children");
    struct descent d = {.db = db,
                        .is_strict = is_held && json_object_get(hold, "children") == NULL,
                        .is_later = json_object_get(hold, "children") != NULL,
                        .found = json_object(),
                        .owned = json_object()};
    enum dr_code rc = descend(
        &d, rows_of(d.owned, dr_json_get_text(hold, "database"), dr_json_get_text(hold, "table")),
        err);
    if (rc == DR_OK && is_held) {
        rc = write_conditions(&d, hold, err);
    }
    const char *key;
    json_t *child;
    *out = json_array();
    json_object_foreach(d.found, key, child)
    {
        dr_json_push(out, json_incref(child));
    }
    while (d.count > 0) {
        dr_sql_table_destroy(d.table[--d.count]);
    }
    dr_free((void *)d.table);
    json_decref(d.found);
    json_decref(d.owned);
    return rc == DR_OK && *out == NULL ? dr_fail_text(err) : rc;
}

/* Whether one of the hold's records is the same in the first `count` of these. */
static bool is_recorded(const json_t *hold, const json_t *child, size_t count)
{
    static const char *const keys[] = {"database", "table", "held"};
    const json_t *children = json_object_get(hold, "children");
    for (size_t i = 0; i <= json_array_size(children); i++) {
        const json_t *record = i == 0 ? hold : json_array_get(children, i - 1);
        bool is_same = true;
        for (size_t k = 0; k < count; k++) {
            is_same = is_same &&
                      json_equal(json_object_get(record, keys[k]), json_object_get(child, keys[k]));
        }
        if (is_same) {
            return true;
        }
    }
    return false;
}

/* A purge with children asks for each of its tables, so the answer lasts for a moment. If the
 * hold's table cannot be found, the recorded children are all that is known. */
static enum dr_code find_later(struct dr_sqldb *db, json_t *hold, struct dr_err *err)
{
    const json_int_t until = dr_json_get_integer(hold, "later_until");
    json_t *found = NULL;
    if (json_object_get(hold, "children") == NULL ||
        ((json_int_t)dr_mono_now() < until && dr_sqldb_info(db)->dialect != DR_SQL_SQLITE)) {
        return DR_OK;
    }
    json_t *root = json_copy(hold); /* its table may have come to refer to itself */
    enum dr_code rc = root == NULL ? dr_fail_text(err) : hold_find_children(db, root, &found, err);
    dr_json_push(&found,
                 json_pack("{s:O, s:O, s:O*, s:O*}", "database", json_object_get(root, "database"),
                           "table", json_object_get(root, "table"), "own",
                           json_object_get(root, "own"), "held", json_object_get(root, "held")));
    json_decref(root);
    for (size_t i = json_array_size(found); i-- > 0;) {
        json_t *child = json_array_get(found, i);
        (void)json_object_set_new(child, "is_again", json_boolean(is_recorded(hold, child, 2)));
        (void)((json_object_get(child, "held") == NULL || is_recorded(hold, child, 3)) &&
               json_array_remove(found, i));
    }
    if (rc != DR_OK && rc != DR_NOT_FOUND && rc != DR_DENIED) {
        json_decref(found);
        return rc;
    }
    return json_object_update_new(hold, json_pack("{s:o, s:I}", "later", found, "later_until",
                                                  (json_int_t)dr_mono_now() + FRESH_MS)) == 0
               ? DR_OK
               : dr_fail_text(err);
}

enum dr_code hold_list_entries(struct dr_sqldb *db, json_t *hold, json_t *out, struct dr_err *err)
{
    static const char *const lists[] = {"children", "later"};
    const enum dr_code rc = find_later(db, hold, err);
    int bad = rc == DR_OK ? json_array_append(out, hold) : 0;
    for (size_t n = 0; rc == DR_OK && n < sizeof lists / sizeof lists[0]; n++) {
        const json_t *children = json_object_get(hold, lists[n]);
        for (size_t i = 0; i < json_array_size(children); i++) {
            json_t *child = json_copy(json_array_get(children, i));
            if (json_object_get(hold, "oid") == NULL) {
                (void)json_object_del(child, "oid");
            }
            bad |= json_object_update_new(
                child, json_pack("{s:O*, s:O*, s:b, s:b}", "name", json_object_get(hold, "name"),
                                 "zone", json_object_get(hold, "zone"), "certain",
                                 dr_json_get_flag(hold, "certain"), "is_child", true));
            bad |= json_array_append_new(out, child);
        }
    }
    return bad == 0 ? rc : dr_fail_text(err);
}
