/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the command `drover mongodb mask`. Runs in the main thread. */
#include "jobs/mongodb/purge/options.h"
#include "engine/plan/mask.h"

static const struct dr_option options[] = {
    DR_OPTIONS_MONGODB_TARGET,    DR_OPTION_MASK,   DR_OPTIONS_AGE,
    DR_OPTIONS_MONGODB_SELECTION, DR_OPTIONS_ERASE, {0},
};

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    DR_TRY(dr_mongodb_purge_form.finish(d, err));
    return dr_draft_masks(d, err);
}

const struct dr_form dr_mongodb_mask_form = {
    .command = "mongodb mask",
    .summary = "mask fields in MongoDB documents (short form of run)",
    .help = "Builds a mongodb.mask job and runs it. The documents are selected as for mongodb "
            "purge, and stay. Each is archived, and then the values of the --mask fields are "
            "replaced. A path such as contacts.phone leads through arrays. Missing fields stay "
            "missing, and masked values are not masked again. A rollback puts the values back "
            "(docs/masking.md).",
    .options = options,
    .finish = finish,
};
