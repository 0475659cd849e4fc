/* SPDX-License-Identifier: Apache-2.0 */
/* Walks from locked rows down to their children and deletes on the way back up.
 *
 * A parent is locked before its children are looked for, so no child can arrive unseen. Whenever
 * the walk stops, what it has deleted has no children left, and the next batch can start from the
 * top again. Each level of recursion enters another component of the model. */
#include "jobs/sql/family/run_private.h"

#include <inttypes.h>

constexpr int CYCLE_ROWS_MAX = 1000000;
constexpr int TRIES_PER_LIMIT = 16;

static bool is_going(const struct family_run *r)
{
    return family_ok(&r->db) && r->stop == FAMILY_GOING;
}

static void stop(struct family_run *r, enum family_stop why)
{
    r->stop = r->stop == FAMILY_GOING ? why : r->stop;
}

static uint64_t room_of(const struct family_run *r)
{
    return r->rows_max > r->frame.rows ? r->rows_max - r->frame.rows : 0;
}

/* Not everything fits. Only a batch of one family goes on to delete a part. */
static bool may_do_part(struct family_run *r)
{
    if (!r->is_alone || room_of(r) == 0) {
        stop(r, FAMILY_FULL);
    }
    return is_going(r);
}

static struct family_rows lock_rows(struct family_run *r, struct family_table *t,
                                    const char *condition, uint64_t limit)
{
    return family_handles(
        &r->db, t, condition,
        dr_sql_format(&r->db.x, " LIMIT %" PRIu64 "%s", limit, r->db.x.syntax->delete_lock));
}

/* InnoDB checks a new child against the parent's index entry, not its row. So a lock on the row
 * keeps children out only if they refer to the primary key. */
static void lock_index_entries(struct family_db *db, const struct family_link *l,
                               const struct family_rows *parents, struct dr_str *buffer)
{
    for (const struct family_index *index = l->parent->indexes; index != nullptr;
         index = index->next) {
        if (!family_columns_start_with(&index->columns, &l->to)) {
            continue;
        }
        if (index->described->is_primary) { /* listed first */
            return;
        }
        dr_str_clear(buffer);
        family_add_in(db, &l->to, parents, &l->to, buffer);
        dr_sql_count(&db->x, "SELECT count(*) FROM %s FORCE INDEX (%s) WHERE %s FOR UPDATE",
                     l->parent->quoted, dr_sql_name(&db->x, index->described->name),
                     dr_str_text(buffer));
    }
}

const char *family_children_of(struct family_run *r, const struct family_link *l,
                               const struct family_rows *parents, struct dr_str *buffer)
{
    if (r->db.x.dialect == DR_SQL_MARIADB && l->is_declared) {
        lock_index_entries(&r->db, l, parents, buffer);
    }
    dr_str_clear(buffer);
    if (l->from.has_period) {
        dr_str_add(buffer, family_refers_to(&r->db, l, parents));
    } else {
        family_add_in(&r->db, &l->from, parents, &l->to, buffer);
    }
    dr_str_add(buffer, l->when);
    return dr_str_text(buffer);
}

static bool is_in_cycle(const struct family_link *l)
{
    return l->action == FAMILY_DELETE && l->child->component == l->parent->component;
}

static bool has_child(struct family_run *r, const struct family_link *l, const char *condition)
{
    return dr_sql_count(&r->db.x, "SELECT 1 FROM %s WHERE %s LIMIT 1", l->child->quoted,
                        condition) > 0;
}

static void hold_for_child(struct family_run *r, const struct family_link *l, const char *condition)
{
    if (is_going(r) && has_child(r, l, condition)) {
        stop(r, FAMILY_HELD);
    }
}

/* Narrows the condition for a link's children to those that the job may delete. */
static const char *deletable(struct family_run *r, const struct family_link *l,
                             const char *condition)
{
    return l->is_undecided ? dr_sql_format(&r->db.x, "%s AND %s", condition,
                                           family_optional_going(r, l, condition).condition)
                           : condition;
}

/* Looks ahead, so that no part of a family is committed that an undecided link will keep. */
static void hold_for_stayers(struct family_run *r, const struct family_link *l,
                             const char *condition)
{
    if (!has_child(r, l, condition)) {
        return;
    }
    const struct family_going going = family_optional_going(r, l, condition);
    if (!going.is_cut) {
        hold_for_child(
            r, l, dr_sql_format(&r->db.x, "%s AND %s IS NOT TRUE", condition, going.condition));
    }
}

void family_follow(struct family_run *r, const struct family_link *l, const char *condition)
{
    if (!is_going(r)) {
        return;
    }
    if (l->is_undecided) {
        if (has_child(r, l, condition)) {
            family_purge_where(r, l->child, deletable(r, l, condition));
            hold_for_child(r, l, condition);
        }
    } else if (l->action == FAMILY_DELETE) {
        family_purge_where(r, l->child, condition);
    } else if (l->action != FAMILY_KEEP) {
        if (!family_reset(r, l, condition, room_of(r))) {
            stop(r, FAMILY_FULL);
        }
    } else {
        hold_for_child(r, l, condition);
    }
}

static void clear_link(struct family_run *r, const struct family_link *l, const char *condition)
{
    if (l->action == FAMILY_DELETE && !l->is_undecided && l->child->links == nullptr &&
        l->is_probed && l->children <= room_of(r)) {
        family_delete_where(r, l->child, condition);
    } else {
        family_follow(r, l, condition);
    }
}

/* Kept tables come first, since a kept row cancels the whole family. Undecided links and changes
 * come last, when fewer rows are left. */
enum phase { PHASE_KEEP, PHASE_DELETE, PHASE_UNDECIDED, PHASE_SET_NULL, PHASE_SET_DEFAULT };

static enum phase phase_of(const struct family_link *l)
{
    static const enum phase phases[] = {[FAMILY_KEEP] = PHASE_KEEP,
                                        [FAMILY_DELETE] = PHASE_DELETE,
                                        [FAMILY_SET_NULL] = PHASE_SET_NULL,
                                        [FAMILY_SET_DEFAULT] = PHASE_SET_DEFAULT};
    return l->is_undecided ? PHASE_UNDECIDED : phases[l->action];
}

/* The children of a link within a cycle must be among the `groups`, which go together. */
static void hold_for_outsiders(struct family_run *r, const struct family_link *l,
                               const struct family_rows *groups, const char *condition)
{
    while (groups != nullptr && groups->table != l->child) {
        groups = groups->next;
    }
    if (groups != nullptr) {
        condition =
            dr_sql_format(&r->db.x, "%s AND NOT (%s)", condition, family_by_key(&r->db, groups));
    }
    hold_for_child(r, l, condition);
}

static void apply_phase(struct family_run *r, enum phase phase, const struct family_rows *groups,
                        const struct family_rows *parents, struct dr_str *buffer)
{
    const bool may_commit_part = r->is_alone && !r->state.is_begun;
    for (const struct family_link *l = parents->table->links; l != nullptr && is_going(r);
         l = l->next) {
        const bool looks_ahead = phase == PHASE_KEEP && l->is_undecided;
        if (family_link_is_empty(l)) {
            continue;
        }
        if (looks_ahead && is_in_cycle(l)) {
            hold_for_outsiders(r, l, groups, family_children_of(r, l, parents, buffer));
        } else if (looks_ahead && may_commit_part) {
            hold_for_stayers(r, l, family_children_of(r, l, parents, buffer));
        } else if (phase_of(l) == phase && !is_in_cycle(l)) {
            clear_link(r, l, family_children_of(r, l, parents, buffer));
        }
    }
}

static void apply_link_actions(struct family_run *r, const struct family_rows *groups)
{
    DR_AUTO(str) struct dr_str buffer = {};
    for (const struct family_rows *g = groups; g != nullptr; g = g->next) {
        if (family_probe_begin(r->model, g->table, g->count) && is_going(r)) {
            family_probe(&r->db, g);
        }
    }
    for (enum phase phase = PHASE_KEEP; phase <= PHASE_SET_DEFAULT; phase++) {
        for (const struct family_rows *g = groups; g != nullptr; g = g->next) {
            apply_phase(r, phase, groups, g, &buffer);
        }
    }
}

/* ---- tables that refer to themselves or to each other ---- */

/* Some rows, and all rows of the same component that depend on them. */
struct closure {
    struct family_rows *groups;       /* one for each table */
    struct family_rows *first, *last; /* the same rows in the order in which they were found */
    struct dr_set seen;
};

static struct family_rows *group_of(struct family_db *db, struct closure *c, struct family_table *t)
{
    struct family_rows **at = &c->groups;
    while (*at != nullptr && (*at)->table != t) {
        at = &(*at)->next;
    }
    if (*at == nullptr) {
        *at = family_alloc(db, 1, sizeof **at);
    }
    (*at)->table = t;
    return *at;
}

static void add_level(struct family_db *db, struct closure *c, struct family_rows found)
{
    struct family_table *t = found.table;
    struct family_rows *group = found.count == 0 ? nullptr : group_of(db, c, t);
    struct family_rows *level = group == nullptr ? nullptr : family_alloc(db, 1, sizeof *level);
    if (level == nullptr) {
        return;
    }
    level->table = t;
    for (size_t i = 0; i < found.count; i++) {
        if (family_counts_add(db, &c->seen, family_rows_hash(&found, i, &t->key) + 2 * t->number)) {
            family_rows_add(db, level, found.at[i]);
            family_rows_add(db, group, found.at[i]);
        }
    }
    if (level->count > 0) {
        *(c->last == nullptr ? &c->first : &c->last->next) = level;
        c->last = level;
    }
}

/* Locks the closure and returns its size. It is incomplete if that is above the limit. */
static uint64_t find_closure(struct family_run *r, struct family_rows start, uint64_t limit,
                             struct closure *c)
{
    DR_AUTO(str) struct dr_str buffer = {};
    *c = (struct closure){};
    add_level(&r->db, c, start);
    for (const struct family_rows *level = c->first; level != nullptr; level = level->next) {
        for (const struct family_link *l = level->table->links;
             l != nullptr && c->seen.count <= limit; l = l->next) {
            if (is_in_cycle(l)) {
                const char *children = family_children_of(r, l, level, &buffer);
                add_level(&r->db, c, lock_rows(r, l->child, deletable(r, l, children), limit + 1));
            }
        }
    }
    uint64_t size = c->seen.count;
    dr_set_fini(&c->seen);
    return size;
}

/* The closure of any rows can go by itself. If it is too large, the search starts again from some
 * of the deepest rows. A ring of rows has no deepest, so the limit grows until the ring fits. */
static void purge_closure(struct family_run *r, struct family_rows start)
{
    struct closure c;
    uint64_t limit = room_of(r);
    uint64_t size = 0;
    size_t tries = 0;
    while ((size = find_closure(r, start, limit, &c)) > limit && c.last != nullptr &&
           may_do_part(r)) {
        size_t count = c.last->count >> (tries % TRIES_PER_LIMIT + 1);
        start =
            family_rows_slice(c.last, tries * (count + 1) % c.last->count, count > 0 ? count : 1);
        limit *= ++tries % TRIES_PER_LIMIT == 0 ? 2 : 1;
        if (limit > CYCLE_ROWS_MAX) {
            dr_sql_fail(
                &r->db.x, DR_REFUSED,
                "%s: too many rows refer to each other in one ring or chain; break it, then retry",
                start.table->shown);
        }
    }
    apply_link_actions(r, c.groups);
    if (size > room_of(r) && r->frame.rows > 0) {
        stop(r, FAMILY_FULL);
    }
    if (is_going(r)) {
        family_delete_together(r, c.groups);
    }
    if (tries > 0) {
        stop(r, FAMILY_FULL);
    }
}

/* ---- other tables ---- */

/* Deletes or resets children, then deletes the rows. A kept child or a full batch stops it. */
void family_purge_rows(struct family_run *r, struct family_rows locked)
{
    if (locked.count == 0 || !is_going(r)) {
        return;
    }
    if (locked.table->is_cyclic) {
        purge_closure(r, locked);
        return;
    }
    apply_link_actions(r, &locked);
    struct family_rows part = family_rows_slice(&locked, 0, room_of(r));
    if (!is_going(r) || (part.count < locked.count && !may_do_part(r))) {
        return;
    }
    if (family_delete_where(r, part.table, family_by_key(&r->db, &part)) != part.count) {
        r->db.has_missed_rows |= family_ok(&r->db);
        dr_sql_fail(
            &r->db.x, DR_CONFLICT,
            "locked rows of %s were not deleted; check for triggers that prevent it, and for "
            "NULL in its key",
            part.table->shown);
    }
    if (part.count < locked.count) {
        stop(r, FAMILY_FULL);
    }
}

/* Rows without children go without being locked first. False if they must go by key instead, which
 * needs `have_keys`. */
static bool purge_leaves(struct family_run *r, struct family_table *t, const char *condition,
                         bool have_keys)
{
    struct family_db *db = &r->db;
    uint64_t room = room_of(r);
    if (db->x.dialect == DR_SQL_MARIADB && db->has_returning && room > 0 &&
        dr_sql_table_zone(db->server, t->described, DR_SQL_ON_DELETE) == nullptr) {
        if (family_delete_where(
                r, t, dr_sql_format(&db->x, "%s LIMIT %" PRIu64, condition, room)) == room) {
            stop(r, FAMILY_FULL);
        }
        return true;
    }
    if (r->skips_precount) {
        if (family_delete_where(r, t, condition) > room) {
            stop(r, FAMILY_FULL);
        }
        return true;
    }
    if (db->x.dialect == DR_SQL_SQLITE && !r->is_alone) {
        if (!family_delete_if_few(r, t, condition, room)) {
            stop(r, FAMILY_FULL);
        }
        return true;
    }
    uint64_t count =
        dr_sql_count(&db->x, "SELECT count(*) FROM (SELECT 1 FROM %s WHERE %s LIMIT %" PRIu64 ") s",
                     t->quoted, condition, room + 1);
    if (count > 0 && count <= room) {
        family_delete_where(r, t, condition);
    }
    if (count <= room || !may_do_part(r)) {
        return true;
    }
    if (have_keys) {
        return false;
    }
    family_delete_some(r, t, condition, room);
    stop(r, FAMILY_FULL);
    return true;
}

void family_purge_null_keys(struct family_run *r, struct family_table *t, const char *condition)
{
    if (t->has_nullable_key && is_going(r)) {
        const char *is_null = family_has_null_key(&r->db, t);
        (void)purge_leaves(r, t, dr_sql_format(&r->db.x, "(%s) AND %s", condition, is_null), false);
    }
}

void family_purge_where(struct family_run *r, struct family_table *t, const char *condition)
{
    if (t->links == nullptr && purge_leaves(r, t, condition, t->key.count > 0)) {
        return;
    }
    family_purge_null_keys(r, t, condition);
    if (t->has_nullable_key && !is_going(r)) {
        return;
    }
    uint64_t room = room_of(r);
    struct family_rows rows = lock_rows(r, t, condition, room + 1);
    if (rows.count <= room) {
        family_purge_rows(r, rows);
    } else if (may_do_part(r)) {
        family_purge_rows(r, family_rows_slice(&rows, 0, room));
        stop(r, FAMILY_FULL);
    }
}
