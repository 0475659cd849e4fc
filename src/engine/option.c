/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts options by how often people need them. Pure. */
#include "engine/option.h"

#include "base/words.h"

static const char common_names[] =
    "add all archives collection column database dry-run file filter format from grace-period "
    "index into key keys-from listen live map mask match max-items node older-than oneshot output "
    "prefix query remove rf search secret-file service set shards since status table tenant to "
    "to-step tokens until url where with-children";
/* The options that set these keys have a common name, but matter only beside a rare option. */
static const char rare_keys[] = "dest_table hold_days";

enum dr_option_rank dr_option_rank_of(const struct dr_option *option)
{
    if (option->key != nullptr && dr_starts_with(option->key, "tuning.")) {
        return DR_OPTION_TUNING;
    }
    if (option->key != nullptr && dr_is_listed(option->key, rare_keys)) {
        return DR_OPTION_RARE;
    }
    return option->is_required || dr_is_listed(option->name, common_names) ? DR_OPTION_COMMON
                                                                           : DR_OPTION_RARE;
}
