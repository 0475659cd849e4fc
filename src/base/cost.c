/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates the memory that parsing needs. Pure. */
#include "base/cost.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

constexpr size_t COUNTED_BYTES_MIN = 1024 * 1024;
constexpr size_t ESCAPE_BYTES = 6;

uint64_t dr_cost_limit(size_t bytes, enum dr_cost_factor factor)
{
    return (uint64_t)factor * (bytes > COUNTED_BYTES_MIN ? bytes : COUNTED_BYTES_MIN);
}

/* Punctuation counts inside strings too, because a command may parse them later. */
uint64_t dr_cost_of_json(const char *text, size_t bytes)
{
    /* With 64-bit glibc. A comma stands for a number and its slot; quotes add what a text needs. */
    static const uint8_t costs[UCHAR_MAX + 1] = {
        ['{'] = 224, ['['] = 128, [','] = 40, [':'] = 32, ['"'] = 24};
    uint64_t sum = 0;
    for (size_t i = 0; i < bytes; i++) {
        unsigned char c = (unsigned char)text[i];
        if (c == '\\' && bytes - i >= ESCAPE_BYTES && memcmp(text + i, "\\u00", 4) == 0) {
            c = (unsigned char)strtoul((char[]){text[i + 4], text[i + 5], '\0'}, nullptr, 16);
        }
        sum += costs[c];
    }
    return sum;
}
