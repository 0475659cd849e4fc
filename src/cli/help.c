/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the help texts from the command table. Pure. */
#include "cli/help.h"

#include <stdio.h>
#include <string.h>

static void add_options(const struct dr_option *options, struct dr_str *out)
{
    for (const struct dr_option *o = options; o->name != NULL; o++) {
        char left[64];
        int length = snprintf(left, sizeof left, "--%s%s%s", o->name, o->value != NULL ? " " : "",
                              o->value != NULL ? o->value : "");
        dr_str_addf(out, "  %-28s%s%s\n", left, length >= 28 ? " " : "", o->help);
        if (strcmp(o->name, "url") == 0) {
            dr_str_addf(out, "  %-28s(also called --store and --uri)\n", "");
        }
    }
}

static void add_usage(const struct dr_command *c, struct dr_str *out)
{
    dr_str_addf(out, "drover %s%s%s%s", c->name, c->args[0] != '\0' ? " " : "", c->args,
                c->options[0].name != NULL ? " [OPTIONS]" : "");
}

static void add_line(const struct dr_command *c, struct dr_str *out)
{
    char left[64];
    (void)snprintf(left, sizeof left, "%s %s", c->name, c->args);
    dr_str_addf(out, "  %-28s%s\n", left, c->summary);
}

bool dr_help_group(const char *first, struct dr_str *out)
{
    uint32_t count;
    const struct dr_command *c = dr_command_table(&count);
    const size_t length = strlen(first);
    bool is_group = false;
    for (uint32_t i = 0; i < count; i++) {
        if (strncmp(c[i].name, first, length) == 0 && c[i].name[length] == ' ') {
            if (!is_group) {
                dr_str_addf(out, "usage: drover %s WORD [WORDS] [OPTIONS]\n\n", first);
            }
            is_group = true;
            add_line(&c[i], out);
        }
    }
    if (is_group) {
        dr_str_addf(out, "\ndrover help %s COMMAND describes a command.\n", first);
    }
    return is_group;
}

void dr_help_overview(struct dr_str *out)
{
    uint32_t count;
    const struct dr_command *c = dr_command_table(&count);
    dr_str_add(
        out,
        "usage: drover COMMAND [ARGUMENTS] [OPTIONS]\n\nDeletes and moves sharded data in small "
        "batches. An operation can be paused,\nresumed and rolled back, even after a crash.\n\n");
    for (uint32_t i = 0; i < count; i++) {
        add_line(&c[i], out);
    }
    dr_str_add(out, "\noptions of all commands:\n");
    add_options(dr_global_options(), out);
    dr_str_add(out, "\nFor details, run drover help COMMAND or drover manual | man -l -\n");
}

/* Wraps `text` into lines of at most 78 columns, indented by two. */
static void add_filled(const char *text, struct dr_str *out)
{
    size_t column = 0;
    for (const char *at = text; *at != '\0';) {
        size_t length = strcspn(at, " ");
        if (column > 0 && column + 1 + length > 76) {
            dr_str_addc(out, '\n');
            column = 0;
        }
        dr_str_add(out, column == 0 ? "  " : " ");
        dr_str_addn(out, at, length);
        column += length + (column == 0 ? 2 : 1);
        at += length + (at[length] == ' ' ? 1 : 0);
    }
    dr_str_addc(out, '\n');
}

void dr_help_command(const struct dr_command *command, struct dr_str *out)
{
    dr_str_add(out, "usage: ");
    add_usage(command, out);
    dr_str_addf(out, "\n\n  %s\n\n", command->summary);
    add_filled(command->help, out);
    if (command->options[0].name != NULL) {
        dr_str_add(out, "\noptions:\n");
        add_options(command->options, out);
    }
    dr_str_add(out, "\noptions of all commands:\n");
    add_options(dr_global_options(), out);
}
