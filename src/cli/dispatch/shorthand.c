/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces "last" with an operation's number, and COLUMN=VALUE with a filter. That happens once, on
 * the client, so an action or a daemon sees only the long form. Main thread. */
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "cli/dispatch/dispatch.h"
#include "cli/output/output.h"
#include "engine/draft.h"

static const char last_word[] = "last";

/* A file or folder of that name comes first, as it did before these forms were known. */
static bool is_path(const struct dr_cli *c, const char *word)
{
    const char *args = c->command->args;
    return (strstr(args, "PATH") != nullptr || strstr(args, "JOB") != nullptr) &&
           (access(word, F_OK) == 0 || strcspn(word, "/") < strcspn(word, "="));
}

/* --- COLUMN=VALUE ----------------------------------------------------------------------------- */

static enum dr_code add_condition(json_t *filter, const char *word, struct dr_err *err)
{
    DR_TRY(dr_draft_add_match(filter, word, "--filter", err));
    if (strcasecmp(strchr(word, '='), "=null") == 0) {
        dr_cli_warn("%s means that text; for a missing value use --filter, as in {\"id\": null}",
                    word);
    }
    return DR_OK;
}

static enum dr_code read_conditions(struct dr_cli *c, struct dr_args *a, struct dr_err *err)
{
    DR_AUTO(json) json_t *filter = json_object();
    const struct dr_option *o = dr_option_find(c->command->options, "filter");
    const struct dr_given *given = dr_args_given(a, o);
    const size_t at = given != nullptr ? (size_t)(given - a->given) : a->given_count;
    const bool is_json = given != nullptr && (given->text[strspn(given->text, " \t\r\n")] == '{' ||
                                              strchr(given->text, '=') == nullptr);
    uint32_t kept =
        c->word_count > 0 && (c->command->words_min > 0 || strpbrk(c->word[0], "=<>") == nullptr ||
                              is_path(c, c->word[0]));
    while (kept > 0 && kept < c->word_count && strstr(c->command->args, "OP...") != nullptr &&
           strpbrk(c->word[kept], "=<>") == nullptr) {
        kept++;
    }
    DR_TRY(given == nullptr || is_json ? DR_OK : add_condition(filter, given->text, err));
    for (uint32_t i = kept; i < c->word_count; i++) {
        DR_TRY(add_condition(filter, c->word[i], err));
    }
    if (json_object_size(filter) == 0) {
        return DR_OK;
    }
    if (is_json || dr_args_has(a, "key") || at == DR_ARGS_OPTIONS_MAX) {
        return dr_fail(err, DR_USAGE,
                       "COLUMN=VALUE cannot be combined with --key or --filter JSON");
    }
    c->word_count = kept;
    c->filter_text = dr_json_text(filter);
    a->given[at] = (struct dr_given){.option = o, .text = c->filter_text};
    a->given_count += given == nullptr;
    return DR_OK;
}

/* --- last ------------------------------------------------------------------------------------- */

enum dr_code dr_cli_read_shorthand(struct dr_cli *c, struct dr_args *a, struct dr_err *err)
{
    for (uint32_t i = 0; c->served != nullptr && i < a->given_count; i++) {
        if (dr_option_takes_last(a->given[i].option, a->given[i].text)) {
            return dr_fail(err, DR_USAGE, "a daemon needs the operation's number, not \"last\"");
        }
    }
    if (c->served != nullptr) {
        return DR_OK;
    }
    if (strstr(c->command->args, "COLUMN=VALUE") != nullptr) {
        DR_TRY(read_conditions(c, a, err));
    }
    if (c->word_count > 0 && strstr(c->command->args, "OP") != nullptr &&
        strcmp(c->word[0], last_word) == 0 && !is_path(c, last_word)) {
        a->word[c->word - a->word] = c->last_text;
        c->last_text[0] = '0';
    }
    for (struct dr_given *g = a->given; g < a->given + a->given_count; g++) {
        if (dr_option_takes_last(g->option, g->text)) {
            g->text = c->last_text;
            c->last_text[0] = '0';
        }
    }
    return DR_OK;
}
