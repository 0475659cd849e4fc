/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the form of a pasted query, and calls its reader. Pure. */
#include "adapters/opensearch/description/pasted_private.h"
#include "base/text.h"

/* Also true for JSON that is malformed or has lost its outer braces. */
static bool looks_like_json(const char *text)
{
    return text[0] == '{' || text[0] == '[' || (text[0] == '"' && strchr(text, '{') != nullptr);
}

static enum dr_code read_json(const struct pasted_reader *r, const char *text, json_t **out)
{
    DR_AUTO(json) json_t *object = nullptr;
    DR_TRY(pasted_parse_json(text, &object, r->err));
    return pasted_read_object(r, object, out);
}

static enum dr_code read_text(struct pasted_reader *r, const json_t *given, json_t **out)
{
    DR_AUTO(free) char *text = nullptr;
    const size_t bytes = json_string_length(given);
    if (bytes > DR_JSON_BYTES_MAX) {
        return dr_fail(r->err, DR_INPUT, "the text is longer than %d bytes", DR_JSON_BYTES_MAX);
    }
    DR_TRY(dr_text_decode("the text", json_string_value(given), bytes, &text, r->err));
    const char *start = pasted_skip_comments(text);
    if (*start == '\0') {
        return dr_fail(r->err, DR_INPUT, "the text is empty; give a query such as tenant:42");
    }
    if (looks_like_json(start)) {
        return read_json(r, text, out);
    }
    if (pasted_is_request(start)) {
        return pasted_read_console(r, start, out);
    }
    if (pasted_begins_with_command(start, "curl")) {
        return pasted_read_curl(r, start, out);
    }
    return pasted_read_search(text, false, out, r->err);
}

enum dr_code dr_opensearch_read_query(const char *where, const json_t *given, const char *index,
                                      struct dr_warnings *warnings, json_t **out,
                                      struct dr_err *err)
{
    struct pasted_reader r = {.index = index, .warnings = warnings, .err = err};
    enum dr_code rc;
    *out = nullptr;
    if (json_is_string(given)) {
        rc = read_text(&r, given, out);
    } else {
        rc = pasted_read_object(&r, given, out);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "%s", where);
    }
    return rc;
}
