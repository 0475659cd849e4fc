/* SPDX-License-Identifier: Apache-2.0 */
/* The folders of archives in the data folder. Calls block; any thread. */
#pragma once

#include "engine/queue/history.h"

/* False if it cannot be told. */
bool dr_registry_has_folder(struct dr_queue *q, int64_t op_id);
/* Adds the numbers of the folders for which the queue keeps no archive: those of expired archives,
 * of keys, and of operations that it does not know. Its time grows with the number of archives. */
DR_MUST enum dr_code dr_registry_find_spare_folders(struct dr_queue *q, struct dr_id_set *ids,
                                                    struct dr_err *err);
