/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps messages until their hooks have taken them. One thread at a time. */
#include "management/outbox.h"

#include "base/backoff.h"
#include "base/mem.h"

constexpr int64_t SEND_MS_MAX = 10000;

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
    }
}

int dr_outbox_store(const struct dr_outbox *o, json_t *document)
{
    int bad = 0;
    for (enum dr_receiver i = 0; i < DR_RECEIVER_COUNT; i++) {
        bad |= json_object_set(document, dr_receiver_name(i), o->hook[i].unsent);
    }
    return bad;
}

enum dr_code dr_outbox_add(struct dr_outbox *o, json_t *message, struct dr_err *err)
{
    int bad = 0;
    for (enum dr_receiver i = 0; i < DR_RECEIVER_COUNT; i++) {
        const struct dr_outbox_hook *h = &o->hook[i];
        if (!dr_receivers_have(&o->receivers, i)) {
            continue;
        }
        if (json_array_size(h->unsent) >= DR_OUTBOX_MESSAGES_MAX) {
            dr_log(o->log, DR_LOG_WARN, "the oldest unsent message is dropped", "by=%s what=%s",
                   dr_receiver_name(i), o->what);
            (void)json_array_remove(h->unsent, 0);
        }
        bad |= json_array_append(h->unsent, message);
    }
    json_decref(message);
    return bad == 0 ? DR_OK : dr_fail_text(err);
}

static void deliver(struct dr_outbox *o, enum dr_receiver i, const struct dr_delivery *d)
{
    static const struct dr_backoff backoff = {.first_ms = 1000, .max_ms = 60000};
    struct dr_outbox_hook *h = &o->hook[i];
    const dr_mono_ms until = dr_mono_now() + SEND_MS_MAX;
    while (json_array_size(h->unsent) > 0 && dr_mono_now() < until &&
           (d->may_send == nullptr || d->may_send(d->arg))) {
        struct dr_err err = {};
        const struct dr_message message = {json_array_get(h->unsent, 0), o->source};
        if (dr_receivers_send(&o->receivers, i, &message, nullptr, &err) != DR_OK) {
            dr_log(o->log, DR_LOG_WARN, "a message could not be sent and is kept",
                   "by=%s what=%s why=%s", dr_receiver_name(i), o->what, err.msg);
            h->retry_at =
                dr_mono_now() + (dr_mono_ms)dr_backoff_ms(&backoff, ++h->failures, dr_random());
            return;
        }
        h->failures = 0;
        (void)json_array_remove(h->unsent, 0);
        d->sent(d->arg);
    }
}

void dr_outbox_deliver(struct dr_outbox *o, const struct dr_delivery *delivery)
{
    for (enum dr_receiver i = 0; i < DR_RECEIVER_COUNT; i++) {
        if (delivery->is_urgent || dr_mono_now() >= o->hook[i].retry_at) {
            deliver(o, i, delivery);
        }
    }
}

bool dr_outbox_send_once(struct dr_outbox *o, const json_t *message)
{
    struct dr_err err = {};
    const struct dr_message sent = {message, o->source};
    if (json_array_size(o->hook[DR_RECEIVER_WEBHOOK].unsent) > 0) {
        return false;
    }
    if (dr_receivers_send(&o->receivers, DR_RECEIVER_WEBHOOK, &sent, nullptr, &err) != DR_OK) {
        dr_log(o->log, DR_LOG_WARN, "a message could not be sent", "by=webhook what=%s why=%s",
               o->what, err.msg);
        return false;
    }
    return true;
}
