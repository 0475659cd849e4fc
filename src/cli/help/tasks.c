/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts the commands by tasks.txt. Pure. */
#include "cli/help/tasks.h"

#include <stdio.h>
#include <string.h>
#include <text/cli/help/tasks.txt.h>

#include "base/mem.h"

/* Where the file names the first `length` bytes of `name`, or NULL. */
static const char *find_name(const char *name, size_t length)
{
    for (const char *at = strpbrk(tasks_txt, ":,"); at != nullptr; at = strpbrk(at + 1, ":,")) {
        const char *listed = at + strlen(", ");
        if (strcspn(listed, ",\n") == length && strncmp(listed, name, length) == 0) {
            return listed;
        }
    }
    return nullptr;
}

static struct dr_task_entry entry_of(const struct dr_command *command)
{
    const char *at = find_name(command->name, strlen(command->name));
    if (at == nullptr) {
        at = find_name(command->name, strcspn(command->name, " "));
    }
    const size_t order = at != nullptr ? (size_t)(at - tasks_txt) : strcspn(tasks_txt, "\n");
    const char *previous_end = memrchr(tasks_txt, '\n', order);
    const char *line = previous_end != nullptr ? previous_end + 1 : tasks_txt;
    struct dr_task_entry entry = {.command = command, .order = order};
    (void)snprintf(entry.heading, sizeof entry.heading, "%.*s", (int)strcspn(line, ":"), line);
    return entry;
}

struct dr_task_entry *dr_help_by_task(void)
{
    uint32_t count = 0;
    const struct dr_command *table = dr_command_table(&count);
    struct dr_task_entry *list = dr_calloc(count + 1, sizeof *list);
    for (uint32_t i = 0; i < count; i++) {
        const struct dr_task_entry entry = entry_of(&table[i]);
        uint32_t at = i;
        for (; at > 0 && list[at - 1].order > entry.order; at--) {
            list[at] = list[at - 1];
        }
        list[at] = entry;
    }
    for (uint32_t i = 0; i < count; i++) {
        list[i].is_first = i == 0 || strcmp(list[i].heading, list[i - 1].heading) != 0;
    }
    return list;
}
