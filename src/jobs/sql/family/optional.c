/* SPDX-License-Identifier: Apache-2.0 */
/* Foreign keys that do not show whether the child belongs to its parent: those that are nullable or
 * refer to their own table, and do not cascade. An invited user refers to the inviter by one.
 *
 * Until the job has decided about such a link, it takes only rows that go anyway: those that are
 * selected, or descend from a selected row by other links. The plan asks if it finds any others.
 * One that arrives later keeps its family, like the row of a kept table. To tell the two apart, a
 * batch reads the ancestors of the link's children, and compares them with the selection.
 * On the thread of the model. */
#include "jobs/sql/family/run_private.h"

#include <inttypes.h>

#include "data/decision.h"

static const char TOPIC[] = "deleted-children";
/* More than a batch can delete. */
constexpr int ANCESTORS_MAX = 100001;

static const char *subject_of(struct family_db *db, const struct family_link *l)
{
    return dr_sql_format(&db->x, "%s.%s", l->child->shown, family_names(db, &l->from, "+"));
}

static bool is_optional(const struct family_link *l)
{
    return l->action == FAMILY_DELETE && l->is_optional;
}

bool family_optional_mark(struct family_model *m, const json_t *job)
{
    bool has_undecided = false;
    for (size_t i = 0; i < m->order_count; i++) {
        for (struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            l->is_undecided =
                is_optional(l) && !dr_decision_is_recorded(job, TOPIC, subject_of(m->db, l));
            has_undecided |= l->is_undecided;
        }
    }
    return has_undecided;
}

/* ---- the plan ---- */

static const char *way_to_keep(const struct family_model *m, const struct family_link *l)
{
    struct family_db *db = m->db;
    const char *column = family_unlink_name(db, l);
    if (m->is_statement) {
        return "to keep them, change that reference first, with another command";
    }
    if (column != nullptr) {
        return dr_sql_format(&db->x, "a purge with --set-null %s keeps and unlinks them", column);
    }
    if (l->child->seed == nullptr) {
        return dr_sql_format(&db->x, "--keep %s keeps them, with the rows that they refer to",
                             l->child->shown);
    }
    return "--skip-referenced keeps them, with the rows that they refer to";
}

static void require_decision(struct family_model *m, const struct family_link *l)
{
    struct family_db *db = m->db;
    dr_require_decision(m->warnings, DR_LOSS_NULLABLE_KEY, TOPIC, subject_of(db, l),
                        "%" PRIu64 " unselected %s of %s would be deleted, because %s refers to a "
                        "deleted row of %s; %s",
                        l->rows, l->rows == 1 ? "row" : "rows", l->child->shown,
                        family_names(db, &l->from, "+"), l->parent->shown, way_to_keep(m, l));
}

/* Requires a decision for each undecided link that the census has found further rows by, and takes
 * it as made. Returns whether there was one. */
static bool require_decisions(struct family_model *m)
{
    bool has_asked = false;
    for (size_t i = 0; i < m->order_count; i++) {
        for (struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            if (l->is_undecided && l->rows > 0) {
                require_decision(m, l);
                l->is_undecided = false;
                has_asked = true;
            }
        }
    }
    return has_asked;
}

bool family_optional_count(struct family_model *m, const json_t *job)
{
    const bool has_undecided = family_optional_mark(m, job);
    m->has_reached = m->has_reached && !has_undecided;
    family_census_count(m);
    while (family_ok(m->db) && require_decisions(m)) {
        m->has_reached = false;
        family_census_count(m);
    }
    for (size_t i = 0; i < m->order_count; i++) { /* the rehearsal can rely on the census */
        for (struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            l->is_undecided = false;
        }
    }
    return has_undecided;
}

/* ---- a batch ---- */

/* Some rows, and their ancestors by decided links. The arrays have an entry for each table. */
struct ancestry {
    struct family_run *run;
    struct family_rows *found, *going;
    struct family_rows *first, *last; /* the found rows, level by level */
    struct dr_set seen;
    bool is_cut; /* there were too many to read */
};

static bool is_decided(const struct family_link *l)
{
    return l->action == FAMILY_DELETE && !l->is_undecided;
}

static struct family_rows read_handles(struct ancestry *a, struct family_table *t,
                                       const char *condition)
{
    struct family_db *db = &a->run->db;
    const struct family_rows rows =
        family_handles(db, t, condition, dr_sql_format(&db->x, " LIMIT %d", ANCESTORS_MAX));
    a->is_cut |= rows.count == ANCESTORS_MAX;
    return rows;
}

static void add_level(struct ancestry *a, struct family_rows rows)
{
    struct family_db *db = &a->run->db;
    struct family_table *t = rows.table;
    struct family_rows *level = family_alloc(db, 1, sizeof *level);
    level->table = a->found[t->number].table = t;
    for (size_t i = 0; i < rows.count; i++) {
        if (family_counts_add(db, &a->seen, family_rows_hash(&rows, i, &t->key) + 2 * t->number)) {
            family_rows_add(db, level, rows.at[i]);
            family_rows_add(db, &a->found[t->number], rows.at[i]);
        }
    }
    if (level->count > 0) {
        *(a->last == nullptr ? &a->first : &a->last->next) = level;
        a->last = level;
    }
}

static void add_parents(struct ancestry *a, const struct family_table *t, const char *condition)
{
    struct family_db *db = &a->run->db;
    for (const struct family_link *l = t->links_up; l != nullptr; l = l->next_up) {
        if (is_decided(l)) {
            const char *children =
                dr_sql_format(&db->x, "%s WHERE %s%s", t->quoted, condition, l->when);
            add_level(a,
                      read_handles(a, l->parent,
                                   family_is_in(db, family_converted(db, l), &l->from, children)));
        }
    }
}

/* The condition for the table's rows that are known to go, or whose parent is. */
static const char *goes(const struct ancestry *a, const struct family_table *t)
{
    struct family_db *db = &a->run->db;
    struct dr_str text = {};
    const struct family_rows *own = &a->going[t->number];
    dr_str_add(&text, own->count > 0 ? family_by_key(db, own) : "1 = 0");
    for (const struct family_link *l = t->links_up; l != nullptr; l = l->next_up) {
        const struct family_rows *parents = &a->going[l->parent->number];
        if (is_decided(l) && parents->count > 0) {
            dr_str_addf(&text, " OR %s%s", family_refers_to(db, l, parents), l->when);
        }
    }
    return dr_sql_keep(&db->x, &text);
}

/* Fills a->going, which is complete when a round has added nothing. */
static void find_going(struct ancestry *a)
{
    struct family_run *r = a->run;
    const struct family_model *m = r->model;
    for (size_t i = 0; i < m->order_count; i++) {
        const struct family_table *t = m->order[i];
        if (t->seed != nullptr && a->found[t->number].count > 0) {
            a->going[t->number] = family_keys_selected(r, &a->found[t->number]);
        }
    }
    for (bool has_grown = true; has_grown && family_ok(&r->db);) {
        has_grown = false;
        for (size_t i = m->order_count; i-- > 0;) {
            struct family_table *t = m->order[i];
            struct family_rows *going = &a->going[t->number];
            const size_t before = going->count;
            if (before < a->found[t->number].count) {
                *going = family_handles(&r->db, t,
                                        dr_sql_format(&r->db.x, "%s AND (%s)",
                                                      family_by_key(&r->db, &a->found[t->number]),
                                                      goes(a, t)),
                                        "");
            }
            has_grown |= t->is_cyclic && going->count > before;
        }
    }
}

struct family_going family_optional_going(struct family_run *r, const struct family_link *l,
                                          const char *condition)
{
    struct family_db *db = &r->db;
    struct family_table *t = l->child;
    struct ancestry a = {.run = r,
                         .found = family_alloc(db, r->model->table_count, sizeof *a.found),
                         .going = family_alloc(db, r->model->table_count, sizeof *a.going)};
    const bool is_selected_by_key = t->seed != nullptr && t->key.count > 0;
    if (is_selected_by_key) {
        add_level(&a, read_handles(&a, t, condition));
    } else {
        add_parents(&a, t, condition);
    }
    for (const struct family_rows *level = a.first; level != nullptr; level = level->next) {
        add_parents(&a, level->table, family_by_key(db, level));
    }
    dr_set_fini(&a.seen);
    find_going(&a);
    const char *own = t->seed == nullptr || is_selected_by_key ? "1 = 0" : t->seed;
    return (struct family_going){dr_sql_format(&db->x, "((%s) OR %s)", own, goes(&a, t)), a.is_cut};
}
