/* SPDX-License-Identifier: Apache-2.0 */
/* What the commands that read an archive's rows share. Main thread. */
#pragma once

#include "archive/transfer/bare.h"
#include "cli/served.h"
#include "engine/archive_view/view.h"

/* clang-format off */
#define DR_OPTIONS_LOOK \
    {"table", "NAME", "only this table or collection", .type = DR_OPT_TEXT}, \
    {"filter", "JSON", "only rows that match, such as {\"status\": \"closed\"}", \
     .type = DR_OPT_TEXT}, \
    {"key", "KEY", "only the row with this key; may be repeated", DR_OPT_TEXT, .is_many = true}
/* clang-format on */

struct dr_cli_rows { /* zeroed it is closed */
    struct dr_rows *rows;
    struct dr_archive_view look; /* from DR_OPTIONS_LOOK */
    json_t *about;               /* see dr_archive_view_about */
    struct dr_bare_archives bare;
    const char **key;
};
/* Reads only the options. Close *out in any case. */
void dr_cli_read_look(const struct dr_cli *c, struct dr_cli_rows *out);
/* Reads the options, and opens the archive that the first word names: an operation, or a folder.
 * Creates nothing. Close *out in any case. */
DR_MUST enum dr_code dr_cli_open_rows(struct dr_cli *c, struct dr_cli_rows *out,
                                      struct dr_err *err);
void dr_cli_close_rows(struct dr_cli_rows *r);
/* Takes a list of dr_archive_view_gaps, and prints it on standard error. DR_CORRUPT if it has
 * damage. */
DR_MUST enum dr_code dr_cli_report_gaps(json_t *gaps, struct dr_err *err);

/* rows_print.c; they append for a terminal. `tables` describes the rows, which have cells. */
void dr_cli_print_rows(const json_t *tables, const json_t *rows, struct dr_str *out);
void dr_cli_print_row(const json_t *row, struct dr_str *out); /* that has its "columns" */
void dr_cli_print_table(const json_t *table, struct dr_str *out);
void dr_cli_add_visible(const json_t *text, struct dr_str *out); /* nothing unless it is a string */
