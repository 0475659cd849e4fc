/* SPDX-License-Identifier: Apache-2.0 */
/* Words of a command that a person will paste into a shell. Pure. */
#pragma once

#include "base/str.h"

/* Appends `word`, in single quotes unless it needs none. */
void dr_shell_add_word(struct dr_str *out, const char *word);
