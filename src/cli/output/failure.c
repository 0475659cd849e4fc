/* SPDX-License-Identifier: Apache-2.0 */
/* Prints why a command has failed. A refused job gets all its refusals, and the command line that
 * accepts them. Main thread. */
#include <stdio.h>
#include <string.h>

#include "base/secret.h"
#include "base/shell.h"
#include "base/words.h"
#include "cli/options/reword.h"
#include "cli/output/decide.h"
#include "cli/output/output.h"
#include "data/decision.h"
#include "engine/job/refusals.h"
#include "engine/operation/show.h"

static const char *reword(const struct dr_cli *c, const char *message,
                          const struct dr_cited_keys *cited, char buf[DR_ERR_BYTES])
{
    return dr_cli_has_kind_config(c) ? message
                                     : dr_cli_reword(c->command, message, cited, buf, DR_ERR_BYTES);
}

static const char *print_message(const struct dr_cli *c, enum dr_code code, const char *message,
                                 const struct dr_cited_keys *cited, char buf[DR_ERR_BYTES])
{
    message = reword(c, message, cited, buf);
    const bool has_name = code == DR_USAGE && dr_starts_with(message, "drover ");
    dr_cli_print_error("%s", message + (has_name ? strlen("drover ") : 0));
    return message;
}

/* Only URLs are changed: "password = ..." may be a part of an SQL expression. */
static void add_word(const struct dr_args *a, const char *word, struct dr_str *line)
{
    char shown[DR_URL_BYTES];
    const char *joined = strchr(word, '=');
    for (const struct dr_given *g = a->given; g < a->given + a->given_count; g++) {
        const bool is_its_value = g->text == word || (joined != nullptr && g->text == joined + 1);
        if (is_its_value &&
            (g->option->is_url || dr_is_listed(g->option->name, "state server archive"))) {
            dr_str_addf(line, "%.*s", (int)(g->text - word), word);
            dr_shell_add_word(line, dr_secret_hide_url(g->text, shown, sizeof shown));
            return;
        }
    }
    if (strstr(word, "://") != nullptr && dr_secret_is_in(word)) {
        word = dr_secret_hide(word, strlen(word), shown, sizeof shown);
    }
    dr_shell_add_word(line, word);
}

void dr_cli_note_line(struct dr_cli *c, int argc, const char *const *argv)
{
    bool takes_options = true;
    for (int i = 0; i < argc; i++) {
        takes_options &= strcmp(argv[i], "--") != 0;
        dr_str_add(&c->line, i > 0 ? " " : "");
        add_word(c->args, argv[i], &c->line);
        c->options_upto = takes_options ? c->line.len : c->options_upto;
    }
}

static void add_acceptance(const json_t *refusal, struct dr_str *options)
{
    if (dr_json_get_text(refusal, "accept") != nullptr) {
        dr_decision_add_option(options, dr_json_get_text(refusal, "accept"));
    }
}

/* The options that lift the refusals, each after a space. False if the command lacks one. */
static bool list_options(const struct dr_cli *c, struct dr_str *out)
{
    for (size_t i = 0; i < json_array_size(c->refusals); i++) {
        const char *key = dr_json_get_text(json_array_get(c->refusals, i), "key");
        const struct dr_option *o =
            key == nullptr ? nullptr : dr_cli_option_of_key(c->command, key);
        if (o != nullptr) {
            dr_str_addf(out, " --%s", o->name);
        } else if (key != nullptr) {
            return false;
        }
        add_acceptance(json_array_get(c->refusals, i), out);
    }
    return true;
}

static size_t count_keys(const json_t *refusals)
{
    size_t count = 0;
    DR_JSON_EACH (refusal, refusals) {
        count += dr_json_get_text(refusal, "key") != nullptr ||
                 dr_json_get_text(refusal, "accept") != nullptr;
    }
    return count;
}

static void print_consequences(const struct dr_cli *c, bool has_options)
{
    const bool is_enough = count_keys(c->refusals) == json_array_size(c->refusals);
    (void)fprintf(stderr, "\nNothing was changed. To go ahead, %sadd%s:\n",
                  is_enough ? "" : "correct what no option allows, and ",
                  has_options ? "" : " to the job");
    DR_JSON_EACH (refusal, c->refusals) {
        const char *key = dr_json_get_text(refusal, "key");
        const char *decision = dr_json_get_text(refusal, "accept");
        if (decision != nullptr) {
            (void)fprintf(stderr, has_options ? "  --accept %s\n" : "  \"%s\" under \"accept\"\n",
                          decision);
        }
        if (key == nullptr) {
            continue;
        }
        DR_AUTO(free)
        char *name = has_options ? dr_asprintf("--%s", dr_cli_option_of_key(c->command, key)->name)
                                 : dr_asprintf("\"%s\": true", key);
        (void)fprintf(stderr, "  %-*s  %s\n", has_options ? 20 : 26, name,
                      dr_json_get_string(refusal, "consequence"));
        if (!has_options && dr_json_get_text(refusal, "kind") != nullptr) {
            (void)fprintf(stderr, "  \"kind\": \"%s\"  in place of its present kind\n",
                          dr_json_get_text(refusal, "kind"));
        }
    }
}

void dr_cli_print_command(const struct dr_cli *c, const struct dr_str *options, struct dr_str *line)
{
    const char *typed = dr_str_text(&c->line);
    dr_str_addf(line, "%.*s%s%s", (int)c->options_upto, typed, dr_str_text(options),
                typed + c->options_upto);
    (void)fprintf(stderr, "\n%s\n", dr_str_text(line));
}

/* After its first line, the message has only as much of the list as fits. */
static void print_listed(const struct dr_cli *c, const char *message,
                         const struct dr_cited_keys *cited, struct dr_str *line)
{
    char text[DR_ERR_BYTES];
    DR_AUTO(str) struct dr_str options = {}, items = {}, warnings = {};
    message = reword(c, message, cited, text);
    dr_cli_print_error("%.*s", (int)strcspn(message, "\n"), message);
    DR_JSON_EACH (one, c->refusals) {
        const bool is_warning = dr_json_get_flag(one, "warning");
        dr_str_addf(is_warning ? &warnings : &items, "%s %s\n", is_warning ? "warning:" : " ",
                    reword(c, dr_json_get_string(one, "message"), cited, text));
        add_acceptance(one, &options);
    }
    dr_cli_write(dr_str_text(&items), stderr);
    dr_cli_write(dr_str_text(&warnings), stderr);
    if (options.len > 0 && dr_option_find(c->command->options, "accept") != nullptr) {
        (void)fputs("\nNothing was changed. This accepts all that can be accepted:\n", stderr);
        dr_cli_print_command(c, &options, line);
    } else if (options.len > 0) {
        (void)fputs("\nNothing was changed. Add the names to \"accept\" in the job.\n", stderr);
    }
}

static void print_others(const struct dr_cli *c, const json_t *refusal,
                         const struct dr_cited_keys *cited)
{
    char text[DR_ERR_BYTES];
    DR_AUTO(str) struct dr_str lines = {};
    DR_JSON_EACH (other, json_object_get(refusal, "others")) {
        const char *message = dr_or_empty(json_string_value(other));
        dr_str_addf(&lines, "  also: %s\n", reword(c, message, cited, text));
    }
    dr_cli_write(dr_str_text(&lines), stderr);
}

void dr_cli_print_refusal(const struct dr_cli *c, const json_t *refusal,
                          const struct dr_cited_keys *cited)
{
    char text[DR_ERR_BYTES];
    (void)print_message(c, DR_REFUSED, dr_json_get_string(refusal, "message"), cited, text);
    print_others(c, refusal, cited);
}

/* Leaves `line` empty if the keys belong into a job file. */
static void print_refusals(const struct dr_cli *c, const struct dr_cited_keys *cited,
                           struct dr_str *line)
{
    DR_AUTO(str) struct dr_str options = {};
    print_others(c, json_array_get(c->refusals, 0), cited);
    for (size_t i = 1; i < json_array_size(c->refusals); i++) {
        dr_cli_print_refusal(c, json_array_get(c->refusals, i), cited);
    }
    if (count_keys(c->refusals) == 0) {
        return;
    }
    const bool has_options = list_options(c, &options);
    print_consequences(c, has_options);
    if (has_options) {
        dr_cli_print_command(c, &options, line);
    }
}

void dr_cli_print_failure(const struct dr_cli *c, enum dr_code code, const struct dr_err *err,
                          bool is_json)
{
    const char *message = err->msg[0] != '\0' ? err->msg : dr_code_text(code);
    char text[DR_ERR_BYTES];
    DR_AUTO(str) struct dr_str line = {};
    (void)fflush(stdout);
    if (dr_refusals_are_listed(c->refusals)) {
        print_listed(c, message, &err->cited, &line);
    } else {
        message = print_message(c, code, message, &err->cited, text);
        if (c->refusals != nullptr) {
            print_refusals(c, &err->cited, &line);
        }
    }
    if (!is_json) {
        return;
    }
    /* One line in the form of the HTTP API's errors. Standard output stays reserved for results. */
    DR_AUTO(json)
    json_t *error = json_pack("{s:{s:s, s:o, s:O*, s:o*}}", "error", "code", dr_code_name(code),
                              "message", dr_show_text_json(message), "refusals", c->refusals,
                              "command", line.len > 0 ? json_string(line.data) : nullptr);
    if (error != nullptr && json_dumpf(error, stderr, JSON_PRESERVE_ORDER) == 0) {
        (void)fputc('\n', stderr);
    }
}
