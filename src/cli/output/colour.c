/* SPDX-License-Identifier: Apache-2.0 */
/* Colours the word that begins a line, and the status of an operation. It works on finished text,
 * so that a daemon's output looks like the local command's. Set up by the main thread. */
#define DR_CLI_OWN_STREAMS
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/str.h"
#include "base/words.h"
#include "cli/invocation/streams.h"
#include "cli/output/output.h"

enum { BOLD = 1, RED = 31, GREEN = 32, YELLOW = 33 };

static const struct {
    const char *word;
    int colour;
    bool is_status; /* it follows an operation's number or "status:" */
} words[] = {
    {"warning", YELLOW, false}, {"drover:", RED, false},         {"UNHEALTHY", RED, false},
    {"ISSUE", RED, false},      {"healthy", GREEN, false},       {"DRY RUN", BOLD, false},
    {"undo: NONE", RED, false}, {"undo:", BOLD, false},          {"done", GREEN, true},
    {"blocked", RED, true},     {"rollback blocked", RED, true}, {"paused", YELLOW, true},
    {"stopped", YELLOW, true},  {"interrupted", YELLOW, true},
};

static bool is_out_coloured, is_err_coloured;

void dr_cli_choose_colour(bool is_json)
{
    const char *no_colour = getenv("NO_COLOR");
    const char *terminal = getenv("TERM");
    const bool is_wanted = !is_json && (no_colour == nullptr || no_colour[0] == '\0') &&
                           terminal != nullptr && strcmp(terminal, "dumb") != 0;
    is_out_coloured = is_wanted && isatty(STDOUT_FILENO) != 0;
    is_err_coloured = is_wanted && isatty(STDERR_FILENO) != 0;
}

/* Writes the line up to the end of its coloured word, if it has one. Returns the rest. */
static const char *put_word(const char *line, FILE *to)
{
    const char *at = line + (dr_starts_with(line, "status:") ? strlen("status:") : 0);
    at += strspn(at, " 0123456789");
    const bool is_status = at > line + strspn(line, " ");
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (words[i].is_status == is_status && dr_starts_with(at, words[i].word)) {
            (void)fprintf(to, "%.*s\033[%dm%s\033[0m", (int)(at - line), line, words[i].colour,
                          words[i].word);
            return at + strlen(words[i].word);
        }
    }
    return line;
}

void dr_cli_write(const char *text, FILE *to)
{
    const bool is_coloured = to == stdout ? is_out_coloured : to == stderr && is_err_coloured;
    DR_AUTO(str) struct dr_str buffer = {};
    text = dr_cli_complete_hints(text, to == stdout, &buffer);
    for (const char *end; is_coloured && (end = strchr(text, '\n')) != nullptr; text = end + 1) {
        text = put_word(text, to);
        (void)fwrite(text, 1, (size_t)(end + 1 - text), to);
    }
    (void)fputs(text, to);
}
