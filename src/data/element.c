/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes elements. No state; any thread. */
#include "data/element.h"

#include "base/bytes.h"

constexpr size_t NUMBER_BYTES = 4;

static void add_number(struct dr_str *piece, size_t number)
{
    uint8_t bytes[NUMBER_BYTES];
    dr_put_le(bytes, number, NUMBER_BYTES);
    dr_str_addn(piece, bytes, NUMBER_BYTES);
}

void dr_element_begin(struct dr_str *piece, size_t string_count)
{
    add_number(piece, string_count);
}

void dr_element_add(struct dr_str *piece, const char *string, size_t bytes)
{
    add_number(piece, bytes);
    dr_str_addn(piece, string, bytes);
}

static bool take_bytes(struct dr_span *from, size_t bytes, struct dr_span *out)
{
    if (from->bytes < bytes) {
        return false;
    }
    *out = (struct dr_span){from->at, bytes};
    *from = (struct dr_span){from->at + bytes, from->bytes - bytes};
    return true;
}

static bool take_number(struct dr_span *from, uint32_t *out)
{
    struct dr_span number;
    if (!take_bytes(from, NUMBER_BYTES, &number)) {
        return false;
    }
    *out = (uint32_t)dr_get_le((const uint8_t *)number.at, NUMBER_BYTES);
    return true;
}

static bool take_string(struct dr_span *from, struct dr_span *out)
{
    uint32_t bytes = 0;
    return take_number(from, &bytes) && take_bytes(from, bytes, out);
}

bool dr_element_next(struct dr_span *piece, struct dr_element *out)
{
    struct dr_span rest = *piece;
    struct dr_span string;
    if (!take_number(&rest, &out->string_count)) {
        return false;
    }
    out->strings = rest;
    for (uint32_t i = 0; i < out->string_count; i++) {
        if (!take_string(&rest, &string)) {
            return false;
        }
    }
    out->strings.bytes -= rest.bytes;
    return take_bytes(piece, piece->bytes - rest.bytes, &out->whole);
}

struct dr_span dr_element_string(struct dr_element *e)
{
    struct dr_span string = {"", 0};
    (void)take_string(&e->strings, &string);
    return string;
}
