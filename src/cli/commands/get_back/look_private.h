/* SPDX-License-Identifier: Apache-2.0 */
/* What the commands that read an archive's rows share. Main thread. */
#pragma once

#include "archive/transfer/bare.h"
#include "cli/invocation/invocation.h"
#include "engine/archive_view/view.h"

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
