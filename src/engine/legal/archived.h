/* SPDX-License-Identifier: Apache-2.0 */
/* Asks whether items that have left their store would be held if they were still there. A hold is
 * a condition for the database, so each row is sent there once more, as values. One thread for each
 * inquiry; calls block. */
#pragma once

#include "archive/rows/rows.h"
#include "engine/queue/queue.h"
#include "sql/legal/legal.h"

/* Set the first two, and zero the rest. */
struct dr_legal_inquiry {
    struct dr_queue *queue;
    const struct dr_op *op; /* whose archive has the items */
    /* From the first item on. */
    struct dr_store *store;
    struct dr_sqldb *db;
    struct dr_arena *arena;
    const struct dr_archived_table *archived; /* the rest is about this one */
    struct dr_sql_table *table;
    struct dr_sql_legal legal;
};

/* Documents and points always count as held, since their filters cannot be tried on them. */
DR_MUST enum dr_code dr_legal_inquire(struct dr_legal_inquiry *n, const struct dr_archived_row *row,
                                      bool *is_held_out, struct dr_err *err);
void dr_legal_inquiry_fini(struct dr_legal_inquiry *n);
#define dr_auto_legal_inquiry dr_legal_inquiry_fini
