/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts options by how often people need them. Pure. */
#include "engine/option.h"

#include "base/words.h"

/* A name has one meaning in all commands. */
static const char common_names[] =
    "add all archives collection database dry-run field file filter format from hold index into "
    "keys-from listen live map mask match max-items node object older-than oneshot output prefix "
    "query reason remove rf search secret-file service set shard-number shards since status table "
    "tenant-column tenant-field to tokens until url where with-children";

enum dr_option_rank dr_option_rank_of(const struct dr_option *option)
{
    if (option->type == DR_OPT_ALIAS) {
        return dr_option_rank_of(option - 1) == DR_OPTION_TUNING ? DR_OPTION_TUNING
                                                                 : DR_OPTION_RARE;
    }
    if (option->key != nullptr && dr_starts_with(option->key, "tuning.")) {
        return DR_OPTION_TUNING;
    }
    return option->is_required || dr_is_listed(option->name, common_names) ? DR_OPTION_COMMON
                                                                           : DR_OPTION_RARE;
}
