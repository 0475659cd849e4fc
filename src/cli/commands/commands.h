/* SPDX-License-Identifier: Apache-2.0 */
/* Fills the table of commands, and has the commands about the program itself. */
#pragma once

#include "cli/invocation/invocation.h"

/* --- commands.c ------------------------------------------------------------------------------- */
/* Call it after registering the kinds, and before anything reads the table. It may be repeated. */
void dr_commands_register(void);

/* --- help_cmd.c ------------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_help);
DR_CLI_ACTION(dr_cli_manual);
DR_CLI_ACTION(dr_cli_completion);
DR_CLI_ACTION(dr_cli_version);
