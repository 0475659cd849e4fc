/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the parts of big values (store/parts.h) in the step's segment. A part is a frame of one
 * item without a key, and its number is the frame's. Runs on the step's thread. */
#include <inttypes.h>
#include <string.h>

#include "archive/writer/writer.h"
#include "base/fault.h"
#include "engine/step/step_private.h"

static const char part_schema[] = "{\"encoding\":\"part\"}";

bool dr_step_is_part(const struct dr_archive_reader *reader)
{
    const char *schema = dr_archive_schema(reader);
    return schema != nullptr && strcmp(schema, part_schema) == 0;
}

/* The frame erases nothing by itself, and the note keeps it out of every count. */
static enum dr_code put_part(void *arg, const void *data, size_t bytes, uint64_t *number_out,
                             struct dr_err *err)
{
    struct dr_step_run *run = arg;
    const struct dr_archive_item item = {.key = "", .value = data, .value_len = (uint32_t)bytes};
    DR_TRY(run->env->still_mine(run->env->arg, err));
    *number_out = dr_archive_frames(run->writer);
    DR_TRY(dr_archive_put(run->writer, part_schema, &item, 1, err));
    run->lease->checkpoint.archive_frames = dr_archive_frames(run->writer);
    run->lease->checkpoint.archive_bytes = dr_archive_length(run->writer);
    dr_archive_note_all(run->writer, *number_out, DR_ARCHIVE_CERTAIN, DR_ARCHIVE_STAYED);
    return dr_fault_pass("erase.part", err);
}

static enum dr_code get_part(void *arg, uint64_t number, const void **data_out, size_t *bytes_out,
                             struct dr_err *err)
{
    const struct dr_step_run *run = arg;
    const struct dr_archive_item *item = nullptr;
    uint64_t count = 0;
    DR_TRY(run->env->still_mine(run->env->arg, err));
    if (number < dr_archive_frame_count(run->reader)) {
        DR_TRY(dr_archive_read(run->reader, number, &item, &count, err));
    }
    if (count != 1 || !dr_step_is_part(run->reader)) {
        return dr_fail(err, DR_CORRUPT, "frame %" PRIu64 " is not a part of a big value", number);
    }
    *data_out = item->value;
    *bytes_out = item->value_len;
    return DR_OK;
}

void dr_step_offer_parts(struct dr_step_run *run)
{
    run->parts = (struct dr_parts){.put = run->writer != nullptr ? put_part : nullptr,
                                   .get = run->reader != nullptr ? get_part : nullptr,
                                   .arg = run};
    run->spec.range.parts = &run->parts;
}
