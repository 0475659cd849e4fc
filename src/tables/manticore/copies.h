/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the copies, clusters and wrappers of tables on Manticore in line with the catalog. Any
 * thread may call these. `facts` is a node's survey, and `nodes` is a list of {"url", "facts"}. */
#pragma once

#include "tables/identity.h"
#include "tables/manticore/command.h"

/* Runs the command of a step, blocking for the nodes. It may be repeated. */
DR_MUST enum dr_code dr_copies_run(const struct dr_catalog_port *catalog, const char *text,
                                   struct dr_err *err);

/* What the node has noted about the table, or NULL. */
const json_t *dr_copies_notes(const json_t *facts, const char *table);
/* The name of the node's cluster that has `shard` ("system.users_s0"), or NULL. */
const char *dr_copies_cluster(const json_t *facts, const char *shard);
/* Whether a shard of this `size` ({"rows", "bytes"}) can be sent within the fence. */
bool dr_copies_fit_fence(const json_t *size, uint64_t fence_ms);
/* Whether the node has run an UPDATE since it started. */
bool dr_copies_takes_updates(const json_t *facts);
/* DR_REFUSED when the node's table of this name is another one, or (unless `self` is NULL) another
 * catalog's. */
DR_MUST enum dr_code dr_copies_check_owner(const struct dr_identity *self, const json_t *facts,
                                           const char *table, const char *uuid, struct dr_err *err);

/* Appends what is wrong with a table to `flaws`, and the tables of rows that a recovery set aside
 * to `aside`. Blocks while the nodes count rows. */
void dr_copies_diagnose(const json_t *record, const json_t *nodes, json_t *flaws, json_t *aside);
/* These append a text for each repair to `done`, or {"what", "error"} to `failed`. The first two
 * are quick: they withdraw the wrappers of nodes that are down, and restore quorums. */
void dr_copies_fence(const struct dr_catalog_port *catalog, const json_t *records,
                     const json_t *nodes, json_t *done, json_t *failed);
void dr_copies_revive(const struct dr_catalog_port *catalog, const json_t *records,
                      const json_t *nodes, json_t *done, json_t *failed);
DR_MUST enum dr_code dr_copies_repair(const struct dr_catalog_port *catalog, const json_t *nodes,
                                      const char *keep, json_t *done, json_t *failed,
                                      struct dr_err *err);
