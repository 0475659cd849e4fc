/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the undo that a new plan promises against its store. */
#pragma once

#include "engine/queue/queue.h"

/* DR_REFUSED if what the plan archives could not be put back. Adds warnings and the outcome of the
 * rehearsals to the plan. `store` may be NULL. Blocks. A rehearsal changes and restores rows in a
 * transaction that is rolled back. */
DR_MUST enum dr_code dr_promise_check(struct dr_plan *p, struct dr_store *store,
                                      struct dr_err *err);
/* If the plan keeps an archive or a key, checks the bucket at `url` and sets *url_out to it. `q`
 * may be NULL. The check writes and removes a small object. Adds the bucket to the plan's scope. */
DR_MUST enum dr_code dr_promise_bucket(struct dr_queue *q, struct dr_plan *p, const char *url,
                                       const char **url_out, struct dr_err *err);
