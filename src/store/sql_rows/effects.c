/* SPDX-License-Identifier: Apache-2.0 */
/* Answers questions about what triggers may write. Pure. */
#include <string.h>
#include <strings.h>

#include "store/sql_rows/sql_rows_private.h"
#include "store/sql_text/sqltext.h"

static bool assigns(const struct sql_write *w, const char *table, const char *column)
{
    return dr_sql_has_name(w->tables, table) && dr_sql_has_name(w->columns, column);
}

enum sql_setting sql_rows_sets(const struct sql_effects *e, const char *table, const char *column)
{
    enum sql_setting found = SQL_LEAVES;
    for (size_t i = 0; found != SQL_DERIVES && i < e->count; i++) {
        if (assigns(&e->at[i], table, column)) {
            found = e->at[i].is_clock ? SQL_STAMPS : SQL_DERIVES;
        }
    }
    const bool is_named =
        e->is_unclear && dr_sql_has_name(e->words, table) && dr_sql_has_name(e->words, column);
    return found == SQL_LEAVES && is_named ? SQL_DERIVES : found;
}

bool sql_rows_does(const struct sql_effects *e, enum sql_verb verb, const char *table)
{
    bool is_so = false;
    for (size_t i = 0; !is_so && i < e->count; i++) {
        is_so = e->at[i].verb == verb && (table == NULL || dr_sql_has_name(e->at[i].tables, table));
    }
    return is_so;
}

bool sql_rows_fills(const struct sql_effects *e, const char *table, const char *column)
{
    return dr_sql_has_name(e->words, column) || sql_rows_sets(e, table, column) != SQL_LEAVES;
}

bool sql_rows_derives_from_overwritten(const struct sql_effects *e, const char *table,
                                       const char *column, const char *source)
{
    bool is_overwritten = false;
    for (size_t i = 0; i < e->count; i++) {
        const struct sql_write *w = &e->at[i];
        if (is_overwritten && assigns(w, table, column) && dr_sql_has_name(w->value, source)) {
            return true;
        }
        is_overwritten |= w->verb == SQL_SETS_NEW && assigns(w, table, source);
    }
    return false;
}

static bool is_itself_or_parent(const struct dr_sql_table *t, const char *name)
{
    bool is_so = strcasecmp(t->name, name) == 0;
    for (uint32_t i = 0; i < t->foreign_key_count; i++) {
        is_so |= strcasecmp(t->foreign_key[i].parent_table, name) == 0;
    }
    return is_so;
}

/* Deleting from a table and inserting into it again only rebuilds it. */
bool sql_rows_only_adds(const struct sql_effects *e, const struct dr_sql_table *t,
                        const char *child)
{
    bool is_so = !e->is_unclear;
    for (size_t i = 0; is_so && i < e->count; i++) {
        const struct sql_write *w = &e->at[i];
        const bool is_of_child = dr_sql_has_name(w->tables, child);
        if (w->verb == SQL_UPDATES) {
            is_so = w->is_count || (!is_of_child && is_itself_or_parent(t, w->table));
        } else if (w->verb == SQL_DELETES) {
            is_so = !is_of_child && sql_rows_does(e, SQL_INSERTS, w->table);
        }
    }
    return is_so;
}

/* A deferred DELETE trigger runs after the parent has been archived. */
bool sql_rows_only_counts(const struct sql_triggers *all, const struct sql_target *t)
{
    const struct sql_effects *e = &all->insert;
    bool counts = false;
    for (size_t i = 0; i < e->count; i++) {
        const struct sql_write *w = &e->at[i];
        const bool is_undone = sql_rows_sets(&all->delete, w->table, w->column) != SQL_LEAVES;
        const bool is_repaired = w->verb == SQL_UPDATES && sql_rows_has_relative(t, w->table);
        if (w->verb == SQL_INSERTS || w->verb == SQL_DELETES || !(is_undone || is_repaired)) {
            return false;
        }
        counts |= is_undone && w->verb == SQL_UPDATES && !w->is_clock;
    }
    return counts && !e->signals && !e->is_unclear && !t->table->has_deferrable_trigger;
}

static void add_writes(const struct sql_effects *e, const char *table, struct dr_str *out)
{
    struct dr_str name = {0};
    for (size_t i = 0; i < e->count; i++) {
        const struct sql_write *w = &e->at[i];
        dr_str_clear(&name);
        dr_str_addf(&name, "%s%s%s", w->table, w->column[0] == '\0' ? "" : ".", w->column);
        if ((w->verb != SQL_SETS_NEW || strcasecmp(w->table, table) != 0) &&
            !dr_sql_has_name(dr_str_text(out), dr_str_text(&name))) {
            dr_str_addf(out, "%s%s", out->len > 0 ? ", " : "", dr_str_text(&name));
        }
    }
    dr_str_fini(&name);
}

void sql_rows_add_effects(const struct sql_triggers *all, const char *table, struct dr_str *out)
{
    add_writes(&all->insert, table, out);
    add_writes(&all->delete, table, out);
    if (all->insert.is_unclear || all->delete.is_unclear) {
        dr_str_addf(out, "%stables that drover cannot tell", out->len > 0 ? ", " : "");
    }
}
