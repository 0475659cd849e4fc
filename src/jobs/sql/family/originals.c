/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out what triggers do to a family while it is being deleted, such as lowering a counter in a
 * parent. Rows that have children, or belong to their parent one to one, are read before anything
 * is deleted, and other children as far as there is room. So is a row before a trigger sees its
 * reference reset. The frame records the values that have changed since, for mend.c. */
#include "jobs/sql/family/run_private.h"

#include <inttypes.h>

#include "base/array.h"
#include "base/hash.h"
#include "base/json_build.h"

/* at most, since some of the rows will stay */
constexpr int SPARE_ROWS = 16;
constexpr int BATCHES_READ = 3;

struct family_original {
    const struct family_table *table;
    struct dr_value *handle;
    const struct dr_value *was,
        *is; /* in the table's whole layout; `is` is NULL until it is read */
    bool is_deleted;
    uint64_t item; /* of a deleted row */
};

struct reading {
    struct family_run *run;
    struct family_rows *rows;
};

static const struct family_layout *whole(struct family_run *r, const struct family_table *t)
{
    return family_layout_of(r->model, r->model->table[t->number], nullptr, true);
}

static const struct family_columns *handle_of(const struct family_table *t)
{
    return t->is_purged ? &t->handle : &t->key;
}

static uint64_t hash_key(struct family_run *r, const struct family_table *t,
                         const struct dr_value *value)
{
    const struct family_columns *columns = &whole(r, t)->columns;
    uint64_t hash = dr_fnv1a(DR_FNV_START, &t->number, sizeof t->number);
    for (size_t k = 0; k < columns->count; k++) {
        hash = family_columns_have(&t->key, columns->at[k]) ? family_value_hash(hash, &value[k])
                                                            : hash;
    }
    return hash | 1;
}

/* ---- before the batch ---- */

static enum dr_code take_original(void *arg, const struct dr_value *value, uint32_t count,
                                  struct dr_err *err)
{
    const struct reading *x = arg;
    struct family_db *db = &x->run->db;
    struct family_originals *o = &x->run->frame.originals;
    const struct family_table *t = x->rows->table;
    const uint64_t hash = hash_key(x->run, t, value + handle_of(t)->count);
    if (family_counts_get(&o->by_key, hash) > 0) {
        return DR_OK;
    }
    if (o->bytes > BATCHES_READ * x->run->bytes_max && x->run->rows_max > 1) {
        x->run->stop = FAMILY_HEAVY;
        x->run->frame.rows = o->count; /* the next batch gets half of them */
        return DR_OK;
    }
    for (uint32_t k = 0; k < count; k++) {
        o->bytes += value[k].type == DR_V_TEXT || value[k].type == DR_V_BLOB ? value[k].len : 0;
    }
    family_rows_copy(db, x->rows, value, count);
    DR_ARRAY_GROW_IN(db->x.arena, o->at, o->count, o->room);
    if (family_ok(db)) {
        struct dr_value *row = x->rows->at[x->rows->count - 1];
        o->at[o->count++] =
            (struct family_original){.table = t, .handle = row, .was = row + handle_of(t)->count};
        family_counts_set(db, &o->by_key, hash, o->count);
    }
    return DR_OK;
}

/* Locks and reads rows, and appends the new ones to a list. Returns the end of that list. */
static struct family_rows **read_level(struct family_run *r, struct family_table *t,
                                       const char *condition, struct family_rows **end)
{
    struct family_rows *level = family_alloc(&r->db, 1, sizeof *level);
    if (!family_has_own_key(t) || t->described->key.count == 0) {
        return end;
    }
    level->table = t;
    dr_sql_each(&r->db.x, take_original, &(struct reading){r, level},
                "SELECT %s, %s FROM %s WHERE %s LIMIT %" PRIu64 "%s", handle_of(t)->text,
                whole(r, t)->reads, t->quoted, condition, r->rows_max + 1,
                r->db.x.syntax->delete_lock);
    *end = level->count > 0 ? level : nullptr;
    return level->count > 0 ? &level->next : end;
}

static bool is_one_to_one(const struct family_link *l)
{
    const struct dr_sql_table *t = l->child->described;
    bool is_unique = false;
    for (uint32_t i = 0; !is_unique && i < t->unique_count; i++) {
        is_unique = l->action == FAMILY_DELETE;
        for (uint32_t k = 0; k < t->unique[i].columns.count; k++) {
            is_unique &=
                family_columns_have(&l->from, &l->child->column[t->unique[i].columns.at[k]]);
        }
    }
    return is_unique;
}

bool family_fires_triggers(const struct family_model *m)
{
    bool fires = false;
    for (size_t i = 0; i < m->order_count; i++) {
        fires |= dr_sql_table_fires_users(m->order[i]->described, DR_SQL_ON_DELETE);
        for (const struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            fires |= l->action >= FAMILY_SET_NULL &&
                     dr_sql_table_fires_users(l->child->described, DR_SQL_ON_UPDATE);
        }
    }
    return fires;
}

void family_originals_read(struct family_run *r, const struct family_rows *roots)
{
    struct family_rows *first = nullptr;
    DR_AUTO(str) struct dr_str buffer = {};
    if (roots->count == 0 || !r->with_archive || !family_fires_triggers(r->model)) {
        return;
    }
    struct family_rows **end = read_level(r, roots->table, family_by_key(&r->db, roots), &first);
    for (int pass = 0; pass < 2; pass++) { /* the second is for the other children */
        for (const struct family_rows *level = first; level != nullptr; level = level->next) {
            for (const struct family_link *l = level->table->links; l != nullptr; l = l->next) {
                const bool has_room =
                    r->frame.originals.count < BATCHES_READ * r->rows_max + SPARE_ROWS;
                const bool is_single = l->child->links == nullptr && is_one_to_one(l);
                if (l->action == FAMILY_DELETE && r->stop == FAMILY_GOING &&
                    (l->child->links != nullptr || is_single) == (pass == 0) &&
                    (has_room || is_single)) {
                    end = read_level(r, l->child, family_children_of(r, l, level, &buffer), end);
                }
            }
        }
    }
}

/* ---- during and after it ---- */

void family_originals_read_reset(struct family_run *r, struct family_table *t,
                                 const char *condition)
{
    struct family_rows *rows = nullptr;
    if (r->with_archive && dr_sql_table_fires_users(t->described, DR_SQL_ON_UPDATE)) {
        (void)read_level(r, t, condition, &rows);
    }
}

static void note(struct family_run *r, const struct family_table *t, const struct dr_value *value,
                 bool is_deleted)
{
    struct family_originals *o = &r->frame.originals;
    struct family_rows copy = {};
    const uint64_t n = o->count == 0 ? 0 : family_counts_get(&o->by_key, hash_key(r, t, value));
    if (n > 0) {
        family_rows_copy(&r->db, &copy, value, (uint32_t)whole(r, t)->columns.count);
        o->at[n - 1].is = copy.count > 0 ? copy.at[0] : nullptr;
        o->at[n - 1].is_deleted = is_deleted;
        o->at[n - 1].item = r->frame.item_count;
    }
}

void family_originals_note(struct family_run *r, const struct family_table *t,
                           const struct dr_value *value)
{
    note(r, t, value, true);
}

static enum dr_code take_survivor(void *arg, const struct dr_value *value, uint32_t count,
                                  struct dr_err *err)
{
    const struct reading *x = arg;
    note(x->run, x->rows->table, value, false);
    return DR_OK;
}

/* False if there are none. */
static bool read_survivors(struct family_run *r, struct family_table *t)
{
    const struct family_originals *o = &r->frame.originals;
    struct family_rows rows = {.table = t};
    for (size_t i = 0; i < o->count; i++) {
        if (o->at[i].table == t && !o->at[i].is_deleted) {
            family_rows_add(&r->db, &rows, o->at[i].handle);
        }
    }
    if (rows.count > 0) {
        family_set(&r->db, r->db.x.is_pg ? "SET CONSTRAINTS ALL IMMEDIATE" : nullptr);
        dr_sql_each(&r->db.x, take_survivor, &(struct reading){r, &rows},
                    "SELECT %s FROM %s WHERE %s", whole(r, t)->reads, t->quoted,
                    family_by_key(&r->db, &rows));
    }
    return rows.count > 0;
}

/* The deleted rows of one table, or its other rows in which one column has changed. The application
 * may change some columns of those, so each is mended on its own. */
struct group {
    size_t column; /* SIZE_MAX for deleted rows */
    const struct family_original **row;
    size_t count, room;
    json_t *columns, *changed; /* positions in the layout */
};

static bool is_reference(const struct family_table *t, const struct family_column *c)
{
    return family_columns_have(&t->handle, c) || family_is_reference(t, c);
}

/* A changed reference is left out: its row may be gone by then, and resets have their own undo. */
static void choose_columns(const struct family_table *t, const struct family_columns *all,
                           struct group *g)
{
    for (size_t k = 0; k < all->count; k++) {
        const struct family_column *c = all->at[k];
        const bool is_key = family_is_in_key(t->described, (uint32_t)(c - t->column));
        bool has_changed = false;
        for (size_t i = 0; !has_changed && i < g->count; i++) {
            has_changed = dr_value_compare(&g->row[i]->was[k], &g->row[i]->is[k]) != 0;
        }
        const bool is_wanted = !is_key && !c->described->is_generated && !c->described->is_rowid &&
                               (g->column == SIZE_MAX || g->column == k) &&
                               !(has_changed && is_reference(t, c));
        if (is_key || is_wanted) {
            dr_json_push(&g->columns, json_integer((json_int_t)k));
        }
        if (is_wanted && has_changed) {
            dr_json_push(&g->changed, json_integer((json_int_t)k));
        }
    }
}

static json_t *encode(struct family_run *r, const struct dr_value *value, const json_t *positions)
{
    struct dr_str *bytes = &r->encoded;
    const uint32_t count = (uint32_t)json_array_size(positions);
    struct dr_value *some = family_alloc(&r->db, count, sizeof *some);
    for (uint32_t i = 0; i < count; i++) {
        some[i] = value[json_integer_value(json_array_get(positions, i))];
    }
    dr_str_clear(bytes);
    dr_values_encode(some, count, bytes);
    return dr_value_to_json(
        &(struct dr_value){.type = DR_V_BLOB, .data = dr_str_text(bytes), .len = bytes->len});
}

static void add_group(struct family_run *r, const struct family_table *t, size_t column)
{
    struct family_originals *o = &r->frame.originals;
    struct group g = {.column = column};
    const bool is_deleted = column == SIZE_MAX;
    bool is_single = t->links == nullptr; /* a leaf, too, is mended together with its parents */
    for (size_t i = 0; i < o->count; i++) {
        if (o->at[i].table == t && o->at[i].is != nullptr && o->at[i].is_deleted == is_deleted &&
            (is_deleted || dr_value_compare(&o->at[i].was[column], &o->at[i].is[column]) != 0)) {
            DR_ARRAY_GROW_IN(r->db.x.arena, g.row, g.count, g.room);
            g.row[g.count++] = &o->at[i];
        }
    }
    if (g.count == 0) {
        return;
    }
    json_t *rows = json_array();
    g.columns = json_array();
    g.changed = json_array();
    choose_columns(t, &whole(r, t)->columns, &g);
    for (size_t i = 0; (is_deleted || json_array_size(g.changed) > 0) && i < g.count; i++) {
        json_t *now = is_deleted ? json_integer((json_int_t)g.row[i]->item)
                                 : encode(r, g.row[i]->is, g.columns);
        dr_json_push(&rows, json_pack("[o, o]", now, encode(r, g.row[i]->was, g.changed)));
    }
    for (const struct family_link *l = t->links_up; l != nullptr; l = l->next_up) {
        is_single |= is_one_to_one(l);
    }
    dr_json_push(&o->groups,
                 json_pack("{s:O, s:s, s:b, s:o, s:o, s:o}", "table", whole(r, t)->entry, "shown",
                           t->shown, "one_to_one", is_single, "columns", g.columns, "changed",
                           g.changed, "rows", rows));
}

void family_originals_complete(struct family_run *r)
{
    struct family_originals *o = &r->frame.originals;
    if (o->count == 0) {
        return;
    }
    o->groups = json_array();
    for (size_t i = 0; family_ok(&r->db) && i < r->model->table_count; i++) {
        struct family_table *t = r->model->table[i];
        add_group(r, t, SIZE_MAX);
        for (size_t k = read_survivors(r, t) ? whole(r, t)->columns.count : 0; k-- > 0;) {
            add_group(r, t, k);
        }
    }
    family_have(&r->db, o->groups != nullptr);
}
