/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. */
#pragma once

#include <string.h>

#include "engine/job/job.h"
#include "engine/queue/policies.h"
#include "management/policy/runner.h"

constexpr size_t POLICY_ARENA_BYTES = 65536;
constexpr size_t POLICY_ID_BYTES = 9;
constexpr size_t POLICY_COUNT_BYTES = 32;
constexpr int POLICY_FACTOR_DEFAULT = 5;
constexpr int POLICY_ABOVE_DEFAULT = 1000;

#define POLICY_WIDENED "widened"
#define POLICY_NEW_CHILD "new_child"
#define POLICY_LARGER "larger"
#define POLICY_UNCHECKED "unchecked" /* an edit about which the next run asks the store */
#define POLICY_LEFT_OVER "left_over" /* the run before did not delete the oldest item */
#define POLICY_FACT_PATH "path"
#define POLICY_FACT_ERROR "error"

/* Paused or suspended. */
static inline bool policy_is_halted(const struct dr_policy_row *row)
{
    return row->halt[0] != '\0';
}

static inline bool policy_is_suspended(const struct dr_policy_row *row)
{
    return policy_is_halted(row) && strcmp(row->halt, DR_HALT_PAUSED) != 0;
}

/* ---- file.c ---- */

/* The keys that a policy has beside those of its job. Ends with NULL. */
extern const char *const dr_policy_own_keys[];
/* An empty set. */
struct dr_policy_set *dr_policy_set_create(void);
/* Adds a policy from its row, whose texts it borrows. Add rows in the order of their names. After a
 * failure the set may have an incomplete policy. */
DR_MUST enum dr_code dr_policy_set_add_row(struct dr_policy_set *set,
                                           const struct dr_policy_row *row, struct dr_err *err);
/* The absolute form of a file's path; the path itself if its folder is missing. */
const char *dr_policy_whole_path(struct dr_arena *a, const char *path);
/* A stored text as JSON; NULL if it is empty or damaged. */
json_t *dr_policy_parse_stored(const char *text);

/* ---- job.c ---- */

/* Checks the policy's job, and sets p->text and p->job in the arena. p->job is "" if the URL of a
 * named store is not known here. Messages call the policy "policy". `stores` is from dr_named_list.
 */
DR_MUST enum dr_code dr_policy_check_job(struct dr_policy *p, const struct dr_job_rules *rules,
                                         const json_t *stores, struct dr_arena *a,
                                         struct dr_err *err);
/* Version 0.3 stored jobs without approve_factor and approve_above. Gives `job`, which belongs to
 * the row, with those of the row's text if the row is that old. */
const char *dr_policy_complete_job(const struct dr_policy_row *row, const char *job,
                                   struct dr_arena *a);

/* ---- widen.c; pure, on stored jobs ---- */

struct policy_edit {
    enum { POLICY_NARROWER, POLICY_TO_ASK, POLICY_WEAKER, POLICY_WIDER } scope;
    char key[DR_NAME_BYTES]; /* why it is not narrower */
    /* What the store must be asked about: */
    const char *condition; /* "where", "filter" or NULL */
    bool has_wider_age;
};
struct policy_edit dr_policy_compare(const char *before, const char *after);
/* Whether it is not POLICY_NARROWER. */
bool dr_policy_is_wider(const char *before, const char *after, char key_out[DR_NAME_BYTES]);
/* A copy of `job` with the approved values of what must be asked about, or NULL. */
json_t *dr_policy_take_back(const json_t *job, const json_t *approved, const struct policy_edit *e);
/* The condition under `key` for the items that `job` selects and `approved` selects too, or with
 * `is_negated` does not. NULL if it cannot be written. `at` is the time of new Date(). */
json_t *dr_policy_join(const json_t *job, const json_t *approved, const char *key, bool is_negated,
                       dr_wall_ms at);
bool dr_policy_has_same_target(const json_t *a, const json_t *b);

/* ---- judge.c, size.c ---- */

/* Of a plan. */
struct policy_count {
    int64_t due; /* -1: not known */
    int64_t held;
    bool is_exact;
};
/* The items that are due as "1,200", or "uncounted". The text lives in `digits` or is constant. */
const char *dr_policy_format_due(struct policy_count count, char digits[POLICY_COUNT_BYTES]);

struct policy_verdict {
    /* Given: */
    const struct dr_job_rules *rules;
    const struct dr_context *context;
    struct dr_arena *arena; /* owns the texts */
    /* Found: */
    const char *compared; /* the row's approved job at the time */
    const char *accepted; /* the approved job once the run has started */
    /* For the row: {"reached", "approved": {CHILD TABLE: ACTION}, "undated": as in the plan,
     * "has_run": whether a run has had an operation} */
    const char *facts;
    const char *cause; /* why the run must wait, or NULL */
    char reason[DR_REASON_BYTES];
    struct policy_count count;
    bool has_run;     /* a run before this one has had an operation */
    int64_t pause_at; /* items; for a plan that has not counted them, or 0 */
};
/* Decides whether the plan `p` of the policy may run, and fills the found part of `v`. The plan of
 * an unapproved selection is replaced by one within the approved selection, if the edit adds no
 * items. May plan variants of the job (dr_job_plan), which blocks. Changes no policy or run. */
DR_MUST enum dr_code dr_policy_judge(struct dr_queue *q, const struct dr_policy *policy,
                                     const struct dr_policy_row *row, struct dr_prepared *p,
                                     struct policy_verdict *v, struct dr_err *err);
/* What the plan's job would select with `value`, which it takes, under `key`. Plans a dry run for
 * that. After any failure, `due` is -1. */
struct policy_count dr_policy_count_with(const struct policy_verdict *v,
                                         const struct dr_prepared *p, const char *key,
                                         json_t *value);
/* Compares v->count with what a person has approved, or else with the runs before. Sets
 * v->pause_at, and v->cause and v->reason if the plan is too large. May ask the store. */
DR_MUST enum dr_code dr_policy_judge_size(struct dr_queue *q, const struct dr_policy *policy,
                                          int64_t lineage, const struct dr_prepared *p,
                                          struct policy_verdict *v, struct dr_err *err);

/* ---- prepare.c ---- */

/* The second half of dr_policy_prepare. */
DR_MUST enum dr_code dr_policy_plan_parsed(const struct dr_job_rules *rules,
                                           const struct dr_context *context, struct dr_prepared *p,
                                           enum dr_error_source *error_source_out,
                                           struct dr_err *err);

/* ---- report_gaps.c ---- */

struct policy_period {
    dr_wall_ms from, to; /* both inclusive */
    bool has_holds;
    json_t *gaps;
};
/* Completes a policy's entry of the report, and appends to period->gaps. */
DR_MUST enum dr_code dr_policy_report_gaps(struct dr_queue *q, const struct policy_period *period,
                                           json_t *entry, struct dr_err *err);

/* ---- restored.c ---- */

struct policy_restored {
    const char *reason; /* NULL: it is the state that was last seen here */
    bool is_first_look;
    char restored_at[DR_ERR_BYTES];
    struct dr_policy_versions versions;
};
/* First calls dr_registry_compare_generation, which writes to the queue if the state was restored.
 * Suspends no policy. */
DR_MUST enum dr_code dr_policy_find_restored(struct dr_queue *q, struct policy_restored *out,
                                             struct dr_err *err);
/* Suspends all policies if there is a reason, and takes the state as it is from now on. */
DR_MUST enum dr_code dr_policy_accept_state(struct dr_queue *q, const struct policy_restored *found,
                                            struct dr_err *err);
/* Both of these. Call it before anything else is written. */
DR_MUST enum dr_code dr_policy_check_restored(struct dr_queue *q, struct dr_err *err);

/* ---- record.c ---- */

/* Changes the policy `name`, or if that is NULL the one of the run. *run_id gets a new run's id.
 * `change` runs inside the queue's transaction. Runs beyond DR_POLICY_RUNS_KEPT may be removed. */
DR_MUST enum dr_code dr_policy_change(struct dr_queue *q, const char *name, int64_t *run_id,
                                      enum dr_code (*change)(void *arg, struct dr_policy_change *c,
                                                             struct dr_err *err),
                                      void *arg, struct dr_err *err);
/* Ends c->run, which has no operation. */
void dr_policy_end_run(struct dr_policy_change *c, enum dr_run_status status, const char *reason);
/* Fills c->new_run as queued. It supersedes a run that waits for an approval. */
void dr_policy_queue_run(struct dr_policy_change *c, dr_wall_ms due_at, const char *by);
/* dr_policy_settle without the check for a restored state. Also returns the runs that have not
 * ended. */
DR_MUST enum dr_code dr_policy_settle_open(struct dr_queue *q, struct dr_arena *a,
                                           struct dr_policy_run_list *out, struct dr_err *err);
/* Stops a blocked operation if all its failures can pass by themselves, and then sets *is_ended.
 * Empties its quarantine too. */
DR_MUST enum dr_code dr_policy_end_outage(struct dr_queue *q, int64_t op_id, bool *is_ended,
                                          struct dr_err *err);
/* Stops the operation that a try has stored but not tied to its run, if there is one. Ignores a
 * failure. */
void dr_policy_discard_try(struct dr_queue *q, int64_t run_id, int64_t lineage, int64_t tries);
void dr_policy_try_key(int64_t run_id, int64_t lineage, int64_t tries, char key_out[DR_NAME_BYTES]);

/* ---- attempt.c ---- */

/* One try to plan a run and to store its operation. It owns all that it points to. */
struct policy_attempt {
    struct dr_policy policy;
    struct dr_zone zone;
    struct dr_arena *arena;
    const char *holder;
    dr_wall_ms due_at;              /* the latest due time that has had no run, or 0 */
    int64_t abandoned_tries;        /* a run in planning with so many tries is taken over; or 0 */
    int64_t run_id, lineage, tries; /* set by the claim; run_id stays 0 if there is nothing to do */
    bool is_hopeless;               /* too many tries have died */
};
struct policy_attempt *dr_policy_attempt_create(const struct dr_policy *p, const char *holder);
void dr_policy_attempt_destroy(struct policy_attempt *t);
/* Takes or adds the policy's run in the queue, and fills the attempt's last fields. Stops the
 * operation that the try before may have left. Advances the policy's due_upto. A new run supersedes
 * one that waits for an approval. */
DR_MUST enum dr_code dr_policy_attempt_claim(struct dr_queue *q, struct policy_attempt *t,
                                             struct dr_err *err);
/* Plans, and records the outcome in the run and the policy. A plan that may run is stored as an
 * operation on hold, which dr_policy_settle starts. With nothing due, it supersedes unfinished
 * operations of the same job. May suspend all policies if the state was restored. Blocks for the
 * survey. Fails only if the record does. */
DR_MUST enum dr_code dr_policy_attempt_run(const struct dr_policy_runner_config *c,
                                           const struct policy_attempt *t, struct dr_err *err);
/* Records that the planner is alive, if the run still belongs to this try. */
DR_MUST enum dr_code dr_policy_attempt_renew(struct dr_queue *q, const struct policy_attempt *t,
                                             struct dr_err *err);
/* Ends the run as failed, if it still belongs to this try. If the shared state was only lost for a
 * moment, the run is queued again instead, or superseded if its policy is halted. */
DR_MUST enum dr_code dr_policy_attempt_fail(struct dr_queue *q, const struct policy_attempt *t,
                                            enum dr_error_source error_source,
                                            const struct dr_err *why, struct dr_err *err);

/* ---- view.c ---- */

/* What waits for a person: a run, or an edit whose run has not come yet. */
struct policy_approval {
    const char *cause; /* NULL: nothing */
    const char *job;
    bool has_run;
    bool is_optional; /* the last run has found that the edit selects nothing more */
    char id[POLICY_ID_BYTES];
    char reason[DR_REASON_BYTES];
};
void dr_policy_approval_of(const struct dr_policy_row *row, const struct dr_policy_run *last,
                           struct policy_approval *out);
/* The sentence for an edit that is not narrower. */
void dr_policy_tell_edit(const struct policy_edit *e, char reason_out[DR_REASON_BYTES]);

/* ---- watch.c ---- */

struct policy_watch {
    struct dr_policy_set *set; /* NULL: there are no policies. Empty while the file is wrong */
    char *path;                /* where it has last looked */
    uint64_t seen, loaded;     /* signatures of the file; 0: there is none */
    const struct dr_job_rules *rules; /* of the configuration with which it was loaded */
    bool has_looked, is_missing;
    struct dr_err wrong; /* why the file is not the set */
};
/* Reads the file when it has changed and has been the same for two looks. True if it did. Also when
 * the rules have changed. That frees w->set. A good file replaces it, and a wrong one sets
 * w->wrong. */
bool dr_policy_watch_look(struct policy_watch *w, const struct dr_policy_runner_config *c);
/* Calls dr_policy_sync. Without a good file, records the error instead, and makes w->set empty. So
 * no run starts, but those that are under way are still recorded. */
DR_MUST enum dr_code dr_policy_watch_publish(struct policy_watch *w,
                                             const struct dr_policy_runner_config *c,
                                             struct dr_err *err);
void dr_policy_watch_fini(struct policy_watch *w);
