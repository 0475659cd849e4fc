/* SPDX-License-Identifier: Apache-2.0 */
/* Implements times.h. Pure. */
#include "sql/rows/times.h"

#include <ctype.h>
#include <string.h>

/* Whether it sorts like its text. NULL, infinity, years BC and other zones do not. */
static bool is_ordered(const struct dr_value *v)
{
    static const char form[] = "0000-00-00 00:00:00.000000";
    const char *text = v->data;
    if (v->type != DR_V_TEXT || v->len < strlen("0000-00-00")) {
        return v->type == DR_V_INT;
    }
    const size_t len = v->len - (memcmp(text + v->len - 3, "+00", 3) == 0 ? 3 : 0);
    bool fits = len < sizeof form;
    for (size_t i = 0; fits && i < len; i++) {
        fits = form[i] == '0' ? isdigit((unsigned char)text[i]) != 0 : text[i] == form[i];
    }
    return fits;
}

static bool is_before(const struct dr_value *a, const struct dr_value *b)
{
    if (a->type == DR_V_INT) {
        return a->i < b->i;
    }
    const int order = memcmp(a->data, b->data, a->len < b->len ? a->len : b->len);
    return order != 0 ? order < 0 : a->len < b->len;
}

void dr_sql_times_add(struct dr_sql_times *times, const struct dr_value *v)
{
    if (times->has_unordered || !is_ordered(v) ||
        (times->is_bounded && v->type != times->first.type)) {
        *times = (struct dr_sql_times){.has_unordered = true};
    } else if (!times->is_bounded) {
        *times = (struct dr_sql_times){.first = *v, .last = *v, .is_bounded = true};
    } else if (is_before(v, &times->first)) {
        times->first = *v;
    } else if (is_before(&times->last, v)) {
        times->last = *v;
    }
}
