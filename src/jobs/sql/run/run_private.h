/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of jobs/sql/run share. */
#pragma once

#include "data/warning.h"
#include "engine/job/job.h"
#include "engine/option.h"
#include "jobs/sql/run/statement.h"
#include "sql/db/script.h"
#include "sql/text/sqltext.h"

/* A step of the runner's own has its type under this key. Any other step is a DELETE or UPDATE. */
#define RUN_STEP_KEY "runbook"

struct run {
    struct dr_request *request;
    const struct dr_context *context;
    struct dr_sql_script x;
    struct dr_sql_run_reader reader;
    /* Each has "line". A change has "sql", and "keys" for its job; its preview adds "job", "rows"
     * and "is_dependent". An own step is stored whole as its command, and has "about" for the plan.
     */
    json_t *steps;
    json_t *current; /* one of them */
    json_t *changed; /* by earlier statements: {TABLE: whether one was a DELETE} */
    json_t *set;     /* by earlier statements: {TABLE: "the columns as written, one to a line"} */
    struct dr_causes *previewed; /* of the current statement's last preview, or NULL */
    int64_t clock_us;            /* the moment of the whole file */
    bool is_plain;               /* its only step is one change */
    json_t *plain_job;           /* that replaces it then */
};

/* ---- load.c ---- */

enum dr_code run_load(struct dr_draft *d, struct dr_err *err); /* as dr_form.finish */

/* ---- file.c ---- */

/* Fills run->steps, or fails with the first of the request's causes. */
enum dr_code run_read_file(struct run *run, struct dr_err *err);

/* ---- changes.c ---- */

/* Checks the change run->current. Sets run->plain_job, or else previews it. */
enum dr_code run_plan_change(struct run *run, struct dr_err *err);
/* The job of a change's child, as its step stores it. Release it with json_decref. */
json_t *run_child_job(const struct dr_request *r, const json_t *step);

/* ---- job.c ---- */

/* As dr_sql_run_reader.accepts. `run` is a struct run. */
bool run_accepts(void *run, const char *from, const char *expression);
/* Turns `job`, which has one statement, into the job that it means. */
enum dr_code run_make_job(struct run *run, json_t *job, struct dr_err *err);

/* ---- runner.c ---- */

/* An own step at its turn. It may be repeated after a crash. */
struct run_turn {
    const struct dr_context *context;
    const struct dr_step_env *env;
    struct dr_lease *lease;
    const json_t *command;
    const json_t *moment; /* of the file: {"at_us"}; NULL if release 0.5 has stored it */
};

extern const struct dr_runner run_runner;

/* ---- maintenance.c ---- */

enum dr_code run_maintain(const struct run_turn *turn, struct dr_err *err);
