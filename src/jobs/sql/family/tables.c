/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the model's tables from their descriptions (sql/table/table.h), and chooses their keys. */
#include "jobs/sql/family/model_private.h"

#include <string.h>

#include "base/array.h"
#include "base/json_build.h"
#include "base/words.h"
#include "sql/db/sqldb_catalog.h"

bool family_columns_have(const struct family_columns *list, const struct family_column *c)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->at[i] == c) {
            return true;
        }
    }
    return false;
}

bool family_columns_start_with(const struct family_columns *list,
                               const struct family_columns *start)
{
    size_t i = 0;
    while (i < start->count && i < list->count && list->at[i] == start->at[i]) {
        i++;
    }
    return i == start->count;
}

void family_columns_add(struct family_db *db, struct family_columns *list, struct family_column *c)
{
    if (c != nullptr) {
        DR_ARRAY_GROW_IN(db->x.arena, list->at, list->count, list->room);
        list->text =
            list->count == 0 ? c->quoted : dr_sql_format(&db->x, "%s, %s", list->text, c->quoted);
        list->at[list->count++] = c;
    }
}

const char *family_names(struct family_db *db, const struct family_columns *list,
                         const char *between)
{
    struct dr_str text = {};
    for (size_t i = 0; i < list->count; i++) {
        dr_str_addf(&text, "%s%s", i > 0 ? between : "", list->at[i]->name);
    }
    return dr_sql_keep(&db->x, &text);
}

json_t *family_names_json(const struct family_columns *columns)
{
    json_t *names = json_array();
    for (size_t i = 0; i < columns->count; i++) {
        dr_json_push(&names, json_string(columns->at[i]->name));
    }
    return names;
}

struct family_column *family_column_find(const struct family_table *t, const char *name)
{
    const struct dr_sql_column *c = dr_sql_table_column(t->described, name);
    return c == nullptr ? nullptr : &t->column[c - t->described->column];
}

struct family_column *family_column_need(struct family_db *db, const struct family_table *t,
                                         const char *name)
{
    struct family_column *c = family_column_find(t, name);
    if (c == nullptr) {
        dr_sql_fail(&db->x, DR_NOT_FOUND, "%s has no column %s", t->shown, name);
    }
    return c;
}

static bool is_number(enum dr_dialect dialect, const struct dr_sql_column *c)
{
    if (dialect == DR_SQL_MARIADB) {
        return dr_is_listed(c->base_type,
                            "tinyint smallint mediumint int bigint decimal float double bit");
    }
    return dialect == DR_SQL_POSTGRES && c->logical == DR_LOGICAL_INTEGER && !c->is_domain;
}

static bool is_usable(struct family_db *db, const struct family_table *t,
                      const struct dr_sql_index *x)
{
    const char *methods = db->x.is_pg ? "btree hash" : "btree rowid";
    if (!x->is_valid || x->is_hidden || !dr_is_listed(x->method, methods)) {
        return false;
    }
    if (x->predicate == nullptr || db->x.dialect != DR_SQL_POSTGRES || x->part->column < 0) {
        return x->predicate == nullptr;
    }
    const struct family_column *c = &t->column[x->part->column];
    return strcmp(x->predicate, dr_sql_format(&db->x, "(%s IS NOT NULL)", c->name)) == 0 ||
           strcmp(x->predicate, dr_sql_format(&db->x, "(%s IS NOT NULL)", c->quoted)) == 0;
}

/* The first index that can be a key becomes the key. Stored steps depend on this order. */
static uint32_t rank_of(enum dr_dialect dialect, const struct dr_sql_index *x)
{
    return x->is_primary                ? 0
           : dialect == DR_SQL_POSTGRES ? x->part_count
           : dialect == DR_SQL_SQLITE   ? 3U - x->is_unique - x->is_constraint
                                        : 1;
}

static void list_indexes(struct family_db *db, struct family_table *t)
{
    for (uint32_t i = 0; i < t->described->index_count; i++) {
        const struct dr_sql_index *x = &t->described->index[i];
        struct family_index *index =
            is_usable(db, t, x) ? family_alloc(db, 1, sizeof *index) : nullptr;
        struct family_index **at = &t->indexes;
        while (*at != nullptr &&
               rank_of(db->x.dialect, (*at)->described) <= rank_of(db->x.dialect, x)) {
            at = &(*at)->next;
        }
        if (index != nullptr) {
            *index = (struct family_index){.described = x, .next = *at};
            *at = index;
        }
    }
}

static void choose_key(struct family_db *db, struct family_table *t)
{
    for (struct family_index *index = t->indexes; index != nullptr; index = index->next) {
        const struct dr_sql_index *x = index->described;
        bool is_key = x->is_unique && x->predicate == nullptr;
        for (uint32_t k = 0; k < x->part_count && x->part[k].column >= 0; k++) {
            struct family_column *c = &t->column[x->part[k].column];
            if (db->x.dialect == DR_SQL_SQLITE && c->collation == nullptr) {
                c->collation = x->part[k].collation;
            }
            c->is_indexed = true;
            is_key = is_key && (x->is_primary || c->described->has_not_null);
            family_columns_add(db, &index->columns, c);
        }
        if (is_key && index->columns.count == x->part_count && t->key.count == 0) {
            t->key = index->columns;
        }
    }
    for (uint32_t k = 0; t->key.count == 0 && k < t->described->column_count; k++) {
        family_columns_add(db, &t->key, t->described->column[k].is_rowid ? &t->column[k] : nullptr);
    }
}

uint64_t family_table_stamp(struct family_db *db, const char *schema, const char *name)
{
    uint64_t stamp = 0;
    if (family_is_connected(db)) {
        db->x.rc = dr_sql_table_stamp(db->server, schema, name, &stamp, &db->err);
    }
    return stamp;
}

void family_table_stamp_changing(struct family_model *m)
{
    struct family_db *db = m->db;
    const size_t count = json_array_size(db->changing);
    m->stamps = json_object();
    dr_sqldb_catalog_begin();
    for (size_t n = 0; count > 0 && n < 2 * count; n++) {
        const char *schema = "", *name = "";
        (void)json_unpack(json_array_get(db->changing, n % count), "[ss]", &schema, &name);
        if (n < count) {
            dr_sqldb_catalog_expect(db->server, schema, name);
        } else {
            (void)json_object_set_new(
                m->stamps, dr_sql_format(&db->x, "%s.%s", schema, name),
                json_integer((json_int_t)family_table_stamp(db, schema, name)));
        }
    }
    dr_sqldb_catalog_end();
}

/* A stamp costs MariaDB a statement. A batch that changes a table without one is rolled back as if
 * the definition had changed, and the next try stamps all tables. */
static uint64_t first_stamp(struct family_model *m, const char *schema, const char *name)
{
    if (m->db->changing == nullptr) {
        return m->db->commits_nothing ? 0 : family_table_stamp(m->db, schema, name);
    }
    const json_t *stamp =
        json_object_get(m->stamps, dr_sql_format(&m->db->x, "%s.%s", schema, name));
    return stamp != nullptr ? (uint64_t)json_integer_value(stamp) : UINT64_MAX;
}

struct dr_sql_table *family_describe(struct family_db *db, const char *schema, const char *name,
                                     unsigned facts)
{
    struct dr_sql_table *described = nullptr;
    if (family_is_connected(db)) {
        db->x.rc = dr_sql_table_read(db->server, schema, name, facts, &described, &db->err);
        db->x.rc = db->x.rc == DR_NOT_FOUND ? DR_OK : db->x.rc;
    }
    return described;
}

struct family_table *family_table_known(const struct family_model *m, const char *schema,
                                        const char *name)
{
    for (size_t i = 0; i < m->table_count; i++) {
        if (strcmp(m->table[i]->name, name) == 0 && strcmp(m->table[i]->schema, schema) == 0) {
            return m->table[i];
        }
    }
    return nullptr;
}

/* Takes over `described`, unless it fails. */
static struct family_table *add_table(struct family_model *m, struct dr_sql_table *described)
{
    struct family_db *db = m->db;
    const char *schema = described->schema;
    const char *name = described->listed_name;
    struct family_table *t = family_alloc(db, 1, sizeof *t);
    struct family_column *column = family_alloc(db, described->column_count + 1, sizeof *column);
    if (m->table_count == FAMILY_TABLES_MAX) {
        dr_sql_fail(&db->x, DR_REFUSED, "the job reaches more than %d tables", FAMILY_TABLES_MAX);
        return nullptr;
    }
    *t = (struct family_table){
        .described = described,
        .schema = schema,
        .name = name,
        .quoted = dr_sql_format(&db->x, "%s%s.%s", described->heirs.count > 0 ? "ONLY " : "",
                                dr_sql_name(&db->x, schema), dr_sql_name(&db->x, name)),
        .shown =
            strcmp(schema, m->database) == 0 ? name : dr_sql_format(&db->x, "%s.%s", schema, name),
        .number = m->table_count,
        .column = column,
    };
    for (uint32_t k = 0; k < described->column_count; k++) {
        const struct dr_sql_column *c = &described->column[k];
        column[k] = (struct family_column){.table = described,
                                           .described = c,
                                           .name = c->name,
                                           .quoted = c->quoted,
                                           .is_number = is_number(described->dialect, c)};
    }
    list_indexes(db, t);
    choose_key(db, t);
    return m->table[m->table_count++] = t;
}

struct family_table *family_table_find(struct family_model *m, const char *schema, const char *name)
{
    struct family_db *db = m->db;
    struct family_table *t = family_table_known(m, schema, name);
    if (t != nullptr) {
        return family_ok(db) ? t : nullptr;
    }
    /* The stamp comes first, so that it is never too new. */
    const uint64_t stamp = first_stamp(m, schema, name);
    struct dr_sql_table *described = family_describe(db, schema, name, DR_SQL_FOR_GUARDS);
    t = described == nullptr ? nullptr : family_table_known(m, schema, described->listed_name);
    if (described != nullptr && t == nullptr) {
        struct dr_arena *scratch = db->x.arena;
        db->x.arena = m->arena;
        t = add_table(m, described);
        db->x.arena = scratch;
    }
    if (t != nullptr && t->described == described) {
        t->stamp = stamp;
    } else {
        dr_sql_table_destroy(described);
    }
    return family_ok(db) ? t : nullptr;
}

struct family_rows family_table_names(const struct family_model *m, const char *column)
{
    static const char *const query[] = {
        [DR_SQL_MARIADB] =
            "SELECT DISTINCT table_name FROM information_schema.columns WHERE table_schema = "
            "? AND ? IN ('', column_name) ORDER BY 1",
        [DR_SQL_POSTGRES] =
            "SELECT DISTINCT relname FROM pg_class c JOIN pg_namespace n ON n.oid = "
            "relnamespace JOIN pg_attribute ON attrelid = c.oid WHERE nspname = ? AND "
            "?::text IN ('', attname::text) AND attnum > 0 AND relkind IN ('r', 'p') AND NOT "
            "relispartition ORDER BY 1",
        [DR_SQL_SQLITE] =
            "SELECT DISTINCT t.name FROM pragma_table_list t, pragma_table_xinfo(t.name) c WHERE "
            "t.schema = ? AND t.type = 'table' AND ? COLLATE NOCASE IN ('', c.name) ORDER BY 1",
    };
    struct family_rows rows = {};
    dr_sql_bind_text(&m->db->x, m->database);
    dr_sql_bind_text(&m->db->x, column);
    family_rows_read(m->db, &rows, query[m->db->x.dialect]);
    for (size_t i = 0; i < rows.count && i < FAMILY_TABLES_MAX; i++) {
        dr_sqldb_catalog_expect(m->db->server, m->database, family_cell(rows.at[i]));
    }
    return rows;
}

/* An index that starts with all the columns, or consists of some of them and is the key. */
const char *family_link_index(const struct family_link *l)
{
    for (const struct family_index *index = l->child->indexes; index != nullptr;
         index = index->next) {
        size_t used = 0;
        for (size_t i = 0; i < index->columns.count; i++) {
            const struct family_column *c = index->columns.at[i];
            if (family_columns_have(&l->from, c)) {
                used++;
            } else if (json_object_get(l->when_values, c->name) == nullptr) {
                break;
            }
        }
        if (used == l->from.count ||
            (used > 0 && used == l->child->key.count && index->columns.at == l->child->key.at)) {
            return index->described->name;
        }
    }
    return nullptr;
}
