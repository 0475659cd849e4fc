/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the descriptions of tables (sql/table/table.h), with the identity and the indexes that a
 * walk can follow. They are read again whenever the file's schema has changed. */
#include <string.h>

#include "adapters/sqlite/sqlite_private.h"

char *sqlite_quote(struct dr_arena *a, const char *name)
{
    DR_AUTO(str) struct dr_str text = {};
    dr_sql_quote_name(&text, name);
    return dr_arena_strdup(a, text.data);
}

int sqlite_column_find(const struct sqlite_open_table *t, const char *name)
{
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (sqlite3_stricmp(t->column[i].name, name) == 0) {
            return (int)i;
        }
    }
    return -1;
}

/* The five rules of https://sqlite.org/datatype3.html#determination_of_column_affinity */
static enum sqlite_affinity affinity_of(const char *type)
{
    if (strcasestr(type, "INT") != nullptr) {
        return SQLITE_AFF_INTEGER;
    }
    if (strcasestr(type, "CHAR") != nullptr || strcasestr(type, "CLOB") != nullptr ||
        strcasestr(type, "TEXT") != nullptr) {
        return SQLITE_AFF_TEXT;
    }
    if (type[0] == '\0' || strcasestr(type, "BLOB") != nullptr) {
        return SQLITE_AFF_NONE;
    }
    if (strcasestr(type, "REAL") != nullptr || strcasestr(type, "FLOA") != nullptr ||
        strcasestr(type, "DOUB") != nullptr) {
        return SQLITE_AFF_REAL;
    }
    return SQLITE_AFF_NUMERIC;
}

static void derive_columns(struct sqlite_open_table *t)
{
    const struct dr_sql_table *from = t->described;
    for (uint32_t i = 0; i < from->column_count && !from->column[i].is_rowid; i++) {
        const struct dr_sql_column *c = &from->column[i];
        t->column[t->column_count++] = (struct sqlite_column){
            c->name, c->quoted, affinity_of(c->type), c->is_generated, c->is_archived};
        t->archived_count += c->is_archived;
    }
    t->declared_key_count = from->key.count;
    for (uint32_t k = 0; k < from->key.count; k++) {
        t->declared_key[k] = 0;
        for (uint32_t i = 0; i < from->key.at[k]; i++) {
            t->declared_key[k] += t->column[i].is_archived;
        }
    }
}

static bool is_binary(const struct dr_sql_index_part *part)
{
    return strcmp(part->collation, "BINARY") == 0;
}

/* An index that is not in ascending byte order is marked partial. */
static void derive_index(struct sqlite_open_table *t, const struct dr_sql_index *from)
{
    struct dr_index *x = &t->index[t->index_count++];
    *x = (struct dr_index){
        .name = from->name, .is_unique = from->is_unique, .is_partial = from->predicate != nullptr};
    for (uint32_t k = 0; k < from->part_count; k++) {
        const struct dr_sql_index_part *part = &from->part[k];
        if (part->column < 0 || part->is_descending || !is_binary(part) ||
            x->field_count == DR_KEY_PARTS_MAX) {
            x->is_partial = true;
        } else {
            x->field[x->field_count++] = t->column[part->column].name;
        }
        if (from->is_primary && t->is_without_rowid) {
            const struct sqlite_column *c = &t->column[part->column];
            /* The key's collation may differ from the column's. */
            const char *collation = sqlite_quote(t->arena, part->collation);
            const char *sql = dr_arena_printf(t->arena, "%s COLLATE %s", c->quoted, collation);
            t->id[t->id_count++] =
                (struct sqlite_ref){sql, c->affinity, is_binary(part), part->column};
        }
    }
}

static void derive_indexes(struct sqlite_open_table *t)
{
    static const char *const names[] = {"rowid", "_rowid_", "oid"};
    for (uint32_t i = 0; i < t->described->index_count; i++) {
        const struct dr_sql_index *x = &t->described->index[i];
        if (strcmp(x->method, "rowid") == 0) {
            t->rowid_column = x->part[0].column;
            t->rowid = t->column[t->rowid_column].quoted;
        } else {
            derive_index(t, x);
        }
    }
    if (t->is_without_rowid) {
        return;
    }
    for (int i = 0; i < 3 && t->rowid == nullptr; i++) {
        t->rowid = sqlite_column_find(t, names[i]) < 0 ? names[i] : nullptr;
    }
    t->id[t->id_count++] = (struct sqlite_ref){t->rowid, SQLITE_AFF_INTEGER, true, t->rowid_column};
}

/* NULL if a name is not UTF-8. */
static struct sqlite_open_table *derive_table(const struct dr_sqldb *db, struct dr_sql_table *from)
{
    struct dr_arena *a = from->arena;
    size_t room = from->column_count + 1;
    for (uint32_t i = 0; i < from->index_count; i++) {
        room += from->index[i].part_count;
    }
    const struct sqlite_open_table made = {
        .arena = a,
        .described = from,
        .name = from->name,
        .quoted = sqlite_quote(a, from->name),
        .column = dr_arena_array(a, room, sizeof *made.column),
        .is_view = from->is_view,
        .is_virtual = from->is_special,
        .is_without_rowid = from->is_without_rowid && !from->is_special,
        .rowid_column = -1,
        .id = dr_arena_array(a, room, sizeof *made.id),
        .index = dr_arena_array(a, from->index_count + 1, sizeof *made.index),
        .schema_text = dr_sql_batch_schema(db, from, a),
        .declared_key = dr_arena_array(a, room, sizeof *made.declared_key)};
    if (made.schema_text == nullptr) {
        return nullptr;
    }
    struct sqlite_open_table *t = dr_arena_memdup(a, &made, sizeof made);
    derive_columns(t);
    derive_indexes(t);
    return t;
}

static enum dr_code create_table(struct sqlite_node *n, const char *name, int64_t version,
                                 struct sqlite_open_table **out, struct dr_err *err)
{
    struct dr_sql_table *described = nullptr;
    const enum dr_code rc =
        dr_sql_table_read(n->db, "main", name, DR_SQL_FOR_GUARDS, &described, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return dr_fail(err, rc, "node %s (%s): there is no table \"%s\"", n->name, n->path, name);
    }
    DR_TRY(rc);
    *out = derive_table(n->db, described);
    if (*out == nullptr) {
        dr_sql_table_destroy(described);
        return dr_fail_text(err);
    }
    (*out)->schema_version = version;
    return DR_OK;
}

void sqlite_table_destroy(struct sqlite_open_table *t)
{
    if (t != nullptr) {
        dr_arena_destroy(t->arena);
    }
}

enum dr_code sqlite_table_get(struct sqlite_node *n, const char *name,
                              const struct sqlite_open_table **out, struct dr_err *err)
{
    int64_t version = 0;
    *out = nullptr;
    DR_TRY(sqlite_read_pragma(n, "PRAGMA schema_version", &version, err));
    uint32_t slot = n->table_next % SQLITE_TABLES_MAX;
    for (uint32_t i = 0; i < SQLITE_TABLES_MAX; i++) {
        if (n->table[i] != nullptr && strcmp(n->table[i]->name, name) == 0) {
            if (n->table[i]->schema_version == version) {
                *out = n->table[i];
                return DR_OK;
            }
            slot = i;
        }
    }
    struct sqlite_open_table *t = nullptr;
    DR_TRY(create_table(n, name, version, &t, err));
    const enum dr_code rc = sqlite_read_legal(n, t, err);
    if (rc != DR_OK) {
        sqlite_table_destroy(t);
        return rc;
    }
    n->table_next += slot == n->table_next % SQLITE_TABLES_MAX;
    sqlite_table_destroy(n->table[slot]);
    n->table[slot] = t;
    *out = t;
    return DR_OK;
}

enum dr_code sqlite_table_usable(struct sqlite_node *n, const char *name,
                                 const struct sqlite_open_table **out, struct dr_err *err)
{
    const struct sqlite_open_table *t = nullptr;
    *out = nullptr;
    DR_TRY(sqlite_table_get(n, name, &t, err));
    if (t->is_view || t->is_virtual) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "node %s: \"%s\" is a %s; only tables have rows of "
                       "their own",
                       n->name, name, t->is_view ? "view" : "virtual table");
    }
    if (t->id_count == 1 && t->id[0].sql == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "node %s: table \"%s\" has columns named rowid, _rowid_ and oid, so its "
                       "rows cannot be identified; rename one of them",
                       n->name, name);
    }
    *out = t;
    return DR_OK;
}

bool sqlite_has_hidden_rowid(const struct sqlite_open_table *t)
{
    return !t->is_without_rowid && t->rowid_column < 0;
}
