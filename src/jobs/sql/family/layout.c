/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the columns of a table that go into a frame, and how they are read and described. What it
 * returns lives as long as the model. */
#include "jobs/sql/family/model_private.h"

#include "base/json_build.h"

bool family_is_in_key(const struct dr_sql_table *described, uint32_t k)
{
    for (uint32_t i = 0; i < described->key.count; i++) {
        if (described->key.at[i] == k) {
            return true;
        }
    }
    return false;
}

static bool is_in_link(const struct family_link *l, const struct family_column *c)
{
    return family_columns_have(&l->from, c) || json_object_get(l->when_values, c->name) != nullptr;
}

/* A virtual column is archived only if a link needs it. */
static bool is_wanted(const struct family_table *t, const struct family_link *reset, bool is_whole,
                      uint32_t k)
{
    const struct family_column *c = &t->column[k];
    bool is_linked = reset != nullptr ? is_in_link(reset, c) : family_columns_have(&t->handle, c);
    for (const struct family_link *l = t->links_up; l != nullptr && is_whole; l = l->next_up) {
        is_linked = is_linked || is_in_link(l, c);
    }
    return is_linked || family_columns_have(&t->key, c) || family_is_in_key(t->described, k) ||
           (is_whole && t->described->column[k].is_archived);
}

/* Changed rows are found again by their key, also by one that the loader does not accept. */
static void name_key(struct family_db *db, const struct family_table *t, json_t *entry)
{
    json_t *names = json_array();
    for (size_t i = 0; i < t->key.count; i++) {
        dr_json_push(&names, json_string(t->key.at[i]->name));
    }
    family_have(db, json_object_set_new(entry, "key", names) == 0);
}

static void fill(struct family_model *m, struct family_table *t, const struct family_link *reset,
                 bool is_whole, struct family_layout *layout)
{
    struct family_db *db = m->db;
    struct dr_sql_table part = *t->described;
    struct dr_str reads = {};
    part.column = family_alloc(db, part.column_count, sizeof *part.column);
    if (!family_ok(db)) {
        return;
    }
    for (uint32_t k = 0; k < part.column_count; k++) {
        part.column[k] = t->described->column[k];
        part.column[k].is_archived = is_wanted(t, reset, is_whole, k);
        family_columns_add(db, &layout->columns,
                           part.column[k].is_archived ? &t->column[k] : nullptr);
    }
    dr_sql_table_add_reads(&part, &reads);
    layout->reads = dr_sql_keep(&db->x, &reads);
    layout->entry = dr_sql_table_json(&part);
    dr_json_push(&m->entries, layout->entry);
    if (family_have(db, m->entries != nullptr) && reset != nullptr && part.key.count == 0 &&
        family_has_own_key(t)) {
        name_key(db, t, layout->entry);
    }
}

const struct family_layout *family_layout_of(struct family_model *m, struct family_table *t,
                                             const struct family_link *reset, bool is_whole)
{
    static const struct family_layout none = {.reads = ""};
    struct family_db *db = m->db;
    struct family_layout *layout = t->layouts;
    while (layout != nullptr && (layout->reset != reset || layout->is_whole != is_whole)) {
        layout = layout->next;
    }
    if (layout == nullptr) {
        struct dr_arena *scratch = db->x.arena;
        db->x.arena = m->arena;
        layout = family_alloc(db, 1, sizeof *layout);
        *layout = (struct family_layout){.reset = reset, .is_whole = is_whole, .next = t->layouts};
        fill(m, t, reset, is_whole, layout);
        db->x.arena = scratch;
        t->layouts = family_ok(db) ? layout : t->layouts;
    }
    return family_ok(db) ? layout : &none;
}
