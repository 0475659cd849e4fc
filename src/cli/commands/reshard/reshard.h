/* SPDX-License-Identifier: Apache-2.0 */
/* The commands about sharded tables and collections that are not short forms of a kind. */
#pragma once

#include "cli/invocation/invocation.h"

/* --- table_cmd.c ------------------------------------------------------------------------------ */
DR_CLI_ACTION(dr_cli_table_status);
DR_CLI_ACTION(dr_cli_table_route);

/* --- collection_cmd.c ------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_collection_list);
DR_CLI_ACTION(dr_cli_collection_create);
DR_CLI_ACTION(dr_cli_collection_show);
DR_CLI_ACTION(dr_cli_collection_delete);
DR_CLI_ACTION(dr_cli_collection_promote);
DR_CLI_ACTION(dr_cli_collection_route);
DR_CLI_ACTION(dr_cli_collection_keys);
