/* SPDX-License-Identifier: Apache-2.0 */
/* Says what an unknown command or option may have meant: by the table of guesses in advice.txt,
 * else by its spelling. It never runs anything. Pure. */
#include <stdio.h>
#include <string.h>
#include <text/cli/options/advice.txt.h>

#include "base/str.h"
#include "base/words.h"
#include "cli/options/command_table.h"

constexpr size_t WORD_BYTES = 64;
constexpr size_t FIELD_BYTES = 256;

/* A line of advice.txt. */
struct guess {
    char words[FIELD_BYTES], condition[FIELD_BYTES], advice[FIELD_BYTES];
    size_t at;
};

/* Moves to the next line that lists `word`. */
static bool next_guess(const char *word, struct guess *g)
{
    while (advice_txt[g->at] != '\0') {
        const char *line = advice_txt + g->at;
        g->at += strcspn(line, "\n") + 1;
        if (sscanf(line, "%255[^|#\n]| %255[^|\n]| %255[^\n]", g->words, g->condition, g->advice) ==
                3 &&
            dr_is_listed(word, g->words)) {
            g->condition[strlen(g->condition) - 1] = '\0'; /* the space before the bar */
            return true;
        }
    }
    return false;
}

/* The closest spelling. If two are equally close, either could mislead. */
struct nearest {
    char name[WORD_BYTES];
    unsigned score;
    bool is_sure;
};

static void consider(const char *word, const char *name, struct nearest *n)
{
    const unsigned score = dr_suggest_score(word, name);
    if (score < n->score) {
        *n = (struct nearest){.score = score, .is_sure = true};
        dr_copy_text(n->name, sizeof n->name, name);
    } else if (score == n->score && strcmp(name, n->name) != 0) {
        n->is_sure = false;
    }
}

/* --- commands --------------------------------------------------------------------------------- */

/* The second word of a command in that group, else NULL. */
static const char *verb_in(const struct dr_command *c, const char *group)
{
    const size_t length = strlen(group);
    return dr_starts_with(c->name, group) && c->name[length] == ' ' ? c->name + length + 1
                                                                    : nullptr;
}

static enum dr_code unknown_verb(const char *group, const char *verb, const char *verbs,
                                 struct dr_err *err)
{
    uint32_t count = 0;
    const struct dr_command *c = dr_command_table(&count);
    struct nearest near = {.score = UINT32_MAX};
    for (struct guess g = {}; next_guess(verb, &g);) {
        if (strcmp(g.condition, group) == 0) {
            return dr_fail(err, DR_USAGE, "unknown command \"%s %s\"; %s", group, verb, g.advice);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        const char *own = verb_in(&c[i], group);
        for (struct guess g = {}; own != nullptr && next_guess(verb, &g);) {
            if (dr_is_listed(own, g.condition)) {
                return dr_fail(err, DR_USAGE, "unknown command \"%s %s\"; use drover %s to %s",
                               group, verb, c[i].name, c[i].summary);
            }
        }
        if (own != nullptr) {
            consider(verb, own, &near);
        }
    }
    if (near.is_sure) {
        return dr_fail(err, DR_USAGE, "unknown command \"%s %s\" (did you mean \"%s %s\"?)", group,
                       verb, group, near.name);
    }
    return dr_fail(err, DR_USAGE, "unknown command \"%s %s\"; drover %s needs one of: %s", group,
                   verb, group, verbs);
}

/* Cuts off what may be a password. */
static const char *plain_word(const char *text, char buf[static WORD_BYTES])
{
    (void)snprintf(buf, WORD_BYTES, "%.*s", (int)strcspn(text, "=: "), text);
    return buf;
}

enum dr_code dr_command_unknown(const char *const *word, uint32_t word_count, struct dr_err *err)
{
    char first[WORD_BYTES];
    char other[WORD_BYTES];
    uint32_t count = 0;
    const struct dr_command *c = dr_command_table(&count);
    DR_AUTO(str) struct dr_str verbs = {};
    DR_AUTO(str) struct dr_str owners = {}; /* the commands whose second word it is */
    struct nearest near = {.score = UINT32_MAX};
    struct guess g = {};
    if (word_count == 0) {
        return dr_fail(err, DR_USAGE, "no command given; drover help lists them");
    }
    (void)plain_word(word[0], first);
    for (uint32_t i = 0; i < count; i++) {
        const char *verb = verb_in(&c[i], plain_word(c[i].name, other));
        if (verb != nullptr && strcmp(other, first) == 0) {
            dr_str_addf(&verbs, "%s%s", verbs.len > 0 ? ", " : "", verb);
        } else if (verb != nullptr && strcmp(verb, first) == 0) {
            dr_str_addf(&owners, "%sdrover %s", owners.len > 0 ? " or " : "", c[i].name);
        }
        consider(first, other, &near);
    }
    if (verbs.len > 0) {
        return word_count > 1
                   ? unknown_verb(first, plain_word(word[1], other), dr_str_text(&verbs), err)
                   : dr_fail(err, DR_USAGE, "drover %s needs one of: %s", first,
                             dr_str_text(&verbs));
    }
    if (first[0] != '-' && next_guess(first, &g) && g.advice[0] != '.') {
        return dr_fail(err, DR_USAGE, "unknown command \"%s\"; %s", first, g.advice);
    }
    if (owners.len > 0) {
        return dr_fail(err, DR_USAGE, "unknown command \"%s\"; use %s", first,
                       dr_str_text(&owners));
    }
    if (!near.is_sure) {
        return dr_fail(err, DR_USAGE, "unknown command \"%s\"; drover help all lists them", first);
    }
    c = word_count > 1 ? dr_command_find((const char *[]){near.name, word[1]}, 2, &count) : nullptr;
    return dr_fail(err, DR_USAGE, "unknown command \"%s\" (did you mean \"%s\"?)", first,
                   c != nullptr ? c->name : near.name);
}

/* --- options ---------------------------------------------------------------------------------- */

static const struct dr_option *find_option(const struct dr_command *command,
                                           const struct dr_option *global, const char *name)
{
    const struct dr_option *o = dr_option_find(command->options, name);
    return o != nullptr ? o : dr_option_find(global, name);
}

static bool find_guess(const struct dr_command *command, const struct dr_option *global,
                       const char *word, struct guess *g)
{
    while (next_guess(word, g)) {
        if (dr_starts_with(g->condition, "--")
                ? find_option(command, global, g->condition + 2) != nullptr
                : dr_command_is(command, g->condition)) {
            return true;
        }
    }
    return false;
}

enum dr_code dr_word_unexpected(const struct dr_command *command, const char *word,
                                struct dr_err *err)
{
    struct guess g = {};
    if (!find_guess(command, dr_global_options(), strchr(word, '=') != nullptr ? "WORD=" : "WORD",
                    &g)) {
        (void)snprintf(g.advice, sizeof g.advice, "see drover help %s", command->name);
    }
    return dr_fail(err, DR_USAGE, "%s: unexpected argument \"%.60s\"; %s", command->name, word,
                   g.advice);
}

static bool is_known_elsewhere(const char *name)
{
    uint32_t count = 0;
    const struct dr_command *c = dr_command_table(&count);
    while (count > 0 && dr_option_find(c[count - 1].options, name) == nullptr) {
        count--;
    }
    return count > 0;
}

static void consider_options(const char *word, const struct dr_option *table, struct nearest *n)
{
    for (const struct dr_option *o = table; o->name != nullptr; o++) {
        if (!o->is_hidden) {
            consider(word, o->name, n);
        }
    }
}

enum dr_code dr_option_unknown(const struct dr_args *a, const struct dr_option *global,
                               struct dr_err *err)
{
    char typed[WORD_BYTES];
    uint32_t used = 0;
    const struct dr_command *command = dr_command_find(a->word, a->word_count, &used);
    const char *name = plain_word(a->unknown, typed) + (a->unknown[1] == '-' ? 2 : 1);
    struct nearest near = {.score = UINT32_MAX};
    if (strcmp(name, "version") == 0 || strcmp(name, "V") == 0) {
        return dr_fail(err, DR_USAGE, "%s stands alone; or use drover version", typed);
    }
    if (command == nullptr && a->word_count > 0) {
        return dr_command_unknown(a->word, a->word_count, err);
    }
    if (command != nullptr && find_option(command, global, name) != nullptr) {
        return dr_fail(err, DR_USAGE, "unknown option %s; write --%s", typed, name);
    }
    if (typed[1] != '-' && strspn(name, "ny") != strlen(name)) {
        typed[2] = '\0'; /* -pPASSWORD */
    }
    if (command == nullptr) {
        return dr_fail(err, DR_USAGE, "unknown option %s; write the command first, see drover help",
                       typed);
    }
    struct guess g = {};
    if (find_guess(command, global, typed, &g)) {
        return g.advice[0] == '.'
                   ? dr_fail(err, DR_USAGE, "unknown option %s; use %s", typed, g.condition)
                   : dr_fail(err, DR_USAGE, "unknown option %s; %s", typed, g.advice);
    }
    if (!is_known_elsewhere(name)) {
        consider_options(name, command->options, &near);
        consider_options(name, global, &near);
    }
    return near.is_sure
               ? dr_fail(err, DR_USAGE, "unknown option %s (did you mean --%s?)", typed, near.name)
               : dr_fail(err, DR_USAGE, "unknown option %s; see drover help %s", typed,
                         command->name);
}
