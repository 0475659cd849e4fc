/* SPDX-License-Identifier: Apache-2.0 */
/* Point ids from 2^63 to 2^64-1. Clients send and expect them as JSON numbers, which jansson cannot
 * hold, so they are quoted before a body is parsed and unquoted in the answer's text. Pure. */
#include <string.h>

#include "api/api_private.h"

constexpr int DIGITS_MIN = 19;
constexpr int DIGITS_MAX = 20;

static const char *const id_keys[] = {"id", "ids", "points", "offset", "next_page_offset", nullptr};
static const char *const payload_keys[] = {"payload", "payloads", nullptr};

struct id_scan {
    const char *at;
    size_t length;                  /* of the token at `at` */
    bool is_id_key, is_payload_key; /* the last key */
    size_t payload_depth;
};

static size_t token_length(const char *at)
{
    if (*at != '"') {
        size_t length = strspn(at, "0123456789+-.eE");
        return length > 0 ? length : 1;
    }
    const char *end = at + 1;
    while (*end != '\0' && *end != '"') {
        end += *end == '\\' && end[1] != '\0' ? 2 : 1;
    }
    return (size_t)(end - at) + (*end == '"');
}

static bool is_key_among(const struct id_scan *s, const char *const *keys)
{
    while (*keys != nullptr &&
           (strlen(*keys) + 2 != s->length || memcmp(*keys, s->at + 1, s->length - 2) != 0)) {
        keys++;
    }
    return *keys != nullptr;
}

static bool is_large(const struct id_scan *s)
{
    char text[DIGITS_MAX + 1] = {};
    uint64_t number = 0;
    size_t quote = *s->at == '"';
    if (s->length < DIGITS_MIN + 2 * quote || s->length > DIGITS_MAX + 2 * quote) {
        return false;
    }
    memcpy(text, s->at + quote, s->length - 2 * quote);
    return text[0] != '0' && dr_parse_u64(text, &number) && number > INT64_MAX;
}

/* Moves to the next large id, quoted or not. Payloads are the user's and are skipped. */
static bool find_id(struct id_scan *s)
{
    for (s->at += s->length; *s->at != '\0'; s->at += s->length) {
        s->length = token_length(s->at);
        const char *after = s->at + s->length;
        if (*s->at == '{' || *s->at == '[') {
            s->payload_depth += s->payload_depth > 0 || s->is_payload_key;
            s->is_payload_key = false;
        } else if (s->payload_depth > 0) {
            s->payload_depth -= *s->at == '}' || *s->at == ']';
        } else if (*s->at == '}') { /* the payload may have been null */
            s->is_payload_key = false;
        } else if (*s->at == '"' && after[strspn(after, " \t\r\n")] == ':') {
            s->is_id_key = is_key_among(s, id_keys);
            s->is_payload_key = is_key_among(s, payload_keys);
        } else if (s->is_id_key && is_large(s)) {
            return true;
        }
    }
    return false;
}

bool dr_rest_respell_ids(struct dr_str *text, bool as_strings)
{
    struct dr_str out = {};
    const char *begin = dr_str_text(text);
    const char *copied = begin;
    struct id_scan s = {.at = begin};
    bool had_strings = false;
    while (find_id(&s)) {
        size_t quote = *s.at == '"';
        const char *marker = as_strings ? "\"" : "";
        had_strings = had_strings || quote == 1;
        dr_str_addn(&out, copied, (size_t)(s.at - copied));
        dr_str_addf(&out, "%s%.*s%s", marker, (int)(s.length - 2 * quote), s.at + quote, marker);
        copied = s.at + s.length;
    }
    if (copied != begin) {
        dr_str_addn(&out, copied, text->len - (size_t)(copied - begin));
        dr_str_fini(text);
        *text = out;
    }
    return had_strings;
}
