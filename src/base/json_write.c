/* SPDX-License-Identifier: Apache-2.0 */
/* Writes strings, bytes and numbers as JSON. No state; any thread. */
#include "base/json_write.h"

#include <unistr.h>

#include "base/append.h"
#include "base/digits.h"
#include "base/hex.h"

bool dr_is_utf8(const void *data, size_t bytes)
{
    return dr_is_ascii(data, bytes) || u8_check(data, bytes) == nullptr;
}

void dr_json_write_string(struct dr_str *out, const void *text, size_t bytes)
{
    const char *data = text;
    dr_append_char(out, '"');
    for (size_t at = 0; at < bytes; at++) {
        size_t plain = dr_plain_bytes(data + at, bytes - at, '"', '\\', '\\');
        dr_append(out, data + at, plain);
        at += plain;
        if (at == bytes) {
            break;
        }
        const char c = data[at];
        if (c == '"' || c == '\\') {
            dr_append(out, c == '"' ? "\\\"" : "\\\\", 2);
        } else if (c == '\n' || c == '\r' || c == '\t') {
            dr_append(out, c == '\n' ? "\\n" : c == '\r' ? "\\r" : "\\t", 2);
        } else {
            dr_append(out, "\\u00", 4);
            dr_str_add_hex(out, &c, 1);
        }
    }
    dr_append_char(out, '"');
}

void dr_json_write_hex(struct dr_str *out, const void *data, size_t bytes)
{
    dr_str_add_hex(out, data, bytes);
}

void dr_json_write_real(struct dr_str *out, double number)
{
    char text[DR_DIGITS_BYTES];
    size_t bytes = dr_digits_of_real(number, DR_DIGITS_DOUBLE, text);
    dr_append(out, text, memcmp(text + bytes - 2, ".0", 2) == 0 ? bytes - 2 : bytes);
}
