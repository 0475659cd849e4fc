/* SPDX-License-Identifier: Apache-2.0 */
/* How a filter is turned into ranges. */
#pragma once

#include "engine/plan/walk.h"
#include "jobs/purge/kind.h"

/* strategy.c: chooses how the matches of w->range.filter are found. */
enum dr_code dr_purge_choose(struct dr_plan *p, struct dr_walk *w, struct dr_err *err);
/* prune.c: narrows the walk to the chunks that can hold matches. False, with the walk unchanged,
 * if the filter says nothing useful about the first field of the shard key. */
bool dr_purge_prune(struct dr_plan *p, struct dr_walk *w);
