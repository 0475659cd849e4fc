/* SPDX-License-Identifier: Apache-2.0 */
/* Hexadecimal digits and UUIDs. Pure. */
#include "base/hex.h"

constexpr int UUID_DIGITS = 2 * DR_UUID_BYTES;
constexpr size_t UUID_TEXT_BYTES = UUID_DIGITS + 4;

void dr_hex_write(const void *data, size_t bytes, char *digits_out)
{
    static const char digits[] = "0123456789abcdef";
    const uint8_t *byte = data;
    for (size_t i = 0; i < bytes; i++) {
        digits_out[2 * i] = digits[byte[i] >> 4];
        digits_out[2 * i + 1] = digits[byte[i] & 15];
    }
}

void dr_str_add_hex(struct dr_str *out, const void *data, size_t bytes)
{
    char chunk[512];
    for (size_t at = 0; at < bytes; at += sizeof chunk / 2) {
        const size_t part = bytes - at < sizeof chunk / 2 ? bytes - at : sizeof chunk / 2;
        dr_hex_write((const uint8_t *)data + at, part, chunk);
        dr_str_addn(out, chunk, 2 * part);
    }
}

bool dr_hex_read(const char *digits, size_t bytes, uint8_t *out)
{
    for (size_t i = 0; i < bytes; i++) {
        const int high = dr_hex_value(digits[2 * i]), low = dr_hex_value(digits[2 * i + 1]);
        if (high < 0 || low < 0) {
            return false;
        }
        out[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}

bool dr_uuid_parse(const char *text, size_t length, uint8_t out[DR_UUID_BYTES])
{
    if (length != UUID_DIGITS && length != UUID_TEXT_BYTES) {
        return false;
    }
    for (unsigned i = 0; i < DR_UUID_BYTES; i++, text += 2) {
        const bool wants_hyphen = length == UUID_TEXT_BYTES && i >= 4 && i <= 10 && i % 2 == 0;
        if ((wants_hyphen && *text++ != '-') || !dr_hex_read(text, 1, &out[i])) {
            return false;
        }
    }
    return true;
}
