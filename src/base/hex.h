/* SPDX-License-Identifier: Apache-2.0 */
/* Hexadecimal digits and UUIDs. Pure. */
#pragma once

#include <stdint.h>

#include "base/str.h"

constexpr size_t DR_UUID_BYTES = 16;

/* 0 to 15 for a digit in either case, otherwise -1. */
static inline int dr_hex_value(char c)
{
    return c >= '0' && c <= '9'   ? c - '0'
           : c >= 'a' && c <= 'f' ? c - 'a' + 10
           : c >= 'A' && c <= 'F' ? c - 'A' + 10
                                  : -1;
}

/* Writes two lower-case digits for each byte, and no terminator. */
void dr_hex_write(const void *data, size_t bytes, char *digits_out);
void dr_str_add_hex(struct dr_str *out, const void *data, size_t bytes);
/* Reads two digits for each byte. False at any other character. */
bool dr_hex_read(const char *digits, size_t bytes, uint8_t *out);
/* Reads 32 digits, or 36 characters with the usual hyphens. */
bool dr_uuid_parse(const char *text, size_t length, uint8_t out[DR_UUID_BYTES]);
