/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of engine/tier share. */
#pragma once

#include "engine/tier/tier.h"

/* ---- work.c: one holder's work in a place ---- */

struct tier_work {
    struct dr_queue *queue;
    struct dr_tier_caller caller;
    bool is_repair;     /* the place may lack the files of its record */
    struct dr_set lost; /* in a repair: tier_name_part of each part that it has given up */
    bool is_adoption;   /* the place may be another installation's */
                        /* Set by tier_work_in. */
    struct dr_tier_lock lock;
    struct dr_tier_io io;
    json_t *layouts; /* {FOLDER: layout} */
    dr_mono_ms asked_at, locked_at;
    bool is_claimed;  /* the place names this installation as its owner */
    bool has_changes; /* to the record, so its copy in the place is renewed */
};

static inline char *tier_name_part(int64_t op_id, const char *folder, int32_t period)
{
    return dr_asprintf("%lld/%s/%d", (long long)op_id, folder, period);
}

typedef enum dr_code (*tier_task)(struct tier_work *w, void *arg, struct dr_err *err);
/* Locks the place, removes its leftovers, runs the task, and records how that ended. */
DR_MUST enum dr_code tier_work_in(struct tier_work *w, const char *place, tier_task task, void *arg,
                                  struct dr_err *err);
DR_MUST enum dr_code tier_save_layout(struct tier_work *w, const char *folder, const json_t *layout,
                                      struct dr_err *err);
/* Asks the caller, and keeps the lock. Cheap. */
DR_MUST enum dr_code tier_go_on(void *work, struct dr_err *err);
/* DR_NOT_FOUND if the place has none of its newest files, as a disk that is not mounted. */
DR_MUST enum dr_code tier_check_presence(struct dr_queue *q, struct dr_tier_place *place,
                                         struct dr_err *err);
/* *out has the id 0 if the operation has no archive any more. */
DR_MUST enum dr_code tier_find_archive(struct dr_queue *q, int64_t op_id, struct dr_op *out,
                                       struct dr_err *err);

/* `op` has the id 0 if its archive is gone. */
typedef enum dr_code (*tier_op_visit)(void *arg, const struct dr_tier_op *tier,
                                      const struct dr_op *op, struct dr_err *err);
/* Visits the stale purges of a place, or with `place` NULL all that may have files anywhere. One
 * that fails with an error of its own does not hold up the others. Returns the first failure. */
DR_MUST enum dr_code tier_each_op(struct dr_queue *q, const char *place, tier_op_visit visit,
                                  void *arg, struct dr_err *err);

/* ---- owner.c ---- */

/* DR_REFUSED if the place is another installation's. `q` may be NULL. */
DR_MUST enum dr_code tier_check_owner(struct dr_queue *q, struct dr_tier_place *place,
                                      bool *is_claimed_out, struct dr_err *err);
/* The same, and makes a place without an owner this installation's. */
DR_MUST enum dr_code tier_claim(struct tier_work *w, struct dr_err *err);
/* Leaves a copy of the record in the place, for dr_tier_adopt. A place without files is given up.
 */
DR_MUST enum dr_code tier_copy_record(struct tier_work *w, struct dr_err *err);

/* ---- change.c: files that replace others ---- */

/* Where an added file's rows come from. */
struct tier_source {
    const struct dr_tier_table *table; /* with `pile`; or NULL */
    const struct dr_tier_pile *pile;
    size_t removed_from, removed_count; /* or else these files of tier_change.removed */
};

struct tier_change { /* zeroed it is empty */
    const struct dr_tier_piles *piles, *packs;
    struct dr_tier_files added;
    struct tier_source *source; /* one for each added file */
    struct dr_tier_file **removed;
    size_t removed_count;
    bool is_loss;        /* see dr_tier_swap */
    uint64_t raw_values; /* set by tier_change_apply */
    size_t source_room, removed_room;
};
void dr_auto_change(struct tier_change *c);

/* Adds a file for a pile. `part` says whose it is. */
void tier_change_add_pile(struct tier_change *c, const struct dr_tier_table *table,
                          const struct dr_tier_pile *pile, struct dr_tier_part part);
/* Replaces files of one period and the same columns by one with the parts that are not dropped, if
 * there are any. Borrows the files, whose parts are loaded. Returns the new file, or NULL. */
struct dr_tier_file *tier_change_replace(struct tier_change *c, const struct tier_work *w,
                                         struct dr_tier_file *const *file, size_t count);
/* Readers see the new files before the old ones go. After a failure the record is unchanged, or
 * only has leftovers. DR_CONFLICT if a file to copy from is missing or has changed. */
DR_MUST enum dr_code tier_change_apply(struct tier_change *c, struct tier_work *w,
                                       struct dr_err *err);
DR_MUST enum dr_code tier_remove_leftovers(struct tier_work *w, struct dr_err *err);

/* ---- sync.c ---- */

/* Like dr_tier_sync for a purge, in a locked place, and whether or not it seems up to date. */
DR_MUST enum dr_code tier_sync_op(struct tier_work *w, int64_t op_id, struct dr_err *err);

/* ---- upkeep.c ---- */

/* Removes the table's rows that have reached their age, and compacts its files. */
DR_MUST enum dr_code tier_tidy_table(struct tier_work *w, const char *folder, struct dr_err *err);
/* Whether rows stay longer under one age than under another, which may be NULL. */
bool tier_is_longer(const char *keep, const char *other, dr_wall_ms now);
/* Whether the rows of a dated period have reached this age. */
bool tier_is_aged(int32_t period, const char *keep, dr_wall_ms now);

/* ---- held.c ---- */

/* DR_REFUSED if the erasure would take a held row out of the operation's files. */
DR_MUST enum dr_code tier_guard_held_rows(struct dr_queue *q, const struct dr_op *op,
                                          const struct dr_erasure *e, struct dr_err *err);

/* ---- views.c ---- */

/* Like dr_tier_add_sql for the table of `files`, which are at least one. May complete `layouts`. */
void tier_add_views(struct dr_queue *q, const char *dialect, const char *place,
                    const json_t *layouts, struct dr_tier_files *files, struct dr_str *out);

/* ---- check.c ---- */

enum tier_fault { TIER_MISSING, TIER_CHANGED, TIER_UNKNOWN, TIER_LEFTOVER };

struct tier_check {
    struct dr_queue *queue;
    const struct dr_tier_io *io;
    bool reads_files;
    /* `file` is one of `files` for the first two faults, and otherwise NULL. */
    enum dr_code (*tell)(struct tier_check *check, enum tier_fault fault, const char *name,
                         struct dr_tier_file *file, struct dr_err *err);
    void *arg;
    struct dr_tier_files files; /* the live ones; the caller releases them */
};
/* Compares a table's folder with the record. Needs no lock. */
DR_MUST enum dr_code tier_check_table(struct tier_check *check, const char *folder,
                                      struct dr_err *err);
