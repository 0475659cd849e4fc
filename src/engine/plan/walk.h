/* SPDX-License-Identifier: Apache-2.0 */
/* Ready-made sources of steps for the usual job: erase collections range by range, verify that the
 * ranges are empty, and perhaps drop the collections. Pure. */
#pragma once

#include "engine/plan/builder.h"

/* A collection that others refer to is erased, and dropped, one stage after those. */
enum {
    DR_STAGE_PREPARE,
    DR_STAGE_ERASE,
    DR_STAGE_ERASE_REFERRED,
    DR_STAGE_VERIFY,
    DR_STAGE_TIDY,
    DR_STAGE_DROP,
    DR_STAGE_DROP_REFERRED,
    DR_STAGE_DROP_DATABASE,
};

/* Something that exists only while a collection is erased, such as an index. Its removal is on
 * record before it is made. */
struct dr_temporary {
    const char *make, *remove;             /* commands */
    const char *make_title, *remove_title; /* "create temporary index on" */
};
constexpr int DR_WALK_TEMPORARIES_MAX = 2;

struct dr_walk {
    struct dr_plan_part part;
    struct dr_range range;        /* what the ranges of all steps have in common */
    uint64_t count;               /* erase steps; there are as many verify steps */
    const struct dr_chunk *chunk; /* node, bounds and rows of each step */
    const uint64_t *chosen;       /* indexes into `chunk`; NULL: the first `count` */
    uint64_t share;               /* the estimate of a step whose rows are unknown */
    struct dr_temporary temporary[DR_WALK_TEMPORARIES_MAX];
    uint32_t temporary_count;
    bool is_routed; /* one command reaches all nodes */
    /* The steps of another walk erase its items, and add them to their estimates as `attached`. */
    bool is_attached;
    bool is_swept; /* afterwards its own steps erase the items that have no owner */
    uint64_t attached;
    bool is_dropped;                                  /* see dr_walk_drop */
    int64_t first_prepare, first_erase, first_verify; /* step numbers, set by dr_walk_add_steps */
};

/* Lists the collection in the plan and prepares a scan of all its chunks. `w` must live as long as
 * the plan. */
void dr_walk_init(struct dr_plan *p, const struct dr_collection *c, struct dr_walk *w);
/* DR_CORRUPT if chunks overlap; a warning if they leave a hole. */
DR_MUST enum dr_code dr_walk_check_chunks(struct dr_plan *p, struct dr_walk *w, struct dr_err *err);
/* One chunk without bounds for each node that holds chunks, sorted by name. Returns their count. */
uint32_t dr_walk_nodes(struct dr_plan *p, const struct dr_collection *c,
                       const struct dr_chunk **out);
const struct dr_chunk *dr_walk_chunk(const struct dr_walk *w, uint64_t k);
/* Sets the strategy with its reason, and sums up the estimate from the steps. */
void dr_walk_choose(struct dr_plan *p, struct dr_walk *w, enum dr_strategy strategy,
                    enum dr_access access, const char *why);
/* Chooses the strategy for erasing the whole collection. */
DR_MUST enum dr_code dr_walk_whole(struct dr_plan *p, struct dr_walk *w, struct dr_err *err);
/* The collection gets no steps, for this reason. */
void dr_walk_skip(struct dr_plan *p, struct dr_walk *w, const char *why);
/* The collection is dropped once it is verified empty. */
DR_MUST enum dr_code dr_walk_drop(const struct dr_plan *p, struct dr_walk *w, struct dr_err *err);
/* Adds the steps of an array of walks, stage by stage. */
void dr_walk_add_steps(struct dr_plan *p, struct dr_walk *walks, uint32_t count);

/* For a source with ranges of its own: what its erase or verify steps have in common, and the
 * command of one such step. */
struct dr_plan_step dr_walk_step(const struct dr_plan *p, enum dr_step_kind kind, uint32_t stage);
void dr_walk_print_query(const struct dr_plan_step *step, const struct dr_range *range,
                         struct dr_step_texts *texts);
/* Adds the source twice, ignoring its `step`: as erase steps, and as the steps that verify them. */
void dr_walk_add_pairs(struct dr_plan *p, struct dr_step_source source);

/* "a, b" */
const char *dr_walk_fields_text(struct dr_plan *p, uint32_t count, const char *const *field);

/* Whether the survey took the number of matches from a sample, and says so in its `extra`. */
bool dr_plan_is_estimate(const struct dr_plan *p, const struct dr_collection *c);
