/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the restore share. */
#pragma once

#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/restore/restore.h"

/* --- restore_look.c --------------------------------------------------------------------------- */
/* Fills seen[]. */
DR_MUST enum dr_code mongodb_restorer_look(struct mongodb_restorer *r, struct dr_err *err);

/* --- restore_target.c ------------------------------------------------------------------------- */
/* Like mongodb_coll_use, for the collection that takes the place of `ns` after --rename-table. */
DR_MUST enum dr_code mongodb_coll_use_renamed(struct mongodb_store *s, const char *ns,
                                              const json_t *fit, struct dr_err *err);
/* Loads the collection that the documents go to, and reports how it differs. `why_not` is "" if it
 * takes documents. */
DR_MUST enum dr_code mongodb_restorer_aim(struct mongodb_restorer *r, const struct dr_range *range,
                                          char why_not[MONGODB_REASON_BYTES], struct dr_err *err);

/* --- restore_harm.c --------------------------------------------------------------------------- */
bool mongodb_has_expiry(const struct mongodb_restorer *r);
/* Each rejects open documents, and sweeps. */
DR_MUST enum dr_code mongodb_reject_expired(struct mongodb_restorer *r, struct dr_err *err);
DR_MUST enum dr_code mongodb_reject_overflow(struct mongodb_restorer *r, struct dr_err *err);

/* --- restore_gridfs.c ------------------------------------------------------------------------- */
/* Rejects the parts of a file whose _id another file or upload has, and sweeps. */
DR_MUST enum dr_code mongodb_reject_other_files(struct mongodb_restorer *r, struct dr_err *err);

/* --- restore_predict.c ------------------------------------------------------------------------ */
/* Rejects the open documents that an insert would fail for, by reading alone. Sweeps. */
DR_MUST enum dr_code mongodb_predict_refusals(struct mongodb_restorer *r, struct dr_err *err);
