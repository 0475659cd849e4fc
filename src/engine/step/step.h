/* SPDX-License-Identifier: Apache-2.0 */
/* How one step is done, batch by batch: erase, verify, command, and the undo of each.
 *
 * A run works on a lease and moves its mark; the caller saves the mark. Every batch
 * is safe to repeat. One thread per run. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "engine/custody/custody.h"
#include "engine/queue/queue.h"
#include "engine/runner.h"
#include "engine/undo/undo.h"

/* What is known of a store's layout beyond the plan; kept by a thread beside its store handle, so
 * that a changed epoch costs one survey and not one per step. */
struct dr_layout;
DR_MUST enum dr_code dr_layout_create(struct dr_layout **out, struct dr_err *err);
void dr_layout_destroy(struct dr_layout *l);

struct dr_step_env {
    struct dr_session session; /* for the lease's URL and command; borrowed */
    struct dr_layout *layout;  /* of that store */
    struct dr_batch *batch;    /* scratch */
    const char *data_dir;
    struct dr_queue *queue;          /* for documents; a runner may rely on it */
    struct dr_archive_place archive; /* of the lease: dr_custody_step_place */
    struct dr_undo *undo;            /* for the undo of an erase step */
    uint64_t run_time_ms;            /* of the job; 0: no limit */
    /* The operation's request, for steps whose command refers to it; borrowed for the run's life.
     */
    enum dr_code (*request)(void *arg, const char **text_out, struct dr_err *err);
    /* Slice `n` of a request that has slices (engine/request/slices.h). The caller frees it. */
    enum dr_code (*slice)(void *arg, uint64_t n, char **text_out, struct dr_err *err);
    /* Asked between archiving and erasing: DR_OK, DR_LOST when the lease is no longer ours,
     * DR_STOPPED when the operation shall do no further batch. */
    enum dr_code (*still_mine)(void *arg, struct dr_err *err);
    /* Optional. Shows why the batch cannot end yet, and waits a moment. False if the step must be
     * given back instead. */
    bool (*wait)(void *arg, const char *reason);
    /* Optional. Whether max_items allows so many more items. */
    bool (*may_erase)(void *arg, uint64_t items);
    void *arg;
};

struct dr_step_report {
    bool is_done;    /* nothing of the step is left */
    bool is_full;    /* the budget limited the batch, even if `read` stayed below it */
    bool is_restore; /* a step that is not an undo has put items back */
    uint64_t items;  /* erased or put back by this batch */
    uint64_t read;   /* items looked at */
    uint64_t bytes;
    uint64_t late;               /* verify: matches written behind the walk, left to the next run */
    uint32_t pass;               /* erase: the pass that this batch belongs to */
    bool is_swept_later;         /* erase: another pass will follow this one */
    const char *note;            /* static text for the operation's report, or NULL */
    enum dr_note_code note_code; /* what later steps may learn from the note */
};

struct dr_step_run;
/* Prepare: parse the command, check the layout, open the archive, find out what an interrupted try
 * has done (lease->needs_probe is cleared then). Borrows env and lease for the run's life. */
DR_MUST enum dr_code dr_step_begin(const struct dr_step_env *env, struct dr_lease *lease,
                                   struct dr_step_run **out, struct dr_err *err);
/* Do one batch within the budget and move lease->mark. After an error the run must be ended.
 * budget->items_max 0 only looks: DR_BRAKED, with nothing touched, when there is an item to erase.
 */
DR_MUST enum dr_code dr_step_batch(struct dr_step_run *run, const struct dr_budget *budget,
                                   struct dr_step_report *report, struct dr_err *err);
void dr_step_end(struct dr_step_run *run); /* accepts NULL */

/* A step whose batches take two deletes records a cleanup, since it may be stopped between them.
 * That erases the archived items of its last batch whose owners are gone. */
bool dr_step_is_orphans_cleanup(const struct dr_cleanup *c);
DR_MUST enum dr_code dr_step_clean_up_orphans(struct dr_queue *q, const struct dr_op *op,
                                              struct dr_store *store, const struct dr_cleanup *c,
                                              struct dr_err *err);
