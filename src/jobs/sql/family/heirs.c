/* SPDX-License-Identifier: Apache-2.0 */
/* PostgreSQL's inheritance. One DELETE also removes the rows of the tables that inherit, so those
 * are chosen by the same condition. Each is read with ONLY and archived under its own name. */
#include "jobs/sql/family/model_private.h"

#include <string.h>

#include "base/json_build.h"

void family_heirs_seed(struct family_model *m, const struct family_table *t)
{
    const struct dr_sql_relatives *heirs = &t->described->heirs;
    for (uint32_t i = 0; i < heirs->count; i++) {
        struct family_table *heir = family_table_find(m, heirs->at[i].schema, heirs->at[i].name);
        if (heir != nullptr && !heir->is_kept) {
            heir->seed = t->seed;
        }
    }
}

bool family_heirs_have_link(const struct family_link *l, const struct family_table *heir)
{
    bool has_link = false;
    for (const struct family_link *own = heir->links_up; own != nullptr; own = own->next_up) {
        has_link |= own->parent == l->parent && strcmp(own->from.text, l->from.text) == 0 &&
                    strcmp(own->when, l->when) == 0;
    }
    for (uint32_t i = 0; !has_link && i < heir->described->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *k = &heir->described->foreign_key[i];
        has_link = k->columns.count == l->from.count;
        for (uint32_t n = 0; has_link && n < k->columns.count; n++) {
            has_link =
                family_columns_have(&l->from, family_column_find(l->child, k->child_column[n]));
        }
    }
    return has_link;
}

static json_t *describe_end(const struct family_table *t, const struct family_columns *columns)
{
    return json_pack("{s:s, s:s, s:o}", "schema", t->schema, "table", t->name, "columns",
                     family_names_json(columns));
}

void family_heirs_describe(struct family_model *m, const json_t *job)
{
    for (size_t i = 0; family_ok(m->db) && i < m->order_count; i++) {
        for (const struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            if (!l->is_inherited || l->action == FAMILY_KEEP) {
                continue;
            }
            m->links = m->links != nullptr ? m->links : family_links_json(m, job);
            dr_json_push(&m->links,
                         json_pack("{s:o, s:o, s:b, s:b, s:b, s:b, s:O*}", "child",
                                   describe_end(l->child, &l->from), "parent",
                                   describe_end(l->parent, &l->to), "enforced", false, "purged",
                                   true, "ignores_case", l->to.at[0]->described->ignores_case,
                                   "resets", l->action != FAMILY_DELETE, "when", l->when_values));
            family_have(m->db, m->links != nullptr);
        }
    }
}

/* The heir must be reached in every way in which the table is. A relation to the table may mean the
 * heir's rows too, which a foreign key never does. */
bool family_heirs_cover(const struct family_table *t, const struct family_table *other)
{
    const struct dr_sql_relatives *heirs = &t->described->heirs;
    bool is_heir = false;
    for (uint32_t i = 0; other != nullptr && i < heirs->count; i++) {
        is_heir = is_heir || (strcmp(heirs->at[i].schema, other->schema) == 0 &&
                              strcmp(heirs->at[i].name, other->name) == 0);
    }
    bool is_reached = is_heir && (t->seed == nullptr || other->seed != nullptr);
    for (const struct family_link *l = t->links_up; is_reached && l != nullptr; l = l->next_up) {
        is_reached = l->is_guard || l->is_boundary || family_heirs_have_link(l, other);
    }
    for (const struct family_link *l = t->links; is_reached && l != nullptr; l = l->next) {
        is_reached = l->is_declared || l->is_guard || l->is_inherited;
    }
    return is_reached || (is_heir && other->is_kept);
}

void family_heirs_measure(const struct family_model *m, const json_t *job, struct dr_collection *c)
{
    uint64_t seeded = 0, chosen = 0;
    bool keeps_row = false;
    for (size_t i = 0; i < m->order_count; i++) {
        seeded += m->order[i]->seed != nullptr;
        chosen += m->order[i]->chosen;
    }
    if (seeded < 2 || chosen == 0 || json_object_get(job, "tenant") != nullptr) {
        return;
    }
    dr_sql_enter_zone(&m->db->x, m->zone);
    for (size_t i = 0; !keeps_row && i < m->order_count; i++) {
        const struct family_table *t = m->order[i];
        keeps_row = t->seed != nullptr &&
                    dr_sql_count(&m->db->x, "SELECT 1 FROM %s WHERE (%s) IS NOT TRUE LIMIT 1",
                                 t->quoted, t->seed) > 0;
    }
    dr_sql_leave_zone(&m->db->x, m->has_inline_sets ? nullptr : m->zone);
    if (keeps_row && c->rows_matched > 0 && dr_collection_selected(c) != DR_EXTENT_PART) {
        c->selected = DR_EXTENT_PART;
    } else if (!keeps_row && dr_json_get_flag(job, "allow_no_key")) {
        c->rows_matched = c->rows_total = chosen; /* released jobs with keys may take all heirs */
        c->selected = DR_EXTENT_COUNTED;
    }
}
