/* SPDX-License-Identifier: Apache-2.0 */
/* The short forms of all kinds, the commands about erasures, and the token server's purge. */
#pragma once

#include "cli/invocation/invocation.h"

/* --- short_form.c ----------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_short_form);

/* --- subject_cmd.c ---------------------------------------------------------------------------- */
extern const struct dr_command dr_cli_subject_find_command, dr_cli_subject_export_command;

/* --- erasure_cmd.c ---------------------------------------------------------------------------- */
extern const struct dr_option dr_cli_finalize_options[], dr_cli_replay_options[],
    dr_cli_settle_options[];
DR_CLI_ACTION(dr_cli_subject_list);
DR_CLI_ACTION(dr_cli_subject_finalize);
DR_CLI_ACTION(dr_cli_subject_tasks);
DR_CLI_ACTION(dr_cli_subject_confirm);
DR_CLI_ACTION(dr_cli_subject_settle);
DR_CLI_ACTION(dr_cli_subject_replay);
DR_CLI_ACTION(dr_cli_subject_backup);
DR_CLI_ACTION(dr_cli_subject_import);

/* --- tokenserver_cmd.c ------------------------------------------------------------------------ */
extern const struct dr_command dr_cli_tokenserver_command;
