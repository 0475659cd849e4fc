/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the table of parts that tools/parts.cmake writes. Any thread. */
#include "base/build.h"

#include <parts.h>
#include <string.h>

const char *dr_build_included(void)
{
    return PARTS_BUILT_IN;
}

const char *dr_build_left_out(void)
{
    return PARTS_LEFT_OUT;
}

const char *dr_build_advice(const char *part)
{
    static const struct {
        const char *part;
        const char *advice;
    } rows[] = PARTS_ADVICE;
    size_t i = 0;
    while (rows[i].part != nullptr && strcmp(rows[i].part, part) != 0) {
        i++;
    }
    return rows[i].advice;
}
