/* SPDX-License-Identifier: Apache-2.0 */
/* Changes the recorded place of an archive: into a bucket, and out of it when it expires.
 * Any thread. */
#include "archive/remote/remote.h"
#include "archive/transfer/copy.h"
#include "engine/archive_registry/registry.h"
#include "engine/queue/archives.h"

enum dr_code dr_registry_upload(struct dr_queue *q, const struct dr_op *op, const char *url,
                                struct dr_err *err)
{
    const struct dr_archive_location from = dr_registry_location(q, op);
    if (dr_remote_is_repository(&from.repository) || op->is_archive_expired) {
        return DR_OK;
    }
    const struct dr_repository to = dr_remote_repository(url, &from);
    DR_TRY(dr_archive_upload(&from, &to, err));
    return dr_queue_set_archive_url(q, op->id, url, err);
}

enum dr_code registry_leave_bucket(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    struct dr_archive_location local = dr_registry_location(q, op);
    if (!dr_remote_is_repository(&local.repository)) {
        return DR_OK;
    }
    const struct dr_repository bucket = local.repository;
    local.repository = dr_registry_repository(q);
    DR_TRY(dr_archive_remove(&local, nullptr, err));
    DR_TRY(dr_remote_remove_hidden(&bucket, err));
    return dr_queue_set_archive_url(q, op->id, "", err);
}
