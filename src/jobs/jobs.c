/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the kinds: one line for each folder. */
#include "jobs/jobs.h"

#define KINDS(X)                                                                                   \
    X(dr_tenant_drop_kind)                                                                         \
    X(dr_purge_kind)                                                                               \
    X(dr_redis_purge_kind)                                                                         \
    X(dr_redis_expire_kind)                                                                        \
    X(dr_redis_stats_kind)                                                                         \
    X(dr_sql_purge_kind)                                                                           \
    X(dr_sql_family_kind)                                                                          \
    X(dr_sql_mask_kind)                                                                            \
    X(dr_sql_update_kind)                                                                          \
    X(dr_mongodb_drop_kind)                                                                        \
    X(dr_mongodb_purge_kind)                                                                       \
    X(dr_mongodb_mask_kind)                                                                        \
    X(dr_qdrant_purge_kind)                                                                        \
    X(dr_qdrant_reshard_kind)                                                                      \
    X(dr_qdrant_promote_kind)                                                                      \
    X(dr_s3_purge_kind)                                                                            \
    X(dr_subject_erase_kind)                                                                       \
    X(dr_sql_run_kind)                                                                             \
    X(dr_archive_restore_kind)

#define DECLARE(kind) extern const struct dr_kind kind;
#define ADDRESS(kind) &(kind),

KINDS(DECLARE)

const struct dr_kind *const dr_jobs_kinds[] = {KINDS(ADDRESS) NULL};
