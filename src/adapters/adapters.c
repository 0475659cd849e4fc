/* SPDX-License-Identifier: Apache-2.0 */
/* The adapters and SQL drivers of this build. In the installed program, asking for one of them
 * loads its module (adapters_loader.c). */
#include "adapters/adapters.h"

#include "adapters/mongodb/mongodb_store.h"
#include "data/document.h"
#include "sql/db/sqldb.h"
#include "store/description.h"

#define ADD_STORE(name)                                                                            \
    extern const struct dr_store_description name;                                                 \
    dr_store_add(&(name))

void dr_adapters_register(void)
{
    ADD_STORE(dr_sqlite_description);
    ADD_STORE(dr_redis_description);
    ADD_STORE(dr_mongodb_description);
    ADD_STORE(dr_mysql_description);
    ADD_STORE(dr_postgres_description);
    ADD_STORE(dr_manticore_description);
    ADD_STORE(dr_qdrant_description);
    ADD_STORE(dr_s3_description);
    ADD_STORE(dr_opensearch_description);
    ADD_STORE(dr_elasticsearch_description);
    ADD_STORE(dr_sharded_description);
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
