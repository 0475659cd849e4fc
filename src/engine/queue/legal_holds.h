/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds as the queue keeps them (engine/legal). Any thread. Blocks. */
#pragma once

#include "engine/queue/queue.h"

/* The store of a person's hold, as of an erasure. A release empties its selection. */
#define DR_LEGAL_PERSON "subject:"

struct dr_legal_row {
    const char *name, *store_url, *identity;
    const char *selection; /* JSON */
    const char *reason, *added_by;
    const char *released_by, *release_reason;
    uint64_t items;
    dr_wall_ms added_at, released_at; /* the queue sets them where they are 0 */
    int64_t earlier; /* when it is added: the active rows of its name, which it extends */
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
/* Stores a hold or a release that the state lacks, from the copy at `location`. If another active
 * hold has the name, it becomes NAME~ADDED_AT. Durable; in the audit. Repeating it changes nothing.
 */
DR_MUST enum dr_code dr_queue_restore_legal_hold(struct dr_queue *q, const struct dr_legal_row *row,
                                                 const char *location, struct dr_err *err);

struct dr_legal_versions {
    int64_t
        version; /* differs for other holds, also after a restore. 0: there are none on record */
    int64_t history; /* differs after a restart, failover or restore of shared state */
};
DR_MUST enum dr_code dr_queue_legal_versions(struct dr_queue *q, struct dr_legal_versions *out,
                                             struct dr_err *err);
/* The bucket that the holds were last compared with, or that of an unfinished operation, or "". */
DR_MUST enum dr_code dr_queue_legal_bucket(struct dr_queue *q, char url_out[DR_ERR_BYTES],
                                           struct dr_err *err);

/* What this process knows of the holds' copies. It lives as long as the handle. */
struct dr_legal_watch {
    const char *archive_url; /* or NULL; borrowed, and set by whoever opens the queue */
    _Atomic int64_t compared;
};
struct dr_legal_watch *dr_queue_legal_watch(struct dr_queue *q);

/* The steps that could still be deleting without that hold: [{"operation", "step", "token",
 * "store"}]. */
DR_MUST enum dr_code dr_queue_deleting_steps(struct dr_queue *q, const char *name, json_t **out,
                                             struct dr_err *err);
/* Whether the lease is, or was, one of those for any hold. */
DR_MUST enum dr_code dr_queue_is_awaited(struct dr_queue *q, const struct dr_lease *l, bool *out,
                                         struct dr_err *err);
/* Whether one of those still has the same lease. */
DR_MUST enum dr_code dr_queue_is_still_deleting(struct dr_queue *q, const json_t *step, bool *out,
                                                struct dr_err *err);

/* The selected items that a verify step has found held, and their sum for an operation. */
DR_MUST enum dr_code dr_queue_note_held(struct dr_queue *q, const struct dr_lease *l,
                                        uint64_t items, struct dr_err *err);
DR_MUST enum dr_code dr_queue_held(struct dr_queue *q, int64_t op_id, uint64_t *items_out,
                                   struct dr_err *err);
