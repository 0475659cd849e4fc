/* SPDX-License-Identifier: Apache-2.0 */
/* How a kind's `plan` function fills a plan.
 *
 * A plan holds sources of steps. A source has a count and makes step k when it is asked for, so a
 * million steps cost the memory of one. Steps are numbered from 1 in the order they are added. The
 * first step without a rollback command is the point of no return.
 *
 * Running out of memory sticks in `is_short` and fails dr_plan_make, so that a planner need not
 * check each call. */
#ifndef DR_ENGINE_PLAN_BUILDER_H
#define DR_ENGINE_PLAN_BUILDER_H

#include "engine/plan/plan.h"

/* The rollback command of a step that leaves nothing to undo. */
#define DR_PLAN_UNDO_NOTHING "{\"do\":\"nothing\"}"

struct dr_plan {
    /* Given to the kind. */
    struct dr_arena *arena; /* lives as long as the plan */
    const struct dr_request *request;
    const struct dr_survey *survey;
    json_t *extra; /* the survey's `extra`, parsed; {} when it has none */
    uint32_t can;  /* DR_CAN_* of the store */
    const char *target;

    /* Set by the kind, all optional. */
    bool is_upper_bound; /* estimates mean "at most": nothing can be counted beforehand */
    bool is_shared;      /* estimates of steps mean "about": only their sum was counted */
    bool is_atomic; /* a failing step rolls everything back, by commands and without an archive */
    uint32_t give_up_s; /* how long a step may fail; 0: for ever */
    bool has_hold;      /* what goes out of use is kept for `hold_s`, then dropped */
    uint32_t hold_s;
    const char *selection; /* text that steps refer to, so that the hash must cover it */
    const char *about;     /* lines printed before the collections */
    json_t *facts; /* the same for programs: "layout" in the summary; the plan releases it */

    /* Kept by the builder. */
    bool is_short;
    uint64_t step_count;
    uint64_t estimated, total;
    bool is_estimate_known;
    int64_t no_return;
    uint64_t hash;
    json_t *scope; /* [{"label", "text"}] */
    struct dr_plan_step *list;
    bool is_list;
    struct dr_pick *pick;
    struct dr_run *run;
    uint32_t pick_count, run_count;
    bool has_chunk_table;
    const char *where;
};

/* Adds one step and returns its number; 0 when memory is short. Its texts must live as long as the
 * plan. A NULL node, query or title counts as a failed allocation. In a plan without parts, the
 * estimates of these steps add up to the plan's. */
int64_t dr_plan_add_step(struct dr_plan *p, const struct dr_plan_step *step);
/* Step `number` of dr_plan_add_step is undone only after step `first` has been undone. */
void dr_plan_undo_after(struct dr_plan *p, int64_t number, int64_t first);

/* Adds the line "label: text" to what the plan and every confirmation show. */
void dr_plan_add_scope(struct dr_plan *p, const char *label, const char *fmt, ...) DR_PRINTF(3, 4);

/* Texts that live as long as the plan. Never NULL: "" when memory is short. */
const char *dr_plan_text(struct dr_plan *p, const char *fmt, ...) DR_PRINTF(2, 3);
const char *dr_plan_take_text(struct dr_plan *p, struct dr_str *text); /* releases `text` */
const char *dr_plan_json_text(struct dr_plan *p, json_t *j);   /* keys in order; releases `j` */
const char *dr_plan_count_text(struct dr_plan *p, uint64_t n); /* "1,234" */
/* Zeroed memory that lives as long as the plan; NULL when memory is short. */
void *dr_plan_alloc(struct dr_plan *p, size_t bytes);

#endif
