/* SPDX-License-Identifier: Apache-2.0 */
/* Walks from locked rows down to their children and deletes on the way back up.
 *
 * A parent is locked before its children are looked for, so no child can arrive unseen. Whenever
 * the walk stops, what it has deleted has no children left, and the next batch can start from the
 * top again. Each level of recursion enters another component of the model. */
#include "jobs/sql_family/run_private.h"

#include <inttypes.h>
#include <string.h>

enum { CYCLE_ROWS_MAX = 1000000, TRIES_PER_LIMIT = 16 };

static bool is_going(const struct fam_run *r)
{
    return fam_ok(&r->db) && r->stop == FAM_GOING;
}

static void stop(struct fam_run *r, enum fam_stop why)
{
    r->stop = r->stop == FAM_GOING ? why : r->stop;
}

static uint64_t room_of(const struct fam_run *r)
{
    return r->rows_max > r->frame.rows ? r->rows_max - r->frame.rows : 0;
}

/* Not everything fits. Only a batch of one family goes on to delete a part. */
static bool may_do_part(struct fam_run *r)
{
    if (!r->is_alone || room_of(r) == 0) {
        stop(r, FAM_FULL);
    }
    return is_going(r);
}

static struct fam_rows lock_rows(struct fam_run *r, struct fam_table *t, const char *condition,
                                 uint64_t limit)
{
    return fam_handles(&r->db, t, condition,
                       fam_text(&r->db, " LIMIT %" PRIu64 "%s", limit, r->db.sql->lock));
}

/* InnoDB checks a new child against the parent's index entry, not its row. So a lock on the row
 * keeps children out only if they refer to the primary key. */
static void lock_index_entries(struct fam_db *db, const struct fam_link *l,
                               const struct fam_rows *parents, struct dr_str *buffer)
{
    for (const struct fam_index *index = l->parent->indexes; index != NULL; index = index->next) {
        if (!fam_columns_start_with(&index->columns, &l->to)) {
            continue;
        }
        if (index->described->is_primary) { /* listed first */
            return;
        }
        dr_str_clear(buffer);
        fam_add_in(db, &l->to, parents, &l->to, buffer);
        fam_number(db, "SELECT count(*) FROM %s FORCE INDEX (%s) WHERE %s FOR UPDATE",
                   l->parent->quoted, fam_quote(db, index->described->name), fam_view(db, buffer));
    }
}

/* The condition for the children of locked rows. No more of them can arrive after this call. */
static const char *children_of(struct fam_run *r, const struct fam_link *l,
                               const struct fam_rows *parents, struct dr_str *buffer)
{
    if (r->db.sql->engine == DR_SQL_MARIADB && l->is_declared) {
        lock_index_entries(&r->db, l, parents, buffer);
    }
    dr_str_clear(buffer);
    fam_add_in(&r->db, &l->from, parents, &l->to, buffer);
    dr_str_add(buffer, l->when);
    return fam_view(&r->db, buffer);
}

static bool is_in_cycle(const struct fam_link *l)
{
    return l->action == FAM_DELETE && l->child->component == l->parent->component;
}

void fam_follow(struct fam_run *r, const struct fam_link *l, const char *condition)
{
    if (!is_going(r)) {
        return;
    }
    if (l->action == FAM_DELETE) {
        fam_purge_where(r, l->child, condition);
    } else if (l->action != FAM_KEEP) {
        if (!fam_reset(r, l, condition, room_of(r))) {
            stop(r, FAM_FULL);
        }
    } else if (fam_number(&r->db, "SELECT 1 FROM %s WHERE %s LIMIT 1", l->child->quoted,
                          condition) > 0) {
        stop(r, FAM_HELD);
    }
}

/* Kept tables come first, since a kept row cancels the whole family. Changes come last, when fewer
 * rows are left to change. */
static void clear_children(struct fam_run *r, const struct fam_rows *groups)
{
    struct dr_str buffer = {0};
    for (unsigned action = FAM_KEEP; action <= FAM_SET_DEFAULT; action++) {
        for (const struct fam_rows *g = groups; g != NULL; g = g->next) {
            for (const struct fam_link *l = g->table->links; l != NULL && is_going(r);
                 l = l->next) {
                if (l->action == action && !is_in_cycle(l)) {
                    fam_follow(r, l, children_of(r, l, g, &buffer));
                }
            }
        }
    }
    dr_str_fini(&buffer);
}

/* ---- tables that refer to themselves or to each other ---- */

/* Some rows, and all rows of the same component that depend on them. */
struct closure {
    struct fam_rows *groups;       /* one for each table */
    struct fam_rows *first, *last; /* the same rows in the order in which they were found */
    struct fam_counts seen;
};

static struct fam_rows *group_of(struct fam_db *db, struct closure *c, struct fam_table *t)
{
    struct fam_rows **at = &c->groups;
    while (*at != NULL && (*at)->table != t) {
        at = &(*at)->next;
    }
    if (*at == NULL) {
        *at = fam_alloc(db, 1, sizeof **at);
    }
    if (*at != NULL) {
        (*at)->table = t;
    }
    return *at;
}

static void add_level(struct fam_db *db, struct closure *c, struct fam_rows found)
{
    struct fam_table *t = found.table;
    struct fam_rows *group = found.count == 0 ? NULL : group_of(db, c, t);
    struct fam_rows *level = group == NULL ? NULL : fam_alloc(db, 1, sizeof *level);
    if (level == NULL) {
        return;
    }
    level->table = t;
    for (size_t i = 0; i < found.count; i++) {
        if (fam_counts_add(db, &c->seen, fam_rows_hash(&found, i, &t->key) + 2 * t->number)) {
            fam_rows_add(db, level, found.at[i]);
            fam_rows_add(db, group, found.at[i]);
        }
    }
    if (level->count > 0) {
        *(c->last == NULL ? &c->first : &c->last->next) = level;
        c->last = level;
    }
}

/* Locks the closure and returns its size. It is incomplete if that is above the limit. */
static uint64_t find_closure(struct fam_run *r, struct fam_rows start, uint64_t limit,
                             struct closure *c)
{
    struct dr_str buffer = {0};
    *c = (struct closure){0};
    add_level(&r->db, c, start);
    for (const struct fam_rows *level = c->first; level != NULL; level = level->next) {
        for (const struct fam_link *l = level->table->links; l != NULL && c->seen.count <= limit;
             l = l->next) {
            if (is_in_cycle(l)) {
                add_level(&r->db, c,
                          lock_rows(r, l->child, children_of(r, l, level, &buffer), limit + 1));
            }
        }
    }
    dr_str_fini(&buffer);
    uint64_t size = c->seen.count;
    fam_counts_clear(&c->seen);
    return size;
}

/* The closure of any rows can go by itself. If it is too large, the search starts again from some
 * of the deepest rows. A ring of rows has no deepest, so the limit grows until the ring fits. */
static void purge_closure(struct fam_run *r, struct fam_rows start)
{
    struct closure c;
    uint64_t limit = room_of(r);
    uint64_t size = 0;
    size_t tries = 0;
    while ((size = find_closure(r, start, limit, &c)) > limit && c.last != NULL && may_do_part(r)) {
        size_t count = c.last->count >> (tries % TRIES_PER_LIMIT + 1);
        start = fam_rows_slice(c.last, tries * (count + 1) % c.last->count, count > 0 ? count : 1);
        limit *= ++tries % TRIES_PER_LIMIT == 0 ? 2 : 1;
        if (limit > CYCLE_ROWS_MAX) {
            fam_fail(
                &r->db, DR_REFUSED,
                "%s: too many rows refer to each other in one ring or chain; break it, then retry",
                start.table->shown);
        }
    }
    clear_children(r, c.groups);
    if (size > room_of(r) && r->frame.rows > 0) {
        stop(r, FAM_FULL);
    }
    if (is_going(r)) {
        fam_delete_together(r, c.groups);
    }
    if (tries > 0) {
        stop(r, FAM_FULL);
    }
}

/* ---- other tables ---- */

void fam_purge_rows(struct fam_run *r, struct fam_rows locked)
{
    if (locked.count == 0 || !is_going(r)) {
        return;
    }
    if (locked.table->is_cyclic) {
        purge_closure(r, locked);
        return;
    }
    clear_children(r, &locked);
    struct fam_rows part = fam_rows_slice(&locked, 0, room_of(r));
    if (!is_going(r) || (part.count < locked.count && !may_do_part(r))) {
        return;
    }
    if (fam_delete_where(r, part.table, fam_by_key(&r->db, &part)) != part.count) {
        fam_fail(&r->db, DR_CONFLICT,
                 "locked rows of %s were not deleted; check for triggers that prevent it, and for "
                 "NULL in its key",
                 part.table->shown);
    }
    if (part.count < locked.count) {
        stop(r, FAM_FULL);
    }
}

/* Rows without children go without being locked first. False if they must go by key instead. */
static bool purge_leaves(struct fam_run *r, struct fam_table *t, const char *condition)
{
    struct fam_db *db = &r->db;
    uint64_t room = room_of(r);
    if (db->sql->engine == DR_SQL_MARIADB && db->has_returning && room > 0) {
        if (fam_delete_where(r, t, fam_text(db, "%s LIMIT %" PRIu64, condition, room)) == room) {
            stop(r, FAM_FULL);
        }
        return true;
    }
    if (r->is_hasty) {
        if (fam_delete_where(r, t, condition) > room) {
            stop(r, FAM_FULL);
        }
        return true;
    }
    if (db->sql->engine == DR_SQL_SQLITE && !r->is_alone) {
        if (!fam_delete_if_few(r, t, condition, room)) {
            stop(r, FAM_FULL);
        }
        return true;
    }
    uint64_t count =
        fam_number(db, "SELECT count(*) FROM (SELECT 1 FROM %s WHERE %s LIMIT %" PRIu64 ") s",
                   t->quoted, condition, room + 1);
    if (count > 0 && count <= room) {
        fam_delete_where(r, t, condition);
    }
    if (count <= room || !may_do_part(r)) {
        return true;
    }
    if (t->key.count > 0) {
        return false;
    }
    fam_delete_some(r, t, condition, room);
    stop(r, FAM_FULL);
    return true;
}

void fam_purge_where(struct fam_run *r, struct fam_table *t, const char *condition)
{
    if (t->links == NULL && purge_leaves(r, t, condition)) {
        return;
    }
    uint64_t room = room_of(r);
    struct fam_rows rows = lock_rows(r, t, condition, room + 1);
    if (rows.count <= room) {
        fam_purge_rows(r, rows);
    } else if (may_do_part(r)) {
        fam_purge_rows(r, fam_rows_slice(&rows, 0, room));
        stop(r, FAM_FULL);
    }
}
