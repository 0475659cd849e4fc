/* SPDX-License-Identifier: Apache-2.0 */
/* Reads what an operation deleted as typed rows, without the queue or the database.
 *
 * Every store looks like tables here:
 *   SQL rows   the table's own columns
 *   documents  "_id" and "document", both json: canonical Extended JSON
 *   keys       "key" (text), "type" (text), "value" (json), "expires_at" (timestamptz) and "part"
 *              (integer). A key too big for one row has several, numbered from 1 by "part"
 *   points     "id", "payload", "vector" and "shard_key", all json
 *
 * Items that stayed in the database are left out, and an item that was archived again after a crash
 * comes once. Memory does not grow with the archive. All calls block. One thread per reader. */
#pragma once

#include <stdatomic.h>

#include "archive/manifest.h"
#include "base/clock.h"
#include "sql/rows/rows.h"

enum dr_archived_kind {
    DR_ARCHIVED_SQL_ROW,
    DR_ARCHIVED_DOCUMENT,
    DR_ARCHIVED_KEY,
    DR_ARCHIVED_JSON,
    DR_ARCHIVED_OBJECT
};

/* One table of an archive. If it changed during the operation, this has every column that it ever
 * had, and a column whose logical type changed is text. */
struct dr_archived_table {
    enum dr_archived_kind kind;
    const char *engine; /* as in the schema; "" if format 1 does not say */
    const char *shown;  /* for people, unique in the archive: "name", or else "schema.name" */
    /* Names, columns and key; SQLite's hidden rowid is left out. A column's `type` is NULL and its
     * `logical` is OTHER where format 1 does not say. */
    struct dr_sql_shape shape;
    bool is_root;    /* the job selected from it; false for a child, or the chunks of files */
    bool is_update;  /* its rows are changes, with old and new values of some columns */
    bool is_changed; /* they were masked or updated, and not deleted */
    /* In an archive of several parts: the title of the first that has rows of it, and how many do.
     */
    const char *first_part;
    uint32_t part_count;
};
/* "deleted", "masked" or "updated". */
const char *dr_rows_action(const struct dr_archived_table *table);

/* Where a row lies. All zero: before the first. */
struct dr_archived_position {
    int64_t step_id;
    uint64_t frame, item;
    uint64_t part; /* above 1 for the further rows of one item */
};

/* One operation's archive among those that a reader has. */
struct dr_rows_part {
    struct dr_archive_location location;
    const char *title; /* such as "line 3"; NULL if it is the reader's only archive */
    const char *root;  /* with a title: the table that its job selected from */
};

/* Borrowed until the reader's next call. */
struct dr_archived_row {
    const struct dr_archived_table *table;
    /* One for each column of table->shape, as docs/reference/archive-format.md describes SQL
     * values: NULL, INT, REAL, TEXT or BLOB, whatever the logical type. Text may be invalid UTF-8.
     */
    const struct dr_value *value;
    const struct dr_archive_item *item; /* the archived bytes */
    const char *schema;                 /* of its frame; NULL in format 1 */
    struct dr_archived_position position;
    const struct dr_rows_part *part;
    dr_wall_ms archived_at; /* just before it was deleted; 0 if the frame does not say */
    bool is_uncertain;      /* its deletion was sent, but nobody saw the outcome */
};

struct dr_rows;

/* Opens an operation's archive, and finds its tables. `known` lists its segments with what is
 * acknowledged; NULL: the manifest and the folder say it. Copies both arguments, but borrows the
 * repository. Damage does not make it fail; see dr_rows_gaps. */
DR_MUST enum dr_code dr_rows_open(const struct dr_archive_location *location,
                                  const struct dr_archive_objects *known, struct dr_rows **out,
                                  struct dr_err *err);
/* Reads the archives of an operation's parts as one. `add_all` calls dr_rows_add_part for each, in
 * the order of their steps. A table's deleted rows are together, and so are its updates of the same
 * columns. If that makes several of one name, each is shown with its first part: "users-line-3". */
DR_MUST enum dr_code dr_rows_open_parts(const struct dr_archive_location *whole,
                                        enum dr_code (*add_all)(void *arg, struct dr_rows *r,
                                                                struct dr_err *err),
                                        void *arg, struct dr_rows **out, struct dr_err *err);
/* Copies both arguments, as dr_rows_open does. */
DR_MUST enum dr_code dr_rows_add_part(struct dr_rows *r, const struct dr_rows_part *part,
                                      const struct dr_archive_objects *known, struct dr_err *err);
bool dr_rows_has_parts(const struct dr_rows *r);
/* Opens only the segment place->step_id, to give every item that an undo would try to put back:
 * also repeated ones, and those whose deletion is in doubt. */
DR_MUST enum dr_code dr_rows_open_for_undo(const struct dr_archive_location *location,
                                           const struct dr_archive_object *known,
                                           struct dr_rows **out, struct dr_err *err);
/* The same, and it also gives the items that have stayed: all that the segment's bytes hold. */
DR_MUST enum dr_code dr_rows_open_for_rewrite(const struct dr_archive_location *location,
                                              const struct dr_archive_object *known,
                                              struct dr_rows **out, struct dr_err *err);
/* Reads items that are in no archive as if they were its only frame. Borrows all arguments. */
DR_MUST enum dr_code dr_rows_open_items(const char *schema, const struct dr_archive_item *item,
                                        uint64_t count, struct dr_rows **out, struct dr_err *err);
void dr_rows_close(struct dr_rows *r); /* accepts NULL */
/* Gives the engine of this store to the tables whose archive of format 1 does not name one. */
void dr_rows_name_store(struct dr_rows *r, const char *url);
/* Later calls end with DR_STOPPED at the next frame once *is_asked is true. Borrows it. */
void dr_rows_stop_when(struct dr_rows *r, const atomic_bool *is_asked);
/* Leaves out the items that a probe has found in the store, also once their operation is done. So
 * the rows are those that the operation has counted, and stay the same when it ends. */
void dr_rows_trust_probes(struct dr_rows *r);
/* Rows that nobody may see. They are left out of selections and counts. */
struct dr_rows_sieve {
    bool (*concerns)(void *arg, const struct dr_archived_table *table);
    enum dr_code (*rejects)(void *arg, const struct dr_archived_row *row, bool *is_out,
                            struct dr_err *err);
    void (*destroy)(void *arg); /* called when the reader is closed */
    void *arg;
};
void dr_rows_sift(struct dr_rows *r, struct dr_rows_sieve sieve);
void dr_rows_sieve_fini(const struct dr_rows_sieve *sieve); /* accepts a zeroed one */
/* NULL for items that are in no archive. */
const struct dr_archive_location *dr_rows_location(const struct dr_rows *r);
/* The members of the manifest, valid until the reader is closed. NULL without one. */
const json_t *dr_rows_manifest(const struct dr_rows *r);

/* Tables are valid until the reader is closed. Parents come before their children. */
uint32_t dr_rows_table_count(const struct dr_rows *r);
const struct dr_archived_table *dr_rows_table_at(const struct dr_rows *r, uint32_t i);
/* By "name" or "schema.name". DR_NOT_FOUND lists the tables; DR_INPUT if it is ambiguous. */
DR_MUST enum dr_code dr_rows_find_table(const struct dr_rows *r, const char *name,
                                        const struct dr_archived_table **out, struct dr_err *err);
/* By its name, the table has the chunks of GridFS files. */
bool dr_rows_is_attached(const struct dr_archived_table *table);
/* The table with the chunks of the files in `table`, which may be NULL; or NULL. */
const struct dr_archived_table *dr_rows_find_attached(const struct dr_rows *r,
                                                      const struct dr_archived_table *table);
/* How many items of the table the archive gives without a filter. Ends the current selection. It
 * trusts the headers, so it includes a frame whose damage only reading shows. */
DR_MUST enum dr_code dr_rows_count(struct dr_rows *r, const struct dr_archived_table *table,
                                   uint64_t *count_out, struct dr_err *err);

constexpr int DR_ROWS_KEYS_MAX = 100000;

struct dr_rows_query {
    /* NULL: all tables, or with a filter or keys the only root table. With parts, that is each root
     * table that has the filter's columns. */
    const struct dr_archived_table *table;
    bool with_namesakes; /* also the tables that other parts have made of the same one */
    /* The neutral filter (data/filter.h), or NULL. Values are read as their column's
     * type. For documents a field is a dotted path, and values may be Extended JSON. */
    const json_t *filter;
    /* Keys as people type them, of which one must match: 42, an ObjectId, a Redis key. A key of
     * several columns is a JSON array or object, or its values with commas between them. Frames
     * that cannot hold one of them are not read. */
    const char *const *key;
    size_t key_count;
    /* A text that some column must equal, or some string or whole number in a column's JSON. The
     * case of ASCII letters does not count. It may be NULL, and must not be empty. */
    const char *value;
    struct dr_archived_position after; /* goes on after this row */
    dr_wall_ms from, upto;             /* of archived_at, where that is known; 0: no bound */
};
/* Sets query->table as dr_rows_find_table does, but a name may stand for the tables of several
 * parts. */
DR_MUST enum dr_code dr_rows_choose_table(const struct dr_rows *r, const char *name,
                                          struct dr_rows_query *query, struct dr_err *err);
/* Whether both were the same table in the database. */
bool dr_rows_are_namesakes(const struct dr_archived_table *a, const struct dr_archived_table *b);
/* Whether the reader's current selection asks this table. */
bool dr_rows_is_selected(const struct dr_archived_table *table);
/* Starts again with a copy of the query; a new reader selects everything. DR_INPUT names the column
 * or value that is wrong, in one line. */
DR_MUST enum dr_code dr_rows_select(struct dr_rows *r, const struct dr_rows_query *query,
                                    struct dr_err *err);
/* The next row in the order of positions; *out is NULL after the last. */
DR_MUST enum dr_code dr_rows_next(struct dr_rows *r, const struct dr_archived_row **out,
                                  struct dr_err *err);

/* After the last row of a selection: the first of its keys that gave no row, or NULL. Also NULL if
 * the key may be in a table of another part, which was not selected. */
const char *dr_rows_missing_key(const struct dr_rows *r);
/* Appends the row's key as valid UTF-8, in a form that a query takes. Nothing without a key. */
void dr_rows_add_key(const struct dr_archived_row *row, struct dr_str *out);

/* Appends the archived value of the current SQL row, with what the row now has in these columns. */
void dr_rows_add_changed_value(struct dr_rows *r, const uint32_t *column, size_t count,
                               struct dr_str *out);
struct dr_rows_span { /* of frames */
    uint64_t first, count;
};
/* Appends one of those for each run of frames with parts of the current item. */
void dr_rows_add_parts(const struct dr_rows *r, struct dr_str *out);

/* Why the rows may differ from what was deleted, as far as the reader has seen. */
struct dr_rows_gaps {
    uint64_t damaged_frames; /* or missing; each counts once */
    uint64_t damaged_items;  /* in those frames as far as is known, and single unreadable ones */
    uint64_t uncertain;      /* rows with is_uncertain, in each table's last selection */
    uint64_t left_out;       /* by the sieve, likewise */
    bool lacks_outcomes;     /* format 1: some rows may have stayed in the database */
    bool lacks_types;        /* format 1 */
    bool lacks_names;        /* format 1 of SQLite: columns are called column_1 and so on */
    bool lacks_manifest;     /* a missing segment would go unnoticed */
    bool is_unproven;        /* the same of an encrypted archive, where it counts as damage */
};
struct dr_rows_gaps dr_rows_gaps(const struct dr_rows *r);
