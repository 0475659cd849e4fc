/* SPDX-License-Identifier: Apache-2.0 */
/* Recovery of the clusters and wrappers of tables on Manticore. */
#pragma once

#include "engine/runner.h"

/* Appends a text for each repair to `revived`, or {"what", "error"} to `failed`. Blocks.
 * `keep` is as in dr_health_recover. */
DR_MUST enum dr_code dr_table_repair_clusters(const struct dr_context *context, const char *keep,
                                              json_t *revived, json_t *failed, struct dr_err *err);
/* Restores the quorums that a crashed node took away, and returns their number. Also withdraws
 * the wrappers of nodes that are down. Blocks for the nodes. Failures are left to the next health
 * check. */
size_t dr_table_watch_clusters(const struct dr_context *context);
