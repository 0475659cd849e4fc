/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the command line. The commands and their options are in cli/commands/. No state. */
#include "cli/options/options.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/str.h"
#include "base/words.h"
#include "engine/draft.h"

unsigned dr_suggest_score(const char *word, const char *candidate)
{
    unsigned distance = dr_suggest_distance(word, candidate);
    size_t length = strlen(word);
    if (length >= 3 && strncmp(word, candidate, length) == 0) {
        return 1; /* a prefix, such as "quar" for "quarantine" */
    }
    /* With more typos than these, it is another word: "show" is not "stop". */
    unsigned allowed = length <= 2 ? 0 : length <= 6 ? 1 : DR_SUGGEST_DISTANCE_MAX;
    return distance <= allowed ? distance : UINT32_MAX;
}

static bool is_named(const char *whole, const char *name, size_t length)
{
    return strlen(whole) == length && strncmp(whole, name, length) == 0;
}

static const struct dr_option *find_in(const struct dr_option *table, const char *name,
                                       size_t length)
{
    for (const struct dr_option *o = table; o != nullptr && o->name != nullptr; o++) {
        if (is_named(o->name, name, length)) {
            return o;
        }
    }
    return nullptr;
}

const struct dr_option *dr_option_find(const struct dr_option *table, const char *name)
{
    return find_in(table, name, strlen(name));
}

/* Finds the script's option that begins with `name`. --help counts as one, as it does in Python. */
static enum dr_code find_abbreviated(const struct dr_option *own, const char *name, size_t length,
                                     const struct dr_option **out, struct dr_err *err)
{
    *out = nullptr;
    for (const struct dr_option *o = own; length > 0 && o != nullptr && o->name != nullptr; o++) {
        if (!o->is_optparse || strncmp(o->name, name, length) != 0) {
            continue;
        }
        if (*out != nullptr || strncmp("help", name, length) == 0) {
            return dr_fail(err, DR_USAGE, "--%.*s is ambiguous: it could be --%s or --%s",
                           (int)length, name, *out != nullptr ? (*out)->name : "help", o->name);
        }
        *out = o;
    }
    return DR_OK;
}

static enum dr_code fail_unknown(const char *text, struct dr_args *a, struct dr_err *err)
{
    a->unknown = text;
    return dr_fail(err, DR_USAGE, "unknown option");
}

static const char *const letters[][2] = {
    {"-h", "help"}, {"-y", "yes"}, {"-n", "dry-run"}, {"-q", "quiet"}};

/* One of those letters, or -v, -vv and so on. NULL for anything else. */
static const struct dr_option *find_letter(const struct dr_option *global,
                                           const struct dr_option *own, const char *text)
{
    for (size_t i = 0; i < sizeof letters / sizeof letters[0]; i++) {
        if (strcmp(text, letters[i][0]) == 0) {
            const struct dr_option *o = dr_option_find(own, letters[i][1]);
            return o != nullptr ? o : dr_option_find(global, letters[i][1]);
        }
    }
    return text[1 + strspn(text + 1, "v")] == '\0' ? dr_option_find(own, "verbose") : nullptr;
}

static bool is_real(const char *text)
{
    char *end = nullptr;
    errno = 0;
    double value = strtod(text, &end);
    return end != text && *end == '\0' && errno == 0 && isfinite(value) && value >= 0;
}

static bool read_signed(const struct dr_option *o, const char *text, int64_t *out)
{
    const bool is_negative = text[0] == '-';
    uint64_t size = 0;
    if (dr_parse_i64(text, out)) {
        return true;
    }
    if (o->type != DR_OPT_SIGNED_DURATION ||
        !dr_option_parse_number(o, text + is_negative, &size)) {
        return false;
    }
    *out = is_negative ? -(int64_t)size : (int64_t)size;
    return true;
}

/* What the option wants instead of `text`; NULL when the text is good. */
static const char *wanted_instead(const struct dr_option *o, const char *text)
{
    static const char duration[] = "a duration such as 90s, 1h30m, 7d or 1w";
    uint64_t u;
    int64_t i;
    switch (o->type) {
    case DR_OPT_FLAG:
    case DR_OPT_TEXT:
    case DR_OPT_NAME:
    case DR_OPT_JSON:
    case DR_OPT_QUERY:
        break;
    case DR_OPT_U64:
        return dr_option_parse_number(o, text, &u) ? nullptr
                                                   : "a whole number such as 500, 10k or 1M";
    case DR_OPT_SIZE:
        return dr_option_parse_number(o, text, &u) ? nullptr
                                                   : "a size such as 4096, 64kB, 4MB or 4MiB";
    case DR_OPT_I64:
        return read_signed(o, text, &i) ? nullptr : "a whole number";
    case DR_OPT_REAL:
        return is_real(text) ? nullptr : "a number, 0 or more";
    case DR_OPT_DURATION:
        return dr_option_parse_number(o, text, &u) ? nullptr : duration;
    case DR_OPT_SIGNED_DURATION:
        return read_signed(o, text, &i) ? nullptr : duration;
    case DR_OPT_DAYS:
        return dr_option_parse_number(o, text, &u) ? nullptr : "whole days, such as 30, 30d or 2w";
    case DR_OPT_MS:
        return dr_option_parse_number(o, text, &u) ? nullptr : "whole milliseconds, as 10ms or 2s";
    }
    return nullptr;
}

bool dr_option_takes_last(const struct dr_option *o, const char *text)
{
    return text != nullptr && strcmp(o->value, "OP") == 0 && strcmp(text, "last") == 0;
}

static enum dr_code check_value(const struct dr_option *o, const char *text, struct dr_err *err)
{
    const char *wanted = dr_option_takes_last(o, text) ? nullptr : wanted_instead(o, text);
    if (wanted != nullptr) {
        return dr_fail(err, DR_USAGE, "--%s wants %s, not \"%.40s\"", o->name, wanted, text);
    }
    return dr_option_check_span(o, text, err);
}

static void forget_option(struct dr_args *a, const struct dr_option *o)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < a->given_count; i++) {
        if (a->given[i].option != o) {
            a->given[kept++] = a->given[i];
        }
    }
    a->given_count = kept;
}

static enum dr_code keep_option(struct dr_args *a, struct dr_given given, struct dr_err *err)
{
    const struct dr_option *o = given.option;
    const char *text = given.text;
    if (o->is_optparse && text != nullptr) {
        if (text[0] == '\0') {
            return DR_OK;
        }
        forget_option(a, o);
    }
    if (o->type != DR_OPT_FLAG && !o->is_many && dr_args_given(a, o) != nullptr) {
        return dr_fail(err, DR_USAGE, "--%s is given twice", o->name);
    }
    if (a->given_count == DR_ARGS_OPTIONS_MAX) {
        return dr_fail(err, DR_USAGE,
                       "more than %d options; give \"-\" and pass the names on standard input",
                       DR_ARGS_OPTIONS_MAX);
    }
    if (text != nullptr) {
        DR_TRY(check_value(o, text, err));
    }
    a->given[a->given_count++] = given;
    return DR_OK;
}

static enum dr_code note_dash(struct dr_args *a, const char *text, struct dr_err *err)
{
    if (strcmp(text, "-") != 0) {
        return DR_OK;
    }
    if (a->stdin_dash != nullptr) {
        return dr_fail(err, DR_USAGE,
                       "\"-\" is given twice, but standard input can be read only once");
    }
    a->stdin_dash = text;
    return DR_OK;
}

/* One "--name" or "--name=VALUE" at argv[*at]; moves *at onto a value it takes from there. */
static enum dr_code take_option(int argc, const char *const *argv, int *at,
                                const struct dr_option *global, const struct dr_option *own,
                                struct dr_args *a, struct dr_err *err)
{
    const char *name = argv[*at] + 2;
    const char *equals = strchr(name, '=');
    size_t length = equals != nullptr ? (size_t)(equals - name) : strlen(name);
    const struct dr_option *o = find_in(own, name, length);
    if (o == nullptr) {
        o = find_in(global, name, length);
    }
    if (o == nullptr) {
        DR_TRY(find_abbreviated(own, name, length, &o, err));
    }
    if (o == nullptr) {
        return fail_unknown(argv[*at], a, err);
    }
    if (o->type == DR_OPT_FLAG) {
        if (equals != nullptr) {
            return dr_fail(err, DR_USAGE, "--%s takes no value", o->name);
        }
        return keep_option(a, (struct dr_given){.option = o}, err);
    }
    if (equals != nullptr) {
        return keep_option(a, (struct dr_given){o, equals + 1}, err);
    }
    const char *value = *at + 1 < argc ? argv[*at + 1] : "";
    /* "--data --json" is a forgotten value far more often than a folder named "--json". With a
     * space after the dashes it is a comment of SQL. "--note -n" must not end a dry run. */
    if (*at + 1 >= argc || (dr_starts_with(value, "--") && value[2] != ' ') ||
        dr_is_listed(value, "-n -ny -yn -y -q")) {
        return dr_fail(err, DR_USAGE, "--%s needs a value: --%s %s", o->name, o->name, o->value);
    }
    *at += 1;
    if (o->type == DR_OPT_NAME && note_dash(a, argv[*at], err) != DR_OK) {
        return DR_USAGE;
    }
    return keep_option(a, (struct dr_given){o, argv[*at]}, err);
}

/* -f FILE and -fFILE, as in psql. */
static enum dr_code take_file(int argc, const char *const *argv, int *at,
                              const struct dr_option *file, struct dr_args *a, struct dr_err *err)
{
    if (argv[*at][2] != '\0') {
        return keep_option(a, (struct dr_given){.option = file, .text = argv[*at] + 2}, err);
    }
    if (*at + 1 >= argc || (argv[*at + 1][0] == '-' && argv[*at + 1][1] != '\0')) {
        return dr_fail(err, DR_USAGE, "-f needs a value: -f %s", file->value);
    }
    *at += 1;
    return keep_option(a, (struct dr_given){.option = file, .text = argv[*at]}, err);
}

enum dr_code dr_args_parse(int argc, const char *const *argv, const struct dr_option *global,
                           dr_options_of options_of, void *arg, struct dr_args *out,
                           struct dr_err *err)
{
    memset(out, 0, sizeof *out);
    bool is_words_only = false;
    for (int i = 1; i < argc; i++) {
        const char *text = argv[i];
        if (!is_words_only && strcmp(text, "--") == 0) {
            is_words_only = true;
            continue;
        }
        const bool is_comment = dr_starts_with(text, "--") && strchr(text, '\n') &&
                                text[strcspn(text, "= \n")] != '='; /* of SQL */
        if (is_words_only || text[0] != '-' || text[1] == '\0' || is_comment) {
            if (out->word_count == DR_ARGS_WORDS_MAX) {
                return dr_fail(err, DR_USAGE,
                               "more than %d words; give \"-\" and pass the ids on standard input",
                               DR_ARGS_WORDS_MAX);
            }
            if (!is_words_only && note_dash(out, text, err) != DR_OK) {
                return DR_USAGE;
            }
            out->word[out->word_count++] = text;
            continue;
        }
        const struct dr_option *own = options_of(arg, out->word, out->word_count);
        const struct dr_option *letter = find_letter(global, own, text);
        const struct dr_option *file =
            dr_starts_with(text, "-f") ? dr_option_find(own, "file") : nullptr;
        if (letter != nullptr) {
            DR_TRY(keep_option(out, (struct dr_given){.option = letter}, err));
        } else if (file != nullptr) {
            DR_TRY(take_file(argc, argv, &i, file, out, err));
        } else if (text[1] != '-') {
            return fail_unknown(text, out, err);
        } else {
            DR_TRY(take_option(argc, argv, &i, global, own, out, err));
        }
    }
    return DR_OK;
}

static const struct dr_given *find_given(const struct dr_args *a, const char *name, uint32_t n)
{
    for (uint32_t i = 0; i < a->given_count; i++) {
        if (strcmp(a->given[i].option->name, name) == 0 && n-- == 0) {
            return &a->given[i];
        }
    }
    return nullptr;
}

const struct dr_given *dr_args_given(const struct dr_args *a, const struct dr_option *o)
{
    for (uint32_t i = 0; i < a->given_count; i++) {
        if (a->given[i].option == o) {
            return &a->given[i];
        }
    }
    return nullptr;
}

bool dr_args_has(const struct dr_args *a, const char *name)
{
    return find_given(a, name, 0) != nullptr;
}

const char *dr_args_nth(const struct dr_args *a, const char *name, uint32_t n)
{
    const struct dr_given *given = find_given(a, name, n);
    return given != nullptr ? given->text : nullptr;
}

const char *dr_args_text(const struct dr_args *a, const char *name, const char *absent)
{
    const char *text = dr_args_nth(a, name, 0);
    return text != nullptr ? text : absent;
}

uint64_t dr_args_u64(const struct dr_args *a, const char *name, uint64_t absent)
{
    const struct dr_given *given = find_given(a, name, 0);
    uint64_t value = absent;
    return given != nullptr && dr_option_parse_number(given->option, given->text, &value) ? value
                                                                                          : absent;
}

int64_t dr_args_i64(const struct dr_args *a, const char *name, int64_t absent)
{
    const struct dr_given *given = find_given(a, name, 0);
    int64_t value = absent;
    return given != nullptr && read_signed(given->option, given->text, &value) ? value : absent;
}
