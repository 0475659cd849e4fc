/* SPDX-License-Identifier: Apache-2.0 */
/* The scope of a plan in words. It is kept as JSON, so that a stored plan shows the same lines as
 * a new one. Pure. */
#include "plan/plan_private.h"

#include <stdarg.h>

void dr_plan_add_scope(struct dr_plan *p, const char *label, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    json_t *text = json_vsprintf(fmt, args);
    va_end(args);
    json_t *line = json_pack("{s:s, s:o}", "label", label, "text", text);
    if (json_array_append_new(p->scope, line) != 0) {
        p->is_scope_incomplete = true;
    }
}

void dr_plan_print_scope(const json_t *scope, struct dr_str *out)
{
    for (size_t i = 0; i < json_array_size(scope); i++) {
        const json_t *line = json_array_get(scope, i);
        const char *label = json_string_value(json_object_get(line, "label"));
        const char *text = json_string_value(json_object_get(line, "text"));
        if (label != NULL && text != NULL) {
            dr_print_cell(out, label, 0, false);
            dr_str_add(out, ": ");
            dr_print_cell(out, text, 0, false);
            dr_str_addc(out, '\n');
        }
    }
}
