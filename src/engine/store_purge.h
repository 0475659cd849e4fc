/* SPDX-License-Identifier: Apache-2.0 */
/* The topic `purge` of a store's description. jobs/purge/of_store.c makes the kind NAME.purge from
 * it, with its command, policies and schemas. Neighbours in the list of stores may share one.
 *
 * A store that selects by struct dr_filter sets only the two summaries, the help and the examples,
 * and gets the options and plan of the general purge. A store with a language of its own also sets
 * kind.parse, form.options and `plan_part`. The job's JSON is then the spec of its survey and its
 * ranges, and each surveyed chunk gets one erase and one verify step. */
#pragma once

#include "engine/option.h"
#include "store/store.h"

struct dr_plan_part;

struct dr_store_purge {
    struct dr_kind kind;          /* without name, say, form, policy.engines and plan */
    struct dr_form form;          /* without command */
    const char *examples;         /* for the help, as in cli/help/examples.h; may be NULL */
    const char *expected_url;     /* for the message about another store's URL; may be NULL */
    bool guards_whole_collection; /* kind.guard refuses a job that selects everything */
    bool skips_empty_chunks;
    const char *rehearsal; /* what the plan says of it, unless it is done in a transaction */
    /* Sets the strategy of one collection, and adds refusals, warnings and lines of scope. Pure. */
    enum dr_code (*plan_part)(struct dr_plan *p, struct dr_plan_part *part, struct dr_err *err);
    /* Optional. Adds the steps that follow those of the collection's chunks. Pure. */
    void (*finish_part)(struct dr_plan *p, struct dr_plan_part *part);
    /* Optional. Narrows a scan of the chunk's node to chunk k, and may extend the step's title. */
    void (*narrow)(const struct dr_request *r, const struct dr_collection *c, uint64_t k,
                   struct dr_range *range, struct dr_str *title);
};
