/* SPDX-License-Identifier: Apache-2.0 */
/* How a kind's `plan` function fills a plan.
 *
 * A plan holds sources of steps. A source has a count and makes step k when it is asked for, so a
 * million steps cost the memory of one. Steps are numbered from 1 in the order they are added. The
 * first step without a rollback command is the point of no return.
 *
 * Text that is not UTF-8 sets `has_failed`, which fails dr_plan_make, so that a planner need not
 * check each call. */
#pragma once

#include "engine/plan/plan.h"
#include "store/command.h"

/* Empty buffers for the texts of one step. */
struct dr_step_texts {
    struct dr_str query, undo, title;
    bool has_failed; /* a text could not be written as JSON; the step must not be used */
};

/* A run of similar steps. */
struct dr_step_source {
    uint64_t count;
    /* What they have in common. If `wait_for` is set, step k waits for step wait_for + k. */
    struct dr_plan_step step;
    struct dr_plan_part *part; /* where they are counted, or NULL */
    const void *arg;           /* must live as long as the plan */
    /* Completes step k. A text written to `texts` replaces the step's own. May be NULL. */
    void (*make)(const void *arg, uint64_t k, struct dr_plan_step *step,
                 struct dr_step_texts *texts);
    /* Returns the node of step k and writes whatever else sets it apart from step 0. The plan's
     * hash uses this shortcut, because making a million steps takes seconds. May be NULL. */
    const char *(*identify)(const void *arg, uint64_t k, struct dr_str *out);
};

/* A table that loses rows one by one, and keeps their space. */
struct dr_plan_table {
    const char *schema, *table;
    uint64_t rows, rows_total; /* the total is 0 if it was not counted */
};

struct dr_plan {
    /* Given to the kind. */
    struct dr_arena *arena; /* lives as long as the plan */
    const struct dr_request *request;
    const struct dr_survey *survey;
    json_t *extra; /* the survey's `extra`, parsed; NULL when it has none */
    const char *target;
    struct dr_warnings *warnings; /* about the whole job; each part has its own */
    uint32_t can;                 /* DR_CAN_* of the store */

    /* Set by the kind, all optional. */
    bool is_upper_bound; /* estimates mean "at most": nothing can be counted beforehand */
    bool is_shared;      /* estimates of steps mean "about": only their sum was counted */
    bool is_atomic; /* a failing step rolls everything back, by commands and without an archive */
    bool is_incomplete;         /* a dry run has found items that would not come back */
    bool is_described_by_scope; /* and by `about`, so the brief form needs no parts */
    bool is_move;               /* the items go to a history table */
    bool holds_rows;       /* it stores values or keys of rows, although it has no erase step */
    uint32_t give_up_s;    /* how long a step may keep failing; 0: no limit */
    const char *selection; /* text that steps refer to, so that the hash must cover it */
    const char *about;     /* lines printed before the collections */
    json_t *facts; /* the same for programs: "layout" in the summary; the plan releases it */
    /* Details that are too large to keep: printed before the steps (`rows_max` 0: all), and added
     * to the summary. The second fails for text that is not UTF-8. */
    void (*print_details)(const struct dr_plan *p, uint64_t rows_max, struct dr_str *out);
    bool (*add_details)(const struct dr_plan *p, bool with_steps, json_t *summary);

    /* Kept by the builder. */
    uint64_t step_count;
    uint64_t estimated, total;
    int64_t no_return;
    enum dr_step_kind no_return_kind;
    bool has_failed;
    bool is_estimate_known;
    uint64_t hash;
    json_t *scope; /* [{"label", "text"}] */
    struct dr_step_source *source;
    size_t source_count;
    struct dr_plan_part **part;
    uint32_t part_count;
    struct dr_plan_table *table;
    size_t table_count;
    struct dr_plan_table *reached; /* also those that lose no rows today; the selected one first */
    size_t reached_count;
    json_t *shares, *emptied; /* see whole.h */

    /* Selected items that legal holds keep. A kind without parts counts them itself. */
    uint64_t held;
    json_t *legal_holds; /* NULL: none concern the store */

    /* Set by dr_plan_mark_untested. */
    const char *untested; /* the first reason */
    size_t untested_count;

    /* Set by dr_plan_add_tier_step, and the facts by dr_tier_plan. */
    int64_t tier_step; /* its number, or 0 */
    const char *tier_place, *tier_facts;

    /* Set by dr_space_measure. */
    uint64_t free_bytes;
    const char *space_remedy; /* NULL: nothing was measured */
    bool expects_yielding;    /* set by dr_plan_tell_yielding */
};

/* If other clients would slow it down and `has_clients` finds some, adds that time to the scope. */
void dr_plan_tell_yielding(struct dr_plan *p, bool (*has_clients)(void *arg), void *arg);
/* Notes why the undo of some of the items was not rehearsed, for the plan's undo line. */
void dr_plan_mark_untested(struct dr_plan *p, const char *reason);
/* Names in the scope the sequences and counters that a rehearsal has moved. */
void dr_plan_tell_used_numbers(struct dr_plan *p, const char *names);
/* Adds a copy of the source and returns the number of its first step; 0 if it adds none. */
int64_t dr_plan_add_steps(struct dr_plan *p, const struct dr_step_source *source);
/* Adds one step and returns its number. Its texts must live as long as the plan. A NULL node, query
 * or title fails the plan. In a plan without parts, the estimates of these steps add
 * up to the plan's. */
int64_t dr_plan_add_step(struct dr_plan *p, const struct dr_plan_step *step);
/* Step `number` of dr_plan_add_step is undone only after step `first` has been undone. */
void dr_plan_undo_after(struct dr_plan *p, int64_t number, int64_t first);

/* Fills `part`, which must live as long as the plan, from the survey and lists it in the plan. */
void dr_plan_add_part(struct dr_plan *p, const struct dr_collection *c, struct dr_plan_part *part);
/* For the estimate of free space, and for "analyze". The names must live as long as the plan. */
void dr_plan_add_table(struct dr_plan *p, struct dr_plan_table table);
/* Sets `selection` to the job's keys that have DR_KEY_HASHED. */
void dr_plan_hash_keys(struct dr_plan *p);

/* The surveyed collection "database.name", or NULL. */
const struct dr_collection *dr_plan_find(const struct dr_plan *p, const char *name);
/* The name of a collection without the request's database; "" if it is in another one. */
const char *dr_plan_short_name(const struct dr_plan *p, const struct dr_collection *c);
/* True if the job names this collection, or names none. */
bool dr_plan_is_wanted(const struct dr_plan *p, const struct dr_collection *c);
/* DR_NOT_FOUND if the job names a collection that the survey lacks. */
DR_MUST enum dr_code dr_plan_guard_names(const struct dr_plan *p, struct dr_err *err);
/* Refuses views, system collections, triggers, and an undo that the store cannot do. */
DR_MUST enum dr_code dr_plan_guard_collection(const struct dr_plan *p,
                                              const struct dr_collection *c, struct dr_err *err);
/* Warns if row security hides rows of the wanted collections, and refuses a login that sees no row
 * in any of those. `takes_all`: the job leaves none of the rows that it sees. */
DR_MUST enum dr_code dr_plan_guard_sight(struct dr_plan *p, bool takes_all, struct dr_err *err);
/* Whether every selected row may have children. `referenced` is the survey's count of such rows. */
bool dr_plan_may_keep_all(const struct dr_collection *c, uint64_t referenced);
DR_MUST enum dr_code dr_plan_has_erase_step(const struct dr_plan *plan, bool *is_out,
                                            struct dr_err *err);
/* Refuses a filter that does not fit the collection, or may match every `item` ("row"); see
 * whole.h. */
DR_MUST enum dr_code dr_plan_guard_filter(const struct dr_plan *p, const struct dr_collection *c,
                                          const char *item, struct dr_err *err);

/* Adds the line "label: text" to what the plan and every confirmation show. */
void dr_plan_add_scope(struct dr_plan *p, const char *label, const char *fmt, ...) DR_PRINTF(3, 4);

/* Texts that live as long as the plan. Never NULL. */
const char *dr_plan_text(struct dr_plan *p, const char *fmt, ...) DR_PRINTF(2, 3);
const char *dr_plan_take_text(struct dr_plan *p, struct dr_str *text); /* releases `text` */
const char *dr_plan_json_text(struct dr_plan *p, json_t *j);   /* keys in order; releases `j` */
const char *dr_plan_count_text(struct dr_plan *p, uint64_t n); /* "1,234" */
const char *dr_plan_command_text(struct dr_plan *p, const struct dr_store_command *command);
/* Zeroed memory that lives as long as the plan. */
void *dr_plan_alloc(struct dr_plan *p, size_t bytes);
/* Makes room for one more item in an array that began as NULL. */
void *dr_plan_grow(struct dr_plan *p, void *array, size_t count, size_t item_bytes);
