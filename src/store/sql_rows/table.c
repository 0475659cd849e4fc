/* SPDX-License-Identifier: Apache-2.0 */
/* Describes a table from the catalog. Runs on the thread of the connection. */
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "store/sql_rows/sql_rows_private.h"

enum { BLOCK_BYTES = 8192 };

struct reading {
    struct dr_sql_table *table;
    bool is_found;
    bool is_short;
    size_t column_room, unique_room, foreign_key_room, at_room, parent_room;
};

static bool is_true(const struct dr_value *v)
{
    return v->type == DR_V_INT && v->i != 0;
}

/* NULL for SQL's NULL, and "" when memory is short. */
static const char *copy_text(struct reading *r, const struct dr_value *v)
{
    if (!sql_rows_has_bytes(v)) {
        return NULL;
    }
    const char *copy = dr_arena_printf(r->table->arena, "%.*s", (int)v->len,
                                       v->len == 0 ? "" : (const char *)v->data);
    r->is_short = r->is_short || copy == NULL;
    return copy == NULL ? "" : copy;
}

static const char *take_text(struct reading *r, struct dr_str *text)
{
    r->is_short = r->is_short || text->is_short;
    const char *copy =
        copy_text(r, &(struct dr_value){.type = DR_V_TEXT, .data = text->data, .len = text->len});
    dr_str_fini(text);
    return copy;
}

static enum dr_code result_of(const struct reading *r, struct dr_err *err)
{
    return r->is_short ? dr_fail_nomem(err) : DR_OK;
}

static enum dr_code take_table(void *arg, const struct dr_value *v, DR_UNUSED uint32_t count,
                               struct dr_err *err)
{
    struct reading *r = arg;
    struct dr_sql_table *t = r->table;
    r->is_found = true;
    t->is_transactional = is_true(&v[0]);
    t->is_partitioned = is_true(&v[1]);
    t->has_row_security = is_true(&v[2]);
    t->encoding = copy_text(r, &v[3]);
    t->has_deferrable = is_true(&v[4]);
    t->has_deferrable_trigger = is_true(&v[5]);
    t->can_check_itself = is_true(&v[6]);
    return result_of(r, err);
}

/* The character set in which a column is archived, if a trip through UTF-8 might change it. */
static const char *choose_charset(const struct dr_sql_table *t, const struct dr_sql_column *c,
                                  const char *declared)
{
    if (t->dialect != DR_SQL_POSTGRES) {
        bool is_plain = declared == NULL || c->logical != DR_LOGICAL_TEXT ||
                        sql_rows_is_listed(declared, "utf8mb4 utf8mb3 utf8");
        return is_plain ? NULL : declared;
    }
    bool is_ascii = (c->logical != DR_LOGICAL_TEXT && c->logical != DR_LOGICAL_JSON &&
                     c->logical != DR_LOGICAL_OTHER) ||
                    sql_rows_is_listed(c->base_type + (c->base_type[0] == '_'),
                                       "interval timetz money inet cidr macaddr bit varbit oid "
                                       "regclass regcollation regconfig regdictionary regnamespace "
                                       "regoper regoperator regproc regprocedure regrole regtype");
    return is_ascii || strcmp(t->encoding, "UTF8") == 0 ? NULL : t->encoding;
}

static enum dr_code take_column(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    struct reading *r = arg;
    struct dr_sql_table *t = r->table;
    struct dr_str text = {0};
    if (!DR_ARRAY_GROW_IN(t->arena, t->column, t->column_count, r->column_room)) {
        return dr_fail_nomem(err);
    }
    struct dr_sql_column *c = &t->column[t->column_count++];
    *c = (struct dr_sql_column){.name = copy_text(r, &v[0]),
                                .type = copy_text(r, &v[1]),
                                .base_type = copy_text(r, &v[2]),
                                .is_nullable = is_true(&v[4]),
                                .has_default = is_true(&v[5]),
                                .is_generated = is_true(&v[6]),
                                .is_archived = !is_true(&v[7]),
                                .is_stamped = is_true(&v[8]),
                                .is_domain = count > 9 && is_true(&v[9])};
    if (c->name == NULL || c->type == NULL || c->base_type == NULL) {
        return dr_fail(err, DR_CORRUPT, "the catalog has a column of %s without a type", t->quoted);
    }
    c->is_rowid = strcmp(c->base_type, "hidden rowid") == 0;
    c->logical = sql_rows_logical(t->dialect, c->base_type);
    c->charset = choose_charset(t, c, copy_text(r, &v[3]));
    dr_sql_quote_name(&text, c->name);
    c->quoted = take_text(r, &text);
    sql_rows_add_read(t, c, c->charset, &text);
    c->read = take_text(r, &text);
    return result_of(r, err);
}

/* False if the table has no such column. */
static bool add_column(struct reading *r, struct dr_sql_columns *list, const struct dr_value *name)
{
    const char *text = copy_text(r, name);
    const struct dr_sql_column *c = text == NULL ? NULL : dr_sql_table_column(r->table, text);
    r->at_room = list->count == 0 ? 0 : r->at_room;
    if (!DR_ARRAY_GROW_IN(r->table->arena, list->at, list->count, r->at_room)) {
        r->is_short = true;
        return false;
    }
    list->at[list->count++] = c == NULL ? UINT32_MAX : (uint32_t)(c - r->table->column);
    return c != NULL;
}

static bool is_text(const struct dr_value *v, const char *text)
{
    return v->len == strlen(text) && (v->len == 0 || memcmp(v->data, text, v->len) == 0);
}

static enum dr_code take_unique(void *arg, const struct dr_value *v, DR_UNUSED uint32_t count,
                                struct dr_err *err)
{
    struct reading *r = arg;
    struct dr_sql_table *t = r->table;
    if (t->unique_count == 0 || !is_text(&v[0], t->unique[t->unique_count - 1].name)) {
        if (!DR_ARRAY_GROW_IN(t->arena, t->unique, t->unique_count, r->unique_room)) {
            return dr_fail_nomem(err);
        }
        t->unique[t->unique_count++] = (struct dr_sql_unique){.name = copy_text(r, &v[0]),
                                                              .is_primary = is_true(&v[2]),
                                                              .is_deferrable = is_true(&v[3])};
    }
    (void)add_column(r, &t->unique[t->unique_count - 1].columns, &v[1]);
    return result_of(r, err);
}

static enum dr_code take_parent(void *arg, const struct dr_value *v, DR_UNUSED uint32_t count,
                                struct dr_err *err)
{
    struct reading *r = arg;
    struct dr_sql_table *t = r->table;
    if (t->foreign_key_count == 0 ||
        !is_text(&v[0], t->foreign_key[t->foreign_key_count - 1].name)) {
        if (!DR_ARRAY_GROW_IN(t->arena, t->foreign_key, t->foreign_key_count,
                              r->foreign_key_room)) {
            return dr_fail_nomem(err);
        }
        t->foreign_key[t->foreign_key_count++] =
            (struct dr_sql_foreign_key){.name = copy_text(r, &v[0]),
                                        .parent_schema = copy_text(r, &v[2]),
                                        .parent_table = copy_text(r, &v[3]),
                                        .is_parent_partitioned = is_true(&v[5])};
        r->parent_room = 0;
    }
    struct dr_sql_foreign_key *k = &t->foreign_key[t->foreign_key_count - 1];
    if (!DR_ARRAY_GROW_IN(t->arena, k->parent_column, k->columns.count, r->parent_room)) {
        return dr_fail_nomem(err);
    }
    k->parent_column[k->columns.count] = copy_text(r, &v[4]);
    if (!add_column(r, &k->columns, &v[1]) && !r->is_short) {
        return dr_fail(err, DR_STALE, "the columns of %s changed while they were read", t->quoted);
    }
    return result_of(r, err);
}

static void add_name(struct reading *r, const char **list, const struct dr_value *name)
{
    struct dr_str text = {0};
    dr_str_addf(&text, "%s%s%s", *list == NULL ? "" : *list, *list == NULL ? "" : ", ",
                copy_text(r, name));
    *list = take_text(r, &text);
}

static enum dr_code take_trigger(void *arg, const struct dr_value *v, DR_UNUSED uint32_t count,
                                 struct dr_err *err)
{
    struct reading *r = arg;
    if (is_true(&v[1])) {
        add_name(r, &r->table->triggers, &v[0]);
    }
    if (is_true(&v[2])) {
        add_name(r, &r->table->firm_triggers, &v[0]);
    }
    return result_of(r, err);
}

/* Drops indexes on expressions, and the virtual column that system versioning adds to a primary
 * key. Then takes the first index that can be a key. */
static void choose_key(struct dr_sql_table *t)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < t->unique_count; i++) {
        struct dr_sql_unique u = t->unique[i];
        uint32_t last = u.columns.at[u.columns.count - 1];
        bool is_whole = true;
        bool is_key = true;
        if (u.is_primary && u.columns.count > 1 && last != UINT32_MAX &&
            !t->column[last].is_archived) {
            u.columns.count--;
        }
        for (uint32_t k = 0; is_whole && k < u.columns.count; k++) {
            is_whole = u.columns.at[k] != UINT32_MAX;
            const struct dr_sql_column *c = &t->column[is_whole ? u.columns.at[k] : 0];
            is_key = is_key && c->is_archived && (u.is_primary || !c->is_nullable);
        }
        if (is_whole) {
            t->unique[kept++] = u;
            t->key = t->key.count == 0 && is_key ? u.columns : t->key;
        }
    }
    t->unique_count = kept;
}

static enum dr_code read_catalog(struct dr_sqldb *db, struct reading *r, struct dr_err *err)
{
    struct dr_sql_table *t = r->table;
    const struct sql_dialect *sql = sql_rows_dialect(t->dialect);
    const struct {
        const char *sql;
        dr_sqldb_row_fn row;
    } queries[] = {{sql->table, take_table},
                   {sql->columns, take_column},
                   {sql->uniques, take_unique},
                   {sql->parents, take_parent},
                   {sql->triggers, take_trigger}};
    const struct dr_value param[] = {
        {.type = DR_V_TEXT, .data = t->schema, .len = strlen(t->schema)},
        {.type = DR_V_TEXT, .data = t->name, .len = strlen(t->name)}};
    enum dr_code rc = result_of(r, err);
    for (size_t i = 0; rc == DR_OK && i < sizeof queries / sizeof queries[0]; i++) {
        rc = dr_sqldb_query(db, queries[i].sql, param, 2, queries[i].row, r, err);
        if (rc == DR_OK && !r->is_found) {
            rc = dr_fail(err, DR_NOT_FOUND, "there is no table %s.%s", t->schema, t->name);
        }
    }
    return rc;
}

enum dr_code dr_sql_table_describe(struct dr_sqldb *db, const char *schema, const char *name,
                                   struct dr_sql_table **out, struct dr_err *err)
{
    struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    struct dr_sql_table *t = a == NULL ? NULL : dr_arena_alloc(a, sizeof *t);
    struct reading r = {.table = t};
    struct dr_str text = {0};
    *out = NULL;
    if (t == NULL) {
        dr_arena_destroy(a);
        return dr_fail_nomem(err);
    }
    *t = (struct dr_sql_table){.arena = a, .dialect = dr_sqldb_info(db)->dialect};
    dr_str_add(&text, schema);
    t->schema = take_text(&r, &text);
    dr_str_add(&text, name);
    t->name = take_text(&r, &text);
    dr_sql_quote_name(&text, schema);
    dr_str_addc(&text, '.');
    dr_sql_quote_name(&text, name);
    t->quoted = take_text(&r, &text);
    enum dr_code rc = read_catalog(db, &r, err);
    if (rc != DR_OK) {
        dr_arena_destroy(a);
        return rc;
    }
    choose_key(t);
    *out = t;
    return DR_OK;
}

void dr_sql_table_destroy(struct dr_sql_table *t)
{
    if (t != NULL) {
        dr_arena_destroy(t->arena);
    }
}

struct dr_sql_column *dr_sql_table_column(const struct dr_sql_table *t, const char *name)
{
    bool ignores_case = sql_rows_dialect(t->dialect)->ignores_case;
    for (uint32_t i = 0; i < t->column_count; i++) {
        if ((ignores_case ? strcasecmp : strcmp)(t->column[i].name, name) == 0) {
            return &t->column[i];
        }
    }
    return NULL;
}

void dr_sql_table_add_reads(const struct dr_sql_table *t, struct dr_str *sql)
{
    const char *comma = "";
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (t->column[i].is_archived) {
            dr_str_add(sql, comma);
            dr_str_add(sql, t->column[i].read);
            comma = ", ";
        }
    }
}
