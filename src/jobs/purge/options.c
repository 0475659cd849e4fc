/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the command `drover purge`. */
#include "engine/option_shared.h"

static const struct dr_option options[] = {
    DR_OPTION_STORE,
    {"database", "NAME", "the database (tenant) in it", DR_OPT_TEXT, .key = "database",
     .is_required = true},
    {"collection", "NAME", "the collection to purge", DR_OPT_TEXT, .key = "collection",
     .is_required = true},
    {"filter", "JSON", "which rows, {\"expires_at\": {\"lt\": 1700000000}}", DR_OPT_JSON,
     .key = "filter", .is_required = true},
    {"temp-index", NULL, "create a temporary index for this run", DR_OPT_FLAG, .key = "temp_index"},
    {"whole-collection", NULL, "allow a filter that matches every row", DR_OPT_FLAG,
     .key = "whole_collection"},
    DR_OPTIONS_ERASE,
    {0},
};

const struct dr_form dr_purge_form = {
    .command = "purge",
    .summary = "erase rows that a filter selects (short form of run)",
    .help = "Builds a purge job from its options and runs it. Needs --store, --database, "
            "--collection and --filter.",
    .options = options,
};
