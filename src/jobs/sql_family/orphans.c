/* SPDX-License-Identifier: Apache-2.0 */
/* Finds children that were written after their parent had been deleted, which is possible wherever
 * the database enforces no foreign key.
 *
 * The sweep reads the deleted parents of every level from the journal. What it deletes is appended
 * to the journal, and so is swept in turn. */
#include "jobs/sql_family/run_private.h"

/* SQLite enforces foreign keys only for the connections that ask for it. */
static bool allows_orphans(const struct fam_run *r, const struct fam_link *l)
{
    return l->action != FAM_KEEP && (!l->is_declared || r->db.sql->engine == FAM_SQLITE);
}

bool fam_may_get_orphans(const struct fam_run *r, const struct fam_table *t)
{
    const struct fam_link *l = t->links;
    while (l != NULL && !allows_orphans(r, l)) {
        l = l->next;
    }
    return l != NULL;
}

static struct fam_rows gone_of(struct fam_run *r, const struct fam_rows *keys)
{
    struct fam_table *t = keys->table;
    struct fam_hashes there = {0};
    struct fam_rows gone = {.table = t};
    struct fam_rows present = fam_handles(&r->db, t, fam_by_key(&r->db, keys), "");
    for (size_t i = 0; i < present.count; i++) {
        fam_hashes_add(&r->db, &there, fam_rows_hash(&present, i, &t->key));
    }
    for (size_t i = 0; i < keys->count; i++) {
        if (!fam_hashes_have(&there, fam_rows_hash(keys, i, &t->key))) {
            fam_rows_add(&r->db, &gone, keys->at[i]);
        }
    }
    dr_free(there.slot);
    return gone;
}

/* The condition for a link's orphans, or NULL if a quick look finds none. */
static const char *orphans_of(struct fam_run *r, const struct fam_link *l,
                              const struct fam_rows *parents)
{
    struct fam_db *db = &r->db;
    struct dr_str text = {0};
    if (!allows_orphans(r, l)) {
        return NULL;
    }
    fam_add_in(db, &l->from, parents, &l->to, &text);
    dr_str_add(&text, l->when);
    if (fam_number(db, "SELECT 1 FROM %s WHERE %s LIMIT 1", l->child->quoted,
                   fam_view(db, &text)) == 0) {
        dr_str_fini(&text);
        return NULL;
    }
    struct fam_rows gone = gone_of(r, parents);
    dr_str_clear(&text);
    fam_add_in(db, &l->from, &gone, &l->to, &text);
    dr_str_add(&text, l->when);
    if (l->of_tenant != NULL) {
        dr_str_addf(&text, " AND (%s) IS NOT FALSE", l->of_tenant);
    }
    /* A new parent may have the same value by now. */
    dr_str_addf(&text, " AND ((%s) IN (SELECT %s FROM %s WHERE ", l->from.text, l->to.text,
                l->parent->quoted);
    fam_add_in(db, &l->to, &gone, &l->to, &text);
    dr_str_add(&text, ")) IS NOT TRUE");
    return fam_take(db, &text);
}

uint64_t fam_orphans_count(struct fam_run *r, const struct fam_rows *parents)
{
    uint64_t count = 0;
    for (const struct fam_link *l = parents->table->links; l != NULL; l = l->next) {
        const char *condition = orphans_of(r, l, parents);
        if (condition != NULL) {
            count +=
                fam_number(&r->db, "SELECT count(*) FROM %s WHERE %s", l->child->quoted, condition);
        }
    }
    return count;
}

void fam_orphans_erase(struct fam_run *r, const struct fam_rows *parents)
{
    for (const struct fam_link *l = parents->table->links; l != NULL; l = l->next) {
        const char *condition = orphans_of(r, l, parents);
        if (condition != NULL) {
            fam_follow(r, l, condition);
        }
    }
}

/* A column that has been dropped since is skipped: no link can refer to it. */
static struct fam_rows decode_handles(struct fam_db *db, struct fam_table *t, const json_t *names,
                                      const struct dr_archive_item *item, uint64_t count)
{
    struct fam_rows rows = {.table = t};
    uint32_t width = (uint32_t)json_array_size(names);
    struct dr_value *stored = fam_alloc(db, width, sizeof *stored);
    size_t *position = fam_alloc(db, t->handle.count, sizeof *position);
    if (stored == NULL || position == NULL) {
        return rows;
    }
    for (size_t k = 0; k < width; k++) {
        const struct fam_column *c =
            fam_column_find(db, t, json_string_value(json_array_get(names, k)));
        if (c != NULL && fam_columns_have(&t->handle, c)) {
            position[c->slot] = k;
        }
    }
    for (uint64_t i = 0; fam_ok(db) && i < count; i++) {
        uint32_t found = 0;
        db->rc =
            dr_values_decode(item[i].value, item[i].value_len, stored, width, &found, &db->err);
        struct dr_value *row = fam_alloc(db, t->handle.count, sizeof *row);
        for (size_t k = 0; row != NULL && k < t->handle.count; k++) {
            row[k] = stored[position[k]];
        }
        fam_rows_add(db, &rows, row);
    }
    return rows;
}

struct fam_rows fam_deleted_parents(struct fam_run *r, uint64_t frame, json_int_t *offset,
                                    uint64_t count_max)
{
    const struct dr_archive_item *item = NULL;
    struct fam_rows rows = {0};
    uint64_t item_count = 0;
    uint64_t upto = 0;
    json_t *manifest = fam_journal_read(r, frame, &item, &item_count);
    const json_t *sections = json_object_get(manifest, "sections");
    for (size_t i = 0; fam_ok(&r->db) && rows.count == 0 && i < json_array_size(sections); i++) {
        const json_t *s = json_array_get(sections, i);
        struct fam_table *t =
            fam_table_known(r->model, fam_string(s, "schema"), fam_string(s, "table"));
        uint64_t from = upto > (uint64_t)*offset ? upto : (uint64_t)*offset;
        upto += fam_flag(s, "stored") ? fam_count(s, "rows") : 0;
        if (upto > item_count) {
            fam_fail(&r->db, DR_CORRUPT, "a frame of the archive has fewer rows than it lists");
        } else if (from < upto && t != NULL && json_object_get(s, "reset") == NULL &&
                   fam_may_get_orphans(r, t)) {
            *offset = (json_int_t)from;
            rows = decode_handles(&r->db, t, json_object_get(s, "columns"), item + from,
                                  upto - from < count_max ? upto - from : count_max);
        }
    }
    json_decref(manifest);
    return rows;
}
