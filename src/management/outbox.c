/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps messages until their hooks have taken them. One thread at a time. */
#include "management/outbox.h"

#include "base/backoff.h"
#include "base/mem.h"

enum { SEND_MS_MAX = 10000 };

static const char *const ways[DR_OUTBOX_HOOKS] = {"webhook", "command"};

enum dr_code dr_outbox_read_hooks(struct dr_jr *r, const char *section, struct dr_hook *out,
                                  struct dr_err *err)
{
    (void)dr_jr_string(r, "webhook", false, &out->webhook);
    (void)dr_jr_object(r, "headers", false, &out->headers);
    (void)dr_jr_string(r, "command", false, &out->command);
    DR_TRY(dr_jr_finish(r));
    return dr_hook_check(section, out->webhook, out->command, err);
}

void dr_outbox_init(struct dr_outbox *o, const struct dr_hook *hooks, const char *what,
                    struct dr_log *log)
{
    *o = (struct dr_outbox){.hook = {{.target = hooks->webhook}, {.target = hooks->command}},
                            .headers = hooks->headers,
                            .what = what,
                            .log = log};
    dr_outbox_load(o, NULL);
}

void dr_outbox_fini(struct dr_outbox *o)
{
    for (int i = 0; i < DR_OUTBOX_HOOKS; i++) {
        json_decref(o->hook[i].unsent);
        o->hook[i].unsent = NULL;
    }
}

void dr_outbox_load(struct dr_outbox *o, const json_t *document)
{
    for (int i = 0; i < DR_OUTBOX_HOOKS; i++) {
        struct dr_outbox_hook *h = &o->hook[i];
        json_t *stored = json_object_get(document, ways[i]);
        json_decref(h->unsent);
        h->unsent = h->target != NULL && json_is_array(stored) ? json_incref(stored) : json_array();
    }
}

int dr_outbox_store(const struct dr_outbox *o, json_t *document)
{
    int bad = 0;
    for (int i = 0; i < DR_OUTBOX_HOOKS; i++) {
        bad |= json_object_set(document, ways[i], o->hook[i].unsent);
    }
    return bad;
}

enum dr_code dr_outbox_add(struct dr_outbox *o, json_t *message, struct dr_err *err)
{
    int bad = 0;
    for (int i = 0; i < DR_OUTBOX_HOOKS; i++) {
        const struct dr_outbox_hook *h = &o->hook[i];
        if (h->target == NULL) {
            continue;
        }
        if (json_array_size(h->unsent) >= DR_OUTBOX_MESSAGES_MAX) {
            dr_log(o->log, DR_LOG_WARN, "the oldest unsent message is dropped", "by=%s what=%s",
                   ways[i], o->what);
            (void)json_array_remove(h->unsent, 0);
        }
        bad |= json_array_append(h->unsent, message);
    }
    json_decref(message);
    return bad == 0 ? DR_OK : dr_fail_text(err);
}

static void deliver(struct dr_outbox *o, int i, const struct dr_delivery *d)
{
    static const struct dr_backoff backoff = {.first_ms = 1000, .max_ms = 60000};
    struct dr_outbox_hook *h = &o->hook[i];
    const struct dr_hook hook = {.webhook = i == 0 ? h->target : NULL,
                                 .command = h->target,
                                 .headers = o->headers,
                                 .hides_reply = o->headers != NULL, /* it may quote them */
                                 .timeout_ms = DR_HOOK_MS};
    const dr_mono_ms until = dr_mono_now() + SEND_MS_MAX;
    while (json_array_size(h->unsent) > 0 && dr_mono_now() < until &&
           (d->may_send == NULL || d->may_send(d->arg))) {
        struct dr_err err = {0};
        DR_AUTO(free) char *text = dr_json_text(json_array_get(h->unsent, 0));
        enum dr_code rc = text == NULL ? dr_fail_text(&err) : dr_hook_send(&hook, text, &err);
        if (rc != DR_OK) {
            dr_log(o->log, DR_LOG_WARN, "a message could not be sent and is kept",
                   "by=%s what=%s why=%s", ways[i], o->what, err.msg);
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
    for (int i = 0; i < DR_OUTBOX_HOOKS; i++) {
        if (delivery->is_urgent || dr_mono_now() >= o->hook[i].retry_at) {
            deliver(o, i, delivery);
        }
    }
}
