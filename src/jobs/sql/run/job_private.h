/* SPDX-License-Identifier: Apache-2.0 */
/* What job.c and order.c share. */
#pragma once

#include "jobs/sql/run/run_private.h"
#include "sql/table/table.h"

/* The making of one job. */
struct making {
    struct run *run;
    struct dr_sql_run_statement statement;
    struct dr_sql_table **table; /* of each part */
    size_t number;               /* of the part whose job is made */
    const struct dr_sql_run_part *part;
    struct dr_sql_run_job job;
};

/* ---- order.c ---- */

bool run_is_child(const struct dr_sql_foreign_key *k, const struct dr_sql_table *t);
/* Sets m->number and m->part. `part` is that of the job, or NULL; it gets its "number" unless it
 * has one. DR_INPUT if `part` does not fit the tables that the statement changes. */
enum dr_code run_choose_part(struct making *m, json_t *part, struct dr_err *err);
/* Adds to m->job.where that the rows to which it is joined by their key must have gone. */
void run_await_parents(struct making *m);
