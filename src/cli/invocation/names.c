/* SPDX-License-Identifier: Apache-2.0 */
/* Reads lists of names and ids. Runs in the main thread. */
#include "cli/invocation/names.h"

#include <string.h>

#include "base/text.h"

constexpr size_t INPUT_BYTES_MAX = 16 * 1024 * 1024;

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
    DR_AUTO(free) char *text = nullptr;
    enum dr_code rc = dr_text_load("-", INPUT_BYTES_MAX, &text, err);
    if (rc != DR_OK) {
        return rc == DR_NOMEM ? rc : DR_INPUT;
    }
    return add_lines(text, list, err);
}

enum dr_code dr_cli_ids(const struct dr_cli *c, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *ids = json_array();
    for (uint32_t i = 1; i < c->word_count; i++) {
        if (c->word[i] == c->args->stdin_dash) {
            DR_TRY(dr_cli_read_names(ids, err));
        } else if (json_array_append_new(ids, json_string(c->word[i])) != 0) {
            return dr_fail(err, DR_USAGE, "id number %u is not valid UTF-8", i);
        }
    }
    *out = json_incref(ids);
    return DR_OK;
}
