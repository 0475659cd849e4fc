/* SPDX-License-Identifier: Apache-2.0 */
/* The bodies for Slack, Teams, PagerDuty and Alertmanager. A message's text has words that users
 * wrote, so it goes only into fields that the receiver does not interpret. Pure. */
#include "management/webhook_formats.h"

#include "base/json_build.h"
#include "base/unicode.h"
#include "management/health_private.h"

/* Receivers count characters, so the same number of bytes always fits. */
/* Slack's limit; keeps a card below the 28 KB of Teams too */
constexpr size_t CHAT_TEXT_BYTES = 3000;
constexpr size_t CHAT_FOOTER_BYTES = 500;
constexpr size_t PAGERDUTY_SUMMARY_BYTES = 1024;

/* Alertmanager resolves an alert at its endsAt. A firing one lasts until the next check, even that
 * of a weekly cron line. A test ends by itself, because Alertmanager does not pass on an alert that
 * is resolved within its group_wait. */
static const dr_wall_ms firing_ms = 8LL * 24 * 60 * 60 * 1000;
static const dr_wall_ms test_ms = 5LL * 60 * 1000;
/* An endsAt that is still ahead on Alertmanager's clock would not replace the later one. */
static const dr_wall_ms clock_skew_ms = 60LL * 1000;

static bool is_resolved(const json_t *message)
{
    return dr_json_has_text(message, "state", "resolved");
}

/* --- texts --- */

/* Slack's mentions and links are written in angle brackets. */
static void add_for_slack(struct dr_str *out, char c)
{
    if (c == '&') {
        dr_str_add(out, "&amp;");
    } else if (c == '<') {
        dr_str_add(out, "&lt;");
    } else if (c == '>') {
        dr_str_add(out, "&gt;");
    } else {
        dr_str_addc(out, c);
    }
}

/* Passes each byte of `text` through `add`. A result above `bytes_max` is cut between characters
 * and escapes, and ends in an ellipsis. */
static json_t *fit(const char *text, size_t bytes_max, void (*add)(struct dr_str *out, char c))
{
    static const char ellipsis[] = "...";
    DR_AUTO(str) struct dr_str out = {};
    size_t kept = 0;
    for (const char *at = text; *at != '\0' && out.len <= bytes_max; at++) {
        add(&out, *at);
        if (out.len + strlen(ellipsis) <= bytes_max) {
            kept = out.len;
        }
    }
    if (out.len <= bytes_max) {
        return json_string(dr_str_text(&out));
    }
    return json_sprintf("%.*s%s", (int)dr_unicode_valid_bytes(out.data, kept), out.data, ellipsis);
}

/* Has only drover's own words. Release it with dr_free. */
static char *title_of(const json_t *message)
{
    const char *alert = dr_json_get_text(message, "alert");
    if (alert == nullptr) {
        return dr_asprintf("drover: %s", dr_json_get_string(message, "event"));
    }
    return dr_asprintf("drover: %s is %s", alert, dr_json_get_string(message, "state"));
}

static char *footer_of(const json_t *message)
{
    return dr_asprintf("%s, %s, %s", dr_json_get_string(message, "at"),
                       dr_json_get_string(message, "host"), dr_json_get_string(message, "data"));
}

/* --- Slack --- */

static json_t *slack_text(const char *text, size_t bytes_max)
{
    return json_pack("{s:s, s:o, s:b}", "type", "plain_text", "text",
                     fit(text, bytes_max, add_for_slack), "emoji", false);
}

/* Slack reads the outer "text", which a phone shows, as markup. */
static json_t *slack_body(const json_t *message)
{
    DR_AUTO(free) char *title = title_of(message);
    DR_AUTO(free) char *footer = footer_of(message);
    const char *text = dr_json_get_string(message, "text");
    json_t *blocks = json_array();
    dr_json_push(&blocks, json_pack("{s:s, s:{s:s, s:s}}", "type", "header", "text", "type",
                                    "plain_text", "text", title));
    dr_json_push(&blocks, json_pack("{s:s, s:o}", "type", "section", "text",
                                    slack_text(text, CHAT_TEXT_BYTES)));
    dr_json_push(&blocks, json_pack("{s:s, s:[o]}", "type", "context", "elements",
                                    slack_text(footer, CHAT_FOOTER_BYTES)));
    return json_pack("{s:s, s:o, s:b, s:b}", "text", title, "blocks", blocks, "unfurl_links", false,
                     "unfurl_media", false);
}

/* --- Teams --- */

/* A TextBlock would be read as Markdown, but a TextRun is not. Takes `style`. */
static json_t *teams_paragraph(const char *text, size_t bytes_max, json_t *style)
{
    dr_json_put(&style, "type", json_string("TextRun"));
    dr_json_put(&style, "text", fit(text, bytes_max, dr_str_addc));
    return json_pack("{s:s, s:[o]}", "type", "RichTextBlock", "inlines", style);
}

static const char *teams_colour(const json_t *message)
{
    if (dr_json_has_text(message, "state", "firing")) {
        return "attention";
    }
    return is_resolved(message) ? "good" : "default";
}

static json_t *teams_body(const json_t *message)
{
    DR_AUTO(free) char *title = title_of(message);
    DR_AUTO(free) char *footer = footer_of(message);
    const char *text = dr_json_get_string(message, "text");
    json_t *heading = json_pack("{s:s, s:s}", "weight", "bolder", "color", teams_colour(message));
    json_t *small_print = json_pack("{s:s, s:b}", "size", "small", "isSubtle", true);
    json_t *body = json_array();
    dr_json_push(&body, teams_paragraph(title, CHAT_TEXT_BYTES, heading));
    dr_json_push(&body, teams_paragraph(text, CHAT_TEXT_BYTES, json_object()));
    dr_json_push(&body, teams_paragraph(footer, CHAT_FOOTER_BYTES, small_print));
    json_t *card = json_pack("{s:s, s:s, s:s, s:o}", "$schema",
                             "http://adaptivecards.io/schemas/adaptive-card.json", "type",
                             "AdaptiveCard", "version", "1.2", "body", body);
    return json_pack("{s:s, s:[{s:s, s:n, s:o}]}", "type", "message", "attachments", "contentType",
                     "application/vnd.microsoft.card.adaptive", "contentUrl", "content", card);
}

/* --- PagerDuty --- */

static json_t *pagerduty_payload(const json_t *alert)
{
    const char *name = dr_json_get_string(alert, "alert");
    DR_AUTO(free)
    char *summary = dr_asprintf("drover %s: %s", name, dr_json_get_string(alert, "text"));
    return json_pack("{s:o, s:s, s:s, s:s, s:s, s:s, s:O}", "summary",
                     fit(summary, PAGERDUTY_SUMMARY_BYTES, dr_str_addc), "severity",
                     dr_alert_labels_of(name).severity, "source", dr_json_get_string(alert, "host"),
                     "timestamp", dr_json_get_string(alert, "at"), "component", "drover", "class",
                     name, "custom_details", alert);
}

static json_t *pagerduty_body(const struct dr_message *message, const char *routing_key)
{
    const json_t *alert = message->json;
    const char *action = is_resolved(alert) ? "resolve" : "trigger";
    json_t *key = json_sprintf("drover/%s/%s", message->source, dr_json_get_string(alert, "alert"));
    json_t *body = json_pack("{s:s, s:s, s:o}", "routing_key", routing_key, "event_action", action,
                             "dedup_key", key);
    if (!is_resolved(alert)) {
        dr_json_put(&body, "payload", pagerduty_payload(alert));
    }
    return body;
}

/* --- Alertmanager --- */

/* The labels identify an alert, so the host is not among them: another one may resolve it. */
static json_t *alertmanager_body(const struct dr_message *message, dr_wall_ms now)
{
    const json_t *alert = message->json;
    const struct dr_alert_labels rule = dr_alert_labels_of(dr_json_get_string(alert, "alert"));
    dr_wall_ms starts_at = now;
    dr_wall_ms ends_at = now + firing_ms;
    if (is_resolved(alert)) {
        starts_at = now - clock_skew_ms;
        ends_at = starts_at;
    } else if (dr_json_has_text(alert, "alert", DR_TEST_ALERT)) {
        ends_at = now + test_ms;
    }
    json_t *labels =
        json_pack("{s:s+, s:s, s:s, s:s}", "alertname", "Drover", rule.name, "severity",
                  rule.severity, "job", "drover", "source", message->source);
    json_t *annotations =
        json_pack("{s:s, s:s, s:s}", "summary", dr_json_get_string(alert, "text"), "host",
                  dr_json_get_string(alert, "host"), "data", dr_json_get_string(alert, "data"));
    return json_pack("[{s:o, s:o, s:o, s:o}]", "labels", labels, "annotations", annotations,
                     "startsAt", dr_json_time(starts_at), "endsAt", dr_json_time(ends_at));
}

json_t *dr_webhook_body(enum dr_webhook_format format, const struct dr_message *message,
                        const char *routing_key, dr_wall_ms now)
{
    switch (format) {
    case DR_WEBHOOK_SLACK:
        return slack_body(message->json);
    case DR_WEBHOOK_TEAMS:
        return teams_body(message->json);
    case DR_WEBHOOK_PAGERDUTY:
        return pagerduty_body(message, routing_key);
    case DR_WEBHOOK_ALERTMANAGER:
        return alertmanager_body(message, now);
    case DR_WEBHOOK_DROVER:
        break;
    }
    return json_incref((json_t *)message->json);
}
