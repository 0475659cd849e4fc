/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of an operation by node and by stage, condensed to a size that does not grow with the
 * plan. Any thread. */
#pragma once

#include "engine/queue/queue.h"

/* Recent maps, shared by all viewers. */
struct dr_step_maps;

struct dr_step_maps *dr_step_maps_create(void);
void dr_step_maps_destroy(struct dr_step_maps *maps);

/* {"nodes": [row], "stages": [row]}. A row is {"name", "cells"}; the name null stands for all that
 * found no room. A cell is [first step's id, to do, active, done, undone, quarantined].
 * Making a map reads every step, so one is reused for twenty times as long as it took to make. */
DR_MUST enum dr_code dr_step_map_read(struct dr_step_maps *maps, struct dr_queue *q,
                                      const struct dr_op *op, json_t **out, struct dr_err *err);
