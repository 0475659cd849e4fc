/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the files that implement sql/rows/mask.h. */
#pragma once

#include "base/charset.h"
#include "sql/rows/mask.h"
#include "sql/rows/rows_private.h"

/* ---- mask_column.c: pure ---- */

bool sql_mask_contains_text(const struct dr_sql_table *t, const struct dr_sql_column *c);
/* The characters that a column of text takes; UINT32_MAX if it names no limit. */
uint32_t sql_mask_room(const struct dr_sql_column *c);
uint32_t sql_mask_count_characters(const char *text);
/* The digits of a token that fit into the column, beside its prefix and suffix. */
uint32_t sql_mask_digits(const struct dr_sql_column *c, const struct dr_mask *m);
/* The column as SQL for UTF-8 text. Free it. */
char *sql_mask_as_text(const struct dr_sql_table *t, const char *quoted);
/* Appends the condition that the column has a value which the mask would replace. */
void sql_mask_add_unmasked(const struct dr_sql_table *t, const struct dr_sql_column *c,
                           const struct dr_mask *m, struct dr_str *sql);

/* ---- mask_rows.c: reading and writing the masked columns of a batch ---- */

struct masked_column {
    const struct dr_mask *mask;
    uint32_t pair;
    uint32_t after; /* in an update: where an archived row has the new value */
    bool is_stamp;  /* the server sets it in every UPDATE */
    uint32_t more;  /* so many masks after `mask` lead into the same JSON column */
};

struct masked_cell {
    struct dr_value now, wanted;
    bool is_replaced;  /* it has the value that the update wrote, and gets the old one */
    bool has_no_value; /* by the server: it is NULL, or what the mask writes */
};

struct masked_row {
    struct sql_item item; /* first, so that a list of items leads here */
    struct masked_cell *cell;
    const char *overwritten;  /* the first column that no longer holds its mask, or NULL */
    bool is_due;              /* its undo has something to write */
    bool has_other_changes;   /* in columns without a mask */
    bool is_edited;           /* among those, in one that no trigger sets */
    bool has_changed_witness; /* among those, in a repeated undo (update.h) */
    bool has_foreign_witness; /* and to a value that it had before no statement of the file */
    /* With triggers: the row as it was last read for an undo, and before that was written. */
    struct dr_value *now, *before;
};

struct masking {
    struct sql_run run;
    struct sql_target target;
    struct dr_sql_batch *batch;
    struct dr_restore options;
    struct dr_sql_load load;
    struct dr_sql_part part;
    struct dr_sql_shape shape; /* without the new values of an update */
    uint32_t count;
    struct masked_column *column;
    struct masked_row *row; /* one for each item of the batch */
    uint32_t rowid;         /* the pair that stands in for SQLite's missing key */
    bool is_update, is_undo, has_same_key;
    bool skips_triggers; /* some of them may have been off while the undo wrote */
    bool is_unread;      /* `now` is only assumed, so the UPDATE must check it */
    struct dr_charsets charsets;
    struct dr_str text, key, token;
};

static inline struct masked_row *sql_mask_row(struct sql_item *item)
{
    return (struct masked_row *)item;
}

/* Whether the pair has no mask, and can be compared with the archive. */
bool sql_mask_is_other(const struct masking *m, uint32_t pair);
/* Sets `found`, `now` and `has_no_value`. `is_for_undo` locks the rows, and compares their other
 * columns, which sets the masked_row's flags about changes, and with triggers its `now` and
 * `before`. */
void sql_mask_read(struct masking *m, struct sql_list items, bool is_for_undo);
/* Writes `wanted`, and reads it back. The items become WRITTEN or REJECTED. Masking ends at the
 * first reject. Deferred constraints may become immediate. An undo first rejects rows that are lost
 * or lack a parent, and has the commit watched for held rows. */
void sql_mask_write(struct masking *m, struct sql_list items);
/* With a lookup: writes all items if their rows have `now`, and makes them WRITTEN. Otherwise it
 * changes no row, and returns false. It may prepare the transaction as sql_mask_write does in
 * either case. */
bool sql_mask_write_unread(struct masking *m, struct sql_list items);
/* Appends the UPDATE that writes `wanted`, up to its WHERE. */
void sql_mask_add_update(struct masking *m, struct sql_list items);
void sql_mask_add_stamps(struct masking *m); /* the end of its assignments */

/* ---- mask_lookup.c: the items of an update come with the last key first ---- */

bool sql_mask_can_look_up(const struct masking *m);
/* Whether the order of the items matters to a unique index. */
bool sql_mask_must_go_backwards(const struct masking *m);
/* Returns the items in the order that needs the fewest statements, unless their order matters. */
struct sql_list sql_mask_sort_to_look_up(struct masking *m, struct sql_list items);
/* Whether each of the items, in that order, can be part of such a statement. */
bool sql_mask_can_look_up_all(const struct masking *m, struct sql_list items);
/* The first items that fit into one statement; on MariaDB perhaps none. */
struct sql_list sql_mask_first_to_look_up(struct masking *m, struct sql_list items);
/* Appends the UPDATE that writes `wanted` to those items, with its WHERE. */
void sql_mask_add_lookup(struct masking *m, struct sql_list items);

/* ---- updates ---- */

enum sql_update_state {
    SQL_HAS_NEW,
    SQL_HAS_OLD,
    SQL_HAS_NEITHER,
    SQL_WAS_EQUAL,
    SQL_UPDATE_STATES
};
enum { SQL_SESSION_SERVER, SQL_SESSION_TRANSACTION };

/* ---- mask_update.c ---- */

/* Sets `wanted` and `is_replaced` for the undo. May fail the run as sql_rows_is_updated_later
 * does. */
enum sql_update_state sql_mask_judge_update(struct masking *m, struct sql_item *item);
/* Returns whether the undo has something to write: all values of the row, or none. Calls
 * sql_mask_judge_update, and makes the item SAME, or REJECTED if its row is gone or has changed. */
bool sql_mask_plan_update_undo(struct masking *m, struct sql_item *item);
/* Tries the undo without reading the rows first, which succeeds only if all of them still have the
 * update's values. It then has written them, and has set the items' states. If it returns false,
 * the items are still to do. */
bool sql_mask_undo_unread(struct masking *m, struct sql_list items);
/* After an undo that has read its rows: notes in the loader's `has_other_rows` whether the next
 * batch should try that. */
void sql_mask_note_other_rows(struct masking *m, struct sql_list items);
/* Around the write of a dry run. The first makes the rows that only the undo of a later statement
 * would insert ASSUMED, or rejects them as held, and returns the rest of `due`, which it filters in
 * place. The second notes in the versions what would be written, and may turn a refusal into
 * ASSUMED. Both may warn. */
struct sql_list sql_mask_assume_inserted(struct masking *m, struct sql_list due);
void sql_mask_note_tried(struct masking *m, struct sql_list items);

/* ---- update_outcome.c ---- */

struct dr_sql_rows sql_update_read_session(struct dr_sql_script *x); /* one row */
/* Locks the rows, for which it waits, and counts them by enum sql_update_state in `rows`, which is
 * given zeroed. Rejects the rows of `b` if their table or key no longer fits. */
enum dr_code sql_mask_count_updated(struct dr_sql_batch *b, uint64_t *rows, struct dr_err *err);

/* ---- mask_stamps.c ---- */

/* In the undo of an update: whether a trigger may, or does, set the column to the current time. */
bool sql_mask_may_be_stamped(struct masking *m, uint32_t pair, bool is_certain);
/* After the undo of a table with triggers, which has written those items: updates the batch's rows
 * again, to take back what the triggers have set. Rejects as TRIGGERED those that stay different,
 * and reports what the triggers write. Leaves the session's triggers on. */
void sql_mask_restore_stamps(struct masking *m, struct sql_list written);

/* ---- mask_keyless.c ---- */

/* As sql_mask_write, to rows that have `now`. An item for which there is none stays TODO. Replaces
 * the items' `value`, and makes the masked pairs loose. Fails the run with DR_REFUSED if a written
 * row is not found again. */
void sql_mask_write_keyless(struct masking *m, struct sql_list items);
