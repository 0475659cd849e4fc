/* SPDX-License-Identifier: Apache-2.0 */
/* The commands on the records of erasures. */
#pragma once

#include "cli/cli_private.h"

extern const struct dr_option dr_cli_finalize_options[], dr_cli_replay_options[],
    dr_cli_settle_options[];

DR_MUST enum dr_code dr_cli_subject_list(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_subject_finalize(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_subject_tasks(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_subject_confirm(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_subject_settle(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_subject_replay(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_subject_backup(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_subject_import(struct dr_cli *c, int *exit_out, struct dr_err *err);

/* For an operation that is done. If it is an erasure that is not verified, prints the verdict and
 * then one line with the next step, also with --quiet. May change *exit_out. */
void dr_cli_conclude_erasure(struct dr_cli *c, int64_t op_id, int *exit_out);

struct dr_expiry;
/* Makes the erasures final that are due, and sends the notifications. */
DR_MUST enum dr_code dr_cli_close_erasures(struct dr_cli *c, const struct dr_expiry *expiry,
                                           struct dr_err *err);
/* Sends the notifications of erasures that have become final, unless a daemon will. */
void dr_cli_notify_final(struct dr_cli *c);
