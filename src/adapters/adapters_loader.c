/* SPDX-License-Identifier: Apache-2.0 */
/* The adapters and SQL drivers of the installed program, which are modules (base/module.h). A
 * missing module is replaced by a table whose `open` says what to install. Any thread. */
#include "adapters/manticore/manticore_store.h"
#include "adapters/mongodb/mongodb_store.h"
#include "adapters/redis/redis_store.h"
#include "base/module.h"
#include "sql/db/sqldb.h"

static struct dr_module redis = {.name = "redis", .package = "drover-redis"};
static struct dr_module mongodb = {.name = "mongodb", .package = "drover-mongodb"};
static struct dr_module manticore = {.name = "manticore", .package = "drover-manticore"};
static struct dr_module mariadb = {.name = "mariadb", .package = "drover-mariadb"};
static struct dr_module postgresql = {.name = "postgresql", .package = "drover-postgresql"};

static thread_local struct dr_err load_failure;

static enum dr_code refuse_store(const char *url, void **impl_out, struct dr_err *err)
{
    *impl_out = nullptr;
    return dr_fail_as(err, DR_UNSUPPORTED, &load_failure);
}

static enum dr_code refuse_connection(const char *url, void **impl_out, struct dr_sqldb_info *info,
                                      struct dr_err *err)
{
    return refuse_store(url, impl_out, err);
}

static const struct dr_store_ops missing_store = {.open = refuse_store};
static const struct dr_sqldb_driver missing_driver = {.open = refuse_connection};

#define LOAD(module, getter, missing)                                                              \
    (dr_module_load(module, &load_failure) == DR_OK ? DR_MODULE_FUNCTION(module, getter)()         \
                                                    : (missing))

const struct dr_store_ops *dr_store_redis_ops(void)
{
    return LOAD(&redis, dr_store_redis_ops, &missing_store);
}

const struct dr_store_ops *dr_store_mongodb_ops(void)
{
    return LOAD(&mongodb, dr_store_mongodb_ops, &missing_store);
}

/* The archive's writer asks for each document, so the symbol is looked up only once. */
const struct dr_document_ops *dr_store_mongodb_documents(struct dr_err *err)
{
    static const struct dr_document_ops *_Atomic ops;
    if (ops == nullptr && dr_module_load(&mongodb, err) == DR_OK) {
        ops = DR_MODULE_FUNCTION(&mongodb, dr_store_mongodb_documents)(err);
    }
    return ops;
}

const struct dr_store_ops *dr_store_manticore_ops(void)
{
    return LOAD(&manticore, dr_store_manticore_ops, &missing_store);
}

const struct dr_sqldb_driver *dr_sqldb_mariadb(void)
{
    return LOAD(&mariadb, dr_sqldb_mariadb, &missing_driver);
}

const struct dr_sqldb_driver *dr_sqldb_postgres(void)
{
    return LOAD(&postgresql, dr_sqldb_postgres, &missing_driver);
}
