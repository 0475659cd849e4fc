/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the children of a few rows by many links in one statement. In a wide schema most links
 * have none, and need no statement of their own. */
#include "jobs/sql/family/model_private.h"

constexpr int LINKS_MIN = 3;
constexpr int LINKS_MAX = 1000;
constexpr int PARENTS_MAX = 8;
constexpr int CHILDREN_MAX = 100;

/* Only then does a lock on the parent's row keep new children out, in every database. */
static bool can_probe(const struct family_link *l)
{
    const struct family_index *first = l->parent->indexes;
    return l->is_declared && !l->is_guard && !l->from.has_period && first != nullptr &&
           first->described->is_primary && family_columns_start_with(&first->columns, &l->to) &&
           family_link_index(l) != nullptr;
}

bool family_has_triggers(const struct family_model *m)
{
    for (size_t i = 0; i < m->table_count; i++) {
        if (m->table[i]->described->trigger_count > 0) {
            return true;
        }
    }
    return false;
}

bool family_probe_begin(const struct family_model *m, const struct family_table *t,
                        uint64_t parent_count)
{
    size_t count = 0;
    bool sets_default = false;
    for (struct family_link *l = t->links; l != nullptr; l = l->next) {
        l->is_probed = false;
        count += can_probe(l);
        for (const struct family_link *up = l->child->links_up; up != nullptr; up = up->next_up) {
            sets_default = sets_default || up->action == FAMILY_SET_DEFAULT;
        }
    }
    return count >= LINKS_MIN && count <= LINKS_MAX && parent_count > 0 &&
           parent_count <= PARENTS_MAX && m->db->x.dialect != DR_SQL_SQLITE && !sets_default &&
           !family_has_triggers(m); /* either could make a child meanwhile */
}

static enum dr_code take_counts(void *table, const struct dr_value *value, uint32_t count,
                                struct dr_err *err)
{
    for (struct family_link *l = ((struct family_table *)table)->links; l != nullptr; l = l->next) {
        if (can_probe(l)) {
            l->children = (uint64_t)(value++)->i;
            l->is_probed = l->children < CHILDREN_MAX;
        }
    }
    return DR_OK;
}

void family_probe(struct family_db *db, const struct family_rows *parents)
{
    DR_AUTO(str) struct dr_str sql = {};
    for (const struct family_link *l = parents->table->links; l != nullptr; l = l->next) {
        if (can_probe(l)) {
            dr_str_addf(&sql, "%s (SELECT count(*) FROM (SELECT 1 FROM %s WHERE ",
                        sql.len > 0 ? "," : "SELECT", l->child->quoted);
            family_add_in(db, &l->from, parents, &l->to, &sql);
            dr_str_addf(&sql, "%s LIMIT %d) s)", l->when, CHILDREN_MAX);
        }
    }
    dr_sql_each(&db->x, take_counts, parents->table, "%s", dr_str_text(&sql));
}
