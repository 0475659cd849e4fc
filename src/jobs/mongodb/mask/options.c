/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the command `drover mongodb mask`. Runs in the main thread. */
#include "engine/option_shared.h"
#include "engine/plan/mask.h"
#include "engine/request/age.h"

static const struct dr_option options[] = {
    {"url", "URL", "the server, replica set or router: mongodb://host:27017", DR_OPT_TEXT,
     .key = "store", .is_required = true, .is_url = true},
    {"database", "NAME", "the database", DR_OPT_TEXT, .key = "database", .is_required = true},
    {"collection", "NAME", "the collection; repeat it, or - for standard input", DR_OPT_NAME,
     .key = "collections", .is_many = true},
    DR_OPTION_MASK,
    DR_OPTIONS_AGE,
    {"tenant-field", "FIELD=VALUE", "one customer, in every collection that has the field",
     .type = DR_OPT_TEXT},
    {"filter", "QUERY", "only documents that match; needs one --collection", DR_OPT_QUERY,
     .key = "filter"},
    {"write-concern", "JSON", "default {\"w\": \"majority\", \"j\": true}", .type = DR_OPT_JSON},
    {"stop-balancer", NULL, "turn off balancing of the collections while the job runs", DR_OPT_FLAG,
     .key = "stop_balancer"},
    {"temp-index", NULL, "make an index for the selection and remove it afterwards", DR_OPT_FLAG,
     .key = "temp_index"},
    {"whole-collection", NULL, "allow a selection that matches every document", DR_OPT_FLAG,
     .key = "whole_collection"},
    DR_OPTIONS_ERASE,
    {0},
};

extern const struct dr_form dr_mongodb_purge_form;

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
