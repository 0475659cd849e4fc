/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds as the queue keeps them (engine/legal). Any thread. Blocks. */
#ifndef DR_ENGINE_QUEUE_LEGAL_HOLDS_H
#define DR_ENGINE_QUEUE_LEGAL_HOLDS_H

#include "engine/queue/queue.h"

struct dr_legal_row {
    const char *name, *store_url, *identity;
    const char *selection; /* JSON */
    const char *reason, *added_by;
    const char *released_by, *release_reason;
    uint64_t items;
    dr_wall_ms added_at, released_at; /* set by the queue; 0: not yet */
};

/* Both are durable, and write `line` to the audit. DR_EXISTS if a hold of that name is active. */
DR_MUST enum dr_code dr_queue_add_legal_hold(struct dr_queue *q, const struct dr_legal_row *row,
                                             const char *line, struct dr_err *err);
/* Reads name, released_by and release_reason. DR_NOT_FOUND unless that hold is active. */
DR_MUST enum dr_code dr_queue_release_legal_hold(struct dr_queue *q, const struct dr_legal_row *row,
                                                 const char *line, struct dr_err *err);
/* Oldest first. `take` must not use the queue; the row is borrowed. */
DR_MUST enum dr_code dr_queue_legal_holds(struct dr_queue *q, bool with_released,
                                          void (*take)(void *arg, const struct dr_legal_row *row),
                                          void *arg, struct dr_err *err);
/* A number that grows with each hold that is added or released. 0: there has never been one. */
DR_MUST enum dr_code dr_queue_legal_version(struct dr_queue *q, int64_t *out, struct dr_err *err);

/* The steps that could be deleting now: [{"operation", "step", "token", "store"}]. */
DR_MUST enum dr_code dr_queue_deleting_steps(struct dr_queue *q, json_t **out, struct dr_err *err);
/* Whether one of those still has the same lease. */
DR_MUST enum dr_code dr_queue_is_still_deleting(struct dr_queue *q, const json_t *step, bool *out,
                                                struct dr_err *err);

/* The selected items that a verify step has found held, and their sum for an operation. */
DR_MUST enum dr_code dr_queue_note_held(struct dr_queue *q, const struct dr_lease *l,
                                        uint64_t items, struct dr_err *err);
DR_MUST enum dr_code dr_queue_held(struct dr_queue *q, int64_t op_id, uint64_t *items_out,
                                   struct dr_err *err);

#endif
