/* SPDX-License-Identifier: Apache-2.0 */
/* What the other statements of a file have done to a row. The undo of each statement compares the
 * row with its own archive, which is not enough in three cases:
 *
 *   a repeated undo    finds the row further back than its statement knows it
 *   a dry run          does not find what the undo of the later statements would leave
 *   a trigger's time   has been moved by the undo of a later statement, not by the application
 *
 * So the old values of the file's updates are noted here, and in a dry run also what each undo
 * would write. That takes a temporary file, which holds only hashes under a random seed. Values are
 * compared byte for byte, so after a change of their type they count as different.
 * One thread per struct. Blocks. */
#pragma once

#include "base/sqlite.h"
#include "sql/rows/rows.h"

/* Zeroed, it knows nothing. */
struct dr_sql_versions {
    int64_t file_id;   /* the operation; 0: the undo at hand is not part of a file */
    int64_t statement; /* the one that is being undone; later ones have greater numbers */
    bool is_repeat, is_dry_run;
    bool is_read;   /* all updates have been added */
    bool is_wanted; /* an undo has ended with DR_BUSY, and can be repeated once they are */

    struct dr_sqlite db;
    sqlite3_stmt *insert, *select;
    uint64_t seed;
};
void dr_sql_versions_fini(struct dr_sql_versions *v); /* leaves it zeroed */

/* Adds a row from the archive of an update. The first call opens the temporary file, and chooses
 * the seed. */
DR_MUST enum dr_code dr_sql_versions_add(struct dr_sql_versions *v, int64_t statement,
                                         const struct dr_sql_shape *shape,
                                         const struct dr_value *value, struct dr_err *err);
