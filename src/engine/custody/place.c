/* SPDX-License-Identifier: Apache-2.0 */
/* Says where the archives of a queue's operations are. Any thread. */
#include "engine/custody/custody.h"

#include "archive/remote/remote.h"
#include "base/str.h"

struct dr_repository dr_custody_repository(const struct dr_queue *q)
{
    return dr_repository_folder(dr_queue_data_dir(q));
}

static struct dr_archive_location make_place(const struct dr_queue *q, int64_t op_id,
                                             const char *uid, const struct dr_origin *origin,
                                             int64_t step_id)
{
    struct dr_archive_location place = {.repository = dr_custody_repository(q),
                                        .op_id = op_id,
                                        .step_id = step_id,
                                        .written_op_id = origin->op_id,
                                        .step_shift = origin->step_shift};
    dr_copy_text(place.installation, sizeof place.installation,
                 origin->installation[0] != '\0' ? origin->installation : dr_queue_installation(q));
    dr_copy_text(place.op_uid, sizeof place.op_uid, uid);
    if (origin->archive_url[0] != '\0') {
        place.repository = dr_remote_repository(origin->archive_url, &place);
    }
    return place;
}

struct dr_archive_location dr_custody_place(const struct dr_queue *q, const struct dr_op *op)
{
    return make_place(q, op->id, op->uid, &op->origin, 0);
}

struct dr_archive_location dr_custody_step_place(const struct dr_queue *q, const struct dr_lease *l)
{
    return make_place(q, l->op_id, l->op_uid, &l->origin, l->step_id);
}
