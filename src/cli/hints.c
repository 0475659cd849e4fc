/* SPDX-License-Identifier: Apache-2.0 */
/* An operation's number or a policy's name means something else in another data folder or daemon.
 * So a suggested command with one gets the options that have chosen them. It works on finished
 * text, to cover what the engine and a daemon say too. Set up by the main thread. */
#include <ctype.h>
#include <string.h>

#include "base/secret.h"
#include "base/shell.h"
#include "base/words.h"
#include "cli/cli_private.h"

static struct dr_str options; /* lives as long as the process */
static bool has_hints_in_output;

void dr_cli_aim_hints(const struct dr_cli *c)
{
    static const char *const names[] = {"data",    "config",   "state",      "server",
                                        "archive", "key-file", "token-file", "policies"};
    char url[DR_URL_BYTES];
    const bool is_daemon = dr_command_is(c->command, "serve"); /* its clients add their own */
    dr_str_clear(&options);
    for (size_t i = 0; !is_daemon && i < sizeof names / sizeof names[0]; i++) {
        const struct dr_given *given =
            dr_args_given(c->args, dr_option_find(dr_global_options(), names[i]));
        const char *text = given == NULL                    ? NULL
                           : strcmp(names[i], "state") == 0 ? dr_or_empty(c->state_url)
                                                            : given->text;
        if (text != NULL) {
            dr_str_addf(&options, " --%s ", names[i]);
            const bool is_url = dr_is_listed(names[i], "state server archive");
            dr_shell_add_word(&options, is_url ? dr_secret_hide_url(text, url, sizeof url) : text);
        }
    }
    has_hints_in_output =
        !c->is_json &&
        (dr_command_is(c->command, "explain") || dr_command_is(c->command, "report") ||
         dr_command_is(c->command, "health") || dr_command_is(c->command, "quarantine list"));
}

/* The end of "policy resume old-mail", or NULL. */
static const char *skip_named(const char *at)
{
    static const char *const forms[] = {"policy approve ", "policy plan ", "policy resume ",
                                        "policy run ", "policy runs "};
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        if (dr_starts_with(at, forms[i])) {
            at += strlen(forms[i]);
            return dr_starts_with(at, "POLICY") || dr_starts_with(at, "needs ")
                       ? NULL
                       : at + strcspn(at, " ,;)\n");
        }
    }
    return dr_starts_with(at, "legal-hold list") ? at + strlen("legal-hold list") : NULL;
}

/* The end of "drover quarantine retry 7 12", or NULL if `at` begins something else. */
static const char *skip_command(const char *at)
{
    char word[DR_NAME_BYTES];
    at += strlen("drover ");
    (void)snprintf(word, sizeof word, "%.*s", (int)strcspn(at, " "), at);
    if (!dr_is_listed(word, "archive explain quarantine report restore resume rollback run status "
                            "steps stop subject tune")) {
        return skip_named(at);
    }
    at += strlen(word);
    if (dr_is_listed(word, "archive quarantine subject") && *at == ' ') {
        at += 1 + strcspn(at + 1, " \n");
    }
    const char *end = NULL;
    while (at[0] == ' ' && isdigit((unsigned char)at[1])) {
        end = at += 1 + strspn(at + 1, "0123456789");
    }
    return end;
}

const char *dr_cli_complete_hints(const char *text, bool is_output, struct dr_str *buffer)
{
    if (options.len == 0 || (is_output && !has_hints_in_output)) {
        return text;
    }
    for (const char *at = text; (at = strstr(at, "drover ")) != NULL; at++) {
        const char *end = skip_command(at);
        if (end != NULL) {
            dr_str_addf(buffer, "%.*s%s", (int)(end - text), text, dr_str_text(&options));
            text = end;
        }
    }
    dr_str_add(buffer, text);
    return dr_str_text(buffer);
}
