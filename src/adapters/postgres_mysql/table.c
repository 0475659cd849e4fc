/* SPDX-License-Identifier: Apache-2.0 */
/* Caches descriptions of tables, so that a batch need not query the catalogs. The epoch, a hash of
 * the definition, is read again before anything is erased. */
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "data/consent.h"

/* ---- names ---- */

enum dr_code sql_store_split_name(const char *collection, struct dr_arena *a, const char **schema,
                                  const char **table, struct dr_err *err)
{
    const char *dot = strchr(collection, '.');
    if (dot == nullptr || dot == collection || dot[1] == '\0') {
        return dr_fail(err, DR_INPUT, "\"%s\" is not a table name; write schema.table", collection);
    }
    char *first = dr_arena_strdup(a, collection);
    first[dot - collection] = '\0';
    *schema = first;
    *table = first + (dot - collection) + 1;
    return DR_OK;
}

int sql_store_column_find(const struct sql_store_table *t, const char *name)
{
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (strcmp(t->column[i].name, name) == 0) {
            return (int)i;
        }
    }
    return -1;
}

/* ---- epoch ---- */

enum dr_code sql_store_epoch_now(void *impl, const char *collection, uint64_t *out,
                                 struct dr_err *err)
{
    struct sql_store *s = impl;
    const char *schema = nullptr;
    const char *name = nullptr;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(256);
    DR_TRY(sql_store_split_name(collection, a, &schema, &name, err));
    return dr_sql_table_epoch(s->db, schema, name, out, err);
}

/* ---- keeping ---- */

void sql_store_table_destroy(struct sql_store_table *t)
{
    if (t != nullptr) {
        dr_arena_destroy(t->arena);
    }
}

void sql_store_table_forget(struct sql_store *s, const char *collection)
{
    for (uint32_t i = 0; i < SQL_STORE_TABLES_MAX; i++) {
        if (s->table[i] != nullptr && strcmp(s->table[i]->shown, collection) == 0) {
            sql_store_table_destroy(s->table[i]);
            s->table[i] = nullptr;
        }
    }
}

void sql_store_forget_tables(struct sql_store *s)
{
    for (uint32_t i = 0; i < SQL_STORE_TABLES_MAX; i++) {
        sql_store_table_destroy(s->table[i]);
        s->table[i] = nullptr;
    }
}

/* The epoch is read first, so that it is never newer than the description. */
static enum dr_code load_table(struct sql_store *s, const char *collection,
                               struct sql_store_table **out, struct dr_err *err)
{
    const char *schema = nullptr;
    const char *name = nullptr;
    uint64_t epoch = 0;
    DR_AUTO(sql_table) struct dr_sql_table *described = nullptr;
    struct dr_sql_legal legal = {};
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(256);
    DR_TRY(sql_store_split_name(collection, a, &schema, &name, err));
    DR_TRY(dr_sql_table_epoch(s->db, schema, name, &epoch, err));
    DR_TRY(dr_sql_table_read(s->db, schema, name, DR_SQL_FOR_GUARDS, &described, err));
    DR_TRY(dr_sql_legal_read(s->db, s->holds, described, described->arena, &legal, err));
    *out = sql_store_table_derive(s->db, described, epoch);
    if (*out == nullptr) {
        return dr_fail_text(err);
    }
    described = nullptr;
    for (struct sql_store_table *t = *out; t != nullptr; t = t->by_enum) {
        t->legal = legal;
    }
    return DR_OK;
}

enum dr_code sql_store_table_get(struct sql_store *s, const char *collection,
                                 struct sql_store_table **out, struct dr_err *err)
{
    struct sql_store_table *t = nullptr;
    *out = nullptr;
    for (uint32_t i = 0; i < SQL_STORE_TABLES_MAX; i++) {
        t = s->table[i];
        if (t != nullptr && strcmp(t->shown, collection) == 0) {
            if (dr_mono_now() - t->loaded_at < SQL_STORE_FACTS_MS) {
                *out = t;
                return DR_OK;
            }
            sql_store_table_destroy(t);
            s->table[i] = nullptr;
        }
    }
    DR_TRY(load_table(s, collection, &t, err));
    t->loaded_at = dr_mono_now();
    sql_store_table_destroy(s->table[s->table_next]);
    s->table[s->table_next] = t;
    s->table_next = (s->table_next + 1) % SQL_STORE_TABLES_MAX;
    *out = t;
    return DR_OK;
}

enum dr_code sql_store_table_usable(const struct sql_store_table *t, bool allow_no_key,
                                    struct dr_err *err)
{
    if (t->is_view) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "%s is not an ordinary table (a view, a foreign table or a sequence)",
                       t->shown);
    }
    if (t->key_count == 0 && !allow_no_key && t->time == nullptr) {
        (void)dr_fail(err, DR_UNSUPPORTED,
                      "table %s has no usable key: a primary key or a unique index over columns "
                      "that are never NULL is needed to identify its rows; add one, or set "
                      "‹allow_no_key›: true to work row by row",
                      t->shown);
        return dr_needs_consent(err, DR_CONSENT_NO_KEY, DR_UNSUPPORTED);
    }
    if (t->stored_count == 0) {
        return dr_fail(err, DR_UNSUPPORTED, "table %s has no stored columns", t->shown);
    }
    return DR_OK;
}
