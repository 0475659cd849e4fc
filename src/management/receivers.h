/* SPDX-License-Identifier: Apache-2.0 */
/* The webhook and the command of "alerts" or "notify", and how one message reaches them. Any
 * thread. */
#pragma once

#include "engine/outside/hook.h"

enum dr_receiver { DR_RECEIVER_WEBHOOK, DR_RECEIVER_COMMAND, DR_RECEIVER_COUNT };
enum dr_webhook_format {
    DR_WEBHOOK_DROVER,
    DR_WEBHOOK_SLACK,
    DR_WEBHOOK_TEAMS,
    DR_WEBHOOK_PAGERDUTY,
    DR_WEBHOOK_ALERTMANAGER,
};

/* Borrows from the configuration. What is not configured is NULL. */
struct dr_receivers {
    const json_t *webhook, *routing_key; /* secrets, as in hook.h */
    const json_t *headers;
    bool uses_proxy_variables;
    enum dr_webhook_format format; /* the command always gets drover's own */
    const char *command;
};

/* Reads their keys, which are the last ones of the `section`. */
DR_MUST enum dr_code dr_receivers_read(struct dr_jr *r, const char *section,
                                       struct dr_receivers *out, struct dr_err *err);
/* Checks the headers of the section `j`, which may be NULL, and makes the names of its secrets'
 * files start at the folder of `config_path`. */
DR_MUST enum dr_code dr_receivers_resolve(json_t *j, const char *section, const char *config_path,
                                          struct dr_err *err);
bool dr_receivers_have(const struct dr_receivers *receivers, enum dr_receiver receiver);
const char *dr_receiver_name(enum dr_receiver receiver); /* its key: "webhook" or "command" */

struct dr_message {
    const json_t *json; /* an alert or a notification, in drover's own format */
    const char *source; /* of an alert: tells it from the same alert of others */
};
/* Blocks for up to ten seconds. `reply_out` is as in dr_hook_send. */
DR_MUST enum dr_code dr_receivers_send(const struct dr_receivers *receivers,
                                       enum dr_receiver receiver, const struct dr_message *message,
                                       struct dr_hook_reply *reply_out, struct dr_err *err);
