/* SPDX-License-Identifier: Apache-2.0 */
/* The command archive import. Main thread. */
#pragma once

#include "cli/cli_private.h"

DR_MUST enum dr_code dr_cli_archive_import(struct dr_cli *c, int *exit_out, struct dr_err *err);
