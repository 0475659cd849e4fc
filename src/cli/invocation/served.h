/* SPDX-License-Identifier: Apache-2.0 */
/* The daemon's side of --server: it runs the same action as a local command, on its own queue and
 * catalog. A call never waits. Where a local command would ask, follow an operation or write a
 * report, it leaves that to the client, which calls again.
 *
 *     client                          daemon
 *     arguments ------------------->  runs the action up to its question
 *     asks; arguments, confirmed -->  runs it again, up to the work
 *     polls the operation
 *     arguments, ended ------------>  prints the ending, and gives exit code and report */
#pragma once

#include "cli/invocation/invocation.h"
#include "management/command_call.h"

struct dr_served {
    const struct dr_command_call *call;
    bool has_terminal;     /* the client has */
    const char *confirmed; /* what its user has typed, or NULL */
    struct dr_str out, messages;
    json_t *question, *report, *export; /* or NULL */
    int64_t follow_id;                  /* the operation that the client is to follow, or 0 */
    bool is_moving;                     /* watch: there is more to come */
};

/* --- client_call.c ---------------------------------------------------------------------------- */
/* dr_cli_confirm for a client. DR_REFUSED until the client has sent the target. */
DR_MUST enum dr_code dr_served_confirm(struct dr_served *s, json_t *question, struct dr_err *err);
/* These three pass for a local command. */
DR_MUST enum dr_code dr_cli_need(struct dr_cli *c, enum dr_api_role role, const char *what,
                                 struct dr_err *err);
/* Records that a client gets rows of operation `op_id` (or 0), before it does. */
DR_MUST enum dr_code dr_cli_audit_rows(struct dr_cli *c, int64_t op_id, struct dr_err *err);
/* The same for a search, and for each operation among its results. */
DR_MUST enum dr_code dr_cli_audit_search(struct dr_cli *c, const json_t *found, struct dr_err *err);
