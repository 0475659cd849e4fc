/* SPDX-License-Identifier: Apache-2.0 */
/* Masks (mask.h) on the rows of PostgreSQL, MariaDB, MySQL and SQLite. The archive holds each row
 * whole, as it was; what replaced its values can be computed from it. Calls block on their
 * connection. */
#pragma once

#include "sql/rows/batch.h"
#include "store/mask.h"

struct dr_sql_mask_survey {
    const char *schema, *table;
    struct dr_masks masks; /* names and texts become what the server calls them */
    bool is_reader; /* a dry run by a login that cannot write, so a missing privilege only warns */
    const char *unmasked; /* out: a checked expression for the rows that have a value to mask */
    struct dr_warnings *warnings;
    const char *no_rehearsal; /* out: why the change cannot be tried, or NULL */
};
/* DR_REFUSED, with the column and the remedy, if a mask does not fit the table; DR_INPUT for an
 * unknown column or two masks on one. Rewrites s->masks, may warn, and except for an update sets
 * s->unmasked. Only reads the database. The texts live in the arena. */
DR_MUST enum dr_code dr_sql_mask_survey(struct dr_sqldb *db, struct dr_sql_mask_survey *s,
                                        struct dr_arena *a, struct dr_err *err);

/* These take a decoded batch whose range has masks, inside the caller's transaction. */

/* Masks the items without has_stayed. `is_locked`: the caller has locked them and found them
 * unchanged. Otherwise they are found by all their values, and missing ones get has_stayed.
 * DR_REFUSED if the server does not take a mask; the caller rolls back then. Sets the rows'
 * outcomes. Deferred constraints may be immediate for the rest of the transaction. */
DR_MUST enum dr_code dr_sql_mask_apply(struct dr_sql_batch *b, bool is_locked, struct dr_err *err);
/* As dr_sql_load: puts back the values that are still masked, or that an update wrote, and those
 * that triggers change meanwhile. Sets the outcomes, clears mentions in the rows' values, and adds
 * differences, warnings and a dry run's versions to the restore. It may lock the rows, and with
 * disabled triggers the table. DR_BUSY with `is_wanted` in the versions: see versions.h. */
DR_MUST enum dr_code dr_sql_mask_undo(struct dr_sql_batch *b, struct dr_err *err);
/* As dr_sql_look: a row stays PENDING if it is masked. */
DR_MUST enum dr_code dr_sql_mask_look(struct dr_sql_batch *b, struct dr_err *err);
