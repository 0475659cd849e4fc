/* SPDX-License-Identifier: Apache-2.0 */
/* The rows whose references a purge with children has reset. archive/rows/rows.h leaves them out,
 * because they were not deleted. Blocks. Any thread. */
#pragma once

#include "archive/rows/rows.h"

struct dr_references_visitor {
    /* `rows` has one table, with the key and the reset columns. Its first row lies at `first`. */
    enum dr_code (*visit)(void *arg, struct dr_rows *rows, struct dr_archived_position first,
                          struct dr_err *err);
    void *arg;
};
/* Visits each section of such rows in a segment. Skips damaged frames. */
DR_MUST enum dr_code dr_references_each(const struct dr_archive_location *location,
                                        const struct dr_archive_object *segment,
                                        struct dr_references_visitor visitor, struct dr_err *err);
