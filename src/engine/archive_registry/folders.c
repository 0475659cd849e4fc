/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/archive_registry/folders.h. */
#include "engine/archive_registry/folders.h"

#include "archive/manifest.h"
#include "engine/archive_registry/registry.h"

bool dr_registry_has_folder(struct dr_queue *q, int64_t op_id)
{
    bool has = false;
    return dr_archive_has_folder(dr_queue_data_dir(q), op_id, &has, nullptr) == DR_OK && has;
}

/* The folders are listed first, so that none is newer than the list of operations. */
enum dr_code dr_registry_find_spare_folders(struct dr_queue *q, struct dr_id_set *ids,
                                            struct dr_err *err)
{
    const struct dr_repository repository = dr_registry_repository(q);
    struct dr_archive_objects folders = {};
    DR_AUTO(id_set) struct dr_id_set kept = {};
    const enum dr_code rc = dr_archive_list_folders(&repository, &folders, err);
    DR_AUTO(free) struct dr_archive_object *folder = folders.at;
    DR_TRY(rc);
    if (folders.count > 0) {
        DR_TRY(dr_queue_find_ops(q, DR_WHOLE_CLASS(DR_OPS_KEPT), &kept, err));
    }
    for (size_t i = 0; i < folders.count; i++) {
        if (!dr_id_set_has(&kept, folder[i].id)) {
            dr_id_set_add(ids, folder[i].id);
        }
    }
    return DR_OK;
}
