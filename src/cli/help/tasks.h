/* SPDX-License-Identifier: Apache-2.0 */
/* The commands by task. Each line of tasks.txt is a heading with its commands, named by their first
 * word or in full. A command that it lacks, such as that of a new store, ends the first group.
 * Pure. */
#pragma once

#include "cli/options/command_table.h"

struct dr_task_entry {
    const struct dr_command *command; /* NULL ends a list */
    char heading[32];
    bool is_first; /* under its heading */
    size_t order;
};

/* All commands that help lists, in its order. The caller frees the list. */
struct dr_task_entry *dr_help_by_task(void);
