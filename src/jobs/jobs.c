/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the kinds in the order of help and schemas. */
#include "jobs/jobs.h"

#include "jobs/purge/kind.h"

#define ADD_KIND(name)                                                                             \
    extern const struct dr_kind name;                                                              \
    dr_kinds_register((const struct dr_kind *[]){&(name), nullptr})

void dr_jobs_register(void)
{
    ADD_KIND(dr_tenant_drop_kind);
    dr_kinds_register((const struct dr_kind *[]){&dr_purge_kind, nullptr});
    ADD_KIND(dr_redis_purge_kind);
    ADD_KIND(dr_redis_expire_kind);
    ADD_KIND(dr_redis_stats_kind);
    ADD_KIND(dr_sql_purge_kind);
    ADD_KIND(dr_sql_family_kind);
    ADD_KIND(dr_sql_mask_kind);
    ADD_KIND(dr_sql_update_kind);
    ADD_KIND(dr_mongodb_drop_kind);
    ADD_KIND(dr_mongodb_purge_kind);
    ADD_KIND(dr_mongodb_mask_kind);
    dr_purge_register_store(dr_store_describe_name("qdrant")); /* before its other kinds */
    ADD_KIND(dr_qdrant_reshard_kind);
    ADD_KIND(dr_qdrant_promote_kind);
    for (const struct dr_store_description *const *s = dr_store_descriptions(); *s != nullptr;
         s++) {
        if ((*s)->purge != nullptr) {
            dr_purge_register_store(*s);
        }
    }
    ADD_KIND(dr_subject_erase_kind);
    ADD_KIND(dr_sql_run_kind);
    ADD_KIND(dr_archive_restore_kind);
}
