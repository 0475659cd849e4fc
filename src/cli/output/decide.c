/* SPDX-License-Identifier: Apache-2.0 */
/* Asks on a terminal for the decisions that a refused command needs. The answers become options,
 * and the command starts again with them, so it does just what the printed command would do. Main
 * thread. */
#include <stdio.h>
#include <unistd.h>

#include "cli/options/reword.h"
#include "cli/output/decide.h"
#include "cli/output/output.h"
#include "data/decision.h"

static bool is_remark(const json_t *refusal)
{
    return dr_json_get_flag(refusal, "warning");
}

/* The option that lifts the refusal, or NULL. */
static const struct dr_option *option_of(const struct dr_cli *c, const json_t *refusal)
{
    if (dr_json_get_text(refusal, "accept") != nullptr) {
        return dr_option_find(c->command->options, "accept");
    }
    const char *key = dr_json_get_text(refusal, "key");
    return key == nullptr ? nullptr : dr_cli_option_of_key(c->command, key);
}

bool dr_cli_can_ask_decisions(const struct dr_cli *c)
{
    if (c->is_yes || c->is_json || c->line.len == 0 || !isatty(STDIN_FILENO) ||
        !isatty(STDERR_FILENO)) {
        return false;
    }
    size_t count = 0;
    DR_JSON_EACH (refusal, c->refusals) {
        if (!is_remark(refusal) && option_of(c, refusal) == nullptr) {
            return false;
        }
        count += !is_remark(refusal);
    }
    return count > 0;
}

/* Appends the words to `words`, and to `shown` as a shell takes them. */
static void add_option(const struct dr_cli *c, const json_t *refusal, json_t *words,
                       struct dr_str *shown)
{
    const char *name = option_of(c, refusal)->name;
    const char *decision = dr_json_get_text(refusal, "accept");
    (void)json_array_append_new(words, json_sprintf("--%s", name));
    if (decision == nullptr) {
        dr_str_addf(shown, " --%s", name);
        return;
    }
    (void)json_array_append_new(words, json_string(decision));
    dr_decision_add_option(shown, decision);
}

json_t *dr_cli_ask_decisions(const struct dr_cli *c, const struct dr_cited_keys *cited)
{
    DR_AUTO(json) json_t *words = json_array();
    DR_AUTO(str) struct dr_str options = {}, line = {};
    (void)fflush(stdout);
    DR_JSON_EACH (refusal, c->refusals) {
        if (is_remark(refusal)) {
            continue;
        }
        const size_t from = options.len;
        const char *consequence = dr_json_get_text(refusal, "consequence");
        add_option(c, refusal, words, &options);
        dr_cli_print_refusal(c, refusal, cited);
        DR_AUTO(str) struct dr_str question = {};
        dr_str_addf(&question, "Go on with%s", options.data + from);
        if (consequence != nullptr) {
            dr_str_addf(&question, " (%s)", consequence);
        }
        dr_str_add(&question, "? [y/N]: ");
        dr_cli_write(dr_str_text(&question), stderr);
        if (!dr_cli_read_yes()) {
            dr_cli_print_error("not decided; nothing was changed");
            return nullptr;
        }
    }
    (void)fputs("\nThis command repeats these decisions:\n", stderr);
    dr_cli_print_command(c, &options, &line);
    (void)fputc('\n', stderr);
    return json_incref(words);
}
