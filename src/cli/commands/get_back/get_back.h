/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that roll back, and those about archives and their keys. */
#pragma once

#include "cli/invocation/invocation.h"

/* The options that choose rows of an archive. */
/* clang-format off */
#define DR_OPTIONS_LOOK \
    {"table", "NAME", "only this table or collection", .type = DR_OPT_TEXT}, \
    {"filter", "JSON", "only rows that match, such as {\"status\": \"closed\"}", \
     .type = DR_OPT_TEXT}, \
    {"key", "KEY", "only the row with this key; may be repeated", DR_OPT_TEXT, .is_many = true}
/* clang-format on */

/* --- rollback_cmd.c --------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_stop_now);
DR_CLI_ACTION(dr_cli_rollback);
/* Prints how a rollback has ended. */
DR_MUST enum dr_code dr_cli_conclude_rollback(struct dr_cli *c, int64_t op_id, int *exit_out,
                                              struct dr_err *err);

/* --- rollbacks_cmd.c -------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_rollbacks);

/* --- conflicts_cmd.c -------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_archive_conflicts);

/* --- archive_cmd.c ---------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_archive_list);
DR_CLI_ACTION(dr_cli_archive_verify);
DR_CLI_ACTION(dr_cli_archive_expire);

/* --- look_cmd.c ------------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_archive_show);
DR_CLI_ACTION(dr_cli_archive_find);

/* --- export_cmd.c ----------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_archive_export);

/* --- import_cmd.c ----------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_archive_import);

/* --- key_cmd.c -------------------------------------------------------------------------------- */
/* Sets the process's keyring from --key-file, $DROVER_KEY_FILE, the configuration, or else what
 * `key create` has noted in the data folder. Reads no key. */
DR_MUST enum dr_code dr_cli_keyring_init(struct dr_cli *c, struct dr_err *err);
void dr_cli_keyring_fini(void);
DR_CLI_ACTION(dr_cli_key_create);
DR_CLI_ACTION(dr_cli_key_show);
DR_CLI_ACTION(dr_cli_key_list);
DR_CLI_ACTION(dr_cli_key_rotate);
DR_CLI_ACTION(dr_cli_key_reseal);

/* --- tier_cmd.c ------------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_tier);
extern const struct dr_option dr_cli_tier_options[];
