/* SPDX-License-Identifier: Apache-2.0 */
/* Unicode normalization, over libunistring. An accented letter can be one character or a letter and
 * a combining mark; the two look the same, but databases tell them apart. Pure. */
#pragma once

#include "base/str.h"

constexpr size_t DR_COMPOSED_BYTES = 8192;

/* Returns the composed form (NFC) of `text`, written into `buf`. Returns `text` itself when that is
 * composed already, is not UTF-8 or does not fit. */
const char *dr_unicode_compose(const char *text, char buf[DR_COMPOSED_BYTES]);
/* The length of the beginning of `data` that is valid UTF-8. */
size_t dr_unicode_valid_bytes(const char *data, size_t bytes);
/* The columns that the first character of `data` takes in a terminal: 0, 1 or 2. Sets *used_out to
 * its bytes. An invalid byte or a control character takes one, as its replacement does. */
size_t dr_unicode_width(const char *data, size_t bytes, size_t *used_out);
/* Sets `out` to a form for comparing texts: composed, in small letters and without blanks at its
 * ends. NUL, invalid bytes, and punctuation and spaces beyond ASCII become blanks. */
void dr_unicode_fold(const char *data, size_t bytes, struct dr_str *out);
