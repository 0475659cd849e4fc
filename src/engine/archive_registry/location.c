/* SPDX-License-Identifier: Apache-2.0 */
/* Says where the archives of a queue's operations are. Any thread. */
#include "engine/archive_registry/registry.h"

#include "archive/remote/remote.h"
#include "base/str.h"

struct dr_repository dr_registry_repository(const struct dr_queue *q)
{
    return dr_repository_folder(dr_queue_data_dir(q));
}

static struct dr_archive_location make_location(const struct dr_queue *q, int64_t op_id,
                                                const char *uid, const struct dr_origin *origin,
                                                int64_t step_id)
{
    struct dr_archive_location location = {.repository = dr_registry_repository(q),
                                           .op_id = op_id,
                                           .step_id = step_id,
                                           .written_op_id = origin->op_id,
                                           .step_shift = origin->step_shift};
    dr_copy_text(location.installation, sizeof location.installation,
                 origin->installation[0] != '\0' ? origin->installation : dr_queue_installation(q));
    dr_copy_text(location.op_uid, sizeof location.op_uid, uid);
    if (origin->archive_url[0] != '\0') {
        location.repository = dr_remote_repository(origin->archive_url, &location);
    }
    return location;
}

struct dr_archive_location dr_registry_location(const struct dr_queue *q, const struct dr_op *op)
{
    return make_location(q, op->id, op->uid, &op->origin, 0);
}

struct dr_archive_location dr_registry_step_location(const struct dr_queue *q,
                                                     const struct dr_lease *l)
{
    return make_location(q, l->op_id, l->op_uid, &l->origin, l->step_id);
}
