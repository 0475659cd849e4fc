/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the index through which the server reaches the children of each link. */
#include "jobs/sql/family/model_private.h"

#include "sql/walk/lookup.h"

constexpr int MISSING_SHOWN = 5;

static struct dr_sql_lookup lookup_of(struct family_db *db, const struct family_link *l)
{
    const char **names = family_alloc(db, l->from.count, sizeof *names);
    for (size_t i = 0; i < l->from.count; i++) {
        names[i] = l->from.at[i]->name;
    }
    return (struct dr_sql_lookup){.table = l->child->described,
                                  .quoted = l->child->described->quoted,
                                  .column = names,
                                  .column_count = (uint32_t)l->from.count,
                                  .also = l->when};
}

void family_indexes_find(struct family_model *m)
{
    struct family_db *db = m->db;
    size_t count = 0;
    for (size_t i = 0; i < m->order_count; i++) {
        for (struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            l->index = family_link_index(l);
            count += l->index == nullptr;
        }
    }
    if (count == 0 || !family_is_connected(db)) {
        return;
    }
    struct family_link **doubtful = family_alloc(db, count, sizeof(void *));
    struct dr_sql_lookup *lookup = family_alloc(db, count, sizeof *lookup);
    count = 0;
    for (size_t i = 0; i < m->order_count; i++) {
        for (struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            if (l->index == nullptr) {
                doubtful[count] = l;
                lookup[count++] = lookup_of(db, l);
            }
        }
    }
    db->x.rc = dr_sql_lookups_explain(db->server, lookup, count, m->arena, &db->err);
    for (size_t i = 0; i < count; i++) {
        doubtful[i]->index = lookup[i].index;
    }
}

/* Whether an index has a column of the link, but not at its start. */
static bool has_trailing_index(const struct family_link *l)
{
    for (const struct family_index *x = l->child->indexes; x != nullptr; x = x->next) {
        for (size_t i = 1; i < x->columns.count; i++) {
            if (family_columns_have(&l->from, x->columns.at[i])) {
                return true;
            }
        }
    }
    return false;
}

/* Forced to use an index that only ends with a link's column, PostgreSQL reads all of it once for
 * each key of the list. */
void family_indexes_prefer(const struct family_model *m)
{
    for (size_t i = 0; i < m->order_count; i++) {
        for (const struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            if (family_link_index(l) == nullptr && has_trailing_index(l)) {
                return;
            }
        }
    }
    family_set(m->db, m->db->x.syntax->use_indexes);
}

const char *family_indexes_missing(const struct family_model *m)
{
    struct dr_str text = {};
    size_t count = 0;
    for (size_t i = 0; i < m->order_count; i++) {
        for (const struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            if (count < MISSING_SHOWN && !l->is_guard && family_link_index(l) == nullptr) {
                dr_str_addf(&text, "%s%s (%s)", count > 0 ? " or " : "", l->child->shown,
                            family_names(m->db, &l->from, ", "));
                count++;
            }
        }
    }
    return count > 0 ? dr_sql_keep(&m->db->x, &text) : nullptr;
}
