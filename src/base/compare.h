/* SPDX-License-Identifier: Apache-2.0 */
/* Compares numbers for qsort and bsearch. Pure. */
#pragma once

#include <stdint.h>

static inline int dr_compare_int64(const void *a, const void *b)
{
    const int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

static inline int dr_compare_uint64(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}
