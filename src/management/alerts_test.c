/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a test alert past the outbox, and reports what each receiver has answered. Any thread. */
#include <stdio.h>

#include "base/json_build.h"
#include "engine/operation/show.h"
#include "management/health_private.h"
#include "management/webhook_formats.h"

struct test {
    const struct dr_receivers *receivers;
    struct dr_alert_sender sender;
    struct dr_alert alert;
    json_t *results;
    bool is_accepted; /* by all so far */
};

/* Nothing stays open in a chat, and Alertmanager ends a test by itself. */
static bool needs_resolution(const struct dr_receivers *receivers, enum dr_receiver receiver)
{
    return receiver == DR_RECEIVER_COMMAND || receivers->format == DR_WEBHOOK_DROVER ||
           receivers->format == DR_WEBHOOK_PAGERDUTY;
}

static json_t *describe_success(enum dr_receiver receiver, const struct dr_hook_reply *reply)
{
    if (receiver == DR_RECEIVER_COMMAND) {
        return json_string("the command ended with exit code 0");
    }
    const char *separator = reply->text[0] != '\0' ? ": " : "";
    return json_sprintf("the webhook answered %u%s%s", (unsigned)reply->status, separator,
                        reply->text);
}

/* Sends the alert in this state, and adds the result. */
static enum dr_code send_state(struct test *t, enum dr_receiver receiver, bool is_firing)
{
    struct dr_err err = {};
    struct dr_hook_reply reply = {};
    t->alert.is_firing = is_firing;
    t->alert.value = is_firing;
    DR_AUTO(json) json_t *alert = dr_alert_json(&t->sender, &t->alert, dr_wall_now());
    const struct dr_message message = {alert, t->sender.id};
    const enum dr_code rc = dr_receivers_send(t->receivers, receiver, &message, &reply, &err);
    json_t *status = reply.status != 0 ? json_integer(reply.status) : json_null();
    json_t *answer = rc == DR_OK ? describe_success(receiver, &reply) : dr_show_text_json(err.msg);
    dr_json_push(&t->results,
                 json_pack("{s:s, s:s, s:b, s:o, s:o}", "receiver", dr_receiver_name(receiver),
                           "state", dr_json_get_string(alert, "state"), "accepted", rc == DR_OK,
                           "status", status, "answer", answer));
    t->is_accepted &= rc == DR_OK;
    return rc;
}

static void test_receiver(struct test *t, enum dr_receiver receiver)
{
    const enum dr_code rc = send_state(t, receiver, true);
    /* It may also have arrived if the answer was lost or late. */
    const bool may_have_arrived = rc == DR_OK || rc == DR_UNREACHABLE || rc == DR_BUSY;
    if (may_have_arrived && needs_resolution(t->receivers, receiver)) {
        (void)send_state(t, receiver, false);
    }
}

enum dr_code dr_alerts_test(const struct dr_receivers *receivers, const char *data_dir,
                            const char *by, json_t **out, struct dr_err *err)
{
    if (receivers->webhook == nullptr && receivers->command == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "alerts are not sent anywhere; set alerts.webhook or alerts.command in the "
                       "configuration");
    }
    struct test t = {.receivers = receivers,
                     .sender = dr_alert_sender_of(data_dir),
                     .alert = {.name = DR_TEST_ALERT, .limit = 1},
                     .results = json_array(),
                     .is_accepted = true};
    (void)snprintf(t.alert.text, sizeof t.alert.text, "This is only a test, sent by %s", by);
    for (enum dr_receiver receiver = 0; receiver < DR_RECEIVER_COUNT; receiver++) {
        if (dr_receivers_have(receivers, receiver)) {
            test_receiver(&t, receiver);
        }
    }
    *out = json_pack("{s:b, s:o}", "accepted", t.is_accepted, "messages", t.results);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}
