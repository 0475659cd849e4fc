/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the foreign keys of a table, and those that refer to it.
 *
 * MariaDB and MySQL list a key only to a login that may see its child. So InnoDB's own list says
 * which tables refer to this one, and each of those is then asked for its keys. */
#include <string.h>
#include <strings.h>
#include <text/sql/table/catalog/mariadb_descendants.sql.h>
#include <text/sql/table/catalog/mariadb_referrers.sql.h>
#include <text/sql/table/catalog/mariadb_visible_referrers.sql.h>
#include <text/sql/table/catalog/mysql_descendants.sql.h>
#include <text/sql/table/catalog/mysql_referrers.sql.h>

#include "base/array.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/table/table_private.h"

enum { INNODB_CASCADES = 1, INNODB_SETS_NULL = 2 };

const char *dr_sql_action_name(enum dr_sql_action action)
{
    static const char *const names[] = {"restrict", "cascade", "set null", "set default",
                                        "unknown"};
    return names[action];
}

/* `text` is the rule's name, or PostgreSQL's letter for it. */
static enum dr_sql_action action_of(const char *text)
{
    for (enum dr_sql_action a = DR_SQL_CASCADE; text != nullptr && a <= DR_SQL_SET_DEFAULT; a++) {
        if (strcasecmp(text, dr_sql_action_name(a)) == 0 || text[0] == "rcnd"[a]) {
            return a;
        }
    }
    return text == nullptr ? DR_SQL_UNKNOWN_ACTION : DR_SQL_RESTRICT;
}

static bool is_child(const struct dr_sql_foreign_key *k, const char *schema, const char *name)
{
    return strcmp(k->child_schema, schema) == 0 && strcmp(k->child_table, name) == 0;
}

static struct dr_sql_foreign_key *add_key(struct sql_reading *r, struct dr_sql_foreign_key **list,
                                          uint32_t *count, struct dr_sql_foreign_key key)
{
    DR_ARRAY_GROW_IN(r->table->arena, *list, *count, r->room);
    key.is_self = is_child(&key, key.parent_schema, key.parent_table);
    memset(r->inner_room, 0, sizeof r->inner_room);
    (*list)[*count] = key;
    return &(*list)[(*count)++];
}

/* A row for each column. `own` is the place of the described table's column in it. */
static struct dr_sql_foreign_key *take_key(struct sql_reading *r, const struct dr_value *v,
                                           struct dr_sql_foreign_key **list, uint32_t *count,
                                           int own)
{
    struct dr_sql_table *t = r->table;
    struct dr_sql_foreign_key *k =
        *count > 0 && v[1].i > 1 ? &(*list)[*count - 1]
                                 : add_key(r, list, count,
                                           (struct dr_sql_foreign_key){
                                               .name = sql_table_text(r, &v[0]),
                                               .child_schema = sql_table_text(r, &v[2]),
                                               .child_table = sql_table_text(r, &v[3]),
                                               .parent_schema = sql_table_text(r, &v[5]),
                                               .parent_table = sql_table_text(r, &v[6]),
                                               .on_delete = action_of(sql_table_text(r, &v[8])),
                                               .is_parent_partitioned = sql_table_is_true(&v[10])});
    uint32_t n = k == nullptr ? 0 : k->columns.count;
    if (k == nullptr) {
        return nullptr;
    }
    DR_ARRAY_GROW_IN(t->arena, k->columns.at, n, r->inner_room[0]);
    DR_ARRAY_GROW_IN(t->arena, k->child_column, n, r->inner_room[1]);
    DR_ARRAY_GROW_IN(t->arena, k->parent_column, n, r->inner_room[2]);
    DR_ARRAY_GROW_IN(t->arena, k->is_reset, n, r->inner_room[3]);
    const struct dr_sql_column *c = dr_sql_table_column(t, sql_table_text(r, &v[own]));
    k->columns.at[n] = c == nullptr ? UINT32_MAX : (uint32_t)(c - t->column);
    k->child_column[n] = sql_table_text(r, &v[4]);
    k->parent_column[n] = sql_table_text(r, &v[7]);
    k->is_reset[n] = sql_table_is_true(&v[9]);
    k->columns.count++;
    return k;
}

static bool has_columns(const struct dr_sql_foreign_key *k)
{
    for (uint32_t i = 0; i < k->columns.count; i++) {
        if (k->columns.at[i] == UINT32_MAX) {
            return false;
        }
    }
    return true;
}

static void mark_unenforced(struct dr_sql_foreign_key *k)
{
    k->is_unenforced = true;
    k->on_delete = DR_SQL_RESTRICT; /* whatever it declares, no child changes */
}

static void take_parent(struct sql_reading *r, const struct dr_value *v)
{
    struct dr_sql_table *t = r->table;
    const bool is_unenforced = r->x.is_pg && sql_table_is_true(&v[11]);
    if (is_unenforced && !r->lists_unenforced) {
        return;
    }
    struct dr_sql_foreign_key *k = take_key(r, v, &t->foreign_key, &t->foreign_key_count, 4);
    if (k != nullptr && is_unenforced) {
        mark_unenforced(k);
    }
    if (k != nullptr && !has_columns(k)) {
        r->x.rc = dr_fail(r->x.err, DR_STALE, "the columns of %s changed while they were read",
                          t->quoted);
    }
}

void sql_table_read_parents(struct sql_reading *r)
{
    sql_table_ask(r, r->lacks_parents ? nullptr : r->sql->parents, take_parent);
}

static void take_child(struct sql_reading *r, const struct dr_value *v)
{
    const bool is_unenforced = r->x.is_pg && sql_table_is_true(&v[18]);
    if (is_unenforced && !r->lists_unenforced) {
        return;
    }
    struct dr_sql_foreign_key *k = take_key(r, v, &r->table->child, &r->table->child_count, 7);
    if (k != nullptr && is_unenforced) {
        mark_unenforced(k);
    }
    if (k != nullptr) {
        k->root_schema = sql_table_text(r, &v[11]);
        k->root_table = sql_table_text(r, &v[12]);
        k->is_readable = sql_table_is_true(&v[13]);
        k->is_indexed = k->is_indexed || sql_table_is_true(&v[14]);
        k->is_to_partition = sql_table_is_true(&v[15]);
        k->is_implied = sql_table_is_true(&v[16]);
        k->has_period = r->table->dialect == DR_SQL_POSTGRES && sql_table_is_true(&v[17]);
        k->is_self = is_child(k, r->table->schema, r->table->listed_name);
    }
}

/* ---- InnoDB ---- */

void dr_sql_table_expect_family(struct dr_sqldb *db, const char *schema, const char *name)
{
    const struct dr_sqldb_info *info = dr_sqldb_info(db);
    if (info->dialect == DR_SQL_MARIADB) {
        dr_sqldb_catalog_expect_related(
            db, info->is_mysql ? mysql_descendants_sql : mariadb_descendants_sql, schema, name);
    }
}

/* Adds the key as a hidden one. */
static void take_referrer(struct sql_reading *r, const struct dr_value *v)
{
    struct dr_sql_table *t = r->table;
    (void)add_key(r, &t->child, &t->child_count,
                  (struct dr_sql_foreign_key){
                      .name = "",
                      .child_schema = sql_table_text(r, &v[0]),
                      .child_table = sql_table_text(r, &v[1]),
                      .parent_schema = t->schema,
                      .parent_table = t->listed_name,
                      .on_delete = t->may_miss_children               ? DR_SQL_UNKNOWN_ACTION
                                   : (v[2].i & INNODB_CASCADES) != 0  ? DR_SQL_CASCADE
                                   : (v[2].i & INNODB_SETS_NULL) != 0 ? DR_SQL_SET_NULL
                                                                      : DR_SQL_RESTRICT});
}

static void read_referrers(struct sql_reading *r)
{
    struct dr_sql_table *t = r->table;
    const char *sql =
        dr_sqldb_info(r->x.db)->is_mysql ? mysql_referrers_sql : mariadb_referrers_sql;
    if (!t->may_miss_children) {
        sql_table_ask(r, sql, take_referrer);
        t->may_miss_children = sql_table_ignore_error(r);
    }
    if (t->may_miss_children) {
        r->room = 0;
        sql = mariadb_visible_referrers_sql;
        sql_table_ask_about(r, sql, t->schema, t->listed_name, take_referrer);
    }
    if (t->child_count > 0) {
        dr_sqldb_catalog_expect_answers(r->x.db, sql);
    }
}

static void take_innodb_child(struct sql_reading *r, const struct dr_value *v)
{
    struct dr_sql_table *t = r->table;
    if (strcmp(sql_table_text(r, &v[5]), t->schema) == 0 &&
        strcmp(sql_table_text(r, &v[6]), t->listed_name) == 0) {
        (void)take_key(r, v, &t->child, &t->child_count, 7);
    }
}

static bool can_read(struct sql_reading *r, const struct dr_sql_foreign_key *k)
{
    struct dr_str sql = {};
    for (uint32_t i = 0; i < k->columns.count; i++) {
        dr_str_add(&sql, i == 0 ? "SELECT " : ", ");
        dr_sql_quote_name(&sql, k->child_column[i]);
    }
    dr_str_addf(&sql, " FROM %s LIMIT 0",
                dr_sql_table_name(&r->x, k->child_schema, k->child_table));
    sql_table_ask_about(r, dr_sql_keep(&r->x, &sql), nullptr, nullptr, nullptr);
    return !sql_table_ignore_error(r);
}

/* `hidden` are the `count` keys of one child. Adds them as fully as this login may see them. */
static void reveal(struct sql_reading *r, const struct dr_sql_foreign_key *hidden, uint32_t count)
{
    struct dr_sql_table *t = r->table;
    uint32_t first = t->child_count;
    struct dr_sql_foreign_key any = hidden[0];
    for (uint32_t i = 1; i < count; i++) {
        any.on_delete =
            hidden[i].on_delete == any.on_delete ? any.on_delete : DR_SQL_UNKNOWN_ACTION;
    }
    sql_table_ask_about(r, r->sql->parents, any.child_schema, any.child_table, take_innodb_child);
    for (uint32_t i = first; r->x.rc == DR_OK && i < t->child_count; i++) {
        struct dr_sql_foreign_key *k = &t->child[i];
        k->on_delete = k->on_delete == DR_SQL_UNKNOWN_ACTION ? any.on_delete : k->on_delete;
        k->is_indexed = true; /* InnoDB insists on it */
        k->is_readable =
            sql_table_is_readable(r, k->child_schema, k->child_table) || can_read(r, k);
    }
    while (r->x.rc == DR_OK && t->child_count < first + count) {
        (void)add_key(r, &t->child, &t->child_count, any);
    }
}

static void read_innodb_children(struct sql_reading *r)
{
    struct dr_sql_table *t = r->table;
    read_referrers(r);
    const struct dr_sql_foreign_key *hidden = t->child;
    uint32_t count = t->child_count;
    t->child = nullptr;
    t->child_count = 0;
    r->room = 0;
    for (uint32_t from = 0, upto = 0; from < count; from = upto) {
        while (upto < count &&
               is_child(&hidden[upto], hidden[from].child_schema, hidden[from].child_table)) {
            upto++;
        }
        reveal(r, &hidden[from], upto - from);
    }
}

void sql_table_read_children(struct sql_reading *r)
{
    struct dr_sql_table *t = r->table;
    uint32_t kept = 0;
    if (r->sql->children != nullptr) {
        sql_table_ask(r, r->lacks_children ? nullptr : r->sql->children, take_child);
    } else if (t->is_transactional) {
        read_innodb_children(r);
    }
    /* SQLite accepts a key to a column that does not exist. MariaDB may hide the column. */
    for (uint32_t i = 0; i < t->child_count; i++) {
        struct dr_sql_foreign_key *k = &t->child[i];
        if (!has_columns(k)) {
            k->columns.count = 0;
            k->is_readable = false;
        }
        if (k->columns.count > 0 || t->dialect != DR_SQL_SQLITE) {
            t->child[kept++] = *k;
        }
    }
    t->child_count = kept;
}

enum dr_code dr_sql_table_has_new_child(struct dr_sqldb *db, const struct dr_sql_table *t,
                                        bool *out, struct dr_err *err)
{
    struct dr_sql_table now = *t;
    *out = false;
    if (t->dialect != DR_SQL_MARIADB) {
        return DR_OK;
    }
    now.arena = dr_arena_create(1024);
    now.child = nullptr;
    now.child_count = 0;
    struct sql_reading r = sql_table_reading(db, &now, err);
    read_referrers(&r);
    dr_sql_script_fini(&r.x);
    for (uint32_t i = 0; i < now.child_count; i++) {
        const struct dr_sql_foreign_key *k = &now.child[i];
        int64_t surplus = 0;
        for (uint32_t n = 0; n < now.child_count + t->child_count; n++) {
            bool is_now = n < now.child_count;
            if (is_child(is_now ? &now.child[n] : &t->child[n - now.child_count], k->child_schema,
                         k->child_table)) {
                surplus += is_now ? 1 : -1;
            }
        }
        *out = *out || surplus > 0;
    }
    dr_arena_destroy(now.arena);
    return r.x.rc;
}
