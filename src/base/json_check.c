/* SPDX-License-Identifier: Apache-2.0 */
/* JSON's grammar. Each skip function returns the end of what it skipped, or NULL. Pure. */
#include "base/json_check.h"

#include <ctype.h>

#include "base/append.h"

static const char *skip_digits(const char *at, const char *end)
{
    const char *from = at;
    while (at < end && *at >= '0' && *at <= '9') {
        at++;
    }
    return at == from ? nullptr : at;
}

static const char *skip_number(const char *at, const char *end)
{
    at += at < end && *at == '-';
    at = at < end && *at == '0' ? at + 1 : skip_digits(at, end);
    if (at != nullptr && at < end && *at == '.') {
        at = skip_digits(at + 1, end);
    }
    if (at != nullptr && at < end && (*at == 'e' || *at == 'E')) {
        at++;
        at += at < end && (*at == '+' || *at == '-');
        at = skip_digits(at, end);
    }
    return at;
}

bool dr_json_is_number(const char *text, size_t bytes)
{
    return skip_number(text, text + bytes) == text + bytes;
}

static const char *skip_space(const char *at, const char *end)
{
    while (at < end && (*at == ' ' || *at == '\n' || *at == '\r' || *at == '\t')) {
        at++;
    }
    return at;
}

/* `at` is after the backslash. */
static const char *skip_escape(const char *at, const char *end)
{
    if (at == end || *at == '\0' || strchr("\"\\/bfnrtu", *at) == nullptr) {
        return nullptr;
    }
    for (int left = *at++ == 'u' ? 4 : 0; left > 0; left--, at++) {
        if (at == end || isxdigit((unsigned char)*at) == 0) {
            return nullptr;
        }
    }
    return at;
}

static const char *skip_string(const char *at, const char *end)
{
    if (at == end || *at++ != '"') {
        return nullptr;
    }
    while (at != nullptr) {
        at += dr_plain_bytes(at, (size_t)(end - at), '"', '\\', '\\');
        if (at == end || *at != '\\') {
            return at < end && *at == '"' ? at + 1 : nullptr;
        }
        at = skip_escape(at + 1, end);
    }
    return nullptr;
}

static const char *skip_name(const char *at, const char *end)
{
    at = skip_string(skip_space(at, end), end);
    at = at == nullptr ? end : skip_space(at, end);
    return at < end && *at == ':' ? at + 1 : nullptr;
}

static const char *skip_scalar(const char *at, const char *end)
{
    const char *word = *at == 't' ? "true" : *at == 'f' ? "false" : *at == 'n' ? "null" : nullptr;
    if (word == nullptr) {
        return *at == '"' ? skip_string(at, end) : skip_number(at, end);
    }
    size_t bytes = strlen(word);
    return (size_t)(end - at) >= bytes && memcmp(at, word, bytes) == 0 ? at + bytes : nullptr;
}

bool dr_json_is_value(const char *text, size_t bytes)
{
    const char *at = text;
    const char *end = text + bytes;
    char closer[DR_JSON_CHECK_DEPTH_MAX];
    size_t depth = 0;
    bool wants_value = true;
    while (at != nullptr && (at = skip_space(at, end)) < end) {
        if (wants_value && (*at == '{' || *at == '[')) {
            if (depth == sizeof closer) {
                return false;
            }
            const char last = closer[depth++] = *at == '{' ? '}' : ']';
            at = skip_space(at + 1, end);
            wants_value = at == end || *at != last;
            at = wants_value && last == '}' ? skip_name(at, end) : at;
        } else if (wants_value) {
            at = skip_scalar(at, end);
            wants_value = false;
        } else if (depth > 0 && *at == ',') {
            at = closer[depth - 1] == '}' ? skip_name(at + 1, end) : at + 1;
            wants_value = true;
        } else {
            at = depth > 0 && *at == closer[--depth] ? at + 1 : nullptr;
        }
    }
    return at != nullptr && depth == 0 && !wants_value;
}
