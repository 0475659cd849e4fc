/* SPDX-License-Identifier: Apache-2.0 */
/* Parses a command line, and finds its command. Main thread, or that of a client's connection. */
#include "cli/dispatch/dispatch.h"

static const struct dr_option *options_of_words(void *arg, const char *const *word,
                                                uint32_t word_count)
{
    uint32_t used = 0;
    const struct dr_command *command = dr_command_find(word, word_count, &used);
    return command != nullptr ? command->options : nullptr;
}

/* Find the command; --help turns any of them into its own help. */
static enum dr_code choose_command(struct dr_cli *c, struct dr_args *a, struct dr_err *err)
{
    uint32_t used = 0;
    static const char *const help_word[] = {"help"};
    if (dr_args_has(a, "help")) {
        c->command = dr_command_find(help_word, 1, &used);
        c->word = a->word;
        c->word_count = a->word_count;
        return DR_OK;
    }
    c->command = dr_command_find(a->word, a->word_count, &used);
    if (c->command == nullptr) {
        return dr_command_unknown(a->word, a->word_count, err);
    }
    c->word = a->word + used;
    c->word_count = a->word_count - used;
    DR_TRY(dr_cli_read_shorthand(c, a, err));
    if (c->word_count < c->command->words_min) {
        return dr_fail(err, DR_USAGE, "drover %s needs %s; see drover help %s", c->command->name,
                       c->command->args, c->command->name);
    }
    if (c->word_count > c->command->words_max) {
        return dr_word_unexpected(c->command, c->word[c->command->words_max], err);
    }
    return DR_OK;
}

enum dr_code dr_cli_read_command(struct dr_cli *c, int argc, const char *const *argv,
                                 const struct dr_option *global, struct dr_args *args,
                                 struct dr_err *err)
{
    const enum dr_code rc = dr_args_parse(argc, argv, global, options_of_words, nullptr, args, err);
    if (args->unknown != nullptr) {
        return dr_option_unknown(args, global, err);
    }
    return rc == DR_OK ? choose_command(c, args, err) : rc;
}
