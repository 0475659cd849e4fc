/* SPDX-License-Identifier: Apache-2.0 */
/* Integers and floats as text. Pure.
 *
 * A float is mantissa / 2^shift. Multiplied by a power of ten and rounded it gives its digits, and
 * the remainder says exactly whether they are close enough. Where that does not fit into 128 bits,
 * which is below 0.00001 and from 10^15, printf does the work. */
#include "base/digits.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int INTEGER_DIGITS_MAX = 20;

/* Writes the digits so that they end at `end`, and returns where they begin. */
static char *write_backwards(uint64_t number, char *end)
{
    static const char pairs[] = "00010203040506070809101112131415161718192021222324"
                                "25262728293031323334353637383940414243444546474849"
                                "50515253545556575859606162636465666768697071727374"
                                "75767778798081828384858687888990919293949596979899";
    for (; number >= 10; number /= 100) {
        end -= 2;
        memcpy(end, pairs + number % 100 * 2, 2);
        if (number < 100) {
            return end;
        }
    }
    *--end = (char)('0' + number);
    return end;
}

size_t dr_digits_of_integer(int64_t number, char text[DR_DIGITS_BYTES])
{
    char room[2 * INTEGER_DIGITS_MAX] = {};
    char *end = room + INTEGER_DIGITS_MAX;
    char *from = write_backwards(number < 0 ? 0 - (uint64_t)number : (uint64_t)number, end);
    if (number < 0) {
        *--from = '-';
    }
    memcpy(text, from, INTEGER_DIGITS_MAX); /* a fixed size needs no call */
    return (size_t)(end - from);
}

static size_t print_real(double number, enum dr_digits_reader reader, char *text)
{
    int digits = reader == DR_DIGITS_SINGLE   ? FLT_DIG
                 : reader == DR_DIGITS_SQLITE ? DBL_DECIMAL_DIG
                                              : DBL_DIG;
    int length = 0;
    for (bool is_same = false; !is_same && digits <= DBL_DECIMAL_DIG; digits++) {
        length = snprintf(text, DR_DIGITS_BYTES, "%.*g", digits, number);
        double read = strtod(text, nullptr);
        is_same = reader == DR_DIGITS_SINGLE ? fabs(read) <= FLT_MAX && (float)read == (float)number
                                             : read == number;
    }
    if (strpbrk(text, ".e") == nullptr) {
        text[length++] = '.';
        text[length++] = '0';
    }
    return (size_t)length;
}

#ifdef __SIZEOF_INT128__

constexpr int SQLITE_MARGIN_BITS = 8;

__extension__ typedef unsigned __int128 wide;

/* Writes digits / 10^places. */
static size_t write_fixed(uint64_t digits, int places, bool is_negative, char *text)
{
    char room[DR_DIGITS_BYTES];
    char *end = room + sizeof room - 1;
    memset(room, '0', sizeof room);
    char *from = write_backwards(digits, end);
    char *point = end - places;
    from = from < point ? from : point - 1;
    while (end > point && end[-1] == '0') {
        end--;
    }
    end += end == point;
    char *to = text;
    if (is_negative) {
        *to++ = '-';
    }
    to = mempcpy(to, from, (size_t)(point - from));
    *to++ = '.';
    to = mempcpy(to, point, (size_t)(end - point));
    return (size_t)(to - text);
}

/* 0 if the number is out of range. */
static size_t compute_real(double number, enum dr_digits_reader reader, char *text)
{
    static const double tens[] = {1e-5, 1e-4, 1e-3, 1e-2, 1e-1, 1e0,  1e1,  1e2,  1e3,  1e4, 1e5,
                                  1e6,  1e7,  1e8,  1e9,  1e10, 1e11, 1e12, 1e13, 1e14, 1e15};
    const int bits = reader == DR_DIGITS_SINGLE ? FLT_MANT_DIG : DBL_MANT_DIG;
    const int digits_min = reader == DR_DIGITS_SINGLE ? FLT_DIG : DBL_DIG;
    const int tens_below_one = 5;
    const double size = fabs(number);
    if (size < tens[0] || size >= tens[tens_below_one + digits_min]) {
        return 0;
    }
    int exponent = 0;
    const uint64_t mantissa = (uint64_t)(frexp(size, &exponent) * (double)(UINT64_C(1) << bits));
    const int shift = bits - exponent;
    int places = 0;
    wide scale = 1;
    for (; size < tens[tens_below_one + digits_min - 1 - places]; places++) {
        scale *= 10;
    }
    for (int count = digits_min; count <= DBL_DECIMAL_DIG; count++, places++, scale *= 10) {
        const wide exact = mantissa * scale;
        const wide digits = (exact + ((wide)1 << (shift - 1))) >> shift;
        const wide shown = digits << shift;
        wide error = shown > exact ? shown - exact : exact - shown;
        /* The neighbours are `scale` away, but half as far below a power of two. */
        error *= shown < exact && mantissa == UINT64_C(1) << (bits - 1) ? 4 : 2;
        error += reader == DR_DIGITS_SQLITE   ? error >> SQLITE_MARGIN_BITS
                 : reader == DR_DIGITS_SINGLE ? error >> FLT_MANT_DIG
                                              : 0;
        if (error < scale) {
            return write_fixed((uint64_t)digits, places, number < 0, text);
        }
    }
    return 0;
}
#endif

size_t dr_digits_of_real(double number, enum dr_digits_reader reader, char text[DR_DIGITS_BYTES])
{
    size_t length = 0;
    if (reader == DR_DIGITS_SINGLE && (fabs(number) > FLT_MAX || (float)number != number)) {
        reader = DR_DIGITS_DOUBLE;
    }
#ifdef __SIZEOF_INT128__
    length = number == 0 ? write_fixed(0, 0, signbit(number) != 0, text)
                         : compute_real(number, reader, text);
#endif
    return length > 0 ? length : print_real(number, reader, text);
}
