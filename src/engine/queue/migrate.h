/* SPDX-License-Identifier: Apache-2.0 */
/* Carries the queue of a data folder into shared state, for engine/import/migrate.h. Blocks.
 *
 *   close the folder ──> copy all rows, with a receipt ──> copy documents ──> complete the receipt
 *
 * Each arrow may be interrupted and repeated. At no time can both sides run an operation. */
#pragma once

#include "engine/queue/queue.h"

/* As dr_queue_open for an existing folder, but also opens one that a migration has closed. */
DR_MUST enum dr_code dr_queue_open_to_migrate(const char *data_dir, struct dr_queue **out,
                                              struct dr_err *err);
/* Whether a migration has closed it. Nothing can be written then. */
bool dr_queue_is_closed(const struct dr_queue *q);

struct dr_queue_migration {
    const char *by;
    const json_t *replacements; /* in every copied text, each key is replaced by its value */
    bool is_dry_run;
    /* Results. Numbers rise by op_shift if the state already uses some of them. */
    int64_t op_shift;
    bool was_complete; /* an earlier call has done it all */
};
/* DR_REFUSED if the folder went to another state, or if an operation that has not ended would need
 * a new number. The caller holds the folder's lock, unless it is a dry run. */
DR_MUST enum dr_code dr_queue_migrate(struct dr_queue *from, struct dr_queue *to,
                                      struct dr_queue_migration *m, struct dr_err *err);
