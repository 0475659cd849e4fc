/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the syntax of Dev Tools: a request line, comments, and strings in triple quotes. Pure. */
#include <strings.h>

#include "adapters/opensearch/description/pasted_private.h"
#include "base/url.h"

static const char triple_quote[] = "\"\"\"";

/* Returns `at` unless a comment begins there. One that is not closed does not count. */
static const char *skip_comment(const char *at)
{
    if (*at == '#' || dr_starts_with(at, "//")) {
        return at + strcspn(at, "\n");
    }
    const char *end = dr_starts_with(at, "/*") ? strstr(at + 2, "*/") : nullptr;
    return end != nullptr ? end + 2 : at;
}

const char *pasted_skip_comments(const char *at)
{
    const char *before = nullptr;
    while (at != before) {
        before = at;
        at = skip_comment(pasted_skip_blanks(at));
    }
    return at;
}

bool pasted_begins_with_command(const char *text, const char *commands)
{
    for (struct dr_url_part rest = {commands, strlen(commands)}; rest.len > 0;) {
        const struct dr_url_part command = dr_url_next(&rest, ' ');
        if (strncasecmp(text, command.at, command.len) != 0) {
            continue;
        }
        const char *after = text + command.len;
        const char *next = pasted_skip_blanks(after);
        return next > after && strchr(":<>", *next) == nullptr;
    }
    return false;
}

bool pasted_is_request(const char *text)
{
    return pasted_begins_with_command(text, "get post put delete head patch");
}

/* Appends a JSON string for the text in triple quotes at *at, and moves *at after it. */
static enum dr_code copy_long_string(const char **at, struct dr_str *json, struct dr_err *err)
{
    const char *start = *at + strlen(triple_quote);
    const char *end = strstr(start, triple_quote);
    if (end == nullptr) {
        return dr_fail(err, DR_INPUT, "the JSON has a string in triple quotes that is not closed");
    }
    if (end[strlen(triple_quote)] == '"') {
        return dr_fail(err, DR_INPUT,
                       "the JSON has four quotes in a row; put a space before the last three");
    }
    DR_AUTO(json) json_t *string = json_stringn(start, (size_t)(end - start));
    if (string == nullptr) {
        return dr_fail_text(err);
    }
    dr_json_append(json, string);
    *at = end + strlen(triple_quote);
    return DR_OK;
}

/* Appends the string, comment or byte at *at as plain JSON, and moves *at after it. A comment
 * becomes blanks, so that errors keep their line and column. */
static enum dr_code copy_token(const char **at, struct dr_str *json, struct dr_err *err)
{
    const char *start = *at;
    const char *end = skip_comment(start);
    if (end > start) {
        for (; *at < end; (*at)++) {
            dr_str_addc(json, **at == '\n' ? '\n' : ' ');
        }
        return DR_OK;
    }
    if (dr_starts_with(start, triple_quote)) {
        return copy_long_string(at, json, err);
    }
    if (dr_starts_with(start, "/*")) {
        return dr_fail(err, DR_INPUT, "the JSON has a comment that is not closed");
    }
    if (pasted_is_request(start)) {
        return dr_fail(err, DR_INPUT, "the text has several requests; give one of them");
    }
    end = *start == '"' ? pasted_skip_phrase(start) : start + 1;
    *at = end != nullptr ? end : start + strlen(start);
    dr_str_addn(json, start, (size_t)(*at - start));
    return DR_OK;
}

enum dr_code pasted_parse_json(const char *text, json_t **out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str json = {};
    for (const char *at = text; *at != '\0';) {
        DR_TRY(copy_token(&at, &json, err));
    }
    return dr_json_parse("invalid JSON", dr_str_text(&json), json.len, out, err);
}

/* The URL may contain blanks. A comment may follow it, and so may the body unless it has
 * parameters, where a brace can open a range. */
static size_t count_url_bytes(const char *url)
{
    bool has_parameters = false;
    size_t bytes = 0;
    for (const char *at = url; *at != '\0' && *at != '\n'; at++) {
        if (*at != ' ' && *at != '\t') {
            has_parameters |= *at == '?';
            bytes = (size_t)(at - url) + 1;
            continue;
        }
        const bool is_body_next = at[1] == '{' && (!has_parameters || at[2] == '"');
        const bool is_comment_next = at[1] == '#' || dr_starts_with(at + 1, "//");
        if (is_body_next || is_comment_next) {
            break;
        }
    }
    return bytes;
}

enum dr_code pasted_read_console(struct pasted_reader *r, const char *text, json_t **out)
{
    if (strstr(text, "${") != nullptr) {
        return dr_fail(r->err, DR_INPUT,
                       "the request has a variable of Dev Tools; replace ${...} by its value");
    }
    const size_t method_bytes = strcspn(text, PASTED_BLANKS);
    const char *url_start = pasted_skip_blanks(text + method_bytes);
    const size_t url_bytes = count_url_bytes(url_start);
    DR_AUTO(free) char *method = dr_strndup(text, method_bytes);
    DR_AUTO(free) char *url = dr_strndup(url_start, url_bytes);
    return pasted_read_request(r, method, url, url_start + url_bytes, out);
}
