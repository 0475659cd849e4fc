/* SPDX-License-Identifier: Apache-2.0 */
/* What the runner keeps while it holds the lease of one step. One worker thread. */
#pragma once

#include "engine/step/fate.h"
#include "engine/step/step.h"
#include "jobs/sql/family/restore_private.h"

/* In the order of the plan. */
enum family_step { FAMILY_COLLECT, FAMILY_ERASE, FAMILY_VERIFY };
constexpr int FAMILY_KEYS_PER_FRAME = 10000;

/* Progress, as each frame of the journal records it. The types are those of json_unpack. */
struct family_state {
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

/* Rows as they were when the transaction began; see originals.c. */
struct family_originals {
    struct family_original *at;
    size_t count, room;
    uint64_t bytes;
    struct dr_set by_key; /* 1 + the position in `at` */
    json_t *groups;       /* for the manifest, or NULL */
};

/* What the open transaction has done. */
struct family_frame {
    struct dr_archive_item *item;
    size_t item_count, item_room;
    uint64_t rows, keyed_rows, bytes;
    json_t *sections;  /* which items belong to which table */
    json_t *witnesses; /* [query, count after the commit] */
    json_t *tables;    /* the entries that the sections refer to */
    json_t *orphans;   /* see sql/rows/orphans.h; may be NULL */
    struct family_originals originals;
};

/* A frame of the journal, as it is read. */
struct family_entry {
    json_t *manifest; /* with the members of the frame's schema; release it with json_decref */
    const struct dr_archive_item *item; /* valid until the journal is read again */
    uint64_t item_count;
    uint64_t number;
};

/* A round of the rollback. */
struct family_walk {
    uint64_t position;  /* frames passed, from the newest */
    json_t *state;      /* that the next frame must have ended with; NULL: not known yet */
    uint64_t done;      /* deleted rows of the frames that are still to come */
    bool has_damage;    /* since the last readable frame */
    uint64_t tail_rows; /* that the damaged frames at the end have deleted, as far as is known */
    uint64_t undone, written;                      /* by this batch */
    uint64_t rejected[DR_DISPOSITION_DAMAGED + 1]; /* by this batch */
    json_t *todays_links;                          /* for format 1, */
    struct dr_set tables_met; /* and the tables whose renaming they allow for */
    bool lacks_named_locks;
    bool has_split_family; /* over several frames */
};

/* The rows of a restore, by their hashes; see choose.c. */
struct family_chosen {
    bool is_ready;
    struct dr_set parents;        /* the values by which children refer to chosen rows */
    struct dr_set rows;           /* their identities, in tables that also have changed rows */
    struct dr_set needed;         /* other rows that they depend on */
    struct dr_set frames;         /* 1 + the number of each frame that has chosen rows */
    struct dr_set compared;       /* tables */
    uint64_t progress;            /* that the next frame of a pass must not exceed */
    struct dr_choice erased;      /* rows of erased people, which a rollback leaves out as well */
    struct dr_set erased_parents; /* the values by which children refer to those */
    uint64_t left_out;
};

/* Why a batch stopped before its families were gone. */
enum family_stop { FAMILY_GOING, FAMILY_FULL, FAMILY_HEAVY, FAMILY_HELD };

struct family_run {
    struct family_db db;
    const struct dr_step_env *env;
    struct dr_lease *lease;
    enum family_step step;
    json_t *job, *command;
    bool with_archive;
    bool is_preview, is_rehearsed, assumes_consent; /* in a survey: the request's */
    struct family_model *model;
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
    struct family_state state;
    json_t *before; /* the state when the transaction began */
    struct family_frame frame;
    uint64_t frames_begun;
    struct dr_str encoded;
    /* erase */
    const struct family_rows *roots; /* of the batch */
    struct family_rows locked_roots; /* those that it erases */
    struct dr_step_report *report;
    enum family_stop stop;
    bool has_begun;        /* its transaction */
    bool is_alone;         /* the batch has one family, so a part of it may be committed */
    bool skips_precount;   /* PostgreSQL: leaves are deleted without being counted first */
    bool has_met_obstacle; /* such as a lock or a huge family, so no later batch is hasty */
    uint64_t rows_max, bytes_max;
    uint64_t roots_max, rows_per_root, bytes_per_row; /* learnt from earlier batches */
    uint64_t unsaved_batches;                         /* of the sweep */
    /* rollback */
    struct family_walk walk;
    struct family_restorer restorer;
    struct family_chosen chosen;
    /* verify */
    uint64_t present, matching;
};

/* ---- journal.c ---- */

void family_segment_read(struct family_run *r, enum family_step step,
                         struct dr_archive_reader **out);
/* Both leave the manifest NULL if the frame is damaged; only the first fails then. */
struct family_entry family_journal_read(struct family_run *r, uint64_t n);
struct family_entry family_journal_try(struct family_run *r, uint64_t n);
json_t *family_state_json(struct family_run *r); /* a copy of r->state */
/* The rows that a state counts as deleted or changed. */
uint64_t family_state_progress(const json_t *state);
/* Opens the journal for the purge, finds out which transactions committed, and sets r->state. */
void family_journal_open(struct family_run *r);
/* Only reads the newest state. False if the last frame is damaged, or there is none. */
bool family_journal_inspect(struct family_run *r);
/* After that, whether a failover has lost some of the purge. Corrects r->state. */
bool family_journal_has_lost_commits(struct family_run *r);
/* Whether the server was restarted or replaced since the last frame. */
bool family_journal_has_new_history(struct family_run *r);
/* After that, whether the last transaction was in doubt and did not commit. Corrects r->state. */
bool family_journal_is_last_void(struct family_run *r);
/* After that, records the answer, that a rollback has begun, and the twins that it has found. */
void family_journal_end(struct family_run *r, bool is_last_void, const struct dr_set *twins);
/* Starts an empty frame. */
void family_frame_begin(struct family_run *r);
/* The schema of the frame. Release it with json_decref. */
json_t *family_frame_schema(struct family_run *r);
/* Runs a transaction with a new frame. Its before_commit ends with family_journal_sync. */
void family_journal_transact(struct family_run *r, struct dr_sql_transaction *t);
enum dr_code family_journal_sync(void *run, struct dr_err *err); /* the frame, with r->state */
void family_journal_seal(struct family_run *r);                  /* when the step ends */
void family_journal_close(struct family_run *r);

/* ---- witness.c ---- */

/* Offers a row that is being deleted or changed as a witness, and counts it. */
void family_witness_offer(struct family_run *r, const struct family_table *t,
                          const struct family_layout *layout, const struct dr_value *value);
/* Asks the frame's witnesses whose answer is not known beforehand. Call it after all changes. */
void family_witness_complete(struct family_run *r);
/* Uses a transaction of its own. */
bool family_witness_says_committed(struct family_db *db, const json_t *witnesses);
/* Looks at all rows of the frames in doubt (engine/step/verdict.h), and asks for one result. */
void family_witness_judge(struct family_run *r);
enum dr_fate family_witness_find_fate(struct family_run *r); /* see engine/step/fate.h */
bool family_witness_has_voided(const struct family_run *r, uint64_t n);
/* Whether no row of the frame is missing. This holds after a migration that misleads witnesses. */
bool family_witness_finds_all(struct family_run *r, uint64_t n);

/* ---- originals.c ---- */

bool family_fires_triggers(const struct family_model *m); /* during the purge */
/* Call it with the locked chosen rows, before anything is deleted. */
void family_originals_read(struct family_run *r, const struct family_rows *roots);
/* Call it with locked rows, before their reference is reset. */
void family_originals_read_reset(struct family_run *r, struct family_table *t,
                                 const char *condition);
/* Takes a deleted row that is about to become the frame's next item. */
void family_originals_note(struct family_run *r, const struct family_table *t,
                           const struct dr_value *value);
void family_originals_complete(struct family_run *r); /* after all changes */

/* ---- keys.c ---- */

void family_collect(struct family_run *r);
void family_slices_attach_stored(struct family_run *r);
/* The table and what selects its rows, as a text for the certificate. */
json_t *family_selection_json(const struct family_run *r);
/* True when r->state is past the last key. Opens the file, so call it first. */
bool family_keys_at_end(struct family_run *r);
/* The next handles, all of one table. A table without a key has one empty handle for all rows. */
struct family_rows family_keys_next(struct family_run *r, uint64_t count_max);
void family_keys_advance(struct family_run *r, size_t count);
void family_keys_totals(struct family_run *r, uint64_t *chosen_out, uint64_t *kept_out);
/* Those of the rows that the job selects now, in any slice. The batch's locked roots count too. */
struct family_rows family_keys_selected(struct family_run *r, const struct family_rows *rows);
/* Counts those of the keys that the job still selects. */
uint64_t family_keys_matching(struct family_run *r, const struct family_rows *keys);

/* ---- optional.c ---- */

struct family_going {
    const char *condition;
    bool is_cut; /* it may miss some, but then it finds more than a batch can delete */
};
/* Which of the link's children that meet `condition` go anyway. */
struct family_going family_optional_going(struct family_run *r, const struct family_link *l,
                                          const char *condition);

/* ---- orphans.c ---- */

/* Whether the database lets a child be written after its parent in `t` has gone. */
bool family_may_get_orphans(const struct family_run *r, const struct family_table *t);
/* The next handles of such parents in a frame of the journal, all of one table. Moves *offset
 * forward to the item of the first. They are valid until the journal is read again. */
struct family_rows family_deleted_parents(struct family_run *r, uint64_t frame, json_int_t *offset,
                                          uint64_t count_max);
/* Both leave out the children of parents that exist. */
uint64_t family_orphans_count(struct family_run *r, const struct family_rows *parents);
void family_orphans_erase(struct family_run *r, const struct family_rows *parents);

/* ---- change.c: statements that change rows, which go into the frame ---- */

/* `condition` may end in a LIMIT. Returns the number of rows. */
uint64_t family_delete_where(struct family_run *r, struct family_table *t, const char *condition);
/* Before a commit: DR_STALE if a table whose rows were changed differs from its description. */
void family_check_definitions(struct family_run *r);
/* SQLite. False if more than `rows_max` rows match; the batch must then be rolled back. */
bool family_delete_if_few(struct family_run *r, struct family_table *t, const char *condition,
                          uint64_t rows_max);
/* PostgreSQL and MySQL: deletes any `rows_max` of the matching rows of a table without a key. */
void family_delete_some(struct family_run *r, struct family_table *t, const char *condition,
                        uint64_t rows_max);
/* Deletes a list of locked groups of rows that may refer to each other. */
void family_delete_together(struct family_run *r, const struct family_rows *groups);
/* Does a link's SET NULL or SET DEFAULT to at most `rows_max` rows. True if none is left. */
bool family_reset(struct family_run *r, const struct family_link *l, const char *condition,
                  uint64_t rows_max);

/* ---- descend.c: these go on until they are done or r->stop is set ---- */

/* The condition for the children of locked rows. No more of them can arrive after this call. */
const char *family_children_of(struct family_run *r, const struct family_link *l,
                               const struct family_rows *parents, struct dr_str *buffer);
void family_purge_rows(struct family_run *r, struct family_rows locked);
void family_purge_where(struct family_run *r, struct family_table *t, const char *condition);
/* Only those of the rows that have NULL in a nullable key. */
void family_purge_null_keys(struct family_run *r, struct family_table *t, const char *condition);
void family_follow(struct family_run *r, const struct family_link *l, const char *condition);

/* ---- survey.c ---- */

/* Makes `extra` that of the survey, and releases it. */
void family_survey_keep(struct family_db *db, json_t *extra, struct dr_survey *s);
/* Releases what a survey's run holds, except its job, and returns its failure. */
enum dr_code family_survey_end(struct family_run *r, struct dr_err *err);

/* ---- undo_check.c ---- */

/* After the census: refuses a job whose rollback could not work, and rehearses it. Returns
 * {"warnings": [...], "rehearsed": ROWS, "obstacle": TEXT, "used_numbers": TEXT}, in which an
 * obstacle says why some or all of the undo is untested. Release it with json_decref. */
json_t *family_undo_check(struct family_run *r);

/* ---- rehearse.c ---- */

/* Texts are in db->x.arena, or NULL. */
struct family_rehearsal {
    uint64_t rows;
    const char *obstacle, *used_numbers;
};
/* Whether the job sets references in rows of the table that stay. */
bool family_is_changed(const struct family_table *t);
void family_tell_misfits(struct dr_warnings *warnings, const char *table, const char *reason);
/* Fails with DR_REFUSED if a row does not come back, unless the job allows misfits. */
struct family_rehearsal family_rehearse(struct family_run *r, struct dr_warnings *warnings);

/* ---- undo.c ---- */

/* Calls `visit` for the readable frames, newest first, until it returns false. */
void family_each_frame(struct family_run *r,
                       bool (*visit)(struct family_run *r, const struct family_entry *e));
/* All rows of a frame, linked. */
struct family_sections family_frame_sections(struct family_run *r, const struct family_entry *e);

/* ---- twins.c ---- */

/* Whether the frame may have rows without a key that were chosen one by one, by SQLite's rowid.
 * Any other frame may then have identical ones. */
bool family_twins_are_scattered(struct family_run *r, const struct family_entry *e);
/* Sets r->restorer.twins before any row is put back, or to what a restore found at that time. */
void family_twins_find_left(struct family_run *r);

/* ---- choose.c ---- */

/* Follows the undo's choice through the journal. Until then, all rows are chosen. */
void family_choose(struct family_run *r);
void family_choose_fini(struct family_chosen *c);
bool family_is_frame_chosen(const struct family_run *r, uint64_t n);
/* Leaves the chosen rows, under the names of their targets. In a dry run it also takes out those
 * whose table is yet to be created, and returns their number. */
uint64_t family_choose_rows(struct family_run *r, const struct family_entry *e,
                            struct family_sections *all);

/* ---- one batch of each step; they return whether the step is done ---- */

bool family_erase_batch(struct family_run *r, const struct dr_budget *budget,
                        struct dr_step_report *report);
void family_undo_open(struct family_run *r);
bool family_undo_batch(struct family_run *r, struct dr_step_report *report);
void family_undo_close(struct family_run *r);
bool family_verify_batch(struct family_run *r, struct dr_step_report *report);
