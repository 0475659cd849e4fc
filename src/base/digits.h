/* SPDX-License-Identifier: Apache-2.0 */
/* Writes numbers as text, several times faster than printf. Pure. Each function returns the
 * length of the text, which it does not terminate. */
#pragma once

#include <stddef.h>
#include <stdint.h>

constexpr size_t DR_DIGITS_BYTES = 48;

enum dr_digits_reader {
    DR_DIGITS_DOUBLE,
    DR_DIGITS_SINGLE, /* reads a double, and rounds it to 32 bits */
    DR_DIGITS_SQLITE, /* may round the wrong way when the text is nearly between two doubles */
};

size_t dr_digits_of_integer(int64_t number, char text[DR_DIGITS_BYTES]);
/* A short text from which `reader` gets the same finite number. It has a point or an exponent. */
size_t dr_digits_of_real(double number, enum dr_digits_reader reader, char text[DR_DIGITS_BYTES]);
