/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the tables in which a command for one customer leaves rows behind, and names the option
 * that would take them. They are guessed from the names of columns, so this only warns. An option
 * is spelt out only if the rows were found and the column's name fits no other table, because
 * users paste it. Planning thread. */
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
    const json_t *tenant;       /* or NULL */
    struct family_rows columns; /* schema, table, column */
    size_t looks;
    struct dr_str tables, options;
    struct dr_str doubtful; /* columns */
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

/* The length of the table's name before the part that the column is named after, as "wp_" in
 * "wp_posts" for "post_id". -1 if its name does not end like that. */
static int prefix_length(const char *column, const char *table)
{
    static const char *const endings[] = {"", "s", "es", "ies"};
    size_t stem = strlen(column);
    if (stem < 3 || strcasecmp(column + stem - 2, "id") != 0) {
        return -1;
    }
    stem -= column[stem - 3] == '_' ? 3 : 2;
    for (size_t i = 0; stem > 0 && i < sizeof endings / sizeof endings[0]; i++) {
        const size_t kept = stem - (strcmp(endings[i], "ies") == 0);
        const int at = (int)strlen(table) - (int)(kept + strlen(endings[i]));
        if (at >= 0 && (at == 0 || table[at - 1] == '_') &&
            strncasecmp(table + at, column, kept) == 0 &&
            strcasecmp(table + at + kept, endings[i]) == 0) {
            return at;
        }
    }
    return -1;
}

/* Whether the column's name leaves no doubt that it refers to this table. */
static bool names_only(const struct search *s, const char *column, const struct family_table *t)
{
    const int prefix = prefix_length(column, t->name);
    const bool is_key_name = t->key.count == 1 && strcasecmp(column, t->key.at[0]->name) == 0;
    bool has_rival = false;
    for (size_t i = 0; prefix != 0 && !has_rival && i < s->columns.count; i++) {
        const char *other = family_cell(&s->columns.at[i][1]);
        has_rival = strcmp(other, t->name) != 0 && prefix_length(column, other) >= 0;
    }
    return (prefix >= 0 || is_key_name) && !has_rival;
}

/* Whether the column numbers the rows of its own table. Two counters always share values. */
static bool is_own_id(const struct family_table *t, const struct family_column *c,
                      const struct family_table *parent)
{
    const char *source = c->described->default_sql;
    if (source != nullptr &&
        (strcmp(source, "DEFAULT") == 0 || strstr(source, "nextval(") != nullptr)) {
        return true;
    }
    return t->key.count == 1 && t->key.at[0] == c &&
           (is_id_of(c->name, t->name) || !is_id_of(c->name, parent->name));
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

const char *family_unreached_rows(struct family_db *db, const struct family_table *t)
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

/* `option` is NULL if the column may mean something else. One that could not be read is doubtful
 * too, unless it cannot hold the value. */
static void report(struct search *s, const struct family_table *t, const struct family_column *c,
                   bool may_have_rows, const char *option)
{
    const enum dr_code rc = s->model->db->x.rc;
    const bool is_incomparable = rc == DR_INPUT || rc == DR_NOT_FOUND;
    if (is_incomparable || (rc == DR_OK && !may_have_rows)) {
        return;
    }
    if (rc != DR_OK || option == nullptr) {
        const char *name = dr_sql_format(&s->model->db->x, " %s.%s,", t->shown, c->name);
        dr_str_add(&s->doubtful, strstr(dr_str_text(&s->doubtful), name) == nullptr ? name : "");
        return;
    }
    if (!dr_sql_has_name(dr_str_text(&s->tables), t->shown)) {
        dr_str_addf(&s->tables, "%s%s", s->tables.len > 0 ? ", " : "", t->shown);
    }
    dr_str_addf(&s->options, " %s", option);
}

/* The seed would include the rows that are kept. */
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
    if (c != nullptr && !family_is_reference(t, c) && !is_own_id(t, c, parent)) {
        struct family_link l = {.parent = parent, .child = t, .to = parent->key};
        family_columns_add(db, &l.from, c);
        const char *has_child =
            family_is_in(db, family_converted(db, &l), &l.from, family_unreached_rows(db, t));
        const char *option =
            dr_sql_format(&db->x, "--relation %s.%s=%s", t->shown, c->name, parent->shown);
        const bool is_unread = is_costly(db, t, c);
        report(s, t, c, is_unread || deletes_any(s->model, parent, has_child),
               !is_unread && names_only(s, c->name, parent) ? option : nullptr);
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

/* `column` is the one that a foreign key refers to, or NULL to guess that it is the key. */
static void look_for_tenant(struct search *s, const char *schema, const char *table,
                            const char *column)
{
    struct family_db *db = s->model->db;
    struct family_table *t = begin_look(s, schema, table);
    struct family_column *c = nullptr;
    if (t != nullptr && column != nullptr) {
        c = family_column_find(t, column);
    } else if (t != nullptr && t->key.count == 1 && family_has_own_key(t)) {
        c = t->key.at[0];
    }
    if (c != nullptr) {
        const char *is_own = family_has_value(db, t, c->name, dr_json_get_text(s->tenant, "value"));
        const char *option = dr_sql_format(&db->x, "--tenant-row %s.%s", t->shown, c->name);
        const bool is_sure =
            column != nullptr || names_only(s, dr_json_get_text(s->tenant, "column"), t);
        report(s, t, c,
               dr_sql_count(&db->x, "SELECT 1 FROM %s AND %s LIMIT 1", family_unreached_rows(db, t),
                            is_own) > 0,
               is_sure ? option : nullptr);
    }
    end_look(s);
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
                look_for_tenant(s, k->parent_schema, k->parent_table, k->parent_column[0]);
                return;
            }
        }
    }
    for (size_t i = 0; i < s->columns.count && s->options.len == 0 && s->looks < LOOKS_MAX; i++) {
        const char *table = family_cell(&s->columns.at[i][1]);
        if ((i == 0 || strcmp(table, family_cell(&s->columns.at[i - 1][1])) != 0) &&
            is_id_of(column, table)) {
            look_for_tenant(s, family_cell(s->columns.at[i]), table, nullptr);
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
    }
    for (size_t i = m->order_count; i-- > 0;) {
        struct family_table *t = m->order[i];
        if (t->rows > 0 && t->key.count == 1 && family_has_own_key(t) &&
            (t->seed != nullptr || !family_is_reference(t, t->key.at[0]))) {
            find_children(&s, t);
        }
    }
    const enum dr_warning_code code = is_hint ? DR_WARN_LIKELY_CHILDREN : DR_WARN_TABLES_LEFT;
    if (s.options.len > 0) {
        dr_warn(m->warnings, code, "related rows seem to stay in %s; to delete them too, add%s",
                s.tables.data, s.options.data);
    }
    if (s.doubtful.len > 0) {
        dr_warn(m->warnings, code,
                "related rows may stay, but only the names of these columns suggest it:%s so check "
                "what they refer to",
                s.doubtful.data);
    }
    dr_str_fini(&s.doubtful);
    dr_str_fini(&s.tables);
    dr_str_fini(&s.options);
}
