/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and checks JSON as text. A tree would round its numbers, and takes too long. Pure. */
#ifndef DR_ARCHIVE_JSON_TEXT_H
#define DR_ARCHIVE_JSON_TEXT_H

#include "base/str.h"

enum { DR_JSON_TEXT_DEPTH_MAX = 1024 };

/* Appends valid UTF-8 as a string, with its quotes. */
void dr_json_text_add_string(const char *text, size_t bytes, struct dr_str *out);
bool dr_json_text_is_number(const char *text, size_t bytes);
/* Whether valid UTF-8 is exactly one JSON value, nested at most DR_JSON_TEXT_DEPTH_MAX deep. */
bool dr_json_text_is_value(const char *text, size_t bytes);

#endif
