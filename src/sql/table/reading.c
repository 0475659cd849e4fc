/* SPDX-License-Identifier: Apache-2.0 */
/* The queries of each database's catalog, and how they are run. On the thread of the connection. */
#include <string.h>
#include <text/sql/table/catalog/mariadb_columns.sql.h>
#include <text/sql/table/catalog/mariadb_indexes.sql.h>
#include <text/sql/table/catalog/mariadb_parents.sql.h>
#include <text/sql/table/catalog/mariadb_partitions.sql.h>
#include <text/sql/table/catalog/mariadb_privileges.sql.h>
#include <text/sql/table/catalog/mariadb_storage.sql.h>
#include <text/sql/table/catalog/mariadb_table.sql.h>
#include <text/sql/table/catalog/mariadb_triggers.sql.h>
#include <text/sql/table/catalog/postgres_children.sql.h>
#include <text/sql/table/catalog/postgres_columns.sql.h>
#include <text/sql/table/catalog/postgres_indexes.sql.h>
#include <text/sql/table/catalog/postgres_parents.sql.h>
#include <text/sql/table/catalog/postgres_partitions.sql.h>
#include <text/sql/table/catalog/postgres_privileges.sql.h>
#include <text/sql/table/catalog/postgres_publication.sql.h>
#include <text/sql/table/catalog/postgres_storage.sql.h>
#include <text/sql/table/catalog/postgres_table.sql.h>
#include <text/sql/table/catalog/postgres_triggers.sql.h>
#include <text/sql/table/catalog/sqlite_children.sql.h>
#include <text/sql/table/catalog/sqlite_columns.sql.h>
#include <text/sql/table/catalog/sqlite_indexes.sql.h>
#include <text/sql/table/catalog/sqlite_parents.sql.h>
#include <text/sql/table/catalog/sqlite_table.sql.h>
#include <text/sql/table/catalog/sqlite_triggers.sql.h>

#include "sql/table/table_private.h"

constexpr int PARAMS_MAX = 6;

const struct sql_catalog *sql_table_catalog(enum dr_dialect dialect)
{
    static const struct sql_catalog catalogs[] = {
        [DR_SQL_MARIADB] = {.table = mariadb_table_sql,
                            .columns = mariadb_columns_sql,
                            .indexes = mariadb_indexes_sql,
                            .parents = mariadb_parents_sql,
                            .triggers = mariadb_triggers_sql,
                            .storage = mariadb_storage_sql,
                            .partitions = mariadb_partitions_sql,
                            .privileges = mariadb_privileges_sql},
        [DR_SQL_POSTGRES] = {.table = postgres_table_sql,
                             .columns = postgres_columns_sql,
                             .indexes = postgres_indexes_sql,
                             .parents = postgres_parents_sql,
                             .triggers = postgres_triggers_sql,
                             .children = postgres_children_sql,
                             .storage = postgres_storage_sql,
                             .partitions = postgres_partitions_sql,
                             .publication = postgres_publication_sql,
                             .privileges = postgres_privileges_sql},
        [DR_SQL_SQLITE] = {.table = sqlite_table_sql,
                           .columns = sqlite_columns_sql,
                           .indexes = sqlite_indexes_sql,
                           .parents = sqlite_parents_sql,
                           .triggers = sqlite_triggers_sql,
                           .children = sqlite_children_sql},
    };
    return &catalogs[dialect];
}

struct sql_reading sql_table_reading(struct dr_sqldb *db, struct dr_sql_table *t,
                                     struct dr_err *err)
{
    struct sql_reading r = {
        .x = dr_sql_script(db, t->arena, err), .sql = sql_table_catalog(t->dialect), .table = t};
    r.x.is_remembered = true;
    return r;
}

struct asking {
    struct sql_reading *reading;
    sql_take_fn take;
};

static enum dr_code take_row(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    const struct asking *asking = arg;
    if (asking->take != nullptr) {
        asking->take(asking->reading, v);
    }
    return DR_OK;
}

void sql_table_ask_about(struct sql_reading *r, const char *sql, const char *schema,
                         const char *name, sql_take_fn take)
{
    uint32_t count = 0;
    uint32_t count_max = schema == nullptr                    ? 0
                         : r->table->dialect == DR_SQL_SQLITE ? 2 /* it numbers them */
                                                              : PARAMS_MAX;
    if (sql == nullptr || r->x.rc != DR_OK) {
        return;
    }
    for (const char *at = sql; count < count_max && (at = strchr(at, '?')) != nullptr; at++) {
        dr_sql_bind_text(&r->x, count++ % 2 == 0 ? schema : name);
    }
    dr_sql_each(&r->x, take_row, &(struct asking){r, take}, "%s", sql);
}

void sql_table_ask(struct sql_reading *r, const char *sql, sql_take_fn take)
{
    r->room = 0;
    sql_table_ask_about(r, sql, r->table->schema, r->table->name, take);
}

bool sql_table_ignore_error(struct sql_reading *r)
{
    return dr_sql_ignore_error(&r->x, DR_NOT_FOUND) || dr_sql_ignore_error(&r->x, DR_DENIED);
}

const char *sql_table_text(struct sql_reading *r, const struct dr_value *v)
{
    return dr_value_has_bytes(v) ? dr_sql_text(r->x.arena, v) : nullptr;
}
