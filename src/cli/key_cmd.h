/* SPDX-License-Identifier: Apache-2.0 */
/* The commands about keys, and the keyring of an invocation. Main thread. */
#pragma once

#include "cli/cli_private.h"

/* Sets the process's keyring from --key-file, $DROVER_KEY_FILE, the configuration, or else what
 * `key create` has noted in the data folder. Reads no key. */
DR_MUST enum dr_code dr_cli_keyring_init(struct dr_cli *c, struct dr_err *err);
void dr_cli_keyring_fini(void);

DR_MUST enum dr_code dr_cli_key_create(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_key_show(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_key_list(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_key_rotate(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_key_reseal(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_archive_conflicts(struct dr_cli *c, int *exit_out, struct dr_err *err);
