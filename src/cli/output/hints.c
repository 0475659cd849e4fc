/* SPDX-License-Identifier: Apache-2.0 */
/* Makes suggested commands fit to paste. An operation's number or a policy's name means something
 * else in another data folder or daemon, so a suggested command gets the options that have chosen
 * them. Set up by the main thread.
 *
 * It works on finished text, because a daemon sends its output as text, and the state stores
 * errors and reasons as text. Neither can carry a mark. Text is a
 * suggestion if it has "drover ", a name from the command table, the words that this command needs,
 * and some option if the command requires one. Anything less only mentions the command. These stay
 * as they are:
 *
 * - a command that needs no data folder, such as drover help;
 * - the holder of a lock, "drover run (pid 7)", as another process has written it;
 * - standard output, which may have rows, unless the command has prints_advice. In a plan, only the
 *   lines that begin with "warning" are completed. */
#include <string.h>

#include "base/secret.h"
#include "base/shell.h"
#include "base/words.h"
#include "cli/output/output.h"

constexpr int NAME_WORDS_MAX = 3;
constexpr size_t WORD_BYTES = 32;

static const char program[] = "drover ";
static const char word_ends[] = " ,;:.)`\n";

/* Each option begins with a space. They live as long as the process. */
static struct {
    struct dr_str folder; /* where the state, its archives and its settings are */
    struct dr_str daemon;
    struct dr_str maps;
    bool is_for_output;
    bool is_for_plan; /* its conditions and sample rows stay as they are */
} carried;

static void carry(const char *name, const char *value, struct dr_str *out)
{
    char url[DR_URL_BYTES];
    if (dr_is_listed(name, "state server archive")) {
        value = dr_secret_hide_url(value, url, sizeof url);
    }
    dr_str_addf(out, " --%s ", name);
    dr_shell_add_word(out, value);
}

static void carry_global(const struct dr_cli *c, const struct dr_option *option)
{
    const struct dr_given *given = dr_args_given(c->args, option);
    const char *name = option->name;
    if (given == nullptr || (strcmp(name, "config") == 0 && dr_cli_has_kind_config(c))) {
        return;
    }
    if (strcmp(name, "state") == 0) { /* the word on the command line may be overwritten by now */
        carry(name, dr_or_empty(c->state_url), &carried.folder);
    } else if (dr_is_listed(name, "data config archive key-file policies")) {
        carry(name, given->text, &carried.folder);
    } else if (dr_is_listed(name, "server token-file")) {
        carry(name, given->text, &carried.daemon);
    } else if (strcmp(name, "allow-plain-http") == 0) {
        dr_str_addf(&carried.daemon, " --%s", name);
    }
}

void dr_cli_aim_hints(const struct dr_cli *c)
{
    dr_str_clear(&carried.folder);
    dr_str_clear(&carried.daemon);
    dr_str_clear(&carried.maps);
    carried.is_for_output = c->command->prints_advice && !c->is_json;
    carried.is_for_plan = c->command->reach.way == DR_WAY_JOB && !c->is_json;
    if (dr_command_is(c->command, "serve")) { /* its clients add their own */
        return;
    }
    for (const struct dr_option *o = dr_global_options(); o->name != nullptr; o++) {
        carry_global(c, o);
    }
    const bool replaces_map = dr_command_is(c->command, "subject convert");
    for (uint32_t i = 0; !replaces_map && dr_args_nth(c->args, "map", i) != nullptr; i++) {
        carry("map", dr_args_nth(c->args, "map", i), &carried.maps);
    }
}

/* --- recognising a command -------------------------------------------------------------------- */

/* The command whose name begins at `at`, or NULL. Sets *end_out to the end of the name. */
static const struct dr_command *read_name(const char *at, const char **end_out)
{
    char text[NAME_WORDS_MAX][WORD_BYTES];
    const char *word[NAME_WORDS_MAX];
    const char *end[NAME_WORDS_MAX];
    uint32_t count = 0;
    uint32_t used = 0;
    for (bool has_more = true; has_more && count < NAME_WORDS_MAX; count++) {
        const size_t length = strcspn(at, word_ends);
        (void)snprintf(text[count], WORD_BYTES, "%.*s", (int)length, at);
        word[count] = text[count];
        end[count] = at + length;
        has_more = at[length] == ' ';
        at += length + 1;
    }
    const struct dr_command *command = dr_command_find(word, count, &used);
    if (command != nullptr) {
        *end_out = end[used - 1];
    }
    return command;
}

/* A word that dr_shell_add_word has quoted, or 0 if its quotes are not closed. */
static size_t measure_quoted(const char *word)
{
    static const char inner_quote[] = "'\\''";
    const char *end = strchr(word + 1, '\'');
    while (end != nullptr && dr_starts_with(end, inner_quote)) {
        end = strchr(end + strlen(inner_quote), '\'');
    }
    return end != nullptr ? (size_t)(end + 1 - word) : 0;
}

/* A name may contain dots and colons, but does not end with one. */
static size_t measure_argument(const char *word)
{
    if (word[0] == '\'') {
        return measure_quoted(word);
    }
    size_t length = strcspn(word, " ,;)`\n");
    while (length > 0 && strchr(".:", word[length - 1]) != nullptr) {
        length--;
    }
    return length;
}

/* Tells an argument from the rest of the sentence. Capitals are a placeholder, such as OP. */
static bool is_argument(const struct dr_command *command, uint32_t position, const char *word,
                        size_t length)
{
    if (length == 0 || position >= command->words_max) {
        return false;
    }
    if (strspn(word, "0123456789") == length ||
        strspn(word, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == length) {
        return true;
    }
    const bool takes_name =
        strstr(command->args, "NAME") != nullptr || strstr(command->args, "NODE") != nullptr;
    const bool is_surely_name = command->words_min > 0 || word[0] == '\'' || word[length] != ' ';
    return takes_name && position == 0 && word[0] != '-' && is_surely_name;
}

static bool needs_an_option(const struct dr_command *command)
{
    for (const struct dr_option *o = command->options; o->name != nullptr; o++) {
        if (o->is_required) {
            return true;
        }
    }
    return false;
}

/* Passes flags and numbers, as in "--finish 7", so that a command stays in one piece. */
static const char *skip_options(const struct dr_command *command, const char *at)
{
    char name[WORD_BYTES];
    while (dr_starts_with(at, " --")) {
        const char *begin = at + strlen(" --");
        const char *end = begin + strcspn(begin, word_ends);
        (void)snprintf(name, sizeof name, "%.*s", (int)(end - begin), begin);
        const struct dr_option *option = dr_option_find(command->options, name);
        const size_t digits = end[0] == ' ' ? strspn(end + 1, "0123456789") : 0;
        if (option != nullptr && option->type == DR_OPT_FLAG) {
            at = end;
        } else if (option != nullptr && digits > 0 && digits == measure_argument(end + 1)) {
            at = end + 1 + digits;
        } else {
            break;
        }
    }
    return at;
}

/* The end of the arguments that follow the name, or NULL if the text only mentions the command. */
static const char *skip_arguments(const struct dr_command *command, const char *at)
{
    uint32_t count = 0;
    if (command->is_about_program || dr_starts_with(at, " (pid ")) {
        return nullptr;
    }
    while (at[0] == ' ' && is_argument(command, count, at + 1, measure_argument(at + 1))) {
        at += 1 + measure_argument(at + 1);
        count++;
    }
    const bool lacks_option = needs_an_option(command) && !dr_starts_with(at, " --");
    return count >= command->words_min && !lacks_option ? skip_options(command, at) : nullptr;
}

/* --- completing it ---------------------------------------------------------------------------- */

/* `rest` is the text that follows. A command that names its own map gets no other. */
static void add_options(const struct dr_command *command, const char *rest, struct dr_str *out)
{
    const bool is_local = command->reach.way == DR_WAY_LOCAL;
    const bool reads_files = is_local || command->reach.way == DR_WAY_JOB;
    dr_str_add(out, dr_str_text(&carried.folder));
    if (!is_local) {
        dr_str_add(out, dr_str_text(&carried.daemon));
    }
    const bool takes_map = reads_files && dr_option_find(command->options, "map") != nullptr;
    if (takes_map && !dr_starts_with(rest, " --map ")) {
        dr_str_add(out, dr_str_text(&carried.maps));
    }
}

static bool is_in_warning(const char *text, const char *at)
{
    while (at > text && at[-1] != '\n') {
        at--;
    }
    return dr_starts_with(at, "warning");
}

static bool may_be_advice(const char *text, const char *at, bool is_output)
{
    const bool begins_word = at == text || strchr(" \n(`", at[-1]) != nullptr;
    return begins_word && (!is_output || carried.is_for_output ||
                           (carried.is_for_plan && is_in_warning(text, at)));
}

const char *dr_cli_complete_hints(const char *text, bool is_output, struct dr_str *buffer)
{
    const bool has_options = carried.folder.len + carried.daemon.len + carried.maps.len > 0;
    const bool is_data = is_output && !carried.is_for_output && !carried.is_for_plan;
    if (!has_options || is_data) {
        return text;
    }
    const char *copied = text;
    for (const char *at = strstr(text, program); at != nullptr; at = strstr(at, program)) {
        const bool is_advice = may_be_advice(text, at, is_output);
        const char *end = nullptr;
        at += strlen(program);
        const struct dr_command *command = is_advice ? read_name(at, &end) : nullptr;
        end = command != nullptr ? skip_arguments(command, end) : nullptr;
        if (end != nullptr) {
            dr_str_addn(buffer, copied, (size_t)(end - copied));
            add_options(command, end, buffer);
            copied = end;
            at = end;
        }
    }
    dr_str_add(buffer, copied);
    return dr_str_text(buffer);
}
