/* SPDX-License-Identifier: Apache-2.0 */
/* Reads what only a table on a server has: statistics, partitions and privileges. */
#include <string.h>

#include <text/sql/table/catalog/mariadb_zoned_index.sql.h>

#include "base/array.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/table/table_private.h"

constexpr int MARIADB_SHOWS_TRIGGERS = 101119; /* without the privilege TRIGGER */

static void take_storage(struct sql_reading *r, const struct dr_value *v)
{
    struct dr_sql_table *t = r->table;
    t->rows_estimate = v[0].type == DR_V_NULL ? -1 : dr_sql_int(&v[0]);
    t->bytes = v[1].type == DR_V_INT ? (uint64_t)v[1].i : 0;
    t->has_foreign_partition = sql_table_is_true(&v[2]);
    t->has_unreadable_column = sql_table_is_true(&v[3]);
    t->logs_statements = sql_table_is_true(&v[4]);
    r->has_publications = sql_table_is_true(&v[5]);
}

static void take_publication(struct sql_reading *r, const struct dr_value *v)
{
    r->table->without_identity = sql_table_text(r, &v[0]);
    r->table->publication = sql_table_text(r, &v[1]);
}

static void add_relative(struct sql_reading *r, struct dr_sql_relatives *list,
                         const struct dr_value *v)
{
    r->room = list->count == 0 ? 0 : r->room; /* a query fills one list */
    DR_ARRAY_GROW_IN(r->table->arena, list->at, list->count, r->room);
    list->at[list->count++] =
        (struct dr_sql_relative){sql_table_text(r, &v[0]), sql_table_text(r, &v[1]),
                                 v[2].type == DR_V_INT ? (uint64_t)v[2].i : 0};
}

static void take_partition(struct sql_reading *r, const struct dr_value *v)
{
    struct dr_sql_table *t = r->table;
    add_relative(r, sql_table_is_true(&v[3]) && !t->is_partitioned ? &t->heirs : &t->partitions, v);
}

static void take_zoned_index(struct sql_reading *r, const struct dr_value *v)
{
    r->table->has_zoned_index = sql_table_is_true(&v[0]);
}

static bool may_derive_times(const struct dr_sql_table *t)
{
    bool has_generated = false;
    for (uint32_t i = 0; t->dialect == DR_SQL_MARIADB && i < t->column_count; i++) {
        has_generated |= t->column[i].is_generated;
    }
    return has_generated;
}

bool dr_sql_table_reads_zone(const struct dr_sql_table *t, unsigned events)
{
    return dr_sql_table_fires_users(t, events) ||
           (events != DR_SQL_ON_DELETE && may_derive_times(t));
}

/* A row without a key is found by the text of all its values, which needs UTC. */
const char *dr_sql_table_zone(const struct dr_sqldb *db, const struct dr_sql_table *t,
                              unsigned events)
{
    const char *zone = dr_sqldb_info(db)->zone;
    return zone[0] != '\0' && t->key.count > 0 && dr_sql_table_reads_zone(t, events) ? zone
                                                                                     : nullptr;
}

const char *dr_sql_table_zone_for(const struct dr_sqldb *db, const struct dr_sql_table *t,
                                  unsigned events, const char *text)
{
    const char *zone = dr_sql_table_zone(db, t, events);
    for (uint32_t i = 0; zone != nullptr && t->dialect == DR_SQL_MARIADB && i < t->column_count;
         i++) {
        if (t->column[i].logical == DR_LOGICAL_TIMESTAMPTZ &&
            strstr(text, t->column[i].quoted) != nullptr) {
            return nullptr;
        }
    }
    return zone;
}

static void take_readable(struct sql_reading *r, const struct dr_value *v)
{
    r->is_readable = true;
}

bool sql_table_is_readable(struct sql_reading *r, const char *schema, const char *name)
{
    sql_table_ask_about(r, r->sql->table, schema, name, nullptr);
    dr_sqldb_catalog_drop_missing(r->x.db, r->sql->table); /* one would fail the query for all */
    r->is_readable = false;
    sql_table_ask_about(r, "SELECT count(*) FROM (SELECT * FROM ?.? LIMIT 0) t", schema, name,
                        take_readable);
    return r->is_readable;
}

void sql_table_read_storage(struct sql_reading *r)
{
    struct dr_sql_table *t = r->table;
    sql_table_ask(r, r->sql->storage, take_storage);
    sql_table_ask(r, r->lacks_partitions ? nullptr : r->sql->partitions, take_partition);
    if (r->has_publications) {
        sql_table_ask(r, r->sql->publication, take_publication);
    }
    /* The catalog omits columns that the login may not read, and so would the archive. */
    if (t->dialect == DR_SQL_MARIADB && r->x.rc == DR_OK) {
        t->has_unreadable_column = !sql_table_is_readable(r, t->schema, t->name);
    }
    if (may_derive_times(t) && dr_sqldb_info(r->x.db)->zone[0] != '\0') {
        sql_table_ask(r, mariadb_zoned_index_sql, take_zoned_index);
    }
    sql_table_look_for_hidden_cascade(r);
    sql_table_look_for_hidden_triggers(r);
}

bool dr_sql_table_shows_triggers(const struct dr_sqldb *db)
{
    const struct dr_sqldb_info *info = dr_sqldb_info(db);
    return !info->is_mysql && info->version >= MARIADB_SHOWS_TRIGGERS;
}

static void take_privileges(struct sql_reading *r, const struct dr_value *v)
{
    r->table->privileges = (struct dr_sql_privileges){
        .login = sql_table_text(r, &v[0]),
        .may_miss_triggers = sql_table_is_true(&v[1]) && !dr_sql_table_shows_triggers(r->x.db),
        .may_delete = sql_table_is_true(&v[2]),
        .may_insert = sql_table_is_true(&v[3]),
        .may_create = sql_table_is_true(&v[4])};
}

static bool may_run(struct sql_reading *r, const char *before, const char *after)
{
    bool may = false;
    if (r->x.rc == DR_OK) {
        r->x.rc = dr_sqldb_may_prepare(
            r->x.db, dr_arena_printf(r->table->arena, "%s %s %s", before, r->table->quoted, after),
            &may, r->x.err);
    }
    return may;
}

void sql_table_read_privileges(struct sql_reading *r)
{
    struct dr_sql_table *t = r->table;
    struct dr_str values = {};
    t->privileges = (struct dr_sql_privileges){"", true, true, true, false};
    sql_table_ask(r, r->sql->privileges, take_privileges);
    if (t->dialect != DR_SQL_MARIADB) {
        return;
    }
    if (t->privileges.may_miss_triggers) {
        t->privileges.may_miss_triggers = sql_table_lacks_trigger_role(r);
    }
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (!t->column[i].is_generated) {
            dr_str_addf(&values, "%s%s = NULL", values.len > 0 ? ", " : "SET ",
                        t->column[i].quoted);
        }
    }
    const char *set = dr_sql_keep(&r->x, &values);
    const bool may_both = may_run(r, "REPLACE INTO", set); /* it needs INSERT and DELETE */
    t->privileges.may_insert = may_both || may_run(r, "INSERT INTO", set);
    t->privileges.may_delete = may_both || may_run(r, "DELETE FROM", "WHERE FALSE");
}
