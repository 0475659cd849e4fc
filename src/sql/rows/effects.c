/* SPDX-License-Identifier: Apache-2.0 */
/* Answers questions about what triggers may write. */
#include "sql/rows/effects.h"

#include <string.h>
#include <strings.h>

#include "sql/rows/rows_private.h"
#include "sql/text/sqltext.h"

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

bool sql_rows_is_moved_by_update(struct sql_run *r, const struct sql_target *t,
                                 const struct dr_sql_column *c)
{
    if (!dr_sql_table_fires_users(t->table, DR_SQL_ON_UPDATE)) {
        return false;
    }
    const struct sql_effects *e = &sql_rows_read_triggers(r, t->known)->update;
    const bool is_time = c->logical == DR_LOGICAL_TIMESTAMP || c->logical == DR_LOGICAL_TIMESTAMPTZ;
    return sql_rows_sets(e, t->table->name, c->name) != SQL_LEAVES || (e->is_unclear && is_time);
}

bool sql_rows_does(const struct sql_effects *e, enum sql_verb verb, const char *table)
{
    bool is_found = false;
    for (size_t i = 0; !is_found && i < e->count; i++) {
        is_found =
            e->at[i].verb == verb && (table == nullptr || dr_sql_has_name(e->at[i].tables, table));
    }
    return is_found;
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
    return strcasecmp(t->name, name) == 0 || dr_sql_table_has_parent(t, name);
}

/* Deleting from a table and inserting into it again only rebuilds it. A column that is computed
 * from itself, and that the opposite event sets too, is a total. */
bool sql_rows_only_adds(const struct sql_effects *e, const struct sql_effects *opposite,
                        const struct dr_sql_table *t, const char *child)
{
    bool only_adds = !e->is_unclear;
    for (size_t i = 0; only_adds && i < e->count; i++) {
        const struct sql_write *w = &e->at[i];
        const bool is_of_child = dr_sql_has_name(w->tables, child);
        if (w->verb == SQL_UPDATES) {
            only_adds = w->is_count ||
                        (dr_sql_has_name(w->value, w->column) &&
                         sql_rows_sets(opposite, w->table, w->column) != SQL_LEAVES) ||
                        (!is_of_child && is_itself_or_parent(t, w->table));
        } else if (w->verb == SQL_DELETES) {
            only_adds = !is_of_child && sql_rows_does(e, SQL_INSERTS, w->table);
        }
    }
    return only_adds;
}

bool sql_rows_makes_up_for(const struct sql_write *w, const struct sql_effects *purge)
{
    bool is_made_up =
        w->verb == SQL_UPDATES && sql_rows_sets(purge, w->table, w->column) != SQL_LEAVES;
    for (size_t i = 0; i < purge->count; i++) {
        const struct sql_write *p = &purge->at[i];
        is_made_up |= p->verb != w->verb && p->verb != SQL_SETS_NEW && !p->is_clock &&
                      dr_sql_has_name(p->tables, w->table) &&
                      (p->verb != SQL_INSERTS || w->verb == SQL_DELETES);
    }
    return is_made_up && w->verb != SQL_SETS_NEW && !w->is_clock;
}

/* A deferred DELETE trigger runs after the parent has been archived. */
bool sql_rows_has_counterpart(const struct sql_triggers *all, const struct sql_target *t)
{
    bool has = false;
    for (size_t i = 0; !has && i < all->insert.count; i++) {
        const struct sql_write *w = &all->insert.at[i];
        has = sql_rows_makes_up_for(w, &all->delete) &&
              !(t->table->has_deferrable_trigger && sql_rows_has_relative(t, w->table));
    }
    return has;
}

static void add_writes(const struct sql_effects *e, const char *table, struct dr_str *out)
{
    DR_AUTO(str) struct dr_str name = {};
    for (size_t i = 0; i < e->count; i++) {
        const struct sql_write *w = &e->at[i];
        dr_str_clear(&name);
        dr_str_addf(&name, "%s%s%s", w->table, w->column[0] == '\0' ? "" : ".", w->column);
        if ((w->verb != SQL_SETS_NEW || strcasecmp(w->table, table) != 0) &&
            !dr_sql_has_name(dr_str_text(out), dr_str_text(&name))) {
            dr_str_addf(out, "%s%s", out->len > 0 ? ", " : "", dr_str_text(&name));
        }
    }
}

void sql_rows_report_effects(struct sql_run *r, const struct sql_target *t,
                             const struct sql_effects *purge, const struct sql_effects *undo,
                             const char *table)
{
    struct dr_str out = {};
    add_writes(undo, table, &out);
    add_writes(purge, table, &out);
    if (purge->is_unclear || undo->is_unclear) {
        dr_str_addf(&out, "%stables that drover cannot tell", out.len > 0 ? ", " : "");
    }
    const struct dr_difference d = {.kind = DR_TABLE_EFFECTS,
                                    .table = t->shown,
                                    .to = dr_sql_keep(&r->x, &out),
                                    .is_settled = true};
    if (d.to[0] != '\0') {
        r->x.rc = dr_restore_differ(r->load->restore, &d, &r->err);
    }
}

static enum dr_sql_unlinking find_unlinking(const struct sql_effects *e, const char *child,
                                            const char *column)
{
    if (e->is_unclear) {
        return DR_UNLINKS_PERHAPS;
    }
    if (sql_rows_sets(e, child, column) == SQL_LEAVES) {
        return DR_UNLINKS_NEVER;
    }
    for (size_t i = 0; i < e->count; i++) {
        if (assigns(&e->at[i], child, column) &&
            !dr_sql_token_is(dr_sql_token_after((struct dr_sql_token){e->at[i].value, 0}),
                             "null")) {
            return DR_UNLINKS_PERHAPS;
        }
    }
    return e->is_conditional || sql_rows_does(e, SQL_DELETES, child) ? DR_UNLINKS_PERHAPS
                                                                     : DR_UNLINKS_BY_NULL;
}

enum dr_code dr_sql_loader_unlinks(struct dr_sql_loader *loader, const struct dr_sql_table *parent,
                                   const char *child, const char *column,
                                   enum dr_sql_unlinking *out, struct dr_err *err)
{
    struct sql_run r;
    sql_rows_run_init(&r, loader, nullptr);
    struct sql_known *k = sql_rows_know(&r, parent->schema, parent->listed_name, false);
    *out = k == nullptr ? DR_UNLINKS_PERHAPS
                        : find_unlinking(&sql_rows_read_triggers(&r, k)->delete, child, column);
    return sql_rows_run_fini(&r, err);
}

enum dr_code dr_sql_find_changes(struct dr_sqldb *db, const struct dr_sql_table *t,
                                 const char *mask, struct dr_arena *a, struct dr_sql_changes *out,
                                 struct dr_err *err)
{
    struct dr_sql_loader *loader = dr_sql_loader_create(db);
    struct sql_run r;
    struct sql_known known = {.table = (struct dr_sql_table *)t};
    sql_rows_run_init(&r, loader, nullptr);
    const struct sql_effects *e = &sql_rows_read_triggers(&r, &known)->update;
    *out = (struct dr_sql_changes){"", !e->is_unclear      ? ""
                                       : *e->words != '\0' ? e->words
                                                           : nullptr};
    for (size_t i = 0; out->tables != nullptr && i < e->count; i++) {
        if (*e->at[i].column == '\0' || strcasecmp(e->at[i].table, t->name) != 0) {
            out->tables = dr_arena_printf(a, "%s %s", out->tables, e->at[i].tables);
        }
    }
    for (const struct dr_sql_column *c = t->column; c < t->column + t->column_count; c++) {
        if (c->is_generated || c->is_stamped ||
            strcasestr(mask, dr_arena_printf(a, "\"%s\":", c->name)) != nullptr ||
            strpbrk(c->name, "\"\\") != nullptr ||
            sql_rows_sets(e, t->name, c->name) != SQL_LEAVES) {
            out->columns = dr_arena_printf(a, "%s \"%s\"", out->columns, c->name);
        }
    }
    const enum dr_code rc = sql_rows_run_fini(&r, err);
    dr_sql_loader_destroy(loader);
    return rc;
}
