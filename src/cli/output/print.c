/* SPDX-License-Identifier: Apache-2.0 */
/* Prints messages on standard error, and data on standard output. Main thread, or that of a
 * client's connection. */
#include <stdarg.h>
#include <stdio.h>

#include "cli/output/output.h"

DR_PRINTF(2, 0) static void put_message(const char *before, const char *fmt, va_list list)
{
    DR_AUTO(free) char *text = dr_vasprintf(fmt, list);
    DR_AUTO(free) char *line = dr_asprintf("%s%s\n", before, text);
    dr_cli_write(line, stderr);
}

void dr_cli_say(const struct dr_cli *c, const char *fmt, ...)
{
    if (c->is_quiet) {
        return;
    }
    va_list list;
    va_start(list, fmt);
    put_message("", fmt, list);
    va_end(list);
}

void dr_cli_warn(const char *fmt, ...)
{
    va_list list;
    va_start(list, fmt);
    put_message("warning: ", fmt, list);
    va_end(list);
}

void dr_cli_print_error(const char *fmt, ...)
{
    va_list list;
    va_start(list, fmt);
    put_message("drover: ", fmt, list);
    va_end(list);
}

enum dr_code dr_cli_put_json(json_t *j, struct dr_err *err)
{
    if (j == nullptr) {
        return dr_fail_text(err);
    }
    /* A failing write shows in ferror(stdout), which the end of the program looks at. */
    int rc = json_dumpf(j, stdout, JSON_INDENT(2) | JSON_PRESERVE_ORDER | JSON_ENCODE_ANY);
    json_decref(j);
    if (rc != 0 && ferror(stdout) == 0) {
        return dr_fail_text(err);
    }
    (void)fputc('\n', stdout);
    return DR_OK;
}

void dr_cli_put_line(const char *fmt, ...)
{
    va_list list;
    va_start(list, fmt);
    DR_AUTO(free) char *text = dr_vasprintf(fmt, list);
    va_end(list);
    DR_AUTO(free) char *line = dr_asprintf("%s\n", text);
    dr_cli_write(line, stdout);
}

void dr_cli_put_text(struct dr_str *s)
{
    dr_cli_write(dr_str_text(s), stdout);
    dr_str_fini(s);
}
