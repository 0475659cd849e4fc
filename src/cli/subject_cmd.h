/* SPDX-License-Identifier: Apache-2.0 */
/* drover subject find and subject export. */
#pragma once

#include "cli/commands.h"

extern const struct dr_command dr_cli_subject_find_command, dr_cli_subject_export_command;
