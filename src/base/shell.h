/* SPDX-License-Identifier: Apache-2.0 */
/* Words of a command that a person will paste into a shell. Pure. */
#pragma once

#include "base/str.h"

constexpr size_t DR_SHELL_WORD_BYTES = 256;

/* Appends `word`, in single quotes unless it needs none. */
void dr_shell_add_word(struct dr_str *out, const char *word);

struct dr_shell_word {
    char text[DR_SHELL_WORD_BYTES];
};
/* The same for a name in a message, as in dr_shell_quote(name).text, which lasts until the end of
 * the statement. A name that does not fit becomes the placeholder NAME. */
struct dr_shell_word dr_shell_quote(const char *name);
