/* SPDX-License-Identifier: Apache-2.0 */
/* Putting documents and dropped collections back. */
#pragma once

#include "adapters/mongodb/connection/connection.h"

/* --- restore.c -------------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_restore(void *impl, const struct dr_range *range,
                                     const struct dr_batch *batch, struct dr_tally *tally,
                                     struct dr_err *err);

/* --- recreate.c ------------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_recreate(void *impl, const struct dr_store_command *first,
                                      const struct dr_recreate *how, struct dr_err *err);
