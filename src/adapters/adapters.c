/* SPDX-License-Identifier: Apache-2.0 */
/* The adapters and SQL drivers of this build. In the installed program, asking for one of them
 * loads its module (adapters_loader.c). */
#include "adapters/adapters.h"

#include "adapters/manticore/manticore_store.h"
#include "adapters/mongodb/mongodb_store.h"
#include "adapters/objects/objects.h"
#include "adapters/qdrant/qdrant_store.h"
#include "adapters/redis/redis_store.h"
#include "adapters/sharded/sharded_store.h"
#include "adapters/sql_server/sql_store.h"
#include "adapters/sqlite/sqlite_store.h"
#include "data/document.h"
#include "sql/db/sqldb.h"

static const struct dr_adapter adapters[] = {
#ifdef DROVER_STORE_SQLITE
    {.scheme = "sqlite", .ops = dr_store_sqlite_ops},
#endif
#ifdef DROVER_STORE_REDIS
    {.scheme = "redis", .ops = dr_store_redis_ops},
    {.scheme = "rediss", .ops = dr_store_redis_ops},
    {.scheme = "valkey", .ops = dr_store_redis_ops},
    {.scheme = "valkeys", .ops = dr_store_redis_ops},
#endif
#ifdef DROVER_STORE_MONGODB
    {.scheme = "mongodb", .ops = dr_store_mongodb_ops},
    {.scheme = "mongodb+srv", .ops = dr_store_mongodb_srv_ops},
#endif
#ifdef DROVER_STORE_MARIADB
    {.scheme = "mysql", .ops = dr_store_mysql_ops},
    {.scheme = "mariadb", .ops = dr_store_mariadb_ops},
#endif
#ifdef DROVER_STORE_POSTGRES
    {.scheme = "postgres", .ops = dr_store_postgres_ops},
    {.scheme = "postgresql", .ops = dr_store_postgresql_ops},
#endif
#ifdef DROVER_STORE_MANTICORE
    {.scheme = "manticore", .ops = dr_store_manticore_ops},
#endif
#ifdef DROVER_STORE_QDRANT
    {.scheme = "http", .ops = dr_store_qdrant_ops},
    {.scheme = "https", .ops = dr_store_qdrant_ops},
#endif
#ifdef DROVER_S3
    {.scheme = "s3", .ops = dr_store_objects_ops},
#endif
    {.scheme = DR_SHARDED_SCHEME, .ops = dr_store_sharded_ops, .is_unlisted = true},
};

void dr_adapters_register(void)
{
    for (size_t i = 0; i < sizeof adapters / sizeof adapters[0]; i++) {
        dr_store_register(adapters[i]);
    }
#ifdef DROVER_STORE_SQLITE
    dr_sqldb_register(DR_SQL_SQLITE, dr_sqldb_sqlite);
#endif
#ifdef DROVER_STORE_MARIADB
    dr_sqldb_register(DR_SQL_MARIADB, dr_sqldb_mariadb);
#endif
#ifdef DROVER_STORE_POSTGRES
    dr_sqldb_register(DR_SQL_POSTGRES, dr_sqldb_postgres);
#endif
#ifdef DROVER_STORE_MONGODB
    dr_document_register(dr_store_mongodb_documents);
#endif
}
