/* SPDX-License-Identifier: Apache-2.0 */
/* The commands legal-hold add, list and release. */
#pragma once

#include "cli/cli_private.h"

const struct dr_option *dr_cli_legal_add_options(void); /* call it before any thread starts */
extern const struct dr_option dr_cli_legal_list_options[];
extern const struct dr_option dr_cli_legal_release_options[];

DR_MUST enum dr_code dr_cli_legal_add(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_legal_list(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_legal_release(struct dr_cli *c, int *exit_out, struct dr_err *err);
