/* SPDX-License-Identifier: Apache-2.0 */
/* What the runner keeps while it holds the lease of one step. One worker thread. */
#ifndef DR_JOBS_SQL_FAMILY_RUN_PRIVATE_H
#define DR_JOBS_SQL_FAMILY_RUN_PRIVATE_H

#include "engine/step/step.h"
#include "jobs/sql_family/restore_private.h"

/* In the order of the plan. */
enum fam_step { FAM_COLLECT, FAM_ERASE, FAM_VERIFY };
enum { FAM_KEYS_PER_FRAME = 10000 };

/* Progress, as each frame of the journal records it. The types are those of json_unpack. */
struct fam_state {
    json_int_t pass;          /* over the collected keys */
    json_int_t frame, offset; /* the next key */
    json_int_t done;
    json_int_t first_frame; /* of the journal; earlier ones have been rolled back */
    json_int_t orphans;     /* found by the sweep, but needed by kept rows */
    json_int_t started_at;
    int is_sweeping; /* `frame` and `offset` point into the journal instead of the keys */
    int is_undo;     /* a rollback has begun */
    int is_begun;    /* the family of the next key is partly erased */
    int needs_pass;
    json_t *deleted, *changed; /* counts by table */
};

/* What the open transaction has done. */
struct fam_frame {
    struct dr_archive_item *item;
    size_t item_count, item_room;
    uint64_t rows, keyed_rows, bytes;
    json_t *sections;  /* which items belong to which table */
    json_t *witnesses; /* [query, count after the commit] */
    json_t *tables;    /* the entries that the sections refer to */
};

/* A frame of the journal, as it is read. */
struct fam_entry {
    json_t *manifest; /* with the members of the frame's schema; release it with json_decref */
    const struct dr_archive_item *item; /* valid until the journal is read again */
    uint64_t item_count;
    uint64_t number;
};

/* A round of the rollback. */
struct fam_walk {
    uint64_t position;  /* frames passed, from the newest */
    json_t *state;      /* that the next frame must have ended with; NULL: not known yet */
    uint64_t done;      /* deleted rows of the frames that are still to come */
    bool has_damage;    /* since the last readable frame */
    uint64_t tail_rows; /* that the damaged frames at the end have deleted, as far as is known */
    uint64_t undone, written;               /* by this batch */
    uint64_t rejected[DR_FATE_DAMAGED + 1]; /* by this batch */
    json_t *todays_links;                   /* for format 1, */
    struct fam_counts tables_met;           /* and the tables whose renaming they allow for */
    bool lacks_named_locks;
    bool has_split_family; /* over several frames */
};

/* The rows of a restore, by their hashes; see choose.c. */
struct fam_chosen {
    bool is_ready;
    struct fam_counts parents;  /* the values by which children refer to chosen rows */
    struct fam_counts rows;     /* their identities, in tables that also have changed rows */
    struct fam_counts needed;   /* other rows that they depend on */
    struct fam_counts frames;   /* 1 + the number of each frame that has chosen rows */
    struct fam_counts compared; /* tables */
    uint64_t progress;          /* that the next frame of a pass must not exceed */
    struct dr_choice erased;    /* rows of erased people, which a rollback leaves out as well */
    struct fam_counts erased_parents; /* the values by which children refer to those */
    uint64_t left_out;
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
    json_int_t history; /* a hash of the server's; it changes when commits may have been lost */
    struct fam_state state;
    json_t *before; /* the state when the transaction began */
    struct fam_frame frame;
    struct dr_str encoded;
    /* erase */
    enum fam_stop stop;
    bool is_alone;         /* the batch has one family, so a part of it may be committed */
    bool is_hasty;         /* PostgreSQL: leaves are deleted without being counted first */
    bool has_met_obstacle; /* such as a lock or a huge family, so no later batch is hasty */
    uint64_t rows_max, bytes_max;
    uint64_t roots_max, rows_per_root, bytes_per_row; /* learnt from earlier batches */
    uint64_t unsaved_batches;                         /* of the sweep */
    /* rollback */
    struct fam_walk walk;
    struct fam_restorer restorer;
    struct fam_chosen chosen;
    /* verify */
    uint64_t present, matching;
};

/* ---- journal.c ---- */

void fam_segment_read(struct fam_run *r, enum fam_step step, struct dr_archive_reader **out);
/* Both leave the manifest NULL if the frame is damaged; only the first fails then. */
struct fam_entry fam_journal_read(struct fam_run *r, uint64_t n);
struct fam_entry fam_journal_try(struct fam_run *r, uint64_t n);
json_t *fam_state_json(struct fam_run *r); /* a copy of r->state */
/* The rows that a state counts as deleted or changed. */
uint64_t fam_state_progress(const json_t *state);
/* Opens the journal for the purge, finds out which transactions committed, and sets r->state. */
void fam_journal_open(struct fam_run *r);
/* Only reads the newest state. False if the last frame is damaged, or there is none. */
bool fam_journal_inspect(struct fam_run *r);
/* After that, whether a failover has lost some of the purge. Corrects r->state. */
bool fam_journal_has_lost_commits(struct fam_run *r);
/* After that, whether the last transaction was in doubt and did not commit. Corrects r->state. */
bool fam_journal_is_last_void(struct fam_run *r);
/* After that, records the answer, that a rollback has begun, and the twins that it has found. */
void fam_journal_end(struct fam_run *r, bool is_last_void, const struct fam_counts *twins);
/* Starts an empty frame. */
void fam_frame_begin(struct fam_run *r);
/* The schema of the frame. Release it with json_decref. */
json_t *fam_frame_schema(struct fam_run *r);
/* Starts a transaction and its frame. */
void fam_journal_begin(struct fam_run *r);
/* Syncs the frame with r->state, then commits the transaction. */
void fam_journal_commit(struct fam_run *r);
void fam_journal_seal(struct fam_run *r); /* when the step ends */
void fam_journal_close(struct fam_run *r);

/* ---- witness.c ---- */

/* Offers a row that is being deleted or changed as a witness, and counts it. */
void fam_witness_offer(struct fam_run *r, const struct fam_table *t,
                       const struct fam_layout *layout, const struct dr_value *value);
/* Asks the frame's witnesses whose answer is not known beforehand. Call it after all changes. */
void fam_witness_complete(struct fam_run *r);
/* Uses a transaction of its own. */
bool fam_witness_says_committed(struct fam_db *db, const json_t *witnesses);

/* ---- keys.c ---- */

void fam_collect(struct fam_run *r);
void fam_slices_attach_stored(struct fam_run *r);
/* The table and what selects its rows, as a text for the certificate. */
json_t *fam_selection_json(const struct fam_run *r);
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
uint64_t fam_delete_where(struct fam_run *r, struct fam_table *t, const char *condition);
/* SQLite. False if more than `rows_max` rows match; the batch must then be rolled back. */
bool fam_delete_if_few(struct fam_run *r, struct fam_table *t, const char *condition,
                       uint64_t rows_max);
/* PostgreSQL and MySQL: deletes any `rows_max` of the matching rows of a table without a key. */
void fam_delete_some(struct fam_run *r, struct fam_table *t, const char *condition,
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

/* ---- survey.c ---- */

/* Makes `extra` that of the survey, and releases it. */
void fam_survey_keep(struct fam_db *db, json_t *extra, struct dr_survey *s);
/* Releases what a survey's run holds, except its job, and returns its failure. */
enum dr_code fam_survey_end(struct fam_run *r, struct dr_err *err);

/* ---- promise.c ---- */

/* After the census: refuses a job whose rollback could not work, and rehearses it. Returns
 * {"warnings": [TEXT], "rehearsed": ROWS, "obstacle": TEXT}; release it with json_decref. */
json_t *fam_promise(struct fam_run *r);

/* ---- undo.c ---- */

/* Calls `visit` for the readable frames, newest first, until it returns false. */
void fam_each_frame(struct fam_run *r, bool (*visit)(struct fam_run *r, const struct fam_entry *e));
/* All rows of a frame, linked. */
struct fam_sections fam_frame_sections(struct fam_run *r, const struct fam_entry *e);

/* ---- twins.c ---- */

/* Whether the frame may have rows without a key that were chosen one by one, by SQLite's rowid.
 * Any other frame may then have identical ones. */
bool fam_twins_are_scattered(struct fam_run *r, const struct fam_entry *e);
/* Sets r->restorer.twins before any row is put back, or to what a restore found at that time. */
void fam_twins_find_left(struct fam_run *r);

/* ---- choose.c ---- */

/* Follows the undo's choice through the journal. Until then, all rows are chosen. */
void fam_choose(struct fam_run *r);
void fam_choose_fini(struct fam_chosen *c);
bool fam_is_frame_chosen(const struct fam_run *r, uint64_t n);
/* Leaves the chosen rows, under the names of their targets. In a dry run it also takes out those
 * whose table is yet to be created, and returns their number. */
uint64_t fam_choose_rows(struct fam_run *r, const struct fam_entry *e, struct fam_sections *all);

/* ---- one batch of each step; they return whether the step is done ---- */

bool fam_erase_batch(struct fam_run *r, const struct dr_budget *budget,
                     struct dr_step_report *report);
void fam_undo_open(struct fam_run *r);
bool fam_undo_batch(struct fam_run *r, struct dr_step_report *report);
void fam_undo_close(struct fam_run *r);
bool fam_verify_batch(struct fam_run *r, struct dr_step_report *report);

#endif
