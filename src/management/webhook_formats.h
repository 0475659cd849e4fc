/* SPDX-License-Identifier: Apache-2.0 */
/* Converts an alert or a notification to the body that a receiver expects. Pure. */
#pragma once

#include "base/clock.h"
#include "management/receivers.h"

#define DR_TEST_ALERT "test" /* its name */

/* A new reference, or NULL if `routing_key` is not UTF-8. Only PagerDuty needs that key. */
json_t *dr_webhook_body(enum dr_webhook_format format, const struct dr_message *message,
                        const char *routing_key, dr_wall_ms now);
