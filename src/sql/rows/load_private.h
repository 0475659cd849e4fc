/* SPDX-License-Identifier: Apache-2.0 */
/* What load.c and load_write.c share. */
#pragma once

#include "sql/rows/rows_private.h"

/* False at the end of the targets, and after a failure. */
static inline bool is_target(const struct sql_run *r, const struct sql_target *t)
{
    return sql_rows_ok(r) && t < r->target + r->load->part_count;
}

static inline enum dr_restore_mode mode_of(const struct sql_run *r)
{
    return r->load->restore == nullptr ? DR_RESTORE_WRITE : r->load->restore->mode;
}

/* Inserts the items that are to do, and sets their states. Unless the rows will be rolled back or
 * go to a history table, a restore also advances the tables' sequences. `mutes`: PostgreSQL's
 * triggers and checks are to be off meanwhile. A failure stays in the run. Deferred constraints may
 * become immediate, and tables may be locked. It also repairs the rows that triggers change. In a
 * table without transactions, what it writes stays. */
void sql_rows_write_all(struct sql_run *r, bool mutes);
