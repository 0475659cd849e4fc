/* SPDX-License-Identifier: Apache-2.0 */
/* Looks into JSON text without building a tree. Pure. */
#include "base/json_scan.h"

#include <string.h>

static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static const char *skip_space(const char *at, const char *end)
{
    while (at < end && is_space(*at)) {
        at++;
    }
    return at;
}

/* After the closing quote of the string that opens at `at`, or NULL if the text ends first. */
static const char *skip_string(const char *at, const char *end)
{
    for (at++; at < end; at++) {
        if (*at == '"') {
            return at + 1;
        }
        at += *at == '\\' && at + 1 < end;
    }
    return nullptr;
}

static const char *skip_container(const char *at, const char *end)
{
    static const bool is_marker[256] = {
        ['"'] = true, ['['] = true, [']'] = true, ['{'] = true, ['}'] = true};
    size_t depth = 0;
    while (at != nullptr && at < end) {
        if (!is_marker[(unsigned char)*at]) {
            at++;
        } else if (*at == '"') {
            at = skip_string(at, end);
        } else if (*at == '[' || *at == '{') {
            depth++;
            at++;
        } else if (at++, --depth == 0) {
            return at;
        }
    }
    return nullptr;
}

static const char *skip_word(const char *at, const char *end)
{
    while (at < end && !is_space(*at) && *at != ',' && *at != ']' && *at != '}') {
        at++;
    }
    return at;
}

struct dr_json_span dr_json_scan_value(const char *text, size_t bytes)
{
    if (text == nullptr) {
        return (struct dr_json_span){};
    }
    const char *end = text + bytes;
    const char *at = skip_space(text, end);
    const char *upto = at == end                  ? nullptr
                       : *at == '"'               ? skip_string(at, end)
                       : *at == '[' || *at == '{' ? skip_container(at, end)
                                                  : skip_word(at, end);
    if (upto == nullptr || upto == at) {
        return (struct dr_json_span){};
    }
    return (struct dr_json_span){at, (size_t)(upto - at)};
}

/* Takes the value after the sign at the start of *rest, if the sign is one of `signs`. */
static struct dr_json_span take_after(struct dr_json_span *rest, const char *signs)
{
    if (rest->len == 0 || rest->at[0] == '\0' || strchr(signs, rest->at[0]) == nullptr) {
        return (struct dr_json_span){};
    }
    const char *end = rest->at + rest->len;
    const struct dr_json_span value = dr_json_scan_value(rest->at + 1, rest->len - 1);
    const char *after = value.at == nullptr ? end : skip_space(value.at + value.len, end);
    *rest = (struct dr_json_span){after, (size_t)(end - after)};
    return value;
}

bool dr_json_scan_next(struct dr_json_span *rest, struct dr_json_span *key_out,
                       struct dr_json_span *value_out)
{
    struct dr_json_span key = {};
    *value_out = take_after(rest, "[{,");
    if (value_out->len >= 2 && rest->len > 0 && rest->at[0] == ':') {
        key = (struct dr_json_span){value_out->at + 1, value_out->len - 2};
        *value_out = take_after(rest, ":");
    }
    if (key_out != nullptr) {
        *key_out = key;
    }
    return value_out->at != nullptr;
}

bool dr_json_span_equals(struct dr_json_span a, struct dr_json_span b)
{
    return a.at != nullptr && b.at != nullptr && a.len == b.len && memcmp(a.at, b.at, a.len) == 0;
}

bool dr_json_span_is(struct dr_json_span span, const char *text)
{
    return dr_json_span_equals(span, (struct dr_json_span){text, strlen(text)});
}

struct dr_json_span dr_json_scan_member(struct dr_json_span object, const char *key)
{
    struct dr_json_span name, value;
    while (dr_json_scan_next(&object, &name, &value)) {
        if (dr_json_span_is(name, key)) {
            return value;
        }
    }
    return (struct dr_json_span){};
}

/* A text that is cut short still has its keys, so that its reader reports the damage. */
bool dr_json_scan_has_key(const char *text, const char *key)
{
    if (text == nullptr) {
        return false;
    }
    const char *end = text + strlen(text);
    struct dr_json_span rest = {skip_space(text, end), 0}, name, value;
    rest.len = *rest.at == '{' ? (size_t)(end - rest.at) : 0;
    for (bool has_more = true; has_more;) {
        has_more = dr_json_scan_next(&rest, &name, &value);
        if (dr_json_span_is(name, key)) {
            return true;
        }
    }
    return false;
}
