/* SPDX-License-Identifier: Apache-2.0 */
/* Implements step.h, with one table of functions for each kind of step. */
#pragma once

#include "archive/remote/remote.h"
#include "base/set.h"
#include "engine/step/fate.h"
#include "engine/step/step.h"
#include "store/partition.h"
#include "store/parts.h"

struct key_set {
    uint64_t *hash;
    size_t count, room;
    bool is_everything;
};

/* What the passes of an erase step have established (pass.c). */
struct passes {
    bool is_live_key_store;   /* its items neither move nor are locked, and late ones may stay */
    bool is_fixed;            /* the plan has fixed the keys */
    uint32_t number;          /* complete passes */
    uint32_t stalled;         /* passes in a row that did not shrink `pending` */
    struct key_set pending;   /* sorted; may have survived every complete pass */
    struct key_set left;      /* pending keys that may have survived this pass too */
    bool has_found;           /* in this pass */
    bool is_whole;            /* this worker has seen the pass from its start */
    uint64_t erased, skipped; /* in this pass */
    uint64_t swept;           /* erased since the range was cleared */
};
void dr_passes_init(struct passes *p, const struct dr_checkpoint *checkpoint,
                    bool is_live_key_store);
void dr_passes_fini(struct passes *p);
/* True when everything that was selected at the plan's moment is gone. */
bool dr_passes_is_cleared(const struct passes *p);
/* Records the outcome of erasing a batch. */
void dr_passes_note(struct passes *p, const struct dr_batch *batch, const struct dr_tally *tally);
/* The range is erased layer by layer: only a pass that finds nothing clears it. */
void dr_passes_note_layers(struct passes *p);
/* Call after every batch, with `is_end` for the last of a pass, which begins the next one. Updates
 * the checkpoint's pass, and the report's pass, is_swept_later, is_done and note. DR_CONFLICT when
 * pending items cannot be erased. */
DR_MUST enum dr_code dr_passes_advance(struct passes *p, const struct dr_range *range, bool is_end,
                                       struct dr_checkpoint *checkpoint,
                                       struct dr_step_report *report, struct dr_err *err);

/* The keys of a segment's newest frames, as hashes (seen.c). Zeroed it is empty. */
struct seen_keys {
    struct dr_set hashes;
    uint64_t frames;
};
/* Adds the frames after frame `n` that it does not have yet. Moves the reader. Skips damaged
 * frames. A full set is emptied first. */
DR_MUST enum dr_code dr_seen_add_newer(struct seen_keys *s, struct dr_archive_reader *reader,
                                       uint64_t n, struct dr_err *err);
bool dr_seen_has(const struct seen_keys *s, const struct dr_item *item);

constexpr int SLICE_NUMBER_BYTES = 4;

/* Where a step is in a fixed selection (slices.c). */
struct slices {
    uint64_t count; /* 0: the selection is not fixed */
    uint64_t at, entered;
    const char *request;
    char *spec; /* of slice `entered`, or NULL; dr_free */
};

/* The items of an interrupted batch that its probe has still found (survivors.c). */
struct survivors {
    struct dr_batch *batch; /* NULL: none */
    struct dr_set keys;
    uint64_t counted; /* later batches have erased at most so many of them */
};
/* Call after probing the environment's batch. Copies the items that were found to run->survivors.
 * Keeps only the first such batch, and none for a store with DR_CAN_WITNESS. */
DR_MUST enum dr_code dr_survivors_keep(struct dr_step_run *run, struct dr_err *err);
void dr_survivors_note_erased(struct survivors *s, const struct dr_batch *b, uint64_t erased);
/* Call once, at the end of the step. Probes the survivors again, and adds those that are gone but
 * not counted to checkpoint.done. Ignores a failure. Leaves out batches with attached items. */
void dr_survivors_count_gone(struct dr_step_run *run);

/* What changes when a node may have lost commits (store/store.h, proof.c). */
struct server_history {
    bool is_known;
    struct dr_store_history seen;
};

struct open_frame {
    uint64_t number;
    uint64_t upto;   /* the segment's length with it */
    bool is_partial; /* the archive knows that only some of its items may be erased */
};

struct dr_step_run {
    const struct dr_step_env *env;
    struct dr_lease *lease;
    struct dr_arena *arena; /* parsed commands */
    const struct step_ops *ops;
    struct move *move;     /* NULL unless a history table takes part */
    int64_t legal_version; /* of the holds that it obeys */
    /* erase */
    struct dr_erase_spec spec;
    const char *erased; /* the collection of a runner's step, which has no `spec` */
    struct dr_parts parts;
    struct dr_archive_writer *writer;
    struct dr_archive_item *items; /* the batch as archive items */
    uint64_t items_room;
    struct dr_cursor cursor;
    struct passes passes;
    struct slices slices;
    struct survivors survivors;
    struct server_history history; /* before the first batch, if the step can prove its work */
    bool is_update, has_new_server;
    bool has_open_frame;        /* archived, outcome not known */
    bool is_commit_put_off;     /* until the bucket knows that the frame is partial */
    bool has_cleanup;           /* for the orphans of a batch with attached items */
    struct open_frame frame;    /* that of the environment's batch */
    struct ahead *early;        /* NULL unless the archive is in a bucket */
    const struct dr_take *take; /* while it runs */
    struct relay *relay;        /* NULL until takes may overlap */
    uint64_t item_bytes;        /* of the last batch; 0: not known */
    uint64_t group_items; /* an item and those attached to it, in the last batch; 0: none are */
    /* verify */
    bool is_proven; /* the range need not be read */
    /* update */
    const char *server; /* the run of the server that has all earlier batches, or NULL */
    uint64_t items_max; /* after a batch has met an obstacle; 0: no limit */
    /* restore */
    json_t *unrestorable; /* by an owner's key: why its group cannot come back */
    uint64_t unrestorable_from, unrestorable_upto; /* the frames that this was found out for */
    struct dr_set
        present; /* the owners of which a part was in the store before this run wrote it */
    const char *parents_advice; /* of dr_step_trace_parents */
    json_t *copies;             /* of dr_undo_find_copies, once the store has asked */
    struct dr_archive_reader *reader;
    struct seen_keys seen;
    struct dr_choice left_out; /* the items of erased people */
    uint64_t left_out_count;
    /* a whole partition */
    const struct dr_partition_ops *partition_ops;
    struct dr_partition *partition;
    enum dr_partition_state partition_state;
    struct dr_batch *spare;     /* takes turns with the environment's batch */
    struct dr_batch *ahead;     /* the one of the two that has the rows after the cursor, or NULL */
    bool is_partition_archived; /* an earlier try has noted its rows as deleted */
    bool awaits_partition;      /* in a dry run: the rollback would make it first */
};

/* How one kind of step is done or undone. */
struct step_ops {
    const char *name;
    enum dr_code (*begin)(struct dr_step_run *run, struct dr_err *err); /* may be NULL */
    enum dr_code (*batch)(struct dr_step_run *run, const struct dr_budget *budget,
                          struct dr_step_report *report, struct dr_err *err);
};

/* Parses the lease's command into run->spec. If it refers to the request, reads that and sets
 * run->slices. Ends with dr_step_prepare_mask, which may store a key. */
DR_MUST enum dr_code dr_step_parse(struct dr_step_run *run, struct dr_err *err);

/* Whether the store has only keys: no index, no locks, and no way to count but to read. */
bool dr_step_is_key_store(const struct dr_step_run *run);

/* Copies the run's slice and cursor to the checkpoint, or clears it at the end of the range. If the
 * cursor is too long, the older one stays. */
void dr_step_note_cursor(struct dr_step_run *run, bool is_end);

/* Adds to the checkpoint what an erase of the environment's batch deleted before it failed with
 * `rc`. May probe the store, and wait minutes for a failover. With an archive, it acts only if no
 * retry will follow, and then calls dr_step_resolve_open_frames. The step must end afterwards. */
void dr_step_count_failed(struct dr_step_run *run, enum dr_code rc, const struct dr_tally *tally);

extern const struct step_ops dr_step_ops_erase;
extern const struct step_ops dr_step_ops_restore;
extern const struct step_ops dr_step_ops_verify;
extern const struct step_ops dr_step_ops_command;
extern const struct step_ops dr_step_ops_copy;

/* May this range be worked on, although the plan's epoch may be over? Sets range->epoch to the
 * layout's epoch now. DR_CONFLICT when the node no longer holds all of the range. May survey the
 * store, and replace the survey in `l`. DR_NOT_FOUND if the collection is gone, and DR_STALE while
 * its layout is changing. */
DR_MUST enum dr_code dr_layout_check(struct dr_layout *l, struct dr_store *store,
                                     struct dr_range *range, bool is_undo, struct dr_err *err);

/* --- legal.c: legal holds --- */

/* Applies the legal holds to the session's store, and sets run->legal_version. May repair lost
 * holds and their copies. A forward step also records the sizes of the holds in the queue, and
 * fails if its session cannot obey them. */
DR_MUST enum dr_code dr_step_begin_legal(struct dr_step_run *run, struct dr_err *err);
/* Call before each batch. DR_STOPPED if the legal holds have changed. */
DR_MUST enum dr_code dr_step_check_legal(const struct dr_step_run *run, struct dr_err *err);
/* DR_BRAKED while the step's command would destroy held items. */
DR_MUST enum dr_code dr_step_await_release(const struct dr_step_run *run, struct dr_err *err);
/* DR_REFUSED if a hold concerns the table of the step's range. */
DR_MUST enum dr_code dr_step_guard_table(const struct dr_step_run *run, struct dr_err *err);
/* The same for the history table, before the undo of a move takes rows out of it. */
DR_MUST enum dr_code dr_step_guard_history(struct dr_step_run *run, struct dr_err *err);
/* At the end of a verification: counts the range's held items, and records that in the queue. Moves
 * the run through its remaining slices. Does nothing without holds. */
DR_MUST enum dr_code dr_step_note_held(struct dr_step_run *run, struct dr_err *err);
/* dr_step_find_fate for a step without a runner. Sets run->spec, and opens run->reader. */
DR_MUST enum dr_code dr_step_find_range_fate(struct dr_step_run *run, bool may_count,
                                             struct dr_step_fate *out, struct dr_err *err);

/* --- slices.c: a range without slices counts as one slice --- */

/* Makes the current slice the range's selection. */
DR_MUST enum dr_code dr_step_enter_slice(struct dr_step_run *run, struct dr_err *err);
/* The selection of slice `n`; dr_free it. */
DR_MUST enum dr_code dr_step_slice_spec(const struct dr_step_run *run, uint64_t n, char **out,
                                        struct dr_err *err);
/* Moves the slice's number from the start of a saved cursor in run->cursor to run->slices.at.
 * DR_CORRUPT if there is no such slice. */
DR_MUST enum dr_code dr_step_resume_slice(struct dr_step_run *run, struct dr_err *err);
/* Goes on to the next slice. After the last one it goes to the first, and returns true. */
bool dr_step_leave_slice(struct dr_step_run *run);

/* --- proof.c: fixed keys that need no verification --- */

/* Call before the first batch of an erase step. May set run->history. */
DR_MUST enum dr_code dr_proof_begin(struct dr_step_run *run, struct dr_err *err);
/* Call when it is done. Leaves a proof in this process if all fixed rows were deleted. */
void dr_proof_end(const struct dr_step_run *run);
/* For a verification. Uses the proof up, and sets run->is_proven if it still holds. */
DR_MUST enum dr_code dr_proof_check(struct dr_step_run *run, struct dr_err *err);

/* --- partition.c: a range that is a whole partition --- */

extern const struct step_ops dr_step_ops_partition; /* for a run whose command is parsed */
/* Call before the restore opens its reader. Opens run->partition if the restore needs it. A
 * rollback first finishes an interrupted try: it may archive a detached partition, DROP it, and set
 * the checkpoint. A missing partition is then created, with a note in the queue if it differs. A
 * dry run only sets run->awaits_partition. */
DR_MUST enum dr_code dr_step_remake_partition(struct dr_step_run *run, struct dr_err *err);
/* Call when the restore has had its last frame. Gives the partition what would have kept the rows
 * out. Does nothing for other ranges, in a dry run, or for chosen items. */
DR_MUST enum dr_code dr_step_complete_partition(struct dr_step_run *run, struct dr_err *err);

/* --- parts.c: frames that hold parts of big values --- */

/* Lets the store use the run's writer or reader, whichever is open. Each part that the store puts
 * becomes a frame, and moves the checkpoint. */
void dr_step_offer_parts(struct dr_step_run *run);
bool dr_step_is_part(const struct dr_archive_reader *reader); /* of the frame just read */

/* --- attached.c: items that go with others, such as the chunks of a file --- */

/* Archives and erases the environment's batch with its attached items, and counts them in the
 * checkpoint, the passes and the report. May first refill the batch with fewer items. Sets
 * run->group_items, and records a cleanup in the queue. Erases nothing without such items.
 * *is_erased_out says that this has dealt with the batch, also after a failure, which may raise the
 * count too. DR_REFUSED if max_items does not allow the whole group. */
DR_MUST enum dr_code dr_step_erase_groups(struct dr_step_run *run, const struct dr_budget *budget,
                                          struct dr_step_report *report, bool *is_erased_out,
                                          struct dr_err *err);
/* If it is a frame of attached items, erases those whose owner is gone. */
DR_MUST enum dr_code dr_step_erase_orphans(struct dr_store *store, const struct dr_range *owners,
                                           const struct dr_batch *frame, struct dr_err *err);
/* The step's range, with the collection of the frame in the batch. Valid as long as that. */
struct dr_range dr_step_frame_range(const struct dr_step_run *run);
/* Whether the frame's schema says that its items have attached ones in the frames after it. */
bool dr_step_has_owners(const struct dr_batch *frame);

/* --- move.c: a range that goes to a history table --- */

/* Each sets run->move, also after a failure. The second also verifies the destination, and is
 * DR_REFUSED if a legal hold concerns it. */
DR_MUST enum dr_code dr_move_begin(struct dr_step_run *run, struct dr_err *err);
DR_MUST enum dr_code dr_move_begin_undo(struct dr_step_run *run, struct dr_err *err);
void dr_move_end(struct move *m); /* accepts NULL */
/* Archives the environment's batch, commits it to the history table, which it may create, and
 * erases it. Items that stayed are marked, and taken out of that table again. The caller counts the
 * batch and closes its frame. A failure may leave rows in both tables; if no retry will follow,
 * this calls dr_step_resolve_open_frames. */
DR_MUST enum dr_code dr_move_batch(struct dr_step_run *run, struct dr_tally *tally,
                                   struct dr_err *err);
/* At the end of a pass that ended with `rc`: DR_REFUSED if items are left that the history table
 * refuses, and `is_last` or `rc` say that no further pass will help. Otherwise returns `rc`. Resets
 * the count of refused items. */
DR_MUST enum dr_code dr_move_judge_pass(struct dr_step_run *run, enum dr_code rc, bool is_last,
                                        struct dr_err *err);
/* Call after probing frame `n`, which is in the batch. Corrects has_stayed and the tally, and
 * removes undeleted items from the history table. */
DR_MUST enum dr_code dr_move_settle(struct dr_step_run *run, struct dr_archive_reader *reader,
                                    uint64_t n, struct dr_tally *tally, struct dr_err *err);
/* After the restore of frame `n`, which is in the batch. Deletes the items that are back from the
 * history table. Sets the report's note if some were changed or missing there. */
DR_MUST enum dr_code dr_move_take_restored(struct dr_step_run *run, uint64_t n,
                                           struct dr_step_report *report, struct dr_err *err);

/* --- mask.c --- */

/* Call for every range. Removes its mask if a restore makes a copy, and sets run->is_update. For
 * other masks it sets range.mask_keys, from the queue or a key file. For a hash, a forward step
 * creates and commits the installation's key if there is none. */
DR_MUST enum dr_code dr_step_prepare_mask(struct dr_step_run *run, struct dr_err *err);

/* --- update.c --- */

extern const struct step_ops dr_step_ops_update; /* for a run whose writer is open */
/* Judges the newest frames, and writes their outcomes to the archive. Sets the checkpoint's counts
 * and the run's slice and cursor from the committed ones. Ends the relay, and overwrites the batch.
 * With slices, it drops the rows that later batches have skipped from the list of conflicts, and
 * all lines of earlier rollbacks. DR_CONFLICT if the operator must decide; the question is then in
 * the queue. */
DR_MUST enum dr_code dr_step_resume_update(struct dr_step_run *run, struct dr_err *err);
/* Sets the checkpoint from all frames, except those known to be uncommitted. */
void dr_step_count_updated(struct dr_step_run *run, const struct dr_archive_reader *reader);

/* --- ahead.c: batches that are read and sent to a bucket before their turn --- */

/* Swaps the next prefetched batch into env->batch, and sets run->frame and report->is_full. False
 * if there is none, or if it does not fit the budget or the epoch. All prefetched batches are then
 * dropped, and noted in the archive as not deleted. */
bool dr_ahead_take(struct dr_step_run *run, const struct dr_budget *budget,
                   struct dr_step_report *report);
/* Archives the current batch, unless dr_ahead_take has given it (`is_sent`), and waits until it is
 * durable. Reads and archives the next batches too. For that it may open a second connection, and
 * leave a thread running; see dr_ahead_join. */
DR_MUST enum dr_code dr_ahead_secure(struct dr_step_run *run, const struct dr_budget *budget,
                                     bool is_sent, struct dr_err *err);
/* Waits for the thread that dr_ahead_secure may leave using the writer and run->frame. */
void dr_ahead_join(struct dr_step_run *run);
/* Waits for the thread, records that the prefetched items were not deleted, and frees run->early
 * with its connection. Call before closing the writer. */
void dr_ahead_end(struct dr_step_run *run);

/* --- relay.c: takes that begin while the one before is archived and committed --- */

/* As dr_store_take for the step's range. It may use a take that was begun earlier. It may also
 * begin the next one, which holds its locks after this returns, and rolls back those that no longer
 * fit. */
DR_MUST enum dr_code dr_relay_take(struct dr_step_run *run, struct dr_take *take,
                                   struct dr_err *err);
/* Call before the batch of run->take is archived. Begins the one that follows, if that pays. That
 * take changes and locks rows on another connection, but does not commit before its turn. The first
 * such call only creates run->relay, with two threads and connections. */
void dr_relay_pass_on(struct dr_step_run *run);
/* `pending`: items before the batch that are not counted yet. */
bool dr_relay_is_last(const struct dr_step_run *run, const struct dr_budget *budget,
                      uint64_t pending);
void dr_relay_end(struct dr_step_run *run); /* rolls back what was begun */

/* --- recount.c --- */

/* dr_step_recount for a step without a runner. Sets run->spec, and opens run->reader. */
DR_MUST enum dr_code dr_step_recount_frames(struct dr_step_run *run, struct dr_err *err);

/* --- frames.c: the step's archive segment --- */

/* Opens or creates the segment as run->writer; a damaged one is refused. Except for a partition, it
 * then calls dr_step_resolve_open_frames or dr_step_resume_update, with all their effects. The
 * writer stays open if they fail. */
DR_MUST enum dr_code dr_step_open_writer(struct dr_step_run *run, struct dr_err *err);
/* Calls dr_step_judge_range, and dr_step_resolve_frame for each frame after the checkpoint. Leaves
 * run->has_open_frame set only after a failure. */
DR_MUST enum dr_code dr_step_resolve_open_frames(struct dr_step_run *run, struct dr_err *err);
/* dr_step_judge_frames for the step's range. Its probes overwrite the batch, and with a writer they
 * erase orphaned attached items. Does nothing unless the segment is an update's or takes
 * verdicts. */
DR_MUST enum dr_code dr_step_judge_range(struct dr_step_run *run, struct dr_archive_reader *reader,
                                         struct dr_err *err);
/* Must succeed before a commit that erases only some items of the environment's batch. Writes the
 * verdict DR_ARCHIVE_UNDECIDABLE for run->frame, once. */
DR_MUST enum dr_code dr_step_note_partial(struct dr_step_run *run, enum dr_remote_wait wait,
                                          struct dr_err *err);
/* Appends the batch to the archive as run->frame, and sets run->has_open_frame, also after a
 * failure. Durable, unless the writer is set to DR_REMOTE_LATER. Does not move the checkpoint. */
DR_MUST enum dr_code dr_step_archive_batch(struct dr_step_run *run, const struct dr_batch *b,
                                           struct dr_err *err);
/* Records that `gone` items of frame `n`, which is in the batch, were deleted. Their has_stayed
 * flags say which, and are trusted only if they match that count. */
void dr_step_note_frame(struct dr_step_run *run, const struct dr_batch *b, uint64_t n,
                        enum dr_archive_certainty certainty, uint64_t gone);
/* Moves the checkpoint past run->frame, and clears run->has_open_frame. With `has_undeleted` it
 * calls dr_step_keep_notes, which may wait for a bucket. */
void dr_step_close_frames(struct dr_step_run *run, bool has_undeleted);
/* Records how many items the store has erased, closes the frame, and moves the checkpoint. */
void dr_step_note_outcomes(struct dr_step_run *run, uint64_t erased);
/* After a failed erase: if the tally says that it was rolled back, notes in the archive that all
 * items of run->frame have stayed. Without this, what others delete or change would count as the
 * batch's. */
void dr_step_note_undone(struct dr_step_run *run, const struct dr_tally *tally);
/* Sends the notes to the bucket, and ignores a failure. In a folder they outlive this process
 * anyway. Leaves the writer set to DR_REMOTE_PATIENTLY. */
void dr_step_keep_notes(struct dr_step_run *run, enum dr_remote_wait wait);
/* Seals the segment and waits for the bucket. If that succeeds, sets checkpoint.archive_bytes. */
void dr_step_seal(struct dr_step_run *run);
/* Opens the step's segment for reading, with what the lease knows of it. */
DR_MUST enum dr_code dr_step_open_reader(const struct dr_step_run *run,
                                         struct dr_archive_reader **out, struct dr_err *err);
/* Loads frame `n`, which the queue has not recorded, into the batch, and probes the store. Counts
 * its erased items in the checkpoint, and moves that past the frame. With a writer, it first erases
 * orphaned attached items, notes the probable outcome in the archive, and may keep survivors. For a
 * move it calls dr_move_settle, which may delete from the history table. */
DR_MUST enum dr_code dr_step_resolve_frame(struct dr_step_run *run,
                                           struct dr_archive_reader *reader, uint64_t n,
                                           struct dr_err *err);
/* Empties the batch and fills it with frame `n` and its schema, without items that are known to
 * have stayed. A part of a big value gives no items. DR_CORRUPT if the frame is damaged. */
DR_MUST enum dr_code dr_step_load_frame(struct dr_archive_reader *reader, uint64_t n,
                                        struct dr_batch *batch, struct dr_err *err);
/* The same with only the chosen items; all if `chosen` is NULL. */
DR_MUST enum dr_code dr_step_load_items(struct dr_archive_reader *reader, uint64_t n,
                                        const struct dr_chosen_frame *chosen,
                                        struct dr_batch *batch, struct dr_err *err);

/* Whether only chosen items are restored. */
bool dr_step_is_partial(const struct dr_step_run *run);

/* --- unrestorable.c --- */

/* The key of the item's owner, or its own. Empty if it has none. */
void dr_step_read_group(const struct dr_item *item, bool is_attached, struct dr_str *out);
/* Tries the environment's batch in a dry run. Sets each item's reject as a write would, and
 * has_stayed for those that are there. */
DR_MUST enum dr_code dr_step_try_batch(struct dr_step_run *run, struct dr_err *err);
/* Replaces run->unrestorable, its bounds and run->present by what a dry run finds in the frames
 * erased together with frame `n`. Overwrites the batch. Does nothing if they are known, or for a
 * collection without attached items. */
DR_MUST enum dr_code dr_step_find_unrestorable(struct dr_step_run *run, uint64_t n,
                                               struct dr_err *err);
/* Call after restoring frame `n`. If another client has attached items to an owner's key since the
 * trial, marks that group unrestorable, and erases what this run wrote of it. Uses the batch. */
DR_MUST enum dr_code dr_step_take_back(struct dr_step_run *run, uint64_t n, uint64_t *count_out,
                                       struct dr_err *err);

/* ceiling.c: runs a batch that erases, no larger than the store has been found to take. After a
 * rejection it lowers the operation's ceiling for this process, and returns DR_STOPPED, so that the
 * step is given back and begins again at once. DR_REFUSED if even a single item keeps being
 * rejected. */
DR_MUST enum dr_code dr_step_batch_within_ceiling(struct dr_step_run *run,
                                                  const struct dr_budget *budget,
                                                  struct dr_step_report *report,
                                                  struct dr_err *err);

/* parents.c: the end of the reason for a missing parent, which names the later operations on the
 * parent tables; or "". The first call opens a connection, and keeps the text in the run. */
const char *dr_step_trace_parents(struct dr_step_run *run);

/* ---- tier.c ---- */

/* Writes and removes the tier's files until they match the archive (dr_tier_sync). A failure sets
 * lease->is_node_blameless. DR_STOPPED if the legal holds change meanwhile. */
DR_MUST enum dr_code dr_step_sync_tier(struct dr_step_run *run, struct dr_err *err);
/* Records in the queue which items of env->batch, the frame `n`, are back. In a dry run, those are
 * the ones that were found in the store. `have_stayed` records that they never left it. */
DR_MUST enum dr_code dr_step_note_returns(struct dr_step_run *run, uint64_t n, bool have_stayed,
                                          struct dr_err *err);
/* After the last batch of any step: the rollback's last one takes the rows out of the tier. A
 * damaged archive only gives a warning in the queue. */
DR_MUST enum dr_code dr_step_end_tier_undo(struct dr_step_run *run, struct dr_err *err);
