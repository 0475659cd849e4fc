/* SPDX-License-Identifier: Apache-2.0 */
/* Updates: masks (mask.h) whose new values the server computes. An archived row has the key and
 * the old values, and then a column with the member "after" for each new value. Calls block on
 * their connection, inside the caller's transaction.
 *
 * A statement of a file may set a column back to what it was before the file. Once the whole file
 * is undone, that row looks as if the statement had just run, and a second undo would give it a
 * value from the middle of the file. So such a statement also archives the other columns that the
 * file has set before it. These witnesses must be unchanged for a repeated undo to write. */
#pragma once

#include "sql/db/script.h"
#include "sql/rows/batch.h"

/* Rows that the caller has locked, and has found to be selected. */
struct dr_sql_update {
    struct dr_sqldb *db;
    const struct dr_sql_table *table;
    const struct dr_range *range;
    const char *assignments, *zone; /* as in dr_purge_spec */
    const char *unchanged;          /* likewise; other rows go to range->updated->skipped */
    const char *set_earlier;        /* likewise */
    const char *where;              /* asked once more by the UPDATE itself, or NULL */
    const char *from;               /* the table as SQL, with any index hint */
    const struct dr_value *key;     /* of all items, as the store names them */
    const uint64_t *pick;           /* the items to update */
    uint64_t count, keys_max;       /* those items; how many fit into one statement */
    const char *integer_key;        /* the key as SQL if it is one integer, or NULL */
    /* Appends " WHERE ..." for pick[from] to pick[upto - 1]. */
    void (*add_keys)(const struct dr_sql_update *u, struct dr_sql_script *x, uint64_t from,
                     uint64_t upto);
    const void *arg;
};
/* Updates the rows. Empties range->updated, even if there are no rows or it fails, and refills its
 * items, schema and `skipped`. Deferred constraints become immediate for the rest of the
 * transaction. DR_BUSY if fewer rows may succeed. DR_REFUSED names a row that the server rejects,
 * or a table that has got a trigger or lost its key. The caller rolls back after any failure. */
DR_MUST enum dr_code dr_sql_update_apply(const struct dr_sql_update *u, struct dr_err *err);
/* As dr_store_probe for an update. It may lock the rows. Only PostgreSQL can show that the batch's
 * transaction is still running; the result is then DR_BUSY. DR_CONFLICT if the rows do not show
 * whether it has committed. Sets counts and is_undone in a zeroed tally, and leaves has_stayed
 * alone. */
DR_MUST enum dr_code dr_sql_update_probe(struct dr_sql_batch *b, struct dr_tally *tally,
                                         struct dr_err *err);
/* An archived row as one of a plan's "examples". `is_undo` swaps "before" and "after". Pure. */
json_t *dr_sql_update_show(const struct dr_sql_shape *shape, const struct dr_value *v, bool is_undo,
                           struct dr_arena *a);
