/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a server can only store exactly what it is sent, or refuse it. Such a write needs
 * no reading back. The caller knows whether triggers run, and in which time zone it writes. */
#include "base/words.h"
#include "sql/rows/rows_private.h"

/* On MariaDB, fewer rows are read back as quickly as the table's engine is looked up. */
constexpr int MARIADB_ROWS_MIN = 100;

/* FederatedX has transactions too, but the table at its other end may have triggers. */
static bool is_innodb(struct sql_run *r, struct sql_known *k)
{
    if (!k->has_asked_engine) {
        k->is_innodb = sql_rows_ask(r,
                                    "SELECT ENGINE FROM information_schema.TABLES WHERE "
                                    "TABLE_SCHEMA = ? AND TABLE_NAME = ? AND ENGINE = 'InnoDB'",
                                    SQL_TEXTS(k->table->schema, k->table->name)) != nullptr;
        k->has_asked_engine = sql_rows_ok(r);
    }
    return k->is_innodb;
}

bool sql_rows_is_plain_table(struct sql_run *r, const struct sql_target *t, enum dr_sql_event event,
                             size_t row_count)
{
    const struct dr_sql_table *table = t->table;
    switch (r->x.dialect) {
    case DR_SQL_POSTGRES:
        return !table->has_row_security;
    case DR_SQL_MARIADB:
        return row_count >= MARIADB_ROWS_MIN && dr_sql_table_shows_triggers(r->x.db) &&
               !dr_sql_table_fires(table, event) && !table->is_versioned && is_innodb(r, t->known);
    case DR_SQL_SQLITE:
        break;
    }
    return false;
}

bool sql_rows_is_plain_pair(const struct sql_run *r, const struct sql_pair *p)
{
    if (!p->is_written || p->is_loose) {
        return false;
    }
    if (r->x.is_pg) {
        return !p->to->is_domain && p->to->logical != DR_LOGICAL_OTHER;
    }
    return (p->charset == nullptr || dr_is_listed(p->charset, "latin1")) &&
           dr_is_listed(p->to->base_type,
                        "tinyint smallint mediumint int bigint decimal date time datetime "
                        "timestamp char varchar tinytext text mediumtext longtext binary "
                        "varbinary tinyblob blob mediumblob longblob");
}

bool sql_rows_may_replace(const struct sql_run *r, const struct sql_pair *p,
                          const struct dr_value *v)
{
    return r->x.dialect == DR_SQL_MARIADB && v->type == DR_V_NULL && !p->to->is_nullable;
}
