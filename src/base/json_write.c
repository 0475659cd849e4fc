/* SPDX-License-Identifier: Apache-2.0 */
/* Writes strings, bytes and numbers as JSON. No state; any thread. */
#include "base/json_write.h"

#include <float.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistr.h>

bool dr_is_utf8(const void *data, size_t bytes)
{
    return bytes == 0 || u8_check(data, bytes) == NULL;
}

static void write_escape(struct dr_str *out, uint8_t c)
{
    static const char letters[] = {
        ['\t'] = 't', ['\n'] = 'n', ['\r'] = 'r', ['"'] = '"', ['\\'] = '\\'};
    if (letters[c] != '\0') {
        dr_str_addn(out, (const char[]){'\\', letters[c]}, 2);
    } else {
        dr_str_add(out, "\\u00");
        dr_json_write_hex(out, &c, 1);
    }
}

void dr_json_write_string(struct dr_str *out, const void *text, size_t bytes)
{
    const uint8_t *at = bytes > 0 ? text : "";
    size_t written = 0;
    dr_str_addc(out, '"');
    for (size_t i = 0; i < bytes; i++) {
        if (at[i] < ' ' || at[i] == '"' || at[i] == '\\') {
            dr_str_addn(out, at + written, i - written);
            write_escape(out, at[i]);
            written = i + 1;
        }
    }
    dr_str_addn(out, at + written, bytes - written);
    dr_str_addc(out, '"');
}

void dr_json_write_hex(struct dr_str *out, const void *data, size_t bytes)
{
    static const char digits[] = "0123456789abcdef";
    const uint8_t *at = data;
    char text[256];
    for (size_t i = 0, used = 0; i < bytes; i++) {
        text[used++] = digits[at[i] >> 4];
        text[used++] = digits[at[i] & 15];
        if (used == sizeof text || i + 1 == bytes) {
            dr_str_addn(out, text, used);
            used = 0;
        }
    }
}

void dr_json_write_real(struct dr_str *out, double number)
{
    char text[32];
    int digits = DBL_DIG;
    do {
        (void)snprintf(text, sizeof text, "%.*g", digits++, number);
    } while (digits <= DBL_DECIMAL_DIG && strtod(text, NULL) != number);
    dr_str_add(out, text);
}
