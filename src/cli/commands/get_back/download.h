/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches one file of an export from a daemon. Main thread. */
#pragma once

#include "archive/export/export.h"
#include "cli/invocation/invocation.h"
#include "engine/archive_view/view.h"

struct dr_download {
    int64_t op_id; /* 0: that of the first word */
    const struct dr_archive_view *look;
    const struct dr_export_options *options;
    enum dr_code (*write)(void *arg, const char *data, size_t bytes, struct dr_err *err);
    void *arg;
};

/* Exports from the operation that the command names. *summary_out has "rows", "warnings", "gaps"
 * and "missing_key"; it is NULL unless the whole file has come. */
DR_MUST enum dr_code dr_cli_download(struct dr_cli *c, const struct dr_download *download,
                                     json_t **summary_out, struct dr_err *err);
