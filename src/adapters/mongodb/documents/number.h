/* SPDX-License-Identifier: Apache-2.0 */
/* What hashing and sorting share: a value's class and bytes, and decimals taken apart, of which
 * BSON has only the bits. */
#pragma once

#include <mongoc/mongoc.h>

/* The class under which the server sorts a type: -1 for MinKey ... 127 for MaxKey. */
int mongodb_canonical(bson_type_t type);
/* Whether $gte and $lt compare this value with others of its class as an index does. */
bool mongodb_has_plain_order(const bson_iter_t *value);
/* The value's own bytes in its document, without type and name. */
const uint8_t *mongodb_value_bytes(const bson_iter_t *it, size_t *bytes_out);

constexpr int MONGODB_DECIMAL_DIGITS = 34;
constexpr int MONGODB_DECIMAL_BIAS = 6176;

__extension__ typedef unsigned __int128 mongodb_u128;

enum mongodb_decimal_class {
    MONGODB_DECIMAL_FINITE,
    MONGODB_DECIMAL_INFINITE,
    MONGODB_DECIMAL_NAN
};

/* (-1)^is_negative * coefficient * 10^exponent */
struct mongodb_decimal {
    enum mongodb_decimal_class is;
    bool is_negative;
    mongodb_u128 coefficient;
    int exponent;
};

bool mongodb_is_nan(const bson_iter_t *it);
/* A number of any type. A double is rounded to 34 digits. */
struct mongodb_decimal mongodb_decimal_of(const bson_iter_t *it);

/* 10^34, one more than the largest coefficient. */
static inline mongodb_u128 mongodb_decimal_limit(void)
{
    const mongodb_u128 ten17 = UINT64_C(100000000000000000);
    return ten17 * ten17;
}

/* Coefficients that do not fit 34 digits count as 0, as the format's standard says. */
static inline struct mongodb_decimal mongodb_decimal_from(const bson_decimal128_t *d)
{
    struct mongodb_decimal out = {.is = MONGODB_DECIMAL_FINITE,
                                  .is_negative = (d->high >> 63) != 0};
    unsigned combination = (unsigned)((d->high >> 58) & 0x1f);
    if (combination == 0x1f) {
        out.is = MONGODB_DECIMAL_NAN;
    } else if (combination == 0x1e) {
        out.is = MONGODB_DECIMAL_INFINITE;
    } else if (combination >= 0x18) {
        out.exponent = (int)((d->high >> 47) & 0x3fff) - MONGODB_DECIMAL_BIAS;
    } else {
        out.exponent = (int)((d->high >> 49) & 0x3fff) - MONGODB_DECIMAL_BIAS;
        out.coefficient = ((mongodb_u128)(d->high & UINT64_C(0x1ffffffffffff)) << 64) | d->low;
        if (out.coefficient >= mongodb_decimal_limit()) {
            out.coefficient = 0;
        }
    }
    return out;
}
