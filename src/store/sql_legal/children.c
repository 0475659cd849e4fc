/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the tables whose rows refer to held rows, on any level, and writes a condition for each.
 * Runs on the connection's thread. */
#include <string.h>

#include "base/clock.h"
#include "store/sql_legal/sql_legal_private.h"

enum { DEPTH_MAX = 32, FORMS = 2, FRESH_MS = 2000 };

static const char *const forms[FORMS] = {"own", "held"};

struct descent {
    struct dr_sqldb *db;
    bool writes_conditions;
    bool is_later; /* the hold exists, and this login may see less than the one that added it */
    json_t *found; /* by quoted name */
    const struct dr_sql_table *path[DEPTH_MAX];
    size_t depth;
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
        hold_add_table(out, "drover_row", k->parent_column[i]);
    }
    for (uint32_t i = 0; is_recursive && i < k->columns.count; i++) {
        dr_str_addf(out, i == 0 ? " FROM %s drover_row, drover_tree WHERE " : " AND ",
                    parent->quoted);
        hold_add_table(out, "drover_row", k->child_column[i]);
        dr_str_add(out, " = ");
        hold_add_table(out, "drover_tree", k->parent_column[i]);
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
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < FORMS; i++) {
        const char *before = dr_legal_text(to, forms[i]);
        const char *given = dr_legal_text(from, forms[i]);
        struct dr_str text = {0};
        dr_str_addf(&text, before != NULL ? "(%s) OR " : "%.0s", before != NULL ? before : "");
        if (k == NULL) {
            dr_str_add(&text, given);
        } else {
            add_referring(parent, k, given != NULL ? given : "1 = 1", k->is_self, &text);
        }
        if (text.len > DR_SQL_EXPRESSION_BYTES_MAX) {
            rc = dr_fail(err, DR_INPUT,
                         "too many foreign keys lead to %s; hold the tables that matter one by one",
                         parent->name);
        } else if (text.is_short ||
                   json_object_set_new(to, forms[i], json_string(text.data)) != 0) {
            rc = dr_fail_nomem(err);
        }
        dr_str_fini(&text);
    }
    return rc;
}

static bool is_on_path(const struct descent *d, const char *schema, const char *name)
{
    for (size_t i = 0; i < d->depth; i++) {
        if (strcmp(d->path[i]->schema, schema) == 0 && strcmp(d->path[i]->listed_name, name) == 0) {
            return true;
        }
    }
    return false;
}

static enum dr_code descend(struct descent *d, json_t *rows, struct dr_err *err);

/* A reference that is only set to NULL does not make its row a part of the held one, so it is held
 * but its own children are not. */
static enum dr_code follow(struct descent *d, const json_t *parents, const struct dr_sql_table *t,
                           const struct dr_sql_foreign_key *k, struct dr_err *err)
{
    const char *schema = k->root_table != NULL ? k->root_schema : k->child_schema;
    const char *name = k->root_table != NULL ? k->root_table : k->child_table;
    char *key = dr_asprintf("%s.%s", schema, name);
    json_t *rows = json_pack("{s:s, s:s}", "database", schema, "table", name);
    json_t *all = key == NULL ? NULL : json_object_get(d->found, key);
    const bool is_new = all == NULL;
    enum dr_code rc = DR_OK;
    if (key == NULL || rows == NULL ||
        (is_new && json_object_set_new(d->found, key, all = json_copy(rows)) != 0)) {
        rc = dr_fail_nomem(err);
    } else if (d->writes_conditions) {
        rc = k->columns.count > 0 && k->is_readable
                 ? widen(rows, parents, t, k, err)
                 : dr_fail(err, DR_DENIED, "%s refers to %s, and this login cannot read it", key,
                           t->name);
    }
    if (rc == DR_OK && (is_new || d->writes_conditions) && k->is_readable &&
        k->on_delete != DR_SQL_SET_NULL && !is_on_path(d, schema, name)) {
        rc = descend(d, rows, err);
    }
    if (rc == DR_OK && d->writes_conditions) {
        rc = widen(all, rows, t, NULL, err);
    }
    json_decref(rows);
    dr_free(key);
    return rc;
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

static enum dr_code descend(struct descent *d, json_t *rows, struct dr_err *err)
{
    struct dr_sql_table *t = NULL;
    enum dr_code rc =
        d->depth == DEPTH_MAX
            ? dr_fail(err, DR_INPUT, "more than %d levels of tables depend on each other",
                      DEPTH_MAX)
            : dr_sql_table_read(d->db, dr_legal_text(rows, "database"),
                                dr_legal_text(rows, "table"), DR_SQL_CHILDREN, &t, err);
    if (rc != DR_OK) {
        return rc;
    }
    const struct dr_sql_foreign_key *const end = t->child + t->child_count;
    const bool is_part = d->writes_conditions && json_object_get(rows, "own") != NULL &&
                         !(d->is_later && d->depth == 0);
    d->path[d->depth++] = t;
    for (const struct dr_sql_foreign_key *k = t->child; rc == DR_OK && is_part && k < end; k++) {
        json_t *before = k->is_self ? json_copy(rows) : NULL;
        rc = !k->is_self      ? DR_OK
             : before == NULL ? dr_fail_nomem(err)
                              : widen(rows, before, t, k, err);
        json_decref(before);
    }
    for (const struct dr_sql_foreign_key *k = t->child; rc == DR_OK && k < end; k++) {
        const bool is_hidden = d->is_later && (!k->is_readable || k->columns.count == 0);
        rc = k->is_self || is_hidden || is_repeated(t, k) ? DR_OK : follow(d, rows, t, k, err);
    }
    d->depth--;
    dr_sql_table_destroy(t);
    return rc;
}

enum dr_code hold_find_children(struct dr_sqldb *db, json_t *hold, json_t **out, struct dr_err *err)
{
    struct descent d = {.db = db,
                        .writes_conditions = hold_is(hold, "with_children"),
                        .is_later = json_object_get(hold, "children") != NULL,
                        .found = json_object()};
    enum dr_code rc = d.found == NULL ? dr_fail_nomem(err) : descend(&d, hold, err);
    const char *key;
    json_t *child;
    *out = json_array();
    json_object_foreach(d.found, key, child)
    {
        dr_json_push(out, json_incref(child));
    }
    json_decref(d.found);
    return rc == DR_OK && *out == NULL ? dr_fail_nomem(err) : rc;
}

static bool is_recorded(const json_t *hold, const json_t *child)
{
    static const char *const keys[] = {"database", "table", "held"};
    const json_t *children = json_object_get(hold, "children");
    for (size_t i = 0; i < json_array_size(children); i++) {
        bool is_same = true;
        for (size_t k = 0; k < sizeof keys / sizeof keys[0]; k++) {
            is_same = is_same && json_equal(json_object_get(json_array_get(children, i), keys[k]),
                                            json_object_get(child, keys[k]));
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
    const json_int_t until = json_integer_value(json_object_get(hold, "later_until"));
    json_t *found = NULL;
    if (json_object_get(hold, "children") == NULL ||
        ((json_int_t)dr_mono_now() < until && dr_sqldb_info(db)->dialect != DR_SQL_SQLITE)) {
        return DR_OK;
    }
    enum dr_code rc = hold_find_children(db, hold, &found, err);
    for (size_t i = json_array_size(found); i-- > 0;) {
        const json_t *child = json_array_get(found, i);
        (void)((json_object_get(child, "held") == NULL || is_recorded(hold, child)) &&
               json_array_remove(found, i));
    }
    if (rc != DR_OK && rc != DR_NOT_FOUND && rc != DR_DENIED) {
        json_decref(found);
        return rc;
    }
    return json_object_update_new(hold, json_pack("{s:o, s:I}", "later", found, "later_until",
                                                  (json_int_t)dr_mono_now() + FRESH_MS)) == 0
               ? DR_OK
               : dr_fail_nomem(err);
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
                                 hold_is(hold, "certain"), "is_child", true));
            bad |= json_array_append_new(out, child);
        }
    }
    return bad == 0 ? rc : dr_fail_nomem(err);
}
