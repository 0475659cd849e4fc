/* SPDX-License-Identifier: Apache-2.0 */
/* Messages on their way to a webhook and a command, for alerts and notifications alike. Each hook
 * gets them in order and at least once, and one that fails does not hold up the other. The owner
 * stores the unsent ones in its document. One thread at a time.
 *
 * A webhook may reject the message itself, as with status 400. The later ones are then tried. If
 * one of them is accepted, the rejected ones before it are dropped, which keeps the order. If all
 * are rejected, the configuration is probably wrong, and all are kept. */
#pragma once

#include "base/clock.h"
#include "base/json.h"
#include "management/receivers.h"
#include "obs/log.h"

constexpr int DR_OUTBOX_MESSAGES_MAX = 500;
constexpr size_t DR_OUTBOX_SOURCE_BYTES = 64;

struct dr_outbox {
    struct dr_outbox_hook {
        json_t *unsent;
        size_t rejected; /* so many of the first ones, in this round */
        uint32_t failures;
        dr_mono_ms retry_at;
        dr_wall_ms quiet_until; /* by Retry-After */
    } hook[DR_RECEIVER_COUNT];
    struct dr_receivers receivers;
    char source[DR_OUTBOX_SOURCE_BYTES]; /* as in struct dr_message; the owner sets it */
    const char *what;                    /* "alert", for the log */
    struct dr_log *log;
};

/* Borrows what its arguments point to. There may be a webhook, a command, both or neither. */
void dr_outbox_init(struct dr_outbox *o, const struct dr_receivers *receivers, const char *what,
                    struct dr_log *log);
void dr_outbox_fini(struct dr_outbox *o);
/* Reads and writes the keys "webhook", "command" and "quiet_until" of a document. Storing returns
 * 0, or -1 if a text is not UTF-8. */
void dr_outbox_load(struct dr_outbox *o, const json_t *document);
int dr_outbox_store(const struct dr_outbox *o, json_t *document);
/* Takes `message`; NULL on a failure. A full outbox drops its oldest message. */
DR_MUST enum dr_code dr_outbox_add(struct dr_outbox *o, json_t *message, struct dr_err *err);

struct dr_delivery {
    bool is_urgent;              /* also try a hook that is backing off, unless it asked to */
    bool (*may_send)(void *arg); /* asked before each message; may be NULL */
    void (*changed)(void *arg);  /* called when the outbox must be stored again */
    void *arg;
};
/* Blocks for up to twenty seconds for each hook. Failures are logged. */
void dr_outbox_deliver(struct dr_outbox *o, const struct dr_delivery *delivery);
/* Sends `message` to the webhook at once, and does not keep it. False after a failure, which is
 * logged, and while the webhook must wait. Blocks for up to ten seconds. */
bool dr_outbox_send_once(struct dr_outbox *o, const json_t *message);
