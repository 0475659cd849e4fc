/* SPDX-License-Identifier: Apache-2.0 */
/* Reads lists of names and ids. Runs in the main thread. */
#include "cli/names.h"

#include <string.h>

#include "base/text.h"

enum { INPUT_BYTES_MAX = 16 * 1024 * 1024 };

static enum dr_code add_lines(const char *text, json_t *list, struct dr_err *err)
{
    const size_t before = json_array_size(list);
    for (size_t line = 1; *text != '\0'; line++) {
        text += strspn(text, " \t");
        const size_t length = strcspn(text, "\n");
        if (length > 0 && json_array_append_new(list, json_stringn(text, length)) != 0) {
            return dr_fail(err, DR_INPUT, "standard input:%zu: not valid UTF-8", line);
        }
        if (json_array_size(list) > DR_CLI_NAMES_MAX) {
            return dr_fail(err, DR_INPUT, "standard input: more than %d names; split the list",
                           DR_CLI_NAMES_MAX);
        }
        text += length + (text[length] == '\n');
    }
    if (json_array_size(list) == before) {
        return dr_fail(err, DR_INPUT, "standard input is empty; expected one name or id per line");
    }
    return DR_OK;
}

enum dr_code dr_cli_read_names(json_t *list, struct dr_err *err)
{
    char *text = NULL;
    enum dr_code rc = dr_text_load("-", INPUT_BYTES_MAX, &text, err);
    if (rc != DR_OK) {
        return rc == DR_NOMEM ? rc : DR_INPUT;
    }
    rc = add_lines(text, list, err);
    dr_free(text);
    return rc;
}

enum dr_code dr_cli_ids(const struct dr_cli *c, json_t **out, struct dr_err *err)
{
    *out = json_array();
    enum dr_code rc = DR_OK;
    for (uint32_t i = 1; rc == DR_OK && i < c->word_count; i++) {
        if (c->word[i] == c->args->stdin_dash) {
            rc = dr_cli_read_names(*out, err);
        } else if (json_array_append_new(*out, json_string(c->word[i])) != 0) {
            rc = dr_fail(err, DR_USAGE, "id number %u is not valid UTF-8", i);
        }
    }
    if (rc != DR_OK) {
        json_decref(*out);
        *out = NULL;
    }
    return rc;
}
