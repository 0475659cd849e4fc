/* SPDX-License-Identifier: Apache-2.0 */
/* An operation's counts of a legal hold, as events of its audit. Any thread. Blocks. */
#pragma once

#include "engine/queue/queue.h"

enum dr_hold_event : uint32_t {
    DR_HOLD_UNSEEN,
    DR_HOLD_BEFORE,   /* until DR_HOLD_AFTER, a later one does not replace it */
    DR_HOLD_AFTER,    /* the operation is at rest, and has lost nothing */
    DR_HOLD_GIVEN_UP, /* the hold is left to health */
    /* These do not become a dr_hold_record's state. */
    DR_HOLD_KEPT,    /* nothing is lost so far, but other steps are still at work */
    DR_HOLD_SHRUNK,  /* a retry of that step turns it into DR_HOLD_AFTER */
    DR_HOLD_FAILURE, /* of a count */
    DR_HOLD_RETRIED, /* written by dr_queue_retry */
};

struct dr_hold_record {
    enum dr_hold_event state;
    uint64_t items;
    uint32_t failures; /* since it has had that state */
};

/* `tag` identifies the hold. Durable. */
DR_MUST enum dr_code dr_queue_note_hold(struct dr_queue *q, const struct dr_lease *l,
                                        const char *tag, enum dr_hold_event event, uint64_t items,
                                        const char *line, struct dr_err *err);
DR_MUST enum dr_code dr_queue_hold_record(struct dr_queue *q, int64_t op_id, const char *tag,
                                          struct dr_hold_record *out, struct dr_err *err);
