/* SPDX-License-Identifier: Apache-2.0 */
/* What the runner keeps while it holds the lease of one step. One worker thread. */
#ifndef DR_JOBS_SQL_FAMILY_RUN_PRIVATE_H
#define DR_JOBS_SQL_FAMILY_RUN_PRIVATE_H

#include "archive/archive.h"
#include "engine/step/step.h"
#include "jobs/sql_family/model_private.h"

/* In the order of the plan. */
enum fam_step { FAM_COLLECT, FAM_ERASE, FAM_VERIFY };
enum { FAM_KEYS_PER_FRAME = 10000 };

/* Progress, as each frame of the journal records it. The types are those of json_unpack. */
struct fam_state {
    json_int_t pass;          /* over the collected keys */
    json_int_t frame, offset; /* the next key; in a rollback, the frames left to put back */
    json_int_t done, undone, conflicts;
    json_int_t first_frame;  /* of the journal; earlier ones have been rolled back */
    json_int_t orphans;      /* found by the sweep, but needed by kept rows */
    json_int_t listed_bytes; /* the length of the list of conflicts */
    json_int_t started_at;
    int is_sweeping; /* `frame` and `offset` point into the journal instead of the keys */
    int is_undo;
    int is_begun; /* the family of the next key is partly erased */
    int needs_pass;
    int is_void;               /* rollback: the next frame's transaction did not commit */
    json_t *deleted, *changed; /* counts by table */
};

/* What the open transaction has done. */
struct fam_frame {
    struct dr_archive_item *item;
    size_t item_count, item_room;
    uint64_t rows, keyed_rows, bytes;
    json_t *sections;  /* which items belong to which table */
    json_t *witnesses; /* [query, count after the commit] */
    json_t *lost;      /* rollback: new members of fam_run.lost */
};

/* Why a batch stopped before its families were gone. */
enum fam_stop { FAM_GOING, FAM_FULL, FAM_HEAVY, FAM_HELD };

struct fam_run {
    struct fam_db db;
    const struct dr_step_env *env;
    struct dr_lease *lease;
    enum fam_step step;
    json_t *job, *command;
    bool with_archive;
    struct fam_model *model;
    dr_mono_ms model_until;
    /* collected keys */
    struct dr_archive_reader *keys;
    const struct dr_archive_item *key; /* of frame `key_frame` */
    uint64_t key_count, key_frame;
    /* journal */
    struct dr_archive_writer *writer;
    struct dr_archive_reader *reader;
    uint64_t frame_count;
    struct fam_state state;
    json_t *before; /* the state when the transaction began */
    struct fam_frame frame;
    struct dr_str encoded;
    /* erase */
    enum fam_stop stop;
    bool is_alone; /* the batch has one family, so a part of it may be committed */
    uint64_t rows_max, bytes_max;
    uint64_t roots_max, rows_per_root, bytes_per_row; /* learnt from earlier batches */
    uint64_t unsaved_batches;                         /* of the sweep */
    /* rollback: keys of rows that could not be put back */
    struct fam_hashes lost;
    struct fam_hashes taken; /* keys of this frame's missing parents that new rows have now */
    struct dr_str conflicts; /* this frame's lines for the list */
    /* verify */
    uint64_t present, matching;
};

/* ---- journal.c ---- */

void fam_segment_read(struct fam_run *r, enum fam_step step, struct dr_archive_reader **out);
/* The manifest of a frame of r->reader, or NULL. Release it with json_decref. */
json_t *fam_journal_read(struct fam_run *r, uint64_t n, const struct dr_archive_item **item_out,
                         uint64_t *count_out);
/* Opens the journal, finds out whether its last transaction committed, and sets r->state. */
void fam_journal_open(struct fam_run *r);
/* Only reads the state that the erase step ended with. */
void fam_journal_inspect(struct fam_run *r);
/* Starts a transaction and its frame. */
void fam_journal_begin(struct fam_run *r);
/* A query for the rows that look like this one. In a rollback, `value` is a whole row. */
const char *fam_journal_lookup(struct fam_run *r, const struct fam_table *t,
                               const struct fam_columns *columns, const struct dr_value *value);
/* Offers a row that is being deleted, changed or put back as a witness, and counts it. */
void fam_journal_note(struct fam_run *r, const struct fam_table *t,
                      const struct fam_columns *columns, const struct dr_value *value);
/* Syncs the frame with r->state, then commits the transaction. */
void fam_journal_commit(struct fam_run *r);
void fam_journal_close(struct fam_run *r);

/* ---- keys.c ---- */

void fam_collect(struct fam_run *r);
/* True when r->state is past the last key. Opens the file, so call it first. */
bool fam_keys_at_end(struct fam_run *r);
/* The next handles, all of one table. A table without a key has one empty handle for all rows. */
struct fam_rows fam_keys_next(struct fam_run *r, uint64_t count_max);
void fam_keys_advance(struct fam_run *r, size_t count);
void fam_keys_totals(struct fam_run *r, uint64_t *chosen_out, uint64_t *kept_out);
/* Counts those of the keys that the job still selects. */
uint64_t fam_keys_matching(struct fam_run *r, const struct fam_rows *keys);

/* ---- orphans.c ---- */

/* Whether the database lets a child be written after its parent in `t` has gone. */
bool fam_may_get_orphans(const struct fam_run *r, const struct fam_table *t);
/* The next handles of such parents in a frame of the journal, all of one table. Moves *offset
 * forward to the item of the first. They are valid until the journal is read again. */
struct fam_rows fam_deleted_parents(struct fam_run *r, uint64_t frame, json_int_t *offset,
                                    uint64_t count_max);
/* Both leave out the children of parents that exist. */
uint64_t fam_orphans_count(struct fam_run *r, const struct fam_rows *parents);
void fam_orphans_erase(struct fam_run *r, const struct fam_rows *parents);

/* ---- change.c: statements that change rows, which go into the frame ---- */

/* `condition` may end in a LIMIT. Returns the number of rows. */
uint64_t fam_delete_where(struct fam_run *r, const struct fam_table *t, const char *condition);
/* SQLite. False if more than `rows_max` rows match; the batch must then be rolled back. */
bool fam_delete_if_few(struct fam_run *r, const struct fam_table *t, const char *condition,
                       uint64_t rows_max);
/* Deletes a list of locked groups of rows that may refer to each other. */
void fam_delete_together(struct fam_run *r, const struct fam_rows *groups);
/* Does a link's SET NULL or SET DEFAULT to at most `rows_max` rows. True if none is left. */
bool fam_reset(struct fam_run *r, const struct fam_link *l, const char *condition,
               uint64_t rows_max);

/* ---- descend.c: these go on until they are done or r->stop is set ---- */

void fam_purge_rows(struct fam_run *r, struct fam_rows locked);
void fam_purge_where(struct fam_run *r, struct fam_table *t, const char *condition);
void fam_follow(struct fam_run *r, const struct fam_link *l, const char *condition);

/* ---- restore.c ---- */

/* Archived rows of one table. They are whole rows, with values only in `columns`. */
struct fam_section {
    struct fam_rows rows;
    struct fam_columns columns;
    struct fam_section *next; /* that was deleted together with this one */
};
/* Fills r->taken from the handles of deleted parents. */
void fam_restore_note_taken(struct fam_run *r, const struct fam_rows *parents);
void fam_restore_deleted(struct fam_run *r, struct fam_section *first);
/* `reset` has the SQL of the value that each changed column was set to. */
void fam_restore_changed(struct fam_run *r, struct fam_section *s, json_t *reset);

/* ---- one batch of each step; they return whether the step is done ---- */

bool fam_erase_batch(struct fam_run *r, const struct dr_budget *budget,
                     struct dr_step_report *report);
void fam_undo_open(struct fam_run *r);
bool fam_undo_batch(struct fam_run *r, struct dr_step_report *report);
bool fam_verify_batch(struct fam_run *r, struct dr_step_report *report);

#endif
