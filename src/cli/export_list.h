/* SPDX-License-Identifier: Apache-2.0 */
/* What an export reads, and which files it writes. */
#pragma once

#include "archive/export/export.h"
#include "cli/history.h"
#include "cli/look_cmd.h"

/* ARCHIVE: {"id", "tables": [{"index", "table", "name", "group"}], "companions", "empty", "day",
 * "operation"}. Tables of the same group can share a file. The day and the operation are for the
 * names of files, and are empty unless `needs_names`. Release *out in any case. */
DR_MUST enum dr_code dr_cli_export_describe(struct dr_rows *rows, const struct dr_rows_query *query,
                                            const struct dr_export_options *options,
                                            bool needs_names, json_t **out, struct dr_err *err);
/* Opens an operation's archive for one of several. Close *out in any case. */
DR_MUST enum dr_code dr_cli_export_open(struct dr_cli *c, int64_t op_id, struct dr_cli_rows *out,
                                        struct dr_err *err);
/* [ARCHIVE] of the chosen operations, oldest first. Warns of those that it leaves out. Release *out
 * in any case. */
DR_MUST enum dr_code dr_cli_export_choose(struct dr_cli *c, const struct dr_op_filter *filter,
                                          const struct dr_export_options *options, json_t **out,
                                          struct dr_err *err);

enum dr_export_layout {
    DR_EXPORT_BY_TABLE, /* a file for each group */
    DR_EXPORT_BY_DAY,   /* a file for each operation, in a folder for each table and day */
};
/* [{"path", "table", "parts": [{"id", "index", "table"}]} or {"path", "text"}], with relative
 * paths. DR_UNREACHABLE if a daemon has sent a name that leaves the folder. Release *out in any
 * case. */
DR_MUST enum dr_code dr_cli_export_lay_out(const json_t *archives, const char *format,
                                           enum dr_export_layout layout, json_t **out,
                                           struct dr_err *err);
