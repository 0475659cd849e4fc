/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the declarations of SQL types. Pure. */
#include <stdlib.h>
#include <string.h>

#include "archive/parquet/parquet.h"
#include "base/words.h"

constexpr int DECLARED_DIGITS_MAX = 1000;

bool parquet_parse_digits(const char *type, long *precision_out, long *scale_out)
{
    const char *open = strchr(type, '(');
    if (open == nullptr) {
        return false;
    }
    char *end = nullptr;
    long precision = strtol(open + 1, &end, 10);
    long scale = *end == ',' ? strtol(end + 1, &end, 10) : 0;
    if (*end != ')' || precision < 1 || precision > DECLARED_DIGITS_MAX ||
        scale < -DECLARED_DIGITS_MAX || scale > DECLARED_DIGITS_MAX) {
        return false;
    }
    *scale_out = scale < 0 ? 0 : scale;
    *precision_out = scale < 0 ? precision - scale : (scale > precision ? scale : precision);
    return true;
}

bool parquet_is_narrow_float(const char *type)
{
    return dr_starts_with(type, "real") || dr_starts_with(type, "float");
}

bool parquet_is_spatial(const char *type)
{
    static const char *const starts[] = {"geom", "point", "linestring", "polygon", "multi"};
    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++) {
        if (dr_starts_with(type, starts[i])) {
            return true;
        }
    }
    return false;
}
