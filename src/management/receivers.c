/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the receivers from the configuration, and sends them a message. Messages are stored in
 * drover's own format and converted only here, so no secret is ever stored. Any thread. */
#include "management/receivers.h"

#include "base/text.h"
#include "base/words.h"
#include "management/webhook_formats.h"

static const char *const format_names[] = {
    [DR_WEBHOOK_DROVER] = "drover",
    [DR_WEBHOOK_SLACK] = "slack",
    [DR_WEBHOOK_TEAMS] = "teams",
    [DR_WEBHOOK_PAGERDUTY] = "pagerduty",
    [DR_WEBHOOK_ALERTMANAGER] = "alertmanager",
};

static enum dr_code parse_format(const char *section, const char *name, enum dr_webhook_format *out,
                                 struct dr_err *err)
{
    for (size_t i = 0; i < sizeof format_names / sizeof format_names[0]; i++) {
        if (strcmp(name, format_names[i]) == 0) {
            *out = (enum dr_webhook_format)i;
            return DR_OK;
        }
    }
    return dr_fail(err, DR_INPUT,
                   "%s.format: must be drover, slack, teams, pagerduty or alertmanager", section);
}

static enum dr_code check_secret(const char *section, const char *key, const json_t *secret,
                                 struct dr_err *err)
{
    if (secret != nullptr && !dr_hook_is_secret(secret)) {
        return dr_fail(err, DR_INPUT, "%s.%s: must be a text, {env: NAME} or {file: PATH}", section,
                       key);
    }
    return DR_OK;
}

static enum dr_code check_format(const char *section, const struct dr_receivers *receivers,
                                 struct dr_err *err)
{
    const bool is_pagerduty = receivers->format == DR_WEBHOOK_PAGERDUTY;
    const bool needs_resolution = is_pagerduty || receivers->format == DR_WEBHOOK_ALERTMANAGER;
    if (needs_resolution && strcmp(section, "alerts") != 0) {
        return dr_fail(err, DR_INPUT,
                       "%s.format: %s is only for alerts, because a notification is never "
                       "resolved; move this webhook to \"alerts\"",
                       section, format_names[receivers->format]);
    }
    if (receivers->format != DR_WEBHOOK_DROVER && receivers->webhook == nullptr) {
        return dr_fail(err, DR_INPUT, "%s.format: needs the receiver's URL as %s.webhook", section,
                       section);
    }
    if (is_pagerduty && receivers->routing_key == nullptr) {
        return dr_fail(err, DR_INPUT, "%s.format: pagerduty needs %s.routing_key", section,
                       section);
    }
    if (!is_pagerduty && receivers->routing_key != nullptr) {
        return dr_fail(err, DR_INPUT, "%s.routing_key: is only for the format pagerduty", section);
    }
    return DR_OK;
}

enum dr_code dr_receivers_read(struct dr_jr *r, const char *section, struct dr_receivers *out,
                               struct dr_err *err)
{
    const char *format = format_names[DR_WEBHOOK_DROVER];
    const char *url = nullptr;
    const json_t *source = nullptr;
    if (dr_jr_string(r, "webhook", false, &url)) {
        (void)dr_jr_any(r, "webhook", false, &out->webhook);
    }
    (void)dr_jr_object(r, "webhook_from", false, &source);
    (void)dr_jr_string(r, "format", false, &format);
    if (strcmp(section, "alerts") == 0) {
        (void)dr_jr_any(r, "routing_key", false, &out->routing_key);
    }
    (void)dr_jr_object(r, "headers", false, &out->headers);
    (void)dr_jr_bool(r, "proxy_from_environment", false, &out->uses_proxy_variables);
    (void)dr_jr_string(r, "command", false, &out->command);
    DR_TRY(dr_jr_finish(r));
    if (source != nullptr && url != nullptr) {
        return dr_fail(err, DR_INPUT, "%s.webhook_from: cannot stand beside webhook", section);
    }
    if (source != nullptr) {
        out->webhook = source;
    }
    DR_TRY(parse_format(section, format, &out->format, err));
    DR_TRY(check_format(section, out, err));
    DR_TRY(check_secret(section, "webhook_from", source, err));
    DR_TRY(check_secret(section, "routing_key", out->routing_key, err));
    return dr_hook_check(section, url, out->command, err);
}

enum dr_code dr_receivers_resolve(json_t *j, const char *section, const char *config_path,
                                  struct dr_err *err)
{
    DR_TRY(dr_hook_resolve_secret(json_object_get(j, "webhook_from"), config_path, err));
    DR_TRY(dr_hook_resolve_secret(json_object_get(j, "routing_key"), config_path, err));
    return dr_hook_check_headers(section, config_path, json_object_get(j, "headers"), err);
}

bool dr_receivers_have(const struct dr_receivers *receivers, enum dr_receiver receiver)
{
    if (receiver == DR_RECEIVER_WEBHOOK) {
        return receivers->webhook != nullptr;
    }
    return receivers->command != nullptr;
}

const char *dr_receiver_name(enum dr_receiver receiver)
{
    return receiver == DR_RECEIVER_WEBHOOK ? "webhook" : "command";
}

static enum dr_code send_json(const struct dr_hook *hook, const json_t *body,
                              struct dr_hook_reply *reply_out, struct dr_err *err)
{
    DR_AUTO(secret) char *text = dr_json_text(body);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    return dr_hook_send(hook, text, reply_out, err);
}

static enum dr_code send_to_webhook(const struct dr_receivers *receivers,
                                    const struct dr_message *message,
                                    struct dr_hook_reply *reply_out, struct dr_err *err)
{
    DR_AUTO(secret) char *url = nullptr;
    DR_AUTO(secret) char *routing_key = nullptr;
    DR_TRY(dr_hook_read_secret(receivers->webhook, "the webhook", &url, err));
    if (receivers->routing_key != nullptr) {
        DR_TRY(dr_hook_read_secret(receivers->routing_key, "the routing_key", &routing_key, err));
    }
    const struct dr_hook hook = {.webhook = url,
                                 .headers = receivers->headers,
                                 .body_secret = routing_key,
                                 .timeout_ms = DR_HOOK_MS,
                                 .uses_proxy_variables = receivers->uses_proxy_variables};
    DR_AUTO(json)
    json_t *body = dr_webhook_body(receivers->format, message, routing_key, dr_wall_now());
    return send_json(&hook, body, reply_out, err);
}

enum dr_code dr_receivers_send(const struct dr_receivers *receivers, enum dr_receiver receiver,
                               const struct dr_message *message, struct dr_hook_reply *reply_out,
                               struct dr_err *err)
{
    if (receiver == DR_RECEIVER_WEBHOOK) {
        return send_to_webhook(receivers, message, reply_out, err);
    }
    const struct dr_hook hook = {.command = receivers->command, .timeout_ms = DR_HOOK_MS};
    return send_json(&hook, message->json, reply_out, err);
}
