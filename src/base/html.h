/* SPDX-License-Identifier: Apache-2.0 */
/* Writes text into HTML or XML. Pure. */
#pragma once

#include <string.h>

#include "base/str.h"

/* Adds <tag>text</tag>. The tag is ours and may have attributes; the text stays text. */
static inline void dr_html_add(struct dr_str *out, const char *tag, const char *text)
{
    dr_str_addf(out, "<%s>", tag);
    for (; *text != '\0'; text++) {
        if (strchr("<>&", *text) != nullptr) {
            dr_str_addf(out, "&#%d;", *text);
        } else {
            dr_str_addc(out, *text);
        }
    }
    dr_str_addf(out, "</%.*s>", (int)strcspn(tag, " "), tag);
}
