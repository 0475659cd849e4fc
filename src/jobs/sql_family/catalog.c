/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the columns, indexes and key of a table from the database's catalog. */
#include "jobs/sql_family/model_private.h"

#include <string.h>
#include <strings.h>

#include "base/array.h"

/* The columns of the dialect's queries. */
enum { TABLE_NAME, TABLE_UNFIT, TABLE_ROW_TRIGGERS, TABLE_UPDATE_TRIGGERS, TABLE_PARTITIONED };
enum {
    COL_NAME,
    COL_TYPE,
    COL_NULLABLE,
    COL_GENERATED,
    COL_NUMBER,
    COL_STAMPED,
    COL_DEFAULT,
    COL_CASELESS
};
enum { INDEX_NAME, INDEX_COLUMN, INDEX_UNIQUE, INDEX_COLLATION };

struct fam_rows fam_catalog(struct fam_db *db, const char *sql, const char *first,
                            const char *second)
{
    struct fam_rows rows = {0};
    size_t count = 0;
    size_t count_max = db->sql->engine == FAM_SQLITE ? 2 : SIZE_MAX; /* SQLite numbers them */
    for (const char *at = strchr(sql, '?'); at != NULL && count < count_max;
         at = strchr(at + 1, '?')) {
        const char *name = count++ % 2 == 0 ? first : second;
        fam_bind(db, &(struct dr_value){.type = DR_V_TEXT, .data = name, .len = strlen(name)});
    }
    fam_rows_read(db, &rows, sql);
    return rows;
}

const char *fam_cell(const struct dr_value *v)
{
    return v->data == NULL ? "" : v->data;
}

static bool is_true(const struct dr_value *v)
{
    return v->type == DR_V_INT && v->i != 0;
}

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

struct fam_column *fam_column_find(const struct fam_db *db, const struct fam_table *t,
                                   const char *name)
{
    for (size_t i = 0; i < t->all.count; i++) {
        const char *own = t->all.at[i]->name;
        if ((db->sql->engine == FAM_POSTGRES ? strcmp(own, name) : strcasecmp(own, name)) == 0) {
            return t->all.at[i];
        }
    }
    return NULL;
}

struct fam_column *fam_column_need(struct fam_db *db, const struct fam_table *t, const char *name)
{
    struct fam_column *c = fam_column_find(db, t, name);
    if (c == NULL) {
        fam_fail(db, DR_NOT_FOUND, "%s has no column %s", t->shown, name);
    }
    return c;
}

static void read_columns(struct fam_db *db, struct fam_table *t)
{
    struct fam_rows rows = fam_catalog(db, db->sql->columns, t->schema, t->name);
    struct fam_column *column = fam_alloc(db, rows.count, sizeof *column);
    for (size_t i = 0; column != NULL && i < rows.count; i++) {
        const struct dr_value *v = rows.at[i];
        column[i] = (struct fam_column){
            .name = fam_cell(&v[COL_NAME]),
            .quoted = fam_quote(db, fam_cell(&v[COL_NAME])),
            .type = fam_cell(&v[COL_TYPE]),
            .fallback = v[COL_DEFAULT].data == NULL ? "NULL" : v[COL_DEFAULT].data,
            .is_nullable = is_true(&v[COL_NULLABLE]),
            .is_generated = is_true(&v[COL_GENERATED]),
            .is_number = is_true(&v[COL_NUMBER]),
            .is_stamped = is_true(&v[COL_STAMPED]),
            .ignores_case = is_true(&v[COL_CASELESS]),
            .is_rowid = strcmp(fam_cell(&v[COL_TYPE]), "hidden rowid") == 0,
        };
        fam_columns_add(db, &t->all, &column[i]);
    }
}

/* Reads the index that starts at row `i`, and returns the row after it. The first unique index
 * over columns that are never NULL becomes the key. */
static size_t read_index(struct fam_db *db, struct fam_table *t, const struct fam_rows *rows,
                         size_t i, struct fam_index *index)
{
    bool is_key = is_true(&rows->at[i][INDEX_UNIQUE]);
    bool is_plain = true;
    index->name = fam_cell(&rows->at[i][INDEX_NAME]);
    for (; i < rows->count && strcmp(fam_cell(&rows->at[i][INDEX_NAME]), index->name) == 0; i++) {
        struct fam_column *c = fam_column_find(db, t, fam_cell(&rows->at[i][INDEX_COLUMN]));
        is_plain = is_plain && c != NULL;
        is_key = is_key && is_plain && !c->is_nullable;
        if (is_plain) {
            c->is_indexed = true;
            c->collation = c->collation != NULL ? c->collation : rows->at[i][INDEX_COLLATION].data;
            fam_columns_add(db, &index->columns, c);
        }
    }
    if (is_key && t->key.count == 0) {
        t->key = index->columns;
    }
    return i;
}

static void read_indexes(struct fam_db *db, struct fam_table *t)
{
    struct fam_rows rows = fam_catalog(db, db->sql->indexes, t->schema, t->name);
    struct fam_index **end = &t->indexes;
    for (size_t i = 0; i < rows.count; end = &(*end)->next) {
        *end = fam_alloc(db, 1, sizeof **end);
        if (*end == NULL) {
            return;
        }
        i = read_index(db, t, &rows, i, *end);
    }
}

uint64_t fam_table_stamp(struct fam_db *db, const struct fam_table *t)
{
    struct fam_rows rows = fam_catalog(db, db->sql->stamp, t->schema, t->name);
    return rows.count == 0 ? 0 : (uint64_t)rows.at[0]->i;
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

static struct fam_table *read_table(struct fam_model *m, const char *schema, const char *name)
{
    struct fam_db *db = m->db;
    struct fam_rows rows = fam_catalog(db, db->sql->table, schema, name);
    if (rows.count == 0) {
        return NULL;
    }
    const struct dr_value *v = rows.at[0];
    name = fam_cell(&v[TABLE_NAME]); /* the catalog's spelling */
    struct fam_table *t = fam_table_known(m, schema, name);
    if (t != NULL) {
        return t;
    }
    t = fam_alloc(db, 1, sizeof *t);
    if (t == NULL || m->table_count == FAM_TABLES_MAX) {
        fam_fail(db, DR_REFUSED, "the job reaches more than %d tables", FAM_TABLES_MAX);
        return NULL;
    }
    *t = (struct fam_table){
        .schema = fam_text(db, "%s", schema),
        .name = name,
        .quoted = fam_text(db, "%s.%s", fam_quote(db, schema), fam_quote(db, name)),
        .shown = strcmp(schema, m->database) == 0 ? name : fam_text(db, "%s.%s", schema, name),
        .number = m->table_count,
        .unfit = v[TABLE_UNFIT].data,
        .has_row_triggers = is_true(&v[TABLE_ROW_TRIGGERS]),
        .has_update_triggers = is_true(&v[TABLE_UPDATE_TRIGGERS]),
        .is_partitioned = is_true(&v[TABLE_PARTITIONED]),
    };
    t->stamp = fam_table_stamp(db, t); /* first, so that it is never newer than the columns */
    read_columns(db, t);
    read_indexes(db, t);
    m->table[m->table_count++] = t;
    return t;
}

struct fam_table *fam_table_find(struct fam_model *m, const char *schema, const char *name)
{
    struct fam_table *t = fam_table_known(m, schema, name);
    if (t == NULL) {
        struct dr_arena *scratch = m->db->arena;
        m->db->arena = m->arena;
        t = read_table(m, schema, name);
        m->db->arena = scratch;
    }
    return fam_ok(m->db) ? t : NULL;
}
