/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the standard error of a program that handles secrets fit for a message. In doubt more is
 * hidden. Pure; any thread. */
#pragma once

#include "base/json.h"

constexpr size_t DR_COMPLAINT_BYTES_MAX = 240;

/* Returns the end of `text` as one line of at most DR_COMPLAINT_BYTES_MAX bytes (dr_free). It has
 * *** for the words of `output`, for values that are named like secrets there, in `arguments` or in
 * `variables` (NAME=VALUE, ended by NULL), and for words that look random. Only the first
 * 8 KiB of `text` count. */
char *dr_complaint_clean(const char *text, const char *output, const json_t *arguments,
                         char *const *variables);
/* Replaces every `secret` in `text` with ***, in place. Ignores NULL and very short secrets. */
void dr_complaint_hide(char *text, const char *secret);
