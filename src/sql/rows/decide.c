/* SPDX-License-Identifier: Apache-2.0 */
/* Finds what a person must decide before archived rows go back: a column whose values may mean
 * something else now, and triggers that would do their work a second time.
 *
 * Reading a row back proves only that the server has stored what it was sent. It cannot show that a
 * migration has turned prices into cents, or that a trigger has queued a mail. So an open decision
 * is an obstacle, and no row of its table comes back. */
#include <string.h>
#include <strings.h>

#include "base/words.h"
#include "data/decision.h"
#include "sql/rows/rows_private.h"
#include "sql/rows/widening.h"
#include "sql/text/sqltext.h"
#include "store/restore_decision.h"

void sql_rows_add_obstacle(struct sql_run *r, struct sql_target *t, const char *reason)
{
    if (t->obstacle == nullptr) {
        t->obstacle = reason;
    } else {
        t->obstacle = dr_sql_format(&r->x, "%s. Also, %s", t->obstacle, reason);
    }
}

void sql_rows_require_named(struct sql_run *r, struct sql_target *t,
                            const struct dr_restore *restore, const char *name, const char *column,
                            const char *text)
{
    if (!sql_rows_ok(r) || dr_decision_is_recorded(restore->fit, name, nullptr)) {
        return;
    }
    r->x.rc = dr_restore_add_decision(restore, t->shown, column, name, text, &r->err);
    sql_rows_add_obstacle(r, t, dr_sql_format(&r->x, "--accept %s is missing: %s", name, text));
}

void sql_rows_require_decision(struct sql_run *r, struct sql_target *t,
                               const struct dr_restore *restore, const char *topic,
                               const char *column, const char *text)
{
    const char *subject =
        column == nullptr ? t->shown : dr_sql_format(&r->x, "%s.%s", t->shown, column);
    DR_AUTO(free) char *name = dr_decision_name(topic, subject);
    sql_rows_require_named(r, t, restore, name, column, text);
}

/* ---- columns ---- */

static void judge_type(struct sql_run *r, struct sql_target *t, const struct dr_restore *restore,
                       const struct sql_pair *p)
{
    const char *name = p->from->name;
    if (!p->is_retyped || p->is_foreign || t->part->shape->is_elsewhere ||
        dr_fit_converts(&t->location, name) || dr_sql_is_widened(r->x.dialect, p->from, p->to)) {
        return;
    }
    sql_rows_require_decision(
        r, t, restore, "retyped-column", name,
        dr_sql_format(&r->x,
                      "column %s was %s and is %s now. Its values would come back as they were, "
                      "which is wrong if the migration has computed new ones, as with USING. "
                      "--convert-column %s also accepts values that the new type changes",
                      name, p->from->type, p->to->type, name));
}

/* Only PostgreSQL numbers its columns. Elsewhere "add, copy, drop, rename" shows only in that the
 * column now follows one that it used to precede. */
static bool has_moved_back(const struct sql_run *r, const struct sql_target *t,
                           const struct sql_pair *p)
{
    if (r->x.is_pg || p->is_foreign || p->from->type == nullptr) {
        return false;
    }
    for (const struct sql_pair *later = p + 1; later < t->pair + t->pair_count; later++) {
        if (later->to != nullptr && later->to < p->to &&
            strcmp(later->to->name, later->from->name) == 0) {
            return true;
        }
    }
    return false;
}

static void judge_replacement(struct sql_run *r, struct sql_target *t,
                              const struct dr_restore *restore, const struct sql_pair *p)
{
    const char *name = p->from->name;
    const bool has_option =
        dr_fit_column_name(&t->location, name) != nullptr || dr_fit_converts(&t->location, name);
    if (has_option || p->from->is_generated || t->part->shape->is_elsewhere ||
        (!p->is_replaced && !has_moved_back(r, t, p))) {
        return;
    }
    sql_rows_require_decision(
        r, t, restore, "replaced-column", name,
        dr_sql_format(&r->x,
                      "column %s %s by a new one of that name, which would get the archived "
                      "values. That is wrong unless the migration has copied them unchanged",
                      name,
                      p->is_replaced ? "was replaced" : "has moved, so it may have been replaced"));
}

void sql_rows_judge_column(struct sql_run *r, struct sql_target *t,
                           const struct dr_restore *restore, const struct sql_pair *p)
{
    judge_replacement(r, t, restore, p);
    judge_type(r, t, restore, p);
}

/* ---- triggers ---- */

static bool is_purged(const struct sql_run *r, const char *table)
{
    DR_JSON_MEMBERS (name, rows, r->load->purged) {
        const char *dot = strchr(name, '.');
        if (strcasecmp(name, table) == 0 || (dot != nullptr && strcasecmp(dot + 1, table) == 0)) {
            return true;
        }
    }
    return false;
}

static bool is_mirrored(const struct sql_run *r, const struct sql_target *t,
                        const struct sql_write *w)
{
    return !r->load->skips_counterparts && sql_rows_makes_up_for(w, &t->known->triggers.delete);
}

/* Whether the write leaves no trace, because the loader repairs it, or only one of the time. */
static bool is_harmless(const struct sql_run *r, const struct sql_target *t,
                        const struct sql_effects *e, const struct sql_write *w)
{
    switch (w->verb) {
    case SQL_SETS_NEW:
        return true;
    case SQL_UPDATES:
        return w->is_clock || strcasecmp(w->table, t->table->name) == 0 ||
               sql_rows_has_relative(t, w->table);
    case SQL_INSERTS:
        return is_purged(r, w->table) &&
               sql_rows_only_adds(e, &t->known->triggers.delete, t->table, w->table);
    case SQL_DELETES:
        break;
    }
    return false;
}

/* On SQLite, that is a trigger which feeds a virtual table, such as a full-text index. */
static bool must_fire(const struct sql_run *r, const struct sql_target *t, const char *trigger)
{
    return r->x.dialect == DR_SQL_SQLITE &&
           dr_sql_has_name(dr_or_empty(t->table->firm_triggers), trigger);
}

/* What the trigger would do again although the purge has not undone it, or NULL. */
static const char *find_repeated_work(struct sql_run *r, const struct sql_target *t,
                                      const struct sql_trigger *g)
{
    const struct sql_effects *e = &g->effects;
    for (size_t i = 0; i < e->count; i++) {
        const struct sql_write *w = &e->at[i];
        if (!is_mirrored(r, t, w) && !is_harmless(r, t, e, w)) {
            return dr_sql_format(&r->x, "writes to %s", w->table);
        }
    }
    if (e->notifies) {
        return "sends a notification";
    }
    return e->is_unclear || e->outside != nullptr ? "runs code that drover cannot follow" : nullptr;
}

bool sql_rows_is_unmirrored(struct sql_run *r, const struct sql_target *t, const char *trigger)
{
    const struct sql_triggers *all = &t->known->triggers;
    for (size_t i = 0; i < all->inserter_count; i++) {
        const struct sql_trigger *g = &all->inserter[i];
        if (strcmp(g->name, trigger) != 0) {
            continue;
        }
        for (size_t n = 0; n < g->effects.count; n++) {
            if (is_mirrored(r, t, &g->effects.at[n])) {
                return false;
            }
        }
        return find_repeated_work(r, t, g) != nullptr;
    }
    return false;
}

void sql_rows_judge_triggers(struct sql_run *r, struct sql_target *t, const char *firing)
{
    const struct sql_triggers *all = sql_rows_read_triggers(r, t->known);
    struct dr_str work = {};
    for (size_t i = 0; i < all->inserter_count; i++) {
        const struct sql_trigger *g = &all->inserter[i];
        const bool is_judged = strstr(firing, g->name) != nullptr && !must_fire(r, t, g->name);
        const char *what = is_judged ? find_repeated_work(r, t, g) : nullptr;
        if (what != nullptr) {
            dr_str_addf(&work, "%s%s %s", work.len > 0 ? ", and " : "", g->name, what);
        }
    }
    const char *found = dr_sql_keep(&r->x, &work);
    if (found[0] == '\0') {
        return;
    }
    const bool had_obstacle = t->obstacle != nullptr;
    sql_rows_require_decision(
        r, t, r->load->restore, "triggers-fire-again", nullptr,
        dr_sql_format(&r->x, "triggers would treat the rows as new ones: %s. Instead, %s", found,
                      sql_rows_advise_against(r, t)));
    t->is_refused |= !had_obstacle && t->obstacle != nullptr;
}
