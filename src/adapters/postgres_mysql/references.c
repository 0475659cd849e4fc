/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a purge away from rows that a foreign key still refers to. Such rows are not
 * read, and are looked for again once a batch is locked, so no cascade ever runs and no constraint
 * fails. In a tree each pass takes the leaves; undoing the passes backwards puts parents first. */
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "data/warning.h"
#include "sql/parse/facts.h"
#include "sql/text/sqltext.h"
#include "sql/walk/lookup.h"

/* An expression that reads the table may select more after each pass ("has no replies"), so it
 * must not be repeated level by level. */
static bool can_check(const struct sql_store_walk *w, const struct sql_store_child *child)
{
    if (w->table->key_count == 0 || !child->is_readable || w->spec.keeps_rows) {
        return false;
    }
    if (w->spec.where == nullptr) {
        return w->filter != nullptr || w->table->legal.holds != nullptr;
    }
    return !child->is_self || w->spec.is_fixed ||
           !dr_sql_reads_table(w->table->described->dialect, w->spec.where, w->table->name);
}

void sql_store_plan_references(struct sql_store_walk *w)
{
    for (uint32_t i = 0; !w->spec.keeps_rows && i < w->table->child_count; i++) {
        const struct sql_store_child *child = &w->table->child[i];
        bool is_checked = can_check(w, child);
        w->checks_references = w->checks_references || is_checked;
        w->is_tree = w->is_tree || (is_checked && child->is_self);
        bool is_unguarded = child->rule != nullptr || w->table->described->child[i].is_implied;
        w->may_cascade = w->may_cascade || (!is_checked && is_unguarded);
    }
}

/* With `is_per_row` the form is one that planners cannot turn into a join, which would read all of
 * the child for every batch. */
static void add_no_child(struct dr_sql_script *q, const struct sql_store_table *t,
                         const struct sql_store_child *child, bool is_per_row)
{
    dr_str_addf(&q->text, "%s(SELECT 1 FROM %s drover_child WHERE %s",
                q->is_pg ? "NOT EXISTS " : "", child->quoted, child->join);
    /* A row that refers only to itself can be deleted, except under InnoDB's RESTRICT. */
    if (child->is_self && (q->is_pg || child->rule != nullptr)) {
        for (uint32_t k = 0; k < t->key_count; k++) {
            const char *column = t->column[t->key[k]].quoted;
            dr_str_addf(&q->text, "%sdrover_child.%s <> %s.%s", k == 0 ? " AND (" : " OR ", column,
                        t->quoted, column);
        }
        dr_str_addc(&q->text, ')');
    }
    dr_str_add(&q->text, !q->is_pg ? " LIMIT 1) IS NULL" : is_per_row ? " OFFSET 0)" : ")");
}

void sql_store_add_unreferenced(struct dr_sql_script *q, const struct sql_store_walk *w,
                                bool *is_first)
{
    for (uint32_t i = 0; i < w->table->child_count; i++) {
        const struct sql_store_child *child = &w->table->child[i];
        if (can_check(w, child)) {
            sql_store_add_and(q, is_first);
            add_no_child(q, w->table, child, child->is_indexed);
        }
    }
}

/* ---- the survey ---- */

static enum dr_code warn_of_children(struct sql_store *s, const struct sql_store_table *t,
                                     struct dr_arena *a, struct dr_warnings *warnings,
                                     struct dr_err *err)
{
    struct dr_sql_lookup *doubtful = dr_arena_array(a, t->child_count + 1, sizeof *doubtful);
    size_t count = 0;
    for (uint32_t i = 0; i < t->child_count; i++) {
        const struct dr_sql_foreign_key *k = &t->described->child[i];
        if (k->is_readable && !k->is_indexed) {
            doubtful[count++] = (struct dr_sql_lookup){.quoted = t->child[i].quoted,
                                                       .column = k->child_column,
                                                       .column_count = k->columns.count};
        }
    }
    DR_TRY(dr_sql_lookups_explain(s->db, doubtful, count, a, err));
    for (const struct sql_store_child *child = t->child; child < t->child + t->child_count;
         child++) {
        if (!child->is_readable) {
            dr_warn(warnings, DR_WARN_MISSING_PRIVILEGE,
                    "%s refers to it, and this user cannot read all of that table", child->name);
        } else if (!child->is_indexed && (doubtful++)->index == nullptr) {
            dr_warn(
                warnings, DR_WARN_CHILD_NEEDS_INDEX,
                "deleting one row reads all of %s: first run CREATE INDEX CONCURRENTLY ON %s (%s)",
                child->name, child->quoted, child->columns);
        }
    }
    return DR_OK;
}

enum dr_code sql_store_survey_references(struct sql_store *s, const struct sql_store_walk *w,
                                         struct dr_collection *c, struct dr_arena *a,
                                         struct dr_sql_references *out,
                                         struct dr_warnings *warnings, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str names = {};
    bool is_first = true;
    DR_TRY(w->spec.keeps_rows ? DR_OK : warn_of_children(s, w->table, a, warnings, err));
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    /* A difference, because only "no child AND no child" can be planned as joins. */
    for (int i = 0; i < 2; i++) {
        dr_str_addf(&q.text, "%s (SELECT count(*) FROM %s", i == 0 ? "SELECT" : ") -",
                    w->table->from);
        is_first = true;
        sql_store_add_selection(&q, w, &is_first);
    }
    for (uint32_t i = 0; !w->spec.keeps_rows && i < w->table->child_count; i++) {
        const struct sql_store_child *child = &w->table->child[i];
        if (child->is_self || !can_check(w, child)) {
            continue;
        }
        sql_store_add_and(&q, &is_first);
        add_no_child(&q, w->table, child, false);
        if (i == 0 || strcmp(child[-1].name, child->name) != 0) {
            dr_str_addf(&names, "%s%s", names.len > 0 ? ", " : "", child->name);
        }
    }
    const int64_t rows = names.len > 0 ? dr_sql_number(&q, ")") : 0;
    const bool has_timed_out =
        dr_sql_ignore_error(&q, DR_UNREACHABLE) || dr_sql_ignore_error(&q, DR_BUSY);
    if (has_timed_out || (rows > 0 && c->selected != DR_EXTENT_COUNTED)) {
        c->referenced = sql_store_probe_referenced(s, w);
    }
    if (has_timed_out) {
        dr_warn(warnings, DR_WARN_REFERENCED_ROWS,
                "rows that other tables refer to stay; they could not be counted in time");
    }
    *out = (struct dr_sql_references){.tables = dr_arena_strdup(a, dr_str_text(&names)),
                                      .rows = (uint64_t)rows,
                                      .is_tree = w->is_tree};
    return q.rc;
}

static enum dr_code take_heir(void *arg, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    for (struct dr_sql_obstacle *o = arg; o != nullptr; o = o->next) {
        if (o->kind == DR_OBSTACLE_HEIR && dr_sql_is(&v[0], o->schema) &&
            dr_sql_is(&v[1], o->table)) {
            o->is_idle = false;
        }
    }
    return DR_OK;
}

enum dr_code sql_store_survey_relatives(struct sql_store *s, const struct sql_store_walk *w,
                                        struct dr_collection *c, struct dr_err *err)
{
    bool is_first = true;
    c->keeps_parents = !w->may_cascade;
    if (w->table->described->heirs.count == 0) {
        return DR_OK;
    }
    for (struct dr_sql_obstacle *o = c->obstacles; o != nullptr; o = o->next) {
        o->is_idle = o->kind == DR_OBSTACLE_HEIR;
    }
    /* Without the bounds of the walk, which are those of the table's own rows. */
    const struct sql_store_walk all = {.table = w->table,
                                       .filter = w->filter,
                                       .spec = {.where = w->spec.where, .zone = w->spec.zone}};
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, &all, err);
    dr_str_addf(&q.text,
                "SELECT nspname::text, relname::text FROM pg_class c, pg_namespace n, "
                "(SELECT DISTINCT tableoid AS heir FROM %s",
                w->table->quoted);
    sql_store_add_selection(&q, &all, &is_first);
    dr_str_add(&q.text, ") due WHERE c.oid = heir AND n.oid = relnamespace");
    enum dr_code rc = dr_sql_send(&q, take_heir, c->obstacles);
    for (struct dr_sql_obstacle *o = c->obstacles; rc != DR_OK && o != nullptr; o = o->next) {
        o->is_idle = false;
    }
    return rc;
}
