/* SPDX-License-Identifier: Apache-2.0 */
/* Appends JSON text without building a tree. Pure. */
#pragma once

#include "base/str.h"

bool dr_is_utf8(const void *data, size_t bytes); /* NUL is allowed */
/* A string in quotes. The text must be UTF-8. */
void dr_json_write_string(struct dr_str *out, const void *text, size_t bytes);
/* Two lower-case digits for each byte, without quotes. */
void dr_json_write_hex(struct dr_str *out, const void *data, size_t bytes);
/* A finite number, with the fewest of 15 to 17 digits that read back equal. */
void dr_json_write_real(struct dr_str *out, double number);
