/* SPDX-License-Identifier: Apache-2.0 */
/* What an export reads, and which files it writes. */
#pragma once

#include "archive/export/export.h"
#include "cli/commands/get_back/look_private.h"
#include "cli/invocation/invocation.h"
#include "cli/state/history.h"

/* ARCHIVE: {"id", "tables": [{"index", "table", "name", "group", "action"}], "companions", "empty",
 * "day", "operation"}. Tables of the same group can share a file. The day and the operation are for
 * the names of files, and are empty unless `needs_names`. Release *out in any case. */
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

/* Warns if a rollback or a restore has put back rows of the operation. */
void dr_cli_export_warn_of_returns(struct dr_cli *c, const struct dr_op *op,
                                   const struct dr_export_options *options);
/* See dr_rows_action. All tables of an ARCHIVE have the same. */
const char *dr_cli_export_action(const json_t *archive);

struct dr_export_layout {
    /* A file for each operation, in a folder for each table and day; otherwise one for each group.
     */
    bool is_by_day;
    bool sets_changes_apart; /* masked and updated rows go into subfolders of their own */
};
/* [{"path", "table", "action", "parts": [{"id", "index", "table"}]} or {"path", "text"}], with
 * relative paths. DR_UNREACHABLE if a daemon has sent a name that leaves the folder. Release *out
 * in any case. */
DR_MUST enum dr_code dr_cli_export_lay_out(const json_t *archives, const char *format,
                                           struct dr_export_layout layout, json_t **out,
                                           struct dr_err *err);
