/* SPDX-License-Identifier: Apache-2.0 */
/* Children that lose their reference instead of being deleted: those that the job names in
 * "set_null", and those that a DELETE trigger of their parent would unlink. Children go before
 * their parent, so that trigger would come too late. On the thread of the model. */
#include "jobs/sql/family/model_private.h"

#include <string.h>

#include "base/json_build.h"
#include "sql/rows/effects.h"

struct family_column *family_model_column(struct family_model *m, const char *key, const char *name,
                                          struct family_table **table_out)
{
    const char *dot = strrchr(name, '.');
    if (dot == nullptr) {
        dr_sql_fail(&m->db->x, DR_INPUT, "%s: expected TABLE.COLUMN, not \"%s\"", key, name);
        return nullptr;
    }
    const char *table = dr_sql_format(&m->db->x, "%.*s", (int)(dot - name), name);
    *table_out = family_model_table(m, table);
    if (*table_out == nullptr) {
        dr_sql_fail(&m->db->x, DR_NOT_FOUND, "%s: there is no table %s in %s", key, table,
                    m->database);
        return nullptr;
    }
    return family_column_need(m->db, *table_out, dot + 1);
}

void family_unlink_mark(struct family_model *m, const json_t *job)
{
    const json_t *names = json_object_get(job, "set_null");
    for (size_t i = 0; i < json_array_size(names); i++) {
        struct family_table *t = nullptr;
        struct family_column *c =
            family_model_column(m, "‹set_null›", json_string_value(json_array_get(names, i)), &t);
        if (c != nullptr && t->is_kept) {
            dr_sql_fail(&m->db->x, DR_INPUT, "both ‹keep› and ‹set_null› name %s", t->shown);
        } else if (c != nullptr) {
            c->is_unlinked = true;
        }
    }
}

void family_unlink_apply(struct family_db *db, struct family_link *l)
{
    struct family_columns reset = {};
    for (size_t i = 0; i < l->from.count; i++) {
        family_columns_add(db, &reset, l->from.at[i]->is_unlinked ? l->from.at[i] : nullptr);
    }
    if (reset.count > 0) {
        l->action = FAMILY_SET_NULL;
        l->reset = reset;
    }
}

bool family_is_reference(const struct family_table *t, const struct family_column *c)
{
    bool is_found = false;
    for (const struct family_link *l = t->links_up; l != nullptr; l = l->next_up) {
        is_found |= family_columns_have(&l->from, c);
    }
    for (uint32_t i = 0; i < t->described->foreign_key_count; i++) {
        const struct dr_sql_columns *own = &t->described->foreign_key[i].columns;
        for (uint32_t k = 0; k < own->count; k++) {
            is_found |= &t->column[own->at[k]] == c;
        }
    }
    return is_found;
}

/* A key to a table that the job does not reach is accepted, since another entry may be the cause.
 */
void family_unlink_check(struct family_model *m)
{
    for (size_t i = 0; i < m->table_count; i++) {
        const struct family_table *t = m->table[i];
        for (uint32_t k = 0; k < t->described->column_count; k++) {
            const struct family_column *c = &t->column[k];
            if (c->is_unlinked && !family_is_reference(t, c)) {
                dr_sql_fail(&m->db->x, DR_INPUT,
                            "‹set_null›: %s.%s has no foreign key; name its parent with "
                            "--relation %s.%s=PARENT",
                            t->shown, c->name, t->shown, c->name);
            }
        }
    }
}

static bool can_unlink(const struct family_link *l, size_t i)
{
    struct family_link unlinked = *l;
    unlinked.action = FAMILY_SET_NULL;
    unlinked.reset = (struct family_columns){.at = &l->from.at[i], .count = 1};
    return l->child->key.count > 0 && family_can_reset(&unlinked);
}

/* The last column is preferred, because the first of several usually names a tenant. */
const char *family_unlink_name(struct family_db *db, const struct family_link *l)
{
    for (size_t i = l->from.count; i-- > 0;) {
        if (can_unlink(l, i)) {
            return dr_sql_format(&db->x, "%s.%s", l->child->shown, l->from.at[i]->name);
        }
    }
    return nullptr;
}

/* Adds the columns that a trigger sets to NULL to `names`. */
static void follow_trigger(struct family_model *m, struct dr_sql_loader *loader,
                           const struct family_link *l, json_t **names)
{
    struct family_db *db = m->db;
    for (size_t i = 0; i < l->from.count && family_is_connected(db); i++) {
        enum dr_sql_unlinking found = DR_UNLINKS_NEVER;
        const char *name = dr_sql_format(&db->x, "%s.%s", l->child->shown, l->from.at[i]->name);
        db->x.rc = dr_sql_loader_unlinks(loader, l->parent->described, l->child->name,
                                         l->from.at[i]->name, &found, &db->err);
        if (found == DR_UNLINKS_BY_NULL && can_unlink(l, i)) {
            dr_json_push(names, json_string(name));
        }
    }
}

bool family_unlink_like_triggers(struct family_model *m, json_t *job)
{
    DR_AUTO(json) json_t *names = json_array();
    struct dr_sql_loader *loader = dr_sql_loader_create(m->db->server);
    for (size_t i = 0; i < m->order_count; i++) {
        for (const struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            if (l->action == FAMILY_DELETE && l->is_optional &&
                dr_sql_table_fires_users(l->parent->described, DR_SQL_ON_DELETE)) {
                follow_trigger(m, loader, l, &names);
            }
        }
    }
    dr_sql_loader_destroy(loader);
    if (json_array_size(names) == 0) {
        return false;
    }
    (void)json_array_extend(names, json_object_get(job, "set_null"));
    return family_have(m->db, json_object_set(job, "set_null", names) == 0);
}
