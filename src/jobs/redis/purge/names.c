/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes quoted keys, and matches keys against Redis's patterns. Pure. */
#include "jobs/redis/purge/names.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

/* Reads the escape after a backslash at *at, and moves to its last character. */
static char read_escape(const char **at)
{
    static const char letters[] = "nrtba";
    const char *c = ++*at;
    const char *letter = strchr(letters, *c);
    if (*c == 'x' && isxdigit((unsigned char)c[1]) && isxdigit((unsigned char)c[2])) {
        *at += 2;
        return (char)strtol((const char[]){c[1], c[2], '\0'}, nullptr, 16);
    }
    return letter != nullptr ? "\n\r\t\b\a"[letter - letters] : *c;
}

enum dr_code dr_redis_name_parse(const char *text, struct dr_arena *a, struct dr_redis_name *out,
                                 struct dr_err *err)
{
    *out = (struct dr_redis_name){text, strlen(text)};
    if (text[0] != '"') {
        return DR_OK;
    }
    char *to = dr_arena_alloc(a, out->bytes);
    const char *at = text + 1;
    *out = (struct dr_redis_name){to, 0};
    for (; *at != '\0' && *at != '"'; at++) {
        to[out->bytes++] = *at == '\\' && at[1] != '\0' ? read_escape(&at) : *at;
    }
    to[out->bytes] = '\0';
    if (*at != '"' || at[1] != '\0') {
        return dr_fail(err, DR_INPUT,
                       "a text that begins with a double quote must end with one; write a quote "
                       "inside it as \\\"");
    }
    return DR_OK;
}

void dr_redis_name_add_quoted(const char *data, size_t bytes, struct dr_str *out)
{
    dr_str_addc(out, '"');
    for (size_t i = 0; i < bytes; i++) {
        const unsigned char c = (unsigned char)data[i];
        if (c < ' ' || c > '~' || c == '"' || c == '\\') {
            dr_str_addf(out, "\\x%02x", c);
        } else {
            dr_str_addc(out, (char)c);
        }
    }
    dr_str_addc(out, '"');
}

/* `at` is after the "[". Returns the end of the class, which need not be closed. */
static const char *match_class(const char *at, const char *end, char c, bool *is_in_out)
{
    const bool is_negated = at < end && *at == '^';
    bool is_in = false;
    for (at += is_negated; at < end && *at != ']'; at++) {
        if (*at == '\\' && end - at >= 2) {
            at++;
            is_in = is_in || *at == c;
        } else if (end - at >= 3 && at[1] == '-') {
            is_in = is_in || (c >= at[0] && c <= at[2]) || (c >= at[2] && c <= at[0]);
            at += 2;
        } else {
            is_in = is_in || *at == c;
        }
    }
    *is_in_out = is_in != is_negated;
    return at + (at < end);
}

/* The pattern after the element at `at`, or NULL if that does not match `c`. */
static const char *match_one(const char *at, const char *end, char c)
{
    bool is_in = false;
    if (*at == '[') {
        at = match_class(at + 1, end, c, &is_in);
        return is_in ? at : nullptr;
    }
    if (*at == '\\' && end - at >= 2) {
        return at[1] == c ? at + 2 : nullptr;
    }
    return *at == '?' || *at == c ? at + 1 : nullptr;
}

bool dr_redis_pattern_matches(struct dr_redis_name pattern, const char *key, size_t bytes)
{
    const char *at = pattern.data;
    const char *const end = at + pattern.bytes;
    const char *after_star = nullptr;
    size_t resume = 0;
    for (size_t i = 0; i < bytes;) {
        if (at < end && *at == '*') {
            after_star = ++at;
            resume = i;
            if (at == end) {
                return true;
            }
            continue;
        }
        at = at < end ? match_one(at, end, key[i]) : nullptr;
        if (at == nullptr && after_star == nullptr) {
            return false;
        }
        i = at != nullptr ? i + 1 : ++resume;
        at = at != nullptr ? at : after_star;
    }
    while (at < end && *at == '*') {
        at++;
    }
    return at == end;
}

bool dr_redis_pattern_is_catch_all(struct dr_redis_name pattern)
{
    const char *const end = pattern.data + pattern.bytes;
    bool has_star = false;
    bool ignored = false;
    for (const char *at = pattern.data; at < end;) {
        if (*at == '[' && at[1] == '^') {
            at = match_class(at + 1, end, '\0', &ignored);
        } else if (*at == '*' || *at == '?') {
            has_star = has_star || *at == '*';
            at++;
        } else {
            return false;
        }
    }
    return has_star;
}
