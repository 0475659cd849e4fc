/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the tables that held rows refer to, and writes a condition for each. A foreign key keeps
 * such a parent from being deleted, but not from losing its name to a mask. Beyond the first level
 * only references that cannot be NULL are followed, since those lead to an owner. Runs on the
 * connection's thread. */
#include <string.h>

#include "sql/legal/legal_private.h"

constexpr int LEVELS_MAX = 3;

struct ascent {
    struct dr_sqldb *db;
    const struct dr_legal_hold *hold;
    struct dr_legal_hold **first;
};

/* The rows of the parent that a row of `child` refers to, for which `condition` is true or NULL. */
static const char *select_referenced(struct dr_arena *arena, const struct dr_sql_table *child,
                                     const struct dr_sql_foreign_key *k, const char *condition)
{
    DR_AUTO(str) struct dr_str sql = {};
    dr_str_add(&sql, "((");
    hold_add_names(&sql, k->parent_column, k->columns.count);
    dr_str_add(&sql, ") IN (SELECT ");
    hold_add_names(&sql, k->child_column, k->columns.count);
    dr_str_addf(&sql, " FROM %s WHERE (%s) IS NOT FALSE", child->quoted,
                condition != nullptr ? condition : "1 = 1");
    hold_add_not_null(&sql, k->child_column, k->columns.count);
    dr_str_addc(&sql, ')');
    hold_add_not_null(&sql, k->parent_column, k->columns.count);
    dr_str_addc(&sql, ')');
    return dr_arena_strdup(arena, sql.data);
}

/* Adds the rows to those of their table in the chain. */
static void add_rows(const struct ascent *a, const struct dr_legal_hold *rows)
{
    struct dr_arena *arena = a->hold->arena;
    struct dr_legal_hold **at = a->first;
    while (*at != nullptr && (strcmp((*at)->database, rows->database) != 0 ||
                              strcmp((*at)->table, rows->table) != 0)) {
        at = &(*at)->next_child;
    }
    if (*at == nullptr) {
        *at = dr_arena_memdup(arena, rows, sizeof *rows);
        return;
    }
    (*at)->own = dr_arena_printf(arena, "%s OR %s", (*at)->own, rows->own);
    (*at)->held = dr_arena_printf(arena, "%s OR %s", (*at)->held, rows->held);
}

static bool is_followed(const struct ascent *a, const struct dr_sql_table *t,
                        const struct dr_sql_foreign_key *k, int level)
{
    bool is_optional = false;
    for (uint32_t i = 0; i < k->columns.count; i++) {
        is_optional |= t->column[k->columns.at[i]].is_nullable;
    }
    return k->columns.count > 0 && !k->is_self && (level == 1 || !is_optional) &&
           !dr_legal_names(a->hold, k->parent_schema, k->parent_table);
}

// NOLINTNEXTLINE(misc-no-recursion)
static enum dr_code ascend(const struct ascent *a, const struct dr_sql_table *t,
                           const struct dr_legal_hold *rows, int level, struct dr_err *err)
{
    struct dr_arena *arena = a->hold->arena;
    for (uint32_t i = 0; level <= LEVELS_MAX && i < t->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *k = &t->foreign_key[i];
        DR_AUTO(sql_table) struct dr_sql_table *parent = nullptr;
        if (!is_followed(a, t, k, level)) {
            continue;
        }
        const enum dr_code rc = dr_sql_table_read(a->db, k->parent_schema, k->parent_table,
                                                  DR_SQL_UNENFORCED, &parent, err);
        if (rc == DR_NOT_FOUND) { /* SQLite and MariaDB allow that */
            dr_err_clear(err);
            continue;
        }
        DR_TRY(rc);
        const struct dr_legal_hold referenced = {.arena = arena,
                                                 .database = dr_arena_strdup(arena, parent->schema),
                                                 .table = dr_arena_strdup(arena, parent->name),
                                                 .own = select_referenced(arena, t, k, rows->own),
                                                 .held =
                                                     select_referenced(arena, t, k, rows->held)};
        add_rows(a, &referenced);
        DR_TRY(ascend(a, parent, &referenced, level + 1, err));
    }
    return DR_OK;
}

enum dr_code hold_find_parents(struct dr_sqldb *db, const struct dr_sql_table *t,
                               const struct dr_legal_hold *hold, struct dr_legal_hold **out,
                               struct dr_err *err)
{
    *out = nullptr;
    return ascend(&(struct ascent){db, hold, out}, t, hold, 1, err);
}
