/* SPDX-License-Identifier: Apache-2.0 */
/* What a step is given for its run, and what it reports after each batch. */
#pragma once

#include "archive/repository/place.h"
#include "engine/queue/queue.h"
#include "engine/runner.h"

struct dr_layout;
struct dr_undo;

struct dr_step_env {
    struct dr_session session; /* for the lease's URL and command; borrowed */
    struct dr_layout *layout;  /* of that store */
    struct dr_batch *batch;    /* scratch */
    const char *data_dir;
    struct dr_queue *queue;             /* for documents; a runner may rely on it */
    struct dr_archive_location archive; /* of the lease: dr_registry_step_location */
    struct dr_undo *undo;               /* for the undo of an erase step */
    uint64_t run_time_ms;               /* of the job; 0: no limit */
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

/* For each further connection that the step opens (sql/db/sqldb_guards.h). May be NULL. */
static inline const struct dr_sqldb_guards *dr_step_guards(const struct dr_step_env *env)
{
    return dr_store_guards(env->session.store);
}

struct dr_step_report {
    bool is_done;       /* nothing of the step is left */
    bool is_full;       /* the budget limited the batch, even if `read` stayed below it */
    bool must_be_saved; /* the next batch destroys what the checkpoint could be learned from */
    bool is_restore;    /* a step that is not an undo has put items back */
    uint64_t items;     /* erased or put back by this batch */
    uint64_t read;      /* items looked at */
    uint64_t bytes;
    uint64_t trips;        /* a batch of any size may need so many round trips; 0: a few */
    const char *unindexed; /* the columns that it may have searched without an index, or NULL */
    uint64_t late;         /* verify: matches written behind the walk, left to the next run */
    uint32_t pass;         /* erase: the pass that this batch belongs to */
    bool is_swept_later;   /* erase: another pass will follow this one */
    const char *note;      /* static text for the operation's report, or NULL */
    enum dr_note_code note_code; /* what later steps may learn from the note */
};
