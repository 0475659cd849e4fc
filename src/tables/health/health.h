/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the nodes of sharded tables with the catalog and the queue, and removes orphans. The
 * functions block for the nodes, and find nothing without a context or a catalog. */
#pragma once

#include "engine/queue/queue.h"
#include "engine/runner.h"

/* Arrays of details for a report, without secrets. The caller owns them. NULL if a text is not
 * UTF-8. */
struct dr_table_health {
    json_t *silent;   /* nodes that did not answer */
    json_t *missing;  /* listed in the catalog, but missing from the node or the queue */
    json_t *fronts;   /* outdated ones, and those with columns that they cannot carry */
    json_t *few;      /* shards with fewer live copies than there should be */
    json_t *locked;   /* tables that a stopped operation holds */
    json_t *foreign;  /* on a peer: tables that an operation of another queue holds */
    json_t *clusters; /* what is wrong with Manticore's clusters and wrappers */
    json_t *orphans;
    bool is_catalog_silent; /* why the check failed; no other field is set then */
};
/* All nodes together get `wait_ms`; 0: they are not asked. Changes nothing. */
DR_MUST enum dr_code dr_table_health_look(struct dr_queue *q, const struct dr_context *context,
                                          uint32_t wait_ms, struct dr_table_health *out,
                                          struct dr_err *err);

struct dr_table_sweep {
    struct dr_queue *queue;
    const struct dr_context *context;
    uint32_t wait_ms;
    dr_wall_ms made_before; /* younger orphans stay */
    bool is_dry_run;
    json_t *items, *errors,
        *left; /* lists of what was removed, failed, or is left to the operator */
};
DR_MUST enum dr_code dr_table_clean_orphans(const struct dr_table_sweep *w, struct dr_err *err);
