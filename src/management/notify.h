/* SPDX-License-Identifier: Apache-2.0 */
/* Notifications: tells a webhook or a program when an operation ends, is blocked or waits for a
 * person. One thread of the process that owns the data folder. Delivery is at least once and in
 * order; what is still to be sent is kept in DIR/notifications.json. */
#pragma once

#include "engine/queue/queue.h"
#include "obs/log.h"

struct dr_notifier;

/* Checks the "notify" section of the configuration, if it has one. */
DR_MUST enum dr_code dr_notifier_check(const json_t *config, struct dr_err *err);
/* NULL when no hook is configured, or after logging why it cannot start. Keeps its arguments. */
struct dr_notifier *dr_notifier_start(struct dr_queue *q, const json_t *config, struct dr_log *log);
/* Tries once more to send what is due, then ends. Accepts NULL. */
void dr_notifier_stop(struct dr_notifier *n);
