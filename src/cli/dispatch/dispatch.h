/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the command that a command line names, and sends it to a daemon if it is to run there. */
#pragma once

#include "cli/invocation/invocation.h"

/* --- read_command.c --------------------------------------------------------------------------- */
/* Parses argv[1..] into *args, which is c->args, and finds the command. */
DR_MUST enum dr_code dr_cli_read_command(struct dr_cli *c, int argc, const char *const *argv,
                                         const struct dr_option *global, struct dr_args *args,
                                         struct dr_err *err);

/* --- shorthand.c ------------------------------------------------------------------------------ */
/* Rewrites *a, which is c->args. */
DR_MUST enum dr_code dr_cli_read_shorthand(struct dr_cli *c, struct dr_args *a, struct dr_err *err);

/* --- last.c ----------------------------------------------------------------------------------- */
/* After dr_cli_read_shorthand: asks the queue or the daemon for the number of "last". */
DR_MUST enum dr_code dr_cli_find_last(struct dr_cli *c, struct dr_err *err);

/* --- reach.c ---------------------------------------------------------------------------------- */
/* Why this call cannot go to a daemon, or NULL. */
const char *dr_reach_why_local(const struct dr_cli *c);
/* DR_DENIED unless the client has the roles for the command and for each of its options. */
DR_MUST enum dr_code dr_reach_check_roles(struct dr_cli *c, struct dr_args *args,
                                          struct dr_err *err);
/* Sets c->server from --server or $DROVER_SERVER. */
DR_MUST enum dr_code dr_cli_choose_server(struct dr_cli *c, struct dr_err *err);

/* --- forward.c -------------------------------------------------------------------------------- */
/* Has the daemon run this command, to its end. *is_moving_out (may be NULL) is for watch. */
DR_MUST enum dr_code dr_cli_forward(struct dr_cli *c, bool *is_moving_out, int *exit_out,
                                    struct dr_err *err);
/* The body of POST /commands for this command. */
DR_MUST enum dr_code dr_cli_call_body(const struct dr_cli *c, json_t **out, struct dr_err *err);
/* One POST /commands: prints its output and writes its report. Release *output_out in any case. */
DR_MUST enum dr_code dr_cli_call(struct dr_cli *c, const json_t *body, json_t **output_out,
                                 int *exit_out, struct dr_err *err);
/* The same for an operation that has reached a `stage`: "stored" or "ended". */
DR_MUST enum dr_code dr_cli_call_about(struct dr_cli *c, json_t *body, const char *stage,
                                       int64_t op_id, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_answer_question(struct dr_cli *c, const json_t *output,
                                            struct dr_err *err);
