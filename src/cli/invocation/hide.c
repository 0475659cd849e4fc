/* SPDX-License-Identifier: Apache-2.0 */
/* Hides passwords from the process list by overwriting their URLs once they have been copied. argv
 * belongs to the program and may be changed (C17 5.1.2.2.1). */
#include <string.h>

#include "base/json_build.h"
#include "cli/invocation/invocation.h"

void dr_cli_hide_word(const char *word)
{
    char *text = (char *)(uintptr_t)word; /* NOLINT(performance-no-int-to-ptr): drops const */
    memset(text, '*', strlen(text));
}

/* user:password@host, or a password among the options of the URL. */
static bool has_password(const char *url)
{
    const char *host = strstr(url, "://");
    return host == nullptr ? strstr(url, "password") != nullptr /* libpq's keywords */
                           : strchr(host, '@') != nullptr || strcasestr(host, "%40") != nullptr ||
                                 strcasestr(host, "pass") != nullptr;
}

void dr_cli_hide_urls(const struct dr_args *a)
{
    for (uint32_t i = 0; i < a->given_count; i++) {
        if (a->given[i].option->is_url && has_password(a->given[i].text)) {
            dr_cli_hide_word(a->given[i].text);
        }
    }
}

enum dr_code dr_cli_take_words(const struct dr_cli *c, json_t **out, struct dr_err *err)
{
    *out = json_array();
    for (uint32_t i = 0; i < c->word_count; i++) {
        dr_json_push(out, json_string(c->word[i]));
        if (c->served == nullptr) {
            dr_cli_hide_word(c->word[i]);
        }
    }
    return *out != nullptr ? DR_OK : dr_fail(err, DR_INPUT, "a word of the command is not UTF-8");
}
