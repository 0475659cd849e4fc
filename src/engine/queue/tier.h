/* SPDX-License-Identifier: Apache-2.0 */
/* The record of cold tiers: which files exist, and whose rows they have. engine/tier/README.md has
 * the rules. Calls block, and those that write are durable; any process, any thread. */
#pragma once

#include "archive/tier/file.h"
#include "engine/queue/queue.h"

/* ---- operations ---- */

/* What dr_put.tier stores. */
struct dr_tier_put {
    const char *place;
    const char *facts;   /* JSON */
    int64_t step_number; /* 0 for an imported operation, whose files the record lacks */
};

struct dr_tier_op {
    int64_t id;        /* 0: the operation has no tier */
    int64_t source_op; /* itself, unless it is a restore */
    char place[DR_TIER_PLACE_BYTES];
    /* {"keys": those of the job, "time": COLUMN or null, "store": URL without its password,
     *  "database": its identity, "at": when it was planned, "keeps_archive": BOOL} */
    json_t *facts;
    int64_t changes;  /* not 0: its files may differ from its archive */
    int64_t erasures; /* dr_queue_tier_erasures, when its files were last written */
    bool has_parts, is_imported;
    bool is_deleting; /* one of its steps is doing that now */
};
DR_MUST enum dr_code dr_queue_tier_op(struct dr_queue *q, int64_t op_id, struct dr_tier_op *out,
                                      struct dr_err *err);
void dr_tier_op_fini(struct dr_tier_op *op);
#define dr_auto_tier_op dr_tier_op_fini
/* The first purge after `after` whose files may be out of date, or also one that has files or was
 * imported; or 0.
 */
DR_MUST enum dr_code dr_queue_next_tier_op(struct dr_queue *q, int64_t after, bool is_only_stale,
                                           int64_t *op_id_out, struct dr_err *err);
/* Makes an imported purge an ordinary one, once the record has all its files. */
DR_MUST enum dr_code dr_queue_tier_adopt(struct dr_queue *q, int64_t op_id, const json_t *facts,
                                         struct dr_err *err);
/* A number that changes when an erasure becomes final. */
DR_MUST enum dr_code dr_queue_tier_erasures(struct dr_queue *q, int64_t *out, struct dr_err *err);
/* Records that the files match the archive as of `seen`. */
DR_MUST enum dr_code dr_queue_tier_settle(struct dr_queue *q, const struct dr_tier_op *seen,
                                          struct dr_err *err);

/* Items of one frame that are in their table. Bit n of byte k stands for the item 8 * k + n. */
struct dr_tier_returns {
    int64_t op_id, segment;
    uint64_t frame;
    bool have_stayed; /* a recount has found that they never left it */
    struct dr_str bits;
};
/* Adds them to those that are recorded. */
DR_MUST enum dr_code dr_queue_tier_add_returns(struct dr_queue *q, const struct dr_tier_returns *r,
                                               struct dr_err *err);
DR_MUST enum dr_code dr_queue_tier_has_returns(struct dr_queue *q, int64_t op_id, bool *has_out,
                                               struct dr_err *err);
/* Replaces r->bits. */
DR_MUST enum dr_code dr_queue_tier_read_returns(struct dr_queue *q, struct dr_tier_returns *r,
                                                struct dr_err *err);
/* Whether the undo of another step of the operation has items left to put back. */
DR_MUST enum dr_code dr_queue_has_other_undo(struct dr_queue *q, const struct dr_lease *l,
                                             bool *has_out, struct dr_err *err);

/* ---- reading places ---- */

/* [{"place", "error": of the last work there or "", "unsettled": files that should not exist,
 *   "locked": BOOL}] */
DR_MUST enum dr_code dr_queue_tier_places(struct dr_queue *q, json_t **out, struct dr_err *err);
/* {FOLDER: layout} */
DR_MUST enum dr_code dr_queue_tier_layouts(struct dr_queue *q, const char *place, json_t **out,
                                           struct dr_err *err);

struct dr_tier_files { /* zeroed it is empty */
    struct dr_arena *arena;
    struct dr_tier_file **at;
    size_t count, room;
};
void dr_tier_files_fini(struct dr_tier_files *files);
#define dr_auto_tier_files dr_tier_files_fini
/* Appends a copy, with its own texts and without parts. */
struct dr_tier_file *dr_tier_files_add(struct dr_tier_files *files,
                                       const struct dr_tier_file *like);

/* These append live files by table, period and age, without their parts. `folder` may be NULL. */
DR_MUST enum dr_code dr_queue_tier_files(struct dr_queue *q, const char *place, const char *folder,
                                         struct dr_tier_files *out, struct dr_err *err);
DR_MUST enum dr_code dr_queue_tier_files_of(struct dr_queue *q, int64_t op_id,
                                            struct dr_tier_files *out, struct dr_err *err);
/* Reads the parts of one of `files`, unless it has them. */
DR_MUST enum dr_code dr_queue_tier_parts(struct dr_queue *q, const char *place,
                                         struct dr_tier_files *files, struct dr_tier_file *file,
                                         struct dr_err *err);
/* The names of the newest few live files. */
DR_MUST enum dr_code dr_queue_tier_newest(struct dr_queue *q, const char *place, json_t **out,
                                          struct dr_err *err);
/* The names of the files that are not live, and may exist. */
DR_MUST enum dr_code dr_queue_tier_leftovers(struct dr_queue *q, const char *place, json_t **out,
                                             struct dr_err *err);

/* ---- changing a place: these fail with DR_BUSY unless the caller still has its lock ---- */

#define DR_LOCK_OF_REWRITES "the archives" /* not a place; whoever rewrites archives locks it */

DR_MUST enum dr_code dr_queue_is_rewriting(struct dr_queue *q, bool *is_out, struct dr_err *err);

struct dr_tier_lock {
    const char *place;
    char holder[2 * DR_NAME_BYTES]; /* "" at first */
};
/* Takes the lock, or extends it. It ends after a minute, or with its process. */
DR_MUST enum dr_code dr_queue_tier_lock(struct dr_queue *q, struct dr_tier_lock *lock,
                                        struct dr_err *err);
/* `error` is "" after a success, and NULL leaves the last one. */
void dr_queue_tier_unlock(struct dr_queue *q, const struct dr_tier_lock *lock, const char *error);

DR_MUST enum dr_code dr_queue_tier_save_layout(struct dr_queue *q, const struct dr_tier_lock *lock,
                                               const char *folder, const json_t *layout,
                                               struct dr_err *err);

struct dr_tier_swap {
    struct dr_tier_file *const *added, *const *removed;
    size_t added_count, removed_count;
    bool is_loss; /* the removed parts must be written again */
};
/* Records the added files' names, before any of them is written. */
DR_MUST enum dr_code dr_queue_tier_begin_swap(struct dr_queue *q, const struct dr_tier_lock *lock,
                                              const struct dr_tier_swap *swap, struct dr_err *err);
/* Makes the added files live, and the removed ones leftovers. */
DR_MUST enum dr_code dr_queue_tier_commit_swap(struct dr_queue *q, const struct dr_tier_lock *lock,
                                               const struct dr_tier_swap *swap, struct dr_err *err);
/* Records files that exist already as live, with their parts. May be repeated. */
DR_MUST enum dr_code dr_queue_tier_add_files(struct dr_queue *q, const struct dr_tier_lock *lock,
                                             const struct dr_tier_files *files, struct dr_err *err);
/* Records that all leftovers are removed. */
DR_MUST enum dr_code dr_queue_tier_forget_leftovers(struct dr_queue *q,
                                                    const struct dr_tier_lock *lock,
                                                    struct dr_err *err);
