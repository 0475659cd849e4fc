/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the registered commands, and finds the one that a command line names. Knows no action.
 * Filled by the main thread, and then read by any. */
#include <assert.h>
#include <string.h>

#include "cli/options/command_table.h"

constexpr int COMMANDS_MAX = 160;

static const struct dr_option global_options[] = {
    {"data", "DIR", "data folder (default $DROVER_DATA, ./drover-data or in ~/.local/state)",
     .type = DR_OPT_TEXT},
    {"config", "FILE", "configuration (default $DROVER_CONFIG, DATA/drover.yaml or .json)",
     .type = DR_OPT_TEXT},
    {"policies", "FILE", "policy file (default $DROVER_POLICIES or DATA/policies.yaml)",
     .type = DR_OPT_TEXT},
    {"key-file", "FILE", "secret keys of encrypted archives, or none (default $DROVER_KEY_FILE)",
     .type = DR_OPT_TEXT},
    {"archive", "URL", "s3://BUCKET/PREFIX (default $DROVER_ARCHIVE or the data folder)",
     .type = DR_OPT_TEXT},
    {"state", "URL", "shared state: postgres://HOST/DATABASE (default $DROVER_STATE or none)",
     .type = DR_OPT_TEXT},
    {"server", "URL", "send the command to this daemon (default $DROVER_SERVER)",
     .type = DR_OPT_TEXT},
    {"token-file", "FILE", "the daemon's token (default $DROVER_TOKEN or DATA/owner.token)",
     .type = DR_OPT_TEXT},
    {"allow-plain-http", nullptr, "let tokens cross a network without TLS", .type = DR_OPT_FLAG},
    {"server-wait", "DURATION", "wait so long for the daemon (default 5m once it has answered)",
     .type = DR_OPT_DURATION},
    {"json", nullptr, "print JSON on standard output", .type = DR_OPT_FLAG},
    {"quiet", nullptr, "no progress or summary; data, warnings and errors are still printed",
     .type = DR_OPT_FLAG},
    {"yes", nullptr, "do not ask for confirmation", .type = DR_OPT_FLAG},
    {"log-format", "human|json", "format of the log (default human)", .type = DR_OPT_TEXT},
    {"log-level", "LEVEL", "error, warn, info or debug", .type = DR_OPT_TEXT},
    {"help", nullptr, "explain the command instead of running it", .type = DR_OPT_FLAG},
    {},
};

static struct dr_command commands[COMMANDS_MAX];
static uint32_t command_count;

/* Keeps commands with the same first word together, as help and completion expect. */
void dr_command_add(struct dr_command command)
{
    uint32_t at = command_count;
    assert(command_count < COMMANDS_MAX);
    for (uint32_t i = 0; i < command_count; i++) {
        if (strncmp(commands[i].name, command.name, strcspn(command.name, " ") + 1) == 0) {
            at = i + 1;
        }
    }
    memmove(&commands[at + 1], &commands[at], (command_count - at) * sizeof command);
    commands[at] = command;
    command_count++;
}

bool dr_command_is(const struct dr_command *command, const char *name)
{
    return strcmp(command->name, name) == 0;
}

const struct dr_command *dr_command_table(uint32_t *count_out)
{
    *count_out = command_count;
    return commands;
}

const struct dr_option *dr_global_options(void)
{
    return global_options;
}

/* How many of the words the name takes when it matches them, else 0. */
static uint32_t match_name(const char *name, const char *const *word, uint32_t word_count)
{
    const char *blank = strchr(name, ' ');
    if (word_count == 0) {
        return 0;
    }
    if (blank == nullptr) {
        return strcmp(name, word[0]) == 0 ? 1 : 0;
    }
    size_t first = (size_t)(blank - name);
    bool is_first = strlen(word[0]) == first && strncmp(name, word[0], first) == 0;
    if (!is_first || word_count < 2) {
        return 0;
    }
    size_t second = strlen(word[1]);
    if (strncmp(blank + 1, word[1], second) != 0) {
        return 0;
    }
    const char *rest = blank + 1 + second;
    if (rest[0] == '-') { /* "table node down" for "table node-down" */
        return word_count > 2 && strcmp(rest + 1, word[2]) == 0 ? 3 : 0;
    }
    return rest[0] == '\0' ? 2 : 0;
}

const struct dr_command *dr_command_find(const char *const *word, uint32_t word_count,
                                         uint32_t *used_out)
{
    for (uint32_t i = 0; i < command_count; i++) {
        *used_out = match_name(commands[i].name, word, word_count);
        if (*used_out > 0) {
            return &commands[i];
        }
    }
    return nullptr;
}
