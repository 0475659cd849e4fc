/* SPDX-License-Identifier: Apache-2.0 */
/* What each format of an export provides. Its functions append to `out`, which the caller empties
 * between calls and checks for a shortage of memory. */
#ifndef DR_ARCHIVE_EXPORT_FORMAT_PRIVATE_H
#define DR_ARCHIVE_EXPORT_FORMAT_PRIVATE_H

#include "archive/export.h"

struct dr_export_format {
    const char *name; /* also the file's extension */
    const char *media_type;
    /* Starts a table. It may read `rows` first, in which the table's rows are selected; the
     * caller selects them again afterwards. DR_INPUT if the format cannot hold the table. */
    enum dr_code (*begin)(const struct dr_archived_table *table, struct dr_rows *rows,
                          const struct dr_export_options *options, void **state_out,
                          struct dr_str *out, struct dr_err *err);
    enum dr_code (*add)(void *state, const struct dr_archived_row *row, struct dr_str *out,
                        struct dr_err *err);
    enum dr_code (*end)(void *state, struct dr_str *out, struct dr_err *err);
    void (*destroy)(void *state); /* accepts NULL */
};

#endif
