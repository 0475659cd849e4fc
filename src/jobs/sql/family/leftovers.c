/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the tables in which a command for one customer leaves rows behind, and names the option
 * that would take them. They are guessed from the names of columns, so this only warns.
 * Planning thread. */
#include "jobs/sql/family/model_private.h"

#include <strings.h>
#include <text/jobs/sql/family/postgres_columns.sql.h>

#include "data/decision.h"
#include "engine/privacy/subject/guess.h"
#include "sql/text/sqltext.h"

constexpr int LOOKS_MAX = 200;
constexpr int SCANNED_ROWS_MAX = 100000;

struct search {
    struct family_model *model;
    const json_t *tenant;               /* or NULL */
    struct family_rows columns;         /* schema, table, column */
    const struct family_table *tenants; /* the table in which the tenant's row stays, or NULL */
    size_t looks;
    struct dr_str tables, options;
    bool has_unread;
};

static bool is_generic(const char *name)
{
    return dr_sql_token_is((struct dr_sql_token){name, strlen(name)}, "id _id pk uuid guid key");
}

void family_guard_tenant(struct family_model *m, const json_t *tenant)
{
    const char *column = dr_json_get_text(tenant, "column");
    size_t tables = 0, keys = 0, with_rows = 0;
    int64_t number = 0;
    for (size_t i = 0; column != nullptr && is_generic(column) && i < m->order_count; i++) {
        const struct family_table *t = m->order[i];
        const struct family_column *c = family_column_find(t, column);
        if (t->seed != nullptr && c != nullptr && !family_is_reference(t, c)) {
            tables++;
            with_rows += t->chosen > 0;
            keys += t->key.count == 1 && t->key.at[0] == c;
        }
    }
    if (tables < 2) {
        return;
    }
    const char *text =
        dr_sql_format(&m->db->x,
                      "%s chooses rows in %zu tables that may be unrelated; name the referring "
                      "column, as in --tenant account_id=42 --tenant-row accounts.%s",
                      column, tables, column);
    /* Numbers repeat from table to table, and UUIDs do not. */
    if (keys > 1 && dr_parse_i64(dr_json_get_text(tenant, "value"), &number)) {
        dr_sql_fail(&m->db->x, DR_REFUSED, "%s", text);
    } else if (with_rows > 1) {
        dr_require_decision(m->warnings, DR_LOSS_SELECTS_MORE, "tenant-column", column, "%s", text);
    }
}

static struct family_rows list_columns(const struct family_model *m)
{
    static const char *const query[] = {
        [DR_SQL_MARIADB] =
            "SELECT table_schema, table_name, column_name FROM information_schema.columns WHERE "
            "table_schema = ? ORDER BY 2, 3 LIMIT 200000",
        [DR_SQL_POSTGRES] = postgres_columns_sql,
        [DR_SQL_SQLITE] =
            "SELECT t.schema, t.name, c.name FROM pragma_table_list t, pragma_table_xinfo(t.name) "
            "c WHERE t.schema = ? AND t.type = 'table' ORDER BY 2, 3 LIMIT 200000",
    };
    struct family_rows rows = {};
    dr_sql_bind_text(&m->db->x, m->database);
    family_rows_read(m->db, &rows, query[m->db->x.dialect]);
    return rows;
}

/* Such as "company_id" for "companies". */
static bool is_id_of(const char *column, const char *table)
{
    const size_t length = strlen(table);
    if (strcasestr(column, "id") == nullptr) {
        return false;
    }
    DR_AUTO(free)
    char *singular = length > 3 && strcasecmp(table + length - 3, "ies") == 0
                         ? dr_asprintf("%.*sy", (int)length - 3, table)
                         : nullptr;
    return dr_guess_is_id_of(column, table) ||
           (singular != nullptr && dr_guess_is_id_of(column, singular));
}

/* The tables are not the job's, so they are read with short time limits, and failures are ignored.
 */
static struct family_table *begin_look(struct search *s, const char *schema, const char *name)
{
    struct family_db *db = s->model->db;
    if (db->x.dialect != DR_SQL_SQLITE && family_is_connected(db)) {
        db->x.rc = dr_sql_undo_check_begin(db->server, &db->err);
    }
    s->looks++;
    struct family_table *t = family_table_find(s->model, schema, name);
    return t == nullptr || t->is_kept || t->seed != nullptr || t->described->is_view ||
                   t->described->is_system
               ? nullptr
               : t;
}

static void end_look(struct search *s)
{
    struct family_db *db = s->model->db;
    if (db->x.dialect != DR_SQL_SQLITE) {
        dr_sql_undo_check_end(db->server);
    }
    (void)family_result(db, nullptr);
}

static bool is_costly(struct family_db *db, struct family_table *t, struct family_column *c)
{
    return family_link_index(&(struct family_link){.child = t, .from = {.at = &c, .count = 1}}) ==
               nullptr &&
           dr_sql_count(&db->x, "SELECT 1 FROM %s LIMIT 1 OFFSET %d", t->quoted, SCANNED_ROWS_MAX) >
               0;
}

/* The text after FROM for the rows that no link can reach. */
static const char *unreached_rows(struct family_db *db, const struct family_table *t)
{
    const char *rows = dr_sql_format(&db->x, "%s WHERE 1 = 1", t->quoted);
    for (const struct family_link *l = t->links_up; l != nullptr; l = l->next_up) {
        if (l->action == FAMILY_DELETE) {
            rows = dr_sql_format(&db->x, "%s AND %s IS NULL", rows,
                                 l->from.at[l->from.count - 1]->quoted);
        }
    }
    return rows;
}

/* A table that could not be read is named too, unless its column cannot hold the value. */
static void report(struct search *s, const struct family_table *t, bool has_rows,
                   const char *option)
{
    const enum dr_code rc = s->model->db->x.rc;
    if (has_rows || (rc != DR_OK && rc != DR_INPUT && rc != DR_NOT_FOUND)) {
        if (!dr_sql_has_name(dr_str_text(&s->tables), t->shown)) {
            dr_str_addf(&s->tables, "%s%s", s->tables.len > 0 ? ", " : "", t->shown);
        }
        dr_str_addf(&s->options, " %s", option);
        s->has_unread |= rc != DR_OK;
    }
}

/* The seed would include the rows that are kept, and only one slice of a list. */
static bool deletes_any(struct family_model *m, const struct family_table *t, const char *condition)
{
    return t->seed != nullptr && t->rows == t->chosen - t->kept
               ? dr_sql_count(&m->db->x, "SELECT 1 FROM %s WHERE %s LIMIT 1",
                              family_census_chosen(m, t), condition) > 0
               : family_census_has(m, t, condition);
}

static void look_for_children(struct search *s, struct family_table *parent,
                              const struct dr_value *listed)
{
    struct family_db *db = s->model->db;
    struct family_table *t = begin_look(s, family_cell(&listed[0]), family_cell(&listed[1]));
    struct family_column *c =
        t == nullptr || t == parent ? nullptr : family_column_find(t, family_cell(&listed[2]));
    if (c != nullptr && !family_is_reference(t, c)) {
        struct family_link l = {.parent = parent, .child = t, .to = parent->key};
        family_columns_add(db, &l.from, c);
        const char *has_child =
            family_is_in(db, family_converted(db, &l), &l.from, unreached_rows(db, t));
        report(s, t, is_costly(db, t, c) || deletes_any(s->model, parent, has_child),
               dr_sql_format(&db->x, "--relation %s.%s=%s", t->shown, c->name, parent->shown));
    }
    end_look(s);
}

/* In a table such as user_groups, group_id refers to the groups, so that name is not its own. */
static bool refers_elsewhere(const struct family_table *t, const char *column)
{
    bool does = false;
    for (uint32_t n = 0; n < t->described->foreign_key_count; n++) {
        const struct dr_sql_foreign_key *k = &t->described->foreign_key[n];
        does |= k->columns.count == 1 && strcasecmp(k->child_column[0], column) == 0 &&
                strcmp(k->parent_table, t->name) != 0;
    }
    return does && strcasecmp(column, t->key.at[0]->name) != 0;
}

static void find_children(struct search *s, struct family_table *parent)
{
    const char *key = parent->key.at[0]->name;
    const bool is_distinctive =
        !is_generic(key) && !dr_sql_has_name("name code slug number version", key);
    for (size_t i = 0; i < s->columns.count && s->looks < LOOKS_MAX; i++) {
        const struct dr_value *listed = s->columns.at[i];
        const char *column = family_cell(&listed[2]);
        if ((!is_id_of(column, parent->name) &&
             !(is_distinctive && strcasecmp(column, key) == 0)) ||
            refers_elsewhere(parent, column)) {
            continue;
        }
        const struct family_table *known =
            family_table_known(s->model, family_cell(&listed[0]), family_cell(&listed[1]));
        if (known == nullptr || (known->seed == nullptr && known != parent &&
                                 !family_is_reference(known, family_column_find(known, column)))) {
            look_for_children(s, parent, listed);
        }
    }
}

/* `column` is NULL for the table's key. Without `parent`, this is the tenant's own table. */
static void look_for_tenant(struct search *s, const char *schema, const char *table,
                            const char *column, const struct family_table *parent)
{
    struct family_db *db = s->model->db;
    struct family_table *t = begin_look(s, schema, table);
    struct family_column *c = t == nullptr        ? nullptr
                              : column != nullptr ? family_column_find(t, column)
                              : t->key.count == 1 && family_has_own_key(t) ? t->key.at[0]
                                                                           : nullptr;
    if (c != nullptr && t != parent) {
        const char *is_own = family_has_value(db, t, c->name, dr_json_get_text(s->tenant, "value"));
        report(s, t,
               is_costly(db, t, c) || dr_sql_count(&db->x, "SELECT 1 FROM %s AND %s LIMIT 1",
                                                   unreached_rows(db, t), is_own) > 0,
               parent == nullptr ? dr_sql_format(&db->x, "--tenant-row %s.%s", t->shown, c->name)
                                 : dr_sql_format(&db->x, "--relation %s.%s=%s", t->shown, c->name,
                                                 parent->shown));
        s->tenants = parent == nullptr && s->options.len > 0 ? t : parent;
    }
    end_look(s);
}

/* The tenant column chooses rows only in the job's schema. */
static void find_other_schemas(struct search *s)
{
    const char *column = dr_json_get_text(s->tenant, "column");
    for (size_t i = 0; s->tenants != nullptr && i < s->columns.count && s->looks < LOOKS_MAX; i++) {
        const struct dr_value *listed = s->columns.at[i];
        if (strcmp(family_cell(listed), s->model->database) != 0 &&
            strcmp(family_cell(&listed[2]), column) == 0) {
            look_for_tenant(s, family_cell(listed), family_cell(&listed[1]), column, s->tenants);
        }
    }
}

/* A foreign key of the tenant column shows the tenant's table, and otherwise the column's name. */
static void find_tenant_row(struct search *s)
{
    const struct family_model *m = s->model;
    const char *column = dr_json_get_text(s->tenant, "column");
    for (size_t i = m->order_count; i-- > 0;) {
        const struct dr_sql_table *t = m->order[i]->described;
        for (uint32_t n = 0; n < t->foreign_key_count; n++) {
            const struct dr_sql_foreign_key *k = &t->foreign_key[n];
            if (k->columns.count == 1 && strcasecmp(k->child_column[0], column) == 0) {
                look_for_tenant(s, k->parent_schema, k->parent_table, k->parent_column[0], nullptr);
                return;
            }
        }
    }
    for (size_t i = 0; i < s->columns.count && s->options.len == 0 && s->looks < LOOKS_MAX; i++) {
        const char *table = family_cell(&s->columns.at[i][1]);
        if ((i == 0 || strcmp(table, family_cell(&s->columns.at[i - 1][1])) != 0) &&
            is_id_of(column, table)) {
            look_for_tenant(s, family_cell(s->columns.at[i]), table, nullptr, nullptr);
        }
    }
}

void family_leftovers_find(struct family_model *m, const json_t *job, bool is_hint)
{
    struct search s = {
        .model = m, .tenant = json_object_get(job, "tenant"), .columns = list_columns(m)};
    if (!family_ok(m->db)) {
        return;
    }
    if (s.tenant != nullptr && json_object_get(s.tenant, "row") == nullptr) {
        find_tenant_row(&s);
        find_other_schemas(&s);
    }
    for (size_t i = m->order_count; i-- > 0;) {
        struct family_table *t = m->order[i];
        if (t->rows > 0 && t->key.count == 1 && family_has_own_key(t) &&
            (t->seed != nullptr || !family_is_reference(t, t->key.at[0]))) {
            find_children(&s, t);
        }
    }
    if (s.options.len > 0) {
        dr_warn(m->warnings, is_hint ? DR_WARN_LIKELY_CHILDREN : DR_WARN_TABLES_LEFT,
                s.has_unread ? "related rows may stay in %s. That is a guess from column names, "
                               "because not all of them could be read; if it is right, add%s"
                             : "related rows seem to stay in %s; to delete them too, add%s",
                s.tables.data, s.options.data);
    }
    dr_str_fini(&s.tables);
    dr_str_fini(&s.options);
}
