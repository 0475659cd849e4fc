/* SPDX-License-Identifier: Apache-2.0 */
/* Opens an operation's job, its summary and its archive. Any thread. */
#include "engine/operation/stored.h"

#include <inttypes.h>
#include <string.h>

#include "archive/rows/rows.h"
#include "engine/archive_registry/inventory.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/steer.h"

static enum dr_code parse_stored(const char *name, const char *text, json_t **out,
                                 struct dr_err *err)
{
    const size_t bytes = text == NULL ? 0 : strlen(text);
    return bytes == 0 ? DR_OK : dr_json_parse_upto(name, text, bytes, bytes, out, err);
}

enum dr_code dr_job_read_stored(struct dr_queue *q, int64_t op_id, json_t **out, struct dr_err *err)
{
    DR_AUTO(free) char *text = NULL;
    *out = NULL;
    DR_TRY(dr_queue_texts(q, op_id, &text, NULL, NULL, err));
    DR_TRY(parse_stored("stored job", text, out, err));
    return *out != NULL ? DR_OK
                        : dr_fail(err, DR_NOT_FOUND, "operation %" PRId64 " has no job", op_id);
}

enum dr_code dr_job_read_summary(struct dr_queue *q, int64_t op_id, json_t **out,
                                 struct dr_err *err)
{
    DR_AUTO(free) char *text = NULL;
    *out = NULL;
    DR_TRY(dr_queue_texts(q, op_id, NULL, &text, NULL, err));
    DR_TRY(dr_encryption_complete(q, op_id, &text, NULL, err));
    return parse_stored("stored summary", text, out, err);
}

enum dr_code dr_archive_view_open_whole(struct dr_queue *q, const struct dr_op *op,
                                        struct dr_rows **out, struct dr_err *err)
{
    DR_AUTO(inventory) struct dr_inventory v = {0};
    *out = NULL;
    if (op->is_archive_expired) {
        return dr_fail(err, DR_REFUSED,
                       "the archive of operation %" PRId64 " has expired and is removed", op->id);
    }
    if (op->is_irreversible) {
        return dr_fail(err, DR_REFUSED,
                       "operation %" PRId64 " was irreversible, and kept no archive", op->id);
    }
    DR_TRY(op->has_children ? dr_op_refuse_parts(q, op, err) : DR_OK);
    DR_TRY(dr_inventory_take(q, op, &v, err));
    DR_TRY(dr_rows_open(&v.location, &v.expected, out, err));
    dr_rows_name_store(*out, op->store_url);
    return DR_OK;
}
