/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of jobs/sql/run share. */
#pragma once

#include "engine/job/job.h"
#include "jobs/sql/run/statement.h"
#include "sql/db/script.h"

struct run {
    struct dr_request *request;
    const struct dr_context *context;
    struct dr_sql_script x;
    struct dr_sql_run_reader reader;
    json_t *statements; /* [{"line", "sql"}]; a preview adds "job" and "rows" */
    json_t *current;    /* one of them */
    json_t *changed;    /* by earlier statements: {TABLE: whether one was a DELETE} */
    json_t *set; /* by earlier statements: {TABLE: "the columns as written, one to a line"} */
    struct dr_causes *previewed; /* of the current statement's last preview, or NULL */
};

/* ---- job.c ---- */

/* As dr_sql_run_reader.accepts. `run` is a struct run. */
bool run_accepts(void *run, const char *from, const char *expression);
/* Turns `job`, which has one statement, into the job that it means. */
enum dr_code run_make_job(struct run *run, json_t *job, struct dr_err *err);
