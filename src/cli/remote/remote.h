/* SPDX-License-Identifier: Apache-2.0 */
/* Requests of the command line to a daemon's API. */
#pragma once

#include "cli/invocation/invocation.h"

/* --- remote.c --------------------------------------------------------------------------------- */
#define DR_CLI_SERVER "http://127.0.0.1:8350"

struct dr_cli_request {
    const char *method, *path;
    const json_t *body; /* or NULL */
    bool is_repeatable; /* may be sent again after a lost answer; it carries an idempotency key */
    bool is_slow;       /* the daemon reads stores or archives for it */
    /* Gets the body of a successful answer piece by piece; false ends the request. Or NULL. */
    bool (*take)(void *arg, const char *data, size_t bytes);
    void *take_arg;
};

/* Sends a request to the daemon, with the token that target.c finds, and waits out the
 * daemon's restart. *answer_out is the JSON that came, also on failure, or NULL. A failure has the
 * daemon's own code and words, and sets c->error_source and any c->refusals. DR_UNKNOWN if the
 * outcome was not seen. */
DR_MUST enum dr_code dr_cli_request(struct dr_cli *c, const struct dr_cli_request *request,
                                    json_t **answer_out, struct dr_err *err);
/* The same for the catalog's routes; *result_out is the envelope's "result". Their codes: DR_INPUT,
 * DR_REFUSED (state in the way), DR_EXISTS, DR_NOT_FOUND, DR_DENIED, DR_UNSUPPORTED (stand-alone)
 * and DR_UNREACHABLE. */
DR_MUST enum dr_code dr_cli_remote(struct dr_cli *c, const char *method, const char *path,
                                   const json_t *body, json_t **result_out, struct dr_err *err);

/* --- target.c --------------------------------------------------------------------------------- */
/* Whether tokens may cross a network without TLS, from this client or to this daemon. */
bool dr_cli_allows_plain_http(const struct dr_cli *c);
/* The first line of a file only its owner may read: a token. dr_free it. `option` is for messages.
 */
DR_MUST enum dr_code dr_cli_read_token(const char *option, const char *path, char **out,
                                       struct dr_err *err);

/* --- remote_op.c ------------------------------------------------------------------------------ */
/* Release *out in any case. */
DR_MUST enum dr_code dr_cli_fetch_op(struct dr_cli *c, int64_t op_id, json_t **out,
                                     struct dr_err *err);
/* Fills what the progress line and the exit code need. */
DR_MUST enum dr_code dr_cli_op_of_json(const json_t *j, struct dr_op *out, struct dr_err *err);

/* --- defer_interrupt.c ------------------------------------------------------------------------ */
/* Call the first before a request that may start work, and the last once its operation is known.
 * In between, a wait asks the second when a signal has come; true means that it must go on. */
void dr_cli_defer_interrupt(struct dr_cli *c);
bool dr_cli_keep_interrupt(struct dr_cli *c);
void dr_cli_release_interrupt(struct dr_cli *c);
