/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the help texts from the command table. Pure. */
#include "cli/help/help.h"

#include <stdio.h>
#include <string.h>
#include <text/cli/help/overview.txt.h>

#include "base/json_build.h"
#include "cli/help/examples.h"
#include "engine/draft.h"

enum { EXAMPLES_SHOWN = 2, FEW_OPTIONS = 8, TEXT_WIDTH = 76 };

static void add_option(const struct dr_option *o, struct dr_str *out)
{
    char left[64];
    (void)snprintf(left, sizeof left, "--%s%s%s", dr_option_shown(o), o->value != NULL ? " " : "",
                   o->value != NULL ? o->value : "");
    dr_str_addf(out, "  %-27s %s\n", left, o->help);
}

/* A short list stays in one piece. */
static void add_options(const struct dr_option *options, struct dr_str *out)
{
    static const char *const headings[DR_OPTION_RANKS] = {"options", "more options",
                                                          "speed and quiet hours"};
    size_t count = 0;
    size_t shown = 0;
    while (options[count].name != NULL) {
        count++;
    }
    for (unsigned rank = 0; rank < DR_OPTION_RANKS; rank++) {
        const size_t before = shown;
        for (const struct dr_option *o = options; o->name != NULL; o++) {
            if (!dr_option_is_listed(o) ||
                (count <= FEW_OPTIONS ? DR_OPTION_COMMON : dr_option_rank_of(o)) != rank) {
                continue;
            }
            if (shown++ == before) {
                dr_str_addf(out, "\n%s:\n", headings[before == 0 ? 0 : rank]);
            }
            add_option(o, out);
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
    const char *more = strstr(c->args, " [COLUMN"); /* too long for a list */
    (void)snprintf(left, sizeof left, "%s %.*s", c->name,
                   (int)(more != NULL ? more - c->args : (long)sizeof left), c->args);
    dr_str_addf(out, "  %-27s %s\n", left, c->summary);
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

void dr_help_fill(const char *text, const char *indent, size_t width, struct dr_str *out)
{
    size_t column = 0;
    for (const char *at = text; *at != '\0';) {
        size_t length = strcspn(at, " ");
        if (column > 0 && column + 1 + length > width) {
            dr_str_addc(out, '\n');
            column = 0;
        }
        const char *lead = column == 0 ? indent : " ";
        dr_str_add(out, lead);
        dr_str_addn(out, at, length);
        column += strlen(lead) + length;
        at += length + (at[length] == ' ' ? 1 : 0);
    }
    dr_str_addc(out, '\n');
}

void dr_help_overview(struct dr_str *out)
{
    dr_str_add(out, overview_txt);
}

void dr_help_all(struct dr_str *out)
{
    uint32_t count;
    const struct dr_command *c = dr_command_table(&count);
    dr_str_add(out, "usage: drover COMMAND [ARGUMENTS] [OPTIONS]\n\n");
    for (uint32_t i = 0; i < count; i++) {
        add_line(&c[i], out);
    }
    dr_str_add(out, "\noptions of all commands:\n");
    for (const struct dr_option *o = dr_global_options(); o->name != NULL; o++) {
        add_option(o, out);
    }
    dr_str_add(out, "\n" DR_HELP_SHORTCUTS
                    "\nFor details, run drover help COMMAND or drover manual | man -l -\n");
}

static void add_examples(const struct dr_command *command, struct dr_str *out)
{
    struct dr_example example = {0};
    for (unsigned shown = 0; shown < EXAMPLES_SHOWN && dr_example_next(&example);) {
        if (dr_example_is_of(&example, command->name)) {
            dr_str_addf(out, "  %s\n    drover %s\n", example.sentence, example.command);
            shown++;
        }
    }
}

static void add_global_names(struct dr_str *out)
{
    DR_AUTO(str) struct dr_str names = {0};
    for (const struct dr_option *o = dr_global_options(); o->name != NULL; o++) {
        dr_str_addf(&names, "--%s ", o->name);
    }
    dr_str_add(&names, "(see drover help all)");
    dr_str_add(out, "\noptions of all commands:\n");
    dr_help_fill(dr_str_text(&names), "  ", TEXT_WIDTH, out);
}

void dr_help_command(const struct dr_command *command, struct dr_str *out)
{
    dr_str_addf(out, "drover %s: %s\n\n", command->name, command->summary);
    add_examples(command, out);
    dr_str_add(out, "\nusage: ");
    add_usage(command, out);
    dr_str_add(out, "\n\n");
    dr_help_fill(command->help, "  ", TEXT_WIDTH, out);
    add_options(command->options, out);
    add_global_names(out);
    dr_str_addf(out, "  -y is --yes.%s%s\n",
                dr_option_find(command->options, "dry-run") != NULL ? " -n is --dry-run." : "",
                strstr(command->args, "OP") != NULL ? " OP is an operation's number or last." : "");
}

/* "names" has the shown name first. */
static json_t *options_json(const struct dr_option *options)
{
    json_t *list = json_array();
    for (const struct dr_option *o = options; o->name != NULL; o++) {
        if (!dr_option_is_listed(o)) {
            continue;
        }
        json_t *names = json_pack("[s, s*]", dr_option_shown(o), o->shown_as ? o->name : NULL);
        for (const struct dr_option *alias = o + 1; alias->type == DR_OPT_ALIAS; alias++) {
            dr_json_push(&names, json_string(alias->name));
        }
        for (const char *const *other = dr_option_url_names; *other != NULL; other++) {
            if (dr_option_find(options, *other) == o && strcmp(*other, o->name) != 0) {
                dr_json_push(&names, json_string(*other));
            }
        }
        dr_json_push(&list, json_pack("{s:o, s:s?, s:s, s:s?, s:b}", "names", names, "placeholder",
                                      o->value, "help", o->help, "key", o->key, "required",
                                      o->is_required));
    }
    return list;
}

json_t *dr_help_all_json(void)
{
    uint32_t count;
    const struct dr_command *table = dr_command_table(&count);
    json_t *list = json_array();
    for (const struct dr_command *c = table; c < table + count; c++) {
        json_t *examples = json_array();
        for (struct dr_example example = {0}; dr_example_next(&example);) {
            if (dr_example_is_of(&example, c->name)) {
                dr_json_push(&examples, json_pack("[s, s]", example.sentence, example.command));
            }
        }
        dr_json_push(&list, json_pack("{s:s, s:s, s:s, s:s, s:s?, s:o, s:o}", "name", c->name,
                                      "arguments", c->args, "summary", c->summary, "help", c->help,
                                      "kind", c->kind != NULL ? c->kind->name : NULL, "examples",
                                      examples, "options", options_json(c->options)));
    }
    return json_pack("{s:o, s:o}", "commands", list, "options", options_json(dr_global_options()));
}
