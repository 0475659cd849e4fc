/* SPDX-License-Identifier: Apache-2.0 */
/* Converts text from the character sets of MariaDB, MySQL and PostgreSQL to UTF-8, over iconv. One
 * thread per struct dr_charsets. */
#pragma once

#include <iconv.h>

#include "base/str.h"

constexpr int DR_CHARSETS_OPEN_MAX = 8;

struct dr_charsets { /* the converters that are open; zeroed it is empty */
    struct dr_charset {
        const char *name;
        iconv_t converter;
        bool can_convert, extends_ascii;
    } open[DR_CHARSETS_OPEN_MAX];
    unsigned opened;
};
void dr_charsets_fini(struct dr_charsets *sets);

/* Appends `data`, which is in the character set that the server calls `name`, as UTF-8. False if
 * it has no such form; `out` may then hold a part. `name` is kept until dr_charsets_fini. */
DR_MUST bool dr_charsets_convert(struct dr_charsets *sets, const char *name, const char *data,
                                 size_t bytes, struct dr_str *out);
