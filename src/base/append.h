/* SPDX-License-Identifier: Apache-2.0 */
/* Appending and scanning for code that runs once for each of millions of values. Pure. */
#pragma once

#include <string.h>

#include "base/str.h"

/* Like dr_str_addn and dr_str_addc, without a call while there is room. */
static inline void dr_append(struct dr_str *out, const char *data, size_t bytes)
{
    if (out->room - out->len > bytes) {
        char *end = out->data + out->len;
        out->len += bytes;
        memcpy(end, data, bytes);
        end[bytes] = '\0';
    } else {
        dr_str_addn(out, data, bytes);
    }
}

static inline void dr_append_char(struct dr_str *out, char c)
{
    dr_append(out, &c, 1);
}

static inline bool dr_is_ascii(const char *data, size_t bytes)
{
    uint64_t seen = 0;
    size_t at = 0;
    for (uint64_t word = 0; at + sizeof word <= bytes; at += sizeof word) {
        memcpy(&word, data + at, sizeof word);
        seen |= word;
    }
    for (; at < bytes; at++) {
        seen |= (unsigned char)data[at];
    }
    return (seen & UINT64_C(0x8080808080808080)) == 0;
}

/* The number of bytes before the first that is below 32, or is `a`, `b` or `c`. */
static inline size_t dr_plain_bytes(const char *data, size_t bytes, char a, char b, char c)
{
    typedef unsigned char block __attribute__((vector_size(16)));
    size_t at = 0;
    for (; at + sizeof(block) <= bytes; at += sizeof(block)) {
        block in;
        uint64_t found[2];
        memcpy(&in, data + at, sizeof in);
        in = (block)((in < ' ') | (in == (unsigned char)a) | (in == (unsigned char)b) |
                     (in == (unsigned char)c));
        memcpy(found, &in, sizeof found);
        if ((found[0] | found[1]) != 0) {
            break;
        }
    }
    while (at < bytes && (unsigned char)data[at] >= ' ' && data[at] != a && data[at] != b &&
           data[at] != c) {
        at++;
    }
    return at;
}
