/* SPDX-License-Identifier: Apache-2.0 */
/* The adapter's tables of functions, and the library's start. README.md says which folder does
 * what.
 */
#include <netdb.h>

#include <pthread.h>

#include "adapters/mongodb/admin/admin.h"
#include "adapters/mongodb/change/change.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/health/health.h"
#include "adapters/mongodb/mongodb_store.h"
#include "adapters/mongodb/restore/restore.h"
#include "adapters/mongodb/survey/survey.h"
#include "adapters/mongodb/walk/walk.h"

static pthread_once_t library_once = PTHREAD_ONCE_INIT;

/* Turns off the library's own log, because drover reports errors itself. */
static void start_library(void)
{
    mongoc_log_set_handler(nullptr, nullptr);
    mongoc_init();
}

static enum dr_code open_store(const char *url, void **impl_out, struct dr_err *err)
{
    *impl_out = nullptr;
    if (pthread_once(&library_once, start_library) != 0) {
        return dr_fail(err, DR_INTERNAL, "mongodb: the driver cannot be started");
    }
    return mongodb_open(url, impl_out, err);
}

/* The walk's cursor must go before the connection that it uses. */
static void close_store(void *impl)
{
    if (impl == nullptr) {
        return;
    }
    mongodb_live_close(impl);
    mongodb_close(impl);
}

static enum dr_code confirm(void *impl, struct dr_err *err)
{
    return mongodb_confirm_writes(impl, err);
}

/* An open cursor keeps a shard from deleting the orphans of a move, until it times out. */
static void rest(void *impl)
{
    mongodb_live_close(impl);
}

static const struct dr_store_ops ops = {
    .can = DR_CAN_SHARD_RANGE | DR_CAN_SHARD_HASHED | DR_CAN_INDEX | DR_CAN_SCAN |
           DR_CAN_BROADCAST | DR_CAN_COMMAND | DR_CAN_RESTORE | DR_CAN_COUNT | DR_CAN_ROUTE,
    .open = open_store,
    .close = close_store,
    .survey = mongodb_survey,
    .survey_spec = mongodb_survey_spec,
    .epoch = mongodb_epoch,
    .health = mongodb_health,
    .count = mongodb_follow_count,
    .scan = mongodb_follow_scan,
    .erase = mongodb_follow_erase,
    .probe = mongodb_probe,
    .restore = mongodb_restore,
    .run = mongodb_command,
    .publish = mongodb_publish,
    .take = mongodb_follow_take,
    .confirm = confirm,
    .identify = mongodb_identify,
    .recreate = mongodb_recreate,
    .check_undo = mongodb_check_undo,
    .rest = rest,
    .outline = mongodb_outline,
    .legal = &mongodb_legal_ops,
    .attached = mongodb_gridfs_attached,
};

const struct dr_store_ops *dr_store_mongodb_ops(void)
{
    return &ops;
}
