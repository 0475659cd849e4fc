/* SPDX-License-Identifier: Apache-2.0 */
/* The elements of a Redis key, as an archive keeps those of a big one. Pure.
 *
 * An element is the number of its strings, then the length and the bytes of each. Numbers are 32
 * bits, little-endian. A piece is a run of elements. */
#pragma once

#include "base/str.h"

struct dr_span {
    const char *at;
    size_t bytes;
};
struct dr_element {
    struct dr_span whole;
    uint32_t string_count;
    struct dr_span strings; /* those not taken yet */
};
void dr_element_begin(struct dr_str *piece, size_t string_count);
void dr_element_add(struct dr_str *piece, const char *string, size_t bytes);
/* Takes the first element off `piece`. False at the end, or if the rest is malformed. */
bool dr_element_next(struct dr_span *piece, struct dr_element *out);
/* Takes the next string; empty at the end. */
struct dr_span dr_element_string(struct dr_element *e);
