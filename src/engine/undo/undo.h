/* SPDX-License-Identifier: Apache-2.0 */
/* What the undo of one erase step is given, whether the engine or a runner does it: the mode, the
 * operator's options, and the list of items that did not come back.
 *
 * A rollback runs in rounds. Each round reads the whole archive, puts back what is missing, and
 * counts from zero. The list is the file conflicts.jsonl in the operation's archive folder, with
 * one
 * {"table", "key", "reason", "fate", "cause", ...} on each line. It holds keys, so it expires with
 * the archive. One thread per struct; several steps may write the same list. Blocks. */
#pragma once

#include "base/cipher.h"
#include "base/json.h"
#include "base/str.h"
#include "engine/undo/choice.h"
#include "store/restore.h"

struct dr_later;
struct dr_lease;
struct dr_queue;

struct dr_undo {
    struct dr_restore restore;      /* unless its mode is to write, no file may be changed either */
    const struct dr_choice *choice; /* NULL in a rollback */
    uint32_t round;
    bool is_repeat_possible; /* an earlier holder may have listed more than it had saved */
    const char *data_dir;
    struct dr_queue *shared; /* if set, this state keeps the list instead of the file */
    int64_t op_id, step_id;
    struct dr_cipher_key key; /* seals the lines, if it is set */
    /* A dry run has not undone the steps that dropped tables, so a missing table is no misfit. */
    bool creates_tables;
    bool is_recount;   /* a dry run that tells a cold tier which items it has found in the store */
    uint64_t written;  /* the step adds the items that were missing and are back now */
    uint64_t left_out; /* and those of erased people (engine/privacy/erasure/sieve.h) */
    struct dr_str lines; /* listed, but not saved yet */
    bool has_failed;     /* a line is missing */
    struct dr_str
        personal; /* the quoted columns by which erasures find or clear items of the step */
    /* A dry run gets the saved lines instead of the file. May be NULL. */
    void (*show)(void *arg, const struct dr_str *lines);
    void *arg;
    struct dr_later *later; /* later.h; owned, and may be handed on to the next step */
    /* In the rollback of a part, or NULL: the deleted items that the parts before it have not put
     * back, as [{"op", "store", "lines": [{"table", "key", "fate", "cause", "differs"}]}]. See
     * lost.h. */
    json_t *lost;
    /* The items that might go to a stranger because of those, by the fate that they share. */
    struct dr_choice orphans[DR_DISPOSITION_MISFIT + 1];
};
/* For writing, without options. Borrows `data_dir`. */
void dr_undo_init(struct dr_undo *u, const char *data_dir, const struct dr_lease *l);
/* Also frees u->later and the restore's `mentions` and `lost`, and wipes the key. */
void dr_undo_fini(struct dr_undo *u);

/* Why this item of the step must not be written, or NULL: it is an orphan, or a later operation has
 * taken it. There are at most DR_WITHHELD_REASONS different results. They have no key, and are
 * valid until the next dr_later_look. */
constexpr int DR_WITHHELD_REASONS = 4;
const struct dr_reject *dr_undo_withheld(const struct dr_undo *u, uint64_t frame, uint64_t item);
bool dr_undo_withholds(const struct dr_undo *u, uint64_t frame); /* any item of it */
bool dr_undo_is_withheld(const struct dr_reject *reject);        /* a copy of such a result */

/* `position` numbers the step's batches within the round, from 0. A step first calls resume with
 * the position at which it goes on. That drops from the saved list what any step listed in other
 * rounds, and what this step listed from there on, so that a repeated batch lists nothing twice.
 * Does nothing unless the mode is to write. */
DR_MUST enum dr_code dr_undo_resume(struct dr_undo *u, uint64_t position, struct dr_err *err);
/* Adds a line to u->lines, for dr_undo_save. If it cannot be made, that call fails. */
void dr_undo_list(struct dr_undo *u, uint64_t position, const char *table,
                  const struct dr_reject *reject);
/* The same with further members for the line, which are borrowed. */
void dr_undo_list_with(struct dr_undo *u, uint64_t position, const char *table,
                       const struct dr_reject *reject, json_t *more);
/* After dr_undo_resume, gives the lines that this step has saved in this round. */
DR_MUST enum dr_code dr_undo_recall(const struct dr_undo *u,
                                    void (*take)(void *arg, const json_t *line), void *arg,
                                    struct dr_err *err);
/* One line for `items` items whose keys are lost with their frame. `table` may be NULL. */
void dr_undo_list_damage(struct dr_undo *u, uint64_t position, const char *table, uint64_t items,
                         const char *reason);
/* One line for `items` items with the same cause, without their keys. */
void dr_undo_list_many(struct dr_undo *u, uint64_t position, const char *table, uint64_t items,
                       const struct dr_reject *reject);
/* Call before the batch counts as done. Appends u->lines to the file or the shared state, durably;
 * a dry run gives them to u->show instead. Empties u->lines, also after a failure. */
DR_MUST enum dr_code dr_undo_save(struct dr_undo *u, struct dr_err *err);
/* Forgets the lines of a batch that has failed. */
void dr_undo_discard(struct dr_undo *u);
