/* SPDX-License-Identifier: Apache-2.0 */
/* The planner: request + survey -> steps. Pure: no clock, file, socket or thread.
 *
 * A plan lists every step with strategy, efficiency, estimate, order and undo, and is what a dry
 * run prints. Steps come from an iterator so that a plan of a million steps never stands in memory
 * twice. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "engine/request/request.h"
#include "store/store.h"

enum dr_step_kind : uint32_t {
    DR_STEP_ERASE,   /* query: {"range": {...}, "archive": true|false} */
    DR_STEP_VERIFY,  /* query: {"range": {...}}: fails on a match, unless the range is live */
    DR_STEP_COMMAND, /* query and rollback_query: text commands for the node */
    DR_STEP_COPY,    /* query: run by the kind's runner, batch by batch; undo like a command's */
    DR_STEP_KIND_COUNT
};
const char *dr_step_kind_name(enum dr_step_kind kind); /* "erase" */
const char *dr_step_kind_word(enum dr_step_kind kind); /* for people: "delete" */
bool dr_step_kind_parse(const char *name, enum dr_step_kind *out);

enum dr_strategy {
    DR_BY_CHUNK_RANGE,
    DR_BY_CHUNK_HASHED,
    DR_BY_KEY_LIST,
    DR_BY_INDEXED,
    DR_BY_FULL_SCAN,
    DR_BY_BROADCAST,
    DR_STRATEGY_COUNT
};
const char *dr_strategy_name(enum dr_strategy s); /* "shard-range" ... */
const char *
dr_strategy_efficiency(enum dr_strategy s); /* "high", "medium", "low", "low, expensive" */

/* The rollback command of a step that leaves nothing to undo. */
#define DR_PLAN_UNDO_NOTHING "{\"do\":\"nothing\"}"

/* One step of a plan. Texts are borrowed until the next dr_plan_next on the same iterator. */
struct dr_plan_step {
    int64_t number; /* 1, 2, 3 ... within the plan */
    enum dr_step_kind kind;
    const char *node;
    const char *query;
    const char *rollback_query; /* NULL only in an irreversible plan */
    int64_t wait_for;           /* number of the step that must be processed first; 0: none */
    int64_t rollback_wait_for;  /* number of the step that must be undone first; 0: none */
    uint32_t stage;             /* runs when all steps of lower stages are processed */
    int32_t priority;           /* within the operation; higher first */
    uint64_t estimated;         /* items; 0 for commands */
    bool is_estimate_known;
    const char *cleanup; /* command that removes what this step makes, or NULL; recorded
                            before the step runs, run whenever the operation ends */
    const char *title;   /* for people: "erase acme.orders chunk [10, 20) on s1" */
};

struct dr_plan_part { /* one collection */
    const char *collection;
    enum dr_strategy strategy;
    const char *why; /* why this strategy */
    struct dr_warnings *warnings;
    uint64_t steps;
    uint64_t estimated; /* items to erase */
    uint64_t staying;   /* those of them that others refer to, and that will stay */
    uint64_t total;     /* items there */
    bool is_estimate_known;
    const struct dr_collection *surveyed;
    const struct dr_range *first_range; /* of its first erase step, or NULL */
    const char *untested; /* without that range: why its undo cannot be rehearsed, or NULL */
    bool is_dropped;
    uint32_t first_stage; /* added to the stages of the steps that dr_walk_add_pairs makes */
    uint64_t rehearsed;   /* items whose undo was rehearsed */
};

struct dr_plan;
/* Choose strategies and apply the guards that need the survey: views and system collections,
 * triggers, a filter that matches every row, more than max_items, low strategies without
 * allow_scan, a named collection that is not there. DR_REFUSED with the reason and the remedy.
 * Borrows request and survey for its life. */
DR_MUST enum dr_code dr_plan_make(const struct dr_request *request, const struct dr_survey *survey,
                                  uint32_t store_can, struct dr_plan **out, struct dr_err *err);
void dr_plan_destroy(struct dr_plan *p);

uint64_t dr_plan_step_count(const struct dr_plan *p);
uint64_t dr_plan_estimated(const struct dr_plan *p);
uint64_t dr_plan_going(const struct dr_plan *p); /* without the items that are known to stay */
bool dr_plan_is_irreversible(const struct dr_plan *p);
/* Whether the undo of some items has been rehearsed. */
bool dr_plan_is_rehearsed(const struct dr_plan *p);
/* If the plan promises an undo from an archive that was not rehearsed in full, appends why, and
 * returns true. */
bool dr_plan_explain_untested(const struct dr_plan *p, struct dr_str *out);
int64_t dr_plan_no_return(const struct dr_plan *p); /* first step number without undo; 0: none */
/* Whether a failed step rolls the whole operation back. */
bool dr_plan_is_atomic(const struct dr_plan *p);
/* Whether the dry run of a restore has found misfits or damage. */
bool dr_plan_is_incomplete(const struct dr_plan *p);
/* Seconds for which a failing step is retried; 0: for ever. */
uint32_t dr_plan_give_up_s(const struct dr_plan *p);
uint32_t dr_plan_part_count(const struct dr_plan *p);
const struct dr_plan_part *dr_plan_part_at(const struct dr_plan *p, uint32_t i);
/* Hash over all steps: the same request on the same survey gives the same plan. */
uint64_t dr_plan_hash(const struct dr_plan *p);

struct dr_plan_iter;
void dr_plan_begin(const struct dr_plan *p, struct dr_plan_iter **out);
/* *has_out false at the end. */
DR_MUST enum dr_code dr_plan_next(struct dr_plan_iter *it, struct dr_plan_step *step, bool *has_out,
                                  struct dr_err *err);
void dr_plan_end(struct dr_plan_iter *it);

/* Table for people: header with mode and target, collections with strategy and reason, then at most
 * `steps_max` steps (0: all), totals, the undo and the point of no return. */
DR_MUST enum dr_code dr_plan_print(const struct dr_plan *p, bool is_dry_run, uint64_t steps_max,
                                   struct dr_str *out, struct dr_err *err);
/* Whether the plan only erases items, so that a few lines can say it. */
bool dr_plan_has_brief(const struct dr_plan *p);
/* Those lines: what, how many, how long it may take, and the undo. Only hints may be left out. */
void dr_plan_print_brief(const struct dr_plan *p, bool is_dry_run, struct dr_str *out);
/* A summary with only "scope" and "warnings", as far as the request tells them without a survey.
 * Release with json_decref. */
DR_MUST enum dr_code dr_plan_scope_of_request(const struct dr_request *r, json_t **out,
                                              struct dr_err *err);
/* Prints a scope (may be NULL) as lines of "label: text": all, or those with `only_label`.
 * For its warnings, see warnings.h. */
void dr_plan_print_scope(const json_t *scope, const char *only_label, struct dr_str *out);
/* One line, without its end, for the summary of a plan that has no steps. */
void dr_plan_print_nothing_due(const json_t *summary, struct dr_str *out);
/* Summary as JSON (parts and totals), with all steps when `with_steps`. */
DR_MUST enum dr_code dr_plan_to_json(const struct dr_plan *p, bool with_steps, json_t **out,
                                     struct dr_err *err);

/* Codec of a step's erase/verify command (fuzzed): text -> range. */
struct dr_erase_spec {
    struct dr_range range;
    bool with_archive;
};
DR_MUST enum dr_code dr_erase_spec_parse(const char *query, struct dr_arena *a,
                                         struct dr_erase_spec *out, struct dr_err *err);
char *dr_erase_spec_text(const struct dr_erase_spec *spec); /* dr_free; NULL when short */
