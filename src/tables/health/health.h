/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the nodes of sharded tables with the catalog and the queue, removes orphans, and
 * repairs clusters. The functions block for the nodes, and find nothing without a context or a
 * catalog. */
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

/* ---- the clusters and wrappers of tables on Manticore ---- */

/* Appends a text for each repair to `revived`, or {"what", "error"} to `failed`. Blocks.
 * `keep` is as in dr_health_recover. */
DR_MUST enum dr_code dr_table_repair_clusters(const struct dr_context *context, const char *keep,
                                              json_t *revived, json_t *failed, struct dr_err *err);
/* Restores the quorums that a crashed node took away, and returns their number. Also withdraws
 * the wrappers of nodes that are down. Blocks for the nodes. Failures are left to the next health
 * check. */
size_t dr_table_watch_clusters(const struct dr_context *context);
