/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the completion scripts. Their logic is in completion_*.txt; this file adds the words of
 * the command table. Pure. */
#include <string.h>
#include <text/cli/help/completion_bash.txt.h>
#include <text/cli/help/completion_fish.txt.h>

#include "cli/help/help.h"

static int first_length(const struct dr_command *c)
{
    return (int)strcspn(c->name, " ");
}

/* The table keeps commands with the same first word together. */
static bool starts_group(const struct dr_command *table, uint32_t i)
{
    int length = first_length(&table[i]);
    return i == 0 || first_length(&table[i - 1]) != length ||
           strncmp(table[i - 1].name, table[i].name, (size_t)length) != 0;
}

/* A placeholder such as "rows|drop" lists its values; "JOB|OP" does not. */
static bool is_choice(const char *placeholder)
{
    return strchr(placeholder, '|') != nullptr && placeholder[0] >= 'a' && placeholder[0] <= 'z';
}

static void add_first_words(struct dr_str *out)
{
    uint32_t count;
    const struct dr_command *c = dr_command_table(&count);
    for (uint32_t i = 0; i < count; i++) {
        if (starts_group(c, i)) {
            dr_str_addf(out, "%.*s ", first_length(&c[i]), c[i].name);
        }
    }
}

/* The fixed words that a placeholder of the help stands for, separated by spaces. */
static void add_values(const char *placeholder, struct dr_str *out)
{
    if (is_choice(placeholder)) {
        for (const char *at = placeholder; *at != '\0'; at++) {
            dr_str_addc(out, *at == '|' ? ' ' : *at);
        }
    } else if (strcmp(placeholder, "LEVEL") == 0) {
        dr_str_add(out, "error warn info debug");
    } else if (strcmp(placeholder, "[COMMAND]") == 0) {
        add_first_words(out);
    }
}

static bool takes_operation(const char *placeholder)
{
    return strstr(placeholder, "OP") != nullptr;
}

static bool takes_file(const char *placeholder)
{
    return strstr(placeholder, "JOB") != nullptr || strstr(placeholder, "FILE") != nullptr ||
           strstr(placeholder, "DIR") != nullptr || strstr(placeholder, "PATH") != nullptr;
}

static void add_shell_reply(const char *placeholder, struct dr_str *out)
{
    dr_str_add(out, "REPLY='");
    add_values(placeholder, out);
    dr_str_addf(out, "%s%s' ;;\n", takes_operation(placeholder) ? "@operations" : "",
                takes_file(placeholder) ? "@files" : "");
}

static void add_shell_options(const char *command, const struct dr_option *options,
                              struct dr_str *out)
{
    const char *space = command[0] != '\0' ? " " : "";
    dr_str_addf(out, "    '%s%s -') REPLY='", space, command);
    for (const struct dr_option *o = options; o->name != nullptr; o++) {
        if (!o->is_hidden) {
            dr_str_addf(out, " --%s", o->name);
        }
    }
    dr_str_add(out, "' ;;\n");
    for (const struct dr_option *o = options; o->name != nullptr; o++) {
        if (o->value != nullptr && !o->is_hidden) {
            dr_str_addf(out, "    '%s%s --%s') ", space, command, o->name);
            add_shell_reply(o->value, out);
        }
    }
}

/* For bash and zsh: a function that says what may follow a command or one of its options. */
static void add_shell_table(struct dr_str *out)
{
    uint32_t count;
    const struct dr_command *c = dr_command_table(&count);
    dr_str_add(out, "_drover_table() {\n    case $1 in\n    '') ");
    add_shell_reply("[COMMAND]", out);
    add_shell_options("", dr_global_options(), out);
    for (uint32_t i = 0; i < count; i++) {
        int length = first_length(&c[i]);
        if (starts_group(c, i) && c[i].name[length] != '\0') {
            dr_str_addf(out, "    ' %.*s') REPLY='", length, c[i].name);
            for (uint32_t k = i; k < count && (k == i || !starts_group(c, k)); k++) {
                dr_str_add(out, c[k].name + length);
            }
            dr_str_add(out, "' ;;\n");
        }
        dr_str_addf(out, "    ' %s') ", c[i].name);
        add_shell_reply(c[i].args, out);
        add_shell_options(c[i].name, c[i].options, out);
    }
    dr_str_add(out, "    *) REPLY=''; return 1 ;;\n    esac\n}\n");
    dr_str_add(out, completion_bash_txt);
}

static void add_bash(struct dr_str *out)
{
    dr_str_add(out, "# bash completion of drover\n");
    add_shell_table(out);
    dr_str_add(out,
               "_drover() {\n"
               "    local REPLY files='' current=${COMP_WORDS[COMP_CWORD]#=}\n"
               "    _drover_words \"${COMP_WORDS[@]:1:COMP_CWORD}\"\n"
               "    mapfile -t COMPREPLY < <(compgen ${files:+-f} -W \"$REPLY\" -- \"$current\")\n"
               "    [[ -z $files ]] || compopt -o filenames 2>/dev/null\n"
               "}\n"
               "complete -F _drover drover\n");
}

/* zsh either sources the script, or loads it from $fpath as the body of _drover at the first Tab.
 */
static void add_zsh(struct dr_str *out)
{
    dr_str_add(out, "#compdef drover\n");
    add_shell_table(out);
    dr_str_add(
        out,
        "_drover() {\n"
        "    local REPLY files=''\n"
        "    _drover_words \"${(@Q)words[2,CURRENT]}\"\n"
        "    [[ -z $files ]] || _files\n"
        "    compadd -- ${=REPLY}\n"
        "}\n"
        "if [[ ${funcstack[1]-} == _drover ]]; then _drover; else compdef _drover drover; fi\n");
}

/* Ends a line of fish's `complete` with its description. */
static void add_fish_description(const char *text, struct dr_str *out)
{
    dr_str_add(out, " -d '");
    for (const char *at = text; *at != '\0'; at++) {
        if (*at == '\'' || *at == '\\') {
            dr_str_addc(out, '\\');
        }
        dr_str_addc(out, *at);
    }
    dr_str_add(out, "'\n");
}

static void add_fish_values(const char *placeholder, struct dr_str *out)
{
    dr_str_addf(out, " %s -a '", takes_file(placeholder) ? "-F" : "-f");
    add_values(placeholder, out);
    dr_str_add(out, takes_operation(placeholder) ? "(__drover_operations)'" : "'");
}

static void add_fish_options(const char *command, const struct dr_option *options,
                             struct dr_str *out)
{
    for (const struct dr_option *o = options; o->name != nullptr; o++) {
        if (o->is_hidden) {
            continue;
        }
        dr_str_addf(out, "complete -c drover -n '__drover_starts drover %s' -l %s", command,
                    o->name);
        if (o->value != nullptr) {
            dr_str_add(out, " -r");
            add_fish_values(o->value, out);
        }
        add_fish_description(o->help, out);
    }
}

static void add_fish(struct dr_str *out)
{
    uint32_t count;
    const struct dr_command *c = dr_command_table(&count);
    dr_str_add(out, completion_fish_txt);
    dr_str_add(out, "set -g __drover_options");
    for (const struct dr_option *o = dr_global_options(); o->name != nullptr; o++) {
        dr_str_addf(out, " %s%s", o->name, o->value != nullptr ? "=" : "");
    }
    dr_str_addc(out, '\n');
    add_fish_options("", dr_global_options(), out);
    for (uint32_t i = 0; i < count; i++) {
        int length = first_length(&c[i]);
        dr_str_addf(out, "complete -c drover -n '__drover_is drover' -a %.*s", length, c[i].name);
        if (c[i].name[length] != '\0') {
            dr_str_addf(out, "\ncomplete -c drover -n '__drover_is drover %.*s' -a%s", length,
                        c[i].name, c[i].name + length);
        }
        add_fish_description(c[i].summary, out);
        dr_str_addf(out, "complete -c drover -n '__drover_starts drover %s'", c[i].name);
        add_fish_values(c[i].args, out);
        dr_str_addc(out, '\n');
        add_fish_options(c[i].name, c[i].options, out);
    }
}

enum dr_code dr_help_completion(const char *shell, struct dr_str *out, struct dr_err *err)
{
    if (strcmp(shell, "bash") == 0) {
        add_bash(out);
    } else if (strcmp(shell, "zsh") == 0) {
        add_zsh(out);
    } else if (strcmp(shell, "fish") == 0) {
        add_fish(out);
    } else {
        return dr_fail(err, DR_USAGE, "there is no completion for \"%.40s\"; use bash, zsh or fish",
                       shell);
    }
    return DR_OK;
}
