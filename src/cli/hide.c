/* SPDX-License-Identifier: Apache-2.0 */
/* Hides passwords from the process list by overwriting their URLs once they have been copied. argv
 * belongs to the program and may be changed (C17 5.1.2.2.1). */
#include <stdint.h>
#include <string.h>

#include "cli/cli_private.h"

void dr_cli_hide_word(const char *word)
{
    char *text = (char *)(uintptr_t)word; /* NOLINT(performance-no-int-to-ptr): drops const */
    memset(text, '*', strlen(text));
}

/* user:password@host, or a password among the options of the URL. */
static bool has_password(const char *url)
{
    const char *host = strstr(url, "://");
    return host == NULL ? strstr(url, "password") != NULL /* libpq's keywords */
                        : strchr(host, '@') != NULL || strcasestr(host, "%40") != NULL ||
                              strcasestr(host, "pass") != NULL;
}

void dr_cli_hide_urls(const struct dr_args *a)
{
    for (uint32_t i = 0; i < a->given_count; i++) {
        if (a->given[i].option->is_url && has_password(a->given[i].text)) {
            dr_cli_hide_word(a->given[i].text);
        }
    }
}
