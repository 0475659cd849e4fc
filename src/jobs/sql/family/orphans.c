/* SPDX-License-Identifier: Apache-2.0 */
/* Finds children that were written after their parent had been deleted, which is possible wherever
 * the database enforces no foreign key.
 *
 * The sweep reads the deleted parents of every level from the journal. What it deletes is appended
 * to the journal, and so is swept in turn. */
#include "jobs/sql/family/run_private.h"

constexpr int VALUES_PER_STATEMENT = 500;

/* SQLite enforces foreign keys only for the connections that ask for it. */
static bool allows_orphans(const struct family_run *r, const struct family_link *l)
{
    return l->action != FAMILY_KEEP && (!l->is_declared || r->db.x.dialect == DR_SQL_SQLITE);
}

bool family_may_get_orphans(const struct family_run *r, const struct family_table *t)
{
    const struct family_link *l = t->links;
    while (l != nullptr && !allows_orphans(r, l)) {
        l = l->next;
    }
    return l != nullptr;
}

static struct family_rows gone_of(struct family_run *r, const struct family_rows *keys)
{
    struct family_table *t = keys->table;
    DR_AUTO(set) struct dr_set there = {};
    struct family_rows gone = {.table = t};
    struct family_rows present = family_handles(&r->db, t, family_by_key(&r->db, keys), "");
    for (size_t i = 0; i < present.count; i++) {
        family_counts_add(&r->db, &there, family_rows_hash(&present, i, &t->key));
    }
    for (size_t i = 0; i < keys->count; i++) {
        if (family_counts_get(&there, family_rows_hash(keys, i, &t->key)) == 0) {
            family_rows_add(&r->db, &gone, keys->at[i]);
        }
    }
    return gone;
}

/* The condition for a link's orphans, or NULL if a quick look finds none. */
static const char *orphans_of(struct family_run *r, const struct family_link *l,
                              const struct family_rows *parents)
{
    struct family_db *db = &r->db;
    struct dr_str text = {};
    if (!allows_orphans(r, l) || l->is_legal) {
        return nullptr;
    }
    family_add_in(db, &l->from, parents, &l->to, &text);
    dr_str_add(&text, l->when);
    if (dr_sql_count(&db->x, "SELECT 1 FROM %s WHERE %s LIMIT 1", l->child->quoted,
                     dr_str_text(&text)) == 0) {
        dr_str_fini(&text);
        return nullptr;
    }
    struct family_rows gone = gone_of(r, parents);
    dr_str_clear(&text);
    family_add_in(db, &l->from, &gone, &l->to, &text);
    dr_str_add(&text, l->when);
    if (l->of_tenant != nullptr) {
        dr_str_addf(&text, " AND (%s) IS NOT FALSE", l->of_tenant);
    }
    /* A new parent may have the same value by now. */
    dr_str_addf(&text, " AND ((%s) IN (SELECT %s FROM %s WHERE ", l->from.text,
                family_converted(db, l)->text, l->parent->quoted);
    family_add_in(db, &l->to, &gone, &l->to, &text);
    dr_str_add(&text, ")) IS NOT TRUE");
    return family_unheld(db, l->child, dr_sql_keep(&db->x, &text));
}

uint64_t family_orphans_count(struct family_run *r, const struct family_rows *parents)
{
    uint64_t count = 0;
    for (const struct family_link *l = parents->table->links; l != nullptr; l = l->next) {
        const char *condition = orphans_of(r, l, parents);
        if (condition != nullptr) {
            count += dr_sql_count(&r->db.x, "SELECT count(*) FROM %s WHERE %s", l->child->quoted,
                                  condition);
        }
    }
    return count;
}

static void erase_by_links(struct family_run *r, const struct family_rows *parents,
                           bool are_undecided)
{
    for (const struct family_link *l = parents->table->links; l != nullptr; l = l->next) {
        const char *condition =
            l->is_undecided == are_undecided ? orphans_of(r, l, parents) : nullptr;
        if (condition != nullptr) {
            family_follow(r, l,
                          l->action == FAMILY_DELETE ? family_erasable(&r->db, l->child, condition)
                                                     : condition);
        }
    }
}

void family_orphans_erase(struct family_run *r, const struct family_rows *parents)
{
    erase_by_links(r, parents, false);
    erase_by_links(r, parents, true);
}

/* Handles hold text as the driver gives it, and the archive as the server stores it. */
static void convert_text(struct family_model *m, const struct family_rows *rows,
                         const struct family_column *c)
{
    struct family_db *db = m->db;
    for (size_t from = 0; from < rows->count; from += VALUES_PER_STATEMENT) {
        struct family_rows part = family_rows_slice(rows, from, VALUES_PER_STATEMENT);
        struct family_rows converted = {};
        struct dr_str sql = {};
        for (size_t i = 0; i < part.count; i++) {
            dr_str_add(&sql, i > 0 ? ", " : "SELECT ");
            dr_sql_table_add_literal(c->table, c->described, &part.at[i][c->slot], &sql);
        }
        family_rows_read(db, &converted, dr_sql_keep(&db->x, &sql));
        for (size_t i = 0; converted.count > 0 && i < part.count; i++) {
            part.at[i][c->slot] = converted.at[0][i];
        }
    }
}

static struct family_rows decode_handles(struct family_model *m, struct family_table *t,
                                         const struct dr_sql_shape *shape,
                                         const struct dr_archive_item *item, uint64_t count)
{
    struct family_db *db = m->db;
    struct family_rows rows = {.table = t};
    struct dr_value *stored = family_alloc(db, (size_t)shape->column_count + 1, sizeof *stored);
    uint32_t *position = family_alloc(db, t->handle.count, sizeof *position);
    for (size_t k = 0; family_ok(db) && k < t->handle.count; k++) {
        position[k] = family_shape_find(db, shape, t->handle.at[k]->name);
    }
    for (uint64_t i = 0; family_ok(db) && i < count; i++) {
        uint32_t found = 0;
        db->x.rc = dr_values_decode(item[i].value, item[i].value_len, stored, shape->column_count,
                                    &found, &db->err);
        struct dr_value *row = family_alloc(db, t->handle.count, sizeof *row);
        for (size_t k = 0; k < t->handle.count; k++) {
            row[k] = stored[position[k]];
        }
        family_rows_add(db, &rows, row);
    }
    for (size_t k = 0; family_ok(db) && k < t->handle.count; k++) {
        if (position[k] < shape->column_count && shape->column[position[k]].charset != nullptr) {
            convert_text(m, &rows, t->handle.at[k]);
        }
    }
    return rows;
}

struct family_rows family_deleted_parents(struct family_run *r, uint64_t frame, json_int_t *offset,
                                          uint64_t count_max)
{
    struct family_rows rows = {};
    uint64_t upto = 0;
    struct family_entry e = family_journal_read(r, frame);
    const struct family_sections all = family_sections_parse(&r->db, e.manifest);
    for (size_t i = 0; family_ok(&r->db) && rows.count == 0 && i < all.count; i++) {
        const struct family_section *s = &all.at[i];
        struct family_table *t = family_table_known(r->model, s->shape.schema, s->shape.table);
        uint64_t from = upto > (uint64_t)*offset ? upto : (uint64_t)*offset;
        upto += s->count;
        if (upto > e.item_count) {
            dr_sql_fail(&r->db.x, DR_CORRUPT,
                        "a frame of the archive has fewer rows than it lists");
        } else if (from < upto && t != nullptr && s->reset == nullptr &&
                   family_may_get_orphans(r, t)) {
            *offset = (json_int_t)from;
            rows = decode_handles(r->model, t, &s->shape, e.item + from,
                                  upto - from < count_max ? upto - from : count_max);
        }
    }
    json_decref(e.manifest);
    return rows;
}
