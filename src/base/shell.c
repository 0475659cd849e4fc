/* SPDX-License-Identifier: Apache-2.0 */
/* Quotes words for a shell. Pure. */
#include "base/shell.h"

#include <string.h>

void dr_shell_add_word(struct dr_str *out, const char *word)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-:@+=,";
    const char *quote = *word != '\0' && word[strspn(word, plain)] == '\0' ? "" : "'";
    dr_str_add(out, quote);
    for (; *word != '\0'; word++) {
        dr_str_addf(out, "%c%s", *word, *word == '\'' ? "\\''" : "");
    }
    dr_str_add(out, quote);
}

struct dr_shell_word dr_shell_quote(const char *name)
{
    struct dr_shell_word word = {"NAME"};
    DR_AUTO(str) struct dr_str quoted = {};
    dr_shell_add_word(&quoted, name);
    if (quoted.len < sizeof word.text) {
        memcpy(word.text, dr_str_text(&quoted), quoted.len + 1);
    }
    return word;
}
