/* SPDX-License-Identifier: Apache-2.0 */
/* Opens an operation's job, its summary and its archive. Any thread. */
#include "engine/operation/stored.h"

#include <inttypes.h>
#include <string.h>

#include "archive/rows/rows.h"
#include "engine/archive_registry/inventory.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/parts.h"
#include "engine/operation/steer.h"
#include "engine/plan/upgrade.h"

static enum dr_code parse_stored(const char *name, const char *text, json_t **out,
                                 struct dr_err *err)
{
    const size_t bytes = text == nullptr ? 0 : strlen(text);
    return bytes == 0 ? DR_OK : dr_json_parse_upto(name, text, bytes, bytes, out, err);
}

enum dr_code dr_job_read_stored(struct dr_queue *q, int64_t op_id, json_t **out, struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    *out = nullptr;
    DR_TRY(dr_queue_texts(q, op_id, &text, nullptr, nullptr, err));
    DR_TRY(parse_stored("stored job", text, out, err));
    return *out != nullptr ? DR_OK
                           : dr_fail(err, DR_NOT_FOUND, "operation %" PRId64 " has no job", op_id);
}

enum dr_code dr_job_read_summary(struct dr_queue *q, int64_t op_id, json_t **out,
                                 struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    *out = nullptr;
    DR_TRY(dr_queue_texts(q, op_id, nullptr, &text, nullptr, err));
    DR_TRY(dr_encryption_complete(q, op_id, &text, nullptr, err));
    DR_TRY(parse_stored("stored summary", text, out, err));
    dr_plan_upgrade_summary(*out);
    return DR_OK;
}

static enum dr_code check_kept(const struct dr_op *op, struct dr_err *err)
{
    if (op->is_archive_expired) {
        return dr_fail(err, DR_REFUSED,
                       "the archive of operation %" PRId64 " has expired and is removed", op->id);
    }
    if (op->is_irreversible) {
        return dr_fail(err, DR_REFUSED,
                       "operation %" PRId64 " was irreversible, and kept no archive", op->id);
    }
    return DR_OK;
}

enum dr_code dr_archive_view_open_whole(struct dr_queue *q, const struct dr_op *op,
                                        struct dr_rows **out, struct dr_err *err)
{
    DR_AUTO(inventory) struct dr_inventory v = {};
    *out = nullptr;
    DR_TRY(check_kept(op, err));
    DR_TRY(op->has_children ? dr_op_refuse_parts(q, op, err) : DR_OK);
    DR_TRY(dr_inventory_take(q, op, &v, err));
    DR_TRY(dr_rows_open(&v.location, &v.expected, out, err));
    dr_rows_name_store(*out, op->store_url);
    return DR_OK;
}

struct opening {
    struct dr_queue *queue;
    int64_t parent_id;
    struct dr_rows *rows;
};

static enum dr_code add_part(void *arg, const struct dr_op *child, struct dr_err *err)
{
    const struct opening *o = arg;
    char title[DR_PART_TITLE_BYTES];
    DR_AUTO(inventory) struct dr_inventory v = {};
    if (child->status == DR_O_DONE && child->items_done == 0) {
        return DR_OK;
    }
    DR_TRY(check_kept(child, err));
    DR_TRY(dr_inventory_take(o->queue, child, &v, err));
    const struct dr_rows_part part = {v.location, dr_part_title(o->queue, child, title),
                                      child->target};
    return dr_rows_add_part(o->rows, &part, &v.expected, err);
}

static enum dr_code add_parts(void *arg, struct dr_rows *rows, struct dr_err *err)
{
    struct opening *o = arg;
    o->rows = rows;
    return dr_each_child(o->queue, o->parent_id, add_part, o, err);
}

enum dr_code dr_archive_view_open_parts(struct dr_queue *q, const struct dr_op *op,
                                        struct dr_rows **out, struct dr_err *err)
{
    const struct dr_archive_location whole = dr_registry_location(q, op);
    *out = nullptr;
    DR_TRY(check_kept(op, err));
    return dr_rows_open_parts(&whole, add_parts, &(struct opening){q, op->id, nullptr}, out, err);
}
