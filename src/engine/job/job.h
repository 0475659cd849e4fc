/* SPDX-License-Identifier: Apache-2.0 */
/* The way from a job's JSON to a stored plan, the same for the command line and the API: parse,
 * guard, survey, plan, put. Up to the put no operation is stored, but planning may extend or repair
 * the legal holds. A struct dr_prepared belongs to one thread; any thread may have one. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "engine/operation/error_source.h"
#include "engine/queue/queue.h"
#include "engine/request/request.h"
#include "engine/runner.h"

struct dr_prepared {
    json_t *job; /* as given; kept for the record */
    struct dr_request *request;
    struct dr_store_identity identity;
    struct dr_session session;
    struct dr_survey *survey;
    struct dr_plan *plan;
    const char *archive_url; /* the context's, if the operation needs it */
    int64_t parent_id;       /* of a child that is planned in order to run, or 0 */
    bool is_erasing;         /* it is a part of an erasure */
    bool assumes_consent;    /* of a preview: that of its parent's request */
    bool is_dry_run;         /* of a preview: it also tries what a dry run tries */
    json_t *stored_as;       /* of a preview: the job of its earlier runs, or NULL; borrowed */
    json_t *refusals;        /* of a policy whose plan has failed (refusals.h), or NULL */
};

/* Parses `job` with the configuration's defaults, then guards, surveys and plans.
 * Blocks for the survey. Always takes the reference to `job`. `name` appears in messages, and
 * *error_source_out says where a failure happened. Call dr_prepared_fini, also on failure. */
DR_MUST enum dr_code dr_job_prepare(const struct dr_job_rules *rules,
                                    const struct dr_context *context, json_t *job, const char *name,
                                    struct dr_prepared *out, enum dr_error_source *error_source_out,
                                    struct dr_err *err);
/* The first half alone: parse and guard, no store is touched. Overwrites *out without releasing it,
 * and takes the reference to `job`, also on failure. */
DR_MUST enum dr_code dr_job_parse(const struct dr_job_rules *rules, json_t *job, const char *name,
                                  struct dr_prepared *out, struct dr_err *err);
/* The second half: opens the store (`context` may be NULL), surveys, guards again and plans. May
 * replace p->request. For an atomic operation the store also checks every command and rollback
 * command. Leaves p->session open. It may repair the legal holds, and extends them for a job that
 * is meant to run. It may rehearse the undo in a transaction that is rolled back, and write a test
 * object to the bucket. */
DR_MUST enum dr_code dr_job_plan(const struct dr_job_rules *rules, const struct dr_context *context,
                                 struct dr_prepared *p, enum dr_error_source *error_source_out,
                                 struct dr_err *err);
/* The question before its start (engine/operation/question.h). `summary` is that of its plan. */
json_t *dr_job_question(const struct dr_prepared *p, const json_t *summary);
void dr_prepared_fini(struct dr_prepared *p); /* fine on a zeroed one */
/* The same where this process is about to run the job. An SQL server's connection stays open as a
 * spare, so the worker need not log in again. */
void dr_prepared_pass_on(struct dr_prepared *p);

#define dr_auto_prepared dr_prepared_fini

/* A plan without steps is a success that is not stored and uses up no idempotency key. */
bool dr_job_is_nothing_due(const struct dr_prepared *p);
/* Its result: every field of a finished operation, with null for its number, and those of the
 * plan's summary. NULL on a failure. */
json_t *dr_job_nothing_due_json(const struct dr_prepared *p);

struct dr_job_put {
    enum dr_desired_state desired_state;
    const char *by;  /* user@host, or api:NAME */
    const char *key; /* idempotency key, or NULL */
    /* What the key stands for: a second put with it must ask for the same. NULL: the job. */
    const json_t *asked;
    int64_t parent_id, parent_step; /* of a child (children.h), or 0 */
};
/* Stores the plan durably. If the key was used before, sets *is_repeated_out (may be NULL) and
 * returns the first operation. DR_EXISTS if the key was used for a different request. DR_REFUSED if
 * the job must run alone and its table has an unfinished operation, or if its steps would bring a
 * password into shared state. Except for a child, it checks and writes the archive's generation. On
 * shared state, this process remembers the job's passwords. */
DR_MUST enum dr_code dr_job_store(struct dr_queue *q, const struct dr_prepared *p,
                                  const struct dr_job_put *put, int64_t *op_id_out,
                                  bool *is_repeated_out, enum dr_error_source *error_source_out,
                                  struct dr_err *err);
/* The operation that `key` was used for: *op_id_out 0 when none was; DR_EXISTS when something else
 * was asked for. Called before the survey: a repeat must not be refused because the first one has
 * done its work. */
DR_MUST enum dr_code dr_job_find(struct dr_queue *q, const char *key, const json_t *asked,
                                 int64_t *op_id_out, struct dr_err *err);
