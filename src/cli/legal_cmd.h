/* SPDX-License-Identifier: Apache-2.0 */
/* The commands legal-hold add, list and release. */
#ifndef DR_CLI_LEGAL_CMD_H
#define DR_CLI_LEGAL_CMD_H

#include "cli/cli_private.h"

extern const struct dr_option dr_cli_legal_add_options[];
extern const struct dr_option dr_cli_legal_list_options[];
extern const struct dr_option dr_cli_legal_release_options[];

DR_CLI_ACTION(dr_cli_legal_add);
DR_CLI_ACTION(dr_cli_legal_list);
DR_CLI_ACTION(dr_cli_legal_release);

#endif
