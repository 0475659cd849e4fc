/* SPDX-License-Identifier: Apache-2.0 */
/* The parents that a dry run has left out, because another part of the operation would put them
 * back, and the rows that another part could not put back (`parents` and `lost` in struct
 * dr_restore). Runs on the loader's thread. */
#include <string.h>

#include "base/json_build.h"
#include "sql/rows/rows_private.h"

static json_t *parents_of(const struct dr_restore *restore)
{
    return restore != nullptr ? restore->parents : nullptr;
}

bool sql_rows_lacks_parent(const struct dr_restore *restore, const struct dr_sql_foreign_key *key)
{
    if (parents_of(restore) == nullptr) {
        return false;
    }
    DR_AUTO(free) char *name = dr_asprintf("%s.%s", key->parent_schema, key->parent_table);
    return dr_json_get_flag(restore->parents, name);
}

bool dr_sql_lacks_parents(const struct dr_restore *restore, const struct dr_sql_table *table)
{
    bool lacks = false;
    if (table != nullptr && table->is_partitioned) { /* its partitions may have keys of their own */
        DR_JSON_MEMBERS (name, is_absent, parents_of(restore)) {
            lacks |= json_is_true(is_absent);
        }
    }
    for (uint32_t i = 0; table != nullptr && !lacks && i < table->foreign_key_count; i++) {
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
        r->x.rc = dr_restore_warn(r->load->restore, t->shown, nullptr, text, &r->err);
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

bool dr_sql_is_lost(const struct dr_restore *restore, const struct dr_sql_shape *shape,
                    const struct dr_value *value)
{
    if (restore == nullptr || json_object_size(restore->lost) == 0 || value == nullptr) {
        return false;
    }
    DR_AUTO(json) json_t *key = json_object();
    for (uint32_t k = 0; k < shape->key.count; k++) {
        const struct dr_sql_column *c = &shape->column[shape->key.at[k]];
        dr_json_put(&key, c->name, sql_rows_show_value(c, value[shape->key.at[k]]));
    }
    DR_AUTO(free) char *name = dr_asprintf("%s.%s", shape->schema, shape->table);
    DR_AUTO(free) char *text = key == nullptr ? nullptr : dr_json_text(key);
    return dr_json_get_flag(json_object_get(restore->lost, name), text) ||
           dr_json_get_flag(json_object_get(restore->lost, shape->table), text);
}

void sql_rows_note_parents(struct sql_run *r, const struct sql_target *t)
{
    json_t *parents = parents_of(r->load->restore);
    bool is_written = false;
    bool is_assumed = false;
    for (size_t i = 0; parents != nullptr && i < t->item_count; i++) {
        is_written |= t->item[i].state == SQL_WRITTEN;
        is_assumed |= t->item[i].state == SQL_ASSUMED;
    }
    if (is_written || is_assumed) {
        const char *name = dr_sql_format(&r->x, "%s.%s", t->table->schema, t->table->name);
        is_assumed |= dr_json_get_flag(parents, name);
        (void)json_object_set_new(parents, name, json_boolean(is_assumed));
    }
}
