/* SPDX-License-Identifier: Apache-2.0 */
/* Describes MariaDB, MySQL and PostgreSQL. Pure. */
#include "store/description.h"

#include "adapters/sql_server/sql_store.h"
#include "sql/text/traits.h"

extern const struct dr_store_holds dr_mysql_holds;
const struct dr_store_description dr_mysql_description = {
    .name = "mysql",
    .title = "MariaDB and MySQL",
    .url = {"mysql mariadb", ":3306", "MYSQL_PWD", .allows_driver = true,
            .allows_user_alone = true},
    .nouns = {"table", "TABLE", "rows"},
    .holds = &dr_mysql_holds,
#ifdef DROVER_STORE_MARIADB
    .ops = dr_store_mysql_ops,
#endif
    .part = "mariadb",
    .sql = &(const struct dr_sql_traits){.dialect = DR_SQL_MARIADB},
};

extern const struct dr_store_holds dr_postgres_holds;
const struct dr_store_description dr_postgres_description = {
    .name = "postgres",
    .title = "PostgreSQL",
    .url = {"postgres postgresql", ":5432", "PGPASSWORD", .allows_driver = true,
            .allows_user_alone = true, .defaults_to_user = true},
    .nouns = {"table", "TABLE", "rows"},
    .holds = &dr_postgres_holds,
#ifdef DROVER_STORE_POSTGRES
    .ops = dr_store_postgres_ops,
#endif
    .sql = &(const struct dr_sql_traits){.dialect = DR_SQL_POSTGRES},
};
