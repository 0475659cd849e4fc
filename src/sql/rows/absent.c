/* SPDX-License-Identifier: Apache-2.0 */
/* The parents that a dry run has left out, because another part of the operation would put them
 * back, and those that another part could not put back (`parents` and `lost` in struct dr_restore).
 * Runs on the loader's thread. */
#include <string.h>

#include "base/json_build.h"
#include "sql/rows/rows_private.h"

static json_t *parents_of(const struct dr_restore *restore)
{
    return restore != NULL ? restore->parents : NULL;
}

bool sql_rows_lacks_parent(const struct dr_restore *restore, const struct dr_sql_foreign_key *key)
{
    if (parents_of(restore) == NULL) {
        return false;
    }
    DR_AUTO(free) char *name = dr_asprintf("%s.%s", key->parent_schema, key->parent_table);
    return dr_json_get_flag(restore->parents, name);
}

bool dr_sql_lacks_parents(const struct dr_restore *restore, const struct dr_sql_table *table)
{
    bool lacks = false;
    if (table != NULL && table->is_partitioned) { /* its partitions may have keys of their own */
        const char *name;
        const json_t *is_absent;
        json_object_foreach(parents_of(restore), name, is_absent)
        {
            lacks |= json_is_true(is_absent);
        }
    }
    for (uint32_t i = 0; table != NULL && !lacks && i < table->foreign_key_count; i++) {
        lacks = sql_rows_lacks_parent(restore, &table->foreign_key[i]);
    }
    return lacks;
}

/* Only the parent's table is known, so the parent may also be gone for good. */
void sql_rows_assume_parents(struct sql_run *r, const struct sql_target *t)
{
    DR_AUTO(free)
    char *text = dr_asprintf("%s: the dry run assumes that another part puts back "
                             "any row to which these rows refer",
                             t->shown);
    if (sql_rows_ok(r)) {
        r->x.rc = dr_restore_warn(r->load->restore, t->shown, NULL, text, &r->err);
    }
}

bool dr_sql_awaits_parent(const struct dr_restore *restore, const struct dr_sql_table *table,
                          const char *key_name)
{
    if (!dr_sql_lacks_parents(restore, table)) {
        return false;
    }
    for (uint32_t i = 0; i < table->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *key = &table->foreign_key[i];
        if (strcmp(key->name, key_name) == 0 && !sql_rows_lacks_parent(restore, key)) {
            return false;
        }
    }
    return true;
}

bool sql_rows_has_lost(const struct sql_run *r)
{
    return r->load->restore != NULL && json_object_size(r->load->restore->lost) > 0;
}

/* The member of `lost` for the row to which the values refer by this key, if any of those is
 * written; or NULL. */
static const json_t *find_lost(const json_t *lost, const struct sql_target *t,
                               const struct dr_sql_foreign_key *key, const struct dr_value *value,
                               const bool *is_written)
{
    DR_AUTO(free) char *name = dr_asprintf("%s.%s", key->parent_schema, key->parent_table);
    const json_t *by_whole_name = json_object_get(lost, name);
    const json_t *by_table = json_object_get(lost, key->parent_table);
    if (by_whole_name == NULL && by_table == NULL) {
        return NULL;
    }
    DR_AUTO(json) json_t *parent = json_object();
    bool is_any_written = is_written == NULL;
    for (uint32_t k = 0; k < key->columns.count; k++) {
        for (uint32_t i = 0; i < t->pair_count; i++) {
            if (t->pair[i].to == &t->table->column[key->columns.at[k]]) {
                dr_json_put(&parent, key->parent_column[k],
                            sql_rows_show_value(t->pair[i].from, value[i]));
                is_any_written = is_any_written || is_written[i];
            }
        }
    }
    if (parent == NULL || !is_any_written) {
        return NULL;
    }
    DR_AUTO(free) char *text = dr_json_text(parent);
    const json_t *found = json_object_get(by_whole_name, text);
    return found != NULL ? found : json_object_get(by_table, text);
}

/* A conflict counts first, because mending the other parent would not help. On SQLite, whose keys
 * are not enforced, a row may come back without its parent. */
void sql_rows_refuse_orphan(struct sql_run *r, struct sql_item *item, const struct dr_value *value,
                            const bool *is_written)
{
    const struct sql_target *t = item->target;
    const char *missing = NULL;
    for (uint32_t i = 0; i < t->table->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *key = &t->table->foreign_key[i];
        const json_t *is_taken = find_lost(r->load->restore->lost, t, key, value, is_written);
        if (json_is_true(is_taken)) {
            sql_rows_reject(item, DR_REJECT_PARENT_CONFLICT,
                            dr_sql_format(&r->x, "another row has the key of its parent in %s",
                                          key->parent_table));
            return;
        }
        missing = is_taken != NULL ? key->parent_table : missing;
    }
    if (missing != NULL && r->x.dialect != DR_SQL_SQLITE) {
        sql_rows_reject(item, DR_REJECT_PARENT_MISFIT,
                        dr_sql_format(&r->x, "its parent in %s was not put back", missing));
    }
}

void sql_rows_note_parents(struct sql_run *r, const struct sql_target *t)
{
    json_t *parents = parents_of(r->load->restore);
    bool is_written = false;
    bool is_assumed = false;
    for (size_t i = 0; parents != NULL && i < t->item_count; i++) {
        is_written |= t->item[i].state == SQL_WRITTEN;
        is_assumed |= t->item[i].state == SQL_ASSUMED;
    }
    if (is_written || is_assumed) {
        const char *name = dr_sql_format(&r->x, "%s.%s", t->table->schema, t->table->name);
        is_assumed |= dr_json_get_flag(parents, name);
        (void)json_object_set_new(parents, name, json_boolean(is_assumed));
    }
}
