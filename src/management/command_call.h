/* SPDX-License-Identifier: Apache-2.0 */
/* A command that a client has sent to a daemon. The API receives it and the command line runs it,
 * and neither folder includes the other. It belongs to the connection's thread. */
#pragma once

#include "engine/job/job.h"
#include "management/serve.h"

/* Up to ADMIN each role includes those before it. ROWS and HOLDS are given in addition. */
enum dr_api_role {
    DR_ROLE_NONE,
    DR_ROLE_READ,
    DR_ROLE_OPERATE,
    DR_ROLE_ADMIN,
    DR_ROLE_ROWS,
    DR_ROLE_HOLDS
};

struct dr_call; /* the API's */

struct dr_command_call {
    const struct dr_serve *serve;
    const json_t *body; /* of POST /commands */
    const char *who;
    const char *idempotency_key;        /* or NULL */
    enum dr_error_source *error_source; /* of a failure */
    json_t **refusals;                  /* the same; the API releases them */
    struct dr_call *call;               /* for the functions below */
    /* These three are DR_DENIED if the sender lacks a role. `what` names the action. */
    enum dr_code (*need)(const struct dr_call *c, enum dr_api_role role, const char *what,
                         struct dr_err *err);
    enum dr_code (*may_plan)(struct dr_call *c, const struct dr_prepared *p, struct dr_err *err);
    enum dr_code (*may_approve)(struct dr_call *c, const struct dr_op *op, struct dr_err *err);
    /* Takes one of the few places for heavy requests, until the call ends; else DR_BUSY. */
    enum dr_code (*take_turn)(struct dr_call *c, struct dr_err *err);
    /* Records that rows are about to be sent. If this fails, they must not be. */
    enum dr_code (*audit)(struct dr_call *c, int64_t op_id, char *line, struct dr_err *err);
};
