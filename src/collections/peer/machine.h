/* SPDX-License-Identifier: Apache-2.0 */
/* The catalog as the state machine of a Raft node. */
#pragma once

#include "collections/catalog/catalog.h"
#include "raft/node.h"

/* Files below `dir` are written before an entry counts as applied. `on_change` (may be NULL) sees
 * every new state on the node's thread. */
typedef void (*dr_catalog_change_fn)(void *arg, const struct dr_catalog *c);
DR_MUST enum dr_code dr_catalog_fsm_create(const struct dr_section *section, const char *dir,
                                           struct dr_log *log, dr_catalog_change_fn on_change,
                                           void *on_change_arg, struct dr_fsm *out,
                                           struct dr_err *err);
/* The newest state (dr_catalog_unref). Any thread; never waits for a change. */
struct dr_catalog *dr_catalog_fsm_state(const struct dr_fsm *fsm);
