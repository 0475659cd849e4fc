/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the help texts from the command table. Pure. */
#include "cli/help/help.h"

#include <stdio.h>
#include <string.h>
#include <text/cli/help/overview.txt.h>

#include "base/json_build.h"
#include "base/mem.h"
#include "cli/help/examples.h"
#include "cli/help/tasks.h"
#include "engine/draft.h"

constexpr int EXAMPLES_SHOWN = 2;
constexpr int FEW_OPTIONS = 8;
constexpr int TEXT_WIDTH = 76;
constexpr int LINE_WIDTH = 80;
constexpr int NAME_WIDTH = 26;

/* A name and its meaning, which begins in the next line if the name is long. */
static void add_item(const char *name, const char *meaning, struct dr_str *out)
{
    DR_AUTO(free) char *indent = dr_asprintf("  %*s  ", NAME_WIDTH, "");
    DR_AUTO(str) struct dr_str filled = {};
    dr_help_fill(meaning, indent, LINE_WIDTH, &filled);
    if (strlen(name) > NAME_WIDTH) {
        dr_str_addf(out, "  %s\n%s", name, dr_str_text(&filled));
    } else {
        dr_str_addf(out, "  %-*s  %s", NAME_WIDTH, name, dr_str_text(&filled) + strlen(indent));
    }
}

static void add_option(const struct dr_option *o, struct dr_str *out)
{
    char left[64];
    (void)snprintf(left, sizeof left, "--%s%s%s", o->name, o->value != nullptr ? " " : "",
                   o->value != nullptr ? o->value : "");
    add_item(left, o->help, out);
}

/* A short list stays in one piece. */
static enum dr_option_rank rank_in(const struct dr_option *options, const struct dr_option *o)
{
    size_t count = 0;
    while (options[count].name != nullptr) {
        count++;
    }
    return count <= FEW_OPTIONS ? DR_OPTION_COMMON : dr_option_rank_of(o);
}

/* Sorts by rank, with the required options first. */
static size_t order_in(const struct dr_option *options, const struct dr_option *o)
{
    const bool is_needed = o->is_required || o->is_required_unless_sharded;
    const size_t group = is_needed ? 0 : 1 + rank_in(options, o);
    return group * DR_ARGS_OPTIONS_MAX + (size_t)(o - options);
}

const struct dr_option *dr_help_next_option(const struct dr_option *options,
                                            const struct dr_option *previous)
{
    const size_t from = previous != nullptr ? order_in(options, previous) + 1 : 0;
    const struct dr_option *next = nullptr;
    size_t next_order = SIZE_MAX;
    for (const struct dr_option *o = options; o->name != nullptr; o++) {
        const size_t order = order_in(options, o);
        if (!o->is_hidden && order >= from && order < next_order) {
            next = o;
            next_order = order;
        }
    }
    return next;
}

static void add_options(const struct dr_option *options, struct dr_str *out)
{
    static const char *const headings[DR_OPTION_RANKS] = {"options", "more options",
                                                          "speed and quiet hours"};
    const struct dr_option *previous = nullptr;
    for (const struct dr_option *o = dr_help_next_option(options, nullptr); o != nullptr;
         o = dr_help_next_option(options, o)) {
        const enum dr_option_rank rank = rank_in(options, o);
        if (previous == nullptr || rank != rank_in(options, previous)) {
            dr_str_addf(out, "\n%s:\n", headings[previous == nullptr ? DR_OPTION_COMMON : rank]);
        }
        add_option(o, out);
        previous = o;
    }
}

static void add_usage(const struct dr_command *c, struct dr_str *out)
{
    dr_str_addf(out, "drover %s%s%s%s", c->name, c->args[0] != '\0' ? " " : "", c->args,
                c->options[0].name != nullptr ? " [OPTIONS]" : "");
}

static void add_line(const struct dr_command *c, struct dr_str *out)
{
    char left[64];
    const char *more = strstr(c->args, " [COLUMN"); /* too long for a list */
    (void)snprintf(left, sizeof left, "%s %.*s", c->name,
                   (int)(more != nullptr ? more - c->args : (long)sizeof left), c->args);
    add_item(left, c->summary, out);
}

bool dr_help_is_named(const struct dr_command *command, const char *words)
{
    if (words == nullptr) {
        return true;
    }
    const size_t length = strlen(words);
    return strncmp(command->name, words, length) == 0 && strcspn(command->name + length, " ") == 0;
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
    DR_AUTO(free) struct dr_task_entry *list = dr_help_by_task();
    dr_str_add(out, "usage: drover COMMAND [ARGUMENTS] [OPTIONS]\n");
    for (const struct dr_task_entry *entry = list; entry->command != nullptr; entry++) {
        if (entry->is_first) {
            dr_str_addf(out, "\n%s:\n", entry->heading);
        }
        add_line(entry->command, out);
    }
    dr_str_add(out, "\noptions of all commands:\n");
    for (const struct dr_option *o = dr_global_options(); o->name != nullptr; o++) {
        add_option(o, out);
    }
    dr_str_add(out, "\n" DR_HELP_SHORTCUTS
                    "\nFor details, run drover help COMMAND or drover manual | man -l -\n");
}

static void add_examples(const struct dr_command *command, struct dr_str *out)
{
    struct dr_example example = {};
    for (unsigned shown = 0; shown < EXAMPLES_SHOWN && dr_example_next(&example);) {
        if (dr_example_is_of(&example, command->name)) {
            dr_help_fill(example.sentence, "  ", LINE_WIDTH, out);
            dr_str_addf(out, "    drover %s\n", example.command);
            shown++;
        }
    }
}

static void add_global_names(struct dr_str *out)
{
    DR_AUTO(str) struct dr_str names = {};
    for (const struct dr_option *o = dr_global_options(); o->name != nullptr; o++) {
        dr_str_addf(&names, "--%s ", o->name);
    }
    dr_str_add(&names, "(see drover help all)");
    dr_str_add(out, "\noptions of all commands:\n");
    dr_help_fill(dr_str_text(&names), "  ", TEXT_WIDTH, out);
}

void dr_help_command(const struct dr_command *command, struct dr_str *out)
{
    DR_AUTO(free) char *title = dr_asprintf("drover %s: %s", command->name, command->summary);
    dr_help_fill(title, "", LINE_WIDTH, out);
    dr_str_addc(out, '\n');
    add_examples(command, out);
    dr_str_add(out, "\nusage: ");
    add_usage(command, out);
    dr_str_add(out, "\n\n");
    dr_help_fill(command->help, "  ", TEXT_WIDTH, out);
    add_options(command->options, out);
    add_global_names(out);
    dr_str_addf(out, "  -y is --yes.%s%s\n",
                dr_option_find(command->options, "dry-run") != nullptr ? " -n is --dry-run." : "",
                strstr(command->args, "OP") != nullptr ? " OP is an operation's number or last."
                                                       : "");
}

static json_t *options_json(const struct dr_option *options)
{
    json_t *list = json_array();
    for (const struct dr_option *o = dr_help_next_option(options, nullptr); o != nullptr;
         o = dr_help_next_option(options, o)) {
        dr_json_push(&list, json_pack("{s:[s], s:s?, s:s, s:s?, s:b}", "names", o->name,
                                      "placeholder", o->value, "help", o->help, "key", o->key,
                                      "required", o->is_required));
    }
    return list;
}

static json_t *command_json(const struct dr_task_entry *entry)
{
    const struct dr_command *c = entry->command;
    json_t *examples = json_array();
    for (struct dr_example example = {}; dr_example_next(&example);) {
        if (dr_example_is_of(&example, c->name)) {
            dr_json_push(&examples, json_pack("[s, s]", example.sentence, example.command));
        }
    }
    return json_pack("{s:s, s:[s], s:s, s:s, s:s, s:s, s:s?, s:o, s:o}", "name", c->name, "names",
                     c->name, "group", entry->heading, "arguments", c->args, "summary", c->summary,
                     "help", c->help, "kind", c->kind != nullptr ? c->kind->name : nullptr,
                     "examples", examples, "options", options_json(c->options));
}

json_t *dr_help_json(const char *words)
{
    DR_AUTO(free) struct dr_task_entry *list = dr_help_by_task();
    json_t *commands = json_array();
    for (const struct dr_task_entry *entry = list; entry->command != nullptr; entry++) {
        if (dr_help_is_named(entry->command, words)) {
            dr_json_push(&commands, command_json(entry));
        }
    }
    return json_pack("{s:o, s:o}", "commands", commands, "options",
                     options_json(dr_global_options()));
}
