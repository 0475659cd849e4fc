/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps messages until their hooks have taken them. One thread at a time. */
#include "management/outbox.h"

#include "base/backoff.h"
#include "base/mem.h"
#include "base/words.h"

constexpr int64_t SEND_MS_MAX = 10000;
constexpr int64_t QUIET_MS_MAX = 3600 * 1000;

void dr_outbox_init(struct dr_outbox *o, const struct dr_receivers *receivers, const char *what,
                    struct dr_log *log)
{
    *o = (struct dr_outbox){.receivers = *receivers, .what = what, .log = log};
    dr_outbox_load(o, nullptr);
}

void dr_outbox_fini(struct dr_outbox *o)
{
    for (enum dr_receiver i = 0; i < DR_RECEIVER_COUNT; i++) {
        json_decref(o->hook[i].unsent);
        o->hook[i].unsent = nullptr;
    }
}

void dr_outbox_load(struct dr_outbox *o, const json_t *document)
{
    for (enum dr_receiver i = 0; i < DR_RECEIVER_COUNT; i++) {
        struct dr_outbox_hook *h = &o->hook[i];
        json_t *stored = json_object_get(document, dr_receiver_name(i));
        const bool is_kept = dr_receivers_have(&o->receivers, i) && json_is_array(stored);
        json_decref(h->unsent);
        h->unsent = is_kept ? json_incref(stored) : json_array();
        h->rejected = 0;
    }
    o->hook[DR_RECEIVER_WEBHOOK].quiet_until = dr_json_get_integer(document, "quiet_until");
}

int dr_outbox_store(const struct dr_outbox *o, json_t *document)
{
    int bad = 0;
    for (enum dr_receiver i = 0; i < DR_RECEIVER_COUNT; i++) {
        bad |= json_object_set(document, dr_receiver_name(i), o->hook[i].unsent);
    }
    const dr_wall_ms quiet_until = o->hook[DR_RECEIVER_WEBHOOK].quiet_until;
    return bad | json_object_set_new(document, "quiet_until", json_integer(quiet_until));
}

enum dr_code dr_outbox_add(struct dr_outbox *o, json_t *message, struct dr_err *err)
{
    int bad = 0;
    for (enum dr_receiver i = 0; i < DR_RECEIVER_COUNT; i++) {
        struct dr_outbox_hook *h = &o->hook[i];
        if (!dr_receivers_have(&o->receivers, i)) {
            continue;
        }
        if (json_array_size(h->unsent) >= DR_OUTBOX_MESSAGES_MAX) {
            dr_log(o->log, DR_LOG_WARN, "the oldest unsent message is dropped", "by=%s what=%s",
                   dr_receiver_name(i), o->what);
            (void)json_array_remove(h->unsent, 0);
            h->rejected -= h->rejected > 0;
        }
        bad |= json_array_append(h->unsent, message);
    }
    json_decref(message);
    return bad == 0 ? DR_OK : dr_fail_text(err);
}

/* A time that is too far ahead comes from a clock that was set back since. */
static bool is_quiet(const struct dr_outbox_hook *h)
{
    const int64_t left_ms = h->quiet_until - dr_wall_now();
    return left_ms > 0 && left_ms <= QUIET_MS_MAX;
}

/* Logs a failure, and notes in the hook a pause that the reply asks for. */
static bool try_sending(struct dr_outbox *o, enum dr_receiver i, const json_t *json,
                        struct dr_hook_reply *reply_out)
{
    struct dr_err err = {};
    const struct dr_message message = {json, o->source};
    if (dr_receivers_send(&o->receivers, i, &message, reply_out, &err) == DR_OK) {
        return true;
    }
    dr_log(o->log, DR_LOG_WARN, "a message could not be sent", "by=%s what=%s why=%s",
           dr_receiver_name(i), o->what, err.msg);
    const int64_t asked_ms = (int64_t)reply_out->retry_after_ms;
    if (asked_ms > 0) {
        o->hook[i].quiet_until =
            dr_wall_now() + (asked_ms < QUIET_MS_MAX ? asked_ms : QUIET_MS_MAX);
    }
    return false;
}

/* Bad Request, Conflict, Content Too Large and Unprocessable Content. Other statuses concern the
 * receiver, its address or the credentials. */
static bool blames_message(const struct dr_hook_reply *reply)
{
    const uint32_t status = reply->status;
    return reply->retry_after_ms == 0 &&
           (status == 400 || status == 409 || status == 413 || status == 422);
}

/* Removes the message that was accepted, and the rejected ones before it. */
static void remove_settled(struct dr_outbox *o, enum dr_receiver i)
{
    struct dr_outbox_hook *h = &o->hook[i];
    for (; h->rejected > 0; h->rejected--) {
        const json_t *message = json_array_get(h->unsent, 0);
        const char *alert = dr_json_get_text(message, "alert");
        dr_log(o->log, DR_LOG_ERROR, "a rejected message is dropped", "by=%s what=%s about=%s",
               dr_receiver_name(i), o->what,
               alert != nullptr ? alert : dr_or_empty(dr_json_get_text(message, "id")));
        (void)json_array_remove(h->unsent, 0);
    }
    (void)json_array_remove(h->unsent, 0);
    h->failures = 0;
}

static void end_round(struct dr_outbox_hook *h)
{
    static const struct dr_backoff backoff = {.first_ms = 1000, .max_ms = 60000};
    h->rejected = 0;
    h->retry_at = dr_mono_now() + (dr_mono_ms)dr_backoff_ms(&backoff, ++h->failures, dr_random());
}

static void deliver(struct dr_outbox *o, enum dr_receiver i, const struct dr_delivery *d)
{
    struct dr_outbox_hook *h = &o->hook[i];
    const dr_mono_ms until = dr_mono_now() + SEND_MS_MAX;
    while (json_array_size(h->unsent) > 0 && dr_mono_now() < until &&
           (d->may_send == nullptr || d->may_send(d->arg))) {
        struct dr_hook_reply reply = {};
        if (try_sending(o, i, json_array_get(h->unsent, h->rejected), &reply)) {
            remove_settled(o, i);
            d->changed(d->arg);
        } else if (blames_message(&reply) && h->rejected + 1 < json_array_size(h->unsent)) {
            h->rejected++;
        } else {
            end_round(h);
            if (is_quiet(h)) {
                d->changed(d->arg);
            }
            return;
        }
    }
}

void dr_outbox_deliver(struct dr_outbox *o, const struct dr_delivery *delivery)
{
    for (enum dr_receiver i = 0; i < DR_RECEIVER_COUNT; i++) {
        const bool is_due = delivery->is_urgent || dr_mono_now() >= o->hook[i].retry_at;
        if (is_due && !is_quiet(&o->hook[i])) {
            deliver(o, i, delivery);
        }
    }
}

bool dr_outbox_send_once(struct dr_outbox *o, const json_t *message)
{
    const struct dr_outbox_hook *h = &o->hook[DR_RECEIVER_WEBHOOK];
    struct dr_hook_reply reply = {};
    if (json_array_size(h->unsent) > 0 || is_quiet(h)) {
        return false;
    }
    return try_sending(o, DR_RECEIVER_WEBHOOK, message, &reply);
}
