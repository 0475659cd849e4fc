/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the model's tables from their descriptions (store/sql_table.h), and chooses their keys. */
#include "jobs/sql_family/model_private.h"

#include <string.h>

#include "base/array.h"

bool fam_columns_have(const struct fam_columns *list, const struct fam_column *c)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->at[i] == c) {
            return true;
        }
    }
    return false;
}

bool fam_columns_start_with(const struct fam_columns *list, const struct fam_columns *start)
{
    size_t i = 0;
    while (i < start->count && i < list->count && list->at[i] == start->at[i]) {
        i++;
    }
    return i == start->count;
}

void fam_columns_add(struct fam_db *db, struct fam_columns *list, struct fam_column *c)
{
    if (c != NULL && fam_have(db, DR_ARRAY_GROW_IN(db->arena, list->at, list->count, list->room))) {
        list->text = list->count == 0 ? c->quoted : fam_text(db, "%s, %s", list->text, c->quoted);
        list->at[list->count++] = c;
    }
}

struct fam_column *fam_column_find(const struct fam_table *t, const char *name)
{
    const struct dr_sql_column *c = dr_sql_table_column(t->described, name);
    return c == NULL ? NULL : &t->column[c - t->described->column];
}

struct fam_column *fam_column_need(struct fam_db *db, const struct fam_table *t, const char *name)
{
    struct fam_column *c = fam_column_find(t, name);
    if (c == NULL) {
        fam_fail(db, DR_NOT_FOUND, "%s has no column %s", t->shown, name);
    }
    return c;
}

static bool is_number(enum dr_dialect dialect, const struct dr_sql_column *c)
{
    if (dialect == DR_SQL_MARIADB) {
        return dr_sql_is_listed(c->base_type,
                                "tinyint smallint mediumint int bigint decimal float double bit");
    }
    return dialect == DR_SQL_POSTGRES && c->logical == DR_LOGICAL_INTEGER && !c->is_domain;
}

static bool is_usable(struct fam_db *db, const struct fam_table *t, const struct dr_sql_index *x)
{
    const char *methods = db->sql->engine == DR_SQL_POSTGRES ? "btree hash" : "btree rowid";
    if (!x->is_valid || x->is_hidden || !dr_sql_is_listed(x->method, methods)) {
        return false;
    }
    if (x->predicate == NULL || db->sql->engine != DR_SQL_POSTGRES || x->part->column < 0) {
        return x->predicate == NULL;
    }
    const struct fam_column *c = &t->column[x->part->column];
    return strcmp(x->predicate, fam_text(db, "(%s IS NOT NULL)", c->name)) == 0 ||
           strcmp(x->predicate, fam_text(db, "(%s IS NOT NULL)", c->quoted)) == 0;
}

/* The first index that can be a key becomes the key. Stored steps depend on this order. */
static uint32_t rank_of(enum dr_dialect dialect, const struct dr_sql_index *x)
{
    return x->is_primary                ? 0
           : dialect == DR_SQL_POSTGRES ? x->part_count
           : dialect == DR_SQL_SQLITE   ? 3U - x->is_unique - x->is_constraint
                                        : 1;
}

static void list_indexes(struct fam_db *db, struct fam_table *t)
{
    for (uint32_t i = 0; i < t->described->index_count; i++) {
        const struct dr_sql_index *x = &t->described->index[i];
        struct fam_index *index = is_usable(db, t, x) ? fam_alloc(db, 1, sizeof *index) : NULL;
        struct fam_index **at = &t->indexes;
        while (*at != NULL &&
               rank_of(db->sql->engine, (*at)->described) <= rank_of(db->sql->engine, x)) {
            at = &(*at)->next;
        }
        if (index != NULL) {
            *index = (struct fam_index){.described = x, .next = *at};
            *at = index;
        }
    }
}

static void choose_key(struct fam_db *db, struct fam_table *t)
{
    for (struct fam_index *index = t->indexes; index != NULL; index = index->next) {
        const struct dr_sql_index *x = index->described;
        bool is_key = x->is_unique && x->predicate == NULL;
        for (uint32_t k = 0; k < x->part_count && x->part[k].column >= 0; k++) {
            struct fam_column *c = &t->column[x->part[k].column];
            if (db->sql->engine == DR_SQL_SQLITE && c->collation == NULL) {
                c->collation = x->part[k].collation;
            }
            c->is_indexed = true;
            is_key = is_key && (x->is_primary || c->described->has_not_null);
            fam_columns_add(db, &index->columns, c);
        }
        if (is_key && index->columns.count == x->part_count && t->key.count == 0) {
            t->key = index->columns;
        }
    }
    for (uint32_t k = 0; t->key.count == 0 && k < t->described->column_count; k++) {
        fam_columns_add(db, &t->key, t->described->column[k].is_rowid ? &t->column[k] : NULL);
    }
}

uint64_t fam_table_stamp(struct fam_db *db, const char *schema, const char *name)
{
    uint64_t stamp = 0;
    if (fam_is_connected(db)) {
        db->rc = dr_sql_table_stamp(db->server, schema, name, &stamp, &db->err);
    }
    return stamp;
}

struct dr_sql_table *fam_describe(struct fam_db *db, const char *schema, const char *name,
                                  unsigned facts)
{
    struct dr_sql_table *described = NULL;
    if (fam_is_connected(db)) {
        db->rc = dr_sql_table_read(db->server, schema, name, facts, &described, &db->err);
        db->rc = db->rc == DR_NOT_FOUND ? DR_OK : db->rc;
    }
    return described;
}

struct fam_table *fam_table_known(const struct fam_model *m, const char *schema, const char *name)
{
    for (size_t i = 0; i < m->table_count; i++) {
        if (strcmp(m->table[i]->name, name) == 0 && strcmp(m->table[i]->schema, schema) == 0) {
            return m->table[i];
        }
    }
    return NULL;
}

/* Takes over `described`, unless it fails. */
static struct fam_table *add_table(struct fam_model *m, struct dr_sql_table *described)
{
    struct fam_db *db = m->db;
    const char *schema = described->schema;
    const char *name = described->listed_name;
    struct fam_table *t = fam_alloc(db, 1, sizeof *t);
    struct fam_column *column = fam_alloc(db, described->column_count + 1, sizeof *column);
    if (t == NULL || column == NULL || m->table_count == FAM_TABLES_MAX) {
        fam_fail(db, DR_REFUSED, "the job reaches more than %d tables", FAM_TABLES_MAX);
        return NULL;
    }
    *t = (struct fam_table){
        .described = described,
        .schema = schema,
        .name = name,
        .quoted = fam_text(db, "%s%s.%s", described->heirs.count > 0 ? "ONLY " : "",
                           fam_quote(db, schema), fam_quote(db, name)),
        .shown = strcmp(schema, m->database) == 0 ? name : fam_text(db, "%s.%s", schema, name),
        .number = m->table_count,
        .column = column,
    };
    for (uint32_t k = 0; k < described->column_count; k++) {
        const struct dr_sql_column *c = &described->column[k];
        column[k] = (struct fam_column){.table = described,
                                        .described = c,
                                        .name = c->name,
                                        .quoted = c->quoted,
                                        .is_number = is_number(described->dialect, c)};
    }
    list_indexes(db, t);
    choose_key(db, t);
    return m->table[m->table_count++] = t;
}

struct fam_table *fam_table_find(struct fam_model *m, const char *schema, const char *name)
{
    struct fam_db *db = m->db;
    struct fam_table *t = fam_table_known(m, schema, name);
    if (t != NULL) {
        return fam_ok(db) ? t : NULL;
    }
    uint64_t stamp = fam_table_stamp(db, schema, name); /* first, so that it is never too new */
    struct dr_sql_table *described = fam_describe(db, schema, name, DR_SQL_FOR_GUARDS);
    t = described == NULL ? NULL : fam_table_known(m, schema, described->listed_name);
    if (described != NULL && t == NULL) {
        struct dr_arena *scratch = db->arena;
        db->arena = m->arena;
        t = add_table(m, described);
        db->arena = scratch;
    }
    if (t != NULL && t->described == described) {
        t->stamp = stamp;
    } else {
        dr_sql_table_destroy(described);
    }
    return fam_ok(db) ? t : NULL;
}

struct fam_rows fam_table_names(const struct fam_model *m, const char *column)
{
    struct fam_rows rows = {0};
    const char *const texts[] = {m->database, column};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        fam_bind(m->db,
                 &(struct dr_value){.type = DR_V_TEXT, .data = texts[i], .len = strlen(texts[i])});
    }
    fam_rows_read(m->db, &rows, m->db->sql->tables);
    return rows;
}
