/* SPDX-License-Identifier: Apache-2.0 */
/* Gets the SQL of the command line: its argument, a file or standard input. Main thread. */
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/text.h"
#include "base/unicode.h"
#include "jobs/sql/run/run_private.h"

constexpr int CTRL_Z = 0x1a;

/* The same byte is another letter in each of the old code pages, so drover does not guess. */
static enum dr_code check_utf8(const char *name, const char *text, struct dr_err *err)
{
    const size_t valid = dr_unicode_valid_bytes(text, strlen(text));
    int line = 1;
    if (text[valid] == '\0') {
        return DR_OK;
    }
    for (size_t i = 0; i < valid; i++) {
        if (text[i] == '\n') {
            line++;
        }
    }
    return dr_fail(err, DR_INPUT,
                   "%s, line %d: the byte 0x%02X is not UTF-8, and its letter depends on the "
                   "encoding; save the text as UTF-8, for example with iconv -f WINDOWS-1252",
                   name, line, (unsigned char)text[valid]);
}

/* A file whose lines all end in a bare CR gets newlines, or its first comment would swallow it. */
static void replace_bare_returns(char *text)
{
    if (strchr(text, '\n') != nullptr) {
        return;
    }
    for (char *at = text; *at != '\0'; at++) {
        if (*at == '\r') {
            *at = '\n';
        }
    }
}

/* Reads the file as UTF-8; "-" is standard input. Drops a final Ctrl-Z and applies
 * replace_bare_returns. Apart from that, blanks and line ends stay as they are, because they may be
 * part of a quoted text. The caller frees *out, also after a failure. */
static enum dr_code read_file(const char *path, char **out, struct dr_err *err)
{
    DR_AUTO(free) char *data = nullptr;
    size_t bytes = 0;
    const char *name = dr_text_source(path);
    enum dr_code rc = DR_OK;
    if (strcmp(path, "-") == 0) {
        rc = dr_file_read_whole(STDIN_FILENO, name, DR_SQL_RUN_BYTES_MAX, &data, &bytes, err);
    } else {
        rc = dr_file_load(path, DR_SQL_RUN_BYTES_MAX, &data, &bytes, err);
    }
    if (rc != DR_OK) {
        return DR_INPUT;
    }
    DR_TRY(dr_text_convert(name, data, bytes, out, err));
    char *text = *out;
    const size_t length = strlen(text);
    if (length > 0 && text[length - 1] == CTRL_Z) {
        text[length - 1] = '\0';
    }
    replace_bare_returns(text);
    return check_utf8(name, text, err);
}

enum dr_code run_load(struct dr_draft *d, struct dr_err *err)
{
    const json_t *words = json_object_get(d->job, "sql");
    const char *path = dr_json_get_text(d->given, "file");
    const char *word = json_string_value(words);
    if (json_is_array(words)) {
        word = json_string_value(json_array_get(words, 0));
    }
    const size_t sources = json_array_size(words) + (path != nullptr);
    const bool has_no_source = word == nullptr && path == nullptr && isatty(STDIN_FILENO);
    if (sources > 1 || has_no_source) {
        return dr_fail(err, DR_USAGE,
                       "give the SQL as one argument in quotes, with --file, or on standard input");
    }
    DR_AUTO(free) char *text = nullptr;
    if (word == nullptr || (json_is_array(words) && strcmp(word, "-") == 0)) {
        DR_TRY(read_file(path != nullptr ? path : "-", &text, err));
        word = text;
    }
    return dr_json_set(d->job, "sql", json_string(word), err);
}
