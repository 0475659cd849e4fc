/* SPDX-License-Identifier: Apache-2.0 */
/* The stored records of erasures; engine/privacy/erasure/erasure.h says what they mean. Calls
 * block, and those that write are durable; any thread. */
#pragma once

#include "base/keyed_hash.h"
#include "engine/queue/queue.h"

enum dr_erasure_state : uint32_t {
    DR_ERASURE_OPEN,
    DR_ERASURE_DONE,
    DR_ERASURE_FINAL,
    DR_ERASURE_ROLLED_BACK,
    DR_ERASURE_GIVEN_UP,
};

/* What the certificate says about the stores, whatever outside parties have yet to do. The numbers
 * are stored. */
enum dr_erasure_verdict : uint32_t {
    DR_ERASURE_UNJUDGED, /* it has no certificate yet, or one of an older release */
    DR_ERASURE_VERIFIED,
    DR_ERASURE_UNVERIFIED,
    DR_ERASURE_SETTLED, /* not verified, and a person has accepted that */
};

struct dr_erasure {
    int64_t id;
    int64_t op_id; /* its parent operation, by which users know it; 0 if it was imported */
    enum dr_erasure_state state;
    uint64_t people;
    dr_wall_ms received_at, due_at;
    dr_wall_ms started_at, done_at; /* 0: not yet */
    dr_wall_ms final_at; /* when its undo period ends, or it became final; 0 while it is open */
    bool is_closing;     /* no rollback is possible any more */
    bool is_closed;      /* and its keys are destroyed */
    bool is_traced;      /* its hashes include what only older archives knew */
    bool must_verify;    /* its command fails unless it is verified */
    enum dr_erasure_verdict verdict;
    int64_t covered_by; /* a later erasure of its people that is done and verified, or 0 */
};

/* The record of an operation. DR_NOT_FOUND if that is not an erasure. */
DR_MUST enum dr_code dr_queue_erasure(struct dr_queue *q, int64_t op_id, struct dr_erasure *out,
                                      struct dr_err *err);
DR_MUST enum dr_code dr_queue_has_erasures(struct dr_queue *q, bool *has_out, struct dr_err *err);
/* Calls `visit` for each record that was not closed before `since`, newest first. It may use the
 * queue. */
typedef enum dr_code (*dr_erasure_visit)(void *arg, const struct dr_erasure *e, struct dr_err *err);
DR_MUST enum dr_code dr_queue_each_erasure(struct dr_queue *q, dr_wall_ms since,
                                           dr_erasure_visit visit, void *arg, struct dr_err *err);
/* The same for those that may need work: not closed, not verified, not traced, or with items that a
 * legal hold has kept. */
DR_MUST enum dr_code dr_queue_each_unsettled_erasure(struct dr_queue *q, dr_erasure_visit visit,
                                                     void *arg, struct dr_err *err);

/* The same for those alone that have become final here since then. */
DR_MUST enum dr_code dr_queue_each_final_erasure(struct dr_queue *q, dr_wall_ms since,
                                                 dr_erasure_visit visit, void *arg,
                                                 struct dr_err *err);

/* --- hashes ----------------------------------------------------------------------------------- */

/* The installation's key. It is "" if there is none yet, unless `may_make`. */
DR_MUST enum dr_code dr_queue_hash_key(struct dr_queue *q, bool may_make,
                                       char key_out[DR_HASH_KEY_BYTES], struct dr_err *err);

/* What dr_put.erasure stores, and an import. */
struct dr_erasure_draft {
    struct dr_erasure record;
    char key[DR_HASH_KEY_BYTES];
    char *places, *hashes; /* JSON; owned */
    const json_t *covers;  /* see dr_erasure_record; borrowed */
};
void dr_erasure_draft_fini(struct dr_erasure_draft *d);
#define dr_auto_erasure_draft dr_erasure_draft_fini

/* Fills all but out->record. Release it also after a failure. */
DR_MUST enum dr_code dr_queue_erasure_hashes(struct dr_queue *q, int64_t id,
                                             struct dr_erasure_draft *out, struct dr_err *err);
/* Gives `take` the key and the hashes of every record. It must not use the queue. */
typedef void (*dr_hashes_take)(void *arg, int64_t id, const char *key, const char *hashes);
DR_MUST enum dr_code dr_queue_scan_hashes(struct dr_queue *q, dr_hashes_take take, void *arg,
                                          struct dr_err *err);
/* Replaces the hashes, if they are still `before`. */
DR_MUST enum dr_code dr_queue_trace_erasure(struct dr_queue *q, int64_t id, const char *before,
                                            const char *hashes, bool is_complete,
                                            struct dr_err *err);
/* Stores a final erasure without an operation, unless it is known. */
DR_MUST enum dr_code dr_queue_import_erasure(struct dr_queue *q, const struct dr_erasure_draft *d,
                                             bool *is_new_out, struct dr_err *err);

/* --- verdicts --------------------------------------------------------------------------------- */

/* For a new or amended certificate. Whatever had settled the erasure no longer counts. */
DR_MUST enum dr_code dr_queue_judge_erasure(struct dr_queue *q, int64_t op_id, bool is_verified,
                                            struct dr_err *err);
/* Records that it is not verified, and keeps whatever has settled it. */
DR_MUST enum dr_code dr_queue_doubt_erasure(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* Makes it DR_ERASURE_SETTLED, and writes `line` to the audit in the same transaction. */
DR_MUST enum dr_code dr_queue_settle_erasure(struct dr_queue *q, int64_t op_id, const char *by,
                                             const char *line, struct dr_err *err);

/* --- closing ---------------------------------------------------------------------------------- */

/* In one transaction: the archives of the operation and its children count as expired, and what the
 * queue has of their jobs is removed. DR_REFUSED unless it is done, stopped or rolled back, and no
 * restore reads those archives. */
DR_MUST enum dr_code dr_queue_begin_closing(struct dr_queue *q, int64_t op_id, const char *by,
                                            struct dr_err *err);
DR_MUST enum dr_code dr_queue_end_closing(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* The operation itself, then its children: the first with a number above `after`, or 0. */
DR_MUST enum dr_code dr_queue_next_of_family(struct dr_queue *q, int64_t op_id, int64_t after,
                                             int64_t *id_out, struct dr_err *err);

/* --- other operations ------------------------------------------------------------------------- */

/* How many items of erased people the undo of a step leaves out. dr_op.items_left_out is the sum.
 */
DR_MUST enum dr_code dr_queue_note_left_out(struct dr_queue *q, int64_t op_id, int64_t step_id,
                                            uint64_t items, struct dr_err *err);
/* The first operation above `after` that cannot run or be rolled back any more, is older than a
 * final erasure, and was not redacted since; or 0. */
DR_MUST enum dr_code dr_queue_next_to_redact(struct dr_queue *q, int64_t after, int64_t *op_id_out,
                                             struct dr_err *err);
/* The first operation above `after` that has ended, keeps an archive that is older than a final
 * erasure, and was not scrubbed for `erasures` (see dr_queue_tier_erasures); or 0. */
DR_MUST enum dr_code dr_queue_next_to_scrub(struct dr_queue *q, int64_t after, int64_t erasures,
                                            int64_t *op_id_out, struct dr_err *err);
DR_MUST enum dr_code dr_queue_note_scrubbed(struct dr_queue *q, int64_t op_id, int64_t erasures,
                                            struct dr_err *err);
/* Gives `take` the operation's texts that may quote a value. It must not use the queue. */
DR_MUST enum dr_code dr_queue_quoting_texts(struct dr_queue *q, int64_t op_id,
                                            void (*take)(void *arg, const char *text), void *arg,
                                            struct dr_err *err);
#define DR_ERASED_TEXT "[erased]"
/* Replaces each key of `words` by DR_ERASED_TEXT in all its texts, and drops its steps' cursors.
 * `at` is when the caller read the hashes. */
DR_MUST enum dr_code dr_queue_redact(struct dr_queue *q, int64_t op_id, const json_t *words,
                                     dr_wall_ms at, struct dr_err *err);
